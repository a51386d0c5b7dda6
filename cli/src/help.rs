//! The text that `-h` and `--help` print around the options. Long advice is in the manual, for
//! `explain`.

/// The end of each `-h`.
const EXIT_CODES: &str =
    "Exit codes: 0 done, 1 needs attention, 2 the command failed, 3 something was not checked.";

/// The end of each `--help`.
const EXIT_CODES_IN_FULL: &str = "\
Exit codes:
  0  Done. `replay-check` and `show` only report, so read what they print.
  1  Something is wrong, the CLI declined to do something, or `show` found no record.
  2  The arguments are wrong, the queue is empty, or a request to AWS failed.
     No message or record was changed, unless the error says so.
  3  Nothing wrong was found, but something could not be checked or read.

AWS credentials, Region and endpoint come from the usual environment variables and files.";

pub(crate) const COMMANDS: &str = "\
After a command, -h shows its usual options and --help all of them. More: docs/command.md";

pub(crate) const RULES: &str = "\
`lambda-idempotency explain CODE` says how to fix a problem. More: cli/explain.md";

pub(crate) const VERDICTS: &str = "\
`lambda-idempotency explain verdicts` says what each verdict means. More: docs/redrive.md";

pub(crate) const MOVES: &str = "\
Each message is sent before it is deleted, so you can stop at any time.
If a message is held, `lambda-idempotency explain REASON` says what to do. More: docs/redrive.md";

pub(crate) const STATES: &str = "\
`lambda-idempotency explain states` says what each state means. More: docs/command.md";

pub(crate) const FORGET: &str = "\
Read `lambda-idempotency explain forget` first: without its record, a message repeats its work.";

pub(crate) const RESOLVE: &str = "\
The handler trusts what you store, so first read docs/charges.md#finish-a-stuck-order";

pub(crate) const LETTERS: &str = "\
Never delete the body that has made a call. On a FIFO queue, only the first messages of each group
can be reached. More: docs/operating.md#print-or-delete-dead-letters";

pub(crate) const RECONCILE: &str = "\
A missing row can cause a double charge. First read docs/charges.md#finish-many-orders-at-once";

pub(crate) const TO_STORE: &str = "To store results, which needs the amounts in the DLQ messages";

/// The headings of options. Each override answers one of the three questions in `docs/redrive.md`.
pub(crate) const AS_IN_THE_FUNCTION: &str = "Your function's settings";
pub(crate) const WHOSE: &str = "If it is unclear whether a message is this function's";
pub(crate) const RECOGNIZED: &str = "If the function may not recognize a message";
pub(crate) const ONLY_BODY: &str = "If a message may not be the only one with its key";
pub(crate) const VARIABLES: &str = "If your function uses different environment variables";

/// Returns the end of `-h`.
pub(crate) fn short(hint: &str) -> String {
    format!("{hint}\n{EXIT_CODES}")
}

/// Returns the end of `--help`.
pub(crate) fn long(hint: &str) -> String {
    format!("{hint}\n\n{EXIT_CODES_IN_FULL}")
}

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory as _};

    use crate::args::Arguments;

    const SCREEN_LINES: usize = 30;
    const SCREEN_COLUMNS: usize = 100;

    /// Returns the command and all its subcommands.
    fn commands() -> Vec<Command> {
        let mut command = Arguments::command();
        command.build();
        let mut open = vec![command];
        let mut all = Vec::new();
        while let Some(command) = open.pop() {
            let below = command.get_subcommands();
            open.extend(
                below
                    .filter(|subcommand| subcommand.get_name() != "help")
                    .cloned(),
            );
            // The value of a variable in this shell is no part of the help.
            all.push(command.mut_args(|argument| argument.hide_env_values(true)));
        }
        all
    }

    #[test]
    fn each_short_help_fits_on_a_screen() {
        for mut command in commands() {
            let help = command.render_help().to_string();
            assert!(help.lines().count() <= SCREEN_LINES, "{help}");
            for line in help.lines() {
                assert!(line.chars().count() <= SCREEN_COLUMNS, "{line}");
            }
        }
    }

    #[test]
    fn each_long_help_has_every_flag() {
        for mut command in commands() {
            let help = command.render_long_help().to_string();
            for flag in command
                .get_arguments()
                .filter_map(|argument| argument.get_long())
            {
                assert!(help.contains(&format!(" --{flag}")), "{flag}: {help}");
            }
        }
    }
}
