//! What needs a record is refused before anything is written (V1, V2).

use aws_sdk_dynamodb::types::ConditionCheck;
use lambda_idempotency::{Error, ErrorKind, HandlerError, IdempotencyBuilder};

use super::*;

fn check(version: u32) -> Transaction {
    let check = ConditionCheck::builder()
        .table_name(ITEMS)
        .key("id", text("copy"))
        .condition_expression(OLDER)
        .expression_attribute_values(":version", number(version.into()));
    Transaction::new().write(Write::from(check.build().unwrap()).stale_if_condition_fails())
}

async fn assert_fails_without_request(lab: &Sandbox, service: SqsService<u32>, advice: &str) {
    let delivered = lab.deliver(&service, [&sqs::json(&1)]).await;
    delivered.assert_all(Outcome::Failed);
    let report = &delivered.reports()[0];
    assert_eq!(report.reason, Some(Reason::Commit));
    assert!(
        report.error.as_ref().unwrap().contains(advice),
        "{report:?}"
    );
    assert_eq!(delivered.requests(), []);
}

#[track_caller]
fn assert_misconfigured<T>(result: Result<T, Error>, advice: &str) {
    let error = result.map(drop).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains(advice), "{error}");
}

async fn never<S>(_: S) -> Result<(), HandlerError> {
    unreachable!("the handler has run")
}

#[tokio::test]
async fn a_transaction_that_could_take_effect_twice_fails() {
    let refused: [(Handle, &str); 7] = [
        (|_| Transaction::new().write(count()), "no version guard"),
        (
            |_| Transaction::new().write(count().stale_if_condition_fails()),
            "but no condition",
        ),
        (check, "Guard a put or an update"),
        (
            |version| check(version).write(count()),
            "Guard a put or an update",
        ),
        (
            |version| delete(version).write(count()),
            "Guard a put or an update",
        ),
        (
            |version| put(version).or_else(put(version + 1)),
            "Remove `or_else`",
        ),
        (
            |version| put(version).if_stale(Transaction::new().write(count())),
            "Remove `if_stale`",
        ),
    ];
    let lab = start().await;
    for (handle, advice) in refused {
        assert_fails_without_request(&lab, service(&lab, handle), advice).await;
    }
}

#[tokio::test]
async fn a_result_fails() {
    let lab = start().await;
    let service =
        idempotency(&lab).sqs(async |message: Message<u32>| Ok(put(message.body).returning(7)));
    assert_fails_without_request(&lab, service, "Remove `returning`").await;
}

#[tokio::test]
async fn build_refuses_steps_and_records_without_a_table() {
    let lab = start().await;
    let with_steps = lab.idempotency().claim(Claim::ByVersion).strict_steps();
    assert_misconfigured(with_steps.build(), "Remove `.claim(Claim::ByVersion)`");

    let aws =
        aws_config::SdkConfig::builder().behavior_version(aws_config::BehaviorVersion::latest());
    let aws = aws.region(aws_config::Region::new("eu-west-1")).build();
    let without_table = || IdempotencyBuilder::without_table(&aws).consumer("catalog");
    without_table().build().unwrap();
    assert_misconfigured(
        without_table().claim(Claim::AtCommit).build(),
        "needs an idempotency table",
    );
}

#[tokio::test]
async fn a_fingerprint_and_a_call_of_run_fail_before_the_handler() {
    let lab = start().await;
    let context = context(&lab);
    let service = idempotency(&lab)
        .sqs(never::<Message<u32>>)
        .fingerprint_body();
    let batch = sqs::batch([sqs::json(&1).record(1)]);
    assert_misconfigured(
        service.process(batch, &context).await,
        "a fingerprint needs",
    );

    let called = idempotency(&lab)
        .run("key", &(), context.deadline(), never)
        .await;
    assert_misconfigured(called, "`Idempotency::run` needs");
    assert_eq!(lab.wire().count(), 0);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn an_http_request_fails_before_the_handler() {
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let (lab, logs) = (start().await, crate::support::Logs::listen());
    let handler =
        async |_: HttpRequest<u32>| Ok(put(1).returning(Reply::new(http::StatusCode::OK, "")));
    let service = idempotency(&lab).http(handler).scope(Scope::anonymous());
    let request =
        http::Request::post("/").header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324");
    let response = service.process(request.body("1".to_owned()).unwrap()).await;
    assert_eq!(response.status(), 500);
    assert!(
        logs.text().contains("`Idempotency::http` needs"),
        "{}",
        logs.text()
    );
    assert_eq!(lab.wire().count(), 0);
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn parking_fails_before_the_handler() {
    use lambda_idempotency::stream::{KinesisRecord, StreamEvent};

    let lab = start().await;
    let mut stream = lambda_idempotency_testing::Stream::kinesis("changes", lab.clock());
    stream.put("copy", &1);
    let event = stream.next_batch().unwrap().event().to_string();
    let event: StreamEvent = serde_json::from_str(&event).unwrap();
    let service = idempotency(&lab)
        .kinesis(never::<Message<u32, KinesisRecord>>)
        .park_permanent(ITEMS);
    let context = context(&lab);
    assert_misconfigured(
        service.process(event, &context).await,
        "`park_permanent` needs",
    );
}
