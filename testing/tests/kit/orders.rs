//! The ways in which messages arrive under every fault, and the options.

use std::sync::Mutex;

use aws_sdk_dynamodb::types::AttributeValue;
use futures_util::future::OptionFuture;
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Delivery, Event, EventKey, HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{Calls, EveryFault, Gap, Mode, Sandbox, Stream, TestError, sqs};
use lambda_runtime::{Service as _, service_fn};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{
    Order, fails_with, first, fulfill, left, one_is_charged, order, order_of, shop, wire,
};

async fn in_one_mode() -> Result<EveryFault, TestError> {
    Ok(shop().await?.every_fault().modes([Mode::ClaimFirst]))
}

async fn anything(_: Sandbox) -> Result<(), TestError> {
    Ok(())
}

#[tokio::test]
async fn a_function_without_a_key_is_told_what_was_not_tried() -> Result<(), TestError> {
    let lab = shop().await?;
    let few = || {
        lab.every_fault()
            .accept(Gap::NotSentAgain)
            .accept(Gap::BlindInvariant)
            .modes([Mode::ClaimFirst])
            .max_cases(1)
    };
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.sqs(fulfill));
    let of_queue = few().run_boxed(wire, [&order("o-1")], anything).await?;
    let mut stream = Stream::kinesis("orders", lab.clock());
    stream.put("a", &1);
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .kinesis(async |_: Message<u32, KinesisRecord>| Ok(())))
    };
    let of_stream = few().run_stream_boxed(wire, &stream, anything).await?;
    for cases in [of_queue, of_stream] {
        assert_eq!(cases.not_sent_again, 1);
        assert!(cases.to_string().contains("set `.key(…)`"), "{cases}");
        assert!(cases.to_string().contains("the limits left out"), "{cases}");
    }
    Ok(())
}

#[tokio::test]
async fn the_eleventh_message_meets_faults() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        let service = wire(&lab, move |_: Message<Order>| {
            calls.record("mail", "");
            async { Ok(()) }
        })?;
        Ok(service.skip_if(|delivery| delivery.body() == "ping"))
    };
    let mut messages: Vec<_> = (0..10).map(|_| sqs::text("ping")).collect();
    messages.push(order("o-1"));
    let one_mail = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().count("mail"), 1);
        Ok(())
    };
    let end = shop()
        .await?
        .every_fault()
        .run_boxed(wire, &messages, one_mail)
        .await;
    let error = end.unwrap_err().to_string();
    assert!(
        error.contains("in delivery 2, the function crashes"),
        "{error}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_fifo_group_and_events_in_order_are_never_reversed() -> Result<(), TestError> {
    async fn overwrite<S>(message: Message<Order, S>) -> Result<Transaction, HandlerError> {
        Ok(Transaction::new().put(
            "orders",
            json!({ "order_id": "last", "sku": message.body.sku }),
        ))
    }
    let last_stays = async |lab: Sandbox| {
        assert_eq!(lab.items::<Order>("orders").await?[0].sku, "s-2");
        Ok(())
    };
    // The crashes and the other orders.
    let first_cases = in_one_mode().await?.max_cases(14);
    let messages = [order("o-1").fifo("a"), order_of("s-2", "o-2").fifo("a")];
    first_cases
        .clone()
        .run_boxed(|lab| wire(&lab, overwrite), &messages, last_stays)
        .await?;
    let events = messages.map(|message| serde_json::from_str::<Value>(message.body()).unwrap());
    let wire = |lab: Sandbox| {
        let service = lab.idempotency().build()?.event(overwrite::<Event>);
        Ok(service.key_by(|order: &Order| order.order_id.clone()))
    };
    first_cases
        .in_order()
        .run_events_boxed(wire, events, last_stays)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_check_sees_the_tables_after_each_delivery() -> Result<(), TestError> {
    let checked = in_one_mode().await?.after_each_delivery(async |lab| {
        assert_eq!(left(&lab).await?, 4);
        Ok(())
    });
    let end = checked
        .run_boxed(|lab| wire(&lab, fulfill), [&order("o-1")], anything)
        .await;
    let error = end.unwrap_err().to_string();
    assert!(
        error.contains("request 1 (claim)\nthe check after delivery 1 fails"),
        "{error}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spawned_test_has_all_items_in_each_case() -> Result<(), TestError> {
    let lab = shop().await?;
    lab.seed(
        "orders",
        (0..30).map(|id| json!({ "order_id": id.to_string() })),
    )
    .await?;
    let has_all = |lab: Sandbox| async move {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 31);
        Ok(())
    };
    let few = lab.every_fault().max_cases(2);
    tokio::spawn(async move {
        few.run(|lab| wire(&lab, fulfill), &[order("o-1")], has_all)
            .await
    })
    .await??;
    Ok(())
}

#[tokio::test]
async fn each_case_has_the_indexes_and_their_rules() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("orders", ["order_id"]);
    let lab = tables.index("orders", "by-sku", ["sku"]).start().await?;
    let wire = |lab| wire(&lab, async |_: Message<Order>| Ok(()));
    let has_them = async |lab: Sandbox| {
        lab.client()
            .scan()
            .table_name("orders")
            .index_name("by-sku")
            .send()
            .await?;
        let too_long = json!({ "order_id": "o-1", "sku": "s".repeat(2049) });
        assert!(lab.seed("orders", [too_long]).await.is_err());
        Ok(())
    };
    lab.every_fault()
        .max_cases(1)
        .run_boxed(wire, [&order("o-1")], has_them)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_warm_environment_misses_a_message_that_another_one_gets() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let seen = Mutex::new(String::new());
        wire(&lab.clone(), move |message: Message<Order>| {
            let mut seen = seen.lock().unwrap();
            seen.push_str(&message.body.order_id);
            *lab.fake::<Mutex<bool>>().lock().unwrap() |= *seen == "ac";
            async { Ok(()) }
        })
    };
    let none_is_stale = async |lab: Sandbox| {
        assert!(!*lab.fake::<Mutex<bool>>().lock().unwrap());
        Ok(())
    };
    let messages = ["a", "b", "c"].map(|id| order(id).fifo("tea"));
    let end = in_one_mode()
        .await?
        .run_boxed(wire, &messages, none_is_stale)
        .await;
    fails_with(end, "two warm environments");
    Ok(())
}

#[tokio::test]
async fn a_run_or_a_statement_that_only_a_recovery_needs_meets_each_fault() -> Result<(), TestError>
{
    async fn recover(
        lab: Sandbox,
        message: Message<Order>,
        uses_run: bool,
    ) -> Result<(), HandlerError> {
        let execute = |text| Box::pin(lab.client().execute_statement().statement(text).send());
        execute("SELECT * FROM orders").await?;
        if !std::mem::replace(&mut *lab.fake::<Mutex<bool>>().lock().unwrap(), true) {
            return Ok(());
        }
        if uses_run {
            let work = |_| async { Ok::<_, HandlerError>(Transaction::new()) };
            lab.idempotency()
                .build()?
                .run("k", &1, message.deadline(), work)
                .await?;
        } else {
            execute("DELETE FROM orders WHERE order_id = 'o-1'").await?;
        }
        Ok(())
    }
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let planned = async |uses_run, recovers: bool| {
        let wire = |lab: Sandbox| {
            *lab.fake::<Mutex<bool>>().lock().unwrap() &= recovers;
            wire(&lab.clone(), move |message| {
                recover(lab.clone(), message, uses_run)
            })
        };
        first(0, &lab)
            .accept(Gap::StaleReads)
            .accept(Gap::NoRace)
            .accept(Gap::BlindInvariant)
            .run_boxed(wire, &orders, anything)
            .await
            .unwrap()
            .left_out
    };
    let without = planned(false, false).await;
    for uses_run in [true, false] {
        assert!(planned(uses_run, true).await > without + 10, "{uses_run}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_fifo_message_returns_under_the_ids_of_a_redrive() -> Result<(), TestError> {
    let keys: [fn(&Delivery) -> Option<&str>; 2] = [Delivery::message_id, |one| {
        one.system_attribute("MessageDeduplicationId")
    }];
    let (messages, in_one_mode) = ([order("o-1").fifo("a")], in_one_mode().await?);
    for key in keys {
        let wire = |lab: Sandbox| {
            let calls = lab.fake::<Calls>();
            wire(&lab, move |message: Message<Order>| {
                calls.record("charge", key(message.delivery()).unwrap());
                async { Ok(()) }
            })
        };
        let one_charge = async |lab: Sandbox| {
            assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
            Ok(())
        };
        fails_with(
            in_one_mode
                .clone()
                .run_boxed(wire, &messages, one_charge)
                .await,
            "a redrive by SQS",
        );
    }
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .build()?
            .sqs(fulfill)
            .key(Key::jmespath("attributes.MessageDeduplicationId")?))
    };
    let cases = in_one_mode
        .max_cases(1)
        .accept(Gap::NotMoved)
        .accept(Gap::BlindInvariant)
        .run_boxed(wire, &messages, anything)
        .await?;
    assert!(
        cases.to_string().contains("not tried: a redrive"),
        "{cases}"
    );
    Ok(())
}

#[tokio::test]
async fn a_warm_service_keeps_its_fields() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let service = lab
            .idempotency()
            .build()?
            .event(async |_: Message<Value, Event>| {
                Ok(Transaction::new().put("orders", json!({ "order_id": "o-1" })))
            });
        let (mut service, mut has_seen) = (service.key_by(|_: &Value| "o-1".to_owned()), false);
        Ok(service_fn(move |event| {
            let work = (!std::mem::replace(&mut has_seen, true)).then(|| service.call(event));
            async { OptionFuture::from(work).await.transpose() }
        }))
    };
    let is_booked = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 1);
        Ok(())
    };
    fails_with(
        in_one_mode()
            .await?
            .run_events_boxed(wire, [json!({})], is_booked)
            .await,
        "is denied",
    );
    Ok(())
}

#[tokio::test]
async fn two_fifo_queues_keep_no_order_within_a_group() -> Result<(), TestError> {
    async fn note(message: Message<Order>) -> Result<Transaction, HandlerError> {
        let state = serde_json::json!({ "order_id": "o-1", "state": message.body.order_id });
        Ok(Transaction::new().put("orders", state))
    }
    let messages =
        ["placed", "canceled"].map(|queue| order(queue).field("eventSourceARN", queue).fifo("o-1"));
    let is_canceled = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?[0]["state"], "canceled");
        Ok(())
    };
    let end = first(20, &shop().await?)
        .run_boxed(|lab| wire(&lab, note), &messages, is_canceled)
        .await;
    fails_with(end, "in reverse order");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_lost_update_between_events_shows_unless_they_come_in_order() -> Result<(), TestError> {
    async fn ship(
        lab: Sandbox,
        message: Message<Order, Event>,
    ) -> Result<Transaction, HandlerError> {
        if message.body.order_id == "atomic" {
            return fulfill(Message::new(message.body)).await;
        }
        let stock = lab
            .client()
            .get_item()
            .table_name("stock")
            .key("sku", AttributeValue::S("s-1".into()));
        let item = Box::pin(stock.send()).await?.item.unwrap();
        let quantity: u32 = item["quantity"].as_n().unwrap().parse()?;
        Ok(Transaction::new().put("stock", json!({ "sku": "s-1", "quantity": quantity - 1 })))
    }
    let wire = |lab: Sandbox| {
        let service = lab
            .idempotency()
            .build()?
            .event(move |message| ship(lab.clone(), message));
        Ok(service.key(EventKey::body("/order_id")?))
    };
    let three_are_left = async |lab| {
        assert_eq!(left(&lab).await?, 3);
        Ok(())
    };
    let events = ["atomic", "reading"].map(|id| json!({ "order_id": id, "sku": "s-1" }));
    let end = first(20, &shop().await?)
        .accept(Gap::StaleReads)
        .accept(Gap::NoRace)
        .run_events_boxed(wire, events, three_are_left)
        .await;
    fails_with(end, "the last one first");

    // These have second sendings, which must not make them overlap.
    let events =
        ["reading", "atomic"].map(|id| order(id).event_bridge(id).body().parse::<Value>().unwrap());
    first(20, &shop().await?)
        .accept(Gap::StaleReads)
        .accept(Gap::NoRace)
        .in_order()
        .run_events_boxed(wire, events, three_are_left)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_second_sending_runs_at_the_same_time_as_the_first() -> Result<(), TestError> {
    async fn pay(lab: Sandbox, message: Message<Order>) -> Result<(), HandlerError> {
        let bank = lab.fake::<Calls>();
        let is_paid = bank.keys("charge") > 0;
        bank.slow_reply().await;
        if !is_paid {
            bank.record("charge", message.delivery().message_id().unwrap());
        }
        Ok(())
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |message| pay(lab.clone(), message));
    let faults = first(12, &shop().await?).modes([Mode::AtCommit]);
    let end = faults
        .run_boxed(wire, [&order("o-1")], one_is_charged)
        .await;
    fails_with(end, "sent twice, in separate environments");
    Ok(())
}

#[tokio::test]
async fn a_cache_that_mixes_up_two_events_is_not_blamed_on_a_fault() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let cache = std::sync::OnceLock::new();
        let handler = move |event: Message<Value, Event>| {
            let order = cache.get_or_init(|| event.body).clone();
            async { Ok(Transaction::new().put("orders", order)) }
        };
        Ok(lab
            .idempotency()
            .build()?
            .event(handler)
            .key(EventKey::body("/order_id")?))
    };
    let events = ["o-1", "o-2"].map(|id| json!({ "order_id": id }));
    let two_orders = async |lab: Sandbox| {
        assert_eq!(lab.items::<Value>("orders").await?.len(), 2);
        Ok(())
    };
    let end = in_one_mode()
        .await?
        .in_order()
        .run_events_boxed(wire, events, two_orders)
        .await;
    fails_with(end, "in one warm environment): no fault");
    Ok(())
}
