//! The function and the relay, each on a clock that may be off.

use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_dynamodb::types::{AttributeValue, ConditionCheck};
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::config::{
    BehaviorVersion, Credentials, IdentityCache, Region, SharedCredentialsProvider,
    StalledStreamProtectionConfig,
};
use lambda_idempotency::{Clock as _, HandlerError, Idempotency, Message, Outbox, Transaction};
use lambda_idempotency_testing::sqs;
use lambda_runtime::{LambdaEvent, Service as _};
use memory_store::ExchangeStore;
use serde_json::json;

use super::network::Network;
use super::oracle;
use super::scene::{EFFECTS, Letter, OUTBOX, QUEUES, STOCK, Sending, Shared, World};
use crate::clock::{SimClock, sleep};
use crate::world::{MILLI, SECOND, lock};

/// Creates an outbox whose clients use no real timer.
pub fn outbox(shared: &Shared) -> Outbox {
    let credentials = Credentials::new("test", "test", None, None, "test");
    let config = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::from_static("eu-west-1"))
        .endpoint_url("http://127.0.0.1")
        .credentials_provider(SharedCredentialsProvider::new(credentials))
        .identity_cache(IdentityCache::no_cache())
        .retry_config(RetryConfig::disabled())
        .timeout_config(TimeoutConfig::disabled())
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .http_client(Network(shared.clone()))
        .build();
    // DynamoDB's client ignores the number of attempts in an `SdkConfig` that was built by hand.
    let of_table =
        aws_sdk_dynamodb::config::Builder::from(&config).retry_config(RetryConfig::disabled());
    let outbox = Outbox::new(
        aws_sdk_dynamodb::Client::from_conf(of_table.build()),
        aws_sdk_sqs::Client::new(&config),
        OUTBOX,
    );
    QUEUES
        .into_iter()
        .fold(outbox, |outbox, url| outbox.queue(url, url))
}

fn clock(shared: &Shared) -> SimClock<Sending> {
    let mut world = lock(shared);
    let seconds = if world.is_unlucky() {
        world.rng.pick(&[-90, 5, 90])
    } else {
        0
    };
    SimClock {
        shared: shared.clone(),
        skew: seconds * SECOND.cast_signed(),
    }
}

pub async fn relay(shared: Shared, outbox: Outbox, is_last: bool) {
    let clock = clock(&shared);
    let context = sqs::context(clock.now() + Duration::from_mins(1));
    let end = outbox
        .clock(clock)
        .relay()
        .call(LambdaEvent::new(json!({}), context))
        .await;
    if is_last {
        oracle::after_the_last_relay(&mut lock(&shared), end.is_err());
    }
}

/// Processes some of a few messages, which other invocations get, too.
pub async fn invocation(shared: Shared, outbox: Outbox) {
    let mode = lock(&shared).mode;
    let clock = clock(&shared);
    let timeout = lock(&shared).rng.pick(&[3, 30, 120]);
    let context = sqs::context(clock.now() + Duration::from_secs(timeout));
    let keys = (0..4).filter(|_| lock(&shared).rng.percent(60));
    let batch = sqs::batch(keys.map(|key| sqs::json(&key).with_id(format!("m-{key}")).record(1)));
    let idempotency = Idempotency::builder(ExchangeStore(Network(shared.clone())))
        .consumer("sim")
        .clock(clock)
        .claim(mode.claim())
        .key_attributes(EFFECTS, ["id"])
        .outbox(outbox);
    let handler = move |message: Message<u32>| handle(shared.clone(), message.body);
    let service = mode.apply(idempotency.build().unwrap().sqs(handler));
    service.process(batch, &context).await.unwrap();
}

async fn handle(shared: Shared, key: u32) -> Result<Transaction, HandlerError> {
    // A slow handler holds its batch until the rows of the others are due.
    let is_slow = lock(&shared).rng.percent(15);
    let time = lock(&shared)
        .rng
        .below(if is_slow { 110 * SECOND } else { 10 * MILLI });
    sleep(&shared, time).await;
    let mut world = lock(&shared);
    let first = write_set(&mut world);
    if world.rng.percent(40) {
        return Ok(first);
    }
    let is_in_stock = ConditionCheck::builder()
        .table_name(STOCK)
        .key("id", AttributeValue::S(key.to_string()))
        .condition_expression("#units >= :one")
        .expression_attribute_names("#units", "units")
        .expression_attribute_values(":one", AttributeValue::N("1".to_owned()));
    Ok(first
        .write(is_in_stock.build()?)
        .or_else(write_set(&mut world)))
}

fn write_set(world: &mut World) -> Transaction {
    let (number, mut letters) = (world.write_sets.len(), Vec::new());
    let mut transaction = Transaction::new().put(EFFECTS, json!({ "id": number.to_string() }));
    for position in 0..world.rng.below(5) {
        let queue = world.rng.pick(&QUEUES);
        let group = world.rng.pick(&[None, Some("g"), Some("g"), Some("h")]);
        transaction = match group {
            Some(group) => transaction.send_in_group(queue, group, (number, position)),
            None => transaction.send(queue, (number, position)),
        };
        letters.push(Letter {
            queue,
            group,
            accepted_as: None,
        });
    }
    world.write_sets.push(letters);
    transaction
}
