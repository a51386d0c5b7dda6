//! The number of the committed alternative, in the report, the log line and the span.

use std::sync::{Arc, Mutex};

use lambda_idempotency::store::ResultFormat;
use lambda_idempotency::{Message, Outcome, Reason, Report, Transaction};
use serde_json::json;

use crate::support::{COMMIT, Fault, Lab, Logs, Record, Step, batch, text};

/// Checks an item that does not exist.
fn fails(lab: &Lab) -> aws_sdk_dynamodb::types::ConditionCheck {
    aws_sdk_dynamodb::types::ConditionCheck::builder()
        .table_name(&lab.tables.accounts)
        .key("id", text("missing"))
        .condition_expression("attribute_exists(id)")
        .build()
        .unwrap()
}

/// Returns a body whose conditions fail, except for the alternative with this number. Number 0 is
/// the handler's own body.
fn chain(lab: &Lab, that_succeeds: usize) -> Transaction<u32> {
    let body = |number: usize| {
        let body =
            Transaction::new().put(&lab.tables.payments, json!({ "id": number.to_string() }));
        let body = if number == that_succeeds {
            body
        } else {
            body.write(fails(lab))
        };
        body.returning(u32::try_from(number).unwrap())
    };
    body(0).or_else(body(1).or_else(body(2)))
}

type Told = Arc<Mutex<Vec<(Outcome, Option<Reason>, Option<u32>, u32)>>>;

/// Delivers one message with this chain, and returns the outcome and the alternative that the
/// observer received.
async fn deliver(lab: &Lab, that_succeeds: usize) -> (Outcome, Option<Reason>, Option<u32>, u32) {
    let told = Told::default();
    let observed = Arc::clone(&told);
    let observer = move |report: &Report| {
        observed.lock().unwrap().push((
            report.outcome,
            report.reason,
            report.alternative,
            report.requests,
        ));
    };
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let transaction = Mutex::new(Some(chain(lab, that_succeeds)));
    let service = idempotency.sqs(move |_: Message<u32>| {
        let transaction = transaction.lock().unwrap().take().unwrap();
        async { Ok(transaction) }
    });
    let failures = lab.failures(&service, batch([Record::new("m-1", 0)])).await;
    assert!(failures.is_empty());
    told.lock().unwrap().pop().unwrap()
}

#[tokio::test]
async fn report_log_and_span_name_the_committed_alternative() {
    let logs = Logs::listen();
    for (committed, expected) in [
        (0, (None, None)),
        (1, (Some(Reason::Alternative), Some(1))),
        (2, (Some(Reason::Alternative), Some(2))),
    ] {
        let lab = Lab::new().await;
        let (outcome, reason, alternative, requests) = deliver(&lab, committed).await;
        assert_eq!(outcome, Outcome::Completed);
        assert_eq!((reason, alternative), expected);
        // One commit per body.
        let mut steps = vec![Step::Claim];
        steps.extend(vec![Step::Commit; committed + 1]);
        assert_eq!(requests as usize, lab.steps(&steps).len());
        assert_eq!(lab.wire.take_operations(), lab.steps(&steps));
    }
    let text = logs.text();
    for number in [1, 2] {
        // Once in the span, and once in the log line.
        let said = text.matches(&format!("alternative={number} ")).count();
        assert_eq!(said, 2, "{text}");
    }
    assert_eq!(text.matches("reason=\"alternative\"").count(), 4, "{text}");
}

#[tokio::test]
async fn an_alternative_whose_reply_was_lost_is_still_reported() {
    let lab = Lab::new().await;
    let refused = ["None", "ConditionalCheckFailed", "ConditionalCheckFailed"];
    lab.wire.next(COMMIT, Fault::canceled(&refused));
    lab.wire.next(COMMIT, Fault::LostReply);
    let (_, reason, alternative, _) = deliver(&lab, 1).await;
    assert_eq!((reason, alternative), (Some(Reason::Alternative), Some(1)));
}

#[tokio::test]
async fn a_first_body_that_lands_late_is_not_reported_as_the_alternative() {
    let lab = Lab::new().await;
    // The first body lands. Its reply is lost, and the refusal that follows does not show it
    // either.
    lab.wire.next(COMMIT, Fault::LostReply);
    let refused = ["None", "ConditionalCheckFailed", "None"];
    lab.wire.next(COMMIT, Fault::canceled(&refused));
    let (outcome, reason, alternative, _) = deliver(&lab, 0).await;
    assert_eq!(outcome, Outcome::Completed);
    assert_eq!((reason, alternative), (None, None));
}

#[tokio::test]
async fn the_stored_result_tells_which_of_two_unanswered_bodies_has_landed() {
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Receipt {
        status: String,
        amount: f64,
    }

    let refused = || Fault::canceled(&["None", "ConditionalCheckFailed"]);
    for format in [ResultFormat::Json, ResultFormat::Native] {
        for (faults, reason, status) in [
            ([Fault::LostReply, refused(), Fault::Reset], None, "paid"),
            (
                [Fault::Reset, refused(), Fault::LostReply],
                Some(Reason::Alternative),
                "declined",
            ),
        ] {
            let lab = Lab::claiming_first().await;
            let payments = lab.tables.payments.clone();
            let builder = lab.builder_on(lab.store().result_format(format));
            let service = builder.build().unwrap().sqs(move |_: Message<u32>| {
                let body = |status: &str| {
                    let put = Transaction::new().put(&payments, json!({ "id": status }));
                    let status = status.to_owned();
                    put.returning(Receipt {
                        status,
                        amount: 10.0,
                    })
                };
                std::future::ready(Ok(body("paid").or_else(body("declined"))))
            });
            for fault in faults {
                lab.wire.next(COMMIT, fault);
            }
            // The last retry is denied, so only the release shows what has landed.
            lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
            let failures = lab.failures(&service, batch([Record::new("m-1", 0)])).await;
            assert!(failures.is_empty());
            let report = lab.take_report();
            assert_eq!(
                (report.outcome, report.reason),
                (Outcome::Completed, reason)
            );
            assert!(report.result.unwrap().contains(status));
            let stored = lab.items(&lab.tables.payments).await;
            assert_eq!(stored, [[("id".to_owned(), text(status))].into()]);
        }
    }
}

#[tokio::test]
async fn without_results_a_late_first_body_is_not_reported_as_the_alternative() {
    let lab = Lab::new().await;
    let told = Arc::new(Mutex::new(Vec::new()));
    let observed = Arc::clone(&told);
    let observer = move |report: &Report| {
        observed
            .lock()
            .unwrap()
            .push((report.reason, report.alternative));
    };
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let payments = lab.tables.payments.clone();
    let service = idempotency.sqs(move |_: Message<u32>| {
        let put = |id: &str| Transaction::new().put(&payments, json!({ "id": id }));
        let transaction = put("paid").or_else(put("declined"));
        async { Ok(transaction) }
    });
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire
        .next(COMMIT, Fault::canceled(&["None", "ConditionalCheckFailed"]));
    let failures = lab.failures(&service, batch([Record::new("m-1", 0)])).await;
    assert!(failures.is_empty());
    assert_eq!(*told.lock().unwrap(), [(None, None)]);
    let paid = lab.item(&lab.tables.payments, "paid").await;
    assert!(paid.is_some());
}

#[tokio::test]
async fn a_first_body_that_landed_with_its_group_is_not_reported_as_the_alternative() {
    let lab = Lab::claiming_at_commit().await;
    let payments = lab.tables.payments.clone();
    let builder = lab.builder().key_attributes(&payments, ["id"]);
    let service = builder
        .build()
        .unwrap()
        .sqs(move |message: Message<u32>| {
            let body = |name| {
                let id = format!("{name}-{}", message.body);
                Transaction::new().put(&payments, json!({ "id": id }))
            };
            let transaction = body("first").or_else(body("other"));
            async { Ok(transaction) }
        })
        .group(crate::cost::groups::commits::LINGER);
    // The group lands and its reply is lost. What follows about it, and about each message alone,
    // does not show that.
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
    for _ in 0..2 {
        let refused = ["None", "ConditionalCheckFailed"];
        lab.wire.next(COMMIT, Fault::canceled(&refused));
    }
    let records = [Record::new("m-1", 1), Record::new("m-2", 2)];
    assert!(lab.failures(&service, batch(records)).await.is_empty());
    assert_eq!(lab.wire.unused_faults(), 0);
    for told in lab.take_reports() {
        assert_eq!((told.outcome, told.reason), (Outcome::Completed, None));
    }
}
