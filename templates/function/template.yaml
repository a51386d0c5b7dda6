AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31

Parameters:
  DeletionProtection:
    Type: String
    Default: "true" # without its records, completed messages would run again
    AllowedValues: ["true", "false"]
    Description: Whether the idempotency table refuses to be deleted. That also blocks the rollback of a first deployment.

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    CodeUri: .
    Timeout: 30
    MemorySize: 256
    LoggingConfig: { LogGroup: !Ref Logs, LogFormat: JSON }
    Environment:
      Variables:
        IDEMPOTENCY_TABLE: !Ref IdempotencyTable
        TABLE_PREFIX: !Sub "${AWS::StackName}-"

Resources:
  # ---- Your tables. The partition key of a SimpleTable is the string `id`.

  AccountsTable:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: !Sub "${AWS::StackName}-accounts" }

  PaymentsTable:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: !Sub "${AWS::StackName}-payments" }

  # ---- The function and its queue

  PaymentsFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda }
    Properties:
      Environment:
        Variables: # the function rejects a batch from any other queue
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt PaymentsQueue.Arn
      Policies:
        - Statement:
            - { Effect: Allow, Action: dynamodb:UpdateItem, Resource: !GetAtt AccountsTable.Arn }
            - { Effect: Allow, Action: dynamodb:PutItem, Resource: !GetAtt PaymentsTable.Arn }
            - Effect: Allow
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt IdempotencyTable.Arn
            - Effect: Deny # SAM would let the function read every queue in the account
              Action: [sqs:ReceiveMessage, sqs:DeleteMessage]
              NotResource: !GetAtt PaymentsQueue.Arn
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt PaymentsQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures] # without it, Lambda deletes messages that failed

  PaymentsQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt PaymentsDeadLetters.Arn, maxReceiveCount: 5 }

  PaymentsDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 } # 14 days

  # ---- The table of lambda-idempotency

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }
      PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true }
      DeletionProtectionEnabled: !Ref DeletionProtection

  # ---- Logs and alarms

  Logs:
    Type: AWS::Logs::LogGroup
    Properties: { RetentionInDays: 30 }

  Alarms:
    Type: AWS::SNS::Topic

  Failures: # Lambda's `Errors` metric does not count failed messages
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.fields.outcome = "failed" }'
      MetricTransformations: [{ MetricNamespace: !Ref AWS::StackName, MetricName: Failures, MetricValue: "1" }]

  FailuresAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Messages keep failing. The log has the cause.
      Namespace: !Ref AWS::StackName
      MetricName: Failures
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 2 # a failure that the next delivery resolves should not page anyone
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  PaymentsDeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Payments have failed five times. Before you redrive them, read docs/operating.md#the-dead-letter-queue-fills of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt PaymentsDeadLetters.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  PaymentsOldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A message has waited for a day, and SQS deletes it after 14 days. Read docs/operating.md#the-queue-does-not-get-empty of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt PaymentsQueue.QueueName }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 86400 # one day, so that a `retry_after` delay does not trigger the alarm
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

Outputs:
  QueueUrl:
    Description: Send your messages to this queue.
    Value: !Ref PaymentsQueue
  AlarmsTopicArn:
    Description: Subscribe to this topic to receive the alarms.
    Value: !Ref Alarms

  # The commands in the runbook (the crate's docs/operating.md) read these outputs.
  LogGroupName: { Value: !Ref Logs }
  IdempotencyTableName: { Value: !Ref IdempotencyTable }
  DeadLetterQueueUrl: { Value: !Ref PaymentsDeadLetters }
  DeadLetterQueueArn: { Value: !GetAtt PaymentsDeadLetters.Arn }
  MappingId: { Value: !Ref PaymentsFunctionQueue }
