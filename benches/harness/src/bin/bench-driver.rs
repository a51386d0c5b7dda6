//! The Rust systems of the benchmark, as one warm Lambda environment would run them.
//!
//! `--system` is `library` or `hand-written`, `--mode` one of its modes. `--source` is `sqs` (the default) or, for
//! the library, `kinesis`. The environment names the store, as for every program that uses an AWS SDK.
//! With `--one-item`, the library's messages all change one item, in the way that this argument names.
//! `--workers` is the number of Tokio's worker threads; without it, everything runs on one thread.

use std::time::Duration;

use anyhow::bail;
use aws_config::BehaviorVersion;
use aws_sdk_dynamodb::Client;
use bench_harness::arguments::Arguments;
use bench_harness::library::{self, Settings};
use bench_harness::one_item::OneItem;
use bench_harness::session::{context, drive};
use bench_harness::{by_hand, work};
use lambda_idempotency::DynamoDbStore;
use tokio::runtime::Builder;

// By default this has the same runtime and the same log as the sample function.
fn main() -> anyhow::Result<()> {
    lambda_runtime::tracing::init_default_subscriber();
    let arguments = Arguments::read()?;
    let runtime = match arguments.number("workers", 0)? {
        0 => Builder::new_current_thread().enable_all().build()?,
        workers => Builder::new_multi_thread()
            .worker_threads(workers)
            .enable_all()
            .build()?,
    };
    runtime.block_on(run(arguments))
}

async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let mode = arguments.text("mode")?;
    let concurrency = arguments.number("concurrency", 10)?;
    let aws = aws_config::load_defaults(BehaviorVersion::latest()).await;
    let client = Client::new(&aws);
    match arguments.text("system")? {
        "library" => {
            let store = DynamoDbStore::new(client.clone(), work::RECORDS);
            let mut function = match (arguments.text("source").unwrap_or("sqs"), mode) {
                ("sqs", "by-version") => library::Function::by_version(store, concurrency)?,
                ("sqs", "templates") => library::Function::templates(store, concurrency)?,
                ("sqs", _) => {
                    let settings = settings(&arguments, concurrency)?;
                    match arguments.text("one-item") {
                        Ok(change) => {
                            let change = change.parse()?;
                            library::Function::sqs_with(
                                store,
                                settings,
                                OneItem { client, change },
                            )?
                        }
                        Err(_) => library::Function::sqs(store, settings)?,
                    }
                }
                ("kinesis", _) => {
                    library::Function::kinesis(store, settings(&arguments, concurrency)?)?
                }
                (other, _) => bail!("unknown source {other:?}"),
            };
            drive(&arguments, async |event| {
                function.invoke(&event, context()).await
            })
            .await
        }
        "hand-written" if matches!(mode, "retried-put" | "retried-add") => {
            let reads = mode == "retried-put";
            let client = by_hand::like_the_store(&client);
            let function = by_hand::Retrying { client, reads };
            drive(&arguments, async |event| {
                function.invoke(&event, &context()).await
            })
            .await
        }
        "hand-written" => {
            let function = by_hand::Function {
                client: by_hand::like_the_store(&client),
                mode: mode.parse()?,
                concurrency,
            };
            drive(&arguments, async |event| {
                function.invoke(&event, &context()).await
            })
            .await
        }
        other => bail!("unknown system {other:?}"),
    }
}

fn settings(arguments: &Arguments, concurrency: usize) -> anyhow::Result<Settings> {
    Ok(Settings {
        mode: library::mode(arguments.text("mode")?)?,
        concurrency,
        remembered: arguments.number("remember", 0)?,
        work: work::Deposits {
            writes: arguments.number("writes", 1)?,
            result_bytes: arguments.number("result-bytes", 0)?,
            wait: Duration::from_millis(arguments.number("handler-ms", 0)?),
        },
    })
}
