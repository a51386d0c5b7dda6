//! Records whose handlers have called others.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::stream::{Changed, KinesisRecord, StreamService};
use lambda_idempotency::{
    Attempt, CallKey, Clock as _, Done, ErrorKind, HandlerError, Message, Reason, Transaction,
};
use serde_json::{Value, json};

use crate::steps::faults::Calls;
use crate::streams::{entries, event, record};
use crate::support::{Fault, Lab, Logs, number, text};

#[tokio::test]
async fn a_parked_record_keeps_its_steps_and_downstream_keys_for_its_redrive() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let mail_key = Arc::new(Mutex::new(String::new()));
    let kept = mail_key.clone();
    let service = idempotency.kinesis(move |message: Message<Value, KinesisRecord>| {
        *kept.lock().unwrap() = message.downstream_key("mail");
        async move {
            message
                .step("charge", Calls::default().returning(7))
                .await?;
            Err::<(), _>(HandlerError::permanent("no address"))
        }
    });
    let service = service.park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1))).await.unwrap();
    let item = lab.items(&parked).await.remove(0);

    let calls = Calls::default();
    let redrive = |attempt: Attempt| {
        let message = Message::for_attempt((), KinesisRecord::default(), attempt);
        assert_eq!(message.downstream_key("mail"), *mail_key.lock().unwrap());
        let charge = message.step("charge", calls.returning(8));
        async { Ok(Transaction::new().returning(charge.await?)) }
    };
    let key = item["redrive_key"].as_s().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let without_steps = lab.idempotency();
    let run = without_steps.run(key, &(), deadline, async |_| Ok(()));
    assert!(
        run.await
            .unwrap_err()
            .to_string()
            .contains("`.strict_steps()`")
    );
    lab.wire
        .next("GetItem", Fault::code("AccessDeniedException"));
    let unread = idempotency.run(key, &(), deadline, redrive).await;
    assert_eq!(unread.unwrap_err().kind(), ErrorKind::Store);
    let corrected = idempotency.run(key, &5_000, deadline, redrive).await;
    assert!(corrected.unwrap_err().is_payload_mismatch());
    let text = item["payload"].as_s().unwrap();
    for form in [json!(text), json!(text.as_bytes()), json!(())] {
        let run = idempotency.run(key, &form, deadline, async |_| Err::<(), _>("later".into()));
        assert_eq!(run.await.unwrap_err().kind(), ErrorKind::Handler);
    }
    lab.wire.next("GetItem", Fault::Throttled);
    let payload: Value = serde_json::from_str(text).unwrap();
    let done = idempotency.run(key, &payload, deadline, redrive).await;
    assert_eq!(done.unwrap(), Done::Completed(7));
    assert_eq!(calls.made(), 0);
    assert!(item["reason"].as_s().unwrap().contains(file!()), "{item:?}");
}

fn failing_after_a_charge(lab: &Lab) -> StreamService<Value, KinesisRecord> {
    let idempotency = lab.builder().strict_steps().build().unwrap();
    idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        message
            .step("charge", Calls::default().returning(7))
            .await?;
        Err::<(), _>(HandlerError::from("after the charge"))
    })
}

#[tokio::test]
async fn a_record_does_not_continue_with_the_results_of_another_payload() {
    let lab = Lab::claiming_first().await;
    let service = failing_after_a_charge(&lab);
    let service = service.key_by(|_| "p".to_owned()).without_fingerprint();
    for (amount, reason) in [(10, Reason::Handler), (5_000, Reason::PayloadMismatch)] {
        let records = event(&[record(amount, "k", &json!(amount))]);
        lab.stream(&service, &records).await.unwrap_err();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
    // With parking, it does not hold up its shard.
    let parked = lab.create_table("parked", &["id"]).await;
    let records = event(&[record(5_000, "k", &json!(5_000))]);
    lab.stream(&service.park_permanent(&parked), &records)
        .await
        .unwrap();
    assert_eq!(lab.take_report().reason, Some(Reason::Parked));
    assert!(!lab.items(&parked).await[0].contains_key("redrive_key"));
}

#[tokio::test]
async fn a_record_that_is_corrected_under_its_identity_gets_no_earlier_result() {
    let lab = Lab::claiming_first().await;
    let service = failing_after_a_charge(&lab);
    let (failed, refused) = (Reason::Handler, Reason::PayloadMismatch);
    for (amount, reason) in [(10, failed), (5_000, refused), (10, failed)] {
        let records = event(&[record(1, "k", &json!(amount))]);
        lab.stream(&service, &records).await.unwrap_err();
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn a_deletion_does_not_complete_the_steps_of_an_insertion() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.dynamodb_stream(async |message: Changed<Value>| {
        message
            .step("charge", Calls::default().returning(7))
            .await?;
        Err::<(), _>(HandlerError::from("after the charge"))
    });
    let service = service.fingerprint_at("/NewImage/id").unwrap();
    let (insert, remove) = (("INSERT", "NewImage"), ("REMOVE", "OldImage"));
    for (first, second) in [(insert, remove), (remove, insert)] {
        let service = service.clone().key_by(move |_| first.0.to_owned());
        for ((name, image), reason) in [
            (first, Reason::Handler),
            (second, Reason::PayloadMismatch),
            (first, Reason::Handler),
        ] {
            let item = json!({"id": {"S": "p"}});
            let change = json!({"SequenceNumber": "1", "Keys": item, image: item});
            let record = json!({"eventID": name, "eventName": name, "dynamodb": change});
            lab.stream(&service, &event(&[record])).await.unwrap_err();
            assert_eq!(lab.take_report().reason, Some(reason), "{first:?}, {name}");
        }
    }
}

#[tokio::test]
async fn a_record_does_not_continue_with_the_results_of_a_run_under_its_key() {
    for (payload, has_failed_before) in [(Some(10), false), (None, false), (None, true)] {
        let lab = Lab::claiming_first().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let service = idempotency
            .kinesis(async |_: Message<Value, KinesisRecord>| Err::<(), _>("before a step".into()))
            .key_by(|_| "p".to_owned())
            .park_permanent(lab.create_table("parked", &["id"]).await);
        let record = event(&entries(0..1));
        if has_failed_before {
            lab.stream(&service, &record).await.unwrap_err();
        }
        let calls = Calls::default();
        let charge = async |attempt: Attempt| {
            attempt.step("charge", calls.returning(7)).await?;
            Err::<(), _>(HandlerError::from("after the charge"))
        };
        for _ in 0..2 {
            let deadline = lab.clock.now() + Duration::from_secs(30);
            let run = idempotency.run(CallKey::of_message("p"), &payload, deadline, charge);
            assert!(!run.await.unwrap_err().is_payload_mismatch());
        }
        assert_eq!(calls.made(), 1);
        lab.take_reports();
        lab.stream(&service, &record).await.unwrap();
        let error = lab.take_report().error.unwrap();
        assert!(error.contains("another payload under this key"), "{error}");
    }
}

#[tokio::test]
async fn an_attempt_without_results_leaves_no_fingerprint_behind() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<usize, KinesisRecord>| {
        if message.body > 0 {
            message
                .step("charge", Calls::default().returning(7))
                .await?;
        }
        Err::<(), _>(HandlerError::from("down"))
    });
    let plain = service.key_by(|_| "p".to_owned());
    let plain = plain.park_permanent(lab.create_table("parked", &["id"]).await);
    let earlier = plain.clone().fingerprint_at("").unwrap();
    for (service, amount, reason) in [
        (&earlier, 0, Reason::Handler),
        (&plain, 10, Reason::Handler),
        (&plain, 5_000, Reason::Parked),
    ] {
        let records = event(&[record(amount, "k", &json!(amount))]);
        let answer = lab.stream(service, &records).await;
        assert_eq!(answer.is_ok(), reason == Reason::Parked);
        assert_eq!(lab.take_report().reason, Some(reason));
    }
}

#[tokio::test]
async fn a_correction_gets_no_redrive_key_if_an_earlier_attempt_may_have_called() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency
        .kinesis(crate::streams::counting(&lab))
        .key_by(|_| "p".to_owned());
    let never = |number| {
        event(&[record(
            number,
            "k",
            &json!({"id": crate::streams::id(number), "fails": "always"}),
        )])
    };
    lab.stream(&service.clone().without_fingerprint(), &never(0))
        .await
        .unwrap_err();
    let service = service.park_permanent(&parked);
    for number in 0..2 {
        lab.stream(&service, &never(number)).await.unwrap();
    }
    let items = lab.items(&parked).await;
    assert_eq!(items.len(), 2);
    assert_eq!(
        items
            .iter()
            .filter(|item| !item.contains_key("redrive_key"))
            .count(),
        1
    );
}

#[tokio::test]
async fn a_correction_gets_no_redrive_key_after_a_run_that_may_have_called() {
    for is_done in [true, false] {
        let lab = Lab::claiming_first().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let inner = lab.idempotency();
        let service = lab
            .idempotency()
            .kinesis(move |message: Message<Value, KinesisRecord>| {
                let inner = inner.clone();
                async move {
                    let charge = inner.run("charge", &(), message.deadline(), async |attempt| {
                        drop(attempt.downstream_key("charge"));
                        is_done.then_some(()).ok_or(HandlerError::from("no answer"))
                    });
                    let _ = charge.await;
                    Err::<(), _>(HandlerError::permanent("no address"))
                }
            });
        let service = service.key_by(|_| "p".to_owned()).park_permanent(&parked);
        for amount in [10, 5_000] {
            let records = event(&[record(amount, "k", &json!(amount))]);
            lab.stream(&service, &records).await.unwrap();
        }
        let items = lab.items(&parked).await;
        let correction = items.iter().find(|item| item["payload"] == text("5000"));
        assert!(!correction.unwrap().contains_key("redrive_key"));
    }
}

#[tokio::test]
async fn another_payload_does_not_park_a_key_whose_call_has_timed_out() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<usize, KinesisRecord>| {
        if message.body == 0 {
            return Err(HandlerError::permanent("no amount"));
        }
        message
            .step("charge", async |_| Err::<(), _>("timed out"))
            .await
    });
    let service = service.key_by(|_| "p".to_owned()).park_permanent(&parked);
    let records = event(&[record(0, "a", &json!(10)), record(1, "b", &json!(0))]);
    for _ in 0..2 {
        lab.stream(&service, &records).await.unwrap_err();
    }
    let [item] = &lab.items(&parked).await[..] else {
        panic!("only the other payload is parked")
    };
    assert_eq!(item["payload"], text("0"));
    assert!(!item.contains_key("redrive_key"));
}

#[tokio::test]
async fn a_type_that_cannot_read_its_result_stops_the_shard_and_parks_nothing() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Charge {
        #[serde(rename(deserialize = "chargeId"))]
        id: u32,
    }
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        let charge = async |_| Ok::<_, HandlerError>(Charge { id: 1 });
        message.step("charge", charge).await.map(drop)
    });
    let records = event(&[1, 2].map(|number| record(number, "k", &json!(number))));
    let service = service.park_permanent(&parked);
    lab.stream(&service, &records).await.unwrap_err();
    assert_eq!(lab.count(&parked).await, 0);
}

#[tokio::test]
async fn a_parked_record_that_was_edited_wrongly_does_not_run() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let key = format!(
        "entries#{}#{}",
        crate::streams::SHARD,
        crate::streams::sequence(0)
    );
    let steps = AttributeValue::M([("charge".to_owned(), number(7))].into());
    lab.put_record(&key, &[("status", text("COMPLETED")), ("steps", steps)])
        .await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Ok(crate::streams::count(&lab.tables.accounts, "e-0"));
    let run = idempotency.run(key + "#redrive", &(), deadline, work).await;
    let error = run.unwrap_err().to_string();
    for part in ["a map of strings", "its steps run again"] {
        assert!(error.contains(part), "{error}");
    }
    // P2
    let service = idempotency
        .kinesis(crate::streams::counting(&lab))
        .key_by(|_| "p".to_owned())
        .park_permanent("parked");
    lab.stream(&service, &event(&entries(0..1)))
        .await
        .unwrap_err();
    lab.assert_counted(&[]).await;
}

#[tokio::test]
async fn a_permanent_error_next_to_an_open_step_is_parked_only_by_the_next_attempt() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        let slow = message.step("mail", |_| std::future::pending::<std::io::Result<()>>());
        let declined = async { Err::<(), _>(HandlerError::permanent("declined")) };
        tokio::try_join!(slow, declined).map(drop)
    });
    let (service, records) = (service.park_permanent(&parked), event(&entries(0..1)));
    lab.stream(&service, &records).await.unwrap_err();
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("instead of `try_join!`"), "{error}");
    assert_eq!(lab.count(&parked).await, 0);

    lab.stream(&service, &records).await.unwrap();
    let item = lab.items(&parked).await.remove(0);
    let reason = item["reason"].as_s().unwrap();
    for part in ["declined", file!(), "may have taken effect"] {
        assert!(reason.contains(part), "{reason}");
    }
    let key = item["redrive_key"].as_s().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let corrected = idempotency.run(key, &5_000, deadline, async |_| Ok(()));
    assert!(corrected.await.unwrap_err().is_payload_mismatch());
}

#[tokio::test]
async fn a_record_that_no_longer_decodes_is_parked_although_a_step_was_left_open() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let hasty = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        let calls = Calls::default();
        drop(
            calls
                .until_made(message.step("charge", calls.returning(1)))
                .await,
        );
        Ok(())
    });
    let records = event(&entries(0..1));
    lab.stream(&hasty, &records).await.unwrap_err();
    let stricter = idempotency.kinesis(async |_: Message<bool, KinesisRecord>| Ok(()));
    lab.stream(&stricter.park_permanent(&parked), &records)
        .await
        .unwrap();
    let item = lab.items(&parked).await.remove(0);
    assert!(item["reason"].as_s().unwrap().contains("had taken effect"));
}

/// Parks a record whose handler has taken a downstream key. Returns its redrive key and its payload.
async fn parked_after_a_call(lab: &Lab) -> (String, String) {
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        assert!(!message.downstream_key("charge").is_empty());
        Err::<(), _>(HandlerError::permanent("no address"))
    });
    let service = service.park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1))).await.unwrap();
    let item = lab.items(&parked).await.remove(0);
    ["redrive_key", "payload"]
        .map(|name| item[name].as_s().unwrap().clone())
        .into()
}

#[tokio::test]
async fn a_corrected_redrive_does_not_get_the_parked_downstream_keys() {
    let lab = Lab::claiming_first().await;
    let (key, payload) = parked_after_a_call(&lab).await;
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let (plain, with_steps) = (
        lab.idempotency(),
        lab.builder().strict_steps().build().unwrap(),
    );

    for idempotency in [&plain, &with_steps] {
        let corrected = idempotency.run(&key, &5_000, deadline, async |_| Ok(()));
        assert!(corrected.await.unwrap_err().is_payload_mismatch());
    }
    let same = with_steps.run(&key, &payload, deadline, async |_| Ok(()));
    assert_eq!(same.await.unwrap(), Done::Completed(()));
}

#[tokio::test]
async fn a_redrive_with_a_payload_and_one_without_do_not_continue_each_other() {
    for is_first_without in [true, false] {
        let lab = Lab::claiming_first().await;
        let (key, payload) = parked_after_a_call(&lab).await;
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let payloads = [!is_first_without, is_first_without].map(|has| has.then_some(&payload));
        let first = idempotency.run(&key, &payloads[0], deadline, async |attempt: Attempt| {
            let charge = Calls::default().returning(5_000);
            attempt.step("charge", charge).await?;
            Err::<(), HandlerError>("later".into())
        });
        assert_eq!(first.await.unwrap_err().kind(), ErrorKind::Handler);
        let second = idempotency.run(&key, &payloads[1], deadline, async |_| Ok(()));
        assert!(second.await.unwrap_err().is_payload_mismatch());
    }
}

#[tokio::test]
async fn a_redrive_may_skip_a_step_that_was_left_open_and_warns_of_its_call() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let hasty = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        message.step("quote", Calls::default().returning(1)).await?;
        let calls = Calls::default();
        drop(
            calls
                .until_made(message.step("charge", calls.hanging()))
                .await,
        );
        Ok(())
    });
    let records = event(&entries(0..1));
    lab.stream(&hasty, &records).await.unwrap_err();
    let stricter = idempotency.kinesis(async |_: Message<bool, KinesisRecord>| Ok(()));
    lab.stream(&stricter.park_permanent(&parked), &records)
        .await
        .unwrap();
    let item = lab.items(&parked).await.remove(0);

    let (logs, deadline) = (Logs::listen(), lab.clock.now() + Duration::from_secs(30));
    let key = item["redrive_key"].as_s().unwrap();
    let redrive = idempotency.run(key, &(), deadline, async |attempt: Attempt| {
        let quote = attempt.step("quote", Calls::default().returning(2)).await?;
        Ok(Transaction::new().returning(quote))
    });
    assert_eq!(redrive.await.unwrap(), Done::Completed(1));
    assert!(logs.text().contains("no result is known"));
}

#[tokio::test]
async fn a_record_whose_handler_skips_a_step_is_parked_and_its_redrive_reaches_that_step_first() {
    for takes_other_step in [false, true] {
        let lab = Lab::claiming_first().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let on_a_miss = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
            message
                .step("lookup", async |_| Err::<(), _>("timed out"))
                .await
        });
        let records = event(&entries(0..1));
        lab.stream(&on_a_miss.park_permanent(&parked), &records)
            .await
            .unwrap_err();
        let on_a_hit =
            idempotency.kinesis(move |message: Message<Value, KinesisRecord>| async move {
                if takes_other_step {
                    message
                        .step("charge", Calls::default().returning(()))
                        .await?;
                }
                Ok(())
            });
        lab.stream(&on_a_hit.park_permanent(&parked), &records)
            .await
            .unwrap();
        let item = lab.items(&parked).await.remove(0);
        assert!(
            item["reason"].as_s().unwrap().contains("has not reached"),
            "{item:?}"
        );

        let (key, deadline) = (
            item["redrive_key"].as_s().unwrap(),
            lab.clock.now() + Duration::from_secs(30),
        );
        let calls = Calls::default();
        let charge = |attempt: Attempt| attempt.step("charge", calls.returning(()));
        let error = idempotency.run(key, &(), deadline, charge).await;
        let error = error.unwrap_err().to_string();
        assert!(error.contains("has not reached"), "{error}");
        assert_eq!(calls.made(), 0);

        let old_step_first = async |attempt: Attempt| {
            let nothing = async |_| Ok::<_, HandlerError>(());
            attempt.step("lookup", nothing).await?;
            charge(attempt).await
        };
        let done = idempotency.run(key, &(), deadline, old_step_first).await;
        assert_eq!((done.unwrap(), calls.made()), (Done::Completed(()), 1));
    }
}

#[tokio::test]
async fn a_renamed_step_does_not_charge_again_when_its_record_is_reprocessed() {
    let (lab, calls) = (Lab::claiming_first().await, Calls::default());
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    for name in ["charge", "pay"] {
        let calls = calls.clone();
        let service = idempotency.kinesis(move |message: Message<Value, KinesisRecord>| {
            let step = message.step(name, calls.returning(7));
            async { step.await.and(Err::<(), _>("no stock".into())) }
        });
        let service = service.park_permanent(&parked);
        let delivered = lab.stream(&service, &event(&entries(0..1))).await;
        assert_eq!(delivered.is_ok(), name == "pay");
    }
    let item = lab.items(&parked).await.remove(0);
    let key = item["redrive_key"].as_s().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for name in ["pay", "pay", "charge"] {
        let work = async |attempt: Attempt| {
            let receipt = attempt.step(name, calls.returning(8)).await?;
            Ok(Transaction::new().returning(receipt))
        };
        let done = idempotency.run(key, &(), deadline, work).await.ok();
        assert_eq!(done, (name == "charge").then_some(Done::Completed(7)));
    }
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_redrive_that_skips_a_saved_result_is_logged_as_an_error() {
    let lab = Lab::claiming_first().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency.kinesis(async |message: Message<Value, KinesisRecord>| {
        message
            .step("charge", Calls::default().returning(7))
            .await?;
        Err::<(), _>(HandlerError::permanent("no address"))
    });
    let service = service.park_permanent(&parked);
    lab.stream(&service, &event(&entries(0..1))).await.unwrap();
    let item = lab.items(&parked).await.remove(0);

    let (logs, deadline) = (Logs::listen(), lab.clock.now() + Duration::from_secs(30));
    let key = item["redrive_key"].as_s().unwrap();
    let redrive = idempotency.run(key, &(), deadline, async |_| Ok(()));
    assert_eq!(redrive.await.unwrap(), Done::Completed(()));
    let text = logs.text();
    assert!(
        text.contains("had taken effect in an earlier attempt"),
        "{text}"
    );
    assert!(logs.levels().contains(&tracing::Level::ERROR));
}
