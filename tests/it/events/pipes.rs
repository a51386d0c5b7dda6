//! Batches of EventBridge Pipes, and the response that a pipe expects.

use lambda_idempotency::{Delivery, ErrorKind, Event, HandlerError, Message, Transaction};
use serde_json::{Value, json};

use super::keys::paying;
use super::{file, invoke, payment};
use crate::support::{Fault, Lab, Logs, Payment, pay};

/// Writes the payment into its own item, unless its amount is 0.
macro_rules! service {
    ($lab:expr) => {{
        let table = $lab.tables.payments.clone();
        let handler = move |message: Message<Value, Event>| {
            let table = table.clone();
            async move {
                let payment: Value = match message.body["body"].as_str() {
                    Some(body) => serde_json::from_str(body)?,
                    None => message.body["payment"].clone(),
                };
                if payment["amount"] == 0 {
                    return Err(HandlerError::from("nothing to pay"));
                }
                Ok(Transaction::new().put(table, payment))
            }
        };
        $lab.idempotency().event(handler).pipe()
    }};
}

/// Returns a record of a standard queue.
fn message(id: &str, amount: u64) -> Value {
    let mut record = file("pipe-from-sqs")[0].take();
    let mut payment = payment(id);
    payment["amount"] = amount.into();
    record["messageId"] = id.into();
    record["body"] = payment.to_string().into();
    record
}

/// Returns a record of a stream.
fn streamed(id: &str, amount: u64) -> Value {
    let mut record = file("pipe-from-kinesis")[0].take();
    record["eventID"] = id.into();
    record["payment"] = payment(id);
    record["payment"]["amount"] = amount.into();
    record
}

pub(super) fn failures(ids: &[&str]) -> Value {
    let failures: Vec<Value> = ids
        .iter()
        .map(|id| json!({ "itemIdentifier": id }))
        .collect();
    json!({ "batchItemFailures": failures })
}

#[tokio::test]
async fn a_pipe_gets_the_messages_that_are_not_done() {
    let lab = Lab::new().await;
    let service = service!(lab);
    let mut twice = message("m-2", 0);
    twice["receiptHandle"] = "of the second delivery".into();
    let batch = json!([
        message("m-1", 1),
        message("m-2", 0),
        message("m-3", 1),
        twice
    ]);
    let response = invoke(&lab, &service, &batch).await.unwrap();
    assert_eq!(response, failures(&["m-2"]));
    assert_eq!(
        lab.take_outcomes(),
        [
            "m-1 completed",
            "m-2 failed handler",
            "m-2 failed handler",
            "m-3 completed"
        ]
    );
    let again = json!([message("m-2", 1)]);
    assert_eq!(invoke(&lab, &service, &again).await.unwrap(), failures(&[]));
    let all = json!([message("m-3", 1), message("m-2", 1), message("m-1", 1)]);
    assert_eq!(invoke(&lab, &service, all).await.unwrap(), failures(&[]));
    assert_eq!(lab.count(&lab.tables.payments).await, 3);
    assert_eq!(invoke(&lab, &service, "[]").await.unwrap(), failures(&[]));
}

#[tokio::test]
async fn nothing_of_an_ordered_source_starts_behind_an_undone_record() {
    let fifo = |id: &str, amount| {
        let mut record = message(id, amount);
        record["eventSourceARN"] = "arn:aws:sqs:eu-central-1:123456789012:payments.fifo".into();
        record
    };
    let with_own_message_id = |id: &str, amount| {
        let mut record = streamed(id, amount);
        record["messageId"] = "pain-001".into();
        record
    };
    let transformed =
        |id: &str, amount| json!({ "eventID": id, "payment": streamed(id, amount)["payment"] });
    for record in [
        streamed as fn(&str, u64) -> Value,
        fifo,
        with_own_message_id,
        transformed,
    ] {
        let lab = Lab::new().await;
        let service = service!(lab);
        let batch = json!([record("r-1", 1), record("r-2", 0), record("r-3", 1)]);
        let response = invoke(&lab, &service, batch).await.unwrap();
        assert_eq!(response, failures(&["r-2", "r-3"]));
        assert_eq!(
            lab.take_outcomes(),
            [
                "r-1 completed",
                "r-2 failed handler",
                "r-3 unprocessed group"
            ]
        );
        assert_eq!(lab.count(&lab.tables.payments).await, 1);
    }
}

#[tokio::test]
async fn records_of_two_streams_never_share_a_key() {
    let lab = Lab::new().await;
    let service = service!(lab);
    let first = streamed("r-1", 1);
    let mut second = streamed("r-1", 1);
    second["eventSourceARN"] = "arn:aws:kinesis:eu-central-1:123456789012:stream/refunds".into();
    second["payment"]["id"] = "p-2".into();
    invoke(&lab, &service, json!([first, second]))
        .await
        .unwrap();
    assert_eq!(lab.take_outcomes(), ["r-1 completed", "r-1 completed"]);
    assert_eq!(lab.count(&lab.tables.payments).await, 2);
}

#[tokio::test]
async fn an_undone_record_without_an_id_fails_the_whole_batch() {
    let lab = Lab::new().await;
    let service =
        service!(lab).key_by(|record| record["payment"]["id"].as_str().map(str::to_owned));
    let transformed = |id: &str, amount| {
        let mut record = streamed(id, amount);
        record.as_object_mut().unwrap().remove("eventID");
        record
    };
    let done = json!([transformed("p-1", 1)]);
    assert_eq!(invoke(&lab, &service, done).await.unwrap(), failures(&[]));
    let batch = json!([transformed("p-2", 1), transformed("p-3", 0)]);
    let error = invoke(&lab, &service, batch).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Event);
    assert!(error.to_string().contains("`eventID`"), "{error}");
    assert_eq!(lab.count(&lab.tables.payments).await, 2);
}

#[tokio::test]
async fn all_records_come_back_from_a_store_that_is_down() {
    let lab = Lab::new().await;
    let service = service!(lab);
    lab.store_fails(&Fault::Refused);
    let ids: Vec<String> = (1..=20).map(|number| format!("m-{number}")).collect();
    let batch: Vec<Value> = ids.iter().map(|id| message(id, 1)).collect();
    let response = invoke(&lab, &service, json!(batch)).await.unwrap();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    assert_eq!(response, failures(&ids));
    lab.wire.heal();
    let response = invoke(&lab, &service, json!(batch)).await.unwrap();
    assert_eq!(response, failures(&[]));
    assert_eq!(lab.count(&lab.tables.payments).await, 20);
}

#[tokio::test]
async fn a_poison_message_holds_up_only_its_own_fifo_group() {
    let lab = Lab::new().await;
    let batch = [("m-1", "a", 0), ("m-2", "b", 1), ("m-3", "a", 1)].map(|(id, group, amount)| {
        let mut record = message(id, amount);
        record["attributes"] = json!({ "MessageGroupId": group, "SequenceNumber": "1" });
        record
    });
    let response = invoke(&lab, &service!(lab), json!(batch)).await.unwrap();
    assert_eq!(response, failures(&["m-1", "m-3"]));
}

#[tokio::test]
async fn a_failed_record_of_a_broker_fails_the_invocation() {
    let lab = Lab::new().await;
    let mut batch = [message("m-1", 0), message("m-2", 1)];
    for record in &mut batch {
        record["eventSource"] = "aws:amq".into();
    }
    invoke(&lab, &service!(lab), json!(batch))
        .await
        .unwrap_err();
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
}

#[tokio::test]
async fn the_parts_that_an_enrichment_makes_of_a_message_are_no_duplicates() {
    let lab = Lab::new().await;
    let mut batch = ["m-1", "part", "m-2"].map(|id| message(id, 1));
    batch[1]["messageId"] = "m-1".into();
    let response = invoke(&lab, &service!(lab), json!(batch)).await.unwrap();
    assert_eq!(response, failures(&["m-1"]));
    // No part has run, so none runs twice under the advised key.
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
    let mut numbered = [message("m-3", 1), message("m-3", 1)];
    numbered[1]["sequenceNumber"] = 2.into();
    assert_eq!(
        invoke(&lab, &service!(lab), json!(numbered)).await.unwrap(),
        failures(&["m-3"])
    );
    let advised = service!(lab).key_by(|record| record["body"].to_string());
    invoke(&lab, &advised, json!(batch)).await.unwrap();
    assert_eq!(lab.count(&lab.tables.payments).await, 3);
}

#[tokio::test]
async fn equal_parts_of_a_message_fail_unless_sqs_has_delivered_it_twice() {
    for (handles, failed, balance) in [
        (&[Some("a"), Some("a")][..], &["m-1"][..], 0),
        (&[None, None], &["m-1"], 0),
        (&[Some("a"), Some("b"), Some("a")], &["m-1"], 0),
        (&[Some("a"), Some("b")], &[], 5),
    ] {
        let lab = Lab::new().await;
        let tables = lab.tables.clone();
        let service = lab.idempotency().event(move |part: Message<Value, Event>| {
            let id = format!("p-{}", part.body["line"]);
            let payment = Payment {
                id,
                account: "a".to_owned(),
                amount: 5,
            };
            std::future::ready(Ok(pay(&tables, &payment)))
        });
        let service = service.pipe();
        let mut parts = json!(vec![message("m-1", 10); handles.len()]);
        for (at, handle) in handles.iter().enumerate() {
            parts[at]["receiptHandle"] = json!(handle);
        }
        let response = invoke(&lab, &service, &parts).await.unwrap();
        assert_eq!(
            (response, lab.balance("a").await),
            (failures(failed), balance)
        );
        if !failed.is_empty() {
            let error = lab.take_reports().remove(0).error.unwrap();
            assert!(error.contains("Give each part its own key"), "{error}");
            let numbered = [0, 1].map(|line| {
                parts[line]["line"] = line.into();
                parts[line].take()
            });
            let advised = service.key_by(|part| format!("{}/{}", part["messageId"], part["line"]));
            invoke(&lab, &advised, json!(numbered)).await.unwrap();
            assert_eq!(lab.balance("a").await, 10);
        }
    }
}

#[tokio::test]
async fn records_with_one_id_are_duplicates_only_if_all_but_their_delivery_is_equal() {
    let lab = Lab::new().await;
    let typed = r#"{"payee": {"dataType": "String", "stringValue": "?"}}"#;
    for (name, value, failed) in [
        ("messageAttributes", typed, &["m-1"][..]),
        ("messageAttributes", r#"{"payee": "?"}"#, &["m-1"]),
        ("awsRegion", r#""us-east-?""#, &["m-1"]),
        ("receiptHandle", r#""?""#, &[]),
        ("attributes", r#"{"ApproximateReceiveCount": "?"}"#, &[]),
    ] {
        let parts = ["1", "2"].map(|number| {
            let mut part = message("m-1", 1);
            part["receiptHandle"] = number.into();
            part[name] = value.replace('?', number).parse().unwrap();
            part
        });
        let response = invoke(&lab, &service!(lab), json!(parts)).await.unwrap();
        assert_eq!(response, failures(failed), "{value}");
    }
}

#[tokio::test]
async fn the_parts_of_a_stream_record_fail_even_if_they_are_equal() {
    for numbers in [[1, 2], [1, 1]] {
        let lab = Lab::new().await;
        let mut parts = numbers.map(|number| {
            let mut part = streamed("r-1", 5);
            part["sequenceNumber"] = number.into();
            part
        });
        let by_payment = paying(&lab).key_by(|part| part["payment"]["id"].to_string());
        for (service, advice) in [
            (paying(&lab), "Give each part its own key"),
            (by_payment, "Put an id of the part into the key"),
        ] {
            let response = invoke(&lab, &service.pipe(), json!(parts)).await.unwrap();
            assert_eq!((response, lab.balance("a").await), (failures(&["r-1"]), 0));
            let error = lab.take_reports().remove(0).error.unwrap();
            assert!(error.contains(advice), "{error}");
        }
        for (line, part) in parts.iter_mut().enumerate() {
            part["line"] = line.into();
        }
        let advised = paying(&lab).pipe();
        let advised = advised.key_by(|part| format!("{}/{}", part["eventID"], part["line"]));
        for _ in 0..2 {
            let response = invoke(&lab, &advised, json!(parts)).await.unwrap();
            assert_eq!((response, lab.balance("a").await), (failures(&[]), 20));
        }
    }
}

#[tokio::test]
async fn the_parts_of_a_broker_s_record_need_their_own_keys_and_its_copies_do_not() {
    let of_kafka: fn(u64) -> Value =
        |at| json!({ "eventSource": "aws:kafka", "topic": "t", "partition": 0, "offset": at });
    let of_active_mq =
        |at: u64| json!({ "eventSource": "aws:amq", "messageID": format!("ID:{at}") });
    for record in [of_kafka, of_active_mq] {
        let lab = Lab::new().await;
        let part = |at, line: u64| {
            let mut part = record(at);
            (part["value"], part["data"]) = ("e30=".into(), "e30=".into());
            part["line"] = line.into();
            part
        };
        let by_order = paying(&lab).pipe().key_by(|_| "o-1".to_owned());
        for lines in [[1, 2], [1, 1]] {
            let parts = lines.map(|line| part(7, line));
            invoke(&lab, &by_order, json!(parts)).await.unwrap_err();
            let error = lab.take_reports().remove(0).error.unwrap();
            assert!(error.contains("id of the part into the key"), "{error}");
            assert_eq!(lab.balance("a").await, 0);
        }
        // The producer has sent the order twice, and the enrichment has split both copies.
        let batch = json!([part(7, 1), part(7, 2), part(8, 1), part(8, 2)]);
        let by_line = paying(&lab).pipe().key_by(|part| part["line"].to_string());
        let response = invoke(&lab, &by_line, batch).await.unwrap();
        assert_eq!((response, lab.balance("a").await), (failures(&[]), 20));
    }
}

#[tokio::test]
async fn a_message_id_of_the_user_keeps_the_order_and_warns_once_as_the_default_key() {
    for (source, has_own_key, warnings, paid) in [
        ("aws:kinesis", false, 1, 0),
        ("aws:kafka", false, 1, 0),
        ("aws:dynamodb", true, 0, 0),
        ("aws:sqs", false, 0, 1),
    ] {
        let lab = Lab::new().await;
        let mut service = service!(lab);
        if has_own_key {
            service = service.key_by(|record| record["body"].to_string());
        }
        let mut batch = [message("m-1", 0), message("m-2", 1)];
        for record in &mut batch {
            record["eventSource"] = source.into();
            record["eventSourceARN"].take();
        }
        let logs = Logs::listen();
        for _ in 0..2 {
            let _ = invoke(&lab, &service, json!(batch)).await;
        }
        assert_eq!(logs.text().matches("own `messageId`").count(), warnings);
        assert_eq!(lab.count(&lab.tables.payments).await, paid, "{source}");
    }
}

#[tokio::test]
async fn parts_with_one_identity_fail_unless_they_may_be_copies() {
    for (handles, numbers, failed, warns) in [
        ([Some("a"), Some("a")], [1, 2], &["m-0", "m-1"][..], true),
        ([Some("a"), Some("b")], [1, 2], &[], true),
        ([None, None], [1, 2], &[], true),
        ([Some("a"), Some("a")], [1, 1], &["m-0", "m-1"], false),
        // Two copies from an outbox.
        ([Some("a"), Some("b")], [1, 1], &[], false),
        ([None, None], [1, 1], &[], false),
    ] {
        let lab = Lab::new().await;
        let parts = [0, 1].map(|at| {
            let mut part = message("first", 1);
            let identity = Delivery::identity_value("first", part["body"].as_str().unwrap());
            part["messageAttributes"][Delivery::IDENTITY_ATTRIBUTE] =
                json!({ "dataType": "String", "stringValue": identity });
            part["messageId"] = format!("m-{at}").into();
            part["receiptHandle"] = handles[at].into();
            part["number"] = numbers[at].into();
            part
        });
        let logs = Logs::listen();
        let response = invoke(&lab, &service!(lab), json!(parts)).await.unwrap();
        assert_eq!(response, failures(failed));
        assert_eq!(logs.text().contains("that was split"), warns);
        let outcomes = lab.take_outcomes();
        let paid = outcomes.iter().filter(|it| it.ends_with("completed"));
        assert_eq!(paid.count(), usize::from(failed.is_empty()));
    }
}

#[tokio::test]
async fn a_record_with_both_ids_warns_unless_it_shows_its_queue() {
    for (name, warns) in [
        ("note", true),
        ("eventSource", false),
        ("receiptHandle", false),
    ] {
        let lab = Lab::new().await;
        let mut record = json!({ "eventID": "r-1", "messageId": "m-1", "payment": payment("p") });
        record[name] = "aws:sqs".into();
        let logs = Logs::listen();
        invoke(&lab, &service!(lab), json!([record])).await.unwrap();
        assert_eq!(logs.text().contains("own `messageId`"), warns, "{name}");
    }
}

#[tokio::test]
async fn a_key_that_points_into_the_message_of_a_record_is_sent_to_key_by() {
    let lab = Lab::new().await;
    let key = lambda_idempotency::EventKey::body("/id").unwrap();
    invoke(&lab, &service!(lab).key(key), file("pipe-from-sqs"))
        .await
        .unwrap();
    assert!(
        lab.take_reports()[0]
            .error
            .as_ref()
            .unwrap()
            .contains("`key_by`")
    );
}

#[tokio::test]
async fn a_record_of_a_stream_is_listed_by_its_event_id_and_not_by_a_member_of_the_user() {
    let lab = Lab::new().await;
    let record = json!({ "eventSource": "aws:kinesis", "eventID": "shardId-0:1", "messageId": "mine", "payment": { "amount": 0 } });
    let response = invoke(&lab, &service!(lab), json!([record])).await.unwrap();
    assert_eq!(
        response["batchItemFailures"],
        json!([{ "itemIdentifier": "shardId-0:1" }])
    );
}

#[tokio::test]
async fn stream_records_with_one_message_id_of_the_user_are_no_duplicates() {
    for (source, compares, paid) in [
        (Some("aws:dynamodb"), false, 2),
        (None, false, 1),
        (None, true, 1),
    ] {
        let lab = Lab::new().await;
        let mut service = service!(lab);
        if compares {
            service = service.fingerprint_at("/payment/amount").unwrap();
        }
        let mut done = 0;
        for id in ["e-1", "e-2"] {
            let mut record =
                json!({ "eventID": id, "messageId": "pacs-7", "payment": payment(id) });
            if let Some(source) = source {
                record["eventSource"] = source.into();
            }
            done += usize::from(invoke(&lab, &service, json!([record])).await.is_ok());
        }
        assert_eq!((done, lab.count(&lab.tables.payments).await), (paid, paid));
    }
}

#[tokio::test]
async fn a_pipe_from_the_table_of_records_takes_no_change_of_a_record() {
    let lab = Lab::new().await;
    let service = service!(lab);
    let change = |table: &str, view: &str, image: Value| {
        let mut record = streamed("e-1", 10);
        record["eventSourceARN"] =
            format!("arn:aws:dynamodb:eu-west-1:1:table/{table}/stream/1").into();
        record["dynamodb"] = json!({ "Keys": { "id": { "S": "tests#1" } }, view: image });
        json!([record])
    };
    let (table, record) = (&lab.tables.records, json!({ "claim_token": { "S": "t" } }));
    for view in ["NewImage", "OldImage", "NoImage"] {
        let refused = invoke(&lab, &service, change(table, view, record.clone())).await;
        assert_eq!(refused.unwrap_err().kind(), ErrorKind::Configuration);
    }
    assert_eq!(lab.records().await, 0);
    let of_other_table = invoke(&lab, &service, change("other", "NoImage", record)).await;
    assert_eq!(of_other_table.unwrap(), failures(&[]));
    let of_user = invoke(&lab, &service, change(table, "NewImage", json!({}))).await;
    assert_eq!(of_user.unwrap(), failures(&[]));
}

/// Returns records of Kafka, for which a pipe takes no list of failures.
fn of_kafka(amounts: impl IntoIterator<Item = u64>) -> Value {
    let record = |(offset, amount): (usize, u64)| {
        let payment = json!({ "id": format!("p-{offset}"), "amount": amount });
        json!({ "eventSource": "aws:kafka", "offset": offset, "payment": payment })
    };
    amounts.into_iter().enumerate().map(record).collect()
}

#[tokio::test]
async fn a_batch_that_comes_back_whole_finds_its_done_records_together() {
    let lab = Lab::new().await;
    let service = service!(lab).key_by(|record| record["offset"].to_string());
    let service = service.fingerprint_at("/payment/amount").unwrap();
    let error = invoke(&lab, &service, of_kafka([1, 1, 1, 0, 1])).await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("nothing to pay"), "{error}");
    lab.wire.take_operations();
    invoke(&lab, &service, of_kafka([1, 1, 1])).await.unwrap();
    assert_eq!(lab.wire.take_operations(), ["BatchGetItem"]);
    let error = invoke(&lab, &service, of_kafka([1, 2, 1])).await;
    let error = error.unwrap_err().to_string();
    assert!(error.contains("a different payload"), "{error}");
    lab.wire
        .next("BatchGetItem", Fault::code("AccessDeniedException"));
    invoke(&lab, &service, of_kafka([1; 5])).await.unwrap();
    assert_eq!(lab.count(&lab.tables.payments).await, 5);
}

#[tokio::test]
async fn a_key_function_that_panics_ahead_fails_only_from_its_record_on() {
    let lab = Lab::new().await;
    let service = service!(lab).key_by(|record| {
        assert_ne!(record["offset"], 2);
        record["offset"].to_string()
    });
    invoke(&lab, &service, of_kafka([1; 4])).await.unwrap_err();
    assert_eq!(lab.count(&lab.tables.payments).await, 2);
}

#[tokio::test]
async fn a_moved_message_that_has_lost_its_identity_is_warned_of() {
    let lab = Lab::new().await;
    let mut moved = message("m-2", 1);
    for (body, is_lost) in [(moved["body"].clone(), false), (json!("other"), true)] {
        let identity = Delivery::identity_value("m-1", body.as_str().unwrap());
        moved["messageAttributes"][Delivery::IDENTITY_ATTRIBUTE] =
            json!({ "dataType": "String", "stringValue": identity });
        let logs = Logs::listen();
        invoke(&lab, &service!(lab), json!([moved])).await.unwrap();
        assert_eq!(logs.text().contains("belongs to a different body"), is_lost);
    }
}

#[tokio::test]
async fn a_message_id_without_any_sign_of_its_source_is_warned_of_once() {
    for has_own_key in [false, true] {
        let lab = Lab::new().await;
        let mut service = service!(lab);
        if has_own_key {
            service = service.key_by(|record| record["payment"].to_string());
        }
        let logs = Logs::listen();
        invoke(&lab, &service, json!([message("m-1", 1)]))
            .await
            .unwrap();
        assert!(!logs.text().contains("`messageId`"));
        let bare = json!([{ "messageId": "pacs-7", "payment": payment("p") }]);
        for _ in 0..2 {
            invoke(&lab, &service, &bare).await.unwrap();
        }
        assert_eq!(logs.text().matches("had to guess").count(), 1);
    }
}

#[tokio::test]
async fn only_a_pipe_from_a_stream_skips_a_tie_or_a_partly_outdated_record() {
    use crate::conditions::failed::passing::{assert_gone_on, storing, story};

    for (record, end, undone) in [
        (streamed as fn(&str, u64) -> Value, "skipped", &[][..]),
        (message, "failed", &["r-1", "r-2"]),
    ] {
        let (lab, logs) = (Lab::new().await, Logs::listen());
        let service = lab.idempotency().event(storing(&lab.tables.payments));
        let records = story().into_iter().enumerate().map(|(at, body)| {
            let mut record = record(&format!("r-{at}"), 1);
            record["items"] = body["items"].clone();
            if end == "failed" {
                record["eventSourceARN"] = "arn:aws:sqs:eu-central-1:123456789012:q.fifo".into();
            }
            record
        });
        let response = invoke(&lab, &service.pipe(), Value::from_iter(records)).await;
        assert_eq!(response.unwrap(), failures(undone));
        let ends = ["r-1", "r-2"].map(|id| format!("{id} {end} condition"));
        assert_eq!(lab.take_outcomes()[1..3], ends);
        assert_gone_on(&lab).await;
        assert!(logs.levels().contains(&tracing::Level::ERROR));
        let names_position = logs.text().contains(r#"without the record at \"r-1\""#);
        assert_eq!(names_position, end == "skipped", "{}", logs.text());
    }
}
