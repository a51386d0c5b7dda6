//! The command `lambda-idempotency`: checks deployments, and shows and moves messages and their
//! records.
//!
//! `args` defines the subcommands. `doctor` and `live` implement `check` and `doctor` with the
//! rules in `cli/rules`. `queues` implements `replay-check`, `redrive` and `letters`, and `records` the
//! subcommands that work on the table. `reconcile` uses both.

mod args;
mod arn;
mod clients;
mod doctor;
mod duration;
mod explain;
mod failure;
mod generate;
mod help;
mod interrupt;
mod keys;
mod live;
mod output;
mod queues;
mod reconcile;
mod record_id;
mod records;
mod visible;

use std::process::ExitCode;

use clap::Parser as _;

use self::args::{Arguments, Command, Table};
use self::failure::Failure;
use self::output::{Exit, tell};
use self::visible::visible;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let command = arguments().command;
    tell_inherited_table(&command);
    match run(command).await {
        Ok(exit) => exit.into(),
        Err(failure) => {
            tell(&format!("error: {failure}"));
            Exit::Unusable.into()
        }
    }
}

fn arguments() -> Arguments {
    Arguments::try_parse().unwrap_or_else(|error| {
        // The error quotes the argument, which may be a key with control characters that a script
        // has passed on. So parse again with escaped arguments.
        let shown = std::env::args_os().map(|argument| visible(&argument.to_string_lossy()));
        Arguments::try_parse_from(shown)
            .err()
            .unwrap_or(error)
            .exit()
    })
}

/// Tells the user if the table's name comes from `IDEMPOTENCY_TABLE`. A variable that is left over
/// in the shell may name the table of another stage.
fn tell_inherited_table(command: &Command) {
    let table = match command {
        Command::ReplayCheck(arguments) => &arguments.function.table,
        Command::Redrive(arguments) => &arguments.function.table,
        Command::Show(arguments) => &arguments.records.table,
        Command::List(arguments) => &arguments.records.table,
        Command::Forget(arguments) => &arguments.records.table,
        Command::Resolve(arguments) => &arguments.table,
        Command::Reconcile(arguments) => &arguments.records.table,
        _ => return,
    };
    let is_given =
        std::env::args_os().any(|argument| argument.as_encoded_bytes().starts_with(b"--table"));
    if !is_given {
        tell(&format!("using the table {table}, from IDEMPOTENCY_TABLE"));
    }
}

async fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Doctor(arguments) => doctor::live(arguments).await,
        Command::Check(arguments) => doctor::templates(arguments),
        Command::ReplayCheck(arguments) => queues::replay_check(arguments).await,
        Command::Redrive(arguments) => queues::redrive(arguments).await,
        Command::Letters(arguments) => queues::letters(arguments).await,
        Command::Show(arguments) => records::show(arguments).await,
        Command::List(arguments) => records::list(arguments).await,
        Command::Forget(arguments) if !arguments.step.is_empty() => {
            records::forget_steps(arguments).await
        }
        Command::Forget(arguments) => records::forget(arguments).await,
        Command::Resolve(arguments) if arguments.call_again => records::call_again(arguments).await,
        Command::Resolve(arguments) => records::resolve(arguments).await,
        Command::Reconcile(arguments) => reconcile::reconcile(arguments).await,
        Command::Table(Table::Create { name, dry_run }) => records::create(&name, dry_run).await,
        Command::Generate(target) => generate::generate(target),
        Command::Explain { code } => explain::explain(&code),
    }
}
