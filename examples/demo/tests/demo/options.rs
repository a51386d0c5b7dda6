//! `--keep`, `--key` and another store.

use std::ffi::OsStr;

use lambda_idempotency_testing::Server;
use tempfile::TempDir;

use crate::runs::{Lines, demo, event};

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn in_a_kept_database_the_second_run_finds_everything_done() {
    let directory = TempDir::new().expect("a directory");
    let file = directory.path().join("kept.db");
    let arguments = [OsStr::new("--keep"), file.as_os_str()];

    let first = Lines::run(demo(arguments));
    let second = Lines::run(demo(arguments));

    assert_eq!(first.ledger(), second.ledger());
    assert_eq!(second.ledger()["payments"], 71);
    let again = first
        .all_outcomes()
        .into_iter()
        .map(|outcome| match outcome {
            "completed" => "duplicate",
            other => other,
        });
    assert_eq!(second.all_outcomes(), again.collect::<Vec<_>>());
    // 74 duplicates and the other payment under a used id, 1 each; 4 failed claims and releases.
    assert_eq!(second.requests()["total"], 83);
}

#[test]
fn the_message_id_as_key_lets_a_redrive_take_effect_again() {
    let files = ["01", "02", "15"].map(event);

    let by_payment = Lines::run(demo(&files));
    assert_eq!(
        by_payment.all_outcomes(),
        ["completed", "duplicate", "duplicate"]
    );
    assert_eq!(by_payment.ledger()["accounts"]["1042"], 4_000);

    let mut command = demo(&files);
    command.args(["--key", "message-id"]);
    let by_message = Lines::run(command);
    assert_eq!(
        by_message.all_outcomes(),
        ["completed", "duplicate", "completed"]
    );
    assert_eq!(by_message.ledger()["accounts"]["1042"], 8_000);

    for (lines, is_paid_again) in [(by_payment, false), (by_message, true)] {
        let redriven = lines.messages("15-redriven-from-dead-letter-queue.json")[0];
        assert_eq!(redriven["payment_id"], "p-1001");
        assert_eq!(redriven["paid_again"], is_paid_again);
        let first = lines.messages("01-first-delivery.json")[0];
        assert_eq!(first["paid_again"], false);
    }
}

#[test]
fn another_pointer_can_be_the_key() {
    let mut command = demo([event("03")]);
    command.args(["--key", "/nowhere"]);
    let lines = Lines::run(command);
    assert_eq!(
        lines.outcomes("03-duplicate-in-one-batch.json"),
        ["failed key"; 3]
    );
}

#[test]
fn a_store_at_an_endpoint_is_used_in_place_of_the_embedded_one() {
    let server = Server::in_memory().expect("a store");
    let run = || {
        let mut command = demo([event("01")]);
        command.env("AWS_ENDPOINT_URL_DYNAMODB", server.endpoint());
        Lines::run(command)
    };

    assert_eq!(run().all_outcomes(), ["completed"]);
    let second = run();
    assert_eq!(second.all_outcomes(), ["duplicate"]);
    assert_eq!(second.ledger()["accounts"]["1042"], 4_000);
}
