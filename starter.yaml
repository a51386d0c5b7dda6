# Deploys the function of README.md or docs/converting.md behind a queue, with only the settings that keep messages from being
# lost or applied twice. template.yaml has more alarms, a dashboard, a FIFO queue, and the reason for each number.
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Resources:
  Queue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt DeadLetterQueue.Arn, maxReceiveCount: 5 }
  DeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 } # 14 days to investigate failures
  DeadLetterAlarm: # both alarms only show in CloudWatch; to be notified, add AlarmActions with your SNS topic
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetterQueue.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
  OldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt Queue.QueueName }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 86400 # one day, so that a `retry_after` delay does not trigger the alarm
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
  Function:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: bookkeeper } }
    Properties:
      Runtime: provided.al2023 # for x86_64; on ARM Linux, Cargo.toml must say so: see docs/deploying.md
      Handler: bootstrap
      CodeUri: .
      Timeout: 30
      MemorySize: 256
      LoggingConfig: { LogGroup: !Ref Logs, LogFormat: JSON }
      Environment: # the function rejects a batch from any other queue
        Variables: { IDEMPOTENCY_TABLE: !Ref Records, QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt Queue.Arn }
      Policies:
        - Version: "2012-10-17"
          Statement:
            - Effect: Allow # the crate's own requests
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt Records.Arn
            - { Effect: Allow, Action: dynamodb:PutItem, Resource: !GetAtt Payments.Arn } # the handler's writes
            - { Effect: Allow, Action: dynamodb:UpdateItem, Resource: !GetAtt Accounts.Arn }
      Events:
        Queue:
          Type: SQS
          Properties: # without ReportBatchItemFailures, Lambda deletes messages that failed
            Queue: !GetAtt Queue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]
  Records:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: idempotency
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }
  Payments:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: payments
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: payment_id, AttributeType: S }]
      KeySchema: [{ AttributeName: payment_id, KeyType: HASH }]
  Accounts: { Type: AWS::Serverless::SimpleTable, Properties: { TableName: accounts } } # its partition key is the string `id`
  Logs: { Type: AWS::Logs::LogGroup, Properties: { RetentionInDays: 30 } }
  Failures: # Lambda's Errors metric does not count failed messages, so put an alarm on this metric
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.fields.outcome = "failed" }'
      MetricTransformations: [{ MetricNamespace: bookkeeper, MetricName: Failures, MetricValue: "1" }]
Outputs: # the commands in the runbook (docs/operating.md) read these
  QueueUrl: { Value: !Ref Queue }
  DeadLetterQueueUrl: { Value: !Ref DeadLetterQueue }
  DeadLetterQueueArn: { Value: !GetAtt DeadLetterQueue.Arn }
  MappingId: { Value: !Ref FunctionQueue }
  IdempotencyTableName: { Value: !Ref Records }
  LogGroupName: { Value: !Ref Logs }
