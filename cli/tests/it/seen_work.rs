//! Records that DynamoDB deletes between two redrives.

use std::time::UNIX_EPOCH;

use serde_json::json;

use crate::conflicts::{FIRST, letters, run_at, run_on};
use crate::queues::Queues;
use crate::support::error;

const REDRIVE: &str = "redrive dead --to q";
const DAY: i64 = 24 * 60 * 60;

/// Returns a dead letter, and a completed record that ends after this many seconds.
fn with_record(id: &str, left: i64) -> Queues {
    let end = UNIX_EPOCH.elapsed().unwrap().as_secs() as i64 + left;
    let record = json!({"status": {"S": "COMPLETED"}, "claim_token": {"S": "t"}, "expiration": {"N": end.to_string()}});
    let mut queues = letters(&[FIRST]);
    queues.records.insert(id.to_owned(), record);
    queues
}

#[test]
fn work_that_a_redrive_has_seen_counts_when_its_record_is_gone() {
    for id in ["payments#p", "payments#%run#p"] {
        let (endpoint, queues) = with_record(id, -10).serve();
        run_at(&endpoint, REDRIVE).expect(1, &["m0 stays"]);
        queues.lock().unwrap().records.remove(id);
        run_at(&endpoint, "replay-check dead").expect(0, &["1 expired"]);
        run_at(&endpoint, REDRIVE).expect(1, &["moved 0", "m0 stays"]);
        run_at(&endpoint, &format!("{REDRIVE} --repeat-expired"))
            .expect(0, &["moved 1", "m0 can repeat"]);
    }
}

#[test]
fn a_record_that_is_forgotten_before_its_end_holds_no_message_back() {
    for (left, notes) in [(DAY, 1), (15 * DAY, 0)] {
        let (endpoint, queues) = with_record("payments#p", left).serve();
        run_at(&endpoint, REDRIVE).expect(0, &["moved 0"]);
        assert_eq!(endpoint.count("PutItem"), notes);
        queues.lock().unwrap().records.remove("payments#p");
        run_at(&endpoint, REDRIVE).expect(0, &["moved 1"]);
    }
}

#[test]
fn a_check_and_a_dry_run_leave_no_note() {
    let (endpoint, _) = with_record("payments#p", -10).serve();
    run_at(&endpoint, "replay-check dead").expect(0, &["expired"]);
    run_at(&endpoint, &format!("{REDRIVE} --dry-run")).expect(1, &["m0 stays"]);
    assert_eq!(endpoint.count("PutItem"), 0);
}

#[test]
fn a_note_that_is_denied_is_told() {
    let mut queues = with_record("payments#p", -10);
    queues.faults.insert("PutItem", error("AccessDenied", "no"));
    let (told, _) = run_on(queues, REDRIVE);
    told.expect(1, &["dynamodb:PutItem", "the next redrive moves"]);
}
