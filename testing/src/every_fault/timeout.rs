//! Fails a case whose invocation never returns, so that the test does not hang.
//!
//! The sandbox's clock stands still while a handler waits for a lock or for a real timer, so no
//! deadline ends such a wait. This module measures it in real time instead.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::{Pin, pin};

use futures_util::FutureExt as _;

use crate::Sandbox;
use crate::wire::Stop;

/// The number of intervals into which the function's timeout is divided. After each interval, the
/// kit checks whether the invocation is waiting for DynamoDB.
const POLLS: u32 = 50;

/// An invocation that has outlasted its timeout and sent more requests than this is taken to be in
/// an endless loop.
const MAX_REQUESTS: usize = 2000;

/// Runs an invocation. It fails if the function waits for its whole timeout, in real time.
///
/// The time that the store takes does not count, because it depends on the machine's load.
pub(super) async fn supervise<T>(
    sandbox: &Sandbox,
    work: Pin<&mut impl Future<Output = T>>,
) -> Result<Result<T, Stop>, String> {
    let wire = sandbox.wire();
    let timeout = sandbox.function_timeout();
    let work = pin!(async {
        let end = AssertUnwindSafe(work).catch_unwind().await;
        if wire.has_crashed_at_a_call() {
            std::future::pending::<()>().await;
        }
        end.unwrap_or_else(|panic| resume_unwind(panic))
    });
    let mut work = pin!(wire.run(work));
    let before = wire.count();
    let mut polls = 0;
    let mut idle = 0;
    while idle < POLLS && (polls < POLLS || wire.count() - before <= MAX_REQUESTS) {
        if let Ok(end) = tokio::time::timeout(timeout / POLLS, work.as_mut()).await {
            return Ok(end);
        }
        polls += 1;
        idle += u32::from(wire.answers_to_come() == 0);
    }
    Err(format!(
        "the function did not return within {timeout:?}: does it wait for a lock that a crashed invocation still \
         holds, or do its real waits add up to that time? The sandbox's clock stands still during real waits, so the \
         crate does not stop at the deadline and leave messages for the next delivery. If the function blocks its \
         thread, other cases slow it down, so try `one_at_a_time()`"
    ))
}
