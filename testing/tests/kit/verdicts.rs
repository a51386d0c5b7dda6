//! A test is green only if it has tried something and nothing has failed. A right function is not red.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use futures_util::TryFutureExt as _;
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Envelope, Event, EventKey, HandlerError, Key, Message};
use lambda_idempotency_testing::{Calls, Gap, Sandbox, Stream, TestError, sqs};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, one_is_shipped, order, shop, wire};

#[tokio::test]
async fn a_test_that_can_try_nothing_fails() -> Result<(), TestError> {
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let outer = |_| wire(&lab, fulfill);
    let end = lab
        .every_fault()
        .run_boxed(outer, &orders, |_| one_is_shipped(lab.clone()));
    fails_with(end.await, "the sandbox that `function` receives");
    let end = lab
        .every_fault()
        .modes([])
        .run_boxed(outer, &orders, one_is_shipped);
    fails_with(end.await, "one mode");
    fails_with(
        lab.every_fault().run_boxed(outer, [], one_is_shipped).await,
        "one message",
    );
    Ok(())
}

#[tokio::test]
async fn a_case_that_fails_only_once_is_not_forgiven() -> Result<(), TestError> {
    let (lab, has_failed) = (shop().await?, AtomicBool::new(false));
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        wire(&lab, move |message: Message<Order>| {
            calls.record("charge", format!("{:?}", message.delivery().sent_at()));
            fulfill(message)
        })
    };
    let flaky = async |lab: Sandbox| {
        assert!(lab.fake::<Calls>().keys("charge") == 1 || has_failed.swap(true, Relaxed));
        Ok(())
    };
    fails_with(
        first(9, &lab).run_boxed(wire, [&order("o-1")], flaky).await,
        "This case passed when it ran again alone",
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn cases_that_share_state_run_one_at_a_time() -> Result<(), TestError> {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    for wire_resets in [false, true] {
        let wire = |lab: Sandbox| {
            if wire_resets && !lab.fake::<AtomicBool>().swap(true, Relaxed) {
                HAS_RUN.store(false, Relaxed);
            }
            wire(&lab, |message: Message<Order>| {
                HAS_RUN.store(true, Relaxed);
                fulfill(message)
            })
        };
        let disturbed = AtomicUsize::new(0);
        let has_run = async |_| {
            let has_run = HAS_RUN.fetch_and(wire_resets, Relaxed);
            disturbed.fetch_add(usize::from(!has_run), Relaxed);
            assert!(has_run);
            Ok(())
        };
        first(8, &shop().await?)
            .accept(Gap::BlindInvariant)
            .accept(Gap::SharedState)
            .run_boxed(wire, [&order("o-1")], has_run)
            .await?;
        assert_eq!(disturbed.load(Relaxed), 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_dead_letter_is_not_delivered_again() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        wire(&lab, move |_: Message<Order>| {
            calls.record("try", "");
            async { Err::<(), HandlerError>("never".into()) }
        })
    };
    let five_at_most = async |lab: Sandbox| {
        assert!(lab.fake::<Calls>().count("try") <= 5);
        Ok(())
    };
    first(1, &shop().await?)
        .accept(Gap::NotDone)
        .run_boxed(wire, [&order("o-1")], five_at_most)
        .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_second_sending_has_a_new_envelope() -> Result<(), TestError> {
    let lab = shop().await?;
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        let service = wire(&lab, move |message: Message<Order>| {
            let delivery = message.delivery();
            calls.record(
                "charge",
                delivery
                    .event_bridge_id()
                    .or(delivery.sns_message_id())
                    .unwrap(),
            );
            fulfill(message)
        })?;
        Ok(service.envelope(Envelope::Detect))
    };
    let one_charge = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    for (message, key) in [
        (order("o-1").sns("n-1"), Key::sns_message_id()),
        (order("o-1").event_bridge("e-1"), Key::event_bridge_id()),
    ] {
        let end = lab
            .every_fault()
            .run_boxed(wire, [&message], one_charge)
            .await;
        fails_with(end, "sends the message again before the retry");
        let keyed = |lab| Ok(wire(lab)?.key(key.clone()));
        let cases = first(1, &lab)
            .accept(Gap::NotSentAgain)
            .run_boxed(keyed, [&message], one_charge)
            .await?;
        assert_eq!(cases.not_sent_again, 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_stream_with_many_retries_discards_its_poison() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let mut stream = Stream::kinesis("numbers", lab.clock())
        .bisect_on_error()
        .max_retry_attempts(10_000);
    stream.put("a", "poison");
    stream.put("a", &1);
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .kinesis(async |_: Message<u32, KinesisRecord>| Ok(())))
    };
    let one_is_done = async |lab: Sandbox| {
        assert_eq!(lab.records().await?.len(), 1);
        Ok(())
    };
    first(2, &lab)
        .accept(Gap::NotSentAgain)
        .accept(Gap::NotDone)
        .run_stream_boxed(wire, &stream, one_is_done)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_group_on_a_standard_queue_keeps_no_order() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let last = lab.fake::<AtomicUsize>();
        let store = move |message: Message<usize>| {
            last.store(message.body, Relaxed);
            async { Ok(()) }
        };
        Ok(lab.idempotency().build()?.sqs(store).concurrency(1))
    };
    let second_stays = async |lab: Sandbox| {
        assert_eq!(lab.fake::<AtomicUsize>().load(Relaxed), 2);
        Ok(())
    };
    let messages = [1, 2].map(|n| sqs::json(&n).system_attribute("MessageGroupId", "t-1"));
    let end = shop()
        .await?
        .every_fault()
        .run_boxed(wire, &messages, second_stays)
        .await;
    fails_with(end, "in reverse order");
    Ok(())
}

#[tokio::test]
async fn events_at_the_same_time_have_their_own_request_ids() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        Ok(service_fn(move |event: LambdaEvent<u32>| {
            lab.fake::<Calls>().record("run", event.context.request_id);
            lab.client().list_tables().send().map_ok(drop)
        }))
    };
    let ids_differ = async |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        assert_eq!(calls.keys("run"), calls.count("run"));
        Ok(())
    };
    first(12, &shop().await?)
        .run_events_boxed(wire, [1, 2], ids_differ)
        .await?;
    Ok(())
}

#[tokio::test]
async fn an_event_under_its_id_leaves_the_second_sendings_of_others() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        Ok(service_fn(move |event: LambdaEvent<Value>| {
            let idempotency = idempotency.clone();
            let key = event
                .payload
                .pointer("/detail/order")
                .or(event.payload.pointer("/requestContext/requestId"))
                .unwrap_or(&event.payload["id"])
                .to_string();
            async move {
                let run = idempotency.run(key, &(), event.context.deadline(), async |_| Ok(()));
                run.await.map(drop)
            }
        }))
    };
    let events = [
        json!({ "id": "e-1", "detail-type": "Paid", "detail": { "order": "o-1" } }),
        json!({ "id": "e-2", "detail-type": "Tick", "detail": {} }),
        json!({ "requestContext": { "apiId": "a", "requestId": "r-1" } }),
    ];
    let cases = first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_events_boxed(wire, events, async |_| Ok(()))
        .await?;
    assert_eq!(cases.not_sent_again, 2);
    Ok(())
}

#[tokio::test]
async fn state_that_a_planning_run_has_left_is_named() -> Result<(), TestError> {
    static KEYS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let take = || std::mem::take(&mut *KEYS.lock().unwrap()).len();
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .event(async |message: Message<Value, Event>| {
                KEYS.lock()
                    .unwrap()
                    .insert(message.downstream_key("charge").to_string());
                Ok(())
            }))
    };
    let event: Value = order("o-1").event_bridge("e-1").body().parse()?;
    let one_case = first(1, &shop().await?).accept(Gap::NotSentAgain);
    let resets_last = async |_| {
        let charges = KEYS.lock().unwrap().len();
        assert_eq!(charges, 1);
        take();
        Ok(())
    };
    for options in [one_case.clone(), one_case.clone().one_at_a_time()] {
        let end = options.run_events_boxed(wire, [&event], resets_last).await;
        fails_with(end, "reset that state before it asserts");
        take();
    }
    let resets_first = async |_| {
        assert_eq!(take(), 1);
        Ok(())
    };
    one_case
        .one_at_a_time()
        .run_events_boxed(wire, [&event], resets_first)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_key_from_a_broker_is_named() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let service = lab
            .idempotency()
            .build()?
            .event(async |_: Message<Value, Event>| Ok(()));
        Ok(service.pipe().key(EventKey::body("/messageID")?))
    };
    let event = json!([{ "eventSource": "aws:amq", "messageID": "ID:b-1", "data": "e30=" }]);
    let cases = first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_events_boxed(wire, [event], async |_| Ok(()));
    assert_eq!(cases.await?.not_sent_again, 1);
    Ok(())
}

#[cfg(unix)]
#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_low_limit_of_open_files_fails_no_test() -> Result<(), TestError> {
    let test = "orders::a_fifo_group_and_events_in_order_are_never_reversed";
    let ended = std::process::Command::new("sh")
        .args([
            "-c",
            &format!("ulimit -Sn 20 && exec \"$0\" --include-ignored --exact {test}"),
        ])
        .arg(std::env::current_exe()?)
        .output()?;
    let output = String::from_utf8(ended.stdout)?;
    assert!(output.contains("ok. 1 passed"), "{output}");
    Ok(())
}
