//! The result of a test, and the texts of its failures.

use std::fmt;

use lambda_idempotency::Claim;

use super::cases::{Case, Order};
use super::{gaps, terminal};
use crate::failure::Failure;
use crate::{TestError, open_files};

pub(super) const OTHER_SANDBOX: &str = "the function sent no request over the sandbox of its case, so no fault can \
    reach it. Unless an error or a redirect below has another cause, create it in `wire`, from the sandbox that `wire` gets";

pub(super) const OUTER_CALLS: &str = "a call went to the `Calls` of the outer sandbox, where those of other cases hide \
    a lost one: take it from the sandbox that `wire` or the invariant gets";

pub(super) const DOES_NOT_FIT: &str = "the event does not fit the type that the function takes";

pub(super) const DISCARDED: &str = "messages were not done before the stream discarded them. The test allows five \
    deliveries and one for each fault. The stream's own retries and maximum age have to outlast the lease of a crashed \
    invocation. A case can have two crashes, so give the test's stream an age of three timeouts";

pub(super) const LATE_DUPLICATE: &str = "\nIt held until a late duplicate came, up to six timeouts later. If that was \
    `completed` again, check its key, and that the retention is longer.";

pub(super) const TOO_OLD: &str = "the stream has delivered nothing, because its records are older than its maximum age: \
    set the clock before you put them";

pub(super) const OLD_CLOCK: &str = "\nThe sandbox's clock is in the past. If your handler compares its deadline with \
    the real time, use `Sandbox::builder().real_time()`.";

pub(super) const CLOCK_AHEAD: &str = "\nNo time was left: each retry moves the sandbox's clock ahead of the real one. If \
    you compute a deadline from `SystemTime::now()`, take `context.deadline()` or `lab.now()` instead.";

pub(super) const OWN_CLAIM: &str = "\nThe function has set `Claim::AtCommit`, whatever the case is called. That mode \
    runs the handler again for a duplicate.";

#[cfg(feature = "outbox")]
pub(super) const OWN_OUTBOX: &str =
    "\nThe test runs the relay only for `lab.outbox()`: take that instead of your own.";

pub(super) const NOT_ROUTED: &str = "each request was refused before it reached the library: check its path, its \
    method and its headers";

pub(super) const HOLDS_ALONE: &str = "\nThis case passed when it ran again alone, so your function depends on chance or \
    on state outside its sandbox. For such state, use `every_fault().one_at_a_time()`.";

pub(super) const SHARED_TABLES: &str = "\nAWS_ENDPOINT_URL_DYNAMODB is set, so tests share their tables: unset it, or pass \
    `-- --test-threads=1`.";

pub(super) const LEFT_STATE: &str = "\nA run that is not judged came before this one. If it has left state outside its \
    sandbox, use `every_fault().one_at_a_time()`, and let the invariant reset that state before it asserts.";

/// The variable that names the only case to try.
pub(super) const ONE_CASE: &str = "FAULT_CASE";

/// Returns whether the library's requests and records are printed, also for cases that pass.
pub(super) fn shows_history() -> bool {
    std::env::var("FAULT_HISTORY").is_ok_and(|value| !matches!(value.trim(), "" | "0"))
}

/// The cases that were tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cases {
    /// The number of cases. The invariant held in each.
    pub tried: usize,
    /// The number of cases that your limits left out. There are no limits by default.
    pub left_out: usize,
    /// The number of messages that were not sent again under a new id, because they would get a new key. A
    /// producer's retry of such a message takes effect twice.
    pub not_sent_again: usize,
    pub(super) gaps: u32,
}

impl Cases {
    /// Returns a sentence for each weakness that the kit has noticed, such as a message that was done before the test.
    /// The test's last line has them, too. Assert that there is none, and that `left_out` is 0. The limits in the
    /// guide apply to every test, and are not repeated.
    pub fn gaps(&self) -> Vec<&'static str> {
        gaps::texts(self.gaps)
    }

    /// Returns the result, with this text between the numbers and the gaps.
    pub(super) fn line(&self, time: &str) -> String {
        let mut line = match self.tried {
            1 => "the invariant holds in 1 case".to_owned(),
            tried => format!("the invariant holds in {tried} cases"),
        };
        if self.left_out > 0 {
            line += &format!("; the limits left out {}", self.left_out);
        }
        self.gaps()
            .iter()
            .fold(line + time, |line, gap| line + "; " + gap)
    }
}

impl fmt::Display for Cases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line(""))
    }
}

/// Returns the error for a case that failed, with the command that runs it alone. `may_overtake` tells whether
/// a retry can come after the next event or request.
pub(super) fn failed(number: usize, case: &Case, problem: &str, may_overtake: bool) -> TestError {
    terminal::clear();
    let mut text = format!("case {number} {case}\n{problem}");
    text.truncate(text.trim_end().len());
    if case.troubles.is_empty() && case.mode.claim() == Claim::AtCommit {
        text += "\n`Claim::AtCommit` runs the handler again for a duplicate. If your function does not use it, \
                 set `.claim(Claim::First)`.";
    }
    let is_reversed = matches!(case.order, Order::Reversed | Order::ReversedAlone);
    if is_reversed || (may_overtake && !case.troubles.is_empty()) {
        text += "\nIf your messages can't overtake each other, give those of SQS a `.fifo(\"group\")`; for others, \
                 use `every_fault().in_order()`.";
    }
    if case.shares_a_process() {
        text += "\nIf one process never gets two requests at once, as on ordinary Lambda, use `every_fault().in_order()`. It leaves out races of different requests, too.";
    }
    if case.crash_at_a_call().is_some_and(|point| !point.can_fail) {
        text +=
            "\nIf this crash splits one call to a service, make `Calls` a field of your own fake.";
    }
    if let Some(advice) = open_files::shortage() {
        text = text + "\n" + &advice;
    }
    if !shows_history() {
        text += "\n\nTo see the library's requests and records as well, set FAULT_HISTORY=1.";
    }
    let test = terminal::test_name().unwrap_or_default();
    text += &format!("\nTo run this case alone: {ONE_CASE}={number} cargo test {test}");
    Failure::text(text)
}
