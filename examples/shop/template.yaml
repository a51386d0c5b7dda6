# The sample for HTTP requests behind a REST API. In this folder, whose samconfig.toml names the stack:
#
#   sam build
#   sam deploy --parameter-overrides WebhookSecret=…
AWSTemplateFormatVersion: "2010-09-09"
Transform: AWS::Serverless-2016-10-31
Description: A shop that accepts orders, and the webhook of its payment provider.

Parameters:
  Architecture:
    Type: String
    Default: x86_64
    AllowedValues: [x86_64, arm64]
    Description: The architecture that the function is built for.
  WebhookSecret:
    Type: String
    NoEcho: true
    MinLength: 16
    Description: The secret with which the payment provider signs its events.

Resources:
  Api:
    Type: AWS::Serverless::Api
    Properties:
      StageName: prod
      Auth:
        UsagePlan:
          CreateUsagePlan: PER_API # also creates a first API key

  ShopFunction:
    Type: AWS::Serverless::Function
    Metadata:
      BuildMethod: rust-cargolambda
      BuildProperties:
        Binary: shop
    Properties:
      Runtime: provided.al2023
      Handler: bootstrap
      CodeUri: ../..
      Architectures: [!Ref Architecture]
      Timeout: 10 # after this long, a client has already retried
      MemorySize: 256
      Environment:
        Variables:
          IDEMPOTENCY_TABLE: !Ref IdempotencyTable
          ORDERS_TABLE: !Ref OrdersTable
          WEBHOOK_SECRET: !Ref WebhookSecret
          # Otherwise lambda_http prefixes each path with the stage, and the router finds no route.
          # For an HTTP API this is not enough: see "Use a router" in docs/http.md.
          AWS_LAMBDA_HTTP_IGNORE_STAGE_IN_PATH: "true"
      Policies:
        - Version: "2012-10-17"
          Statement:
            - Effect: Allow # the crate's own requests
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt IdempotencyTable.Arn
            - Effect: Allow # the handlers' writes
              Action: dynamodb:UpdateItem
              Resource: !GetAtt OrdersTable.Arn
      Events:
        Orders:
          Type: Api
          Properties:
            RestApiId: !Ref Api
            Path: /orders
            Method: post
            Auth:
              ApiKeyRequired: true # the API key identifies the client, which scopes its idempotency keys
        PaymentEvents:
          Type: Api
          Properties:
            RestApiId: !Ref Api
            Path: /webhooks/payments
            Method: post # the provider signs its events

  IdempotencyTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }

  OrdersTable:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: order_id, AttributeType: S }]
      KeySchema: [{ AttributeName: order_id, KeyType: HASH }]

Outputs:
  ApiId:
    Description: The API. Orders go to https://<id>.execute-api.<region>.amazonaws.com/prod/orders.
    Value: !Ref Api
  ApiKeyId:
    Description: "The first API key: `aws apigateway get-api-key --include-value --api-key <id>`."
    Value: !Ref ApiApiKey
  OrdersTableName:
    Description: The table of orders.
    Value: !Ref OrdersTable

  # The commands in the runbook (docs/operating.md) read this output.
  IdempotencyTableName: { Value: !Ref IdempotencyTable }
