//! Properties of every key, body, result and event, checked on many.

mod chains;
mod emulated;
mod evaluator;
mod events;
mod expressions;
mod fingerprints;
mod frozen;
mod guards;
mod keys;
mod results;
mod sizes;
mod snapshots;
mod values;

use std::future::{Future, ready};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use lambda_idempotency::internal::Record;
use lambda_idempotency::{Clock as _, Delivery, Idempotency, IdempotencyBuilder, SqsService};
use memory_store::MemoryStore;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRng, TestRunner};
use serde_json::{Map, Value};

use crate::support::{self, CONSUMER, ManualClock, batch, context, install_logs};

/// Returns a builder on this store, and an invocation's deadline.
fn builder(store: &MemoryStore) -> (IdempotencyBuilder, SystemTime) {
    install_logs();
    let clock = ManualClock::new();
    let deadline = clock.now() + Duration::from_secs(30);
    let builder = Idempotency::builder(store.clone())
        .consumer(CONSUMER)
        .clock(clock);
    (builder, deadline)
}

/// A service that completes every message, whatever its body.
type Completes = SqsService<()>;

/// Returns the record that this service leaves for a message with this body, and its id.
async fn record_of(body: &str, set: impl FnOnce(Completes) -> Completes) -> (String, Record) {
    let store = MemoryStore::default();
    let (builder, deadline) = builder(&store);
    let idempotency = builder.build().unwrap();
    let service = set(idempotency.sqs_with(|_: &Delivery| Ok(()), |_| ready(Ok(()))));
    let message = batch([support::Record::new("m-1", body)]);
    let response = service.process(message, &context(deadline)).await.unwrap();
    assert!(response.batch_item_failures.is_empty());
    let contents = store.contents();
    let (id, record) = contents.records().first_key_value().unwrap();
    (id.clone(), record.clone())
}

/// Generates any JSON value of moderate size.
fn any_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        // Short decimals; long ones have their own test.
        any::<i32>().prop_map(|number| Value::from(f64::from(number) / 100.0)),
        any::<String>().prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let member = (any::<String>(), inner.clone());
        prop_oneof![
            prop::collection::vec(inner, 0..4).prop_map(Value::from),
            prop::collection::vec(member, 0..4)
                .prop_map(|members| Value::from(members.into_iter().collect::<Map<_, _>>())),
        ]
    })
}

/// Checks the property on this many values of the strategy. The result of `setup` is made once.
fn check<T, S, Setup, Made, Property, Tried>(
    cases: u32,
    strategy: &S,
    setup: Setup,
    property: Property,
) where
    T: std::fmt::Debug,
    S: Strategy<Value = T>,
    Setup: Future<Output = Made>,
    Property: Fn(Arc<Made>, T) -> Tried,
    Tried: Future<Output = Result<(), TestCaseError>>,
{
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let made = Arc::new(runtime.block_on(setup));
    let config = Config {
        cases,
        // A failure prints its value; the cause becomes a test with a name.
        failure_persistence: None,
        ..Config::default()
    };
    let seeded = TestRng::deterministic_rng(config.rng_algorithm);
    let tried = TestRunner::new_with_rng(config, seeded).run(strategy, |value| {
        runtime.block_on(property(Arc::clone(&made), value))
    });
    if let Err(error) = tried {
        panic!("{error}");
    }
}
