# The samples for streams: a Kinesis stream, and a projection of a DynamoDB table. In this folder, whose
# samconfig.toml names the stack:
#
#   sam build
#   sam deploy
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: Counts the readings of each sensor, and adds up the orders of each customer.

Parameters:
  Architecture:
    Type: String
    Default: x86_64
    AllowedValues: [x86_64, arm64]
    Description: The architecture that the functions are built for.

Globals:
  Function:
    Runtime: provided.al2023
    Handler: bootstrap
    CodeUri: ../..
    Architectures: [!Ref Architecture]
    Timeout: 30
    MemorySize: 256
    Environment:
      Variables:
        IDEMPOTENCY_TABLE: !Ref IdempotencyTable
        TOTALS_TABLE: !Ref TotalsTable

Resources:
  TotalsPolicy: # SAM adds the permission to read the stream
    Type: AWS::IAM::ManagedPolicy
    Properties:
      Description: The writes of the functions that keep totals.
      PolicyDocument:
        Version: "2012-10-17"
        Statement:
          - Effect: Allow # the crate's own requests
            Action:
              - dynamodb:PutItem
              - dynamodb:UpdateItem
              - dynamodb:DeleteItem
              - dynamodb:GetItem
              - dynamodb:BatchGetItem
            Resource: !GetAtt IdempotencyTable.Arn
          - Effect: Allow # the handlers' writes
            Action: dynamodb:UpdateItem
            Resource: !GetAtt TotalsTable.Arn
          - Effect: Allow # batches that Lambda discards
            Action: sqs:SendMessage
            Resource: !GetAtt GivenUpBatches.Arn

  Readings:
    Type: AWS::Kinesis::Stream
    Properties:
      ShardCount: 1

  SensorTotalsFunction:
    Type: AWS::Serverless::Function
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: sensor-totals
    Properties:
      Policies: [!Ref TotalsPolicy]
      Events:
        Readings:
          Type: Kinesis
          Properties:
            Stream: !GetAtt Readings.Arn
            StartingPosition: TRIM_HORIZON
            BatchSize: 100
            BisectBatchOnFunctionError: true # fewer records are discarded with the one that fails
            MaximumRetryAttempts: 30 # by default, the shard is blocked until its records expire
            DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt GivenUpBatches.Arn } }

  OrdersTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES } # updating a total needs both images

  CustomerTotalsFunction:
    Type: AWS::Serverless::Function
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: customer-totals
    Properties:
      Policies: [!Ref TotalsPolicy]
      Events:
        Orders:
          Type: DynamoDB
          Properties:
            Stream: !GetAtt OrdersTable.StreamArn
            StartingPosition: TRIM_HORIZON
            BatchSize: 100
            BisectBatchOnFunctionError: true
            MaximumRetryAttempts: 30
            DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt GivenUpBatches.Arn } }

  GivenUpBatches:
    Type: AWS::SQS::Queue
    Properties:
      MessageRetentionPeriod: 1209600 # 14 days; the records themselves expire after 24 hours

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }

  TotalsTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

Outputs:
  ReadingsName:
    Description: The Kinesis stream of readings.
    Value: !Ref Readings
  OrdersTableName:
    Description: The table of orders.
    Value: !Ref OrdersTable
  SensorTotalsFunctionName:
    Description: The function behind the Kinesis stream.
    Value: !Ref SensorTotalsFunction
  CustomerTotalsFunctionName:
    Description: The function behind the stream of the table of orders.
    Value: !Ref CustomerTotalsFunction
  TotalsTableName:
    Description: The table of totals, by sensor and by customer.
    Value: !Ref TotalsTable

  # The commands in the runbook (docs/operating.md) read these outputs.
  IdempotencyTableName: { Value: !Ref IdempotencyTable }
  SensorTotalsMappingId: { Value: !Ref SensorTotalsFunctionReadings }
  CustomerTotalsMappingId: { Value: !Ref CustomerTotalsFunctionOrders }
