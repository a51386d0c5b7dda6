//! The option that says whether a message without an idempotency key fails or runs unprotected.

/// Says what happens to a message whose key is absent, `null`, empty or only white space.
///
/// ```
/// use lambda_idempotency::MissingKey;
///
/// assert_eq!(MissingKey::default(), MissingKey::Fail);
/// ```
///
/// Pass it to the service's method `missing_key`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "raise_on_no_idempotency_key")]
pub enum MissingKey {
    /// The message fails, and the handler does not run. The error says where the crate looked for
    /// the key.
    #[default]
    Fail,
    /// The handler runs without protection against duplicates, and the outcome is `unprotected`.
    ///
    /// The writes are still committed in one transaction, but no record remembers the message. So
    /// the handler runs again if the message is delivered again, which also happens if DynamoDB's
    /// reply to the commit was lost. **A typo in the key's pointer or expression makes every
    /// message run unprotected.**
    ///
    /// # Edge cases
    ///
    /// - The reason in the log is `key`, unless the message ends as `stale` or `alternative`.
    /// - A message still fails if it has a value that can't be a key, such as an object, or if the
    ///   key should come from a body that is not JSON. The parts of a key are read in order, so a
    ///   missing part hides such a problem in a later part.
    RunUnprotected,
}
