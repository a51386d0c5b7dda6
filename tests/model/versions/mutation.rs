//! Transactions and engines that are wrong in one place.

/// One mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mutation {
    /// The only guard is on a check, which stores no version. The crate refuses this (V1.1).
    GuardOnCheck,
    /// The only guard is on a delete, next to the counter. The crate refuses this (V1.2).
    GuardOnDelete,
    /// The guard compares with `<=`. The crate can't see this, so V1 assumes that no guard does.
    GuardAcceptsSameVersion,
    /// An `or_else` follows if the ordinary condition fails. The crate refuses this (V2).
    OrElse,
    /// An `if_stale` with writes follows if the guard fails. The crate refuses this (V2).
    IfStale,
    /// The engine takes the failure of an ordinary condition for a failure of the guard.
    AnyConditionIsStale,
    /// The engine takes a request with an unknown outcome for a throttled request.
    UnknownIsThrottled,
    /// The engine gives up on a request without telling the machine that the request was sent.
    SilenceIsGivingUp,
}
