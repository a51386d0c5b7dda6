//! Which error an attempt reports if several things have gone wrong, or if its time has run out.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Done, ErrorKind, HandlerError, Message, Reason, Transaction};
use serde_json::json;

use crate::support::{COMMIT, Fault, Lab, Record, batch, pay};

const NO_ANSWER: &str = "no answer came";

/// Outlasts the retries of a request, but not the invocation.
fn silence() -> Fault {
    Fault::Silence(Duration::from_secs(21))
}

#[tokio::test]
async fn the_newest_error_of_a_request_is_reported_unless_it_is_a_timeout() {
    let throttled = || Fault::code("ThrottlingException");
    let denied = Fault::code("AccessDeniedException");
    for (faults, told, not_told) in [
        (vec![silence()], NO_ANSWER, "ThrottlingException"),
        (
            vec![throttled(), silence()],
            "ThrottlingException",
            NO_ANSWER,
        ),
        (
            vec![throttled(), denied],
            "AccessDenied",
            "ThrottlingException",
        ),
    ] {
        for lab in [Lab::claiming_first().await, Lab::claiming_at_commit().await] {
            for fault in &faults {
                lab.wire.next(lab.takes_the_key(), fault.clone());
            }
            let error = lab.pay(&lab.idempotency()).await.unwrap_err().to_string();
            assert!(error.contains(told) && !error.contains(not_told), "{error}");
            assert_eq!(lab.wire.unused_faults(), 0);
            assert_eq!((lab.records().await, lab.balance("a").await), (0, 0));
        }
    }
}

#[tokio::test]
async fn an_alternative_does_not_report_the_error_of_the_transaction_before_it() {
    let lab = Lab::claiming_at_commit().await;
    let refused = Fault::canceled(&["None", "ConditionalCheckFailed"]);
    for fault in [Fault::code("ThrottlingException"), refused, silence()] {
        lab.wire.next(COMMIT, fault);
    }
    let put = |id: &str| {
        let put = Transaction::new().put(&lab.tables.payments, json!({ "id": id }));
        put.returning(id.to_owned())
    };
    let work = async || Ok(put("paid").or_else(put("declined")));
    let error = lab.run(&lab.idempotency(), &(), work).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unknown);
    let error = error.to_string();
    assert!(error.contains(NO_ANSWER), "{error}");
    assert!(!error.contains("ThrottlingException"), "{error}");
}

#[tokio::test]
async fn a_commit_for_which_no_time_is_left_is_known_to_have_written_nothing() {
    let lab = Lab::claiming_at_commit().await;
    let blocks_its_thread = async || {
        lab.clock.advance(Duration::from_secs(30));
        Ok(pay(&lab.tables, &lab.payment()).returning("paid".to_owned()))
    };
    let idempotency = lab.idempotency();
    let error = lab.run(&idempotency, &(), blocks_its_thread).await;
    let error = error.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Deadline, "{error}");
    assert!(error.to_string().contains("nothing was written"), "{error}");
    assert!(!lab.wire.take_operations().contains(&COMMIT.to_owned()));
    assert_eq!((lab.records().await, lab.balance("a").await), (0, 0));
}

/// Only a handler's own error could be taken for the final answer about work that is done.
#[tokio::test]
async fn a_panic_or_a_timeout_keeps_its_reason_if_the_record_can_not_be_read() {
    for (end, reason) in [
        ("error", Reason::Store),
        ("panic", Reason::Panic),
        ("timeout", Reason::Deadline),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire
            .always("GetItem", Fault::code("AccessDeniedException"));
        let clock = lab.clock.clone();
        let service = lab.idempotency().sqs(move |_: Message<u32>| {
            let clock = clock.clone();
            async move {
                match end {
                    "error" => Err::<(), _>(HandlerError::from("it fails")),
                    "panic" => panic!("it fails"),
                    _ => {
                        clock.advance(Duration::from_secs(28));
                        std::future::pending().await
                    }
                }
            }
        });
        let one = batch([Record::new("m-1", 1)]);
        assert_eq!(lab.failures(&service, one).await, ["m-1"]);
        assert_eq!(lab.take_report().reason, Some(reason), "{end}");
        assert_eq!(lab.wire.take_operations(), ["GetItem"]);
    }
}

#[tokio::test]
async fn after_a_failed_handler_the_record_is_read_for_the_whole_retry_time() {
    let lab = Lab::claiming_at_commit().await;
    let idempotency = lab.idempotency();
    let other_function = lab.idempotency();
    let fails_because_it_is_done = async || {
        lab.pay(&other_function).await.unwrap();
        let end = lab.clock.now() + Duration::from_secs(15);
        lab.wire.until(end, "GetItem", Fault::Throttled);
        Err(HandlerError::from("the balance is too low"))
    };
    let done = lab.run(&idempotency, &(), fails_because_it_is_done).await;
    assert_eq!(done.unwrap(), Done::Duplicate(Some("paid".to_owned())));
    assert_eq!(lab.balance("a").await, 10);
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn only_a_rejected_transaction_that_sends_gets_advice_on_the_table_of_the_outbox()
-> Result<(), lambda_idempotency_testing::TestError> {
    use lambda_idempotency_testing::{Request, Sandbox, sqs};

    for sends in [false, true] {
        let tables = Sandbox::builder().table("orders", ["id"]);
        let sandbox = tables.start_embedded().await?;
        let outbox = sandbox.outbox().queue("mail", "https://sqs.example/1/mail");
        let idempotency = sandbox.idempotency().outbox(outbox).build()?;
        let service = idempotency.sqs(move |_: Message<u32>| {
            let save = Transaction::new().put("orders", json!({ "id": "o-1" }));
            std::future::ready(Ok(if sends { save.send("mail", 1) } else { save }))
        });
        sandbox.fail(Request::Commit, Fault::code("ValidationException"));
        let delivered = sandbox.deliver(&service, [&sqs::json(&1)]).await;
        let report = &delivered.reports()[0];
        assert_eq!(report.reason, Some(Reason::Commit));
        let error = report.error.as_deref().unwrap();
        let has_advice = error.contains("check that the outbox has a table of its own");
        assert_eq!(has_advice, sends, "{error}");
    }
    Ok(())
}
