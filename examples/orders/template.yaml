# Two functions in a chain, their outbox and its relay. In this folder, whose samconfig.toml names the stack:
#
#   sam build
#   sam deploy
#
# Put { "id": "tea", "quantity": 5 } into the stock table, and send this to the orders queue:
#
#   { "order_id": "o-1", "sku": "tea", "quantity": 2, "amount": 900, "card_token": "good" }
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: Reserves, charges and confirms each order once, and ships one parcel for it.

Parameters:
  Architecture:
    Type: String
    Default: x86_64
    AllowedValues: [x86_64, arm64]
    Description: The architecture that the functions are built for.
  DeletionProtection:
    Type: String
    Default: "true" # without its records, completed messages would run again
    AllowedValues: ["true", "false"]
    Description: Whether the idempotency table refuses to be deleted. That also blocks the rollback of a first deployment.

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    CodeUri: ../..
    Architectures: [!Ref Architecture]
    Timeout: 30
    MemorySize: 256
    LoggingConfig: { LogGroup: !Ref Logs, LogFormat: JSON }

# Each function has its own role, because the role that SAM creates can read every queue in the account.
Resources:
  # ---------------------------------------------------------------- the shop

  OrdersQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt OrdersDeadLetters.Arn, maxReceiveCount: 5 }

  OrdersDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 }

  OrdersFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: orders } }
    Properties:
      Role: !GetAtt OrdersRole.Arn
      Environment:
        Variables:
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt OrdersQueue.Arn
          IDEMPOTENCY_TABLE: !Ref IdempotencyTable
          OUTBOX_TABLE: !Ref OutboxTable
          ORDERS_TABLE: !Ref OrdersTable
          STOCK_TABLE: !Ref StockTable
          CHARGES_TABLE: !Ref ChargesTable
          SHIPPING_URL: !Ref ShippingQueue
          EVENTS_URL: !Ref EventsQueue
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt OrdersQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]

  OrdersRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
      Policies:
        - PolicyName: orders
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: !GetAtt OrdersQueue.Arn
              - Effect: Allow
                Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
                Resource: !GetAtt IdempotencyTable.Arn
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: [!GetAtt OrdersTable.Arn, !GetAtt StockTable.Arn]
              - Effect: Allow
                Action: dynamodb:PutItem
                Resource: !GetAtt ChargesTable.Arn
              - Effect: Allow
                Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:BatchWriteItem]
                Resource: !GetAtt OutboxTable.Arn
              - Effect: Allow
                Action: sqs:SendMessage
                Resource: [!GetAtt ShippingQueue.Arn, !GetAtt EventsQueue.Arn]
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt Logs.Arn

  # ---------------------------------------------------------------- the warehouse

  ShippingQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180 # six times the function's timeout
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt ShippingDeadLetters.Arn, maxReceiveCount: 5 }

  ShippingDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 }

  WarehouseFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: warehouse } }
    Properties:
      Role: !GetAtt WarehouseRole.Arn
      Environment:
        Variables:
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt ShippingQueue.Arn
          IDEMPOTENCY_TABLE: !Ref IdempotencyTable
          SHIPMENTS_TABLE: !Ref ShipmentsTable
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt ShippingQueue.Arn
            FunctionResponseTypes: [ReportBatchItemFailures]

  WarehouseRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
      Policies:
        - PolicyName: warehouse
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: !GetAtt ShippingQueue.Arn
              - Effect: Allow
                Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
                Resource: !GetAtt IdempotencyTable.Arn
              - Effect: Allow
                Action: dynamodb:UpdateItem
                Resource: !GetAtt ShipmentsTable.Arn
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt Logs.Arn

  # ---------------------------------------------------------------- the relay

  RelayFunction:
    Type: AWS::Serverless::Function
    Metadata: { BuildMethod: rust-cargolambda, BuildProperties: { Binary: relay } }
    Properties:
      Role: !GetAtt RelayRole.Arn
      Environment:
        Variables:
          OUTBOX_TABLE: !Ref OutboxTable
      Timeout: 60
      EventInvokeConfig: { MaximumRetryAttempts: 0, MaximumEventAgeInSeconds: 60 } # the next scheduled run is the retry
      Events:
        # Without OmitName, SAM gives the schedule a fixed name, and creating a second stack from this template fails.
        EachMinute: { Type: ScheduleV2, Properties: { ScheduleExpression: rate(1 minute), OmitName: true } }

  RelayRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
      Policies:
        - PolicyName: relay
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [dynamodb:Scan, dynamodb:UpdateItem, dynamodb:BatchWriteItem]
                Resource: !GetAtt OutboxTable.Arn
              - Effect: Allow
                Action: sqs:SendMessage
                Resource: [!GetAtt ShippingQueue.Arn, !GetAtt EventsQueue.Arn]
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt Logs.Arn

  # ---------------------------------------------------------------- a bus behind a queue

  EventsQueue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 180
      MessageRetentionPeriod: 1209600 # 14 days, the maximum, so that messages outlast an outage
      RedrivePolicy: { deadLetterTargetArn: !GetAtt EventsDeadLetters.Arn, maxReceiveCount: 5 }

  EventsDeadLetters:
    Type: AWS::SQS::Queue
    Properties: { MessageRetentionPeriod: 1209600 }

  Bus:
    Type: AWS::Events::EventBus
    Properties: { Name: !Ref AWS::StackName }

  Pipe:
    Type: AWS::Pipes::Pipe
    Properties:
      RoleArn: !GetAtt PipeRole.Arn
      Source: !GetAtt EventsQueue.Arn
      Target: !GetAtt Bus.Arn
      TargetParameters:
        EventBridgeEventBusParameters: { Source: shop, DetailType: OrderConfirmed }
        # The bus gives each copy of a message a new id, so its consumers need `.key(EventKey::body("/identity")?)`.
        InputTemplate: >-
          { "identity": "<$.messageAttributes.LambdaIdempotencyIdentity.stringValue>",
          "order_id": "<$.body.order_id>", "amount": <$.body.amount> }

  PipeRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: pipes.amazonaws.com }, Action: "sts:AssumeRole" }]
      Policies:
        - PolicyName: pipe
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: !GetAtt EventsQueue.Arn
              - Effect: Allow
                Action: events:PutEvents
                Resource: !GetAtt Bus.Arn

  # ---------------------------------------------------------------- tables

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }
      PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true } # in production, on the other tables too
      DeletionProtectionEnabled: !Ref DeletionProtection # deploy with false before `sam delete`

  OutboxTable: # no TTL, because a row holds unsent messages
    Type: AWS::DynamoDB::Table
    DeletionPolicy: RetainExceptOnCreate # a first deployment that fails leaves no empty table behind
    UpdateReplacePolicy: Retain
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  OrdersTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  StockTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  ShipmentsTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  ChargesTable: # stands in for the payment provider
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  # ---------------------------------------------------------------- log and alarms

  Logs:
    Type: AWS::Logs::LogGroup
    Properties: { RetentionInDays: 30 }

  FailedOutcomes: # Lambda's `Errors` metric does not count failed messages
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref Logs
      FilterPattern: '{ $.fields.outcome = "failed" }'
      MetricTransformations: [{ MetricNamespace: !Ref AWS::StackName, MetricName: FailedOutcomes, MetricValue: "1" }]

  Alarms:
    Type: AWS::SNS::Topic

  FailedOutcomesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Messages keep failing. The log has the cause.
      Namespace: !Ref AWS::StackName
      MetricName: FailedOutcomes
      Statistic: Sum
      Period: 300
      EvaluationPeriods: 2 # a failure that the next delivery resolves should not page anyone
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

  RelayErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The relay fails, or a message is more than 10 minutes overdue. The log has the cause.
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
      AlarmDescription: Paid orders have no parcel. Before you redrive them, read docs/operating.md#the-dead-letter-queue-fills of lambda-idempotency.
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

  EventsDeadLettersAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Events have not reached the bus. Before you redrive them, read docs/operating.md#the-dead-letter-queue-fills of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt EventsDeadLetters.QueueName }]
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

  EventsOldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: A message has waited for a day, and SQS deletes it after 14 days. Read docs/operating.md#the-queue-does-not-get-empty of lambda-idempotency.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt EventsQueue.QueueName }]
      Statistic: Maximum
      Period: 300
      EvaluationPeriods: 1
      Threshold: 86400 # one day, so that a `retry_after` delay does not trigger the alarm
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Alarms]

Outputs:
  OrdersQueueUrl:
    Description: The queue of orders.
    Value: !Ref OrdersQueue
  StockTableName:
    Description: The quantity of each article.
    Value: !Ref StockTable
  ShipmentsTableName:
    Description: The parcels of each order.
    Value: !Ref ShipmentsTable
  AlarmsTopicArn:
    Description: Subscribe to this topic to receive the alarms.
    Value: !Ref Alarms

  # The commands in the runbook (docs/operating.md) read these outputs.
  IdempotencyTableName: { Value: !Ref IdempotencyTable }
  LogGroupName: { Value: !Ref Logs }
  QueueUrl: { Value: !Ref OrdersQueue }
  DeadLetterQueueUrl: { Value: !Ref OrdersDeadLetters }
  DeadLetterQueueArn: { Value: !GetAtt OrdersDeadLetters.Arn }
  MappingId: { Value: !Ref OrdersFunctionQueue }
  ShippingQueueUrl: { Value: !Ref ShippingQueue }
  ShippingDeadLetterQueueUrl: { Value: !Ref ShippingDeadLetters }
  ShippingDeadLetterQueueArn: { Value: !GetAtt ShippingDeadLetters.Arn }
  ShippingMappingId: { Value: !Ref WarehouseFunctionQueue }
  EventsQueueUrl: { Value: !Ref EventsQueue }
  EventsDeadLetterQueueUrl: { Value: !Ref EventsDeadLetters }
  EventsDeadLetterQueueArn: { Value: !GetAtt EventsDeadLetters.Arn }
