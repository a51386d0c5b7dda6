//! The option that says whether a message without an idempotency key fails or runs unprotected.

/// Controls what happens to a message whose key is absent, `null`, empty or only whitespace.
///
/// ```
/// use lambda_idempotency::MissingKey;
///
/// assert_eq!(MissingKey::default(), MissingKey::Fail);
/// ```
///
/// Pass it to the service's `missing_key` method.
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
    /// The writes are still committed in one transaction, but no record of the message is kept. So
    /// the handler runs again if the message is redelivered, which also happens if DynamoDB's
    /// response to the commit was lost. **A typo in the key's pointer or expression makes every
    /// message run unprotected.**
    RunUnprotected,
}
