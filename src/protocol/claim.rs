//! The moment at which a message claims its key.

use super::machine::Mode;

/// When a message claims its key: before its handler runs, together with its writes, or not at all.
///
/// The first two choices keep a record of each message. They can run concurrently on the same key,
/// so you can switch between them with an ordinary deployment. But do not switch to
/// [`AtCommit`](Self::AtCommit) if your handler calls other services, because it may then run for a
/// duplicate. [`ByVersion`](Self::ByVersion) keeps no record.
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
    /// Claims the key, runs the handler, and then commits. This is the default and suits every
    /// handler: until the lease ends, no other attempt runs the handler for this key.
    #[default]
    First,
    /// Runs the handler first, and claims the key in the transaction that applies the writes. That
    /// takes one request per message.
    ///
    /// Use it only for handlers that just compute their writes. The handler can also run for a copy
    /// that arrives at the same time, that the producer sends later, or that is redriven, and for
    /// any repeat of an event, an HTTP request or a `run` call, although the writes of only one
    /// copy are applied. That is wrong for a handler that is expensive, or that calls a payment
    /// provider, an email service or another queue.
    AtCommit,
    /// Keeps no record, and relies on the version in your own item. A message with one write takes
    /// one request and one write unit. The manual has more in `docs/by-version.md`.
    ///
    /// Use it for a handler that keeps a mirror of some data up to date, with
    /// [`put_if_newer`](crate::Transaction::put_if_newer) or another version guard. The handler
    /// runs for every delivery. If the table already has the message's version or a newer one,
    /// nothing is written, and the message is completed with the reason `stale`.
    ///
    /// A transaction that could take effect twice fails before anything is written. It needs a
    /// version guard on a put or an update, unless it is empty or consists of one guarded delete.
    /// It can't have an `or_else`, a result, or an `if_stale` that writes or sends something.
    ///
    /// A duplicate is applied again if your own guard still holds after its write, or if you have
    /// deleted the item: see `docs/by-version.md#what-is-weaker-than-with-records`.
    ByVersion,
}

impl Claim {
    /// Returns the machine's mode for this choice. The crate works with that type from here on,
    /// because it also covers work that nothing protects.
    pub(crate) fn mode(self) -> Mode {
        match self {
            Self::First => Mode::ClaimFirst,
            Self::AtCommit => Mode::ClaimAtCommit,
            Self::ByVersion => Mode::ByVersion,
        }
    }
}
