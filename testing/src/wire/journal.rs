//! Everything that happens in a case, in order. The report of a failure is written from it.

use super::{CallPoint, Sent, Wire};
use crate::Reported;

/// One entry of the journal.
pub(crate) enum Event {
    /// The function has sent a request to DynamoDB or SQS.
    Request(Sent),
    /// The handler has called a fake.
    Call {
        name: String,
        key: String,
        /// The answer or the error, as text.
        end: String,
        /// Whether an injected fault kept the call from taking effect.
        is_fault: bool,
    },
    /// The last call took effect, but the handler got a timeout instead of its answer.
    TimedOut,
    /// The function has crashed just before or just after a call.
    Crash(CallPoint),
    /// A message or a `run` has ended.
    End(Reported),
}

impl Event {
    pub(crate) fn call(name: &str, key: &str, end: String) -> Self {
        Self::Call {
            name: name.to_owned(),
            key: key.to_owned(),
            end,
            is_fault: false,
        }
    }

    /// Returns a call whose connection an injected fault has refused.
    pub(crate) fn refused_call(name: &str, key: &str) -> Self {
        Self::Call {
            name: name.to_owned(),
            key: key.to_owned(),
            end: "FAULT: the connection is refused, and the call has no effect".to_owned(),
            is_fault: true,
        }
    }

    /// Returns whether the event is an injected fault, or has met one.
    pub(crate) fn is_fault(&self) -> bool {
        match self {
            Self::Request(sent) => sent.fault.is_some(),
            Self::Call { is_fault, .. } => *is_fault,
            Self::TimedOut | Self::Crash(_) => true,
            Self::End(_) => false,
        }
    }
}

impl Wire {
    pub(crate) fn keep_journal(&self) {
        self.state().journal = Some(Vec::new());
    }

    /// Adds an event, if a journal is kept.
    pub(crate) fn note_event(&self, event: impl FnOnce() -> Event) {
        if let Some(journal) = &mut self.state().journal {
            journal.push(event());
        }
    }

    /// Takes the events since the last call of this method.
    pub(crate) fn take_events(&self) -> Vec<Event> {
        self.state().journal.as_mut().map_or_default(std::mem::take)
    }
}
