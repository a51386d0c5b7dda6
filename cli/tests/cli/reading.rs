//! What the subcommands that read a queue ask beforehand, and say about unread messages.

use serde_json::json;

use crate::queues::{POLICY, Queues};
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
