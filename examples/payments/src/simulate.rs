//! Failures on demand, for the demo and for the end-to-end tests. Don't copy this.
//!
//! A message asks for one: `"simulate": "panic"`. With `"simulate_receives": 2` it fails on its
//! first two receives only. Failures that end or block the whole process work only if the
//! environment has `SIMULATE_FAILURES=true`.
//!
//! The handler fails when its work is done and nothing is committed. With a provider, the payment
//! is charged by then.

use std::collections::BTreeSet;
use std::process;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use lambda_idempotency::{Delivery, HandlerError, Outcome, Report};
use serde::Deserialize;

/// Four times the longest invocation.
const LONGER_THAN_ANY_INVOCATION: Duration = Duration::from_hours(1);

/// The messages after whose commit this process exits.
static EXIT_AFTER_COMMIT_IDS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// A failure that a message asks for.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
pub enum Simulate {
    /// A bug in the handler.
    Panic,
    /// The handler can't do its work.
    Error,
    /// The handler finds that no attempt can do its work.
    Permanent,
    /// The handler asks for another attempt in an hour.
    RetryInAnHour,
    /// The handler waits for longer than any invocation lasts. The library abandons it in time.
    Slow,
    /// The handler blocks its thread, so that nothing can stop it: Lambda ends the function at its
    /// timeout.
    Stall,
    /// The process dies when the handler is done and nothing is committed.
    ExitBeforeCommit,
    /// The process dies when the commit is done and Lambda does not know it.
    ExitAfterCommit,
}

impl Simulate {
    pub(crate) async fn act_out(self, delivery: &Delivery) -> Result<(), HandlerError> {
        if self.affects_the_process() && !may_affect_the_process() {
            return Err(format!(
                "simulated {self:?} would end or block this process; set SIMULATE_FAILURES=true to allow it"
            )
            .into());
        }
        match self {
            Self::Panic => panic!("simulated panic"),
            Self::Error => Err("simulated error".into()),
            Self::Permanent => Err(HandlerError::permanent("simulated permanent error")),
            Self::RetryInAnHour => {
                let hour = Duration::from_hours(1);
                Err(HandlerError::retry_after(hour, "simulated closing time"))
            }
            Self::Slow => {
                tokio::time::sleep(LONGER_THAN_ANY_INVOCATION).await;
                Ok(())
            }
            Self::Stall => {
                thread::sleep(LONGER_THAN_ANY_INVOCATION);
                Ok(())
            }
            Self::ExitBeforeCommit => {
                eprintln!("simulated exit before the commit");
                process::exit(1);
            }
            Self::ExitAfterCommit => {
                let id = delivery.message_id().unwrap_or_default().to_owned();
                EXIT_AFTER_COMMIT_IDS
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(id);
                Ok(())
            }
        }
    }

    fn affects_the_process(self) -> bool {
        matches!(
            self,
            Self::Stall | Self::ExitBeforeCommit | Self::ExitAfterCommit
        )
    }
}

/// Ends the process after the commit of a message that asked for it, so that Lambda gets no
/// response. Without `SIMULATE_FAILURES=true` no message can ask. Use it as an observer.
pub fn exit_after_simulated_commit(report: &Report) {
    let Some(id) = report.message_id.as_deref() else {
        return;
    };
    let is_asked_for = EXIT_AFTER_COMMIT_IDS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .contains(id);
    if is_asked_for && report.outcome == Outcome::Completed {
        eprintln!("simulated exit after the commit");
        process::exit(1);
    }
}

fn may_affect_the_process() -> bool {
    std::env::var_os("SIMULATE_FAILURES").is_some_and(|value| value == "true")
}
