//! The command line.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use lambda_idempotency::Key;

use crate::print::one_line;

/// Shows how each SQS message takes effect once: six short scenes, then SQS events for a sample
/// function that books payments.
///
/// By default, DynamoDB runs within the process and nothing leaves the machine.
#[derive(Debug, Parser)]
#[command(
    name = "demo",
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "AWS_ENDPOINT_URL_DYNAMODB=URL uses the DynamoDB at that endpoint instead, and \
                  creates the tables idempotency, payments and accounts there."
)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,

    /// Event files, or directories of them, shown message by message
    /// [default: the scenes, then all of events/ with a line per event]
    #[arg(value_name = "EVENT")]
    pub(crate) events: Vec<PathBuf>,

    /// Print JSON lines instead of tables
    #[arg(long)]
    pub(crate) json: bool,

    /// Show every message of every event
    #[arg(long, short)]
    pub(crate) verbose: bool,

    /// The key of a message: `message-id`, or a JSON pointer into its body [default: /payment_id]
    #[arg(long, value_parser = key)]
    pub(crate) key: Option<Key>,

    /// Keep the database in this file, for another run to continue with
    #[arg(long, value_name = "FILE")]
    pub(crate) keep: Option<PathBuf>,

    /// Only write the page's picture of the crash, as an SVG in this file
    #[arg(long, value_name = "FILE", exclusive = true)]
    pub(crate) picture: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Record a payment under each fault, and write the page on which you break it
    Page {
        /// The file to write [default: docs/index.html]
        file: Option<PathBuf>,
    },
    /// Let a shop tell its warehouse, through a crash and a lost reply
    Outbox,
    #[command(flatten)]
    Door(Door),
}

/// The other sources of work than SQS.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum Door {
    /// Serve a sample API on this machine, and print requests to try
    Http,
    /// Deliver a batch of a Kinesis stream twice
    Kinesis,
    /// Deliver a batch of a DynamoDB stream twice
    DynamodbStream,
    /// Deliver a batch of Kafka topics twice
    Kafka,
    /// Deliver an event of EventBridge twice
    Event,
}

impl Args {
    /// Returns true if only the demo itself was asked for, in any format.
    pub(crate) fn is_bare(&self) -> bool {
        self.events.is_empty() && self.key.is_none() && self.keep.is_none()
    }

    /// Returns true if events are shown message by message.
    pub(crate) fn shows_messages(&self) -> bool {
        self.verbose || !self.events.is_empty()
    }

    /// Reads the arguments of this process. An error is the exit code, after the message is printed.
    pub(crate) fn read() -> Result<Self, ExitCode> {
        Self::try_parse().map_err(|error| {
            if !error.use_stderr() {
                return match error.print() {
                    Ok(()) => ExitCode::SUCCESS,
                    Err(_) => ExitCode::FAILURE,
                };
            }
            // The first line says what is wrong; the rest is usage, which `--help` has too.
            let message = error.to_string();
            let first = one_line(message.lines().next().unwrap_or(&message));
            eprintln!("{first} (see --help)");
            ExitCode::from(super::UNUSABLE)
        })
    }
}

fn key(text: &str) -> Result<Key, String> {
    match text {
        "message-id" => Ok(Key::message_id()),
        pointer if pointer.starts_with('/') => {
            Key::body(pointer).map_err(|error| error.to_string())
        }
        _ => Err("neither `message-id` nor a JSON pointer such as /payment_id".to_owned()),
    }
}
