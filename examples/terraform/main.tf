# The resources of starter.yaml for Terraform or OpenTofu. Copy this folder next to your Cargo.toml, and see
# docs/deploying.md#cdk-and-terraform for the commands.
terraform {
  required_providers {
    aws = { source = "hashicorp/aws", version = "~> 6.0" }
  }
}

locals {
  # From `cargo lambda build --release --x86-64 --output-format zip`.
  package = "${path.module}/../target/lambda/bookkeeper/bootstrap.zip"
}

resource "aws_sqs_queue" "queue" {
  name                       = "bookkeeper"
  visibility_timeout_seconds = 180     # six times the function's timeout
  message_retention_seconds  = 1209600 # 14 days, the maximum, so that messages outlast an outage
  redrive_policy             = jsonencode({ deadLetterTargetArn = aws_sqs_queue.dead_letters.arn, maxReceiveCount = 5 })
}

resource "aws_sqs_queue" "dead_letters" {
  name                      = "bookkeeper-dead-letters"
  message_retention_seconds = 1209600 # 14 days to investigate failures
}

# These alarms only show in CloudWatch. To be notified, add alarm_actions with your SNS topic.
resource "aws_cloudwatch_metric_alarm" "dead_letters" {
  alarm_name          = "bookkeeper-dead-letters"
  namespace           = "AWS/SQS"
  metric_name         = "ApproximateNumberOfMessagesVisible"
  dimensions          = { QueueName = aws_sqs_queue.dead_letters.name }
  statistic           = "Maximum"
  period              = 60
  evaluation_periods  = 1
  threshold           = 0
  comparison_operator = "GreaterThanThreshold"
  treat_missing_data  = "notBreaching"
}

resource "aws_cloudwatch_metric_alarm" "oldest_message" {
  alarm_name          = "bookkeeper-oldest-message"
  namespace           = "AWS/SQS"
  metric_name         = "ApproximateAgeOfOldestMessage"
  dimensions          = { QueueName = aws_sqs_queue.queue.name }
  statistic           = "Maximum"
  period              = 300
  evaluation_periods  = 1
  threshold           = 86400 # one day, so that a `retry_after` delay does not trigger the alarm
  comparison_operator = "GreaterThanThreshold"
  treat_missing_data  = "notBreaching"
}

resource "aws_lambda_function" "bookkeeper" {
  function_name    = "bookkeeper"
  role             = aws_iam_role.function.arn
  runtime          = "provided.al2023"
  handler          = "bootstrap"
  filename         = local.package
  source_code_hash = filebase64sha256(local.package)
  timeout          = 30
  memory_size      = 256
  logging_config {
    log_group  = aws_cloudwatch_log_group.logs.name
    log_format = "JSON"
  }
  environment {
    variables = {
      IDEMPOTENCY_TABLE = aws_dynamodb_table.records.name
      # The function rejects a batch from any queue that is not listed here.
      QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES = aws_sqs_queue.queue.arn
    }
  }
  # Lambda rejects an event source mapping until the function's role can read the queue.
  depends_on = [aws_iam_role_policy.function]
}

resource "aws_lambda_event_source_mapping" "queue" {
  event_source_arn = aws_sqs_queue.queue.arn
  function_name    = aws_lambda_function.bookkeeper.arn
  # Without ReportBatchItemFailures, Lambda deletes messages that failed.
  function_response_types = ["ReportBatchItemFailures"]

  # Otherwise an apply enables a mapping that an operator has disabled.
  lifecycle {
    ignore_changes = [enabled]
  }
}

resource "aws_iam_role" "function" {
  name = "bookkeeper"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "lambda.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy" "function" {
  role   = aws_iam_role.function.name
  policy = data.aws_iam_policy_document.function.json
}

data "aws_iam_policy_document" "function" {
  statement { # the crate's own requests
    actions   = ["dynamodb:PutItem", "dynamodb:UpdateItem", "dynamodb:DeleteItem", "dynamodb:GetItem"]
    resources = [aws_dynamodb_table.records.arn]
  }
  statement { # the handler's writes, here and in the next statement
    actions   = ["dynamodb:PutItem"]
    resources = [aws_dynamodb_table.payments.arn]
  }
  statement {
    actions   = ["dynamodb:UpdateItem"]
    resources = [aws_dynamodb_table.accounts.arn]
  }
  statement { # Lambda polls the queue with the function's role
    actions   = ["sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:GetQueueAttributes"]
    resources = [aws_sqs_queue.queue.arn]
  }
  statement {
    actions   = ["logs:CreateLogStream", "logs:PutLogEvents"]
    resources = ["${aws_cloudwatch_log_group.logs.arn}:*"]
  }
}

resource "aws_dynamodb_table" "records" {
  name         = "idempotency"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"
  attribute {
    name = "id"
    type = "S"
  }
  ttl {
    attribute_name = "expiration"
    enabled        = true
  }
  # If the records are lost, a redelivered message takes effect again.
  deletion_protection_enabled = true
  point_in_time_recovery {
    enabled = true
  }
}

resource "aws_dynamodb_table" "payments" {
  name         = "payments"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "payment_id"
  attribute {
    name = "payment_id"
    type = "S"
  }
}

resource "aws_dynamodb_table" "accounts" {
  name         = "accounts"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"
  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_cloudwatch_log_group" "logs" {
  name              = "/aws/lambda/bookkeeper"
  retention_in_days = 30
}

# Lambda's Errors metric does not count failed messages, so put an alarm on this metric.
resource "aws_cloudwatch_log_metric_filter" "failures" {
  name           = "failures"
  log_group_name = aws_cloudwatch_log_group.logs.name
  pattern        = "{ $.fields.outcome = \"failed\" }"
  metric_transformation {
    namespace = "bookkeeper"
    name      = "Failures"
    value     = "1"
  }
}

# The commands in the runbook (docs/operating.md) read these outputs.
output "queue_url" {
  value = aws_sqs_queue.queue.url
}

output "dead_letter_queue_url" {
  value = aws_sqs_queue.dead_letters.url
}

output "dead_letter_queue_arn" {
  value = aws_sqs_queue.dead_letters.arn
}

output "mapping_id" {
  value = aws_lambda_event_source_mapping.queue.uuid
}

output "idempotency_table_name" {
  value = aws_dynamodb_table.records.name
}

output "log_group_name" {
  value = aws_cloudwatch_log_group.logs.name
}
