//! Refuses a `run` whose key would change in a redrive by SQS.
//!
//! Suppose that a service has the default key, and its handler commits an import in parts, each in a
//! `run` under a downstream key. A redrive gives the message a new id, and with it new downstream keys.
//! The first part would be applied again.

use std::collections::HashSet;
use std::fmt;

use super::StepContext;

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
    pub(super) fn note(&mut self, downstream_key: &str) {
        self.downstream_keys.insert(downstream_key.to_owned());
    }

    fn refusal(&self, key: &str) -> Option<String> {
        let Self {
            advice,
            downstream_keys,
        } = self;
        let mut parts = (0..key.len()).filter_map(|start| key.get(start..start + KEY_BYTES));
        parts.any(|part| downstream_keys.contains(part)).then(|| {
            format!(
                "the `run` call was not begun, because its key contains a downstream key and the \
                 service has no key: a redrive by SQS gives a message a new id, and the `run` call \
                 would take effect again. {advice}"
            )
        })
    }
}

impl StepContext {
    /// Notes that a redrive by SQS changes the downstream keys of this handler, although the user has
    /// not chosen that.
    #[cfg(feature = "sqs")]
    pub(crate) fn lack_chosen_key(&self, advice: &'static KeyAdvice) {
        let unchosen_key = UnchosenKey {
            advice,
            downstream_keys: HashSet::new(),
        };
        self.with_state(|state| state.unchosen_key = Some(unchosen_key));
    }

    /// Returns why a `run` may not have this key, if the key contains such a downstream key.
    pub(super) fn why_key_is_unstable(&self, key: &str) -> Option<String> {
        self.with_state(|state| state.unchosen_key.as_ref()?.refusal(key))
    }
}
