//! The suites whose subject differs by mode, again in that mode. `.ci/run modes` repeats all tests in
//! every mode.

use std::process::Command;

use crate::support::{CLAIM, Mode};

fn assert_pass(mode: Mode, suites: &[&str]) {
    let run = Command::new(std::env::current_exe().unwrap())
        .args(suites)
        .args(["--include-ignored", "--skip", "protocol::modes::"])
        .env(CLAIM, mode.name())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&run.stdout);
    let complained = String::from_utf8_lossy(&run.stderr);
    assert!(
        run.status.success(),
        "{CLAIM}={}\n{said}\n{complained}",
        mode.name()
    );
    for suite in suites {
        assert!(
            said.contains(&format!("test {suite}")),
            "no test in {suite}"
        );
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn records_decide_after_the_handler_if_the_commit_takes_the_key() {
    let suites = [
        "protocol::done_before::",
        "protocol::leases::",
        "cost::memory::",
        "protocol::release::",
        "protocol::retries::",
        "store::health::",
    ];
    assert_pass(Mode::AtCommit, &suites);
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn grouped_commits_keep_order_and_contain_panics() {
    assert_pass(
        Mode::Grouped,
        &[
            "batches::fifo::",
            "keys::fingerprints::defaults::fifo::",
            "errors::panics::",
        ],
    );
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn grouped_claims_keep_order_and_report_each_failure() {
    assert_pass(
        Mode::ClaimFirstGrouped,
        &[
            "batches::fifo::",
            "keys::fingerprints::defaults::fifo::",
            "batches::responses::",
        ],
    );
}
