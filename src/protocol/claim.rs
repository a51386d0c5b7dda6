//! The moment at which a message claims its key.

/// When a message claims its key: before its handler runs, or together with its writes.
///
/// Both choices apply a message's writes once. They also work at the same time on the same key, so
/// you can switch with an ordinary deployment.
///
/// | Requests to DynamoDB for | [`First`](Self::First) | [`AtCommit`](Self::AtCommit) |
/// | --- | --- | --- |
/// | a first delivery | 2 | 1 |
/// | a handler error | 2 | 1 read, and 1 more read at the next delivery |
/// | a duplicate | 1, and the handler does not run | 1, but the handler may run |
/// | each [alternative](crate::Transaction::or_else) that is tried | 1 more | 1 more |
///
/// ```
/// # use lambda_idempotency::Claim;
/// # fn set(builder: lambda_idempotency::IdempotencyBuilder) {
/// let builder = builder.claim(Claim::AtCommit);
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Claim {
    /// Claims the key, runs the handler, and then commits. This is the default and fits every
    /// handler: until the lease ends, no other attempt runs the handler for this key.
    #[default]
    First,
    /// Runs the handler first, and claims the key in the transaction that applies the writes. That
    /// takes one request per message.
    ///
    /// Use it only for handlers that just compute their writes. Two deliveries that arrive close
    /// together both run the handler, although the writes of only one are applied. That is wrong
    /// for a handler that is expensive, or that calls a payment provider, an e-mail service or
    /// another queue.
    ///
    /// # Edge cases
    ///
    /// - A payload mismatch is detected only after the handler has run.
    /// - A message with a receive count above 1 is likely to be a duplicate. The crate therefore
    ///   reads its record first, and does not run the handler if the message is done.
    AtCommit,
}
