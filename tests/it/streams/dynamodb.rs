//! DynamoDB streams: changes of items.

use std::sync::{Arc, Mutex};

use lambda_idempotency::stream::{Change, Changed};
use lambda_idempotency::{Error, ErrorKind, HandlerError, Transaction, Update};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::{example, idempotency};
use crate::support::{Lab, number};

#[derive(Debug, Deserialize)]
struct Order {
    customer: String,
    amount: i64,
}

/// Keeps the sum of each customer's orders.
async fn process(lab: &Lab, event: &Value) -> Result<String, Error> {
    let table = lab.tables.accounts.clone();
    let service = idempotency(lab)
        .dynamodb_stream(move |message: Changed<Order>| {
            let table = table.clone();
            async move {
                let (customer, difference) = match message.body {
                    Change::Insert(new) => (new.customer, new.amount),
                    Change::Modify { old, new } => (new.customer, new.amount - old.amount),
                    Change::Remove(old) => (old.customer, -old.amount),
                };
                let total = Update::of(&table)
                    .key("id", customer)
                    .add("total :difference");
                let total = total.value(":difference", difference);
                Ok::<_, HandlerError>(Transaction::new().write(total))
            }
        })
        .partial_responses();
    let response = lab.stream(&service, event).await?;
    Ok(serde_json::to_string(&response).unwrap())
}

async fn total(lab: &Lab, customer: &str) -> aws_sdk_dynamodb::types::AttributeValue {
    let item = lab.item(&lab.tables.accounts, customer).await.unwrap();
    item["total"].clone()
}

#[tokio::test]
async fn each_change_counts_once_with_both_images() {
    let lab = Lab::new().await;
    for _ in 0..2 {
        let response = process(&lab, &example("dynamodb")).await.unwrap();
        assert_eq!(response, r#"{"batchItemFailures":[]}"#);
        assert_eq!(total(&lab, "c-1").await, number(60));
        assert_eq!(total(&lab, "c-2").await, number(0));
    }
    let event = example("dynamodb");
    let event_id = event["Records"][0]["eventID"].as_str().unwrap();
    assert!(lab.record(event_id).await.is_some());
}

#[tokio::test]
async fn a_deletion_by_the_time_to_live_is_told_from_others() {
    let lab = Lab::new().await;
    let table = lab.tables.accounts.clone();
    let service = idempotency(&lab).dynamodb_stream(move |message: Changed<Value>| {
        let expired = matches!(message.body, Change::Remove(_)) && message.source().is_expiry();
        let transaction = match expired {
            true => super::count(&table, message.source().table().unwrap()),
            false => Transaction::new(),
        };
        async move { Ok(transaction) }
    });
    lab.stream(&service, &example("dynamodb")).await.unwrap();
    lab.assert_counted(&["orders"]).await;
    // `GetRecords` has another spelling.
    let fetched = example("dynamodb").to_string();
    let fetched = fetched
        .replace("principalId", "PrincipalId")
        .replace(r#""eventID":""#, r#""eventID":"2"#);
    lab.stream(&service, &fetched.parse().unwrap())
        .await
        .unwrap();
    // If a program deletes the item, the record names no identity.
    let deleted = example("dynamodb").to_string();
    let deleted = deleted
        .replace("userIdentity", "unknownMember")
        .replace(r#""eventID":""#, r#""eventID":"3"#);
    lab.stream(&service, &deleted.parse().unwrap())
        .await
        .unwrap();
    let counted = lab.items(&lab.tables.accounts).await;
    assert!(counted[0].values().any(|value| *value == number(2)));
}

#[tokio::test]
async fn a_missing_image_names_the_view_type_and_holds_up_its_item_only() {
    let lab = Lab::new().await;
    let mut event = example("dynamodb");
    let change = event["Records"][1]["dynamodb"].as_object_mut().unwrap();
    change.remove("OldImage");
    let response = process(&lab, &event).await.unwrap();
    let place = &event["Records"][1]["dynamodb"]["SequenceNumber"];
    let expected = json!({ "batchItemFailures": [{ "itemIdentifier": place }] });
    assert_eq!(response, expected.to_string());
    let reports = lab.take_reports();
    let failed = reports.iter().find_map(|told| told.error.as_deref());
    let failed = failed.unwrap();
    assert!(
        failed.contains("OldImage") && failed.contains("NEW_AND_OLD_IMAGES"),
        "{failed}"
    );
    assert_eq!(total(&lab, "c-1").await, number(40));
    assert_eq!(total(&lab, "c-2").await, number(0));
}

#[tokio::test]
async fn a_change_without_one_of_its_images_is_not_parked_for_another_error() {
    let lab = Lab::new().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let undecodable = idempotency(&lab)
        .dynamodb_stream(async |_: Changed<u8>| Ok(()))
        .park_permanent(&parked);
    let without_fingerprint = undecodable
        .clone()
        .fingerprint_at("/NewImage/none")
        .unwrap();
    for (service, image) in [(undecodable, "NewImage"), (without_fingerprint, "OldImage")] {
        let mut change = example("dynamodb")["Records"][1].take();
        change["dynamodb"][image].take();
        lab.stream(&service, &super::event(&[change]))
            .await
            .unwrap_err();
        assert!(lab.take_report().error.unwrap().contains("view type"));
    }
    assert!(lab.items(&parked).await.is_empty());
}

#[tokio::test]
async fn a_pointer_outside_the_images_is_refused_before_it_parks_every_change() {
    let lab = Lab::new().await;
    let service = idempotency(&lab).dynamodb_stream(async |_: Changed<u8>| Ok(()));
    for pointer in ["/amount", "/dynamodb/NewImage/amount", "/Keys/id", "/"] {
        let error = service.clone().fingerprint_at(pointer).unwrap_err();
        assert!(error.to_string().contains("`/NewImage/amount`"), "{error}");
    }
    for pointer in ["", "/NewImage", "/OldImage/amount"] {
        service.clone().fingerprint_at(pointer).unwrap();
    }
}

#[tokio::test]
async fn the_stream_of_the_table_of_records_is_refused() {
    let lab = Lab::new().await;
    let mut event = example("dynamodb");
    for record in event["Records"].as_array_mut().unwrap() {
        let table = &lab.tables.records;
        let stream = format!("arn:aws:dynamodb:eu-central-1:1:table/{table}/stream/2026");
        record["eventSourceARN"] = stream.into();
    }
    let error = process(&lab, &event).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("separate table"), "{error}");
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn a_wrong_item_fails_without_its_values() {
    let lab = Lab::new().await;
    let mut event = example("dynamodb");
    event["Records"][0]["dynamodb"]["NewImage"]["amount"] = json!({ "S": "secret" });
    process(&lab, &event).await.unwrap();
    let reports = lab.take_reports();
    let failed = reports.iter().find_map(|told| told.error.as_deref());
    let failed = failed.unwrap();
    assert!(
        failed.contains("NewImage") && !failed.contains("secret"),
        "{failed}"
    );
}

#[tokio::test]
async fn the_stream_of_the_parking_table_is_refused() {
    let lab = Lab::new().await;
    for table in [
        "orders",
        "arn:aws:dynamodb:eu-central-1:123456789012:table/orders",
    ] {
        let service = idempotency(&lab).dynamodb_stream(async |_: Changed<Order>| Ok(()));
        let service = service.park_permanent(table);
        let error = lab
            .stream(&service, &example("dynamodb"))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(error.to_string().contains("parked records"), "{error}");
        assert_eq!(lab.records().await, 0);
    }
}

/// Returns the amounts in the old and the new image of each change whose handler has run.
async fn amounts_in_images(event: &Value) -> Vec<[Option<String>; 2]> {
    let (lab, seen) = (Lab::new().await, Arc::new(Mutex::new(Vec::new())));
    let amounts = Arc::clone(&seen);
    let handler = move |message: Changed<IgnoredAny>| {
        let images = [message.source().old_image(), message.source().new_image()];
        let amount = images.map(|image| Some(image?["amount"].as_n().unwrap().clone()));
        amounts.lock().unwrap().push(amount);
        std::future::ready(Ok(()))
    };
    let service = idempotency(&lab)
        .dynamodb_stream(handler)
        .partial_responses();
    lab.stream(&service, event).await.unwrap();
    seen.lock().unwrap().clone()
}

fn change(name: &str, old: &Value, new: &Value) -> Value {
    let mut record = example("dynamodb")["Records"][0].clone();
    record["eventName"] = json!(name);
    record["dynamodb"]["OldImage"] = old.clone();
    record["dynamodb"]["NewImage"] = new.clone();
    super::event(&[record])
}

#[tokio::test]
async fn an_image_is_none_only_if_there_is_no_such_item() {
    let image = |amount| json!({ "amount": { "N": amount } });
    let (old, new, none) = (image("1"), image("2"), Value::Null);
    let [one, two] = ["1", "2"].map(|amount| Some(amount.to_owned()));
    for (event, amounts) in [
        (change("INSERT", &none, &new), [None, two.clone()]),
        (change("MODIFY", &old, &new), [one.clone(), two]),
        (change("REMOVE", &old, &none), [one, None]),
    ] {
        assert_eq!(amounts_in_images(&event).await, [amounts]);
    }

    for broken in [
        json!({ "amount": 1 }),
        json!({ "amount": { "X": "1" } }),
        json!({ "amount": { "B": "not Base64" } }),
        json!({ "amount": { "L": [{ "SS": [1] }] } }),
        json!("text"),
        Value::Null,
    ] {
        for event in [
            change("INSERT", &none, &broken),
            change("MODIFY", &old, &broken),
            change("MODIFY", &broken, &new),
            change("REMOVE", &broken, &none),
        ] {
            assert!(amounts_in_images(&event).await.is_empty(), "{event}");
        }
    }
}
