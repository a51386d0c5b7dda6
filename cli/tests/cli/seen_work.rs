//! Records that DynamoDB deletes between two redrives.

use std::time::UNIX_EPOCH;

use lambda_idempotency::internal::record_id::Namespace;
use serde_json::json;

use crate::conflicts::{FIRST, letters, run_at, run_on};
use crate::queues::Queues;
use crate::records::given_up;
use crate::support::{Endpoint, Told, error};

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

fn on_record(endpoint: &Endpoint, command: &str) -> Told {
    let words = command
        .split(' ')
        .chain(["payments#p", "--table", "records"]);
    endpoint.run(&Vec::from_iter(words))
}

#[test]
fn work_that_a_redrive_has_seen_counts_when_its_record_is_gone() {
    for id in ["payments#p", "payments#%run#p"] {
        let (endpoint, queues) = with_record(id, -10).serve();
        run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
        queues.lock().unwrap().records.remove(id);
        run_at(&endpoint, "replay-check dead").expect(0, &["1 expired"]);
        let seen = format!("{id}: a record is gone, but a redrive has seen it completed");
        on_record(&endpoint, "show").expect(1, &[&seen]);
        on_record(&endpoint, "forget --yes").expect(1, &[&seen]);
        run_at(&endpoint, REDRIVE).expect(1, &["moved 0", "held  m0  expired"]);
        run_at(&endpoint, &format!("{REDRIVE} --repeat-expired"))
            .expect(0, &["moved 1", "m0 can repeat"]);
    }
}

#[test]
fn the_note_of_a_hashed_key_is_not_taken_for_that_of_another_key() {
    for key in ["p", "sha256:1d", "%run#p"] {
        let id = Namespace::Messages.record_id("payments", key);
        let mut queues = with_record(&id, -10);
        queues.dead[0]["Body"] = json!(json!({"id": key}).to_string());
        let (endpoint, queues) = queues.serve();
        run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
        queues.lock().unwrap().records.remove(&id);
        run_at(&endpoint, REDRIVE).expect(1, &["moved 0", "held  m0  expired"]);
    }
}

#[test]
fn only_a_record_that_its_message_can_outlast_is_noted() {
    // A move leaves a note, too.
    for (id, left, options, notes) in [
        ("payments#p", DAY, "", 1),
        ("payments#p", 15 * DAY, "", 0),
        ("payments#p", 15 * DAY, " --all", 2),
        ("payments#%run#p", 27 * DAY, "", 2),
        ("payments#%run#p", 29 * DAY, "", 1),
    ] {
        let (endpoint, _) = with_record(id, left).serve();
        run_at(&endpoint, &format!("{REDRIVE}{options}")).expect(0, &[]);
        assert_eq!(endpoint.count("PutItem"), notes, "{id} {left}");
    }
}

#[test]
fn a_check_and_a_dry_run_leave_no_note() {
    let (endpoint, _) = with_record("payments#p", -10).serve();
    run_at(&endpoint, "replay-check dead").expect(0, &["expired"]);
    run_at(&endpoint, &format!("{REDRIVE} --dry-run")).expect(1, &["held  m0  expired"]);
    assert_eq!(endpoint.count("PutItem"), 0);
}

#[test]
fn a_record_that_is_forgotten_loses_its_note() {
    let (endpoint, _) = with_record("payments#p", -10).serve();
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    on_record(&endpoint, "forget --yes").expect(0, &["1 deleted"]);
    run_at(&endpoint, REDRIVE).expect(0, &["moved 1"]);
}

#[test]
fn a_redrive_that_stops_early_has_left_its_notes() {
    let mut queues = with_record("payments#p", -10);
    queues
        .faults
        .insert("Scan", error("ValidationException", "no"));
    let (endpoint, queues) = queues.serve();
    run_at(&endpoint, REDRIVE).expect(2, &["--trust-options"]);
    queues.lock().unwrap().records.remove("payments#p");
    let told = run_at(&endpoint, REDRIVE);
    told.expect(1, &["held  m0  expired"]);
    assert!(!told.errors.contains("--consumer"), "{told:?}");
    on_record(&endpoint, "forget --yes").expect(1, &["--repeat-expired --accept"]);
}

#[test]
fn a_note_that_is_denied_is_told() {
    let mut queues = with_record("payments#p", DAY);
    queues
        .faults
        .insert("PutItem", error("AccessDeniedException", "no"));
    let (told, _) = run_on(queues, REDRIVE);
    told.expect(3, &["dynamodb:PutItem", "the next redrive moves"]);
}

#[test]
fn a_record_that_has_begun_anew_hides_no_earlier_work() {
    let begun = |origin: &str, left: i64| {
        let mut record = given_up();
        record["claim_origin"] = json!({"S": origin});
        record["expiration"] = with_record("x", left).records["x"]["expiration"].clone();
        record
    };
    for (first, work) in [(None, "completed"), (Some(begun("a", -10)), "unfinished")] {
        let mut queues = with_record("payments#p", -10);
        queues
            .records
            .extend(first.map(|first| ("payments#p".into(), first)));
        let (endpoint, queues) = queues.serve();
        run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
        (queues.lock().unwrap().records).insert("payments#p".into(), begun("b", DAY));
        run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
        let seen = format!("has seen it {work}");
        on_record(&endpoint, "show").expect(0, &["given up", &seen]);
        on_record(&endpoint, "forget --yes").expect(0, &["1 deleted", &seen]);
        run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    }
    // An attempt has continued the record in time.
    let mut queues = letters(&[FIRST]);
    queues.records.insert("payments#p".into(), begun("a", 60));
    let (endpoint, queues) = queues.serve();
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    (queues.lock().unwrap().records).insert("payments#p".into(), begun("a", DAY));
    run_at(&endpoint, REDRIVE).expect(0, &["moved 1"]);
}

#[test]
fn a_later_completion_neither_hides_nor_replaces_the_note_of_the_first() {
    let (endpoint, queues) = with_record("payments#p", -10).serve();
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    let mut second = with_record("payments#p", DAY).records;
    second.get_mut("payments#p").unwrap()["claim_token"]["S"] = "later".into();
    queues.lock().unwrap().records.extend(second);
    run_at(&endpoint, REDRIVE).expect(0, &["moved 0"]);
    on_record(&endpoint, "show").expect(0, &["has seen it completed"]);
    on_record(&endpoint, "forget --yes").expect(0, &["has seen it completed"]);
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
}

#[test]
fn a_note_shows_wrong_options_as_its_record_did() {
    let mut queues = with_record("payments#inner", -10);
    let event =
        json!({"id": "outer", "detail-type": "Paid", "source": "shop", "detail": {"id": "inner"}});
    queues.dead[0]["Body"] = event.to_string().into();
    let (endpoint, queues) = queues.serve();
    run_at(&endpoint, &format!("{REDRIVE} --envelope detect")).expect(1, &["held  m0  expired"]);
    queues.lock().unwrap().records.remove("payments#inner");
    run_at(&endpoint, &format!("{REDRIVE} --envelope none")).expect(3, &["correct --envelope"]);
    queues.lock().unwrap().dead[0]["Body"] = r#"{"id":"order","payment":"inner"}"#.into();
    run_at(&endpoint, REDRIVE).expect(2, &["body:/payment", "check --key"]);
}

#[test]
fn no_message_is_moved_after_a_note_has_failed() {
    let mut queues = with_record("payments#%run#p", DAY);
    (queues.faults).insert("PutItem", error("TransactionConflictException", "no"));
    let (told, moved) = run_on(queues, REDRIVE);
    told.expect(2, &["PutItem", "may not be noted yet"]);
    assert_eq!(moved, 0);
}

#[test]
fn a_completion_hides_no_steps_that_had_expired() {
    let mut queues = with_record("payments#p", DAY);
    let mut expired = given_up();
    expired["expiration"] = json!({"N": "1"});
    let completed = queues.records.insert("payments#p".into(), expired).unwrap();
    let (endpoint, queues) = queues.serve();
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    (queues.lock().unwrap().records).insert("payments#p".into(), completed);
    on_record(&endpoint, "show").expect(
        0,
        &["has seen it unfinished, with the steps charge; a delivery may have"],
    );
}

#[test]
fn a_record_is_noted_although_the_options_do_not_fit_its_message() {
    let (endpoint, queues) = with_record("payments#p", -10).serve();
    run_at(&endpoint, &format!("{REDRIVE} --fingerprint-at /sum")).expect(1, &["moved 0"]);
    queues.lock().unwrap().records.remove("payments#p");
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
}

#[test]
fn a_run_that_is_completed_anew_is_reused() {
    const RUN: &str = "payments#%run#p";
    let (endpoint, queues) = with_record(RUN, -10).serve();
    run_at(&endpoint, REDRIVE).expect(1, &["held  m0  expired"]);
    let mut second = with_record(RUN, DAY).records;
    second.get_mut(RUN).unwrap()["claim_token"]["S"] = "later".into();
    queues.lock().unwrap().records.extend(second);
    run_at(&endpoint, REDRIVE).expect(0, &["moved 1", "may reuse"]);
}

#[test]
fn a_note_that_cannot_be_read_is_not_taken_for_none() {
    let endpoint =
        Endpoint::reading(
            |_, _, request| match request.to_string().contains("#moved") {
                true => error("AccessDeniedException", "no"),
                false => (200, "{}".to_owned()),
            },
        );
    on_record(&endpoint, "show --json").expect(3, &[r#""state": "unknown""#]);
    on_record(&endpoint, "forget --yes").expect(1, &["not checked"]);
}
