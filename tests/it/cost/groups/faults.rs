//! Faults that are tested on a single message, here on one of several in one transaction.

use std::pin::Pin;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::ConditionCheck;
use lambda_idempotency::{Clock, HandlerError, Key, Message, Outcome, Transaction};
use lambda_idempotency_testing::ManualClock;
use lambda_idempotency_testing::wire::Wire;
use serde_json::{Value, json};

use crate::cost::groups::commits::{
    LINGER, actions, assert_paid_once, bank, idempotency, ids, own,
};
use crate::support::{COMMIT, Fault, Lab, Record, batch, text};

/// Returns the reasons for a group of four payments: this code for the second's record or first
/// write.
fn second_has(code: &'static str, at_its_record: bool) -> Fault {
    let mut codes = ["None"; 12];
    codes[if at_its_record { 3 } else { 4 }] = code;
    Fault::canceled(&codes)
}

#[tokio::test]
async fn a_write_that_can_never_be_committed_fails_its_own_message_and_is_named() {
    for code in ["ValidationError", "ItemCollectionSizeLimitExceeded"] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, second_has(code, false));
        let messages = batch(ids(0..4).iter().map(|id| own(id)));
        assert_eq!(lab.failures(&bank(&lab), messages).await, ["p-1"]);
        let reports = lab.take_reports();
        let mut failed = reports.iter().filter_map(|report| report.error.as_deref());
        let told = failed.next().unwrap();
        assert!(
            told.contains("write 1 of 2 (put on") && told.contains(code),
            "{told}"
        );
        assert_eq!(failed.next(), None);
        // The group, the rest of it, and the read that settles the failed message.
        let mut operations = lab.wire.take_operations();
        operations.sort();
        assert_eq!(operations, ["GetItem", COMMIT, COMMIT]);
        assert_paid_once(&lab, &["p-0", "p-2", "p-3"].map(str::to_owned)).await;
    }
}

#[tokio::test]
async fn a_transient_failure_is_retried_for_its_own_message() {
    for code in [
        "TransactionConflict",
        "ThrottlingError",
        "ProvisionedThroughputExceeded",
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, second_has(code, false));
        let all = ids(0..4);
        let messages = batch(all.iter().map(|id| own(id)));
        assert!(
            lab.failures(&bank(&lab), messages).await.is_empty(),
            "{code}"
        );
        assert_eq!(lab.wire.take_operations(), [COMMIT; 3], "{code}");
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn a_refusal_that_does_not_show_the_record_is_read_for_its_own_message() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab);
    assert!(lab.failures(&service, batch([own("p-1")])).await.is_empty());
    lab.take_reports();
    lab.wire.take_operations();
    let refusal = second_has("ConditionalCheckFailed", true);
    lab.wire.next(COMMIT, refusal);
    let all = ids(0..4);
    let messages = batch(all.iter().map(|id| own(id)));
    assert!(lab.failures(&service, messages).await.is_empty());
    let mut operations = lab.wire.take_operations();
    operations.sort();
    assert_eq!(operations, ["GetItem", COMMIT, COMMIT]);
    let outcomes = lab.take_outcomes();
    assert_eq!(outcomes[1], "p-1 duplicate", "{outcomes:?}");
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn a_group_that_landed_before_it_was_refused_is_found_by_each_message() {
    let all = ids(0..4);
    // The number of single commits that are refused too, after the group was.
    for refused_alone in [0, 4] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::LostReply);
        for _ in 0..=refused_alone {
            lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
        }
        let messages = batch(all.iter().map(|id| own(id)));
        let service = bank(&lab);
        assert!(lab.failures(&service, messages).await.is_empty());
        assert_eq!(lab.wire.unused_faults(), 0);
        let reports = lab.take_reports();
        let all_completed = |outcome| outcome == Outcome::Completed;
        assert!(reports.iter().map(|told| told.outcome).all(all_completed));
        assert_paid_once(&lab, &all).await;
    }
}

/// Puts a version if it is newer, or an impossible item with an alternative, as the body says.
fn puts(payments: &str, body: &Value) -> Transaction<String> {
    let id = body["id"].as_str().unwrap();
    let item = json!({ "id": id, "version": body["version"] });
    match body["version"].as_u64() {
        Some(_) => Transaction::new()
            .put_if_newer(payments, item, "version")
            .returning("newer".to_owned()),
        None => {
            let check = ConditionCheck::builder()
                .table_name(payments)
                .key("id", text(id))
                .condition_expression("attribute_exists(id)")
                .build()
                .unwrap();
            let other = json!({ "id": format!("other-{id}") });
            Transaction::new()
                .write(check)
                .returning("first".to_owned())
                .or_else(
                    Transaction::new()
                        .put(payments, other)
                        .returning("other".to_owned()),
                )
        }
    }
}

#[tokio::test]
async fn older_versions_and_alternatives_are_committed_for_their_own_messages() {
    let lab = Lab::claiming_at_commit().await;
    let payments = lab.tables.payments.clone();
    let service = idempotency(&lab)
        .sqs(move |message: Message<Value>| {
            let transaction = puts(&payments, &message.body);
            async { Ok::<_, HandlerError>(transaction) }
        })
        .key(Key::message_id())
        .group(LINGER);
    let first = Record::new("m-0", json!({ "id": "a", "version": 5 }));
    assert!(lab.failures(&service, batch([first])).await.is_empty());
    lab.take_reports();
    lab.wire.take_operations();
    let records = [
        Record::new("m-1", json!({ "id": "a", "version": 4 })),
        Record::new("m-2", json!({ "id": "b", "version": 1 })),
        Record::new("m-3", json!({ "id": "c" })),
        Record::new("m-4", json!({ "id": "d", "version": 1 })),
    ];
    assert!(lab.failures(&service, batch(records)).await.is_empty());
    let mut told: Vec<_> = lab
        .take_reports()
        .into_iter()
        .map(|told| (told.message_id.unwrap(), told.reason, told.result))
        .collect();
    told.sort_by(|one, other| one.0.cmp(&other.0));
    let results: Vec<Option<&str>> = told.iter().map(|told| told.2.as_deref()).collect();
    let newer = Some("\"newer\"");
    assert_eq!(results, [None, newer, Some("\"other\""), newer]);
    let reason = told[0].1.map(|reason| reason.as_str());
    assert_eq!(reason, Some("stale"));
    // The group; the stale message's record, the alternative, and the rest of the group.
    let mut operations = lab.wire.take_operations();
    operations.sort();
    assert_eq!(operations, ["PutItem", COMMIT, COMMIT, COMMIT]);
    assert_eq!(lab.records().await, 5);
    assert_eq!(lab.count(&lab.tables.payments).await, 4);
}

/// A clock that is ahead once the store has got some requests: as if a handler had blocked the thread meanwhile.
struct Jumping {
    clock: ManualClock,
    wire: Wire,
    requests: usize,
    by: Duration,
}

impl Clock for Jumping {
    fn now(&self) -> SystemTime {
        let jumped = self.wire.count() >= self.requests;
        self.clock.now() + if jumped { self.by } else { Duration::ZERO }
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.clock.sleep(duration)
    }

    fn jitter(&self, limit: Duration) -> Duration {
        self.clock.jitter(limit)
    }
}

#[tokio::test]
async fn a_group_that_may_have_landed_is_settled_although_no_time_is_left_to_commit_alone() {
    let lab = Lab::claiming_at_commit().await;
    // The first copy lands without an answer. The refusal of the second says nothing about the first.
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
    let clock = Jumping {
        clock: lab.clock.clone(),
        wire: lab.wire.clone(),
        requests: 2,
        by: Duration::from_secs(21),
    };
    let payments = lab.tables.payments.as_str();
    let idempotency = lab.builder().clock(clock).key_attributes(payments, ["id"]);
    let service = idempotency
        .build()
        .unwrap()
        .sqs(crate::support::Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .group(LINGER);
    let all = ids(0..4);
    let messages = batch(all.iter().map(|id| own(id)));
    assert!(lab.failures(&service, messages).await.is_empty());
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn the_members_of_a_group_that_keeps_failing_commit_alone() {
    for code in ["ThrottlingException", "InternalServerError"] {
        let lab = Lab::claiming_at_commit().await;
        for _ in 0..4 {
            lab.wire.next(COMMIT, Fault::code(code));
        }
        let all = ids(0..3);
        assert!(
            lab.failures(&bank(&lab), batch(all.iter().map(|id| own(id))))
                .await
                .is_empty()
        );
        assert_eq!(actions(&lab), [9, 9, 9, 9, 3, 3, 3]);
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn a_group_is_canceled_three_times_at_most_before_its_members_commit_alone() {
    let lab = Lab::claiming_at_commit().await;
    for _ in 0..3 {
        // The first write of the first member.
        lab.wire
            .next(COMMIT, Fault::CanceledAt(1, "ValidationError"));
    }
    let messages = batch(ids(0..6).iter().map(|id| own(id)));
    assert_eq!(lab.failures(&bank(&lab), messages).await, ids(0..3));
    assert_eq!(actions(&lab), [18, 15, 12, 3, 3, 3]);
    assert_paid_once(&lab, &ids(3..6)).await;
}

#[tokio::test]
async fn a_group_that_never_reaches_the_store_is_known_not_to_be_committed() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always(COMMIT, Fault::Refused);
    let all = ids(0..3);
    let messages = batch(all.iter().map(|id| own(id)));
    assert_eq!(lab.failures(&bank(&lab), messages).await, all);
    for report in lab.take_reports() {
        let error = report.error.unwrap();
        assert!(!error.contains("not known whether"), "{error}");
    }
}

#[tokio::test]
async fn the_commits_of_a_group_that_is_too_large_on_the_wire_go_alone() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.next(COMMIT, Fault::Answer(413, json!({})));
    let messages = batch(ids(0..4).iter().map(|id| own(id)));
    assert!(lab.failures(&bank(&lab), messages).await.is_empty());
    assert_paid_once(&lab, &ids(0..4)).await;
}
