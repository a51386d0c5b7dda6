//! Several messages in one transaction.

mod refusals;

use std::time::Duration;

use lambda_idempotency::{
    DynamoDbStore, Idempotency, Key, Message, Outcome, SqsService, Transaction,
};
use serde_json::json;

use crate::support::{COMMIT, Fault, Lab, Payment, Record, batch, pay, text};

pub const LINGER: Duration = Duration::from_millis(20);

/// Declares the keys of both tables, because accounts and payments have the same key attribute.
pub fn idempotency(lab: &Lab) -> Idempotency {
    idempotency_on(lab, lab.store())
}

fn idempotency_on(lab: &Lab, store: DynamoDbStore) -> Idempotency {
    lab.builder_on(store)
        .key_attributes(&lab.tables.payments, ["id"])
        .build()
        .unwrap()
}

pub fn bank(lab: &Lab) -> SqsService<Payment> {
    bank_on(lab, lab.store())
}

pub fn bank_on(lab: &Lab, store: DynamoDbStore) -> SqsService<Payment> {
    idempotency_on(lab, store)
        .sqs(crate::support::Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .fingerprint_body()
        .group(LINGER)
}

/// Returns a payment of 10 by message and payment `id` into its own account.
pub fn own(id: &str) -> Record {
    into(id, &format!("account-{id}"))
}

fn into(id: &str, account: &str) -> Record {
    Record::new(id, json!({ "id": id, "account": account, "amount": 10 }))
}

pub fn ids(numbers: std::ops::Range<usize>) -> Vec<String> {
    numbers.map(|n| format!("p-{n}")).collect()
}

/// Returns the number of actions in each transaction since the last call.
pub fn actions(lab: &Lab) -> Vec<usize> {
    let sent = lab.wire.take_sent().into_iter();
    sent.filter_map(|sent| Some(sent.body["TransactItems"].as_array()?.len()))
        .collect()
}

pub async fn assert_paid_once(lab: &Lab, ids: &[String]) {
    for id in ids {
        assert_eq!(lab.balance(&format!("account-{id}")).await, 10, "{id}");
        let record = lab.record(id).await.unwrap();
        assert_eq!(record["status"], text("COMPLETED"), "{id}");
    }
    assert_eq!(lab.count(&lab.tables.payments).await, ids.len());
}

#[tokio::test]
async fn a_batch_of_ten_is_one_request_and_each_message_takes_effect_once() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab);
    let all = ids(0..10);
    let messages = || batch(all.iter().map(|id| own(id)));
    assert!(lab.failures(&service, messages()).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [COMMIT]);
    let reports = lab.take_reports();
    assert!(
        reports
            .iter()
            .all(|report| report.outcome == Outcome::Completed)
    );
    assert_eq!(reports.iter().map(|report| report.requests).sum::<u32>(), 1);
    assert_paid_once(&lab, &all).await;
    // Deliver all of them again.
    assert!(lab.failures(&service, messages()).await.is_empty());
    let reports = lab.take_reports();
    assert!(
        reports
            .iter()
            .all(|report| report.outcome == Outcome::Duplicate)
    );
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn more_messages_than_fit_are_several_transactions() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab).concurrency(100);
    let all = ids(0..100);
    assert!(
        lab.failures(&service, batch(all.iter().map(|id| own(id))))
            .await
            .is_empty()
    );
    // Each takes three actions, so 33 messages fit into one transaction.
    let sizes = actions(&lab);
    assert_eq!(sizes.iter().sum::<usize>(), 300);
    assert!(sizes.iter().all(|size| *size <= 99), "{sizes:?}");
    assert!(sizes.len() <= 8, "{sizes:?}");
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn a_transaction_takes_as_many_items_and_results_as_its_size_allows() {
    const LARGE: usize = 380_000;
    // The sizes of each message's item and result.
    for (item, result, messages, transactions) in [
        (1, 1, 12, 1),
        (30_000, 30_000, 3, 1),
        (LARGE, 1, 12, 2),
        (1, LARGE, 12, 2),
    ] {
        let lab = Lab::claiming_at_commit().await;
        let payments = lab.tables.payments.clone();
        let service = idempotency(&lab)
            .sqs(move |message: Message<Payment>| {
                let large = json!({ "id": message.body.id, "text": "i".repeat(item) });
                let transaction = Transaction::new().put(&payments, large);
                async move { Ok(transaction.returning("r".repeat(result))) }
            })
            .concurrency(messages)
            .group(LINGER);
        let all = ids(0..messages);
        let messages = batch(all.iter().map(|id| own(id)));
        assert!(lab.failures(&service, messages).await.is_empty());
        assert_eq!(lab.wire.take_operations(), vec![COMMIT; transactions]);
        assert_eq!(lab.count(&lab.tables.payments).await, all.len());
        assert_eq!(lab.records().await, all.len());
    }
}

#[tokio::test]
async fn messages_that_touch_one_item_are_in_different_transactions() {
    let lab = Lab::claiming_at_commit().await;
    let messages = ["p-1", "p-2", "p-3"].map(|id| into(id, "a"));
    assert!(lab.failures(&bank(&lab), batch(messages)).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [COMMIT; 3]);
    assert_eq!(lab.balance("a").await, 30);
}

#[tokio::test]
async fn two_groups_on_the_same_items_wait_for_each_other() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.show_conflicts();
    let payments = [("p-1", "a"), ("p-2", "b"), ("p-3", "a"), ("p-4", "b")];
    let messages = batch(payments.map(|(id, account)| into(id, account)));
    assert!(lab.failures(&bank(&lab), messages).await.is_empty());
    assert_eq!((actions(&lab), lab.wire.conflicts()), (vec![6, 6], 0));
    assert_eq!([lab.balance("a").await, lab.balance("b").await], [20, 20]);
}

#[tokio::test]
async fn a_put_on_a_table_whose_key_is_not_known_commits_alone() {
    let lab = Lab::claiming_at_commit().await;
    let service = lab
        .idempotency()
        .sqs(crate::support::Bank(lab.tables.clone()))
        .key(Key::body("/id").unwrap())
        .group(LINGER);
    let all = ids(0..3);
    assert!(
        lab.failures(&service, batch(all.iter().map(|id| own(id))))
            .await
            .is_empty()
    );
    assert_eq!(lab.wire.take_operations(), [COMMIT; 3]);
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn an_unknown_group_is_sent_again_as_it_was() {
    for fault in [
        Fault::LostReply,
        Fault::Reset,
        Fault::AnswerInstead(500, json!({})),
        Fault::code("TransactionInProgressException"),
        Fault::code("ThrottlingException"),
        Fault::code("TransactionConflictException"),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, fault.clone());
        let all = ids(0..4);
        let messages = batch(all.iter().map(|id| own(id)));
        assert!(
            lab.failures(&bank(&lab), messages).await.is_empty(),
            "{fault:?}"
        );
        let sent = lab.wire.take_sent();
        assert_eq!(sent.len(), 2, "{fault:?}");
        assert_eq!(sent[0].body, sent[1].body, "{fault:?}");
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn a_group_that_stays_unknown_is_settled_by_reads_and_runs_no_handler_again() {
    let all = ids(0..4);
    // It landed.
    let lab = Lab::claiming_at_commit().await;
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire.always(COMMIT, Fault::code("InternalServerError"));
    let messages = batch(all.iter().map(|id| own(id)));
    assert!(lab.failures(&bank(&lab), messages).await.is_empty());
    assert_paid_once(&lab, &all).await;
    // It did not, but lands later.
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always(COMMIT, Fault::Late);
    let messages = || batch(all.iter().map(|id| own(id)));
    assert_eq!(lab.failures(&bank(&lab), messages()).await, all);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
    lab.wire.heal();
    lab.wire.deliver_late().await;
    assert!(lab.failures(&bank(&lab), messages()).await.is_empty());
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn a_late_copy_of_a_group_keeps_its_refused_messages_unknown() {
    let all = ids(0..2);
    let refused = ["None", "ConditionalCheckFailed", "None"];
    for refusals in [
        vec![Fault::canceled(&refused.repeat(2))],
        // The group, and then each alone.
        vec![Fault::code("ValidationException"); 3],
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::Late);
        for refusal in refusals {
            lab.wire.next(COMMIT, refusal);
        }
        let messages = || batch(all.iter().map(|id| own(id)));
        let service = bank(&lab);
        assert_eq!(lab.failures(&service, messages()).await, all);
        assert_eq!(lab.wire.unused_faults(), 0);
        for report in lab.take_reports() {
            let told = report.error.unwrap();
            assert!(told.contains("it is not known whether"), "{told}");
        }
        assert_eq!(lab.wire.deliver_late().await, [200]);
        assert!(lab.failures(&bank(&lab), messages()).await.is_empty());
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn a_fifo_group_is_committed_in_order_one_message_at_a_time() {
    let lab = Lab::claiming_at_commit().await;
    let messages = (0..12).map(|n| {
        let id = format!("p-{n}");
        own(&id).in_group(&format!("g-{}", n % 3))
    });
    assert!(lab.failures(&bank(&lab), batch(messages)).await.is_empty());
    let mut order = vec![Vec::new(); 3];
    for sent in lab.wire.take_sent() {
        let mut groups = Vec::new();
        for item in sent.body["TransactItems"].as_array().unwrap() {
            let Some(id) = item["Put"]["Item"]["id"]["S"].as_str() else {
                continue;
            };
            let Some(n) = id.strip_prefix("p-") else {
                continue;
            };
            let n: usize = n.parse().unwrap();
            assert!(
                !groups.contains(&(n % 3)),
                "two of one group in one transaction"
            );
            groups.push(n % 3);
            order[n % 3].push(n);
        }
    }
    assert_eq!(
        order,
        [vec![0, 3, 6, 9], vec![1, 4, 7, 10], vec![2, 5, 8, 11]]
    );
    assert_paid_once(&lab, &ids(0..12)).await;
}

#[tokio::test]
async fn one_key_twice_in_a_batch_is_committed_and_then_a_duplicate() {
    let lab = Lab::claiming_at_commit().await;
    let messages = [
        own("p-0"),
        own("p-0").with("messageId", "again"),
        own("p-1"),
    ];
    assert!(lab.failures(&bank(&lab), batch(messages)).await.is_empty());
    let outcomes: Vec<_> = lab.take_reports().into_iter().map(|r| r.outcome).collect();
    assert_eq!(
        outcomes
            .iter()
            .filter(|o| **o == Outcome::Duplicate)
            .count(),
        1
    );
    assert_paid_once(&lab, &ids(0..2)).await;
}

#[tokio::test]
async fn errors_and_panics_of_handlers_keep_no_one_waiting() {
    let lab = Lab::claiming_at_commit().await;
    let tables = lab.tables.clone();
    let service = idempotency(&lab)
        .sqs(move |message: Message<Payment>| {
            let tables = tables.clone();
            async move {
                match message.body.id.as_str() {
                    "error" => Err("no".into()),
                    "panic" => panic!("at the disco"),
                    _ => Ok(pay(&tables, &message.body)),
                }
            }
        })
        .key(Key::body("/id").unwrap())
        .group(LINGER);
    let messages = ["error", "p-0", "panic", "p-1"].map(own);
    assert_eq!(
        lab.failures(&service, batch(messages)).await,
        ["error", "panic"]
    );
    let mut sent = lab.wire.take_operations();
    sent.sort();
    assert_eq!(sent, ["GetItem", "GetItem", COMMIT]);
    assert_paid_once(&lab, &ids(0..2)).await;
}

#[tokio::test]
async fn messages_without_a_key_commit_alone() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab)
        .key(Key::body("/missing").unwrap())
        .missing_key(lambda_idempotency::MissingKey::RunUnprotected);
    let all = ids(0..3);
    assert!(
        lab.failures(&service, batch(all.iter().map(|id| own(id))))
            .await
            .is_empty()
    );
    assert_eq!(lab.wire.take_operations(), [COMMIT; 3]);
    assert_eq!(lab.count(&lab.tables.records).await, 0);
    assert_eq!(lab.count(&lab.tables.payments).await, 3);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn many_workers_with_the_same_messages_apply_each_once() {
    for _ in 0..10 {
        let lab = Lab::claiming_at_commit().await;
        let services = [bank(&lab), bank(&lab), bank(&lab), bank(&lab)];
        let all = ids(0..10);
        let messages = || batch(all.iter().map(|id| own(id)));
        let responses = tokio::join!(
            lab.failures(&services[0], messages()),
            lab.failures(&services[1], messages()),
            lab.failures(&services[2], messages()),
            lab.failures(&services[3], messages()),
        );
        assert!(
            responses.0.is_empty() && responses.3.is_empty(),
            "{responses:?}"
        );
        assert_paid_once(&lab, &all).await;
    }
}
