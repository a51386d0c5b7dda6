//! The level of a message's log line says whether a person has to act (docs/logs.md).

use std::time::Duration;

use lambda_idempotency::{HandlerError, Message, Outcome, Reason, Transaction};
use tracing::Level;

use crate::support::{Bank, Fault, Lab, Logs, Payment, Record, batch};

/// Fails in the way that the text names.
fn fail(how: &str) -> Result<Transaction<String>, HandlerError> {
    assert_ne!(how, "panic");
    match how {
        "temporary" => Err("the bank is closed".into()),
        "permanent" => Err(HandlerError::permanent("there is no such account")),
        _ => Ok(Transaction::new().returning(String::new())),
    }
}

#[tokio::test]
async fn a_failure_is_a_warning_if_a_retry_may_fix_it_and_otherwise_an_error() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let service = idempotency.sqs(async |message: Message<String>| fail(&message.body));
    for (how, level) in [
        ("not at all", Level::INFO),
        ("temporary", Level::WARN),
        ("permanent", Level::ERROR),
        ("panic", Level::ERROR),
    ] {
        let logs = Logs::listen();
        let message = Record::new(how, format!("{how:?}"));
        lab.failures(&service, batch([message])).await;
        let _ = lab.run_under(&idempotency, how, async || fail(how)).await;
        assert_eq!(logs.levels(), [level; 2], "{}", logs.text());
    }
    let logs = Logs::listen();
    let undecodable = batch([Record::new("m-1", "{")]);
    assert_eq!(lab.failures(&service, undecodable).await, ["m-1"]);
    assert_eq!(logs.levels(), [Level::ERROR]);
}

/// Asserts that the last line is the only one about messages that were not started, with these
/// counts, and that the reports agree.
#[track_caller]
fn assert_not_started(lab: &Lab, logs: &Logs, reason: Reason, count: usize) {
    let reports = lab.take_reports().into_iter();
    let unprocessed = reports.filter(|report| report.outcome == Outcome::Unprocessed);
    let reasons = Vec::from_iter(unprocessed.map(|report| report.reason));
    assert_eq!(reasons, vec![Some(reason); count]);
    let [deadline, store, group] = [Reason::Deadline, Reason::Store, Reason::Group]
        .map(|other| if other == reason { count } else { 0 });
    let text = logs.text();
    let lines = Vec::from_iter(text.lines().filter(|line| line.contains("unprocessed")));
    let counts = format!("messages={count} deadline={deadline} store={store} group={group}");
    assert!(
        matches!(lines[..], [line] if line.contains(&counts)),
        "{text}"
    );
    assert_eq!(logs.levels().last(), Some(&Level::WARN));
}

#[tokio::test]
async fn messages_that_were_not_started_share_one_warning_that_counts_them_by_reason() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let payments = |count| (0..count).map(|n| Record::payment(&format!("m-{n}"), &n.to_string()));

    let logs = Logs::listen();
    let group = std::iter::once(Record::new("bad", "{")).chain(payments(2));
    let group = batch(group.map(|record| record.in_group("g")));
    assert_eq!(lab.failures(&service, group).await.len(), 3);
    assert_not_started(&lab, &logs, Reason::Group, 2);
    drop(logs);

    let logs = Logs::listen();
    let clock = lab.clock.clone();
    let slow = lab.idempotency().sqs(move |_: Message<Payment>| {
        clock.advance(Duration::from_millis(29_950));
        async { Ok(()) }
    });
    let slow = slow.concurrency(1);
    lab.failures(&slow, batch(payments(4))).await;
    assert_not_started(&lab, &logs, Reason::Deadline, 3);
    drop(logs);

    let logs = Logs::listen();
    lab.store_fails(&Fault::code("AccessDeniedException"));
    assert_eq!(lab.failures(&service, batch(payments(30))).await.len(), 30);
    let failed = logs.text().matches("message failed").count();
    assert!(failed < 30);
    assert_not_started(&lab, &logs, Reason::Store, 30 - failed);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn the_mistake_of_an_http_client_is_a_warning_and_a_failure_of_the_server_an_error() {
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .http(async |request: HttpRequest<String>| {
            let _ = fail(&request.body)?;
            Ok(Transaction::new().returning(Reply::new(http::StatusCode::OK, "paid")))
        });
    let service = service.scope(Scope::anonymous());
    let post = async |key: Option<&str>, body: &str| {
        let (logs, mut request) = (Logs::listen(), http::Request::post("/payments"));
        if let Some(key) = key {
            request = request.header("idempotency-key", key);
        }
        let response = service
            .process(request.body(body.to_owned()).unwrap())
            .await;
        (response.status().as_u16(), logs.levels())
    };
    for (key, body, status, level) in [
        (Some("a"), r#""first""#, 200, Level::INFO),
        (Some("a"), r#""second""#, 422, Level::WARN),
        (None, r#""first""#, 400, Level::WARN),
        (Some(&*"k".repeat(5000)), r#""first""#, 400, Level::WARN),
        (Some("b"), "{", 400, Level::WARN),
        (Some("c"), r#""panic""#, 500, Level::ERROR),
    ] {
        assert_eq!(post(key, body).await, (status, vec![level]), "{body}");
    }
    lab.store_fails(&Fault::code("AccessDeniedException"));
    let (status, levels) = post(Some("d"), r#""first""#).await;
    assert!(status >= 500);
    assert_eq!(levels.last(), Some(&Level::ERROR));
}
