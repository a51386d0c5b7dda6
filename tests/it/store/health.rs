//! The rule by which a batch gives up on the store: for a cause that all of its messages share,
//! never for one business item, and never because of messages that sent no request.

use std::time::Duration;

use lambda_idempotency::{
    Clock as _, HandlerError, Key, Message, MissingKey, Outcome, Reason, Transaction,
};
use serde_json::json;

use crate::support::{
    Bank, COMMIT, Fault, Lab, ManualClock, Record, Reported, Step, batch, drive, pay,
};

const SECOND: Duration = Duration::from_secs(1);

fn payment(number: usize, account: &str) -> Record {
    let id = format!("p-{number}");
    let body = json!({ "id": id, "account": account, "amount": 10 });
    Record::new(&format!("m-{number}"), body)
}

#[tokio::test]
async fn messages_on_one_throttled_item_stop_no_other_message() {
    for concurrency in [1, 13] {
        let lab = Lab::with_clock(ManualClock::driven()).await;
        let is_at_commit = lab.runs_before_it_claims();
        if concurrency == 1 && !is_at_commit {
            // A commit after a claim is sent again for as long as there is time, and leaves none.
            continue;
        }
        let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
        let service = service.concurrency(concurrency);
        // Where commits are grouped, each payment has an item of its own in its account.
        for item in ["hot", "hot/p-0", "hot/p-1", "hot/p-2"] {
            lab.wire.throttle_item(&lab.tables.accounts, item);
        }
        let hot = (0..3).map(|number| payment(number, "hot"));
        let others = (3..13).map(|number| payment(number, &format!("a-{number}")));
        let minutes = if is_at_commit { 15 } else { 1 };
        let deadline = lab.clock.now() + Duration::from_mins(minutes);
        let response = lab.process_until(deadline, &service, batch(hot.chain(others)));
        let failures = drive(&lab, response).await.unwrap().batch_item_failures;
        let mut ids: Vec<_> = failures
            .iter()
            .map(|failure| failure.item_identifier.as_str())
            .collect();
        ids.sort_unstable();
        assert_eq!(ids, ["m-0", "m-1", "m-2"], "{concurrency} at once");
        assert_eq!(lab.count(&lab.tables.payments).await, 10);
    }
}

#[tokio::test]
async fn unprotected_messages_on_one_throttled_item_stop_no_other_message() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/none").unwrap())
        .missing_key(MissingKey::RunUnprotected)
        .concurrency(3);
    for item in ["hot", "hot/p-0", "hot/p-1", "hot/p-2"] {
        lab.wire.throttle_item(&lab.tables.accounts, item);
    }
    // These use up the time for commits. The others start in what is left to settle.
    let hot = (0..3).map(|number| payment(number, "hot"));
    let others = (3..6).map(|number| payment(number, &format!("a-{number}")));
    let failures = drive(&lab, lab.failures(&service, batch(hot.chain(others)))).await;
    assert_eq!(failures, ["m-0", "m-1", "m-2"]);
}

#[tokio::test]
async fn throttled_records_stop_no_other_message() {
    let lab = Lab::new().await;
    // DynamoDB throttles single partitions, so the next key may well pass.
    lab.store_fails(&Fault::code("ThrottlingException"));
    let idempotency = lab.builder().max_retry_time(Duration::from_secs(1));
    let service = idempotency.build().unwrap().sqs(Bank(lab.tables.clone()));
    let messages = batch((0..6).map(|number| payment(number, "a")));
    lab.failures(&service.concurrency(1), messages).await;
    let outcomes = lab.take_reports().into_iter().map(|told| told.outcome);
    assert_eq!(Vec::from_iter(outcomes), [Outcome::Failed; 6]);
}

#[tokio::test]
async fn a_store_that_answers_in_the_end_is_no_reason_to_stop() {
    let lab = Lab::claiming_first().await;
    let service = lab
        .idempotency()
        .sqs(
            async |message: Message<serde_json::Value>| match message.body["account"] == "bad" {
                true => Err(HandlerError::from("it fails")),
                false => Ok(()),
            },
        )
        .concurrency(1);
    for _ in 0..3 {
        lab.wire
            .next("DeleteItem", Fault::code("ThrottlingException"));
        // The second attempt arrives.
        lab.wire
            .next("DeleteItem", Fault::SlowToArrive(Duration::ZERO));
    }
    let bad = (0..3).map(|number| payment(number, "bad"));
    let messages = batch(bad.chain([payment(3, "good")]));
    let failures = lab.failures(&service, messages).await;
    assert_eq!(failures, ["m-0", "m-1", "m-2"]);
    assert_eq!(lab.wire.unused_faults(), 0);
}

#[tokio::test]
async fn a_store_that_decides_about_claims_is_no_reason_to_stop() {
    let lab = Lab::claiming_first().await;
    let service = lab
        .idempotency()
        .sqs(async |_: Message<serde_json::Value>| Ok(()))
        .concurrency(1);
    for _ in 0..3 {
        // The answer does not show the record, and it can't be read.
        let refused = Fault::code("ConditionalCheckFailedException");
        lab.wire.next("PutItem", refused);
        lab.wire
            .next("GetItem", Fault::code("AccessDeniedException"));
    }
    let messages = batch((0..4).map(|number| payment(number, "a")));
    let failures = lab.failures(&service, messages).await;
    assert_eq!(failures, ["m-0", "m-1", "m-2"]);
}

#[tokio::test]
async fn unprotected_messages_without_writes_send_nothing_and_prove_nothing() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(async |_: Message<serde_json::Value>| Ok(()))
        .key(Key::body("/id").unwrap())
        .missing_key(MissingKey::RunUnprotected)
        .concurrency(1);
    lab.store_fails(&Fault::code("AccessDeniedException"));
    let records = (0..20).flat_map(|number| {
        let keyed = json!({ "id": format!("k-{number}") });
        [
            Record::new(&format!("keyed-{number}"), keyed),
            Record::new(&format!("free-{number}"), "{}"),
        ]
    });
    let failures = lab.failures(&service, batch(records)).await;
    // All but the two before the third failure. Nothing is started after that.
    assert_eq!(failures.len(), 40 - 2, "{failures:?}");
    let reports = lab.take_reports();
    let unprotected: Vec<_> = reports
        .iter()
        .filter(|told| told.outcome == Outcome::Unprotected)
        .collect();
    assert_eq!(unprotected.len(), 2);
    assert!(unprotected.iter().all(|told| told.requests == 0));
    let given_up = |told: &&Reported| told.reason == Some(Reason::Store);
    let asked = reports
        .iter()
        .filter(given_up)
        .filter(|told| told.outcome == Outcome::Failed)
        .count();
    assert_eq!(asked, 3);
    let requests: u32 = reports.iter().map(|told| told.requests).sum();
    assert_eq!(requests as usize, lab.wire.take_operations().len());
}

/// What a message shows about DynamoDB as a whole.
#[derive(Clone, Copy, Debug)]
enum Evidence {
    Down,
    None,
    Up,
}

/// What a handler returns, and how DynamoDB answers each of these operations from then on.
type Script = (Returns, Vec<(&'static str, Fault)>);

#[derive(Clone, Copy, Debug)]
enum Returns {
    Error,
    NoWrites,
    Writes,
}

/// Delivers five messages one at a time. The third follows `script`, and the others find DynamoDB
/// down. So the evidence of the third decides how many messages the batch leaves unprocessed.
async fn assert_evidence(lab: Lab, down: &Script, script: Script, evidence: Evidence) {
    let case = format!("{script:?}");
    let scripts = [down, down, &script, down, down].map(Clone::clone);
    let (wire, tables, payment) = (lab.wire.clone(), lab.tables.clone(), lab.payment());
    let handler = move |message: Message<usize>| {
        let (returns, faults) = &scripts[message.body];
        wire.heal();
        for (operation, fault) in faults {
            wire.always(operation, fault.clone());
        }
        std::future::ready(match returns {
            Returns::Error => Err(HandlerError::from("it fails")),
            Returns::NoWrites => Ok(Transaction::new()),
            Returns::Writes => Ok(pay(&tables, &payment)),
        })
    };
    let idempotency = lab.builder().max_retry_time(Duration::from_millis(100));
    let service = idempotency.build().unwrap().sqs(handler).concurrency(1);
    let messages = batch((0..5).map(|number| Record::new(&format!("m-{number}"), number)));
    assert_eq!(lab.failures(&service, messages).await.len(), 5, "{case}");
    let unprocessed = match evidence {
        Evidence::Down => 2,
        Evidence::None => 1,
        Evidence::Up => 0,
    };
    let outcomes = lab.take_outcomes();
    let left = outcomes
        .iter()
        .filter(|one| one.ends_with("unprocessed store"));
    assert_eq!(left.count(), unprocessed, "{case}: {outcomes:?}");
}

#[tokio::test]
async fn a_failed_release_is_an_outage_only_if_other_keys_would_fail_too() {
    let release = |fault| (Returns::Error, vec![("DeleteItem", fault)]);
    let down = release(Fault::Refused);
    for (script, evidence) in [
        (release(Fault::ServerError), Evidence::Down),
        (release(Fault::Silence(SECOND)), Evidence::Down),
        (release(Fault::Throttled), Evidence::None),
        (
            release(Fault::code("AccessDeniedException")),
            Evidence::None,
        ),
        ((Returns::Error, vec![]), Evidence::Up),
    ] {
        assert_evidence(Lab::claiming_first().await, &down, script, evidence).await;
    }
}

#[tokio::test]
async fn a_failed_commit_is_an_outage_only_if_no_item_of_the_handler_can_be_the_cause() {
    // The read after the commit is throttled, so that it shows nothing.
    let commit = |returns, operation, fault| {
        (
            returns,
            vec![(operation, fault), ("GetItem", Fault::Throttled)],
        )
    };
    let of_the_record = |fault| commit(Returns::NoWrites, "PutItem", fault);
    let with_writes = |fault| commit(Returns::Writes, COMMIT, fault);
    let down = with_writes(Fault::Refused);
    let failed_condition = Fault::canceled(&["None", "ConditionalCheckFailed", "None"]);
    for (script, evidence) in [
        (of_the_record(Fault::ServerError), Evidence::Down),
        (of_the_record(Fault::Silence(SECOND)), Evidence::Down),
        (of_the_record(Fault::Throttled), Evidence::None),
        (with_writes(Fault::ServerError), Evidence::None),
        (with_writes(Fault::Silence(SECOND)), Evidence::None),
        (with_writes(Fault::Throttled), Evidence::None),
        (with_writes(failed_condition), Evidence::Up),
    ] {
        assert_evidence(Lab::claiming_at_commit().await, &down, script, evidence).await;
    }
}

// Reported in: java#1160
#[tokio::test]
async fn one_service_serves_many_invocations_and_an_outage_leaves_nothing_behind() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let messages = |from: usize| {
        batch((from..from + 5).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}"))))
    };
    for from in (0..50).step_by(5) {
        assert!(lab.failures(&service, messages(from)).await.is_empty());
    }
    assert_eq!(lab.balance("a").await, 500);

    // The invocation gives up on a store that is down; the next one tries it again.
    lab.store_fails(&Fault::Refused);
    assert_eq!(lab.failures(&service, messages(50)).await.len(), 5);
    lab.wire.heal();
    lab.wire.take_sent();
    lab.take_reports();
    assert!(lab.failures(&service, messages(50)).await.is_empty());
    assert_eq!(lab.balance("a").await, 550);
    let first = lab.requests_of(5, &[Step::Claim, Step::Commit]);
    assert_eq!(lab.wire.take_operations().len(), first);
    assert!(lab.failures(&service, messages(0)).await.is_empty());
    assert_eq!(lab.wire.take_operations(), lab.refusals_of(5));
    assert_eq!(lab.balance("a").await, 550);
}
