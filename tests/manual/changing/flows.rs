//! "Keep the old code for old messages" in `docs/changing.md`, for a key, for HTTP and for a stream.
//! `orders/flows.rs` has the template's function under load.

use http::StatusCode;
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{HandlerError, Key, Message, Outcome, Source, SqsService, Transaction};
use lambda_idempotency_testing::{Provider, Request, Sandbox, Stream, TestError, sqs};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{add, total};
use crate::in_use::{Rollout, in_use};
use crate::support::{MINUTE, drain};

#[derive(Deserialize)]
struct OldOrder {
    order_id: String,
    shop: String,
}

#[derive(Deserialize)]
struct Order {
    order_id: String,
    shop: String,
    #[serde(default)]
    flow: u8,
}

/// The body of one version of the function.
trait Body: DeserializeOwned + Send + Sync + 'static {
    fn flow(&self) -> u8;
}

impl Body for OldOrder {
    fn flow(&self) -> u8 {
        0
    }
}

impl Body for Order {
    fn flow(&self) -> u8 {
        self.flow
    }
}

fn order(id: &str, flow: Option<u8>) -> Value {
    let mut order = json!({ "order_id": id, "shop": "north" });
    if let Some(flow) = flow {
        order["flow"] = flow.into();
    }
    order
}

/// The new flow inserts a step, and adds a fee.
async fn charge<S: Source>(
    provider: Provider,
    message: Message<impl Body, S>,
) -> Result<Transaction, HandlerError> {
    let amount = match message.body.flow() {
        0 => 100,
        2 => {
            let screen = |key| provider.call("screen", key, ());
            message.step("screen", screen).await?;
            130
        }
        _ => return Err("unknown flow".into()),
    };
    let charge = |key| provider.call("charge", key, amount);
    Ok(add(message.step("charge", charge).await?))
}

fn charges(sandbox: &Sandbox) -> Vec<u64> {
    sandbox.provider().answers("charge")
}

fn queue_function<B: Body>(sandbox: &Sandbox) -> Result<SqsService<B>, TestError> {
    let provider = sandbox.provider();
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    Ok(idempotency.sqs(move |message: Message<B>| charge(provider.clone(), message)))
}

fn with_the_new_key(sandbox: &Sandbox) -> Result<SqsService<Order>, TestError> {
    let service = queue_function(sandbox)?;
    let service = service.key_by(|order: &Order| match order.flow {
        // These are all flows from before the change of the key, including removed ones.
        0..2 => order.order_id.clone(),
        _ => format!("v2/{}/{}", order.shop, order.order_id),
    });
    Ok(service)
}

#[tokio::test]
async fn old_messages_keep_their_key_during_the_deployment() -> Result<(), TestError> {
    let bodies = [order("o-1", None), order("o-2", None)];
    let old = async |sandbox: &Sandbox| {
        Ok(queue_function::<OldOrder>(sandbox)?.key(Key::body("/order_id")?))
    };
    let deploy = async |sandbox: &Sandbox| with_the_new_key(sandbox);
    let is_right = async |sandbox: &Sandbox, dead_letters| {
        Ok(dead_letters == 0 && charges(sandbox) == [100, 100] && total(sandbox).await? == 200)
    };
    let rollout = Rollout::Overlapping;
    let wrong = in_use(&["totals"], &bodies, old, deploy, rollout, is_right).await?;
    assert!(wrong.is_empty(), "{wrong:?}");
    Ok(())
}

#[tokio::test]
async fn with_a_new_key_a_resend_needs_the_flow_of_its_first_message() -> Result<(), TestError> {
    for (flow, outcome) in [(None, Outcome::Duplicate), (Some(2), Outcome::Completed)] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        let service = with_the_new_key(&sandbox)?;
        let first = sqs::json(&order("o-1", None));
        let delivered = sandbox.deliver(&service, [&first]).await;
        delivered.assert_all(Outcome::Completed);
        let resend = sqs::json(&order("o-1", flow));
        sandbox
            .deliver(&service, [&resend])
            .await
            .assert_all(outcome);
    }
    Ok(())
}

#[tokio::test]
async fn a_run_call_with_the_old_key_gives_a_second_shop_no_reservation() -> Result<(), TestError> {
    for (has_shop_in_run_key, reservations) in [(false, 1), (true, 2)] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().build()?;
        let service = idempotency.clone().sqs(move |message: Message<Order>| {
            let idempotency = idempotency.clone();
            async move {
                let Order { order_id, shop, .. } = &message.body;
                let key = match has_shop_in_run_key {
                    true => format!("v2/{shop}/{order_id}"),
                    false => order_id.clone(),
                };
                let reserve = async |_| Ok(add(1));
                idempotency
                    .run(key, &(), message.deadline(), reserve)
                    .await?;
                Ok(())
            }
        });
        let service =
            service.key_by(|order: &Order| format!("v2/{}/{}", order.shop, order.order_id));
        for shop in ["north", "south"] {
            let order = sqs::json(&json!({ "order_id": "o-1", "shop": shop, "flow": 2 }));
            let delivered = sandbox.deliver(&service, [&order]).await;
            delivered.assert_all(Outcome::Completed);
        }
        assert_eq!(total(&sandbox).await?, reservations);
    }
    Ok(())
}

/// Returns the status, or `None` after a crash.
async fn post<B: Body>(sandbox: &Sandbox, body: Value) -> Result<Option<u16>, TestError> {
    let provider = sandbox.provider();
    let handler = move |request: HttpRequest<B>| {
        let charged = charge(provider.clone(), request);
        async {
            Ok(charged
                .await?
                .returning(Reply::new(StatusCode::CREATED, "")))
        }
    };
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let service = idempotency.http(handler).scope(Scope::anonymous());
    let key = body["order_id"].as_str().ok_or("no id")?;
    let request = http::Request::post("/orders").header("idempotency-key", key);
    let response = service.process(request.body(body.to_string())?);
    let response = sandbox.invoke(response).await;
    Ok(response.map(|response| response.status().as_u16()))
}

#[tokio::test]
async fn an_http_retry_continues_on_the_old_path_unless_its_flow_changes() -> Result<(), TestError>
{
    let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
    sandbox.crash_before(Request::Step);
    assert_eq!(post::<OldOrder>(&sandbox, order("o-1", None)).await?, None);
    sandbox.advance(20 * MINUTE);
    for (id, flow, status) in [
        ("o-1", Some(2), 422),
        ("o-1", None, 201),
        ("o-1", None, 201),
        ("o-2", Some(2), 201),
        ("o-3", Some(7), 500),
    ] {
        let answered = post::<Order>(&sandbox, order(id, flow)).await?;
        assert_eq!(answered, Some(status), "{id}, {flow:?}");
    }
    assert_eq!(charges(&sandbox), [100, 130]);
    assert_eq!(total(&sandbox).await?, 230);
    Ok(())
}

#[tokio::test]
async fn a_stream_continues_on_the_old_path_and_an_unknown_flow_blocks_its_shard()
-> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let (first, second) = (sandbox.provider(), sandbox.provider());
    let old = idempotency
        .kinesis(move |record: Message<OldOrder, KinesisRecord>| charge(first.clone(), record));
    let new = idempotency
        .kinesis(move |record: Message<Order, KinesisRecord>| charge(second.clone(), record));
    let mut stream = Stream::kinesis("orders", sandbox.clock()).max_retry_attempts(3);

    stream.put("north", &order("o-1", None));
    let batch = stream.next_batch().ok_or("no batch")?;
    let event: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
    let context = sqs::context(sandbox.now() + MINUTE);
    sandbox.crash_before(Request::Step);
    assert!(sandbox.invoke(old.process(event, &context)).await.is_none());
    stream.finish(&batch, None);
    sandbox.advance(2 * MINUTE);
    stream.put("north", &order("o-2", Some(2)));
    drain(&sandbox, &mut stream, &new).await;
    assert_eq!(charges(&sandbox), [100, 130]);
    assert!(stream.discarded().is_empty());

    stream.put("north", &order("o-3", Some(7)));
    stream.put("north", &order("o-4", Some(2)));
    drain(&sandbox, &mut stream, &new).await;
    assert_eq!(stream.discarded().len(), 2);
    assert_eq!(total(&sandbox).await?, 230);
    Ok(())
}
