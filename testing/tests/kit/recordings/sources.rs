//! Changes to a body's type, to the claim mode, and to functions for events, streams and HTTP.

use std::future::ready;
use std::path::Path;

use http::Request;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Claim, Event, HandlerError, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, Stream, TestError, sqs};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{DRAIN, SAFE_CHANGES, assert_fails, copy_recording, directory_while_adding, sections};

async fn start() -> Result<Sandbox, TestError> {
    Sandbox::builder().table("totals", ["id"]).start().await
}

fn add(amount: u64) -> Update {
    let total = Update::of("totals").key("id", "all").add("amount :amount");
    total.value(":amount", amount)
}

fn count(amount: u64) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().write(add(amount)))
}

fn sale(number: u64) -> Value {
    json!({ "id": format!("s-{number}"), "amount": 40, "version": number })
}

#[derive(Deserialize)]
struct Sale {
    amount: u64,
}

#[derive(Deserialize)]
struct SaleWith<Currency> {
    #[serde(flatten)]
    sale: Sale,
    #[serde(rename = "currency")]
    _currency: Currency,
}

async fn check_type<B: DeserializeOwned + Send + 'static>(
    amount: fn(B) -> u64,
    directory: &Path,
) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let handler = move |message: Message<B>| ready(count(amount(message.body)));
        let service = sandbox.idempotency().build()?.sqs(handler);
        Ok(service.key(Key::body("/id")?))
    };
    let recordings = start().await?.recordings(directory);
    recordings.run(function, [&sqs::json(&sale(1))]).await
}

#[tokio::test]
async fn a_new_field_fails_only_if_it_is_required() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check_type(|sale: Sale| sale.amount, &directory).await?;
    let required = check_type(|new: SaleWith<String>| new.sale.amount, &directory);
    let way_out = assert_fails(required.await, &["fails input 1", "currency"]);
    assert_eq!(sections(&way_out), [SAFE_CHANGES]);
    check_type(|new: SaleWith<Option<String>>| new.sale.amount, &directory).await
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Guard {
    None,
    Version,
    OtherAttribute,
}

async fn check_mode(claim: Claim, guard: Guard, directory: &Path) -> Result<(), TestError> {
    let handler = move |message: Message<Value>| {
        let attribute = match guard {
            Guard::None => return ready(count(40)),
            Guard::Version => "version",
            Guard::OtherAttribute => "revision",
        };
        let update = add(40).set(format!("{attribute} = :version"));
        let update = update.when(format!(
            "attribute_not_exists({attribute}) OR {attribute} < :version"
        ));
        let update = update.value(":version", &message.body["version"]);
        ready(Ok(
            Transaction::new().write(update.stale_if_condition_fails())
        ))
    };
    let function = |sandbox: Sandbox| {
        let service = sandbox.idempotency().claim(claim).build()?.sqs(handler);
        let service = service.key(Key::body("/id")?);
        Ok(if claim == Claim::AtCommit {
            service.group(std::time::Duration::from_millis(20))
        } else {
            service
        })
    };
    let sales = [sqs::json(&sale(1)), sqs::json(&sale(2))];
    start()
        .await?
        .recordings(directory)
        .run(function, &sales)
        .await
}

#[tokio::test]
async fn a_change_to_or_from_by_version_needs_the_same_guard() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    let guarded = directory.join("guarded");
    check_mode(Claim::First, Guard::Version, &guarded).await?;
    for claim in [Claim::AtCommit, Claim::ByVersion] {
        check_mode(claim, Guard::Version, &copy_recording(&guarded, claim)).await?;
    }
    let other_guard = check_mode(Claim::ByVersion, Guard::OtherAttribute, &guarded);
    assert_fails(other_guard.await, &["keeps no records, and writes again"]);

    let unguarded = directory.join("unguarded");
    check_mode(Claim::First, Guard::None, &unguarded).await?;
    let new_guard = check_mode(Claim::ByVersion, Guard::Version, &unguarded);
    let way_out = assert_fails(new_guard.await, &["keeps no records, and writes again"]);
    assert_eq!(sections(&way_out), [DRAIN]);

    let by_version = directory.join("by-version");
    check_mode(Claim::ByVersion, Guard::Version, &by_version).await?;
    let no_guard = check_mode(Claim::First, Guard::None, &by_version);
    assert_fails(no_guard.await, &["has done without records"]);
    check_mode(Claim::First, Guard::Version, &by_version).await
}

pub(super) async fn check_events(consumer: &str, directory: &Path) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let handler = |event: Message<Sale, Event>| ready(count(event.body.amount));
        Ok(sandbox
            .idempotency()
            .consumer(consumer)
            .build()?
            .event(handler))
    };
    let event = json!({
        "version": "0", "id": "e-1", "detail-type": "sold", "source": "shop", "account": "123456789012",
        "time": "2026-09-21T00:00:00Z", "region": "eu-west-1", "resources": [], "detail": sale(1),
    });
    start()
        .await?
        .recordings(directory)
        .run_events(function, [event])
        .await
}

#[tokio::test]
async fn a_renamed_consumer_of_events_fails() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check_events("sales", &directory).await?;
    let renamed = check_events("totals", &directory).await;
    assert_fails(renamed, &[r#""totals#e-1" instead of "sales#e-1""#]);
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum StreamChange {
    None,
    KeyBy,
    Fails,
    Parks,
}

pub(super) async fn check_stream(change: StreamChange, directory: &Path) -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("totals", ["id"])
        .table("parked", ["id"]);
    let sandbox = sandbox.start().await?;
    let mut stream = Stream::kinesis("sales", sandbox.clock()).shards(2);
    stream.put("north", &sale(1));
    stream.put("south", &sale(2));
    let handler = move |record: Message<Value, KinesisRecord>| {
        ready(match change {
            StreamChange::Fails | StreamChange::Parks if record.body["id"] == "s-2" => {
                Err(HandlerError::permanent("no currency"))
            }
            _ => count(40),
        })
    };
    let function = |sandbox: Sandbox| {
        let service = sandbox
            .idempotency()
            .build()?
            .kinesis(handler)
            .partial_responses();
        Ok(match change {
            StreamChange::KeyBy => service.key_by(|sale| sale["id"].as_str().map(str::to_owned)),
            StreamChange::Parks => service.park_permanent("parked"),
            StreamChange::None | StreamChange::Fails => service,
        })
    };
    sandbox
        .recordings(directory)
        .run_stream(function, &stream)
        .await
}

#[tokio::test]
async fn a_stream_may_not_change_its_key_or_reject_more_records() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check_stream(StreamChange::None, &directory).await?;
    for (change, parts) in [
        (
            StreamChange::KeyBy,
            [r#""sandbox#s-1" instead of"#, "shardId-"],
        ),
        (StreamChange::Fails, ["fails input 2", "no currency"]),
        (StreamChange::Parks, ["parks input 2", "no currency"]),
    ] {
        assert_fails(check_stream(change, &directory).await, &parts);
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum HttpChange {
    None,
    Path,
    PathWithConstantRoute,
    Scope,
    RequiredField,
}

pub(super) async fn check_requests(change: HttpChange, directory: &Path) -> Result<(), TestError> {
    let function = |sandbox: Sandbox| {
        let decode = move |request: &Request<_>| {
            let body: &[u8] = AsRef::as_ref(request.body());
            if change == HttpChange::RequiredField {
                serde_json::from_slice::<SaleWith<String>>(body)?;
            }
            Ok(serde_json::from_slice::<Sale>(body)?)
        };
        let handler = |request: HttpRequest<Sale>| ready(count(request.body.amount));
        let service = sandbox.idempotency().build()?.http_with(decode, handler);
        let service = service.scope(match change {
            HttpChange::Scope => Scope::header("x-provider")?,
            _ => Scope::anonymous(),
        });
        let service = service.key_at("/id")?.fingerprint_at("/amount")?;
        Ok(match change {
            HttpChange::PathWithConstantRoute => service.route(|_| "/events".to_owned()),
            _ => service,
        })
    };
    let path = match change {
        HttpChange::Path | HttpChange::PathWithConstantRoute => "/v2/events",
        _ => "/events",
    };
    let request = Request::post(path).header("x-provider", "bank");
    let requests = [request.body(sale(1).to_string())?];
    start()
        .await?
        .recordings(directory)
        .run_requests(function, requests)
        .await
}

#[tokio::test]
async fn a_webhook_can_move_only_with_a_constant_route() -> Result<(), TestError> {
    let Some(directory) = directory_while_adding() else {
        return Ok(());
    };
    check_requests(HttpChange::None, &directory).await?;
    for (change, parts) in [
        (
            HttpChange::Path,
            [r#"#/v2/events#s-1" instead of"#, "#/events#s-1"],
        ),
        (HttpChange::Scope, ["instead of", "the scope"]),
        (
            HttpChange::RequiredField,
            ["refuses input 1", "400 Bad Request"],
        ),
    ] {
        let way_out = assert_fails(check_requests(change, &directory).await, &parts);
        assert_eq!(
            way_out.contains("keep the test's requests on it"),
            change != HttpChange::RequiredField
        );
    }
    check_requests(HttpChange::PathWithConstantRoute, &directory).await
}
