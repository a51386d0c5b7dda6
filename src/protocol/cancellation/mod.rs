//! Decides what a canceled commit means (docs/design.md, "A canceled commit").
//!
//! A store only reports a result for each write. Several results can apply at once, so [`decide`]
//! has their order. It is the only rule that drops a message on purpose. If the record's own
//! condition is false, the store answers `RecordRefused` instead, and the machine decides.

#[cfg(test)]
mod tests;

use super::answer::{Cancellation, Failure, StoreError, WriteResult};
use crate::error::SuspectCondition;
use crate::transaction::write::Write;

/// What is left of the attempt's chain of write sets.
#[derive(Clone, Copy)]
pub(crate) struct ChainState {
    pub(crate) has_or_else: bool,
    pub(crate) if_stale: IfStale,
    pub(crate) may_restart: bool,
}

/// Where the transaction of `if_stale` is in the chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfStale {
    Missing,
    Ahead,
    /// The canceled write set is that transaction, or one of its alternatives.
    Current,
}

/// What follows a canceled commit. Each number is the position of a write.
#[derive(Debug)]
pub(crate) enum Decision {
    /// The message is completed without its writes.
    Stale,
    /// The transaction of `if_stale` is committed.
    IfStale,
    /// The message fails, because this false condition does not mean what the handler intends.
    Suspect(usize, SuspectCondition),
    /// The message fails, because this write, or else the record's, can never succeed.
    Impossible(Option<usize>, StoreError),
    /// The commit counts as a request that has failed with this error.
    Undecided(StoreError),
    /// These optimistic locks have failed, so the attempt fails, and the handler may run again.
    LostRace(Vec<usize>),
    /// The chain starts again.
    Restart,
    /// The message fails, because these writes need a restart, and none is left.
    OutOfRestarts(Vec<usize>),
    /// The next `or_else` is committed.
    OrElse,
    /// The message fails, because no `or_else` is left.
    Fail,
}

/// Returns what follows the cancellation of `writes`. The numbers are the rows of the design's table.
pub(crate) fn decide(writes: &[Write], cancellation: Cancellation, chain: ChainState) -> Decision {
    let failed = FailedWrite::all(writes, &cancellation);
    let guards = Vec::from_iter(failed.iter().filter(|f| f.write.is_version_guard()));
    let has_busy_guard = cancellation.is_busy(writes, Write::is_version_guard);
    let has_busy_lock = cancellation.is_busy(writes, Write::reruns);
    let mut error = cancellation.into_error();
    let outdated = match chain.if_stale {
        IfStale::Ahead => Decision::IfStale,
        IfStale::Missing | IfStale::Current => Decision::Stale,
    };

    // 1. A guard of the whole message needs no other write's result (G3).
    if (guards.iter()).any(|guard| guard.is_reached() && guard.write.guards_whole_message()) {
        return outdated;
    }
    // 2. Only the guards count, because a newer message may have changed the other items, too.
    if guards.iter().any(|guard| guard.is_reached()) && !has_busy_guard {
        let has_if_stale = chain.if_stale != IfStale::Missing;
        let own = guards.iter().filter_map(|guard| guard.suspect());
        let suspects = own.chain(other_guard_holds(writes, &guards));
        let suspects = suspects.filter(|(_, suspect)| !(has_if_stale && suspect.takes_if_stale()));
        return most_hopeful(writes, suspects).unwrap_or(outdated);
    }
    // 3. No other result can make an invalid write succeed.
    if let Some((at, error)) = error.take_if(|(_, error)| error.failure() == Failure::Rejected) {
        return Decision::Impossible(at, error);
    }
    // 4. A guard or a lock that was not evaluated may yet be false, and would then count first.
    let lost = positions(&failed, |failed| failed.write.reruns());
    if failed.is_empty() || has_busy_guard || (has_busy_lock && lost.is_empty()) {
        let no_reason = || StoreError::new(Failure::Unclassified, "the transaction was canceled");
        return Decision::Undecided(error.map_or_else(no_reason, |(_, error)| error));
    }
    // 5. Each false guard that is left is suspect, so no guard gets past this row (G1).
    if let Some(suspect) = most_hopeful(writes, failed.iter().filter_map(FailedWrite::suspect)) {
        return suspect;
    }
    // 6. The handler has chosen its alternatives by a read that is outdated (R2).
    if !lost.is_empty() {
        return Decision::LostRace(lost);
    }
    // 7. The reason for this alternative no longer holds (G6).
    let changed = positions(&failed, |failed| failed.needs_restart);
    if !changed.is_empty() {
        return match chain.may_restart {
            true => Decision::Restart,
            false => Decision::OutOfRestarts(changed),
        };
    }
    // 8. Only ordinary conditions are false.
    match chain.has_or_else {
        true => Decision::OrElse,
        false => Decision::Fail,
    }
}

/// A write whose condition is false, and what its stored item says about that.
struct FailedWrite<'a> {
    at: usize,
    write: &'a Write,
    suspect: Option<SuspectCondition>,
    needs_restart: bool,
}

impl<'a> FailedWrite<'a> {
    fn all(writes: &'a [Write], cancellation: &Cancellation) -> Vec<Self> {
        let results = writes.iter().zip(&cancellation.writes).enumerate();
        let failed = results.filter_map(|(at, (write, result))| match result {
            WriteResult::False(stored) => Some(Self {
                at,
                write,
                suspect: write.suspect_condition(stored.as_ref()),
                needs_restart: write.needs_restart(stored.as_ref()),
            }),
            WriteResult::Passed | WriteResult::Failed(_) => None,
        });
        failed.collect()
    }

    /// Returns whether this guard proves that the message is not newer than the item (G1).
    fn is_reached(&self) -> bool {
        matches!(self.suspect, None | Some(SuspectCondition::Tie))
    }

    fn suspect(&self) -> Option<(usize, SuspectCondition)> {
        Some((self.at, self.suspect?))
    }
}

fn positions(failed: &[FailedWrite<'_>], is_wanted: fn(&&FailedWrite<'_>) -> bool) -> Vec<usize> {
    let wanted = failed.iter().filter(is_wanted);
    wanted.map(|failed| failed.at).collect()
}

/// Returns the first of the failed `guards` as a suspect if the guard of another item holds (G3).
fn other_guard_holds(
    writes: &[Write],
    guards: &[&FailedWrite<'_>],
) -> Option<(usize, SuspectCondition)> {
    let holds = |(at, write): (usize, &Write)| {
        let is_false = guards.iter().any(|guard| guard.at == at);
        write.is_version_guard() && !write.guards_whole_message() && !is_false
    };
    let suspect = (guards.first()?.at, SuspectCondition::OtherGuardHolds);
    writes.iter().enumerate().any(holds).then_some(suspect)
}

/// Chooses the suspect that is most likely to pass later, because the message has to wait for that.
fn most_hopeful(
    writes: &[Write],
    suspects: impl Iterator<Item = (usize, SuspectCondition)>,
) -> Option<Decision> {
    let (at, suspect) = suspects.min_by_key(|(at, suspect)| {
        let obstacle = suspect.obstacle(writes.get(*at).is_some_and(Write::is_put_if_newer));
        (suspect.is_final(), obstacle.is_some())
    })?;
    Some(Decision::Suspect(at, suspect))
}
