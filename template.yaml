AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: >-
  A Lambda function in Rust behind an SQS queue, in which each message takes effect once.

# Each number has its reason next to it. If you change one, this command lists the others that depend on it:
# `cargo run -p lambda-idempotency-cli -- check template.yaml`.

Metadata:
  AWS::CloudFormation::Interface:
    ParameterGroups:
      - Label: { default: The function }
        Parameters: [Architecture, FunctionTimeout]
      - Label: { default: How the queue is read }
        Parameters: [BatchSize, BatchingWindow, MaximumConcurrency, WithFifoQueue]
      - Label: { default: Operation }
        Parameters: [RetryControl, DeletionProtection, LogRetentionDays, AlarmTopicArn, SimulateFailures]

Parameters:
  Architecture:
    Type: String
    Default: arm64 # cheaper for the same work
    AllowedValues: [arm64, x86_64]
    Description: The CPU architecture that the function is built for; pass the same to `sam build`.
  FunctionTimeout:
    Type: String # used as a key in Mappings, where LocalStack can't look up a Number
    Default: "30" # the crate's default without a deadline, and ample for a batch of 10
    # A list, because CloudFormation can't calculate: the times that depend on it are in Mappings.
    # 1800 s is Lambda's limit. On Lambda Managed Instances the limit is 5400 s: add that here and in
    # Mappings.
    AllowedValues: ["2", "10", "30", "60", "300", "900", "1800"]
    Description: Seconds in which a batch must be done. Then Lambda ends the function.
  BatchSize:
    Type: Number
    Default: 10 # also the number of messages that the crate processes concurrently
    MinValue: 1
    MaxValue: 10000 # Lambda's limit for a standard queue
    Description: The largest number of messages in one invocation. More than 10 need a BatchingWindow.
  BatchingWindow:
    Type: Number
    Default: 0 # a message is handled immediately
    MinValue: 0
    MaxValue: 300 # Lambda's limit; Mappings allow for it
    Description: Seconds that Lambda waits for a batch to fill. Not for the FIFO queue.
  MaximumConcurrency:
    Type: Number
    Default: 10 # enough to see concurrency; a new account's concurrency quota can be lower
    MinValue: 2 # Lambda's limits
    MaxValue: 1000
    Description: The largest number of concurrent invocations for the standard queue.
  WithFifoQueue:
    Type: String
    Default: "false"
    AllowedValues: ["true", "false"]
    Description: Whether to add a FIFO queue, and the same function behind it.
  RetryControl:
    Type: String
    Default: "false" # the queue's visibility timeout and maxReceiveCount are enough for most functions
    AllowedValues: ["true", "false"]
    Description: Whether the function sets when a message is retried, and sends permanent failures to the dead-letter queue.
  DeletionProtection:
    Type: String
    Default: "true" # deleting the records lets every in-flight message run again
    AllowedValues: ["true", "false"]
    Description: Whether the tables refuse to be deleted. Deploy with false before `sam delete`.
  LogRetentionDays:
    Type: Number
    Default: 30 # covers a message's whole life in the standard queue and its dead-letter queue (28 days; FIFO 42)
    AllowedValues: [1, 3, 5, 7, 14, 30, 60, 90, 180, 365] # some of the values that CloudWatch Logs allows
    Description: Days after which log lines are deleted.
  AlarmTopicArn:
    Type: String
    Default: ""
    Description: An SNS topic that receives alarms. Without one, alarms only show in CloudWatch.
  SimulateFailures:
    Type: String
    Default: "false" # otherwise a message could kill the function's process
    AllowedValues: ["true", "false"]
    Description: Whether messages may ask for failures that end the process. For tests only.

Rules:
  # Lambda rejects this too, but only after half of the stack is deployed.
  LargeBatchesNeedAWindow:
    RuleCondition: !Equals [!Ref BatchingWindow, "0"]
    Assertions:
      - Assert: !Contains [["1", "2", "3", "4", "5", "6", "7", "8", "9", "10"], !Ref BatchSize]
        AssertDescription: A BatchSize above 10 needs a BatchingWindow of at least 1 second.

Mappings:
  # Times that depend on FunctionTimeout, in seconds.
  ByFunctionTimeout:
    # Visibility is the time that a received message stays hidden: 6 x the timeout, as AWS
    # recommends, so that Lambda can retry after a throttle without a second receive. On the
    # standard queue it includes the longest batching window (300), because the message is hidden
    # while Lambda waits for others.
    # FifoVisibility includes no window: this template's FIFO event source mapping has none, and a
    # failed message blocks its whole group for this long.
    # OldestMessageAlarm is 2 x Visibility, so that a message that succeeds on its second receive
    # does not trigger the alarm.
    "2": { Visibility: 312, FifoVisibility: 12, OldestMessageAlarm: 624 }
    "10": { Visibility: 360, FifoVisibility: 60, OldestMessageAlarm: 720 }
    "30": { Visibility: 480, FifoVisibility: 180, OldestMessageAlarm: 960 }
    "60": { Visibility: 660, FifoVisibility: 360, OldestMessageAlarm: 1320 }
    "300": { Visibility: 2100, FifoVisibility: 1800, OldestMessageAlarm: 4200 }
    "900": { Visibility: 5700, FifoVisibility: 5400, OldestMessageAlarm: 11400 }
    "1800": { Visibility: 11100, FifoVisibility: 10800, OldestMessageAlarm: 22200 }

Conditions:
  HasFifoQueue: !Equals [!Ref WithFifoQueue, "true"]
  HasRetryControl: !Equals [!Ref RetryControl, "true"]
  HasFifoRetryControl: !And [!Condition HasFifoQueue, !Condition HasRetryControl]
  HasAlarmTopic: !Not [!Equals [!Ref AlarmTopicArn, ""]]

Globals:
  Function:
    Runtime: provided.al2023 # a Rust binary brings its own runtime
    Handler: bootstrap # the required name
    CodeUri: .
    Architectures: [!Ref Architecture]
    Timeout: !Ref FunctionTimeout
    # Lambda allocates CPU in proportion to memory. The minimum of 128 MB gives a fourteenth of a vCPU,
    # so the TLS handshakes of a cold start would be slow.
    MemorySize: 256
    Tracing: Active
    Environment:
      Variables:
        IDEMPOTENCY_TABLE: !Ref IdempotencyTable
        PAYMENTS_TABLE: !Ref PaymentsTable
        ACCOUNTS_TABLE: !Ref AccountsTable
        RETRY_CONTROL: !Ref RetryControl
        METRICS_NAMESPACE: !Ref AWS::StackName
        SIMULATE_FAILURES: !Ref SimulateFailures

Resources:
  # ---------------------------------------------------------------- the standard queue

  Queue:
    Type: AWS::SQS::Queue
    Properties:
      SqsManagedSseEnabled: true
      VisibilityTimeout: !FindInMap [ByFunctionTimeout, !Ref FunctionTimeout, Visibility]
      MessageRetentionPeriod: 1209600 # 14 days, the maximum: an outage over a weekend loses nothing
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt DeadLetterQueue.Arn
        # AWS recommends at least 5, because throttles and crashes of other messages in the batch use up
        # receives too. More would keep a poison message, which can never succeed, in the queue for longer.
        maxReceiveCount: 5

  DeadLetterQueue:
    Type: AWS::SQS::Queue
    Properties:
      SqsManagedSseEnabled: true
      # 14 days, the maximum. On a standard queue a message keeps its age when it moves here, so a
      # shorter retention than the queue's would delete messages on arrival.
      MessageRetentionPeriod: 1209600

  PaymentsFunction:
    Type: AWS::Serverless::Function
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments
    Properties:
      Description: Books each payment of the standard queue once.
      Role: !GetAtt PaymentsRole.Arn
      LoggingConfig: # JSON, so that the metric filters below can read the outcome
        LogGroup: !Ref PaymentsLogs
        LogFormat: JSON
        # One line per message; DEBUG adds the AWS SDK's. Not WARN or ERROR: Lambda treats a line without
        # a timestamp, such as the runtime crate's, as INFO, and would drop the failures too.
        ApplicationLogLevel: INFO
        SystemLogLevel: INFO # Lambda's own report of each invocation
      Environment:
        Variables:
          # The function can't see the FunctionResponseTypes below, so it rejects a batch from any
          # queue that is not listed here. List a queue only once its event source mapping has that setting.
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt Queue.Arn
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt Queue.Arn
            BatchSize: !Ref BatchSize
            MaximumBatchingWindowInSeconds: !Ref BatchingWindow
            # Without this, Lambda ignores the partial batch response and deletes every message.
            FunctionResponseTypes: [ReportBatchItemFailures]
            # Use this instead of reserved concurrency, which throttles messages after they are received
            # and so uses up a receive.
            ScalingConfig:
              MaximumConcurrency: !Ref MaximumConcurrency

  PaymentsRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: { Service: lambda.amazonaws.com }
            Action: sts:AssumeRole
      ManagedPolicyArns: [!Ref PaymentsPolicy]
      Policies:
        - PolicyName: queue
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              # Lambda's calls on the function's behalf to read the queue.
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: !GetAtt Queue.Arn
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt PaymentsLogs.Arn

  # The crate's calls to SQS, only with RetryControl.
  RetryPolicy:
    Type: AWS::IAM::Policy
    Condition: HasRetryControl
    Properties:
      PolicyName: retries
      Roles: [!Ref PaymentsRole]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sqs:ChangeMessageVisibility
            Resource: !GetAtt Queue.Arn
          - Effect: Allow
            Action: sqs:SendMessage # permanent failures
            Resource: !GetAtt DeadLetterQueue.Arn

  # ---------------------------------------------------------------- the FIFO queue, if enabled

  FifoQueue:
    Type: AWS::SQS::Queue
    Condition: HasFifoQueue
    Properties:
      FifoQueue: true
      SqsManagedSseEnabled: true
      VisibilityTimeout: !FindInMap [ByFunctionTimeout, !Ref FunctionTimeout, FifoVisibility]
      MessageRetentionPeriod: 1209600 # 14 days, as above
      RedrivePolicy:
        deadLetterTargetArn: !GetAtt FifoDeadLetterQueue.Arn
        maxReceiveCount: 5 # as above; with batches of 1 only the message that fails is counted

  FifoDeadLetterQueue:
    Type: AWS::SQS::Queue
    Condition: HasFifoQueue
    Properties:
      FifoQueue: true # a FIFO queue needs a FIFO dead-letter queue
      SqsManagedSseEnabled: true
      MessageRetentionPeriod: 1209600 # 14 days, as above

  FifoPaymentsFunction:
    Type: AWS::Serverless::Function
    Condition: HasFifoQueue
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: payments # the same binary: the crate recognizes a FIFO queue by a message's source
    Properties:
      Description: Books each payment of the FIFO queue once, in the order of its group.
      Role: !GetAtt FifoPaymentsRole.Arn
      LoggingConfig:
        LogGroup: !Ref FifoPaymentsLogs
        LogFormat: JSON
        ApplicationLogLevel: INFO # as above
        SystemLogLevel: INFO
      Environment:
        Variables:
          QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt FifoQueue.Arn # as above
      Events:
        Queue:
          Type: SQS
          Properties:
            Queue: !GetAtt FifoQueue.Arn
            # In a larger batch, the messages after a failed one of their group are returned with it. Each
            # return counts as a receive, so healthy messages follow a poison message to the
            # dead-letter queue. A higher maxReceiveCount does not help; retry control does, for
            # permanent failures. A batch of one message needs no window.
            BatchSize: 1
            FunctionResponseTypes: [ReportBatchItemFailures]
            # No MaximumConcurrency: the number of message groups is the limit.

  FifoPaymentsRole:
    Type: AWS::IAM::Role
    Condition: HasFifoQueue
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Principal: { Service: lambda.amazonaws.com }
            Action: sts:AssumeRole
      ManagedPolicyArns: [!Ref PaymentsPolicy]
      Policies:
        - PolicyName: queue
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
                Resource: !GetAtt FifoQueue.Arn
        - PolicyName: logs
          PolicyDocument:
            Version: "2012-10-17"
            Statement:
              - Effect: Allow
                Action: [logs:CreateLogStream, logs:PutLogEvents]
                Resource: !GetAtt FifoPaymentsLogs.Arn

  FifoRetryPolicy:
    Type: AWS::IAM::Policy
    Condition: HasFifoRetryControl
    Properties:
      PolicyName: retries
      Roles: [!Ref FifoPaymentsRole]
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow
            Action: sqs:ChangeMessageVisibility
            Resource: !GetAtt FifoQueue.Arn
          - Effect: Allow
            Action: sqs:SendMessage # permanent failures
            Resource: !GetAtt FifoDeadLetterQueue.Arn

  # ---------------------------------------------------------------- permissions of the functions

  PaymentsPolicy:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: The writes of the payments functions behind either queue.
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          # The crate's own requests. TransactWriteItems has no IAM action: each write in it needs the
          # action for that kind of write.
          - Effect: Allow
            Action:
              - dynamodb:PutItem # claim
              - dynamodb:UpdateItem # commit
              - dynamodb:DeleteItem # release
              - dynamodb:GetItem # a rejected claim or release whose response does not include the record
              # With `.group(…)` and the default claim, also dynamodb:PartiQLInsert and dynamodb:BatchGetItem
            Resource: !GetAtt IdempotencyTable.Arn
          # The writes of the handler's transaction: yours will differ.
          - Effect: Allow
            Action: dynamodb:PutItem
            Resource: !GetAtt PaymentsTable.Arn
          - Effect: Allow
            Action: dynamodb:UpdateItem
            Resource: !GetAtt AccountsTable.Arn
          # Tracing: Active
          - Effect: Allow
            Action: [xray:PutTraceSegments, xray:PutTelemetryRecords]
            Resource: "*" # X-Ray has no resources to name here

  # ---------------------------------------------------------------- tables

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    # A replaced table is kept, because without its records every in-flight message would run again.
    UpdateReplacePolicy: Retain
    DeletionPolicy: Delete # DeletionProtection prevents a mistake
    Properties:
      BillingMode: PAY_PER_REQUEST # the load follows the queue, in bursts
      AttributeDefinitions:
        - { AttributeName: id, AttributeType: S }
      KeySchema:
        - { AttributeName: id, KeyType: HASH }
      PointInTimeRecoverySpecification:
        PointInTimeRecoveryEnabled: true
      DeletionProtectionEnabled: !Ref DeletionProtection
      TimeToLiveSpecification:
        AttributeName: expiration # the crate's default; DynamoDB deletes expired records for free
        Enabled: true
      # Don't use a global table with strong consistency (MRSC): it supports neither transactions nor TTL.
      # With eventual consistency, let only one Region write.

  # The sample's own tables. Yours will differ.
  PaymentsTable:
    Type: AWS::DynamoDB::Table
    UpdateReplacePolicy: Retain
    DeletionPolicy: Delete
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - { AttributeName: id, AttributeType: S }
      KeySchema:
        - { AttributeName: id, KeyType: HASH }
      PointInTimeRecoverySpecification:
        PointInTimeRecoveryEnabled: true
      DeletionProtectionEnabled: !Ref DeletionProtection

  AccountsTable:
    Type: AWS::DynamoDB::Table
    UpdateReplacePolicy: Retain
    DeletionPolicy: Delete
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions:
        - { AttributeName: id, AttributeType: S }
      KeySchema:
        - { AttributeName: id, KeyType: HASH }
      PointInTimeRecoverySpecification:
        PointInTimeRecoveryEnabled: true
      DeletionProtectionEnabled: !Ref DeletionProtection

  # ---------------------------------------------------------------- logs

  PaymentsLogs:
    Type: AWS::Logs::LogGroup
    UpdateReplacePolicy: Delete
    DeletionPolicy: Delete
    Properties:
      RetentionInDays: !Ref LogRetentionDays

  FifoPaymentsLogs:
    Type: AWS::Logs::LogGroup
    Condition: HasFifoQueue
    UpdateReplacePolicy: Delete
    DeletionPolicy: Delete
    Properties:
      RetentionInDays: !Ref LogRetentionDays

  # Lambda counts a partial batch response as a success, so failed messages never show in its Errors
  # metric. The outcomes therefore come from the log.
  FailedOutcomes:
    Type: AWS::Logs::MetricFilter
    Properties:
      LogGroupName: !Ref PaymentsLogs
      FilterPattern: '{ $.fields.outcome = "failed" }'
      MetricTransformations:
        - MetricNamespace: !Ref AWS::StackName
          MetricName: FailedOutcomes
          MetricValue: "1"
          DefaultValue: 0
          Unit: Count

  FifoFailedOutcomes:
    Type: AWS::Logs::MetricFilter
    Condition: HasFifoQueue
    Properties:
      LogGroupName: !Ref FifoPaymentsLogs
      FilterPattern: '{ $.fields.outcome = "failed" }'
      MetricTransformations:
        - MetricNamespace: !Ref AWS::StackName
          MetricName: FailedOutcomes # the same metric, and so the same alarm
          MetricValue: "1"
          DefaultValue: 0
          Unit: Count

  # ---------------------------------------------------------------- alarms
  # docs/operating.md says what to do about each. Missing data is not breaching, because an idle queue has no metrics.

  DeadLetterAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Messages of the standard queue are in the dead-letter queue; see 'The dead-letter queue fills' in docs/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetterQueue.QueueName }]
      Statistic: Maximum
      # One message is enough, because it now needs an operator. A minute is the shortest period that
      # SQS reports.
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  # This finds a backlog, not messages that keep failing: a standard queue leaves a message out of the
  # metric after three receives. FailedOutcomesAlarm and DeadLetterAlarm find those.
  OldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: The standard queue is not getting empty; see 'The queue does not get empty' in docs/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt Queue.QueueName }]
      Statistic: Maximum
      # Three minutes in a row, because the value is approximate.
      Period: 60
      EvaluationPeriods: 3
      Threshold: !FindInMap [ByFunctionTimeout, !Ref FunctionTimeout, OldestMessageAlarm]
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  ErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Whole invocations for the standard queue fail; see 'Invocations fail' in docs/operating.md.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Ref PaymentsFunction }]
      Statistic: Sum
      # One is enough: failed messages don't count here, so this is a crash, a timeout, or a
      # misconfiguration, and it costs the whole batch a receive.
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  ThrottlesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Lambda refuses to run the function for the standard queue; see 'Lambda throttles' in docs/operating.md.
      Namespace: AWS/Lambda
      MetricName: Throttles
      Dimensions: [{ Name: FunctionName, Value: !Ref PaymentsFunction }]
      Statistic: Sum
      # MaximumConcurrency should prevent throttles, and each one uses up receives. The alarm needs two
      # out of five minutes, because Lambda retries on its own.
      Period: 60
      EvaluationPeriods: 5
      DatapointsToAlarm: 2
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  FifoDeadLetterAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasFifoQueue
    Properties:
      AlarmDescription: Messages of the FIFO queue are in the dead-letter queue; see 'The dead-letter queue fills' in docs/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateNumberOfMessagesVisible
      Dimensions: [{ Name: QueueName, Value: !GetAtt FifoDeadLetterQueue.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  FifoOldestMessageAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasFifoQueue
    Properties:
      AlarmDescription: The FIFO queue is not getting empty; see 'The queue does not get empty' in docs/operating.md.
      Namespace: AWS/SQS
      MetricName: ApproximateAgeOfOldestMessage
      Dimensions: [{ Name: QueueName, Value: !GetAtt FifoQueue.QueueName }]
      Statistic: Maximum
      Period: 60
      EvaluationPeriods: 3
      Threshold: !FindInMap [ByFunctionTimeout, !Ref FunctionTimeout, OldestMessageAlarm]
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  FifoErrorsAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasFifoQueue
    Properties:
      AlarmDescription: Whole invocations for the FIFO queue fail; see 'Invocations fail' in docs/operating.md.
      Namespace: AWS/Lambda
      MetricName: Errors
      Dimensions: [{ Name: FunctionName, Value: !Ref FifoPaymentsFunction }]
      Statistic: Sum
      Period: 60
      EvaluationPeriods: 1
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  FifoThrottlesAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasFifoQueue
    Properties:
      AlarmDescription: Lambda refuses to run the function for the FIFO queue; see 'Lambda throttles' in docs/operating.md.
      Namespace: AWS/Lambda
      MetricName: Throttles
      Dimensions: [{ Name: FunctionName, Value: !Ref FifoPaymentsFunction }]
      Statistic: Sum
      Period: 60
      EvaluationPeriods: 5
      DatapointsToAlarm: 2
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  FailedOutcomesAlarm:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmDescription: Messages keep failing; see 'Messages fail' in docs/operating.md.
      Namespace: !Ref AWS::StackName
      MetricName: FailedOutcomes
      Statistic: Sum
      # A failure that the next delivery resolves should not page anyone. Failures in two out of three
      # five-minute periods mean that the problem persists.
      Period: 300
      EvaluationPeriods: 3
      DatapointsToAlarm: 2
      Threshold: 0
      ComparisonOperator: GreaterThanThreshold
      TreatMissingData: notBreaching
      AlarmActions: !If [HasAlarmTopic, [!Ref AlarmTopicArn], !Ref AWS::NoValue]

  # This uses anomaly detection, because some duplicates are normal. It exists only with a topic, because such an
  # alarm costs as much as three ordinary ones.
  DuplicatesAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasAlarmTopic
    Properties:
      AlarmDescription: Far more messages than usual were done already; see 'Duplicates rise' in docs/operating.md.
      Metrics:
        - Id: found
          MetricStat:
            Metric:
              Namespace: !Ref AWS::StackName
              MetricName: Duplicate
              Dimensions: [{ Name: service, Value: payments }, { Name: consumer, Value: payments }]
            Period: 300
            Stat: Sum
        - { Id: usual, Expression: "ANOMALY_DETECTION_BAND(found, 3)" } # three standard deviations
      ThresholdMetricId: usual
      ComparisonOperator: GreaterThanUpperThreshold
      EvaluationPeriods: 3
      DatapointsToAlarm: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref AlarmTopicArn]

  TakeoversAlarm:
    Type: AWS::CloudWatch::Alarm
    Condition: HasAlarmTopic
    Properties:
      AlarmDescription: Far more attempts than usual end without a result; see 'Takeovers rise' in docs/operating.md.
      Metrics:
        - Id: found
          MetricStat:
            Metric:
              Namespace: !Ref AWS::StackName
              MetricName: Takeovers
              Dimensions: [{ Name: service, Value: payments }, { Name: consumer, Value: payments }]
            Period: 300
            Stat: Sum
        - { Id: usual, Expression: "ANOMALY_DETECTION_BAND(found, 3)" }
      ThresholdMetricId: usual
      ComparisonOperator: GreaterThanUpperThreshold
      EvaluationPeriods: 3
      DatapointsToAlarm: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref AlarmTopicArn]

  # ---------------------------------------------------------------- dashboard
  # docs/logs.md explains each metric. The function metrics come from the logs, combined for both functions.

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      DashboardName: !Sub ${AWS::StackName}-${AWS::Region} # all Regions of an account share these names
      DashboardBody: !Sub |
        { "widgets": [
          { "type": "metric", "width": 12, "properties": {
              "title": "Messages by outcome", "region": "${AWS::Region}", "stat": "Sum", "period": 60, "metrics": [
                ["${AWS::StackName}", "Completed", "service", "payments", "consumer", "payments"],
                [".", "Duplicate", ".", ".", ".", "."],
                [".", "InProgress", ".", ".", ".", "."],
                [".", "Failed", ".", ".", ".", "."],
                [".", "Unprocessed", ".", ".", ".", "."] ] } },
          { "type": "metric", "width": 12, "properties": {
              "title": "Signs of trouble: attempts that died or were too slow", "region": "${AWS::Region}", "stat": "Sum", "period": 60, "metrics": [
                ["${AWS::StackName}", "Takeovers", "service", "payments", "consumer", "payments"],
                [".", "FailedLeaseLost", ".", ".", ".", "."],
                [".", "FailedDeadline", ".", ".", ".", "."],
                [".", "FailedStore", ".", ".", ".", "."] ] } },
          { "type": "metric", "width": 12, "properties": {
              "title": "Time in ms, 99th percentile", "region": "${AWS::Region}", "stat": "p99", "period": 60, "metrics": [
                ["${AWS::StackName}", "HandlerTime", "service", "payments", "consumer", "payments"],
                [".", "CommitTime", ".", ".", ".", "."] ] } },
          { "type": "metric", "width": 12, "properties": {
              "title": "Age of messages in ms, 99th percentile", "region": "${AWS::Region}", "stat": "p99", "period": 60, "metrics": [
                ["${AWS::StackName}", "FirstDeliveryAge", "service", "payments", "consumer", "payments"],
                [".", "DuplicateAge", ".", ".", ".", "."] ] } },
          { "type": "metric", "width": 12, "properties": {
              "title": "Requests to DynamoDB, and messages that shared one to commit", "region": "${AWS::Region}", "stat": "Sum", "period": 60, "metrics": [
                ["${AWS::StackName}", "Requests", "service", "payments", "consumer", "payments"],
                [".", "Grouped", ".", ".", ".", "."] ] } },
          { "type": "metric", "width": 12, "properties": {
              "title": "Messages that wait", "region": "${AWS::Region}", "stat": "Maximum", "period": 60, "metrics": [
                ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", "${Queue.QueueName}"],
                ["...", "${DeadLetterQueue.QueueName}"] ] } }
        ] }

Outputs:
  QueueUrl:
    Description: The queue for payments.
    Value: !Ref Queue
  DeadLetterQueueUrl:
    Description: The queue of messages that have failed five times.
    Value: !Ref DeadLetterQueue
  DeadLetterQueueArn:
    Description: For `aws sqs start-message-move-task --source-arn`, only if the conditions of 'Redrive with SQS' in docs/operating.md hold.
    Value: !GetAtt DeadLetterQueue.Arn
  MappingId:
    Description: For `aws lambda update-event-source-mapping --no-enabled --uuid`, if the store is down.
    Value: !Ref PaymentsFunctionQueue
  FunctionName:
    Description: The function behind the standard queue.
    Value: !Ref PaymentsFunction
  LogGroupName:
    Description: For `aws logs tail --follow`.
    Value: !Ref PaymentsLogs
  IdempotencyTableName:
    Description: The idempotency records.
    Value: !Ref IdempotencyTable
  PaymentsTableName:
    Description: The payments.
    Value: !Ref PaymentsTable
  AccountsTableName:
    Description: The balances.
    Value: !Ref AccountsTable
  FifoQueueUrl:
    Condition: HasFifoQueue
    Description: The queue for payments whose order matters.
    Value: !Ref FifoQueue
  FifoDeadLetterQueueUrl:
    Condition: HasFifoQueue
    Description: The queue of FIFO messages that have failed five times.
    Value: !Ref FifoDeadLetterQueue
  FifoDeadLetterQueueArn:
    Condition: HasFifoQueue
    Description: The ARN of the FIFO dead-letter queue; see 'Before you redrive a FIFO queue' in docs/operating.md.
    Value: !GetAtt FifoDeadLetterQueue.Arn
  FifoMappingId:
    Condition: HasFifoQueue
    Description: Like MappingId, for the FIFO queue.
    Value: !Ref FifoPaymentsFunctionQueue
  FifoFunctionName:
    Condition: HasFifoQueue
    Description: The function behind the FIFO queue.
    Value: !Ref FifoPaymentsFunction
  FifoLogGroupName:
    Condition: HasFifoQueue
    Description: The log of the function behind the FIFO queue.
    Value: !Ref FifoPaymentsLogs
