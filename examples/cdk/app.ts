// The resources of starter.yaml as a CDK app. Copy this folder next to your Cargo.toml, and see
// docs/deploying.md#cdk-and-terraform for the commands.
import { App, CfnOutput, Duration, Stack } from "aws-cdk-lib";
import { ComparisonOperator, TreatMissingData } from "aws-cdk-lib/aws-cloudwatch";
import { AttributeType, TableV2 } from "aws-cdk-lib/aws-dynamodb";
import * as lambda from "aws-cdk-lib/aws-lambda";
import { SqsEventSource } from "aws-cdk-lib/aws-lambda-event-sources";
import { FilterPattern, LogGroup, RetentionDays } from "aws-cdk-lib/aws-logs";
import { Queue } from "aws-cdk-lib/aws-sqs";

const stack = new Stack(new App(), "Bookkeeper");

const deadLetters = new Queue(stack, "DeadLetterQueue", {
  retentionPeriod: Duration.days(14), // time to investigate failures
});
const queue = new Queue(stack, "Queue", {
  visibilityTimeout: Duration.seconds(180), // six times the function's timeout
  retentionPeriod: Duration.days(14), // the maximum, so that messages outlast an outage
  deadLetterQueue: { queue: deadLetters, maxReceiveCount: 5 },
});
// These alarms only show in CloudWatch. To be notified, call addAlarmAction with your SNS topic.
const waiting = deadLetters.metricApproximateNumberOfMessagesVisible({ period: Duration.minutes(1) });
waiting.createAlarm(stack, "DeadLetterAlarm", {
  evaluationPeriods: 1,
  threshold: 0,
  comparisonOperator: ComparisonOperator.GREATER_THAN_THRESHOLD,
  treatMissingData: TreatMissingData.NOT_BREACHING,
});
queue.metricApproximateAgeOfOldestMessage().createAlarm(stack, "OldestMessageAlarm", {
  evaluationPeriods: 1,
  threshold: Duration.days(1).toSeconds(), // so that a `retry_after` delay does not trigger the alarm
  comparisonOperator: ComparisonOperator.GREATER_THAN_THRESHOLD,
  treatMissingData: TreatMissingData.NOT_BREACHING,
});

const records = new TableV2(stack, "Records", {
  tableName: "idempotency",
  partitionKey: { name: "id", type: AttributeType.STRING },
  timeToLiveAttribute: "expiration",
  // If the records are lost, a redelivered message takes effect again.
  deletionProtection: true,
  pointInTimeRecoverySpecification: { pointInTimeRecoveryEnabled: true },
});
const payments = new TableV2(stack, "Payments", {
  tableName: "payments",
  partitionKey: { name: "payment_id", type: AttributeType.STRING },
});
const accounts = new TableV2(stack, "Accounts", {
  tableName: "accounts",
  partitionKey: { name: "id", type: AttributeType.STRING },
});

const logs = new LogGroup(stack, "Logs", { retention: RetentionDays.ONE_MONTH });
// Lambda's Errors metric does not count failed messages, so put an alarm on this metric.
logs.addMetricFilter("Failures", {
  filterPattern: FilterPattern.stringValue("$.fields.outcome", "=", "failed"),
  metricNamespace: "bookkeeper",
  metricName: "Failures",
});

const bookkeeper = new lambda.Function(stack, "Function", {
  runtime: lambda.Runtime.PROVIDED_AL2023,
  handler: "bootstrap",
  // From `cargo lambda build --release --x86-64 --output-format zip`.
  code: lambda.Code.fromAsset("../target/lambda/bookkeeper/bootstrap.zip"),
  timeout: Duration.seconds(30),
  memorySize: 256,
  logGroup: logs,
  loggingFormat: lambda.LoggingFormat.JSON,
  environment: { IDEMPOTENCY_TABLE: records.tableName },
});
// The crate's own requests, and then the handler's writes.
records.grant(bookkeeper, "dynamodb:PutItem", "dynamodb:UpdateItem", "dynamodb:DeleteItem", "dynamodb:GetItem");
payments.grant(bookkeeper, "dynamodb:PutItem");
accounts.grant(bookkeeper, "dynamodb:UpdateItem");

// Without reportBatchItemFailures, Lambda deletes messages that failed.
const source = new SqsEventSource(queue, { reportBatchItemFailures: true });
bookkeeper.addEventSource(source);
// The function refuses a batch from any queue that is not named here.
bookkeeper.addEnvironment("QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES", queue.queueArn);

// The commands in the runbook (docs/operating.md) read these outputs.
new CfnOutput(stack, "QueueUrl", { value: queue.queueUrl });
new CfnOutput(stack, "DeadLetterQueueUrl", { value: deadLetters.queueUrl });
new CfnOutput(stack, "DeadLetterQueueArn", { value: deadLetters.queueArn });
new CfnOutput(stack, "MappingId", { value: source.eventSourceMappingId });
new CfnOutput(stack, "IdempotencyTableName", { value: records.tableName });
new CfnOutput(stack, "LogGroupName", { value: logs.logGroupName });
