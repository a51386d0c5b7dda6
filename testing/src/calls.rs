//! A stand-in for a service that handlers call.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::wire::{CallPoint, Event, Side, Wire};

/// The time of a slow reply where no wire shows the other handlers.
const SLOW_REPLY: Duration = Duration::from_millis(100);

/// Counts the calls that handlers make to another service. Get it from [`Sandbox::fake`](crate::Sandbox::fake).
///
/// Under every fault, the function also crashes before and after each call. That crash unwinds as a panic does. A
/// `Calls` that you create yourself, such as a field of your own fake, only counts.
///
/// For a service that takes idempotency keys, prefer [`Provider`](crate::Provider), whose calls also fail.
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
    /// Creates one whose calls are places for a crash of the process on this wire.
    pub(crate) fn on(wire: Wire) -> Self {
        Self(Mutex::new(State {
            calls: Vec::new(),
            wire: Some(wire),
        }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a call of this name, with its idempotency key.
    pub fn record(&self, name: impl Into<String>, key: impl Into<String>) {
        let call = Call {
            name: name.into(),
            key: key.into(),
        };
        let Some(wire) = self.state().wire.clone() else {
            return self.state().calls.push(call);
        };
        if wire.passes(CallPoint::of_calls(Side::Before, &call.name)) {
            let after = CallPoint::of_calls(Side::After, &call.name);
            wire.note_event(|| Event::call(&call.name, &call.key, "it is counted".to_owned()));
            self.state().calls.push(call);
            wire.passes(after);
        }
    }

    /// Waits as a slow reply does, until the other handlers have sent their requests to the store. Those that wait for
    /// a reply, too, get it at the same time.
    ///
    /// Handlers take turns only where they wait. Await this in a fake after it has chosen its answer. Otherwise "look
    /// up, then charge" runs in one piece, and passes.
    pub async fn slow_reply(&self) {
        let wire = self.state().wire.clone();
        match wire {
            Some(wire) => wire.slow_reply().await,
            None => tokio::time::sleep(SLOW_REPLY).await,
        }
    }

    /// Records a call as [`record`](Self::record) does, and loses the reply to the first one of this name.
    ///
    /// # Errors
    ///
    /// A timeout, although the call has taken effect.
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

    /// Returns the number of calls of this name. Each has an effect at a service that ignores keys.
    pub fn count(&self, name: &str) -> usize {
        self.keys_of(name).len()
    }

    /// Returns the number of different keys in the calls of this name. Each has one effect at a service that merges
    /// calls with the same key. A blank key is none, so each such call counts.
    pub fn keys(&self, name: &str) -> usize {
        let (mut keys, mut seen) = (self.keys_of(name), BTreeSet::new());
        keys.retain(|key| key.trim().is_empty() || seen.insert(key.clone()));
        keys.len()
    }

    pub(crate) fn total(&self) -> usize {
        self.state().calls.len()
    }

    fn keys_of(&self, name: &str) -> Vec<String> {
        let state = self.state();
        let calls = state.calls.iter().filter(|call| call.name == name);
        calls.map(|call| call.key.clone()).collect()
    }
}
