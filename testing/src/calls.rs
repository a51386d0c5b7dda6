//! A stand-in for a service that handlers call.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::wire::{CallPoint, Event, Side, Wire};

/// The real time that a slow reply takes in a `Calls` without a wire, which cannot see the requests
/// of other handlers.
const SLOW_REPLY: Duration = Duration::from_millis(100);

/// Counts the calls that your handler makes to another service. Get it from
/// [`Sandbox::fake`](crate::Sandbox::fake).
///
/// With [`under_every_fault`](crate::Sandbox::under_every_fault), the test kit also crashes the
/// function before and after each recorded call. To crash between two calls to a fake of your own,
/// record a call between them, such as `record("mark", key)`. For a service that accepts
/// idempotency keys, prefer [`Provider`](crate::Provider), whose calls can also fail.
///
/// ```
/// use lambda_idempotency_testing::Calls;
///
/// let calls = Calls::default(); // In a test: `sandbox.fake::<Calls>()`
/// calls.record("mail", "key-1");
/// calls.record("mail", "key-1");
/// assert_eq!((calls.count("mail"), calls.keys("mail")), (2, 1));
/// ```
///
/// # Edge cases
///
/// - A crash at a call unwinds the handler, as a panic does. The handler's destructors cannot reach
///   DynamoDB or `Calls`, but they can change your other fakes.
/// - A `Calls` that you create yourself, for example as a field of your own fake, only counts and
///   causes no crashes.
/// - `Calls` compares keys only among calls with the same name. It does not notice that a charge
///   and a refund share a key.
#[derive(Debug, Default)]
pub struct Calls(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    calls: Vec<Call>,
    wire: Option<Wire>,
}

#[derive(Debug)]
struct Call {
    name: String,
    key: String,
}

impl Calls {
    /// Creates the `Calls` of a sandbox. A case can crash the process on this wire before or after
    /// each recorded call.
    pub(crate) fn on(wire: Wire) -> Self {
        Self(Mutex::new(State {
            calls: Vec::new(),
            wire: Some(wire),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a call with this name, with its idempotency key.
    pub fn record(&self, name: impl Into<String>, key: impl Into<String>) {
        let call = Call {
            name: name.into(),
            key: key.into(),
        };
        let Some(wire) = self.state().wire.clone() else {
            return self.state().calls.push(call);
        };
        if wire.passes(CallPoint::infallible(Side::Before, &call.name)) {
            let after = CallPoint::infallible(Side::After, &call.name);
            wire.note_event(|| Event::call(&call.name, &call.key, "it is counted".to_owned()));
            self.state().calls.push(call);
            wire.passes(after);
        }
    }

    /// Waits as if the service were slow to reply, so that the other handlers can run.
    ///
    /// Handlers interleave only where they wait. So await this method in your fake: before the
    /// effect of a call that changes something, and after a call that only reads has chosen its
    /// answer. Otherwise a handler that looks for a charge before it charges will pass despite its
    /// race condition, because no other handler runs between its lookup and its charge.
    ///
    /// The wait ends when the other handlers have sent their requests to DynamoDB. All handlers
    /// that wait for a slow reply continue at the same time.
    pub async fn slow_reply(&self) {
        let wire = self.state().wire.clone();
        match wire {
            Some(wire) => wire.slow_reply().await,
            None => tokio::time::sleep(SLOW_REPLY).await,
        }
    }

    /// Records a call as [`record`](Self::record) does, and returns a timeout if it is the first
    /// call with this name.
    ///
    /// # Errors
    ///
    /// A timeout for the first call, although that call has been counted.
    pub fn record_and_time_out_once(&self, name: &str, key: impl Into<String>) -> io::Result<()> {
        self.record(name, key);
        if self.count(name) != 1 {
            return Ok(());
        }
        if let Some(wire) = self.state().wire.clone() {
            wire.note_event(|| Event::TimedOut);
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Returns the number of calls with this name. With a service that ignores idempotency keys,
    /// each of them would take effect.
    pub fn count(&self, name: &str) -> usize {
        self.keys_for(name).len()
    }

    /// Returns the number of distinct keys among the calls with this name. With a service that
    /// accepts idempotency keys, that many calls would take effect. Each call with a blank key
    /// counts separately.
    pub fn keys(&self, name: &str) -> usize {
        let mut keys = self.keys_for(name);
        let mut seen = BTreeSet::new();
        keys.retain(|key| key.trim().is_empty() || seen.insert(key.clone()));
        keys.len()
    }

    pub(crate) fn total(&self) -> usize {
        self.state().calls.len()
    }

    fn keys_for(&self, name: &str) -> Vec<String> {
        let state = self.state();
        let calls = state.calls.iter().filter(|call| call.name == name);
        calls.map(|call| call.key.clone()).collect()
    }
}
