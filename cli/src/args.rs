//! The arguments of the command.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use lambda_idempotency::{Envelope, Retention};
use lambda_idempotency_rules::Severity;

use crate::help::{EXIT_CODES, MOVES, READS, RECORDS, SOURCES, VALUES, VERDICTS, sections};
use crate::keys::KeyPlace;

/// Checks deployments of functions with lambda-idempotency, and shows and moves their messages and records.
#[derive(Debug, Parser)]
#[command(name = "lambda-idempotency", version, after_help = EXIT_CODES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Checks deployed functions with their queues, tables and roles; changes nothing
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[READS]))]
    Doctor(Doctor),
    /// Checks CloudFormation and SAM templates, by the same rules as `doctor`
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[VALUES]))]
    Check(Check),
    /// Tells for each message of a dead-letter queue if it is done, in progress, or would run; changes nothing
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[VERDICTS, SOURCES]))]
    ReplayCheck(ReplayCheck),
    /// Moves the messages of a dead-letter queue that would run back to their queue
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[MOVES, SOURCES]))]
    Redrive(Redrive),
    /// Shows the records of keys
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[RECORDS]))]
    Show(Show),
    /// Lists the records of a table
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[RECORDS]))]
    List(List),
    /// Deletes records, so that their messages run again when they come back
    #[command(after_help = EXIT_CODES, after_long_help = sections(&[RECORDS]))]
    Forget(Forget),
    /// Makes tables of records
    #[command(subcommand)]
    Table(Table),
    /// Prints completions for a shell, or the manual
    #[command(subcommand)]
    Generate(Generate),
    /// Explains a code of `doctor` and `check`, and how to fix the problem
    Explain {
        /// The code, such as LI001
        code: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Doctor {
    #[command(flatten)]
    pub(crate) functions: Functions,
    #[command(flatten)]
    pub(crate) report: ReportOptions,
    #[command(flatten)]
    pub(crate) variables: Variables,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Functions {
    /// Checks every function of this CloudFormation stack
    #[arg(long, value_name = "NAME")]
    pub(crate) stack: Option<String>,
    /// Checks this function; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(crate) function: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// The templates, in YAML or JSON
    #[arg(required = true, value_name = "TEMPLATE")]
    pub(crate) templates: Vec<PathBuf>,
    /// Gives a parameter this value, and not every value that the template allows; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = name_and_value)]
    pub(crate) parameter: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) report: ReportOptions,
    #[command(flatten)]
    pub(crate) variables: Variables,
}

#[derive(Debug, Args)]
pub(crate) struct ReportOptions {
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Ends with exit code 1 from this weight on
    #[arg(long, value_enum, default_value_t = FailOn::Fail)]
    pub(crate) fail_on: FailOn,
}

/// The settings of the function that reads the messages.
#[derive(Debug, Args)]
pub(crate) struct Function {
    /// The table of records
    #[arg(long, value_name = "NAME", env = "IDEMPOTENCY_TABLE")]
    pub(crate) table: String,
    /// The name that the function gives to `consumer`
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: String,
    /// The key, as the function has it: body:/POINTER, attribute:NAME, message-id, sns-message-id or
    /// event-bridge-id; repeat it for a key of several parts, in the function's order
    #[arg(long, value_name = "PLACE", required = true)]
    pub(crate) key: Vec<KeyPlace>,
    /// The envelope around the message. By default none, but a message stays unchecked if the choice changes its key
    #[arg(long, value_enum)]
    pub(crate) envelope: Option<Wrapping>,
    /// The pointer that the function gives to `fingerprint_at`; repeat it for several, in the function's order. By
    /// default, whole bodies are compared, but only with records that have a fingerprint. Others match by key only
    #[arg(long, value_name = "POINTER")]
    pub(crate) fingerprint_at: Vec<String>,
    /// The meaning of `OriginalMessageId` in a dead letter without an identity. By default, one that may be of retry
    /// control stays unchecked if its id is part of the key
    #[arg(long, value_enum)]
    pub(crate) original_id: Option<OriginalId>,
    /// Goes on although table or messages speak against --table, --consumer, --key or --envelope,
    /// as for a function that has done nothing yet
    #[arg(long)]
    pub(crate) trust_options: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OriginalId {
    /// It is the id of this message, from a function of a version without identities
    Use,
    /// A producer has set it, or a handler has passed it on, so other messages may share it
    Ignore,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Wrapping {
    None,
    Sns,
    EventBridge,
    Detect,
}

impl From<Wrapping> for Envelope {
    fn from(option: Wrapping) -> Self {
        match option {
            Wrapping::None => Self::None,
            Wrapping::Sns => Self::Sns,
            Wrapping::EventBridge => Self::EventBridge,
            Wrapping::Detect => Self::Detect,
        }
    }
}

/// A queue that is read to its end.
#[derive(Debug, Args)]
pub(crate) struct QueueOptions {
    /// The dead-letter queue: its name, URL or ARN
    #[arg(value_name = "QUEUE")]
    pub(crate) name: String,
    /// The function's queue, if several share the dead-letter queue or --to names another. Messages of the others stay
    #[arg(long, value_name = "QUEUE")]
    pub(crate) from: Option<String>,
    /// Treats messages that name no source queue as the function's, even if other queues or services may have sent them
    #[arg(long)]
    pub(crate) include_unknown_source: bool,
    /// Seconds for which messages are hidden from others while the queue is read; it grows if the reading takes
    /// longer. They are shown again at the end and after Ctrl-C; if the command is killed, when this time is over
    #[arg(long, value_name = "SECONDS", default_value_t = 300, value_parser = clap::value_parser!(i32).range(1..=43_200))]
    pub(crate) hide: i32,
}

#[derive(Debug, Args)]
pub(crate) struct ReplayCheck {
    #[command(flatten)]
    pub(crate) queue: QueueOptions,
    #[command(flatten)]
    pub(crate) function: Function,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Redrive {
    #[command(flatten)]
    pub(crate) queue: QueueOptions,
    /// The queue to move to; by default that of --from, or the one that sends its failed messages here. Its function
    /// has to have this --table and --consumer, or work is repeated
    #[arg(long, value_name = "QUEUE")]
    pub(crate) to: Option<String>,
    #[command(flatten)]
    pub(crate) function: Function,
    /// Also moves messages that would not run, unless that is known to repeat their work. Messages still stay if
    /// they conflict or are unchecked, if their record shows that the function may delete them undone, or if they have
    /// a key and do not fit --envelope or --fingerprint-at. A correction that is done by `key only` is moved and lost
    #[arg(long)]
    pub(crate) all: bool,
    /// Also moves messages that would lose the results of their steps, because they have no room for their
    /// identity. Their steps run again under new downstream keys: a charge is made twice
    #[arg(long)]
    pub(crate) repeat_steps: bool,
    /// Also moves messages whose record has expired, or whose unfinished record ends within an hour. Once it has ended,
    /// their writes and steps are applied a second time. Until then they are not, so undo nothing
    #[arg(long)]
    pub(crate) repeat_expired: bool,
    /// Accepts one of these risks for this message only; can be repeated. A FIFO queue needs it. `all` also covers the messages
    /// that are too far back in their group for --dry-run to name them
    #[arg(long, value_name = "MESSAGE_ID", value_delimiter = ',')]
    pub(crate) accept: Vec<String>,
    /// Also moves messages that conflict with this one of an earlier redrive, if that is in neither queue (it has a new id) and its work was never done or is reversed; can be repeated
    #[arg(long, value_name = "MESSAGE_ID", value_delimiter = ',')]
    pub(crate) instead_of: Vec<String>,
    /// Counts what it would move, and moves nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// Record ids as `list` prints them, such as payments#p-1; with --consumer, keys such as p-1, as they are.
    /// Only for `Key::parts`, join the parts with #, and write % as %25 and # as %23 within them: T#1 and p1 give T%231#p1
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<String>,
    #[command(flatten)]
    pub(crate) records: Records,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// A table, and a consumer in it.
#[derive(Debug, Args)]
pub(crate) struct Records {
    /// The table of records
    #[arg(long, value_name = "NAME", env = "IDEMPOTENCY_TABLE")]
    pub(crate) table: String,
    /// The name that the function gives to `consumer`
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: Option<String>,
    /// The retention that the function sets, such as 2h or 7d. A record has only its end, and this tells its age.
    /// By default 28 days, and 24 hours for HTTP requests
    #[arg(long, value_name = "TIME")]
    retention: Option<humantime::Duration>,
    /// The same in days; --retention takes precedence. By default the variable RETENTION_DAYS, if that is a number
    #[arg(long, value_name = "DAYS")]
    retention_days: Option<u64>,
}

impl Records {
    /// Returns whether the retention is the shell's, which may be that of another function or kind of record.
    pub(crate) fn inherits_retention(&self) -> bool {
        self.retention.is_none() && self.retention_days.is_none() && self.retention().is_some()
    }

    /// Returns the retention that the function sets, if one is given.
    pub(crate) fn retention(&self) -> Option<Retention> {
        let days = self
            .retention_days
            .or_else(|| std::env::var("RETENTION_DAYS").ok()?.parse().ok())
            .map(|days| Duration::from_secs(days.saturating_mul(24 * 60 * 60)));
        self.retention
            .map(Duration::from)
            .or(days)
            .map(Retention::from)
    }
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    pub(crate) records: Records,
    /// Lists records of this status only
    #[arg(long, value_enum)]
    pub(crate) status: Option<StatusOption>,
    /// Lists only records that were claimed or completed longer ago, such as 15m, 2h or 3d
    #[arg(long, value_name = "TIME")]
    pub(crate) older_than: Option<humantime::Duration>,
    /// Lists only records that were claimed or completed since then
    #[arg(long, value_name = "TIME")]
    pub(crate) newer_than: Option<humantime::Duration>,
    /// Prints one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StatusOption {
    Completed,
    InProgress,
    Parked,
}

#[derive(Debug, Args)]
pub(crate) struct Forget {
    /// Record ids as `list` prints them, such as payments#p-1; with --consumer, keys such as p-1, as they are.
    /// Only for `Key::parts`, join the parts with #, and write % as %25 and # as %23 within them: T#1 and p1 give T%231#p1
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<String>,
    #[command(flatten)]
    pub(crate) records: Records,
    /// Shows what it would delete, and deletes nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Does not ask, also not for a record that was completed since you looked: see --unfinished
    #[arg(long)]
    pub(crate) yes: bool,
    /// Keeps a record that is completed, or has steps. Pass it if you have chosen the record as an unfinished one: a delivery may have come since
    #[arg(long)]
    pub(crate) unfinished: bool,
    /// Removes only this step from an unfinished record, so that its message can go on without it. Other steps keep their results. Can be repeated
    #[arg(long, value_name = "NAME", conflicts_with_all = ["unfinished", "force"])]
    pub(crate) step: Vec<String>,
    /// Also deletes records that a running attempt holds; its work is lost, and its message runs again
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Table {
    /// Makes a table on demand, with time to live, recovery and deletion protection, or finishes one that it has begun
    Create {
        /// The name of the new table
        name: String,
        /// Prints the table's settings, and makes nothing
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum Generate {
    /// Prints completions: `source <(lambda-idempotency generate completions bash)`
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Prints the manual: `lambda-idempotency generate man | man -l -`
    Man,
}

/// The names by which the function learns about its table.
#[derive(Debug, Args)]
pub(crate) struct Variables {
    /// The table of records, if no environment variable of the function names it
    #[arg(long, value_name = "NAME")]
    pub(crate) table: Option<String>,
    /// The environment variable that names the table of records
    #[arg(long, value_name = "NAME", default_value = "IDEMPOTENCY_TABLE")]
    pub(crate) table_variable: String,
    /// The environment variable with the retention of records: in days, unless its name ends in _SECONDS, _SECS,
    /// _MINUTES or _HOURS. Without the default variable, 28 days are assumed; another that is missing does not pass
    #[arg(long, value_name = "NAME", default_value = "RETENTION_DAYS")]
    pub(crate) retention_variable: String,
    /// The environment variable that names the library's outbox [default: OUTBOX_TABLE, unless that may be hand-made]
    #[arg(long, value_name = "NAME")]
    pub(crate) outbox_variable: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum FailOn {
    Warn,
    Fail,
}

impl From<FailOn> for Severity {
    fn from(option: FailOn) -> Self {
        match option {
            FailOn::Warn => Self::Warn,
            FailOn::Fail => Self::Fail,
        }
    }
}

fn name_and_value(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}
