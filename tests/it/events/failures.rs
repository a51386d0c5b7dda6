//! Events that fail, and come back.

use lambda_idempotency::{ErrorKind, Event, Handler, HandlerError, Message, Outcome, Transaction};
use serde_json::json;

use super::{bank, file, invoke, notification, payment};
use crate::support::{COMMIT, Fault, Hold, Lab, Payment, Step, Tables, pay};

#[tokio::test]
async fn an_error_fails_the_invocation_and_the_retry_runs_again() {
    let lab = Lab::new().await;
    let broken =
        async |_: Message<Payment, Event>| Err::<(), _>(HandlerError::from("card declined"));
    let broken = lab.idempotency().event(broken);
    let error = invoke(&lab, &broken, file("sns")).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Handler);
    assert!(error.to_string().contains("card declined"), "{error}");
    let service = lab.idempotency().event(bank(&lab.tables));
    assert_eq!(invoke(&lab, &service, file("sns")).await.unwrap(), "p-1");
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_panic_fails_the_invocation_and_no_process() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    let service = service.key_by(|_: &Payment| -> String { panic!("no key") });
    let error = invoke(&lab, &service, file("sns")).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Panic);
    assert!(error.to_string().contains("no key"), "{error}");
}

#[tokio::test]
async fn an_event_whose_commit_got_no_reply_is_done_once() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    lab.wire.next(COMMIT, Fault::LostReply);
    assert_eq!(invoke(&lab, &service, file("sns")).await.unwrap(), "p-1");
    assert_eq!(lab.wire.unused_faults(), 0);
    assert_eq!(invoke(&lab, &service, file("sns")).await.unwrap(), "p-1");
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn an_event_whose_fate_is_unknown_fails_and_the_retry_finds_out() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    // The commit is applied, and nothing answers from then on.
    lab.wire.next(COMMIT, Fault::LostReply);
    for operation in [COMMIT, lab.settles()] {
        lab.wire.always(operation, Fault::Reset);
    }
    let error = invoke(&lab, &service, file("sns")).await.unwrap_err();
    assert!(error.is_unknown(), "{error}");
    lab.wire.heal();
    assert_eq!(invoke(&lab, &service, file("sns")).await.unwrap(), "p-1");
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_new_event_takes_as_many_requests_as_a_message() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    invoke(&lab, &service, file("sns")).await.unwrap();
    let expected = lab.steps(&[Step::Claim, Step::Commit]);
    assert_eq!(lab.wire.take_operations(), expected);
    invoke(&lab, &service, file("sns")).await.unwrap();
    assert_eq!(lab.wire.take_operations(), [lab.takes_the_key()]);
}

/// A bank that stops before it returns its writes.
fn held(tables: &Tables, hold: &Hold) -> impl Handler<Payment, Event> + use<> {
    let (tables, hold) = (tables.clone(), hold.clone());
    move |message: Message<Payment, Event>| {
        let transaction = pay(&tables, &message.body).returning(message.body.id);
        let hold = hold.clone();
        async move {
            hold.here().await;
            Ok::<Transaction<String>, HandlerError>(transaction)
        }
    }
}

#[tokio::test]
async fn an_event_that_another_invocation_works_on_comes_again_later() {
    let lab = Lab::claiming_first().await;
    let hold = Hold::default();
    let slow = lab.idempotency().event(held(&lab.tables, &hold));
    let quick = lab.idempotency().event(bank(&lab.tables));
    let second = async {
        hold.reached().await;
        let error = invoke(&lab, &quick, file("sns")).await.unwrap_err();
        assert!(error.is_in_progress(), "{error}");
        assert!(error.to_string().contains("another invocation"), "{error}");
        hold.let_go();
    };
    let (first, ()) = tokio::join!(invoke(&lab, &slow, file("sns")), second);
    assert_eq!(first.unwrap(), "p-1");
    assert_eq!(invoke(&lab, &quick, file("sns")).await.unwrap(), "p-1");
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn of_two_invocations_that_claim_at_the_commit_one_pays() {
    let lab = Lab::claiming_at_commit().await;
    let hold = Hold::default();
    let slow = lab.idempotency().event(held(&lab.tables, &hold));
    let quick = lab.idempotency().event(bank(&lab.tables));
    let second = async {
        hold.reached().await;
        assert_eq!(invoke(&lab, &quick, file("sns")).await.unwrap(), "p-1");
        hold.let_go();
    };
    let (first, ()) = tokio::join!(invoke(&lab, &slow, file("sns")), second);
    assert_eq!(first.unwrap(), "p-1");
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn of_several_records_only_the_undone_one_runs_again() {
    let lab = Lab::new().await;
    let service = lab.idempotency().event(bank(&lab.tables));
    let mut broken = notification("m-2", "p-2");
    broken["Sns"]["Message"] = "{}".into();
    let records = |second| {
        let (first, third) = (notification("m-1", "p-1"), notification("m-3", "p-3"));
        json!({ "Records": [first, second, third] })
    };
    let error = invoke(&lab, &service, records(broken)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Decode);
    assert!(error.to_string().contains("1 of the 3 records"), "{error}");
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 completed", "m-2 failed decode", "m-3 completed"]
    );
    let response = invoke(&lab, &service, records(notification("m-2", "p-2"))).await;
    assert_eq!(response.unwrap(), json!(["p-1", "p-2", "p-3"]));
    assert_eq!(
        lab.take_outcomes(),
        ["m-1 duplicate", "m-2 completed", "m-3 duplicate"]
    );
    assert_eq!(lab.balance("a").await, 30);
}

#[tokio::test]
async fn nothing_starts_when_no_time_is_left() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .event(bank(&lab.tables))
        .key_by(|payment| payment.id.clone());
    let event = serde_json::from_str(&payment("p-1").to_string()).unwrap();
    let now = lambda_idempotency::Clock::now(&lab.clock);
    let context = crate::support::context(now);
    let error = service.process(event, &context).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Deadline);
    assert_eq!(lab.take_report().outcome, Outcome::Unprocessed);
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[tokio::test]
async fn a_claim_that_would_outlast_the_retries_is_warned_of_once() {
    for (seconds, warnings) in [(150, 0), (151, 1)] {
        let lab = Lab::claiming_first().await;
        let logs = crate::support::Logs::listen();
        let builder = lab
            .builder()
            .min_lease(std::time::Duration::from_secs(seconds));
        let service = builder.build().unwrap().event(super::bank(&lab.tables));
        for id in ["1", "2"] {
            let event = serde_json::json!({ "Records": [super::notification(id, id)] });
            invoke(&lab, &service, event).await.unwrap();
        }
        assert_eq!(logs.text().matches("can outlast").count(), warnings);
    }
}

#[tokio::test]
async fn a_long_claim_is_warned_of_in_the_pipe_of_a_stream() {
    for (name, warnings) in [("pipe-from-sqs", 0), ("pipe-from-kinesis", 1)] {
        let lab = Lab::claiming_first().await;
        let logs = crate::support::Logs::listen();
        let builder = lab.builder().min_lease(std::time::Duration::from_mins(15));
        let handler = async |_: lambda_idempotency::Message<
            serde_json::Value,
            lambda_idempotency::Event,
        >| Ok(());
        let service = builder.build().unwrap().event(handler).pipe();
        invoke(&lab, &service, super::file(name)).await.unwrap();
        assert_eq!(logs.text().matches("a pipe's retries").count(), warnings);
    }
}
