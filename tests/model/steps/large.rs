//! Sizes that take minutes, and gigabytes of memory. `.ci/run sizes` skips them.

use super::{Steps, two_payloads};
use crate::search::holds;

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_attempts() {
    let mut steps = Steps::of(3, 1);
    steps.again = 0;
    holds("steps, 3 attempts", steps);
}

#[test]
#[ignore = "takes minutes: .github/CONTRIBUTING.md has the command"]
fn three_attempts_with_another_payload_in_between() {
    let mut steps = two_payloads(3);
    steps.again = 0;
    holds("steps, 3 attempts, two payloads", steps);
}
