//! The rule for work without a key.

/// The rule for a message that has no key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "raise_on_no_idempotency_key")]
pub enum MissingKey {
    /// The message fails. The error names the place where the key was looked for.
    #[default]
    Fail,
    /// The handler runs without protection. Its writes are committed in one transaction without a
    /// record, so a second delivery runs again, and so does one whose commit got no answer. The outcome
    /// is `unprotected`, the reason `key` unless it is `stale` or `alternative`.
    ///
    /// This applies only to keys that are missing, `null`, empty or blank. A message whose value can't
    /// be a key (an object, a body that is not JSON) still fails, unless an earlier part of the key is missing.
    RunUnprotected,
}
