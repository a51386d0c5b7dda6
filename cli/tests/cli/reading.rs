//! What the subcommands that read a queue ask beforehand, and say about unread messages.

use serde_json::json;

use crate::queues::{POLICY, Queues};
use crate::redrive::{answer, message};
use crate::support::{Endpoint, FUNCTION, Told};

/// Runs a subcommand, with the function's settings if it takes them.
fn run(endpoint: &Endpoint, line: &str) -> Told {
    let mut arguments = Vec::from_iter(line.split(' '));
    if !line.starts_with("letters") {
        arguments.extend(FUNCTION);
    }
    endpoint.run(&arguments)
}

/// Starts an endpoint whose queue has one message and a redrive policy.
fn working_queue() -> Endpoint {
    let attributes = json!({"Attributes": {
        "QueueArn": "arn:aws:sqs:us-east-1:1:dead",
        "ApproximateNumberOfMessages": "1",
        "RedrivePolicy": POLICY,
    }});
    let mut queues = Queues::with("a");
    queues
        .faults
        .insert("GetQueueAttributes", (200, attributes.to_string()));
    queues.serve().0
}

#[test]
fn a_queue_with_a_redrive_policy_is_read_only_after_a_confirmation() {
    for line in [
        "letters dead",
        "letters dead a --delete --dry-run",
        "replay-check dead",
        "redrive dead --to q --dry-run",
        "redrive dead --to q",
    ] {
        let endpoint = working_queue();
        run(&endpoint, line).expect(2, &["`maxReceiveCount`", "no message was read", "--yes"]);
        assert_eq!(endpoint.count("ReceiveMessage"), 0, "{line}");

        let endpoint = working_queue();
        run(&endpoint, &format!("{line} --yes")).expect(0, &["`maxReceiveCount`"]);
        assert_ne!(endpoint.count("ReceiveMessage"), 0, "{line}");
    }
}

#[test]
fn only_a_subcommand_with_the_option_advises_hide() {
    // SQS counts five messages, and always delivers the same one.
    let attributes = json!({"Attributes": {
        "QueueArn": "arn:aws:sqs:us-east-1:1:dead",
        "ApproximateNumberOfMessages": "5",
    }});
    let endpoint = Endpoint::new(move |operation, number| match operation {
        "GetQueueAttributes" => (200, attributes.to_string()),
        _ => answer(operation, number, &|_| message("dead-1", &json!({}))),
    });
    for (line, has_option) in [("letters dead", false), ("replay-check dead", true)] {
        let told = run(&endpoint, line);
        told.expect(3, &["redelivered too soon"]);
        assert_eq!(told.errors.contains("--hide"), has_option, "{told:?}");
    }
}

#[test]
fn a_remark_on_unread_messages_says_that_the_counts_lag() {
    for (visible, hidden, remark) in [
        ("2", "0", "1 more messages were not read"),
        ("0", "1", "may not have been read"),
    ] {
        let attributes = json!({"Attributes": {
            "ApproximateNumberOfMessages": visible,
            "ApproximateNumberOfMessagesNotVisible": hidden,
        }});
        let mut queues = Queues::with("a");
        queues
            .faults
            .insert("GetQueueAttributes", (200, attributes.to_string()));
        run(&queues.serve().0, "letters dead").expect(3, &[remark, "lag for about a minute"]);
    }
}
