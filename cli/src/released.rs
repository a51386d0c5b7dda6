//! Compares the subcommands, flags and defaults with those of released versions.
//!
//! `tests/released/command.py` compares exit codes and JSON fields.

use clap::{Arg, Command, CommandFactory as _};

use crate::args::Arguments;

const RELEASED: [&str; 5] = [
    include_str!("../../tests/released/e09149d1/arguments.txt"),
    include_str!("../../tests/released/30d1aa7a/arguments.txt"),
    include_str!("../../tests/released/b5767ba7/arguments.txt"),
    include_str!("../../tests/released/4702e11d/arguments.txt"),
    include_str!("../../tests/released/b648f5eb/arguments.txt"),
];

const IS_REQUIRED: &str = ": is required";

/// Returns what a script can rely on, one fact a line.
fn facts() -> Vec<String> {
    let mut command = Arguments::command();
    command.build();
    facts_of(&command, command.get_name())
}

fn facts_of(command: &Command, path: &str) -> Vec<String> {
    let mut facts = vec![format!("{path}: exists")];
    for argument in command.get_arguments() {
        let name = match argument.get_long() {
            Some(long) => format!("--{long}"),
            None => format!("argument {}", argument.get_index().unwrap_or_default()),
        };
        let about = about(argument).into_iter();
        facts.extend(about.map(|fact| format!("{path} {name}: {fact}")));
    }
    for subcommand in command.get_subcommands() {
        // clap repeats the whole tree below `help`.
        if subcommand.get_name() != "help" {
            facts.extend(facts_of(
                subcommand,
                &format!("{path} {}", subcommand.get_name()),
            ));
        }
    }
    facts
}

fn about(argument: &Arg) -> Vec<String> {
    let takes_value = argument.get_action().takes_values();
    let mut facts = vec![
        if takes_value {
            "takes a value"
        } else {
            "is a flag"
        }
        .to_owned(),
    ];
    facts.extend(
        argument
            .get_short()
            .map(|short| format!("is also -{short}")),
    );
    if argument.is_required_set() {
        facts.push("is required".to_owned());
    }
    if matches!(argument.get_action(), clap::ArgAction::Append) {
        facts.push("can be repeated".to_owned());
    }
    if takes_value {
        let defaults = argument.get_default_values().iter();
        facts.extend(defaults.map(|value| format!("is {} by default", value.display())));
        let values = argument.get_possible_values();
        facts.extend(
            values
                .iter()
                .map(|value| format!("accepts {}", value.get_name())),
        );
    }
    facts.extend(
        argument
            .get_value_delimiter()
            .map(|sign| format!("is split at {sign}")),
    );
    facts.extend(
        argument
            .get_env()
            .map(|name| format!("is read from {}", name.display())),
    );
    facts
}

/// With `WRITE_ARGUMENTS`, it also writes the file of a version that is released now.
#[test]
fn every_released_argument_is_still_accepted() {
    let today = facts();
    if let Ok(file) = std::env::var("WRITE_ARGUMENTS") {
        std::fs::write(file, today.join("\n") + "\n").unwrap();
    }
    let released = RELEASED.iter().flat_map(|version| version.lines());
    let gone: Vec<&str> = released
        .filter(|fact| !fact.ends_with(IS_REQUIRED) && !today.iter().any(|one| one == fact))
        .collect();
    assert_eq!(gone, [""; 0]);
}

#[test]
fn no_released_subcommand_requires_another_argument() {
    for version in RELEASED {
        let was_released = |fact: &str| version.lines().any(|line| line == fact);
        for fact in facts().iter().filter(|fact| fact.ends_with(IS_REQUIRED)) {
            let end = fact.find(" --").or(fact.find(" argument ")).unwrap();
            let is_new_subcommand = !was_released(&format!("{}: exists", &fact[..end]));
            assert!(is_new_subcommand || was_released(fact), "{fact}");
        }
    }
}
