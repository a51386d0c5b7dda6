//! What the managed policies of AWS, and SAM's policy templates and connectors, allow. Only the
//! actions that the rules ask about are listed: writes, `GetItem`, `Scan`, invocations, and the use
//! of a queue.

use crate::model::{Outbox, QUEUE_ACTIONS};

pub(super) const WRITES: &[&str] = &[
    "dynamodb:PutItem",
    "dynamodb:UpdateItem",
    "dynamodb:DeleteItem",
];
pub(super) const INVOKE: &str = "lambda:InvokeFunction";
const READ: &[&str] = &["dynamodb:GetItem", Outbox::SCAN];

/// Prefixes of the managed policies that allow none of the actions that the rules ask about.
const UNRELATED: [&str; 16] = [
    "AWSLambdaBasic",
    "AWSLambdaDynamoDBExecutionRole",
    "AWSLambdaENI",
    "AWSLambdaExecute",
    "AWSLambdaInvocation",
    "AWSLambdaKinesis",
    "AWSLambdaMSK",
    "AWSLambdaVPC",
    "AWSXRay",
    "AWSXray",
    "AmazonS3",
    "AmazonSES",
    "AmazonSNS",
    "AmazonSSMReadOnly",
    "CloudWatchLambda",
    "CloudWatchLogs",
];

/// Returns the actions that a managed policy of AWS allows on everything, if we know it.
pub(super) fn managed(name: &str) -> Option<&'static [&'static str]> {
    Some(match name {
        "AdministratorAccess" => &["*"],
        "PowerUserAccess" => &["dynamodb:*", "sqs:*", INVOKE],
        "AWSLambdaRole" => &[INVOKE],
        "AmazonDynamoDBFullAccess" | "AmazonDynamoDBFullAccess_v2" => &["dynamodb:*"],
        "AmazonDynamoDBReadOnlyAccess" => READ,
        "AmazonSQSFullAccess" => &["sqs:*"],
        "AmazonSQSReadOnlyAccess" => &["sqs:GetQueueAttributes"],
        "AWSLambdaSQSQueueExecutionRole" => &QUEUE_ACTIONS,
        _ if UNRELATED.iter().any(|start| name.starts_with(start)) => &[],
        _ => return None,
    })
}

/// Returns the actions of a policy template, from SAM's `policy_templates.json`.
pub(super) fn template(name: &str) -> &'static [&'static str] {
    match name {
        "DynamoDBCrudPolicy" | "DynamoDBRestoreFromBackupPolicy" => &[
            "dynamodb:PutItem",
            "dynamodb:UpdateItem",
            "dynamodb:DeleteItem",
            "dynamodb:GetItem",
            Outbox::SCAN,
            Outbox::REMOVE,
        ],
        "DynamoDBReadPolicy" => READ,
        "DynamoDBWritePolicy" => &["dynamodb:PutItem", "dynamodb:UpdateItem", Outbox::REMOVE],
        "SQSSendMessagePolicy" => &[Outbox::SEND],
        "SQSPollerPolicy" => &QUEUE_ACTIONS,
        _ => &[],
    }
}

/// Returns the actions of a connector on a queue and on a table, from SAM's `profiles.json`.
pub(super) fn connector(permission: &str, is_outward: bool) -> [&'static [&'static str]; 2] {
    match permission {
        "Read" => [&["sqs:ReceiveMessage", "sqs:GetQueueAttributes"], READ],
        "Write" if is_outward => [
            &["sqs:DeleteMessage", Outbox::SEND],
            &[
                "dynamodb:PutItem",
                "dynamodb:UpdateItem",
                "dynamodb:DeleteItem",
                Outbox::REMOVE,
            ],
        ],
        "Write" => [&["sqs:DeleteMessage"], &[]],
        _ => [&[], &[]],
    }
}
