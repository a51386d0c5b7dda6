//! The arguments of the CLI.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use lambda_idempotency::{Envelope, Retention};
use lambda_idempotency_rules::Severity;

use crate::duration::parse_duration;
use crate::help::{
    AS_IN_THE_FUNCTION, COMMANDS, FORGET, LETTERS, MOVES, ONLY_BODY, RECOGNIZED, RECONCILE,
    RESOLVE, RULES, STATES, TO_STORE, VARIABLES, VERDICTS, WHOSE, long, short,
};
use crate::keys::KeyPlace;

/// How long a message is hidden from other readers while its queue is read.
pub(crate) const DEFAULT_HIDE_SECONDS: i32 = 300;

/// Checks deployments, redrives dead-letter queues (DLQs), and shows idempotency records.
#[derive(Debug, Parser)]
#[command(name = "lambda-idempotency", version, after_help = short(COMMANDS), after_long_help = long(COMMANDS))]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Checks deployed functions with their queues, tables and roles; changes nothing
    #[command(after_help = short(RULES), after_long_help = long(RULES))]
    Doctor(Doctor),
    /// Checks CloudFormation and SAM templates with the same rules as `doctor`
    #[command(after_help = short(RULES), after_long_help = long(RULES))]
    Check(Check),
    /// Reports whether each DLQ message is done or would run; changes nothing
    #[command(after_help = short(VERDICTS), after_long_help = long(VERDICTS))]
    #[command(
        override_usage = "lambda-idempotency replay-check QUEUE --table NAME --consumer NAME --key PLACE [OPTIONS]"
    )]
    ReplayCheck(ReplayCheck),
    /// Moves DLQ messages back to their queue, unless they are done or in doubt
    #[command(after_help = short(MOVES), after_long_help = long(MOVES))]
    #[command(
        override_usage = "lambda-idempotency redrive QUEUE --table NAME --consumer NAME --key PLACE [OPTIONS]"
    )]
    Redrive(Redrive),
    /// Prints DLQ messages as JSON lines, or saves and deletes them
    #[command(after_help = short(LETTERS), after_long_help = long(LETTERS))]
    Letters(Letters),
    /// Shows the idempotency records of keys, or the unfinished ones
    #[command(after_help = short(STATES), after_long_help = long(STATES))]
    Show(Show),
    /// Lists the records of an idempotency table
    #[command(after_help = short(STATES), after_long_help = long(STATES))]
    List(List),
    /// Deletes records, so that their messages run again if redelivered, redriven or resent
    #[command(after_help = short(FORGET), after_long_help = long(FORGET))]
    Forget(Forget),
    /// Stores a provider's response as a step's result, or lets the step call again
    #[command(after_help = short(RESOLVE), after_long_help = long(RESOLVE))]
    #[command(
        override_usage = "lambda-idempotency resolve KEY --table NAME --step NAME --result JSON [OPTIONS]\n       \
        lambda-idempotency resolve KEY... --table NAME --call-again [OPTIONS]"
    )]
    Resolve(Resolve),
    /// Resolves many steps in doubt from the provider's export of charges
    #[command(after_help = short(RECONCILE), after_long_help = long(RECONCILE))]
    #[command(
        override_usage = "lambda-idempotency reconcile FILE --count N --paid STATUS --table NAME --consumer NAME\n       \
        --step NAME --result JSON [OPTIONS]"
    )]
    Reconcile(Reconcile),
    /// Creates idempotency tables
    #[command(subcommand)]
    Table(Table),
    /// Prints completions for a shell, or the man page
    #[command(subcommand)]
    Generate(Generate),
    /// Says what to do about a problem, a held message or a kept record
    Explain {
        /// A code such as LI001, or a reason such as expired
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
    /// Checks only this value of a parameter; can be repeated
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
    /// Exits with 1 at or above this level: warn or fail
    #[arg(long, value_enum, default_value_t = FailOn::Fail)]
    #[arg(value_name = "LEVEL", hide_possible_values = true)]
    pub(crate) fail_on: FailOn,
}

/// The settings of the function that reads the messages.
#[derive(Debug, Args)]
pub(crate) struct Function {
    /// The idempotency table
    #[arg(long, value_name = "NAME", env = "IDEMPOTENCY_TABLE")]
    #[arg(help_heading = AS_IN_THE_FUNCTION)]
    pub(crate) table: String,
    /// The name that the function passes to `consumer`
    #[arg(long, value_name = "NAME")]
    #[arg(help_heading = AS_IN_THE_FUNCTION)]
    pub(crate) consumer: String,
    /// Where the key is: body:/POINTER, attribute:NAME, message-id, ...
    ///
    /// The other places are sns-message-id and event-bridge-id. For a key of several parts,
    /// repeat the option in the same order as in the function.
    #[arg(long, value_name = "PLACE", required = true)]
    #[arg(help_heading = AS_IN_THE_FUNCTION, verbatim_doc_comment)]
    pub(crate) key: Vec<KeyPlace>,
    /// The envelope around the body: none, sns, event-bridge or detect
    ///
    /// The default is none. Without this option, a message is held if its key depends on it.
    #[arg(long, value_enum)]
    #[arg(value_name = "KIND", hide_possible_values = true, help_heading = AS_IN_THE_FUNCTION, verbatim_doc_comment)]
    pub(crate) envelope: Option<Wrapping>,
    /// The pointer that the function passes to `fingerprint_at`
    ///
    /// For several pointers, repeat the option in the same order as in the function. Without it,
    /// whole bodies are compared with the records that have a fingerprint, such as the default one.
    #[arg(long, value_name = "POINTER")]
    #[arg(help_heading = AS_IN_THE_FUNCTION, verbatim_doc_comment)]
    pub(crate) fingerprint_at: Vec<String>,
    /// Says whether the attribute `OriginalMessageId` is the former id of the DLQ message
    /// itself. Read `explain original-id` first.
    #[arg(long, value_enum)]
    #[arg(hide_short_help = true, help_heading = RECOGNIZED, verbatim_doc_comment)]
    pub(crate) original_id: Option<OriginalId>,
    /// Continues even if --table, --consumer, --key or --envelope look wrong. The CLI
    /// normally stops if they do not match the records or the messages. Use this if the table
    /// is empty because the function has not processed a message yet.
    #[arg(long)]
    #[arg(hide_short_help = true, help_heading = WHOSE, verbatim_doc_comment)]
    pub(crate) trust_options: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OriginalId {
    /// An earlier version of the crate set it to this message's id
    Use,
    /// A producer or a handler set it, so other messages may share it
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
    /// The dead-letter queue (DLQ): its name, URL or ARN
    #[arg(value_name = "QUEUE")]
    pub(crate) name: String,
    /// The function's queue, if several share the dead-letter queue
    ///
    /// Also pass it if `redrive --to` names a different queue. Messages from other queues stay.
    #[arg(long, value_name = "QUEUE")]
    #[arg(verbatim_doc_comment)]
    pub(crate) from: Option<String>,
    /// Treats messages that name no source queue as the function's, even if other queues or
    /// services may have sent them. Read `explain unknown-source` first.
    #[arg(long)]
    #[arg(hide_short_help = true, help_heading = WHOSE, verbatim_doc_comment)]
    pub(crate) include_unknown_source: bool,
    /// Hides messages from other readers for this long while the queue is read, or longer if
    /// reading takes longer. They become visible at the end and after Ctrl-C. If the CLI is
    /// killed, they become visible when this time has elapsed.
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_HIDE_SECONDS, value_parser = clap::value_parser!(i32).range(1..=43_200))]
    #[arg(hide_short_help = true, verbatim_doc_comment)]
    pub(crate) hide: i32,
    /// Reads a queue that has a redrive policy without asking
    #[arg(long, hide_short_help = true)]
    pub(crate) yes: bool,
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
    /// The destination queue; by default, the source queue
    ///
    /// Its function must have the same table and consumer, or work is repeated.
    #[arg(long, value_name = "QUEUE")]
    #[arg(verbatim_doc_comment)]
    pub(crate) to: Option<String>,
    #[command(flatten)]
    pub(crate) function: Function,
    /// Also moves messages that would not run, such as done ones, so that the function deletes
    /// them. Messages that could be lost or repeated are still held, with two exceptions: a
    /// corrected message that is done by `key only` is moved and lost, and a message without a key
    /// runs again under `MissingKey::RunUnprotected`. Read `explain done`.
    #[arg(long)]
    #[arg(hide_short_help = true, help_heading = ONLY_BODY, verbatim_doc_comment)]
    pub(crate) all: bool,
    /// Also moves messages that have no room for their original message id. Their steps run
    /// again with new downstream keys, so a card is charged twice. Read `explain no-room`.
    #[arg(long)]
    #[arg(hide_short_help = true, help_heading = RECOGNIZED, verbatim_doc_comment)]
    pub(crate) repeat_steps: bool,
    /// Also moves messages whose record has expired, or is unfinished and expires within an
    /// hour. Their work may be done a second time. Read `explain expired` first.
    #[arg(long)]
    #[arg(hide_short_help = true, help_heading = RECOGNIZED, verbatim_doc_comment)]
    pub(crate) repeat_expired: bool,
    /// Accepts the risk of a move for this message only; can be repeated. A FIFO queue needs
    /// it for each risky message. `all` accepts every message. Read `explain needs-accept`.
    #[arg(long, value_name = "MESSAGE_ID", value_delimiter = ',')]
    #[arg(hide_short_help = true, help_heading = RECOGNIZED, verbatim_doc_comment)]
    pub(crate) accept: Vec<String>,
    /// Also moves messages that conflict with this message of an earlier redrive; can be
    /// repeated. Read `explain earlier-redrive` first.
    #[arg(long, value_name = "MESSAGE_ID", value_delimiter = ',')]
    #[arg(hide_short_help = true, help_heading = ONLY_BODY, verbatim_doc_comment)]
    pub(crate) instead_of: Vec<String>,
    /// Shows what would move, and moves nothing. Run this first
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Letters {
    /// The dead-letter queue (DLQ): its name, URL or ARN
    #[arg(value_name = "QUEUE")]
    pub(crate) queue: String,
    /// The ids of the messages; by default, all messages
    #[arg(value_name = "ID")]
    pub(crate) ids: Vec<String>,
    /// Appends these messages to deleted-letters/letters.json, and deletes them
    #[arg(long, requires = "ids")]
    pub(crate) delete: bool,
    /// Shows what it would delete, and deletes nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Deletes without asking, and reads a queue even if it has a redrive policy
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// Record ids such as payments#p-1; with --consumer, keys such as p-1
    ///
    /// Only for `Key::parts`, join the parts with #, and write % as %25 and # as %23 within
    /// them. The parts T#1 and p1 give T%231#p1.
    #[arg(required_unless_present = "unfinished", value_name = "KEY")]
    #[arg(verbatim_doc_comment)]
    pub(crate) keys: Vec<String>,
    /// Shows the unfinished records, and the parked ones that are not reprocessed
    ///
    /// Without --json, it also lists the ids of skipped stream records.
    #[arg(long, conflicts_with = "keys", requires = "consumer")]
    pub(crate) unfinished: bool,
    #[command(flatten)]
    pub(crate) records: Records,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// A table, and a consumer in it.
#[derive(Debug, Args)]
pub(crate) struct Records {
    /// The idempotency table
    #[arg(long, value_name = "NAME", env = "IDEMPOTENCY_TABLE")]
    pub(crate) table: String,
    /// The name that the function passes to `consumer`
    #[arg(long, value_name = "NAME")]
    pub(crate) consumer: Option<String>,
    /// The function's retention, such as 7d, to compute a record's age
    ///
    /// A record stores only when it expires. The default is the variable RETENTION_DAYS, if that
    /// is a number. Otherwise it is 60 days.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    #[arg(verbatim_doc_comment)]
    retention: Option<Duration>,
}

impl Records {
    /// Returns whether the retention comes from an environment variable of this shell. It may then
    /// be that of another function, or of another kind of record.
    pub(crate) fn inherits_retention(&self) -> bool {
        self.retention.is_none() && self.retention().is_some()
    }

    /// Returns the retention that the function sets, if one is given.
    pub(crate) fn retention(&self) -> Option<Retention> {
        let days = std::env::var("RETENTION_DAYS")
            .ok()
            .and_then(|days| days.parse::<u64>().ok())
            .map(|days| Duration::from_secs(days.saturating_mul(24 * 60 * 60)));
        self.retention.or(days).map(Retention::from)
    }
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    pub(crate) records: Records,
    /// Lists only this status: completed, in-progress or parked
    #[arg(long, value_enum)]
    #[arg(hide_possible_values = true)]
    pub(crate) status: Option<StatusOption>,
    /// Lists only records written longer ago than this, such as 15m or 3d
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) older_than: Option<Duration>,
    /// Lists only records that were written within this time
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub(crate) newer_than: Option<Duration>,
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
    /// Record ids such as payments#p-1; with --consumer, keys such as p-1
    ///
    /// Only for `Key::parts`, join the parts with #, and write % as %25 and # as %23 within
    /// them. The parts T#1 and p1 give T%231#p1.
    #[arg(required = true, value_name = "KEY")]
    #[arg(verbatim_doc_comment)]
    pub(crate) keys: Vec<String>,
    #[command(flatten)]
    pub(crate) records: Records,
    /// Shows what it would delete, and deletes nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Deletes without asking
    ///
    /// A delivery may have completed the record since you looked at it. To keep such a record,
    /// add --unfinished.
    #[arg(long)]
    #[arg(verbatim_doc_comment)]
    pub(crate) yes: bool,
    /// Keeps records that are completed or have steps
    #[arg(long)]
    pub(crate) unfinished: bool,
    /// Removes only this step from an unfinished record; can be repeated
    ///
    /// The message can then continue without the step. Other steps keep their results.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["unfinished", "force"])]
    #[arg(verbatim_doc_comment)]
    pub(crate) step: Vec<String>,
    /// Also deletes a record that a running attempt holds. That attempt can no longer commit,
    /// and its message runs again.
    #[arg(long)]
    #[arg(hide_short_help = true, verbatim_doc_comment)]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Resolve {
    /// A record id such as orders#o-1; with --consumer, a key such as o-1
    #[arg(required = true, value_name = "KEY")]
    pub(crate) keys: Vec<String>,
    /// The idempotency table
    #[arg(long, value_name = "NAME", env = "IDEMPOTENCY_TABLE")]
    pub(crate) table: String,
    /// The name that the function passes to `consumer`
    #[arg(long, value_name = "NAME")]
    consumer: Option<String>,
    /// The step, as `show` lists it
    #[arg(long, value_name = "NAME", required_unless_present = "call_again")]
    pub(crate) step: Option<String>,
    /// The result, in the form that `show` prints for a completed record
    #[arg(long, value_name = "JSON", allow_negative_numbers = true)]
    #[arg(required_unless_present = "call_again")]
    pub(crate) result: Option<String>,
    /// Replaces a result that is already saved
    #[arg(long)]
    pub(crate) replace: bool,
    /// Gives each step without a result a new window in which it may call
    #[arg(long, conflicts_with_all = ["step", "result", "replace"])]
    pub(crate) call_again: bool,
    /// Shows the change, and stores nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Stores the change without asking
    #[arg(long)]
    pub(crate) yes: bool,
}

impl Resolve {
    /// Returns the table and the consumer. `resolve` prints no age of a record, so it takes no retention.
    pub(crate) fn records(&self) -> Records {
        Records {
            table: self.table.clone(),
            consumer: self.consumer.clone(),
            retention: None,
        }
    }
}

#[derive(Debug, Args)]
#[command(mut_arg("consumer", |consumer| consumer.required(true)))]
pub(crate) struct Reconcile {
    /// The provider's export of all charges, in CSV
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// The number of charges in the provider's unfiltered list
    ///
    /// Get it from the provider, for the same period as the export. Never count the file's rows.
    #[arg(long, value_name = "N", verbatim_doc_comment)]
    pub(crate) count: usize,
    /// The status of a successful charge in the file; can be repeated
    #[arg(long, value_name = "STATUS", required = true)]
    pub(crate) paid: Vec<String>,
    /// The header of the column id, amount, amount_refunded or status; can be repeated
    #[arg(long, value_name = "NAME=HEADER", value_parser = name_and_value, hide_short_help = true)]
    pub(crate) column: Vec<(String, String)>,
    /// The character between the file's cells, or `tab`
    #[arg(long, value_name = "CHARACTER", default_value = ",", value_parser = delimiter)]
    #[arg(hide_short_help = true)]
    pub(crate) delimiter: u8,
    #[command(flatten)]
    pub(crate) records: Records,
    /// The step that charges, as `show` lists it
    #[arg(long, value_name = "NAME")]
    pub(crate) step: String,
    /// A paid step's result, with "$amount" and "$COLUMN" for the row's cells
    #[arg(long, value_name = "JSON")]
    pub(crate) result: String,
    /// The dead-letter queue (DLQ): its name, URL or ARN
    #[arg(long, value_name = "QUEUE", requires_all = ["key", "amount"], help_heading = TO_STORE)]
    pub(crate) queue: Option<String>,
    /// Where the key is, as for `redrive`: body:/POINTER, attribute:NAME, ...
    #[arg(long, value_name = "PLACE", requires = "queue", help_heading = TO_STORE)]
    key: Vec<KeyPlace>,
    /// The envelope around the body: none, sns, event-bridge or detect
    #[arg(long, value_enum, value_name = "KIND", hide_possible_values = true)]
    #[arg(requires = "queue", help_heading = TO_STORE)]
    envelope: Option<Wrapping>,
    /// The body's amount: a JSON integer in the unit of the file's digits
    #[arg(long, value_name = "POINTER", value_parser = pointer)]
    #[arg(requires = "queue", help_heading = TO_STORE)]
    pub(crate) amount: Option<String>,
    /// Shows the plan, and changes nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Changes the records without asking
    ///
    /// It also reads a queue that has a redrive policy without asking.
    #[arg(long)]
    pub(crate) yes: bool,
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

impl Reconcile {
    pub(crate) fn consumer(&self) -> &str {
        self.records.consumer.as_deref().unwrap_or_default()
    }

    /// Returns the settings with which the keys of the DLQ messages are found.
    pub(crate) fn function(&self) -> Function {
        Function {
            table: self.records.table.clone(),
            consumer: self.consumer().to_owned(),
            key: self.key.clone(),
            envelope: self.envelope,
            fingerprint_at: Vec::new(),
            original_id: None,
            trust_options: false,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Table {
    /// Creates an on-demand table with TTL, point-in-time recovery and deletion protection
    ///
    /// If an earlier run was interrupted, it finishes that table.
    Create {
        /// The name of the new table
        name: String,
        /// Prints the table's settings, and creates nothing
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
    /// Prints the man page: `lambda-idempotency generate man | man -l -`
    Man,
}

/// The names by which the function learns about its table.
#[derive(Debug, Args)]
pub(crate) struct Variables {
    /// The idempotency table, if no variable of the function names it
    #[arg(long, value_name = "NAME")]
    pub(crate) table: Option<String>,
    /// The variable that names the idempotency table
    #[arg(long, value_name = "NAME", default_value = "IDEMPOTENCY_TABLE")]
    #[arg(hide_short_help = true, help_heading = VARIABLES)]
    pub(crate) table_variable: String,
    /// The variable that holds the retention. Its unit is days, unless its name ends in
    /// _SECONDS, _SECS, _MINUTES or _HOURS. If RETENTION_DAYS is missing, 60 days are assumed.
    /// If a variable that you name here is missing, the check does not pass.
    #[arg(long, value_name = "NAME", default_value = "RETENTION_DAYS")]
    #[arg(hide_short_help = true, help_heading = VARIABLES, verbatim_doc_comment)]
    pub(crate) retention_variable: String,
    /// The variable that names the outbox. By default it is OUTBOX_TABLE, unless that table
    /// looks like an outbox of your own design. Read `explain LI039`.
    #[arg(long, value_name = "NAME")]
    #[arg(hide_short_help = true, help_heading = VARIABLES, verbatim_doc_comment)]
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

fn delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" => Ok(b'\t'),
        &[character] => Ok(character),
        _ => Err("write one ASCII character, such as ';', or tab"),
    }
}

fn pointer(text: &str) -> Result<String, String> {
    lambda_idempotency::Key::body(text).map_err(|error| error.to_string())?;
    Ok(text.to_owned())
}
