//! Groups that the store refuses: each message gets the outcome that it would have alone.

use aws_sdk_dynamodb::types::ConditionCheck;
use lambda_idempotency::{HandlerError, Key, Message, Outcome, Transaction};

use super::{LINGER, assert_paid_once, bank, idempotency, ids, into, own};
use crate::support::{COMMIT, Fault, Lab, Payment, Record, Tables, batch, pay, text};

#[tokio::test]
async fn a_duplicate_is_taken_out_and_the_rest_is_sent_again() {
    let lab = Lab::claiming_at_commit().await;
    let service = bank(&lab);
    assert!(lab.failures(&service, batch([own("p-3")])).await.is_empty());
    lab.wire.take_operations();
    lab.take_reports();
    let all = ids(0..10);
    assert!(
        lab.failures(&service, batch(all.iter().map(|id| own(id))))
            .await
            .is_empty()
    );
    assert_eq!(lab.wire.take_operations(), [COMMIT; 2]);
    for report in lab.take_reports() {
        let duplicate = report.message_id.as_deref() == Some("p-3");
        let expected = if duplicate {
            Outcome::Duplicate
        } else {
            Outcome::Completed
        };
        assert_eq!(report.outcome, expected, "{report:?}");
    }
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn each_refused_message_has_the_outcome_that_it_would_have_alone() {
    let lab = Lab::claiming_at_commit().await;
    let held = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", crate::support::number(u64::MAX)),
    ];
    lab.put_record("held", &held).await;
    let other = [
        ("status", text("COMPLETED")),
        ("validation", text("1:body:x")),
    ];
    lab.put_record("reused", &other).await;
    lab.put_record("strange", &[("status", text("DONE"))]).await;
    let messages = ["held", "p-0", "reused", "p-1", "strange", "p-2"].map(own);
    let failed = lab.failures(&bank(&lab), batch(messages)).await;
    assert_eq!(failed, ["held", "reused", "strange"]);
    let outcomes: Vec<_> = lab
        .take_reports()
        .into_iter()
        .filter(|report| report.outcome != Outcome::Completed)
        .map(|report| (report.message_id.unwrap(), report.outcome))
        .collect();
    assert_eq!(outcomes.len(), 3);
    assert!(
        outcomes.contains(&("held".into(), Outcome::InProgress)),
        "{outcomes:?}"
    );
    assert_paid_once(&lab, &ids(0..3)).await;
}

/// Pays, and checks that the item with the account's id exists.
async fn pay_if_there_is(
    tables: Tables,
    message: Message<Payment>,
) -> Result<Transaction, HandlerError> {
    let check = ConditionCheck::builder()
        .table_name(&tables.records)
        .key("id", text(&message.body.account))
        .condition_expression("attribute_exists(id)")
        .build()?;
    let payment = Payment {
        account: format!("account-{}", message.body.id),
        ..message.body
    };
    Ok(pay(&tables, &payment).write(check))
}

#[tokio::test]
async fn a_failed_condition_fails_its_own_message_only() {
    let lab = Lab::claiming_at_commit().await;
    let all = ids(0..4);
    for id in &all {
        let there = [("status", text("COMPLETED"))];
        lab.put_record(&format!("there-{id}"), &there).await;
    }
    let tables = lab.tables.clone();
    let service = idempotency(&lab)
        .sqs(move |message: Message<Payment>| pay_if_there_is(tables.clone(), message))
        .key(Key::body("/id").unwrap())
        .group(LINGER);
    let mut messages: Vec<Record> = all
        .iter()
        .map(|id| into(id, &format!("tests#there-{id}")))
        .collect();
    messages.insert(1, into("gone-1", "tests#nothing-1"));
    messages.insert(3, into("gone-2", "tests#nothing-2"));
    assert_eq!(
        lab.failures(&service, batch(messages)).await,
        ["gone-1", "gone-2"]
    );
    // The group, the rest of it, and the two reads that settle the two failed messages.
    let operations = lab.wire.take_operations();
    assert_eq!(
        operations.iter().filter(|op| *op == COMMIT).count(),
        2,
        "{operations:?}"
    );
    assert_eq!(lab.record("gone-1").await, None);
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn a_refusal_without_a_culprit_is_decided_message_by_message() {
    for fault in [
        Fault::code("ValidationException"),
        Fault::code("AccessDeniedException"),
        Fault::code("ResourceNotFoundException"),
        Fault::code("IdempotentParameterMismatchException"),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, fault.clone());
        let all = ids(0..4);
        let messages = batch(all.iter().map(|id| own(id)));
        assert!(
            lab.failures(&bank(&lab), messages).await.is_empty(),
            "{fault:?}"
        );
        assert_eq!(lab.wire.take_operations(), [COMMIT; 5], "{fault:?}");
        let counted: u32 = lab.take_reports().iter().map(|told| told.requests).sum();
        assert_eq!(counted, 5, "{fault:?}");
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn one_message_that_the_store_refuses_outright_fails_no_other() {
    let lab = Lab::claiming_at_commit().await;
    let tables = lab.tables.clone();
    // A key attribute must not be empty. DynamoDB refuses the whole transaction without naming the
    // item.
    let service = idempotency(&lab)
        .sqs(move |message: Message<Payment>| {
            let tables = tables.clone();
            async move { Ok(pay(&tables, &message.body)) }
        })
        .key(Key::message_id())
        .group(LINGER);
    let mut messages: Vec<Record> = ids(0..4).iter().map(|id| own(id)).collect();
    messages.insert(2, into("bad", ""));
    assert_eq!(lab.failures(&service, batch(messages)).await, ["bad"]);
    let paid: Vec<String> = ids(0..4);
    for id in &paid {
        assert_eq!(lab.balance(&format!("account-{id}")).await, 10);
    }
}

#[tokio::test]
async fn a_conflicting_group_lets_the_others_continue() {
    let lab = Lab::claiming_at_commit().await;
    // Each message takes three actions, so the second message's account conflicts with another
    // transaction.
    let codes = [
        "None",
        "None",
        "None",
        "None",
        "None",
        "TransactionConflict",
    ];
    lab.wire.next(
        COMMIT,
        Fault::canceled(&[&codes[..], &["None"; 6]].concat()),
    );
    let all = ids(0..4);
    let messages = batch(all.iter().map(|id| own(id)));
    assert!(lab.failures(&bank(&lab), messages).await.is_empty());
    let mut sizes: Vec<usize> = lab
        .wire
        .take_sent()
        .iter()
        .map(|sent| sent.body["TransactItems"].as_array().unwrap().len())
        .collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [3, 9, 12]);
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn mismatched_reasons_are_ignored_and_each_message_is_decided_alone() {
    for codes in [
        vec!["ConditionalCheckFailed"],
        vec!["None"; 12],
        vec!["None"; 13],
        [vec!["SomethingNew"], vec!["None"; 11]].concat(),
        [vec!["ConditionalCheckFailed"], vec!["None"; 12]].concat(),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::canceled(&codes));
        let all = ids(0..4);
        let messages = batch(all.iter().map(|id| own(id)));
        let failures = lab.failures(&bank(&lab), messages).await;
        assert!(failures.is_empty(), "{codes:?}: {failures:?}");
        assert_eq!(lab.wire.take_operations(), [COMMIT; 5], "{codes:?}");
        assert_paid_once(&lab, &all).await;
    }
}
