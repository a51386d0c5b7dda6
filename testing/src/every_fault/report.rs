//! The result of a test, and the texts of its failures.

use std::fmt;

use lambda_idempotency::Claim;

use super::cases::{Case, Sequence};
use super::gaps::{self, Gap};
use super::terminal;
use crate::failure::Failure;
use crate::{TestError, open_files};

pub(super) const OTHER_SANDBOX: &str = "the function sent no request through the sandbox of its \
    case, so the test kit cannot inject a fault. Unless an error or a redirect below shows another \
    cause, build your service inside the closure `function`, from the sandbox that `function` \
    receives";

pub(super) const OUTER_CALLS: &str = "a call was recorded in the `Calls` of the outer sandbox, on which you started \
    the test. All cases share that counter, so a lost call would go unnoticed. Take `Calls` from the sandbox that \
    `function` or the invariant receives";

pub(super) const DOES_NOT_FIT: &str = "the event does not fit the type that the function takes";

pub(super) const DISCARDED: &str = "messages were not done before the stream discarded them. The \
    test kit allows five deliveries plus one for each fault, and the stream's own retries and \
    maximum age must outlast the lease of a crashed invocation. A case can have two crashes, so \
    set `max_record_age` to at least three function timeouts";

pub(super) const LATE_DUPLICATE: &str = "\nThe invariant held until the test kit delivered a late \
    duplicate, up to six function timeouts later. If that duplicate was `completed` again, check \
    that its key stays the same, and that the retention is longer than this delay.";

pub(super) const TOO_OLD: &str = "the stream delivered nothing, because its records are older than its maximum age. \
    Set the clock before you put the records into the stream";

pub(super) const OLD_CLOCK: &str = "\nThe sandbox's clock is in the past. If your handler compares its deadline with \
    the real time, use `Sandbox::builder().real_time()`.";

pub(super) const CLOCK_AHEAD: &str = "\nThe function had no time left before its deadline, because each retry moves \
    the sandbox's clock further ahead of the real time. If you compute a deadline from `SystemTime::now()`, use \
    `context.deadline()` or `sandbox.now()` instead.";

pub(super) const BY_VERSION: &str = "\nYour function uses `Claim::ByVersion`, so its handler also runs for a duplicate. \
    Only the version guard stops the writes, so check that the guarded write stores a version for which the guard is false. \
    A deleted item has no version, so a duplicate or a late message creates it again. \
    More: docs/effects.md#use-a-version-guard";

pub(super) const OWN_CLAIM: &str = "\nYour function sets `Claim::AtCommit` itself, although the name of this case \
    says `claim-first`. With that setting, the handler also runs for a duplicate.";

#[cfg(feature = "outbox")]
pub(super) const OWN_OUTBOX: &str = "\nYour function has its own outbox, whose relay the test kit \
    cannot run. Use `sandbox.outbox()` in the test.";

pub(super) const NOT_ROUTED: &str = "every request was rejected before it reached the crate. Check the path, the \
    method and the headers of your requests";

pub(super) const HOLDS_ALONE: &str = "\nThis case passed when it ran again alone, so your function depends on chance \
    or on state outside its sandbox. If it has such state, use `every_fault().one_at_a_time()`.";

pub(super) const SHARED_TABLES: &str = "\nLAMBDA_IDEMPOTENCY_TEST_ENDPOINT is set, so all tests share their tables and \
    can disturb each other. Unset the variable, or run `cargo test -- --test-threads=1`.";

pub(super) const LEFT_STATE: &str = "\nBefore this case, the test kit ran your function to plan \
    the cases, and that run may have left state outside its sandbox. If so, use \
    `every_fault().one_at_a_time()`, and let the invariant reset that state before it asserts.";

const OTHERS_LEFT_OUT: &str = "FAULT_CASE has left out all other cases, so unset it to run the whole test. If the test \
    tries several functions or sets of messages, the number applies to each of them, so comment out those that come \
    before the one that failed";

const UNMET_FAULTS: &str = "some faults missed the request that they were meant for, because the function's requests \
    or their order differ between runs. The usual causes are a Tokio runtime with several threads and the random \
    pauses of `SqsRetries::backoff`, so test without them";

/// The variable that names the only case to try.
pub(super) const ONE_CASE: &str = "FAULT_CASE";

/// Returns whether the library's requests and records are printed, also for cases that pass.
pub(super) fn shows_history() -> bool {
    std::env::var("FAULT_HISTORY").is_ok_and(|value| !matches!(value.trim(), "" | "0"))
}

/// The result of a test under every fault in which the invariant always held. It prints as one line
/// with the number of cases and the accepted [gaps](Self::gaps).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cases {
    /// The number of cases. The invariant held in each.
    pub tried: usize,
    /// The number of cases that were skipped because of `max_cases` or `max_time`.
    pub left_out: usize,
    /// The number of messages that the test kit did not resend with a new message id, because they
    /// would get a new key. If a real producer resends such a message, it takes effect twice.
    pub not_sent_again: usize,
    pub(super) gaps: u32,
    /// Whether `FAULT_CASE` has selected one case.
    pub(super) is_one_case: bool,
    /// Whether a fault has missed its request. That depends on chance, so it is no gap.
    pub(super) has_unmet_faults: bool,
}

impl Cases {
    /// Returns a short description of each [`Gap`] that the test kit has detected in your test. The
    /// test has accepted all of them, because any other gap fails it.
    ///
    /// The limits that apply to every test are not listed here: see
    /// `docs/testing.md#what-the-test-kit-does-not-test`.
    pub fn gaps(&self) -> Vec<&'static str> {
        gaps::with_bits(self.gaps).map(Gap::text).collect()
    }

    /// Fails if the test has a gap that it does not accept, and shows the line that accepts it.
    pub(super) fn check_gaps(&self, accepted: &[Gap]) -> Result<(), TestError> {
        let mut texts = String::new();
        let mut line = String::new();
        for gap in gaps::with_bits(self.gaps) {
            if !accepted.contains(&gap) {
                texts += &format!("\n- {gap:?}: {}", gap.text());
            }
            line += &format!(".accept(Gap::{gap:?})");
        }
        if texts.is_empty() {
            return Ok(());
        }
        terminal::clear();
        Err(Failure::text(format!(
            "the invariant holds, but the test has gaps, so it can miss a mistake:{texts}\n\nClose each gap as its \
             text says. If a gap does no harm in your function, accept it, and then call `run` or the method for \
             your source (docs/testing.md#check-the-gaps):\n    sandbox.every_fault(){line}"
        )))
    }

    /// Returns the result as one line, with `time` between the number of cases and the gaps.
    pub(super) fn line(&self, time: &str) -> String {
        let mut line = match self.tried {
            1 => "the invariant holds in 1 case".to_owned(),
            tried => format!("the invariant holds in {tried} cases"),
        };
        if self.left_out > 0 {
            line += &format!("; the limits left out {}", self.left_out);
        }
        let mut notes = self.gaps();
        notes.extend(self.is_one_case.then_some(OTHERS_LEFT_OUT));
        notes.extend(self.has_unmet_faults.then_some(UNMET_FAULTS));
        notes
            .iter()
            .fold(line + time, |line, note| line + "; " + note)
    }
}

impl fmt::Display for Cases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line(""))
    }
}

/// Returns the error for a case that failed, with the command that runs it alone. `may_overtake`
/// tells whether a retry can come after the next event or request.
pub(super) fn failed(number: usize, case: &Case, problem: &str, may_overtake: bool) -> TestError {
    terminal::clear();
    let mut text = format!("case {number} {case}\n{problem}");
    text.truncate(text.trim_end().len());
    if case.injections.is_empty() && case.mode.claim() == Claim::AtCommit {
        text += "\nThis case uses `Claim::AtCommit`, with which the handler also runs for a \
                 duplicate. If your function will never use that mode, set `.claim(Claim::First)`, \
                 and the test kit skips it.";
    }
    let is_reversed = case.order.sequence == Sequence::Reversed;
    if is_reversed || (may_overtake && !case.injections.is_empty()) {
        text += "\nIn this case, one message can overtake another. If your real messages keep their order, give SQS \
                 messages a `.fifo(\"group\")`, or use `every_fault().in_order()` for other sources.";
    }
    if case.shares_a_process() {
        text += "\nIn this case, one process handles two requests at once. If that cannot happen, as on ordinary \
                 Lambda, use `every_fault().in_order()`. That option also skips the races between different \
                 requests.";
    }
    if case.crash_at_a_call().is_some_and(|point| !point.can_fail) {
        text += "\nThe test kit crashes the function at each call that the sandbox's `Calls` \
                 records. If this crash falls in the middle of what is a single call to the real \
                 service, make `Calls` a field of your own fake, where it only counts.";
    }
    if let Some(advice) = open_files::shortage() {
        text = text + "\n" + &advice;
    }
    if !shows_history() {
        text += "\n\nTo see the crate's requests and records as well, set FAULT_HISTORY=1.";
    }
    let test = terminal::test_name().unwrap_or_default();
    text += &format!("\nTo run this case alone: {ONE_CASE}={number} cargo test {test}");
    Failure::text(text)
}
