//! Polls the queue `--queue` on one thread, and claims each key first.
//!
//! `--system` is `library` for the worker, or `hand-written`. The first `--warm` batches of ten are
//! not measured, and the process ends after `--messages` more messages are deleted.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use aws_config::BehaviorVersion;
use aws_sdk_sqs::config::interceptors::FinalizerInterceptorContextRef;
use aws_sdk_sqs::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_sqs::error::BoxError;
use aws_sdk_sqs::operation::delete_message_batch::DeleteMessageBatchOutput;
use bench_harness::arguments::Arguments;
use bench_harness::work::{Deposits, RECORDS};
use bench_harness::{by_hand, session};
use lambda_idempotency::{DynamoDbStore, Idempotency};

const BATCH: usize = 10;

/// A message that always fails would otherwise keep the process polling forever.
const GIVE_UP: Duration = Duration::from_mins(5);

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    lambda_runtime::tracing::init_default_subscriber();
    let arguments = Arguments::read()?;
    let polled = tokio::time::timeout(GIVE_UP, poll(&arguments)).await;
    polled.context("some messages were not deleted in time")?
}

async fn poll(arguments: &Arguments) -> anyhow::Result<()> {
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let stopwatch = Stopwatch {
        warm: BATCH * arguments.number("warm", 1)?,
        measured: arguments.number("messages", BATCH)?,
        progress: Mutex::default(),
    };
    let sqs = aws_sdk_sqs::config::Builder::from(&aws).interceptor(stopwatch);
    let sqs = aws_sdk_sqs::Client::from_conf(sqs.build());
    let client = aws_sdk_dynamodb::Client::new(&aws);
    let queue_url = arguments.text("queue")?;
    match arguments.text("system")? {
        "library" => {
            let builder = Idempotency::builder(DynamoDbStore::new(client, RECORDS));
            let service = builder.consumer("bench").build()?.sqs(Deposits::default());
            let worker = service.concurrency(BATCH).worker(sqs, queue_url);
            Ok(worker.run_until(std::future::pending()).await?)
        }
        "hand-written" => {
            let function = by_hand::Function {
                client: by_hand::like_the_store(&client),
                mode: by_hand::Loop::ClaimFirst,
                concurrency: BATCH,
            };
            function.poll(&sqs, queue_url).await
        }
        other => bail!("unknown system {other:?}"),
    }
}

/// Starts and stops the measurement when SQS confirms a deletion, in the same way for both systems.
///
/// It blocks the only thread meanwhile. So no request is under way when the proxy's counts are
/// taken, and no poll stays open that could receive messages of the next run.
#[derive(Debug)]
struct Stopwatch {
    warm: usize,
    measured: usize,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    deleted: usize,
    start: Option<Instant>,
}

impl Intercept for Stopwatch {
    fn name(&self) -> &'static str {
        "Stopwatch"
    }

    fn read_after_execution(
        &self,
        context: &FinalizerInterceptorContextRef<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let output = context.output_or_error().and_then(Result::ok);
        let Some(answer) = output.and_then(|any| any.downcast_ref::<DeleteMessageBatchOutput>())
        else {
            return Ok(());
        };
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        progress.deleted += answer.successful.len();
        match progress.start {
            None if progress.deleted >= self.warm => progress.start = Some(session::begin()?),
            Some(start) if progress.deleted >= self.warm + self.measured => {
                session::end(start, 0)?;
                std::process::exit(0);
            }
            _ => {}
        }
        Ok(())
    }
}
