//! Detects a `run` whose key would change in a redrive by SQS.
//!
//! Suppose that a service has the default key, and its handler commits an import in parts, each in a
//! `run` under a downstream key. A redrive gives the message a new id, and with it new downstream keys.
//! The first part would be applied again.

use std::collections::HashSet;
use std::fmt;

/// The length of a downstream key.
const KEY_BYTES: usize = 64;

/// Says how a service that reads a queue gets a chosen key.
#[cfg_attr(not(feature = "sqs"), allow(dead_code))]
pub(crate) struct KeyAdvice {
    /// What to pass to which method, to take the key from the body.
    pub(crate) from_body: &'static str,
    pub(crate) key_type: &'static str,
}

impl fmt::Display for KeyAdvice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            from_body,
            key_type,
        } = self;
        write!(
            f,
            "For a new function, take the key from the body: pass {from_body}. If the function is \
             already deployed, or receives from an outbox, pass `{key_type}::message_id()` to `key`. With \
             the message id, redrive only with the crate's command. More: docs/steps.md#choose-a-key"
        )
    }
}

/// The downstream keys of a message whose service reads a queue and has no chosen key.
pub(super) struct UnchosenKey {
    advice: &'static KeyAdvice,
    downstream_keys: HashSet<String>,
}

impl UnchosenKey {
    #[cfg(feature = "sqs")]
    pub(super) fn new(advice: &'static KeyAdvice) -> Self {
        Self {
            advice,
            downstream_keys: HashSet::new(),
        }
    }

    pub(super) fn note(&mut self, downstream_key: &str) {
        self.downstream_keys.insert(downstream_key.to_owned());
    }

    /// Returns the advice for the user if the key of a `run` contains one of the downstream keys.
    pub(super) fn advice_for(&self, run_key: &str) -> Option<&'static KeyAdvice> {
        let mut parts =
            (0..run_key.len()).filter_map(|start| run_key.get(start..start + KEY_BYTES));
        let is_unstable = parts.any(|part| self.downstream_keys.contains(part));
        is_unstable.then_some(self.advice)
    }
}
