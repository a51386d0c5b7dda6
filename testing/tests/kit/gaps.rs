//! A test whose invariant holds fails with what the kit could not judge, unless it accepts that gap.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use aws_sdk_dynamodb::types::{
    AttributeValue::S, ConditionCheck, Delete, Get, TransactGetItem, TransactWriteItem,
};
use futures_util::FutureExt as _;
use futures_util::future::OptionFuture;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Key, Message, Outcome, Snapshot, Transaction, Update};
use lambda_idempotency_testing::{
    Calls, EveryFault, Gap, Mode, Request, Sandbox, Stream, TestError, sqs,
};
use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, gaps_of, one_is_shipped, order, shop, wire};

#[track_caller]
fn says(gaps: &str, words: &str) {
    assert!(gaps.contains(words), "{words:?} is not in {gaps:?}");
}

/// Returns the gaps in the first cases of a handler that does this before it ships.
async fn after<F: Future<Output = ()> + Send + 'static>(
    lab: &Sandbox,
    work: impl Fn(Sandbox) -> F + Clone + Send + Sync + 'static,
) -> String {
    let wire = |lab: Sandbox| {
        let work = work.clone();
        wire(&lab.clone(), move |message: Message<Order>| {
            let work = Box::pin(work(lab.clone()));
            async {
                work.await;
                fulfill(message).await
            }
        })
    };
    // Two sendings of one order are no race.
    let orders = [order("o-1"), order("o-1")];
    gaps_of(first(1, lab).run_boxed(wire, &orders, one_is_shipped).await)
}

async fn read(lab: Sandbox, is_consistent: bool) {
    let scan = lab.client().scan().table_name("stock");
    scan.consistent_read(is_consistent).send().await.unwrap();
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_gap_fails_the_test_unless_it_is_accepted_by_name() -> Result<(), TestError> {
    let (lab, messages) = (shop().await?, [order("o-1"), sqs::text("poison")]);
    let run =
        |test: EveryFault| test.run_boxed(|lab| wire(&lab, fulfill), &messages, async |_| Ok(()));
    let line = "\n    sandbox.every_fault().accept(Gap::NotDone).accept(Gap::BlindInvariant)";

    fails_with(run(first(1, &lab)).await, line);
    let one = || first(1, &lab).accept(Gap::NotDone);
    fails_with(run(one()).await, line);
    let gaps = gaps_of(run(one()).await);
    assert!(
        gaps.starts_with("- BlindInvariant: ") && gaps.lines().count() == 1,
        "{gaps}"
    );

    let cases = run(one().accept(Gap::BlindInvariant)).await?;
    assert_eq!(cases.gaps().len(), 2, "{cases}");
    Ok(())
}

#[tokio::test]
async fn state_outside_the_sandbox_is_a_gap_unless_the_test_has_chosen_it() -> Result<(), TestError>
{
    static KEYS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    async fn pay(message: Message<Order>) -> Result<(), HandlerError> {
        let charge = async |key| Ok::<_, HandlerError>(KEYS.lock().unwrap().insert(key));
        message.step("charge", charge).await.map(drop)
    }
    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().strict_steps().build()?;
        Ok(idempotency.sqs(pay).key(Key::body("/order_id")?))
    };
    let is_charged_once = async |_| {
        let keys = std::mem::take(&mut *KEYS.lock().unwrap());
        assert_eq!(keys.len(), 1);
        Ok(())
    };
    let (lab, orders) = (shop().await?, [order("o-1")]);

    let end = first(2, &lab).run_boxed(wire, &orders, is_charged_once);
    says(&gaps_of(end.await), "one_at_a_time()");

    let test = first(2, &lab).one_at_a_time();
    let cases = test.run_boxed(wire, &orders, is_charged_once).await?;
    assert!(cases.left_out > 0 && cases.gaps().is_empty(), "{cases}");
    Ok(())
}

#[tokio::test]
async fn a_fault_that_misses_its_request_is_only_printed() -> Result<(), TestError> {
    // Only the first run reads, so each later request has another position than was planned.
    let has_read = Arc::new(AtomicBool::new(false));
    let wire = |lab: Sandbox| {
        let has_read = has_read.clone();
        wire(&lab.clone(), move |_: Message<Order>| {
            let read = (!has_read.swap(true, Relaxed)).then(|| read(lab.clone(), true));
            OptionFuture::from(read).map(|_| Ok(()))
        })
    };
    let is_done = async |lab: Sandbox| {
        assert_eq!(lab.records().await?.len(), 1);
        Ok(())
    };
    let orders = [order("o-1")];
    let cases = first(5, &shop().await?)
        .run_boxed(wire, &orders, is_done)
        .await?;
    says(&cases.to_string(), "some faults missed the request");
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}

#[tokio::test]
async fn a_message_that_was_done_before_the_test_is_named() -> Result<(), TestError> {
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let wire = |lab| wire(&lab, fulfill);
    lab.deliver(&wire(lab.clone())?, &orders)
        .await
        .assert_all(Outcome::Completed);
    for mode in [Mode::ClaimFirst, Mode::AtCommit] {
        let cases = first(1, &lab)
            .modes([mode])
            .run_boxed(wire, &orders, one_is_shipped);
        says(&gaps_of(cases.await), "done before the test");
    }
    Ok(())
}

#[tokio::test]
async fn a_poison_message_is_named() -> Result<(), TestError> {
    let messages = [order("o-1"), sqs::text("poison")];
    let cases =
        first(1, &shop().await?).run_boxed(|lab| wire(&lab, fulfill), &messages, one_is_shipped);
    says(&gaps_of(cases.await), "were not done either");
    Ok(())
}

#[tokio::test]
async fn an_invariant_that_ignores_its_sandbox_is_named() -> Result<(), TestError> {
    let orders = [order("o-1")];
    let cases =
        first(1, &shop().await?).run_boxed(|lab| wire(&lab, fulfill), &orders, async |_| Ok(()));
    says(&gaps_of(cases.await), "reads nothing");
    Ok(())
}

#[tokio::test]
async fn fakes_faults_and_clients_of_the_outer_sandbox_are_named() -> Result<(), TestError> {
    let outer = shop().await?;
    outer.fake::<Mutex<u32>>();
    outer.crash_before(Request::Commit);
    let gaps = after(&outer.clone(), move |_| read(outer.clone(), true)).await;
    for words in [
        "fakes of the outer",
        "faults of the outer",
        "client of the outer",
    ] {
        says(&gaps, words);
    }
    Ok(())
}

#[tokio::test]
async fn a_read_that_can_be_stale_or_race_is_named() -> Result<(), TestError> {
    says(
        &after(&shop().await?, |lab| read(lab, false)).await,
        "stale",
    );
    let gaps = after(&shop().await?, |lab| read(lab, true)).await;
    assert_eq!(gaps.lines().count(), 1, "{gaps}");
    says(&gaps, "two messages at once");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_read_need_not_be_consistent_if_each_commit_has_an_optimistic_lock()
-> Result<(), TestError> {
    let item = || serde_json::json!({ "sku": "s-2", "version": 0 });
    let update = |condition: &str| {
        let update = Update::of("stock").key("sku", "s-1").when(condition);
        let update = update.value(":read", 5).increment("quantity", -1);
        Transaction::new().write(update.rerun_if_condition_fails())
    };
    let new = Transaction::new;
    let key = || [("sku".to_owned(), AttributeValue::S("s-1".to_owned()))];
    let stock = |quantity: u8| serde_json::json!({ "sku": "s-1", "quantity": quantity });
    let stored = Some(lambda_idempotency::internal::to_item(stock(5))?);
    let (_, snapshot) = Snapshot::of_attributes("stock", key(), stored, &["quantity"])?;
    let locked = || new().write(snapshot.save(&stock(4)));
    let counter = Update::of("stock").key("sku", "all").increment("orders", 1);
    let if_missing = |condition: &str| {
        let update = Update::of("stock").key("sku", "s-2").when(condition);
        new().write(update.set("reserved = :one").value(":one", 1))
    };
    let rows: [(_, &[&str], _); 15] = [
        (if_missing("attribute_not_exists(sku)"), &["o-1"], false),
        (
            if_missing("attribute_not_exists(reserved)"),
            &["o-1"],
            false,
        ),
        (if_missing("attribute_not_exists(frozen)"), &["o-1"], true),
        (
            update("NOT attribute_not_exists(sku) AND quantity >= :read"),
            &["o-1"],
            true,
        ),
        (
            update("attribute_not_exists(frozen) AND quantity >= :read"),
            &["o-1"],
            true,
        ),
        (
            update("attribute_exists(sku) or quantity = :read"),
            &["o-1"],
            true,
        ),
        (
            update("(attribute_exists(sku) OR quantity > :read) AND quantity = :read"),
            &["o-1"],
            false,
        ),
        (new().write(snapshot.check()), &["o-1"], false),
        (locked(), &["o-1"], false),
        (locked().write(counter), &["o-1"], false),
        (update("quantity = :read"), &["o-1"], false),
        (locked(), &["o-1", "declined"], true),
        (
            new().put_if_newer("stock", item(), "version"),
            &["o-1"],
            true,
        ),
        (update("quantity <= :read"), &["o-1"], true),
        (
            update("attribute_exists(sku) OR quantity = :read"),
            &["o-1"],
            true,
        ),
    ];
    for (row, (transaction, orders, may_be_stale)) in rows.into_iter().enumerate() {
        let writes = transaction.writes().to_vec();
        let function = |lab: Sandbox| {
            let writes = writes.clone();
            wire(&lab.clone(), move |message: Message<Order>| {
                // The handler declines this order by what it has read, and writes nothing.
                let writes = writes
                    .iter()
                    .filter(|_| message.body.order_id != "declined");
                let transaction = writes.cloned().fold(Transaction::new(), Transaction::write);
                read(lab.clone(), false).map(|()| Ok(transaction))
            })
        };
        let lab = shop().await?;
        let orders: Vec<_> = orders.iter().copied().map(order).collect();
        let cases = first(0, &lab).run_boxed(function, &orders, async |_| Ok(()));
        let gaps = gaps_of(cases.await);
        assert_eq!(
            gaps.contains("stale data"),
            may_be_stale,
            "row {row}: {gaps}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_call_from_a_spawned_task_is_named() -> Result<(), TestError> {
    let forget = async |lab: Sandbox| {
        tokio::spawn(async move { lab.fake::<Calls>().record("mail", "") });
    };
    says(&after(&shop().await?, forget).await, "spawned task");
    Ok(())
}

#[tokio::test]
async fn a_request_after_the_response_and_a_race_of_one_event_are_named() -> Result<(), TestError> {
    let work = async |lab: Sandbox, event: LambdaEvent<Value>| {
        let idempotency = lab.idempotency().build()?;
        for key in ["reserve", "invoice"] {
            let order = serde_json::json!({ "order_id": key });
            let put = async |_| Ok(Transaction::new().put("orders", &order));
            (idempotency.run(key, &(), event.context.deadline(), put)).await?;
        }
        let orders = lab.client().scan().table_name("orders");
        Box::pin(orders.clone().consistent_read(true).send()).await?;
        tokio::spawn(orders.send());
        Ok::<_, TestError>(())
    };
    let wire = |lab: Sandbox| Ok(service_fn(move |event| work(lab.clone(), event)));
    let wait_for_it = async |lab: Sandbox| {
        tokio::task::yield_now().await;
        lab.items::<Value>("orders").await.map(drop)
    };
    let cases = first(0, &shop().await?).run_events_boxed(wire, [1, 1], wait_for_it);
    let gaps = gaps_of(cases.await);
    says(&gaps, "spawned task");
    says(&gaps, "two messages at once");
    Ok(())
}

#[tokio::test]
async fn an_assertion_that_fails_in_a_handler_is_named() -> Result<(), TestError> {
    let once = async |lab: Sandbox| assert!(lab.fake::<AtomicBool>().swap(true, Relaxed));
    says(&after(&shop().await?, once).await, "panicked");
    Ok(())
}

#[tokio::test]
async fn a_panic_outside_a_handler_fails_only_its_invocation() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        Ok(service_fn(move |_: LambdaEvent<u32>| {
            let read = read(lab.clone(), true);
            async {
                read.await;
                Ok::<_, TestError>(())
            }
        }))
    };
    let cases = first(2, &shop().await?).run_events_boxed(wire, [1], async |_| Ok(()));
    says(&gaps_of(cases.await), "panicked");
    Ok(())
}

#[tokio::test]
async fn a_request_that_is_rejected_is_named() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let service = lab
            .idempotency()
            .build()?
            .http(async |_: HttpRequest<()>| Ok(()));
        Ok(service.scope(Scope::anonymous()))
    };
    let requests = ["idempotency-key", "key"].map(|name| {
        let request = http::Request::post("/").header(name, "k-1");
        request.body("null".to_owned()).unwrap()
    });
    let cases =
        first(1, &shop().await?)
            .in_order()
            .run_requests_boxed(wire, requests, async |_| Ok(()));
    says(&gaps_of(cases.await), "4xx");
    Ok(())
}

#[tokio::test]
async fn keys_that_share_a_shard_are_named() -> Result<(), TestError> {
    let lab = shop().await?;
    let mut stream = Stream::kinesis("numbers", lab.clock());
    stream.put("a", &1);
    stream.put("b", &2);
    let handler = async |_: Message<u32, KinesisRecord>| Ok(());
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(handler));
    let cases = first(1, &lab).run_stream_boxed(wire, &stream, async |_| Ok(()));
    says(&gaps_of(cases.await), "share a shard");
    Ok(())
}

#[tokio::test]
async fn a_step_that_calls_no_fake_of_its_sandbox_is_named() -> Result<(), TestError> {
    async fn pay(lab: Sandbox, message: Message<Order>) -> Result<(), HandlerError> {
        read(lab, true).await;
        message
            .step("charge", async |_| Ok::<_, HandlerError>(()))
            .await
    }
    let wire = |lab: Sandbox| {
        Ok(lab
            .idempotency()
            .strict_steps()
            .build()?
            .sqs(move |message| pay(lab.clone(), message))
            .key(Key::body("/order_id")?))
    };
    let cases = first(1, &shop().await?)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    says(&gaps_of(cases), "outside its sandbox");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_read_in_a_statement_or_a_transaction_is_named() -> Result<(), TestError> {
    for text in ["SELECT * FROM \"stock\"", "select sku from stock"] {
        let select = move |lab: Sandbox| async move {
            let select = lab.client().execute_statement().statement(text);
            select.send().await.unwrap();
        };
        says(&after(&shop().await?, select).await, "stale");
    }
    let get = async |lab: Sandbox| {
        let get = Get::builder()
            .table_name("stock")
            .key("sku", S("s-1".into()));
        let get = TransactGetItem::builder().set_get(get.build().ok()).build();
        let read = lab.client().transact_get_items().transact_items(get);
        read.send().await.unwrap();
    };
    let gaps = after(&shop().await?, get).await;
    assert_eq!(gaps.lines().count(), 1, "{gaps}");
    says(&gaps, "two messages at once");
    Ok(())
}

#[tokio::test]
async fn a_read_of_an_own_item_in_the_table_of_records_is_named() -> Result<(), TestError> {
    let get = async |lab: Sandbox| {
        let get = lab.client().get_item().table_name("idempotency");
        get.key("id", S("total".into())).send().await.unwrap();
    };
    says(&after(&shop().await?, get).await, "stale");
    Ok(())
}

/// Returns the gaps of a handler that sends this request in two deliveries.
async fn repeated<F: Future<Output = Result<(), HandlerError>> + Send + 'static>(
    request: impl Fn(Sandbox) -> F + Copy + Send + Sync + 'static,
) -> Result<String, TestError> {
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| request(lab.clone()));
    let orders = [order("o-1")];
    let cases = first(1, &shop().await?).run_boxed(wire, &orders, async |_| Ok(()));
    Ok(gaps_of(cases.await))
}

#[tokio::test]
async fn a_client_token_that_has_to_outlast_a_delivery_is_named() -> Result<(), TestError> {
    for token in [Some("o-1"), None] {
        let gaps = repeated(move |lab| async move {
            let delete = Delete::builder()
                .table_name("stock")
                .key("sku", S("s-2".into()));
            let delete = TransactWriteItem::builder().delete(delete.build()?).build();
            let write = lab.client().transact_write_items().transact_items(delete);
            write
                .set_client_request_token(token.map(Into::into))
                .send()
                .await?;
            Ok(())
        });
        assert_eq!(gaps.await?.contains("client token"), token.is_some());
    }
    Ok(())
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn a_deduplication_id_that_has_to_outlast_a_delivery_is_named() -> Result<(), TestError> {
    let gaps = repeated(|lab| async move {
        let send = lab
            .sqs()
            .send_message()
            .queue_url("http://127.0.0.1/1/a.fifo");
        let send = send.message_body("1").message_group_id("all");
        send.message_deduplication_id("o-1").send().await?;
        Ok(())
    });
    assert!(gaps.await?.contains("deduplication id"));
    Ok(())
}

#[tokio::test]
async fn a_condition_check_is_no_write() -> Result<(), TestError> {
    async fn check(lab: Sandbox) -> Result<Transaction, HandlerError> {
        read(lab, false).await;
        let check = ConditionCheck::builder()
            .table_name("stock")
            .key("sku", S("s-1".into()))
            .condition_expression("attribute_exists(sku)");
        Ok(Transaction::new().write(check.build()?))
    }
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| check(lab.clone()));
    let cases = first(1, &shop().await?)
        .run_boxed(wire, [&order("o-1")], async |lab| {
            lab.records().await.map(drop)
        })
        .await?;
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn retries_that_outlast_an_overload_are_named() -> Result<(), TestError> {
    async fn save(lab: Sandbox) -> Result<(), HandlerError> {
        let put = lab
            .client()
            .put_item()
            .table_name("orders")
            .item("order_id", S("o-1".into()));
        if Box::pin(put.clone().send()).await.is_err() {
            tokio::time::sleep(Duration::from_millis(3100)).await;
            drop(Box::pin(put.item("updated_at", S("later".into())).send()).await);
        }
        Ok(())
    }
    let lab = Sandbox::builder()
        .table("orders", ["order_id"])
        .start()
        .await?;
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| save(lab.clone()));
    let cases = first(usize::MAX, &lab)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    says(&gaps_of(cases), "the end of your own retries");
    Ok(())
}

#[tokio::test]
async fn a_number_that_the_invariant_rounds_is_named() -> Result<(), TestError> {
    let lab = shop().await?;
    let wei =
        RawValue::from_string(r#"{"order_id":"o-0","wei":1000000000000000001000}"#.to_owned())?;
    lab.seed("orders", [wei]).await?;
    let reads = async |lab: Sandbox| lab.items::<Value>("orders").await.map(drop);
    let cases = first(1, &lab)
        .run_boxed(|lab| wire(&lab, fulfill), [&order("o-1")], reads)
        .await;
    says(&gaps_of(cases), "rounds");
    Ok(())
}

#[tokio::test]
async fn a_failure_names_the_mistakes_of_the_test_itself() -> Result<(), TestError> {
    let outer = shop().await?;
    let message = [order("o-1")];
    let of_outer = |_| one_is_shipped(outer.clone());
    let end = first(1, &outer)
        .run_boxed(|lab| wire(&lab, fulfill), &message, of_outer)
        .await;
    fails_with(end, "the invariant reads nothing from the sandbox");

    let misspelled = async |lab: Sandbox| {
        Box::pin(lab.client().scan().table_name("stok").send()).await?;
        Ok(())
    };
    let end = first(1, &outer)
        .run_boxed(|lab| wire(&lab, fulfill), &message, misspelled)
        .await;
    fails_with(end, "ResourceNotFound");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_machine_that_stalls_during_an_overload_is_not_taken_for_a_long_pause()
-> Result<(), TestError> {
    static HAS_STALLED: AtomicBool = AtomicBool::new(false);
    async fn save(lab: Sandbox) -> Result<(), HandlerError> {
        let put = lab.client().put_item().table_name("orders");
        let put = put.item("order_id", S("o-1".into()));
        let fails = async || Box::pin(put.clone().send()).await.is_err();
        // Only an overload fails two calls in a row.
        if fails().await && fails().await {
            if !HAS_STALLED.swap(true, Relaxed) {
                std::thread::sleep(Duration::from_millis(3100));
            }
            fails().await;
        }
        Ok(())
    }
    let tables = Sandbox::builder().table("orders", ["order_id"]);
    let lab = tables.start().await?;
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| save(lab.clone()));
    let cases = first(usize::MAX, &lab)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    assert!(HAS_STALLED.load(Relaxed));
    let gaps = gaps_of(cases);
    assert!(!gaps.contains("your own retries"), "{gaps}");
    Ok(())
}
