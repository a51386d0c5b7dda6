//! The retries of sources and producers under every fault.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{
    Claim, Delivery, Done, Error, Event, EventKey, HandlerError, Key, Message, Transaction, Update,
};
use lambda_idempotency_testing::{Calls, Gap, Sandbox, Stream, TestError, sqs};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, left, one_is_shipped, order, shop, wire};

/// Checks the records of the second delivery, after the first has listed this one as failed.
async fn expect_redelivery(
    event: impl Fn(&[u32]) -> Value,
    name: Value,
    rest: &[u32],
) -> Result<(), TestError> {
    let name = &name;
    let wire = |lab: Sandbox| {
        Ok(service_fn(move |event: LambdaEvent<Value>| {
            let lab = lab.clone();
            async move {
                lab.client()
                    .scan()
                    .table_name("stock")
                    .send()
                    .await
                    .unwrap();
                let seen = lab.fake::<Mutex<Vec<Value>>>();
                let mut seen = seen.lock().unwrap();
                seen.push(event.payload);
                let failures = (seen.len() == 1).then(|| json!([{ "itemIdentifier": name }]));
                Ok::<_, Error>(json!({ "batchItemFailures": failures }))
            }
        }))
    };
    let rest = &event(rest);
    let is_rest = |lab: Sandbox| async move {
        assert_eq!(lab.fake::<Mutex<Vec<Value>>>().lock().unwrap()[1], *rest);
        Ok(())
    };
    first(1, &shop().await?)
        .in_order()
        .run_events_boxed(wire, [event(&[1, 2, 3])], is_rest)
        .await?;
    Ok(())
}

#[tokio::test]
async fn only_the_failed_records_of_an_event_are_redelivered() -> Result<(), TestError> {
    let each = |ids: &[u32], record: fn(&u32) -> Value| ids.iter().map(record).collect::<Value>();
    let pipe = |ids: &[u32]| each(ids, |id| json!({ "messageId": id.to_string() }));
    expect_redelivery(pipe, json!("2"), &[2]).await?;
    expect_redelivery(pipe, json!("unknown"), &[1, 2, 3]).await?;
    expect_redelivery(|ids| json!({ "Records": pipe(ids) }), json!("2"), &[2]).await?;
    let kinesis = |id: &u32| json!({ "kinesis": { "sequenceNumber": id.to_string() } });
    expect_redelivery(
        |ids| json!({ "Records": each(ids, kinesis) }),
        json!("2"),
        &[2, 3],
    )
    .await?;
    let kafka = |id: &u32| json!({ "topic": "t", "partition": 0, "offset": id });
    let topic = |ids: &[u32]| json!({ "records": { "t-0": each(ids, kafka) } });
    expect_redelivery(topic, json!({ "partition": "t-0", "offset": 2 }), &[2]).await
}

#[tokio::test]
async fn a_stream_needs_retries_that_outlast_a_lease() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(idempotency.kinesis(async |_: Message<u32, KinesisRecord>| Ok(())))
    };
    let with = async |retries| {
        let mut stream = Stream::kinesis("numbers", lab.clock()).max_retry_attempts(retries);
        stream.put("a", &1);
        first(3, &lab)
            .accept(Gap::NotSentAgain)
            .accept(Gap::BlindInvariant)
            .run_stream_boxed(wire, &stream, async |_| Ok(()))
            .await
    };
    fails_with(with(1).await, "must outlast the lease");
    with(2).await?;
    Ok(())
}

#[tokio::test]
async fn a_second_sending_comes_right_after_a_denied_commit() -> Result<(), TestError> {
    // It takes a lock that is still held for the work of someone else.
    let locking = |lab: Sandbox| {
        wire(&lab.clone(), move |message: Message<Order>| {
            let lock = lab.fake::<Mutex<Option<SystemTime>>>();
            let until = lock.lock().unwrap().replace(message.deadline());
            let is_held = until > Some(lab.now());
            async move {
                match is_held {
                    true => Ok(Transaction::new()),
                    false => fulfill(message).await,
                }
            }
        })
    };
    let cases = first(usize::MAX, &shop().await?);
    let end = cases
        .run_boxed(locking, [&order("o-1")], one_is_shipped)
        .await;
    fails_with(
        end,
        "is denied, and the producer sends the message again at once",
    );
    Ok(())
}

#[tokio::test]
async fn the_records_of_an_event_are_sent_again_or_counted() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(idempotency
            .event(async |_: Message<Value, Event>| Ok(()))
            .pipe())
    };
    for record in [order("o-1").record(1), json!({ "messageId": "m-1" })] {
        let cases = first(1, &lab)
            .accept(Gap::NotSentAgain)
            .accept(Gap::BlindInvariant)
            .run_events_boxed(wire, [json!([record])], async |_| Ok(()));
        assert_eq!(cases.await?.not_sent_again, 1);
    }

    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(idempotency.kinesis(async |_: Message<u32, KinesisRecord>| Ok(())))
    };
    let mut stream = Stream::kinesis("numbers", lab.clock());
    stream.put("a", &1);
    let batch = stream.next_batch().unwrap();
    let cases = first(1, &lab)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_events_boxed(wire, [batch.event()], async |_| Ok(()));
    assert_eq!(cases.await?.not_sent_again, 1);
    Ok(())
}

#[tokio::test]
async fn an_event_of_another_type_is_named_as_the_cause() -> Result<(), TestError> {
    let wire = |_| Ok(service_fn(async |_: LambdaEvent<u32>| Ok::<_, Error>(())));
    let end = first(1, &shop().await?).run_events_boxed(wire, ["x"], async |_| Ok(()));
    fails_with(end.await, "no fault\nthe event does not fit");
    Ok(())
}

#[tokio::test]
async fn a_message_in_an_event_returns_with_a_new_count_and_handle() -> Result<(), TestError> {
    async fn charge(lab: Sandbox, message: Message<Order>) -> Result<(), HandlerError> {
        let (calls, delivery) = (lab.fake::<Calls>(), message.delivery());
        calls.record("count", delivery.receive_count().unwrap().to_string());
        Ok(calls.record_and_time_out_once("handle", delivery.receipt_handle().unwrap())?)
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| charge(lab.clone(), message));
    let both_differ = async |lab: Sandbox| {
        assert_eq!(
            ["count", "handle"].map(|name| lab.fake::<Calls>().keys(name)),
            [lab.fake::<Calls>().count("count"); 2]
        );
        Ok(())
    };
    first(1, &shop().await?)
        .run_events_boxed(wire, [sqs::event([&order("o-1")])], both_differ)
        .await?;
    Ok(())
}

#[tokio::test]
async fn the_steps_of_a_pipe_continue_under_a_new_receipt_handle() -> Result<(), TestError> {
    async fn charge(lab: Sandbox, message: Message<Value, Event>) -> Result<(), HandlerError> {
        let calls = lab.fake::<Calls>();
        message
            .step("charge", async |key: String| {
                calls.record_and_time_out_once("charge", key)
            })
            .await?;
        Ok(calls.record_and_time_out_once("mail", "o-1")?)
    }
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().strict_steps().build()?;
        Ok(idempotency
            .event(move |message| charge(lab.clone(), message))
            .key(EventKey::message_id())
            .pipe())
    };
    let is_done = async |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        assert_eq!((calls.keys("charge"), calls.count("mail") > 1), (1, true));
        Ok(())
    };
    first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .run_events_boxed(wire, [[order("o-1").record(1)]], is_done)
        .await?;
    Ok(())
}

/// Ships one item for each record, under the key of the first, and lists a failure in the response.
async fn ship_batch(lab: Sandbox, event: LambdaEvent<Value>) -> Result<Value, Error> {
    let records = &event.payload["Records"];
    let take = Update::of("stock")
        .key("sku", "s-1")
        .set("quantity = quantity - :n");
    let take = take.value(":n", records.as_array().map_or(1, Vec::len));
    let work = async |_| Ok(Transaction::new().write(take));
    let (idempotency, key) = (
        lab.idempotency().build()?,
        format!("batch {}", records[0]["eventID"]),
    );
    let end = idempotency
        .run(key, &(), event.context.deadline(), work)
        .await;
    Ok(json!({ "batchItemFailures": end.err().map(|_| [json!({ "itemIdentifier": "1" })]) }))
}

#[tokio::test]
async fn a_list_of_failures_brings_no_asynchronous_event_back() -> Result<(), TestError> {
    let wire = |lab: Sandbox| Ok(service_fn(move |event| ship_batch(lab.clone(), event)));
    for event in [
        json!({ "Records": [{ "Sns": {} }] }),
        json!({ "Records": [{ "s3": {} }] }),
        json!({ "detail-type": "Paid" }),
        json!({ "eventSource": "aws:mq", "messages": [{}] }),
        json!([{ "eventSource": "aws:rmq" }]),
    ] {
        let end = first(8, &shop().await?).run_events_boxed(wire, [event], one_is_shipped);
        fails_with(end.await, "at once\nthe invariant is broken");
    }
    Ok(())
}

#[tokio::test]
async fn a_late_duplicate_comes_in_another_batch() -> Result<(), TestError> {
    let lab = shop().await?;
    // The duplicate has to come before the records are too old.
    let age = Duration::from_mins(1);
    let mut stream = Stream::dynamodb("carts", lab.clock())
        .partial_responses()
        .max_record_age(age);
    stream.put("a", &json!({ "items": 1 }));
    stream.put("a", &json!({ "items": 2 }));
    let wire = |lab: Sandbox| Ok(service_fn(move |event| ship_batch(lab.clone(), event)));
    let end = first(1, &lab).run_stream_boxed(wire, &stream, async |lab| {
        assert_eq!(left(&lab).await?, 3);
        Ok(())
    });
    fails_with(end.await, "left: 2");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_stream_retries_at_once_after_an_error() -> Result<(), TestError> {
    async fn save(lab: Sandbox, deadline: SystemTime) -> Result<Transaction, HandlerError> {
        let lock = lab.fake::<Mutex<Option<SystemTime>>>();
        let until = lock.lock().unwrap().replace(deadline);
        Ok(match until > Some(lab.now()) {
            true => Transaction::new(),
            false => Transaction::new().put("stock", json!({ "sku": "s-1", "quantity": 4 })),
        })
    }
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(
            idempotency.kinesis(move |record: Message<u32, KinesisRecord>| {
                save(lab.clone(), record.deadline())
            }),
        )
    };
    let lab = shop().await?;
    let mut stream = Stream::kinesis("numbers", lab.clock());
    stream.put("a", &1);
    let end = first(usize::MAX, &lab).run_stream_boxed(wire, &stream, one_is_shipped);
    // That retry waits for the claim, and runs as soon as it is released.
    fails_with(end.await, "is denied while the sender stops waiting");
    Ok(())
}

#[tokio::test]
async fn an_envelope_in_a_stream_is_sent_again_with_a_new_id() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let mut stream = Stream::kinesis("events", lab.clock());
    stream.put(
        "a",
        &order("o-1").event_bridge("e-1").body().parse::<Value>()?,
    );
    for (member, not_sent_again) in [("id", 1), ("detail", 0)] {
        let wire = |lab: Sandbox| {
            let service = lab
                .idempotency()
                .build()?
                .kinesis(async |_: Message<Value, KinesisRecord>| Ok(()));
            Ok(service
                .key_by(move |event: &Value| event[member].to_string())
                .park_permanent("parked"))
        };
        let cases = first(0, &lab)
            .accept(Gap::NotSentAgain)
            .accept(Gap::BlindInvariant)
            .run_stream_boxed(wire, &stream, async |_| Ok(()));
        assert_eq!(cases.await?.not_sent_again, not_sent_again);
    }
    Ok(())
}

/// Runs under the member of the context that the body names, and answers an error with a status.
async fn answer(lab: Sandbox, event: LambdaEvent<Value>) -> Result<Value, Error> {
    let context = &event.payload["requestContext"];
    let key = context[event.payload["body"].as_str().unwrap()].to_string();
    lab.fake::<Calls>()
        .record("time", context["timeEpoch"].to_string());
    let idempotency = lab.idempotency().build()?;
    let end = idempotency.run(key, &(), event.context.deadline(), async |_| Ok(()));
    Ok(match end.await {
        Ok(_) => json!({ "statusCode": 200 }),
        Err(_) => json!({ "statusCode": 409, "headers": { "Retry-After": "1" } }),
    })
}

#[tokio::test]
async fn the_event_of_a_gateway_is_retried_as_a_request_is() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let wire = |lab: Sandbox| Ok(service_fn(move |event| answer(lab.clone(), event)));
    let is_done = async |lab: Sandbox| {
        assert_eq!(
            lab.items::<Value>("idempotency").await?[0]["status"],
            "COMPLETED"
        );
        assert_eq!(lab.fake::<Calls>().keys("time"), 1);
        Ok(())
    };
    let context = json!({
        "apiId": "a", "requestId": "r", "extendedRequestId": "x",
        "timeEpoch": 59_000, "time": "01/Jan/1970:00:00:59 +0000"
    });
    for (key, cases, not_sent_again) in [
        ("apiId", 8, 0),
        ("extendedRequestId", 0, 1),
        ("timeEpoch", 0, 1),
        ("time", 0, 1),
    ] {
        let event = json!({ "body": key, "requestContext": context });
        let cases = first(cases, &lab)
            .accept(Gap::NotSentAgain)
            .run_events_boxed(wire, [event], is_done);
        assert_eq!(cases.await?.not_sent_again, not_sent_again, "{key}");
    }
    Ok(())
}

#[tokio::test]
async fn a_key_that_changes_with_each_sending_is_counted() -> Result<(), TestError> {
    let lab = shop().await?;
    let headers = json!({ "x-amzn-trace-id": "Root=1-2-3" });
    for (key, event) in [
        (
            "/0/kinesis",
            json!([{ "kinesis": { "sequenceNumber": "1" } }]),
        ),
        ("/0/eventID", json!([{ "eventID": "shardId-0:1" }])),
        ("/0/md5OfBody", json!([order("o-1").sns("n-1").record(1)])),
        (
            "/headers",
            json!({ "requestContext": { "elb": {} }, "headers": headers }),
        ),
    ] {
        let wire = |lab: Sandbox| {
            Ok(service_fn(move |mut event: LambdaEvent<Value>| {
                event.payload = json!({ "Records": [{ "eventID": event.payload.pointer(key) }] });
                ship_batch(lab.clone(), event)
            }))
        };
        let cases = first(0, &lab)
            .accept(Gap::NotSentAgain)
            .accept(Gap::BlindInvariant)
            .run_events_boxed(wire, [event], async |_| Ok(()));
        assert_eq!(cases.await?.not_sent_again, 1, "{key}");
    }
    Ok(())
}

#[tokio::test]
async fn the_event_of_a_gateway_is_rejected_as_a_request_is() -> Result<(), TestError> {
    let reject = async |_: LambdaEvent<Value>| Ok::<_, Error>(json!({ "statusCode": 404 }));
    let event = json!({ "requestContext": { "apiId": "a" } });
    let end = first(0, &shop().await?).run_events_boxed(
        |_| Ok(service_fn(reject)),
        [event],
        one_is_shipped,
    );
    fails_with(end.await, "every request was rejected");
    Ok(())
}

#[tokio::test]
async fn a_lease_that_can_outlast_the_retries_of_an_event_is_named() -> Result<(), TestError> {
    for (min_lease, claim, is_named) in [
        (0, Claim::First, false),
        (420, Claim::First, false),
        (600, Claim::First, true),
        (600, Claim::AtCommit, false),
    ] {
        let lab = Sandbox::builder()
            .timeout(Duration::from_mins(5))
            .start()
            .await?;
        let wire = |lab: Sandbox| {
            let builder = lab.idempotency().min_lease(Duration::from_secs(min_lease));
            let idempotency = builder.claim(claim).build()?;
            let service = idempotency.event(async |_: Message<Value, Event>| Ok(()));
            Ok(service.key(EventKey::body("/id")?))
        };
        let cases = first(3, &lab)
            .accept(Gap::LongLease)
            .accept(Gap::BlindInvariant)
            .run_events_boxed(wire, [json!({ "id": "e-1" })], async |_| Ok(()))
            .await?;
        assert_eq!(
            cases.to_string().contains("retries only twice"),
            is_named,
            "{cases}"
        );
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_retry_comes_at_once_after_a_crash_without_a_claim() -> Result<(), TestError> {
    // It takes the lock of another request for the work of someone else, and unlocks after an error.
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().claim(Claim::AtCommit).build()?;
        Ok(service_fn(move |event: LambdaEvent<Value>| {
            let (lab, idempotency) = (lab.clone(), idempotency.clone());
            async move {
                let (lock, deadline) = (
                    lab.fake::<Mutex<Option<SystemTime>>>(),
                    event.context.deadline(),
                );
                if lock.lock().unwrap().replace(deadline) > Some(lab.now()) {
                    return Ok(());
                }
                let put =
                    async |_| Ok(Transaction::new().put("orders", json!({ "order_id": "o-1" })));
                let end = idempotency.run("o-1", &(), deadline, put).await;
                lock.lock().unwrap().take();
                end.map(drop)
            }
        }))
    };
    let is_booked = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    for (event, case) in [
        (
            json!({ "detail-type": "order" }),
            "crashes before request 1 (commit), and the retry comes at once",
        ),
        // Someone may wait for the response to any other event.
        (json!(1), "the sender stops waiting"),
    ] {
        let end = first(usize::MAX, &shop().await?)
            .run_events_boxed(wire, [event], is_booked)
            .await;
        let error = end.unwrap_err().to_string();
        assert!(error.contains(case), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_decoder_that_rejects_old_messages_meets_second_sendings() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let (calls, yesterday) = (lab.fake::<Calls>(), lab.now() - Duration::from_hours(24));
        let decode = move |delivery: &Delivery| match delivery.sent_at() > Some(yesterday) {
            true => Ok(()),
            false => Err(HandlerError::permanent("too old")),
        };
        let charge = move |message: Message<()>| {
            calls.record("charge", message.delivery().message_id().unwrap());
            async { Ok(()) }
        };
        let idempotency = lab.idempotency().claim(Claim::AtCommit).build()?;
        Ok(idempotency
            .sqs_with(decode, charge)
            .key(Key::body("/order_id")?))
    };
    let is_charged_once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    let lab = Sandbox::builder().real_time().start().await?;
    let end = first(usize::MAX, &lab)
        .run_boxed(wire, [&order("o-1")], is_charged_once)
        .await;
    let error = end.unwrap_err().to_string();
    assert!(
        error.contains("sent twice") && error.contains("sets `Claim::AtCommit` itself"),
        "{error}"
    );
    Ok(())
}

#[tokio::test]
async fn a_second_sending_that_the_decoder_rejects_is_named() -> Result<(), TestError> {
    let message = sqs::json(&1).sns("n-1");
    let wire = |lab: Sandbox| {
        let signed = message.body().to_owned();
        let verify = move |delivery: &Delivery| match delivery.body() == signed {
            true => Ok(()),
            false => Err(HandlerError::permanent("wrong signature")),
        };
        Ok(lab
            .idempotency()
            .build()?
            .sqs_with(verify, async |_: Message<()>| Ok(())))
    };
    let cases = first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_boxed(wire, [&message], async |_| Ok(()));
    assert_eq!(cases.await?.not_sent_again, 1);
    Ok(())
}

#[tokio::test]
async fn a_rule_that_reads_the_sandbox_s_time_meets_second_sendings() -> Result<(), TestError> {
    let end_of_offer = Sandbox::builder().start().await?.now() + Duration::from_hours(24);
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        let service = wire(&lab, move |message: Message<Order>| {
            calls.record("charge", message.delivery().message_id().unwrap());
            async { Ok(()) }
        });
        Ok(service?.skip_if(move |_| lab.now() > end_of_offer))
    };
    let is_charged_once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], is_charged_once)
        .await;
    fails_with(end, "sends the message again");
    Ok(())
}

#[tokio::test]
async fn a_message_that_runs_only_at_its_second_receive_is_named() -> Result<(), TestError> {
    let decode = |delivery: &Delivery| match delivery.receive_count() {
        Some(1) => Err(HandlerError::from("not yet")),
        _ => Ok(()),
    };
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .sqs_with(decode, async |_: Message<()>| Ok(())))
    };
    let cases = first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await?;
    assert!(
        cases.to_string().contains("sends a message again"),
        "{cases}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_read_that_only_a_duplicate_makes_meets_each_fault() -> Result<(), TestError> {
    async fn pay(lab: Sandbox, event: LambdaEvent<Value>) -> Result<(), Error> {
        let (idempotency, deadline) = (lab.idempotency().build()?, event.context.deadline());
        let done = idempotency
            .run(event.payload.to_string(), &(), deadline, async |_| Ok(()))
            .await?;
        let read = lab.client().scan().table_name("orders");
        if event.payload == "pay"
            && matches!(done, Done::Duplicate { .. })
            && Box::pin(read.send()).await.is_err()
        {
            lab.fake::<Calls>().record("refund", "o-1");
        }
        Ok(())
    }
    let wire = |lab: Sandbox| Ok(service_fn(move |event| pay(lab.clone(), event)));
    let no_refund = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().count("refund"), 0);
        Ok(())
    };
    let end = first(usize::MAX, &shop().await?)
        .run_events_boxed(wire, ["pay", "ship"], no_refund)
        .await;
    fails_with(end, "before its response; in delivery 3");
    Ok(())
}

#[tokio::test]
async fn an_error_costs_a_stream_a_pause_and_not_a_timeout() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .timeout(Duration::from_mins(5))
        .start()
        .await?;
    let mut stream = Stream::kinesis("orders", lab.clock()).max_record_age(Duration::from_mins(15));
    (0..3).for_each(|number| drop(stream.put("k", &number)));
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        Ok(lab
            .idempotency()
            .build()?
            .kinesis(move |message: Message<u32, KinesisRecord>| {
                let answer = calls.record_and_time_out_once("charge", message.body.to_string());
                async { Ok(answer?) }
            }))
    };
    let all_are_done = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 3);
        Ok(())
    };
    let cases = first(1, &lab)
        .accept(Gap::NotSentAgain)
        .run_stream_boxed(wire, &stream, all_are_done)
        .await?;
    assert!(!cases.to_string().contains("not done either"), "{cases}");
    Ok(())
}
