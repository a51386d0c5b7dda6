//! Decides what follows an obstacle, for every source (docs/design.md, "What follows an obstacle").
//!
//! A source only declares how its sender redelivers. No match here has a wildcard, so a new
//! obstacle or a new kind of sender forces a decision for each combination.

use crate::error::{Error, Obstacle, ObstacleKind};

/// How the sender of a message redelivers it after a failure.
#[derive(Clone, Copy, PartialEq, Eq)]
#[allow(dead_code, reason = "each source declares one, and each is a feature")]
pub(crate) enum Redelivery {
    /// SQS, also behind a pipe. It hides the message until a crashed claim has ended, keeps it for at
    /// most 14 days, and has a dead-letter queue.
    Queue,
    /// Lambda repeats an asynchronous invocation twice, within a few minutes.
    Invocation,
    /// A pipe from a stream or a broker. It retries like a [`Shard`](Self::Shard).
    PipeFromStream,
    /// A stream retries a record until it expires, and the healthy records behind it expire, too.
    Shard,
    /// A shard whose service can move a record to the parking table.
    ShardWithParking,
    /// The sender gets the error, and nothing is known of its retries. That holds for an HTTP client,
    /// the caller of a `run`, and a pipe whose records show neither their source nor an id.
    Caller,
}

/// What happens to a message that has met an obstacle.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The message fails. The later messages of its FIFO group or shard wait for it.
    Block,
    /// The message fails, and each further delivery would fail in the same way. So no other message
    /// waits for it (I6).
    FailAlone,
    /// The message waits for the claim within its invocation, and blocks if the claim outlasts that
    /// wait (W1).
    Wait,
    /// The message is saved, and acknowledged without its work. Its report keeps the error (G7).
    Skip,
    /// The stream record is moved to the parking table.
    Park,
    /// The message is a duplicate, with the result that its key's record stores.
    Replay,
}

/// Returns what happens to a message that has met `obstacle`.
fn verdict(obstacle: Obstacle, redelivery: Redelivery) -> Verdict {
    use ObstacleKind::{
        Claim, FinalGuard, ForeignSteps, OtherClaim, OtherCompleted, OtherSteps, ParkedKey,
        UnorderedVersions,
    };
    use Redelivery::{Caller, Invocation, PipeFromStream, Queue, Shard, ShardWithParking};
    use Verdict::{Block, FailAlone, Park, Replay, Skip, Wait};

    match (obstacle.kind, obstacle.is_in_run) {
        (FinalGuard, _) => match redelivery {
            Queue | Invocation | Caller => FailAlone,
            PipeFromStream | Shard => Skip,
            ShardWithParking => Park,
        },
        // An operator can still repair such a message, so it is never dropped, but it can be parked. If
        // steps have run for another payload, their results can't be reused (S13).
        (UnorderedVersions, _) | (OtherCompleted { .. }, true) | (OtherSteps, false) => {
            match redelivery {
                Queue | Invocation | PipeFromStream | Shard | Caller => Block,
                ShardWithParking => Park,
            }
        }
        (ForeignSteps, _) | (Claim | OtherClaim | OtherSteps | ParkedKey, true) => Block,
        // P3.3. If the attempt that holds the claim fails, this payload is the one to run.
        (Claim | OtherClaim, false) => match redelivery {
            Queue | Caller => Block,
            Invocation | PipeFromStream | Shard | ShardWithParking => Wait,
        },
        (
            OtherCompleted {
                outlives_message,
                is_by_default,
            },
            false,
        ) => match redelivery {
            Queue if outlives_message => FailAlone,
            // A mismatch of fields that the user has chosen keeps failing.
            PipeFromStream | Shard if is_by_default => Skip,
            Queue | Invocation | PipeFromStream | Shard | Caller => Block,
            ShardWithParking => Park,
        },
        // P2. A stream has parked the key itself. Any other source would lose its message.
        (ParkedKey, false) => match redelivery {
            Shard | ShardWithParking => Replay,
            Queue | Invocation | PipeFromStream | Caller => Block,
        },
    }
}

impl Error {
    /// Returns what happens to a message that has failed with this error.
    pub(crate) fn verdict(&self, redelivery: Redelivery) -> Verdict {
        self.obstacle()
            .map_or(Verdict::Block, |obstacle| verdict(obstacle, redelivery))
    }
}
