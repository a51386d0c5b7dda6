//! A `run` under a downstream key needs a chosen key for its message, because a redrive by SQS changes its id.

use lambda_idempotency::{Attempt, Claim, HandlerError, Idempotency, Key, Message, Transaction};
use serde_json::Value;

use crate::support::{Lab, Tables, one_payment, pay};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Use {
    AsKeyOfRun,
    InKeyOfNestedRun,
    /// The handler ignores the error of its `run`.
    Carelessly,
    ForCall,
    OfRunsOwnAttempt,
}

const REFUSED: [Use; 3] = [Use::AsKeyOfRun, Use::InKeyOfNestedRun, Use::Carelessly];

/// Pays 10 in a `run`.
async fn handle(
    (idempotency, tables): (Idempotency, Tables),
    attempt: Attempt,
    how: Use,
) -> Result<(), HandlerError> {
    let (key, deadline) = (attempt.downstream_key("part-1"), attempt.deadline());
    let pay_under = async |key: String| {
        let payment = serde_json::from_str(r#"{"id": "p", "account": "a", "amount": 10}"#)?;
        let work = async |_| Ok(pay(&tables, &payment));
        idempotency.run(key, &(), deadline, work).await?;
        Ok::<_, HandlerError>(Transaction::new())
    };
    match how {
        Use::AsKeyOfRun => drop(pay_under(key).await?),
        Use::Carelessly => drop(pay_under(key).await),
        Use::ForCall => drop(pay_under("p".to_owned()).await?),
        Use::InKeyOfNestedRun | Use::OfRunsOwnAttempt => {
            let work = |inner: Attempt| match how {
                Use::InKeyOfNestedRun => pay_under(format!("ü/{key}/1")),
                _ => pay_under(inner.downstream_key("part-1")),
            };
            idempotency.run("outer", &(), deadline, work).await?;
        }
    }
    Ok(())
}

fn handler<S: lambda_idempotency::Source>(
    lab: &Lab,
    how: Use,
) -> impl lambda_idempotency::Handler<Value, S> + use<S> {
    let parts = (lab.idempotency(), lab.tables.clone());
    move |message: Message<Value, S>| handle(parts.clone(), message.attempt().clone(), how)
}

#[track_caller]
fn assert_advised(lab: &Lab, key: &str) {
    let error = lab.take_reports().pop().unwrap().error.unwrap();
    for part in [key, "redrive only with the crate's command"] {
        assert_eq!(error.matches(part).count(), 1, "{error}");
    }
}

#[tokio::test]
async fn the_run_is_refused_until_the_key_is_chosen() {
    for how in REFUSED {
        let lab = Lab::new().await;
        let service = lab.idempotency().sqs(handler(&lab, how));
        assert_eq!(lab.failures(&service, one_payment()).await, ["m-1"]);
        assert_advised(&lab, "`Key::message_id()`");
        assert_eq!((lab.balance("a").await, lab.records().await), (0, 0));

        let service = service.key(Key::message_id());
        assert!(lab.failures(&service, one_payment()).await.is_empty());
        assert_eq!(lab.balance("a").await, 10, "{how:?}");
    }
}

#[tokio::test]
async fn no_other_handler_fails() {
    for (how, is_by_version) in [
        (Use::ForCall, false),
        (Use::OfRunsOwnAttempt, false),
        (Use::AsKeyOfRun, true),
    ] {
        let lab = Lab::new().await;
        let idempotency = match is_by_version {
            true => lab.builder().claim(Claim::ByVersion).build().unwrap(),
            false => lab.idempotency(),
        };
        let service = idempotency.sqs(handler(&lab, how));
        assert!(lab.failures(&service, one_payment()).await.is_empty());
        assert_eq!(lab.balance("a").await, 10, "{how:?}");
    }
}

#[cfg(feature = "event")]
#[tokio::test]
async fn of_all_events_only_a_pipe_from_sqs_needs_a_chosen_key() {
    use lambda_idempotency::EventKey;

    use crate::events::{file, invoke};

    let lab = Lab::new().await;
    let service = lab.idempotency().event(handler(&lab, Use::AsKeyOfRun));
    let pipe = service.clone().pipe();
    invoke(&lab, &pipe, file("pipe-from-sqs")).await.unwrap();
    assert_advised(&lab, "`EventKey::message_id()`");
    assert_eq!(lab.balance("a").await, 0);

    for (service, event) in [
        (pipe.clone().key(EventKey::message_id()), "pipe-from-sqs"),
        (pipe, "pipe-from-kinesis"),
        (service, "event-bridge"),
    ] {
        invoke(&lab, &service, file(event)).await.unwrap();
        assert_eq!(lab.take_reports().pop().unwrap().error, None, "{event}");
    }
}
