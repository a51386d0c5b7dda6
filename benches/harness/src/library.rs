//! The library, as a function uses it.

use anyhow::Context as _;
use lambda_idempotency::internal::Store;
use lambda_idempotency::stream::{KinesisRecord, StreamEvent, StreamService};
use lambda_idempotency::{Claim, Handler, Idempotency, Key, SqsBatch, SqsService};
use lambda_idempotency_testing::Mode;
use lambda_runtime::{Context, LambdaEvent};
use tower_service::Service as _;

use crate::work::{self, Deposits, Payment};

/// Returns the mode of this name.
///
/// # Errors
///
/// If there is none.
pub fn mode(name: &str) -> anyhow::Result<Mode> {
    Mode::named(name).with_context(|| format!("unknown library mode {name:?}"))
}

/// The settings for processing messages.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The mode.
    pub mode: Mode,
    /// The number of messages of a batch that run at once.
    pub concurrency: usize,
    /// The number of completed keys that the process caches.
    pub remembered: usize,
    /// The work of a message.
    pub work: Deposits,
}

/// A function of the library.
#[derive(Debug)]
pub enum Function {
    /// Behind an SQS queue.
    Sqs(SqsService<Payment>),
    /// Behind a Kinesis stream.
    Kinesis(StreamService<Payment, KinesisRecord>),
}

impl Function {
    /// Creates a function behind a queue, on this store.
    ///
    /// # Errors
    ///
    /// If the settings can't work.
    pub fn sqs(store: impl Store, settings: Settings) -> anyhow::Result<Self> {
        Self::sqs_with(store, settings, settings.work)
    }

    /// Creates a function behind a queue, with another handler than that of the settings.
    ///
    /// # Errors
    ///
    /// If the settings can't work.
    pub fn sqs_with(
        store: impl Store,
        settings: Settings,
        handler: impl Handler<Payment>,
    ) -> anyhow::Result<Self> {
        let service = idempotency(store, settings)?
            .sqs(handler)
            .concurrency(settings.concurrency);
        Ok(Self::Sqs(settings.mode.apply(service)))
    }

    /// Creates a function behind a queue that keeps no records.
    ///
    /// # Errors
    ///
    /// If the settings can't work.
    pub fn by_version(store: impl Store, concurrency: usize) -> anyhow::Result<Self> {
        let builder = Idempotency::builder(store).consumer("bench");
        let idempotency = builder.claim(Claim::ByVersion).build()?;
        Ok(Self::Sqs(
            idempotency.sqs(work::by_version).concurrency(concurrency),
        ))
    }

    /// Creates a function behind a queue as the templates do: with a key from the body, and
    /// therefore with the default fingerprint.
    ///
    /// # Errors
    ///
    /// If the settings can't work.
    pub fn templates(store: impl Store, concurrency: usize) -> anyhow::Result<Self> {
        let idempotency = Idempotency::builder(store).consumer("bench").build()?;
        let service = idempotency.sqs(Deposits::default());
        let service = service.key(Key::body("/payment_id")?);
        Ok(Self::Sqs(service.concurrency(concurrency)))
    }

    /// Creates a function behind a stream, on this store. Streams have their own concurrency, and always group.
    ///
    /// # Errors
    ///
    /// If the settings can't work.
    pub fn kinesis(store: impl Store, settings: Settings) -> anyhow::Result<Self> {
        let service = idempotency(store, settings)?.kinesis(settings.work);
        Ok(Self::Kinesis(service))
    }

    /// Processes one invocation, from the event's JSON to the response's. Returns the number of
    /// failed messages.
    ///
    /// # Errors
    ///
    /// If the invocation fails.
    pub async fn invoke(&mut self, event: &[u8], context: Context) -> anyhow::Result<usize> {
        match self {
            Self::Sqs(service) => {
                let batch: SqsBatch = serde_json::from_slice(event)?;
                let response = service.call(LambdaEvent::new(batch, context)).await?;
                std::hint::black_box(serde_json::to_vec(&response)?);
                Ok(response.batch_item_failures.len())
            }
            Self::Kinesis(service) => {
                let event: StreamEvent = serde_json::from_slice(event)?;
                // A record that is not done fails the invocation.
                let response = service.call(LambdaEvent::new(event, context)).await?;
                std::hint::black_box(serde_json::to_vec(&response)?);
                Ok(0)
            }
        }
    }
}

fn idempotency(store: impl Store, settings: Settings) -> anyhow::Result<Idempotency> {
    let builder = Idempotency::builder(store)
        .consumer("bench")
        .claim(settings.mode.claim())
        .cache_completed(settings.remembered);
    Ok(builder.build()?)
}
