//! The mode in which a lab takes its keys and commits, and the requests of each mode.

use std::ops::RangeInclusive;
use std::time::SystemTime;

use lambda_idempotency::{Claim, Outcome};
use lambda_idempotency_testing::Mode;
use serde_json::json;

use super::{Fault, Lab};

/// The name of the mode of tests that do not choose one. See `protocol::modes`.
pub const VARIABLE: &str = "CLAIM";

/// The operation that commits business writes.
pub const COMMIT: &str = "TransactWriteItems";

/// The operation that claims several keys.
pub const CLAIM_GROUP: &str = "BatchExecuteStatement";

/// The operation that reads several records.
const READ_GROUP: &str = "BatchGetItem";

/// All operations that the library sends.
const OPERATIONS: [&str; 7] = [
    "PutItem",
    "UpdateItem",
    "DeleteItem",
    "GetItem",
    CLAIM_GROUP,
    READ_GROUP,
    COMMIT,
];

/// The most claims in one request.
const MOST_CLAIMS: usize = 25;

/// Returns the mode of tests that do not choose one.
pub fn of_this_run() -> Mode {
    match std::env::var(VARIABLE) {
        Ok(name) => Mode::named(&name).unwrap_or_else(|| panic!("{VARIABLE}={name}: no such mode")),
        Err(_) => Mode::ClaimFirst,
    }
}

impl Lab {
    /// Returns whether a handler may run for a message that its record refuses.
    pub fn runs_before_it_claims(&self) -> bool {
        self.mode.claim() == Claim::AtCommit
    }

    /// Returns how many handlers run if this many attempts meet on one key, with equal clocks.
    pub fn handlers_that_may_run(&self, attempts: u32) -> RangeInclusive<u32> {
        match self.runs_before_it_claims() {
            false => 1..=1,
            true => 1..=attempts,
        }
    }

    /// Returns how many handlers run at most if this many attempts find the store unusable.
    pub fn handlers_without_a_key(&self, attempts: usize) -> usize {
        match self.runs_before_it_claims() {
            false => 0,
            true => attempts,
        }
    }

    /// Returns the outcome of a message whose key stays in other transactions to the end.
    pub fn outcome_of_conflicts(&self) -> Outcome {
        match self.runs_before_it_claims() {
            false => Outcome::InProgress,
            // The handler has run, and its commit was refused.
            true => Outcome::Failed,
        }
    }
}

/// A step of an attempt that may be a request.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Takes the key before the handler runs.
    Claim,
    /// Commits writes.
    Commit,
    /// Completes the record without writes.
    Complete,
    /// Settles a commit, and releases the key.
    Settle,
    /// Releases the key after the handler has failed, or reads whether its work is done.
    GiveBack,
    /// Reads the record if an answer does not show it.
    Read,
}

impl Lab {
    /// Returns the operations of these steps in this lab's mode.
    pub fn steps(&self, steps: &[Step]) -> Vec<&'static str> {
        let first = !self.runs_before_it_claims();
        let operation = |step: &Step| match step {
            Step::Claim if !first => None,
            Step::Claim => Some("PutItem"),
            Step::Commit => Some(COMMIT),
            Step::Complete if first => Some("UpdateItem"),
            Step::Complete => Some("PutItem"),
            Step::Settle | Step::GiveBack if first => Some("DeleteItem"),
            Step::Settle | Step::GiveBack | Step::Read => Some("GetItem"),
        };
        steps.iter().filter_map(operation).collect()
    }

    /// Returns the number of requests for a batch whose messages all start at once, take these steps and can
    /// share transactions.
    pub fn requests_of(&self, messages: usize, steps: &[Step]) -> usize {
        let requests = |step: &Step| {
            let groups = match step {
                Step::Claim if self.mode.groups() => messages.div_ceil(MOST_CLAIMS),
                Step::Commit | Step::Complete if self.mode.groups() => 1,
                _ => messages,
            };
            groups * self.steps(&[*step]).len()
        };
        steps.iter().map(requests).sum()
    }

    /// Returns the operations that take the keys of a batch.
    pub fn take_keys(&self) -> Vec<&'static str> {
        match self.mode {
            Mode::ClaimFirstGrouped => vec![CLAIM_GROUP, self.takes_the_key()],
            _ => vec![self.takes_the_key()],
        }
    }

    /// Returns the operation that takes the key for an attempt with writes. Its answer decides
    /// about a message whose key is taken.
    pub fn takes_the_key(&self) -> &'static str {
        self.steps(&[Step::Claim, Step::Commit])[0]
    }

    /// Returns the requests that refuse a batch of duplicates with writes, which can share transactions.
    pub fn refusals_of(&self, messages: usize) -> Vec<&'static str> {
        match self.mode {
            Mode::ClaimFirst => vec!["PutItem"; messages],
            Mode::AtCommit => vec![COMMIT; messages],
            Mode::Grouped => vec![COMMIT],
            Mode::ClaimFirstGrouped => vec![CLAIM_GROUP, READ_GROUP],
        }
    }

    /// Returns the operation that settles a commit with an unknown outcome.
    pub fn settles(&self) -> &'static str {
        self.steps(&[Step::Settle])[0]
    }

    /// Returns the operation that completes a record without writes.
    pub fn completes(&self) -> &'static str {
        self.steps(&[Step::Complete])[0]
    }

    /// Returns the answer of a store that refuses the key and shows no record, such as an old
    /// emulator or a proxy.
    pub fn key_refused_without_item(&self) -> Fault {
        match self.takes_the_key() {
            COMMIT => Fault::canceled(&["ConditionalCheckFailed", "None", "None"]),
            _ => Fault::code("ConditionalCheckFailedException"),
        }
    }

    /// Returns the same answer, with an item that has no attributes.
    pub fn key_refused_with_empty_item(&self) -> Fault {
        let mut fault = self.key_refused_without_item();
        if let Fault::Answer(_, body) = &mut fault {
            match body.pointer_mut("/CancellationReasons/0") {
                Some(reason) => reason["Item"] = json!({}),
                None => body["Item"] = json!({}),
            }
        }
        fault
    }

    /// Makes every request fail in this way, until the wire is healed.
    pub fn store_fails(&self, fault: &Fault) {
        for operation in OPERATIONS {
            self.wire.always(operation, fault.clone());
        }
    }

    /// Makes every request fail in this way until this time.
    pub fn store_fails_until(&self, until: SystemTime, fault: &Fault) {
        for operation in OPERATIONS {
            self.wire.until(until, operation, fault.clone());
        }
    }
}
