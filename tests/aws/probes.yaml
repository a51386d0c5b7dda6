AWSTemplateFormatVersion: "2010-09-09"
Description: The resources that the probes of tests/aws use, apart from the sample function.

Resources:
  Items:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]

  Streamed:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES }

  Queue:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 2
      RedrivePolicy: { deadLetterTargetArn: !GetAtt DeadLetters.Arn, maxReceiveCount: 1 }

  DeadLetters:
    Type: AWS::SQS::Queue
    Properties:
      VisibilityTimeout: 2

  Piped:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      StreamSpecification: { StreamViewType: KEYS_ONLY }

  # It has no OnPartialBatchItemFailure, as docs/events.md demands.
  Pipe:
    Type: AWS::Pipes::Pipe
    Properties:
      RoleArn: !GetAtt PipeRole.Arn
      Source: !GetAtt Piped.StreamArn
      SourceParameters:
        DynamoDBStreamParameters: { StartingPosition: TRIM_HORIZON }
      Target: !GetAtt PipeTarget.Arn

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
                Action: [dynamodb:DescribeStream, dynamodb:GetRecords, dynamodb:GetShardIterator]
                Resource: !GetAtt Piped.StreamArn
              - Effect: Allow
                Action: dynamodb:ListStreams
                Resource: "*"
              - Effect: Allow
                Action: lambda:InvokeFunction
                Resource: !GetAtt PipeTarget.Arn

  # Counts the deliveries of each changed item in the table Items, and lists a record the first time that it comes.
  PipeTarget:
    Type: AWS::Lambda::Function
    Properties:
      Runtime: python3.13
      Handler: index.handler
      Timeout: 30
      Role: !GetAtt PipeTargetRole.Arn
      Environment:
        Variables: { ITEMS_TABLE: !Ref Items }
      Code:
        ZipFile: |
          import os

          import boto3


          def handler(records, context):
              failures = []
              for record in records:
                  item = boto3.client("dynamodb").update_item(
                      TableName=os.environ["ITEMS_TABLE"],
                      Key=record["dynamodb"]["Keys"],
                      UpdateExpression="ADD counted :one",
                      ExpressionAttributeValues={":one": {"N": "1"}},
                      ReturnValues="ALL_NEW",
                  )["Attributes"]
                  if item["counted"]["N"] == "1":
                      failures.append({"itemIdentifier": record["eventID"]})
              return {"batchItemFailures": failures}

  PipeTargetRole:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Version: "2012-10-17"
        Statement: [{ Effect: Allow, Principal: { Service: lambda.amazonaws.com }, Action: "sts:AssumeRole" }]
      Policies:
        - PolicyName: count
          PolicyDocument:
            Version: "2012-10-17"
            Statement: [{ Effect: Allow, Action: "dynamodb:UpdateItem", Resource: !GetAtt Items.Arn }]

Outputs:
  PipedTable: { Value: !Ref Piped }
  ItemsTable: { Value: !Ref Items }
  StreamedTable: { Value: !Ref Streamed }
  ProbedQueueUrl: { Value: !Ref Queue }
  ProbedDeadLettersUrl: { Value: !Ref DeadLetters }
