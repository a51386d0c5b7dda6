//! Stored results, and what a duplicate gets of them.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::store::ResultFormat;
use lambda_idempotency::{
    Attempt, Claim, Clock as _, Done, ErrorKind, HandlerError, Key, Message, Transaction,
};
use serde_json::{Value, json};

use crate::support::{CALL, COMMIT, Fault, KEY, Lab, Record, batch, called, number, text};

#[tokio::test]
async fn a_result_of_another_type_is_distinguished_from_unfinished_work() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    lab.pay(&idempotency).await.unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().returning(7_u64));
    let error = idempotency.run(KEY, &(), deadline, work).await.unwrap_err();
    assert!(
        error.is_unreadable_result() && error.kind() != ErrorKind::Store,
        "{error:?}"
    );
    assert!(!format!("{error:?}").contains("paid"), "{error:?}");
}

#[tokio::test]
async fn a_stored_list_never_fills_a_struct() {
    #[derive(Debug, serde::Serialize, serde::Deserialize)]
    struct Receipt {
        id: String,
        account: String,
    }
    let lab = Lab::new().await;
    let stored = [
        ("status", text("COMPLETED")),
        ("data", text(r#"["a", "r"]"#)),
    ];
    lab.put_record(CALL, &stored).await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let receipt = Receipt {
        id: "r".to_owned(),
        account: "a".to_owned(),
    };
    let work = async |_| Ok(Transaction::new().returning(receipt));
    let called = lab.idempotency().run(KEY, &(), deadline, work).await;
    assert!(called.unwrap_err().is_unreadable_result());
}

#[tokio::test]
async fn a_missing_stored_result_is_none_except_for_unit_types() {
    let lab = Lab::new().await;
    lab.put_record(CALL, &[("status", text("COMPLETED"))]).await;
    let idempotency = lab.idempotency();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().returning(Some(json!(1))));
    let done = idempotency.run(KEY, &(), deadline, work).await.unwrap();
    assert_eq!(done, Done::<Option<Value>>::Duplicate(None));
    let done = idempotency
        .run(KEY, &(), deadline, async |_| Ok(()))
        .await
        .unwrap();
    assert_eq!(done, Done::Duplicate(Some(())));
}

#[tokio::test]
async fn a_result_that_a_duplicate_could_not_read_fails_before_anything_is_written() {
    #[derive(Debug, serde::Serialize, serde::Deserialize)]
    struct OneWay {
        #[serde(rename(serialize = "written"))]
        read: u8,
    }
    let lab = Lab::new().await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| {
        Ok(Transaction::new()
            .put(&lab.tables.payments, json!({"id": "p"}))
            .returning(OneWay { read: 1 }))
    };
    let error = lab
        .idempotency()
        .run(KEY, &(), deadline, work)
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Handler, "{error:?}");
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
    assert_eq!(lab.record(CALL).await, None);
}

#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
struct Receipt {
    id: String,
    amounts: Vec<u64>,
    note: Option<String>,
}

fn receipt() -> Receipt {
    Receipt {
        id: "r-1".to_owned(),
        amounts: vec![u64::MAX, 7],
        note: None,
    }
}

#[tokio::test]
async fn a_result_in_types_of_dynamodb_is_returned_to_duplicates() {
    let lab = Lab::new().await;
    let amounts = [number(u64::MAX), number(7)];
    let members = [
        ("id".to_owned(), text("r-1")),
        ("amounts".to_owned(), AttributeValue::L(amounts.to_vec())),
        ("note".to_owned(), AttributeValue::Null(true)),
    ];
    let data = AttributeValue::M(members.into());
    let stored = [("status", text("COMPLETED")), ("data", data)];
    lab.put_record(CALL, &stored).await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().returning(receipt()));
    let done = lab.idempotency().run(KEY, &(), deadline, work).await;
    assert_eq!(done.unwrap(), Done::Duplicate(Some(receipt())));

    for id in ["o-1", "4711", "true"] {
        // A string as Powertools for TypeScript stores it.
        let stored = [("status", text("COMPLETED")), ("data", text(id))];
        lab.put_record(CALL, &stored).await;
        let done = lab.pay(&lab.idempotency()).await.unwrap();
        assert_eq!(done, Done::Duplicate(Some(id.to_owned())));
    }

    // `null` is no text: it stands for a result that was none.
    let none = [("status", text("COMPLETED")), ("data", text("null"))];
    lab.put_record(CALL, &none).await;
    let error = lab.pay(&lab.idempotency()).await.unwrap_err();
    assert!(error.is_unreadable_result(), "{error:?}");
}

#[tokio::test]
async fn sets_and_bytes_of_typescript_are_returned_to_duplicates_as_arrays() {
    let lab = Lab::new().await;
    let data = AttributeValue::L(vec![
        AttributeValue::Ss(vec!["a".into()]),
        AttributeValue::Ns(vec!["7".into()]),
        AttributeValue::Bs(vec![vec![1].into()]),
        AttributeValue::B(vec![0, 255].into()),
    ]);
    let stored = [("status", text("COMPLETED")), ("data", data)];
    lab.put_record(CALL, &stored).await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(Transaction::new().returning(serde_json::Value::Null));
    let done = lab.idempotency().run(KEY, &(), deadline, work).await;
    let arrays = serde_json::json!([["a"], [7], [[1]], [0, 255]]);
    assert_eq!(done.unwrap(), Done::Duplicate(Some(arrays)));
}

#[tokio::test]
async fn a_result_that_is_written_natively_is_returned_as_it_was() {
    let lab = Lab::new().await;
    let store = || lab.store().result_format(ResultFormat::Native);
    let idempotency = lab.builder_on(store()).build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    // The second reply is lost, so that its result is read from the record.
    for (key, operation) in [("a", None), ("b", Some(COMMIT))] {
        if let Some(operation) = operation {
            lab.wire.next(operation, Fault::LostReply);
        }
        let work = async |_| {
            Ok(Transaction::new()
                .put(&lab.tables.payments, json!({"id": key}))
                .returning(receipt()))
        };
        let done = idempotency.run(key, &(), deadline, work).await.unwrap();
        assert_eq!(done, Done::Completed(receipt()));
        let record = lab.record(&called(key)).await.unwrap();
        let data = record["data"].as_m().unwrap();
        assert_eq!(data["amounts"].as_l().unwrap()[0], number(u64::MAX));
        let done = idempotency.run(key, &(), deadline, work).await.unwrap();
        assert_eq!(done, Done::Duplicate(Some(receipt())));
    }
    for id in ["o-1", "4711", "4711\n", "null", "{}", "\"o-1\"", ""] {
        let work = async |_| Ok(Transaction::new().returning(id.to_owned()));
        let key = format!("text {id}");
        let done = idempotency.run(&key, &(), deadline, work).await.unwrap();
        assert_eq!(done, Done::Completed(id.to_owned()));
        let done = idempotency.run(&key, &(), deadline, work).await.unwrap();
        assert_eq!(done, Done::Duplicate(Some(id.to_owned())));
    }
}

#[tokio::test]
async fn a_pair_of_text_and_flag_is_not_the_mark_of_a_parked_record() {
    let lab = Lab::new().await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let pair = ("receipt".to_owned(), false);
    for _ in 0..2 {
        let work = async |_| Ok(Transaction::new().returning(pair.clone()));
        let called = lab.idempotency().run(KEY, &(), deadline, work).await;
        assert_eq!(called.unwrap().into_result().as_ref(), Some(&pair));
    }
}

// Reported in: py#8090
#[tokio::test]
async fn results_that_look_like_nothing_come_back_as_they_are() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    for (at, value) in [
        json!({}),
        json!([]),
        json!(0),
        json!(false),
        json!(""),
        Value::Null,
    ]
    .into_iter()
    .enumerate()
    {
        let id = format!("m-{at}");
        let result = value.clone();
        let service = idempotency.sqs(move |_: Message<Value>| {
            let result = result.clone();
            async { Ok::<_, HandlerError>(Transaction::new().returning(result)) }
        });
        for _ in 0..2 {
            lab.process(&service, batch([Record::new(&id, "{}")]))
                .await
                .unwrap();
            assert_eq!(lab.take_report().result, Some(value.to_string()));
        }
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let returning = |value: Value| {
            idempotency.run(&id, &(), deadline, async move |_| {
                Ok(Transaction::new().returning(value))
            })
        };
        let first = returning(value.clone()).await;
        assert_eq!(first.unwrap(), Done::Completed(value.clone()));
        let again = returning(json!("another")).await;
        assert_eq!(again.unwrap(), Done::Duplicate(Some(value)));
        lab.take_reports();
    }
}

// Reported in: py#5150
#[tokio::test]
async fn every_replay_is_reported_even_without_a_result() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(|_: Message<Value>| async { Ok::<(), HandlerError>(()) });
    for _ in 0..3 {
        lab.process(&service, batch([Record::new("m-1", "{}")]))
            .await
            .unwrap();
    }
    let reports = lab.take_reports();
    let told: Vec<_> = reports
        .iter()
        .map(|report| (report.outcome.as_str(), report.result.as_deref()))
        .collect();
    assert_eq!(
        told,
        [
            ("completed", None),
            ("duplicate", None),
            ("duplicate", None)
        ]
    );
    // `()` stores nothing; `null` would store a value.
    assert!(!lab.record("m-1").await.unwrap().contains_key("data"));
}

#[tokio::test]
async fn a_result_just_below_the_limit_is_stored_and_replayed() {
    let lab = Lab::new().await;
    let result = "x".repeat(400_000);
    let service = {
        let result = result.clone();
        lab.idempotency().sqs(move |_: Message<Value>| {
            let transaction = Transaction::new().returning(result.clone());
            async { Ok::<_, HandlerError>(transaction) }
        })
    };
    for outcome in ["completed", "duplicate"] {
        lab.process(&service, batch([Record::new("m-1", "{}")]))
            .await
            .unwrap();
        let report = lab.take_report();
        assert_eq!(report.outcome.as_str(), outcome);
        assert_eq!(report.result.unwrap(), format!("{result:?}"));
    }
}

// Reported in: ts#2309
#[tokio::test]
async fn a_duplicate_in_the_same_process_replays_and_is_not_in_progress() {
    let lab = Lab::new().await;
    let (client, table) = (lab.direct.clone(), lab.tables.accounts.clone());
    let service = lab
        .idempotency()
        .sqs(move |_: Message<Value>| {
            let (client, table) = (client.clone(), table.clone());
            async move {
                // Long enough for an answer to another claim of the batch, if one was sent.
                for _ in 0..3 {
                    client.scan().table_name(&table).send().await?;
                }
                Ok(Transaction::new().returning(7))
            }
        })
        .key(Key::body("/id").unwrap());
    let same = |id: &str| Record::new(id, json!({ "id": "p-1" }));
    // Concurrently in one batch, in the next batch, and by another path to the same store.
    lab.process(&service, batch([same("m-1"), same("m-2")]))
        .await
        .unwrap();
    lab.process(&service, batch([same("m-3")])).await.unwrap();
    let told = lab.take_reports();
    let outcomes: Vec<_> = told.iter().map(|told| told.outcome.as_str()).collect();
    assert_eq!(outcomes, ["completed", "duplicate", "duplicate"]);
    assert!(told.iter().all(|told| told.result.as_deref() == Some("7")));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let idempotency = lab.idempotency();
    for (result, done) in [(7, Done::Completed(7)), (8, Done::Duplicate(Some(7)))] {
        let call = idempotency.run("p-1", &(), deadline, async |_| {
            Ok(Transaction::new().returning(result))
        });
        assert_eq!(call.await.unwrap(), done);
    }
}

#[tokio::test]
async fn a_native_string_that_looks_like_a_number_keeps_its_type() {
    let lab = Lab::new().await;
    let store = lab.store().result_format(ResultFormat::Native);
    let native = lab.builder_on(store).build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for (key, result, stored) in [
        ("a", json!("4711"), text("4711")),
        ("b", json!("true"), text("true")),
        ("c", json!(4711), number(4711)),
    ] {
        let work = async |_| Ok(Transaction::new().returning(result.clone()));
        native.run(key, &(), deadline, work).await.unwrap();
        // TypeScript returns this attribute as it is.
        assert_eq!(lab.record(&called(key)).await.unwrap()["data"], stored);
        let again = lab.idempotency().run(key, &(), deadline, work).await;
        assert_eq!(again.unwrap(), Done::Duplicate(Some(result)));
    }
}

#[tokio::test]
async fn a_native_result_is_read_although_its_content_comes_before_its_tag() {
    #[derive(Clone, Debug, PartialEq, serde::Deserialize, serde::Serialize)]
    #[serde(tag = "type", content = "data")]
    enum Receipt {
        Lines(std::collections::BTreeMap<u32, String>),
    }
    let lab = Lab::new().await;
    let store = lab.store().result_format(ResultFormat::Native);
    let idempotency = lab.builder_on(store).build().unwrap();
    let receipt = vec![Receipt::Lines([(1, "a".to_owned())].into())];
    let deadline = lab.clock.now() + std::time::Duration::from_secs(30);
    for _ in 0..2 {
        let work = async |_| Ok(Transaction::new().returning(receipt.clone()));
        let done = idempotency.run("k", &(), deadline, work).await.unwrap();
        assert_eq!(done.into_result().as_ref(), Some(&receipt));
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn results_of_steps_stay_unless_a_native_result_needs_their_room() {
    let lab = Lab::new().await;
    let store = lab.store().result_format(ResultFormat::Native);
    let idempotency = lab.builder_on(store).claim(Claim::First).strict_steps();
    let idempotency = idempotency.build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    // Both have 240 KB as JSON, and the list has 360 KB in DynamoDB's types.
    for (key, result, has_room) in [
        ("text", json!("1".repeat(240_000)), true),
        ("list", json!(vec![1; 120_000]), false),
    ] {
        let work = async |attempt: Attempt| {
            let render = async |_| Ok::<_, HandlerError>("x".repeat(60_000));
            attempt.step("render", render).await?;
            Ok(Transaction::new().returning(result))
        };
        idempotency.run(key, &(), deadline, work).await.unwrap();
        let record = lab.record(&called(key)).await.unwrap();
        let steps = record.get("steps").and_then(|steps| steps.as_m().ok());
        assert_eq!(steps.is_some_and(|steps| !steps.is_empty()), has_room);
    }
}
