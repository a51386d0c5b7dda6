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

  StockTable:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: !Sub "${AWS::StackName}-stock" }

  OrdersTable:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: !Sub "${AWS::StackName}-orders" }

  ShipmentsTable:
    Type: AWS::Serverless::SimpleTable
    Properties: { TableName: !Sub "${AWS::StackName}-shipments" }

  # ---- The first function, which takes orders

  OrdersFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda }
    Properties:
      Environment:
        Variables:
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt OrdersQueue.Arn # the function rejects any other queue
          FUNCTION: orders
          OUTBOX_TABLE: !Ref OutboxTable
          SHIPPING_URL: !Ref ShippingQueue
      Policies:
        - Statement:
            - { Effect: Allow, Action: dynamodb:UpdateItem, Resource: !GetAtt StockTable.Arn }
            - { Effect: Allow, Action: dynamodb:UpdateItem, Resource: !GetAtt OrdersTable.Arn }
            - { Effect: Allow, Action: sqs:SendMessage, Resource: !GetAtt ShippingQueue.Arn }
            - Effect: Allow
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:BatchWriteItem]
              Resource: !GetAtt OutboxTable.Arn
            - Effect: Allow
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt IdempotencyTable.Arn
            - Effect: Deny # SAM would let the function read every queue in the account
              Action: [sqs:ReceiveMessage, sqs:DeleteMessage]
              NotResource: !GetAtt OrdersQueue.Arn
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt OrdersQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures] # without it, Lambda deletes messages that failed

  OrdersQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt OrdersDeadLetters.Arn, maxReceiveCount: 5 }

  OrdersDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 } # 14 days

  # ---- The second function, which ships them

  WarehouseFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda }
    Properties:
      Environment:
        Variables:
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt ShippingQueue.Arn # the function rejects any other queue
          FUNCTION: warehouse
      Policies:
        - Statement:
            - { Effect: Allow, Action: dynamodb:UpdateItem, Resource: !GetAtt ShipmentsTable.Arn }
            - Effect: Allow
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt IdempotencyTable.Arn
            - Effect: Deny # SAM would let the function read every queue in the account
              Action: [sqs:ReceiveMessage, sqs:DeleteMessage]
              NotResource: !GetAtt ShippingQueue.Arn
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt ShippingQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures] # without it, Lambda deletes messages that failed

  ShippingQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt ShippingDeadLetters.Arn, maxReceiveCount: 5 }

  ShippingDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 } # 14 days

  # ---- The relay, which sends the messages that a crash has left in the outbox

  RelayFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda }
    Properties:
      Timeout: 60
      Environment:
        Variables: { FUNCTION: relay, OUTBOX_TABLE: !Ref OutboxTable }
      Policies:
        - Statement:
            - { Effect: Allow, Action: sqs:SendMessage, Resource: !GetAtt ShippingQueue.Arn }
            - Effect: Allow
              Action: [dynamodb:Scan, dynamodb:UpdateItem, dynamodb:BatchWriteItem]
              Resource: !GetAtt OutboxTable.Arn
      EventInvokeConfig: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 } # the next scheduled run is the retry
      Events:
        EachMinute: # without OmitName, the schedule has a fixed name, and creating a second stack fails
          Type: ScheduleV2
          Properties: { ScheduleExpression: rate(1 minute), OmitName: true }

  # ---- The tables of lambda-idempotency

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }
      PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true }
      DeletionProtectionEnabled: !Ref DeletionProtection

  OutboxTable:
    Type: AWS::Serverless::SimpleTable
    DeletionPolicy: RetainExceptOnCreate # it may hold unsent messages
    UpdateReplacePolicy: Retain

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

  OrdersDeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Failed orders may hold stock and money. Before you redrive them, read docs/operating.md#the-dead-letter-queue-fills of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt OrdersDeadLetters.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  ShippingDeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Paid orders were not shipped. Before you redrive them, read docs/operating.md#the-dead-letter-queue-fills of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt ShippingDeadLetters.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  OrdersOldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A message has waited for a day, and SQS deletes it after 14 days. Read docs/operating.md#the-queue-does-not-get-empty of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt OrdersQueue.QueueName }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 86400 # one day, so that a `retry_after` delay does not trigger the alarm
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  ShippingOldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A message has waited for a day, and SQS deletes it after 14 days. Read docs/operating.md#the-queue-does-not-get-empty of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt ShippingQueue.QueueName }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 86400 # one day, so that a `retry_after` delay does not trigger the alarm
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  RelayErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The relay fails, or a message in the outbox is overdue. The log has the cause.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Ref RelayFunction }]
      Statistic: Sum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  RelaySilentAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The relay does not run, so messages stay in the outbox after a crash. Check its schedule.
      Namespace: AWS/Lambda
      MetricName: Invocations
      Dimensions: [{ Name: FunctionName, Value: !Ref RelayFunction }]
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 1
      ComparisonOperator: LessThanThreshold
      TreatMissingData: breaching # Lambda reports nothing for a function that does not run
      AlarmActions: [!Ref Alarms]

Outputs:
  QueueUrl:
    Description: Send your messages to this queue.
    Value: !Ref OrdersQueue
  AlarmsTopicArn:
    Description: Subscribe to this topic to receive the alarms.
    Value: !Ref Alarms

  # The commands in the runbook (the crate's docs/operating.md) read these outputs.
  LogGroupName: { Value: !Ref Logs }
  IdempotencyTableName: { Value: !Ref IdempotencyTable }
  DeadLetterQueueUrl: { Value: !Ref OrdersDeadLetters }
  DeadLetterQueueArn: { Value: !GetAtt OrdersDeadLetters.Arn }
  MappingId: { Value: !Ref OrdersFunctionQueue }
  ShippingQueueUrl: { Value: !Ref ShippingQueue }
  ShippingDeadLetterQueueUrl: { Value: !Ref ShippingDeadLetters }
  ShippingDeadLetterQueueArn: { Value: !GetAtt ShippingDeadLetters.Arn }
  ShippingMappingId: { Value: !Ref WarehouseFunctionQueue }
