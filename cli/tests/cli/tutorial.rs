//! The commands and the output of `docs/tutorial-charge.md`, with the program that the template ships.

include!("../../../templates/function/examples/charge.rs");

use std::path::Path;
use std::process::Command;

use crate::support::{Endpoint, REPOSITORY, told};

/// Returns the page's first block of this language after these words.
fn block(words: &str, language: &str) -> String {
    let page = std::fs::read_to_string(format!("{REPOSITORY}/docs/tutorial-charge.md")).unwrap();
    let (_, rest) = page.split_once(words).expect(words);
    let (_, rest) = rest.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.trim_end().to_owned()
}

/// Asserts that the output has what the page shows. Three dots stand for any text.
#[track_caller]
fn assert_shows(shown: &str, output: &str) {
    let mut parts = shown.split("...").map(str::trim);
    let rest = parts.try_fold(output, |rest, part| Some(rest.split_once(part)?.1));
    assert!(
        rest.is_some(),
        "the page has\n{shown}\ninstead of\n{output}"
    );
}

/// Runs the test that a section names in a process of its own, because the test kit writes to stderr.
fn run_test(section: &str) -> String {
    let command = block(section, "sh");
    let arguments = command.strip_prefix("cargo test --example charge ");
    let mut test = Command::new(std::env::current_exe().unwrap());
    let arguments = format!("tutorial::tests::{}", arguments.unwrap());
    test.args(arguments.split(' ').filter(|word| *word != "--"));
    let told = told(test);
    told.expect(0, &["1 passed"]);
    let folder = file!().replace("tutorial.rs", "../../../templates/function/");
    (told.output + &told.errors).replace(&folder, "")
}

/// Runs a script in a shell into which the program's `export` line was pasted.
fn run_script(sandbox: &Sandbox, script: &str) -> String {
    let other_services = Endpoint::new(|_, _| (400, String::new()));
    let cli = other_services.command(&[]);
    let mut shell = Command::new("bash");
    for (name, value) in cli.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let folder = Path::new(cli.get_program()).parent().unwrap();
    shell
        .args(["-ec", script])
        .env("PATH", format!("{}:/usr/bin:/bin", folder.display()))
        .env("AWS_ENDPOINT_URL_DYNAMODB", sandbox.endpoint());
    let told = told(shell);
    told.expect(0, &[]);
    // The reader redirects only DynamoDB.
    assert_eq!(other_services.operations(), [""; 0]);
    told.output
}

#[test]
fn the_page_shows_the_report_of_the_direct_call() {
    let section = "## 2. Call the provider directly";
    assert_shows(&block(section, "text"), &run_test(section));
}

#[test]
fn the_page_shows_the_number_of_cases_that_a_step_passes() {
    for section in ["## 3. Put the call in a step", "## 4. Decline a card"] {
        let shown = block(section, "text");
        let (without_time, _) = shown.split_once('(').unwrap();
        assert_shows(without_time, &run_test(section));
    }
}

#[tokio::test]
async fn the_stuck_order_is_finished_as_the_page_shows() -> Result<(), TestError> {
    let (sandbox, message) = (start().await?, order("good"));
    let press_enter = || deliver(&sandbox, Bank::new(&sandbox), &message);

    let shown = block("cargo run --example charge", "text");
    let (_export, shown) = shown.split_once("\n\n").unwrap();
    assert_shows(shown, &time_out_yesterday(&sandbox, &message).await?);
    let shown = block("Press Enter to redeliver", "text");
    assert_shows(&shown, &press_enter().await?);

    let words = "Open a second terminal";
    let record = run_script(&sandbox, &block(words, "sh"));
    assert_shows(&block(words, "text"), &record);

    // The CLI asks only in a terminal.
    let words = "Store that answer";
    let change = run_script(&sandbox, &(block(words, "sh") + " --yes"));
    let shown = block(words, "text").replace("Store this result? [y/N] y\n", "");
    assert_shows(&shown, &change);

    let shown = block("Press Enter in the first terminal", "text");
    assert_eq!(press_enter().await?, shown);
    Ok(())
}
