//! Steps whose attempt, call or result goes wrong.

mod after_the_handler;
mod attempts;
mod fallbacks;
mod impatience;
mod inner_runs;
mod late_answers;
mod outdated;
mod overlaps;
mod payloads;
mod replays;
mod results;
mod room;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{Record as Stored, RecordView, Store as _};
use lambda_idempotency::{
    Attempt, Clock as _, Done, DynamoDbStore, Error, HandlerError, Idempotency, Key, Message,
    SqsBatch, SqsService, Transaction,
};
use tokio::sync::oneshot;

use crate::support::{CALL, CONSUMER, Item, KEY, Lab, Record, batch, number, text};

/// Counts the calls that reach a provider.
#[derive(Clone, Default)]
pub struct Calls(Arc<AtomicUsize>);

impl Calls {
    /// Makes a call with this result.
    pub fn returning<T: Send>(
        &self,
        result: T,
    ) -> impl FnOnce(String) -> std::future::Ready<Result<T, HandlerError>> + Send + use<T> {
        let calls = self.clone();
        move |_| {
            calls.0.fetch_add(1, Ordering::Relaxed);
            std::future::ready(Ok(result))
        }
    }

    /// Makes a call that ends when `answer` does.
    pub fn awaiting<F: Send>(&self, answer: F) -> impl FnOnce(String) -> F + Send + use<F> {
        let calls = self.clone();
        move |_| {
            calls.0.fetch_add(1, Ordering::Relaxed);
            answer
        }
    }

    /// Makes a call that never returns.
    pub fn hanging(
        &self,
    ) -> impl FnOnce(String) -> std::future::Pending<Result<u32, HandlerError>> + Send + use<> {
        self.awaiting(std::future::pending())
    }

    /// Polls a step until it has made its call, and returns the step before its result is saved. A
    /// single poll is not enough, because a step first writes its name to the record.
    pub async fn until_made<S: Future>(&self, step: S) -> Pin<Box<S>> {
        let (before, mut step) = (self.made(), Box::pin(step));
        let is_called = poll_fn(|context| {
            assert!(step.as_mut().poll(context).is_pending());
            if self.made() > before {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        });
        is_called.await;
        step
    }

    pub fn made(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

pub fn one() -> SqsBatch {
    batch([Record::new("m", 1)])
}

pub async fn lab() -> Lab {
    let lab = Lab::claiming_first().await;
    lab.wire.records_in(&lab.tables.records);
    lab
}

/// Returns a function with steps, whose errors show the names of steps.
pub fn with_named_steps(lab: &Lab) -> Idempotency {
    lab.builder().log_keys(true).strict_steps().build().unwrap()
}

/// Makes one attempt with steps under the key `k`.
pub async fn run<Fut>(
    lab: &Lab,
    work: impl FnOnce(Attempt) -> Fut + Send,
) -> Result<Done<u32>, Error>
where
    Fut: Future<Output = Result<Transaction<u32>, HandlerError>> + Send,
{
    run_under(lab, KEY, work).await
}

async fn run_under<Fut>(
    lab: &Lab,
    key: &str,
    work: impl FnOnce(Attempt) -> Fut + Send,
) -> Result<Done<u32>, Error>
where
    Fut: Future<Output = Result<Transaction<u32>, HandlerError>> + Send,
{
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    idempotency.run(key, &(), deadline, work).await
}

/// Makes the steps `a` and `b`, whose calls return 1 and 2 at the same moment. Returns the sum.
async fn two_results_at_once(
    attempt: Attempt,
    calls: &Calls,
) -> Result<Transaction<u32>, HandlerError> {
    let ((answer_a, a), (answer_b, b)) = (oneshot::channel::<u32>(), oneshot::channel::<u32>());
    let a = calls.until_made(attempt.step("a", calls.awaiting(a))).await;
    let b = calls.until_made(attempt.step("b", calls.awaiting(b))).await;
    answer_a.send(1).unwrap();
    answer_b.send(2).unwrap();
    let (a, b) = tokio::try_join!(a, b)?;
    Ok(Transaction::new().returning(a + b))
}

fn declined() -> Result<Transaction<u32>, HandlerError> {
    Ok(Transaction::new().returning(0))
}

/// Puts the record of an attempt that was given up, with these results.
pub async fn put_abandoned(lab: &Lab, results: &[(&str, &str)], others: &[(&str, AttributeValue)]) {
    let results = results.iter();
    let results = results.map(|(name, json)| ((*name).to_owned(), text(json)));
    let mut attributes = vec![
        ("status", text("INPROGRESS")),
        ("in_progress_expiration", number(1)),
        ("claim_origin", text("o")),
        ("steps", AttributeValue::M(results.collect())),
    ];
    attributes.extend_from_slice(others);
    lab.put_record("m", &attributes).await;
}

/// Writes a step's result as if the request of an attempt that had the key before arrived late.
pub async fn record_late(lab: &Lab, key: &str, step: &str, json: &str) {
    put_steps(lab, key, [(step, json)]).await;
}

/// Replaces the entries of a record's `steps`.
async fn put_steps(
    lab: &Lab,
    key: &str,
    entries: impl IntoIterator<Item = (impl Into<String>, impl AsRef<str>)>,
) {
    let entries = entries.into_iter();
    let entries = entries.map(|(name, json)| (name.into(), text(json.as_ref())));
    let entries = AttributeValue::M(entries.collect());
    let mut record = lab.record(key).await.unwrap();
    record.insert("steps".to_owned(), entries);
    let put = lab.direct.put_item().table_name(&lab.tables.records);
    put.set_item(Some(record)).send().await.unwrap();
}

/// Reads the record of [`run`], bypassing the wire.
async fn read(lab: &Lab) -> Stored {
    read_under(lab, CALL).await
}

async fn read_under(lab: &Lab, key: &str) -> Stored {
    let store = DynamoDbStore::new(lab.direct.clone(), &lab.tables.records);
    let store = store.attempt_timeout(Duration::from_mins(1));
    match store.read(&format!("{CONSUMER}#{key}")).await {
        Ok(RecordView::Record(record)) => record,
        other => panic!("{other:?}"),
    }
}

/// Removes a step without a result from the record of [`run`], as an operator would.
pub async fn forget(lab: &Lab, step: &str) {
    change_record(lab, CALL, |record| {
        assert!(record.unsettled_steps().contains(step));
        assert!(record.forget_step(step) && !record.forget_step(step));
    })
    .await;
}

/// Changes the steps of a record, as the command does for an operator.
pub async fn change_record(lab: &Lab, key: &str, change: impl FnOnce(&mut Stored)) {
    let mut record = read_under(lab, key).await;
    change(&mut record);
    put_steps(lab, key, record.steps).await;
}

/// Returns the results of steps in the record, without its labels.
pub async fn stored(lab: &Lab) -> Item {
    let record = lab.record("m").await.unwrap();
    let mut entries = record["steps"].as_m().unwrap().clone();
    entries.retain(|name, _| !name.starts_with("%label#"));
    entries
}

/// Returns a service whose handler returns the result of its step, and fails the first time.
pub fn charging(lab: &Lab, calls: &Calls) -> SqsService<u32> {
    let (calls, is_again) = (calls.clone(), Arc::new(AtomicBool::new(false)));
    let idempotency = lab.builder().strict_steps().build().unwrap();
    idempotency
        .sqs(move |message: Message<u32>| {
            let (calls, is_again) = (calls.clone(), is_again.clone());
            async move {
                let charge = message.step("charge", calls.returning(1)).await?;
                match is_again.swap(true, Ordering::Relaxed) {
                    false => Err(HandlerError::from("after the charge")),
                    true => Ok(Transaction::new().returning(charge)),
                }
            }
        })
        .key(Key::message_id())
}
