AWSTemplateFormatVersion: "2010-09-09"
Description: The tables and queues that the probes of tests/aws use directly, without a function.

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

Outputs:
  ItemsTable: { Value: !Ref Items }
  StreamedTable: { Value: !Ref Streamed }
  ProbedQueueUrl: { Value: !Ref Queue }
  ProbedDeadLettersUrl: { Value: !Ref DeadLetters }
