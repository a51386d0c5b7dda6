//! Alternatives that are committed when a condition fails (I3).

use std::time::Duration;

use aws_sdk_dynamodb::types::ConditionCheck;
use lambda_idempotency::{Clock as _, Done, ErrorKind, HandlerError, Message, Transaction};
use serde_json::json;

use crate::support::{COMMIT, Lab, Payment, Record, batch, text};

/// Puts an item with this id if the account `a` exists, which it does not.
fn unless_there_is_no_account(lab: &Lab, id: &str) -> Transaction<String> {
    let check = ConditionCheck::builder()
        .table_name(&lab.tables.accounts)
        .key("id", text("a"))
        .condition_expression("attribute_exists(id)")
        .build()
        .unwrap();
    put(lab, id).write(check).returning(id.to_owned())
}

fn put(lab: &Lab, id: &str) -> Transaction {
    Transaction::new().put(&lab.tables.payments, json!({ "id": id }))
}

#[tokio::test]
async fn each_further_otherwise_adds_an_alternative_at_the_end_of_the_chain() {
    for (applies, last) in [(1, "first"), (2, "second"), (3, "third")] {
        let lab = Lab::new().await;
        let choice = |at: u32, id: &str| match at == applies {
            true => put(&lab, id).returning(id.to_owned()),
            false => unless_there_is_no_account(&lab, id),
        };
        let work = async || {
            Ok(choice(0, "wanted")
                .or_else(choice(1, "first"))
                .or_else(choice(2, "second").or_else(choice(3, "third"))))
        };
        let done = lab.run(&lab.idempotency(), &(), work).await.unwrap();
        assert_eq!(done, Done::Completed(last.to_owned()));
        assert!(lab.item(&lab.tables.payments, last).await.is_some());
        assert_eq!(lab.count(&lab.tables.payments).await, 1);
        let sent = lab.wire.take_operations();
        let commits = sent.iter().filter(|operation| *operation == COMMIT).count();
        assert_eq!(commits, 1 + usize::try_from(applies).unwrap());
    }
}

#[tokio::test]
async fn where_the_conditions_of_the_whole_chain_fail_the_message_fails() {
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let service = lab.idempotency().sqs(move |_: Message<Payment>| {
        let fails = |id: &str| {
            let check = ConditionCheck::builder()
                .table_name(&tables.accounts)
                .key("id", text(id))
                .condition_expression("attribute_exists(id)")
                .build()
                .unwrap();
            Transaction::new().write(check)
        };
        let chain = fails("a").or_else(fails("b")).or_else(fails("c"));
        async { Ok::<_, HandlerError>(chain) }
    });
    let one = batch([Record::payment("m-1", "p-1")]);
    assert_eq!(lab.failures(&service, one).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!(report.reason.unwrap().as_str(), "condition");
}

#[tokio::test]
async fn more_alternatives_than_are_taken_are_found_before_anything_is_sent() {
    let lab = Lab::new().await;
    let chain = |length: u32| {
        let each = (0..length).map(|at| put(&lab, &at.to_string()));
        each.fold(put(&lab, "wanted"), Transaction::or_else)
    };
    assert!(chain(99).validate().is_ok());
    let error = chain(100).validate().unwrap_err().to_string();
    assert!(error.contains("more than 99 alternatives"), "{error}");
    let long = chain(1_000);
    assert_eq!(
        std::iter::successors(long.alternative(), |next| next.alternative()).count(),
        100
    );
    let work = async |_| Ok(chain(100));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let failed = lab.idempotency().run("k", &(), deadline, work).await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Commit);
    let sent = lab.wire.take_operations();
    assert!(!sent.iter().any(|operation| operation == COMMIT));
}

#[tokio::test]
async fn an_alternative_that_is_wrong_is_found_wherever_it_is_in_the_chain() {
    let chain = Transaction::new()
        .or_else(Transaction::new())
        .or_else(Transaction::new().put("payments", "no item"))
        .or_else(Transaction::new());
    let error = chain.validate().unwrap_err().to_string();
    assert!(error.contains("can't be serialized"), "{error}");
}
