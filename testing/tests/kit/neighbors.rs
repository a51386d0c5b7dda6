//! Shards, tables, invocations and tests next to each other.

use std::process::Command;
use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue::S, Put, TransactWriteItem};
use futures_util::future::join;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{HandlerError, Message, Outcome, Transaction, Update};
use lambda_idempotency_testing::{
    Fault, Gap, ManualClock, Mode, Request, Sandbox, Stream, TestError,
};
use lambda_runtime::{LambdaEvent, Service as _};

use crate::boxed::RunBoxed as _;
use crate::shop::{first, fulfill, left, one_is_shipped, order, order_of, shop, wire};

const HANGS: Duration = Duration::from_mins(1);

#[tokio::test]
async fn a_blocked_shard_lets_no_record_of_another_grow_old() -> Result<(), TestError> {
    for (bad, good) in [("a", "b"), ("b", "a")] {
        let lab = Sandbox::builder().start().await?;
        let stream = Stream::kinesis("numbers", lab.clock()).shards(64);
        let mut stream = stream.max_record_age(Duration::from_mins(1));
        stream.put(bad, "poison");
        stream.put(good, &1);
        let handler = async |_: Message<u32, KinesisRecord>| Ok(());
        let wire = |lab: Sandbox| Ok::<_, TestError>(lab.idempotency().build()?.kinesis(handler));
        let one_is_done = async |lab: Sandbox| {
            assert_eq!(lab.records().await?.len(), 1);
            Ok(())
        };
        first(1, &lab)
            .accept(Gap::NotSentAgain)
            .accept(Gap::NotDone)
            .run_stream_boxed(wire, &stream, one_is_done)
            .await?;

        let mut service = wire(lab.clone())?;
        let function = async |event: serde_json::Value, context| {
            let event = LambdaEvent::new(serde_json::from_str(&event.to_string())?, context);
            Ok::<_, TestError>(serde_json::to_value(service.call(event).await?)?)
        };
        stream.drain(&lab, function).await;
        assert_eq!(stream.discarded().len(), 1);
    }
    Ok(())
}

#[test]
fn changes_of_two_tables_have_different_event_ids() {
    let [one, other] = ["orders", "refunds"].map(|table| {
        let mut stream = Stream::dynamodb(table, &ManualClock::new());
        stream.put("a", &serde_json::json!({}));
        stream.next_batch().unwrap().event()["Records"][0]["eventID"].clone()
    });
    assert_ne!(one, other);
}

#[test]
fn a_stream_takes_any_batch_size() {
    let mut stream = Stream::kinesis("numbers", &ManualClock::new()).batch_size(usize::MAX);
    for number in 0..2 {
        stream.put("a", &number);
        let batch = stream.next_batch().unwrap();
        assert!(stream.finish(&batch, Some(&().into())));
    }
}

#[tokio::test]
async fn transactions_meet_on_an_item_with_any_key() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("lines", ["order", "id"])
        .start()
        .await?;
    lab.wire().show_conflicts();
    let put = |order: &str| {
        let put = Put::builder()
            .table_name("lines")
            .item("order", S(order.into()));
        let put = TransactWriteItem::builder().set_put(put.item("id", S("1".into())).build().ok());
        lab.client()
            .transact_write_items()
            .transact_items(put.build())
            .send()
    };
    for (other, conflicts) in [("o-2", 0), ("o-1", 1)] {
        drop(join(put("o-1"), put(other)).await);
        assert_eq!(lab.wire().conflicts(), conflicts);
    }
    Ok(())
}

#[tokio::test]
async fn an_item_with_any_key_is_throttled() -> Result<(), TestError> {
    let lab = shop().await?;
    lab.wire().throttle_item("orders", "o-1");
    let end = lab.deliver(&wire(&lab, fulfill)?, [&order("o-1")]).await;
    end.assert_all(Outcome::Failed);
    Ok(())
}

#[tokio::test]
async fn the_pauses_of_a_throttled_message_leave_its_neighbor_time() -> Result<(), TestError> {
    let lab = shop().await?;
    lab.wire().throttle_item("stock", "s-1");
    let client = lab.client();
    let slow = move |message: Message<crate::shop::Order>| {
        let client = client.clone();
        async move {
            for _ in 0..if message.body.sku == "s-2" { 10 } else { 0 } {
                client.scan().table_name("stock").send().await?;
            }
            fulfill(message).await
        }
    };
    let orders = [order("o-1"), order_of("s-2", "o-2")];
    let end = lab.deliver(&wire(&lab, slow)?, &orders).await;
    assert_eq!(
        end.outcomes(),
        [Outcome::Failed, Outcome::Completed].map(Some)
    );
    Ok(())
}

#[tokio::test]
async fn a_crash_ends_the_invocation_that_meets_it() -> Result<(), TestError> {
    let lab = shop().await?;
    lab.fail("Scan", Fault::CrashBefore);
    let healthy = lab.invoke(lab.client().list_tables().send());
    let crashing = lab.invoke(lab.client().scan().table_name("stock").send());
    let (healthy, crashed) = tokio::time::timeout(HANGS, join(healthy, crashing)).await?;
    assert!(healthy.is_some() && crashed.is_none());
    Ok(())
}

#[tokio::test]
async fn a_crash_in_a_spawned_attempt_ends_all_invocations() -> Result<(), TestError> {
    let lab = shop().await?;
    let handler = async |_: HttpRequest<()>| Ok::<_, HandlerError>(());
    let mut service = lab
        .idempotency()
        .build()?
        .http(handler)
        .scope(Scope::anonymous());
    let request = http::Request::post("/").header("idempotency-key", "k-1");
    lab.crash_before(Request::Commit);
    let waiting = lab.invoke(std::future::pending::<()>());
    let crashing = lab.invoke(service.call(request.body("null".to_owned())?));
    let (waiting, crashed) = tokio::time::timeout(HANGS, join(waiting, crashing)).await?;
    assert!(waiting.is_none() && crashed.is_none());
    Ok(())
}

#[tokio::test]
async fn the_cases_leave_the_outer_tables_as_they_were() -> Result<(), TestError> {
    let lab = shop().await?;
    first(1, &lab)
        .run_boxed(|lab| wire(&lab, fulfill), [&order("o-1")], one_is_shipped)
        .await?;
    assert_eq!((left(&lab).await?, lab.records().await?.len()), (5, 0));
    Ok(())
}

#[tokio::test]
async fn only_the_variable_of_the_kit_names_another_dynamodb() -> Result<(), TestError> {
    const OWN: &str = "LAMBDA_IDEMPOTENCY_TEST_ENDPOINT";
    let tables = Sandbox::builder().table("stock", ["sku"]);
    let yours = tables.start_embedded().await?;
    yours
        .seed(
            "stock",
            [serde_json::json!({ "sku": "yours", "quantity": 1 })],
        )
        .await?;
    for (variable, expected) in [
        ("AWS_ENDPOINT_URL", &["yours"][..]),
        ("AWS_ENDPOINT_URL_DYNAMODB", &["yours"]),
        (OWN, &["s-1", "s-2"]),
    ] {
        let mut test = Command::new(std::env::current_exe()?);
        test.arg("the_cases_leave_the_outer_tables").env_remove(OWN);
        test.env(variable, yours.endpoint());
        let output = tokio::task::spawn_blocking(move || test.output()).await??;
        let text = String::from_utf8(output.stdout)?;
        assert!(text.contains("1 passed"), "{text}");
        let stock = yours.items::<crate::shop::Stock>("stock").await?;
        let found: Vec<_> = stock.iter().map(|item| &item.sku).collect();
        assert_eq!(found, expected, "{variable}");
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_poison_record_in_another_shard_hides_no_new_key_of_a_second_sending()
-> Result<(), TestError> {
    let lab = Sandbox::builder().table("accounts", ["id"]).start().await?;
    let mut stream = Stream::kinesis("s", lab.clock())
        .shards(64)
        .max_retry_attempts(30);
    stream.put("healthy", &40);
    stream.put("other", &"no number");
    let book = async |_: Message<u32, KinesisRecord>| {
        let add = Update::of("accounts").key("id", "a").add("balance :n");
        Ok(Transaction::new().write(add.value(":n", 40)))
    };
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(book));
    let is_booked_once = async |lab: Sandbox| {
        assert_eq!(
            lab.items::<serde_json::Value>("accounts").await?[0]["balance"],
            40
        );
        Ok(())
    };
    let cases = lab
        .every_fault()
        .accept(Gap::NotSentAgain)
        .accept(Gap::NotDone)
        .modes([Mode::ClaimFirst]);
    cases
        .run_stream_boxed(wire, &stream, is_booked_once)
        .await
        .map(drop)
}
