//! A look at messages without running them.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{ErrorKind, Forecast, HandlerError, Key, Message, MissingKey, Preview};
use serde_json::Value;

use crate::support::{Fault, Lab, Record, batch, number, text};

async fn never_runs(_: Message<Value>) -> Result<(), HandlerError> {
    panic!("a preview ran the handler")
}

async fn preview(lab: &Lab, records: &[Record]) -> Vec<Preview> {
    let service = lab.idempotency().sqs(never_runs);
    let service = service.key(Key::body("/id").unwrap()).fingerprint_body();
    service.preview(batch(records)).await.unwrap()
}

#[tokio::test]
async fn a_preview_says_what_a_delivery_would_do_and_changes_nothing() {
    let lab = Lab::claiming_first().await;
    let service = lab.idempotency().sqs(async |_: Message<Value>| Ok(()));
    let service = service.key(Key::body("/id").unwrap()).fingerprint_body();
    let done = Record::payment("m-1", "done");
    lab.process(&service, batch(std::slice::from_ref(&done)))
        .await
        .unwrap();
    lab.wire.take_operations();

    let new = Record::payment("m-2", "new");
    let changed = Record::new("m-3", r#"{"id": "done", "amount": 11}"#);
    let without_key = Record::new("m-4", "{}");
    let previews = preview(&lab, &[done, new, changed, without_key]).await;
    assert_eq!(lab.wire.take_operations(), ["GetItem"; 3]);
    assert!(matches!(previews[0].forecast, Forecast::Duplicate));
    assert_eq!(previews[0].record_id.as_deref(), Some("tests#done"));
    assert!(matches!(previews[1].forecast, Forecast::Run));
    let kind = |preview: &Preview| match &preview.forecast {
        Forecast::Fail(error) => error.kind(),
        other => panic!("{other:?}"),
    };
    assert_eq!(kind(&previews[2]), ErrorKind::PayloadMismatch);
    assert_eq!(kind(&previews[3]), ErrorKind::MissingKey);
    assert_eq!(lab.count(&lab.tables.records).await, 1);
}

#[tokio::test]
async fn a_key_is_in_progress_until_its_lease_ends() {
    let lab = Lab::claiming_first().await;
    // The commit is lost, and so is the release: the claim stays.
    let service = lab
        .idempotency()
        .sqs(async |_: Message<Value>| Err::<(), _>(HandlerError::from("not now")));
    lab.wire.always("DeleteItem", Fault::Refused);
    let record = Record::payment("m-1", "k");
    let service = service.key(Key::body("/id").unwrap());
    lab.process(&service, batch(std::slice::from_ref(&record)))
        .await
        .unwrap();

    let until = match preview(&lab, std::slice::from_ref(&record)).await[0].forecast {
        Forecast::InProgress(Some(until)) => until,
        ref other => panic!("{other:?}"),
    };
    assert!(until > lambda_idempotency::Clock::now(&lab.clock));
    lab.clock.advance(Duration::from_hours(1));
    let later = preview(&lab, &[record]).await;
    assert!(matches!(later[0].forecast, Forecast::Run));
}

#[tokio::test]
async fn skipped_and_unprotected_messages_need_no_record() {
    let lab = Lab::claiming_first().await;
    let service = lab.idempotency().sqs(never_runs);
    let service = service
        .key(Key::body("/id").unwrap())
        .missing_key(MissingKey::RunUnprotected)
        .skip_if(|delivery| delivery.body().contains("TestEvent"));
    let records = [
        Record::new("m-1", r#""TestEvent""#),
        Record::new("m-2", "{}"),
    ];
    let previews = service.preview(batch(&records)).await.unwrap();
    assert!(matches!(previews[0].forecast, Forecast::Skip));
    assert!(matches!(previews[1].forecast, Forecast::Run));
    assert_eq!(lab.wire.take_operations(), [""; 0]);
}

#[tokio::test]
async fn a_store_that_cannot_be_read_is_an_error_and_not_a_forecast() {
    let lab = Lab::claiming_first().await;
    lab.wire.always("GetItem", Fault::Refused);
    let service = lab.idempotency().sqs(never_runs);
    let error = service
        .preview(batch(&[Record::payment("m-1", "k")]))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
}

/// Returns the forecast for a message whose abandoned record holds the result of a step.
async fn after_a_step(lab: &Lab, with_steps: bool) -> Forecast {
    let steps = [("charge".to_owned(), text("1"))];
    let abandoned = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
        ("expiration", number(lab.clock.seconds() + 60)),
        ("claim_origin", text("o")),
        ("steps", AttributeValue::M(steps.into())),
    ];
    lab.put_record("k", &abandoned).await;
    let builder = match with_steps {
        true => lab.builder().strict_steps(),
        false => lab.builder(),
    };
    let service = builder.build().unwrap().sqs(never_runs);
    let service = service.key(Key::body("/id").unwrap());
    let messages = batch([Record::payment("m-1", "k")]);
    service.preview(messages).await.unwrap().remove(0).forecast
}

#[tokio::test]
async fn an_abandoned_key_without_results_is_taken_by_another_payload() {
    let lab = Lab::claiming_first().await;
    let abandoned = [
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
        ("expiration", number(lab.clock.seconds() + 60)),
        ("validation", text("1:body:another")),
    ];
    lab.put_record("k", &abandoned).await;
    for builder in [lab.builder(), lab.builder().strict_steps()] {
        let service = builder.build().unwrap().sqs(never_runs);
        let service = service.key(Key::body("/id").unwrap()).fingerprint_body();
        let messages = batch([Record::payment("m-1", "k")]);
        let forecast = service.preview(messages).await.unwrap().remove(0).forecast;
        assert!(matches!(forecast, Forecast::Run), "{forecast:?}");
    }
}

#[tokio::test]
async fn only_a_service_with_steps_would_continue_with_their_results() {
    let lab = Lab::claiming_first().await;
    assert!(matches!(after_a_step(&lab, true).await, Forecast::Run));
    match after_a_step(&lab, false).await {
        Forecast::Fail(error) => assert!(error.to_string().contains("results of steps")),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_key_function_that_panics_fails_the_preview_of_its_own_message() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(never_runs);
    let service = service.key_by(|body| body.as_u64().unwrap().to_string());
    let messages = batch([Record::new("m-1", "null"), Record::new("m-2", 1)]);
    let previews = service.preview(messages).await.unwrap();
    assert!(
        matches!(&previews[0].forecast, Forecast::Fail(error) if error.kind() == ErrorKind::Panic)
    );
    assert!(matches!(previews[1].forecast, Forecast::Run));
}

#[tokio::test]
async fn labels_are_not_counted_as_results_of_steps() {
    let lab = Lab::claiming_first().await;
    let entries = [("charge", "1"), ("%label#ended#t", r#"{"mail":"open"}"#)];
    crate::steps::faults::put_abandoned(&lab, &entries, &[]).await;
    let service = lab
        .builder()
        .strict_steps()
        .build()
        .unwrap()
        .sqs(never_runs)
        .key(Key::message_id());
    let previews = service.preview(crate::steps::faults::one()).await.unwrap();
    assert_eq!(previews[0].steps, 1);
}

#[tokio::test]
async fn only_a_record_that_is_unfinished_and_has_not_expired_is_begun_with_another_payload() {
    let lab = Lab::claiming_first().await;
    let service =
        lab.idempotency().sqs(
            async |message: Message<Value>| match message.body["id"] == "done" {
                true => Ok(()),
                false => Err(HandlerError::from("not now")),
            },
        );
    let service = service.key(Key::body("/id").unwrap()).fingerprint_body();
    // The claim of the failed message stays.
    lab.wire
        .always("DeleteItem", Fault::code("AccessDeniedException"));
    let same = ["done", "open"].map(|id| Record::payment(id, id));
    assert_eq!(lab.failures(&service, batch(&same)).await, ["open"]);

    let other = ["done", "open"].map(|id| Record::new(id, serde_json::json!({ "id": id })));
    let are_begun = async |records| {
        let previews = preview(&lab, records).await.into_iter();
        Vec::from_iter(previews.map(|one| one.is_begun_with_another_payload))
    };
    assert_eq!(are_begun(&same).await, [false, false]);
    assert_eq!(are_begun(&other).await, [false, true]);
    lab.clock.advance(Duration::from_hours(365 * 24));
    assert_eq!(are_begun(&other).await, [false, false]);
}
