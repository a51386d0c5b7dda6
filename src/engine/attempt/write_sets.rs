//! The write sets that one attempt tries to commit.
//!
//! A write set is the handler's transaction or one of its alternatives (`or_else`, `if_stale`).
//! They form a chain, and each failed condition moves on along the chain. If a failed condition has
//! become true before an alternative writes its item, the chain starts again (G6). A request whose
//! reply was lost can still be applied later, so the results of earlier write sets are kept to tell
//! which one was committed.

use std::sync::Arc;

use crate::engine::{CommittedWrites, Success};
use crate::json;
use crate::protocol::cancellation::{ChainState, IfStale};
use crate::protocol::machine::WriteSet;
use crate::store::CommitRequest;
use crate::transaction::item_id::KeyAttributes;
use crate::transaction::row::Row;
use crate::transaction::{Prepared, Write};

/// How often one attempt may start its chain again (G6).
pub(super) const MAX_RESTARTS: u8 = 10;

/// The write set that is tried now, those whose conditions have failed, and the alternatives that
/// are left.
#[derive(Default)]
pub(super) struct WriteSets {
    /// The next write set to try, with its own alternatives.
    next: Option<Prepared>,
    /// The chain as the handler gave it, once a condition has failed. In `if_stale`, it begins with
    /// that transaction.
    whole_chain: Option<Box<Prepared>>,
    /// The writes whose conditions have failed since the chain started.
    failed_writes: Vec<Write>,
    restarts: u8,
    request: Option<Arc<CommitRequest>>,
    /// The handler's result for `request`, if the attempt has no record to store it in.
    unrecorded: Option<String>,
    current: CommittedWrites,
    /// [`Prepared::leaves_work_undone`] of the current write set.
    leaves_work_undone: bool,
    /// Whether a version guard has failed, and the attempt has moved on to the transaction of
    /// `if_stale`.
    is_in_if_stale: bool,
    /// How many write sets were tried so far. The number makes each one's client token unique.
    number: u32,
    /// Whether a request with the current write set has an unknown outcome, and so may still be
    /// applied.
    may_land: bool,
    /// Earlier write sets that may have been applied after all, each with the handler's result.
    /// Suppose that a commit times out, and its retry fails a condition. The attempt moves on to an
    /// alternative, but DynamoDB may still apply the first request.
    earlier: Vec<(CommittedWrites, Option<String>)>,
    /// The row of the outbox in the write set that is tried now.
    pub(super) row: Option<Row>,
}

impl WriteSets {
    pub(super) fn begin(&mut self, prepared: Prepared) {
        self.next = Some(prepared);
    }

    /// Remembers the writes of `request` whose conditions have failed, for the `or_else` that follows.
    pub(super) fn remember_failed(&mut self, request: &CommitRequest, failed: &[usize]) {
        let failed = failed.iter().filter_map(|at| request.writes.get(*at));
        self.failed_writes
            .extend(failed.map(Write::as_given).cloned());
        if self.whole_chain.is_some() {
            return;
        }
        // Most commits succeed, so `take` keeps no copy. The first write set is put together again here.
        self.whole_chain = Some(Box::new(Prepared {
            data: match &request.completion {
                Some(completion) => completion.data.clone(),
                None => self.unrecorded.clone(),
            },
            writes: request.writes.clone(),
            messages: Vec::new(),
            row: self.row.clone(),
            alternative: self.next.clone().map(Box::new),
            position: match self.current {
                CommittedWrites::Alternative(position) => position,
                _ => 0,
            },
            is_if_stale: self.is_in_if_stale,
            leaves_work_undone: self.leaves_work_undone,
        }));
    }

    /// Starts the chain again, after another writer has made a failed condition true.
    pub(super) fn restart(&mut self) {
        self.restarts += 1;
        self.failed_writes.clear();
        self.next = self.whole_chain.take().map(|chain| *chain);
    }

    /// Returns whether one of the write sets that are left has outgoing messages.
    pub(super) fn may_send(&self) -> bool {
        let mut rest = self.next.iter().flat_map(Prepared::chain);
        rest.any(|write_set| write_set.row.is_some())
    }

    pub(super) fn chain_state(&self) -> ChainState {
        let next = self.next.as_ref();
        let mut rest = self.next.iter().flat_map(Prepared::chain);
        ChainState {
            has_or_else: next.is_some_and(|next| next.is_if_stale == self.is_in_if_stale),
            if_stale: if self.is_in_if_stale {
                IfStale::Current
            } else if rest.any(|write_set| write_set.is_if_stale) {
                IfStale::Ahead
            } else {
                IfStale::Missing
            },
            may_restart: self.restarts < MAX_RESTARTS,
        }
    }

    /// Returns whether the write set that is tried now is the handler's transaction, and has no
    /// alternative.
    pub(super) fn is_only_one(&self) -> bool {
        self.current == CommittedWrites::First && self.next.is_none()
    }

    /// Skips each `or_else` that comes before `if_stale`, after a version guard has failed.
    pub(super) fn skip_to_if_stale(&mut self) {
        if self.is_in_if_stale {
            return;
        }
        self.whole_chain = None;
        self.failed_writes.clear();
        while let Some(or_else) = self.next.take_if(|next| !next.is_if_stale) {
            self.next = or_else.alternative.map(|next| *next);
        }
        self.is_in_if_stale = self.next.is_some();
    }

    /// Returns the write set that is tried now.
    pub(super) fn current(&self) -> CommittedWrites {
        self.current
    }

    pub(super) fn may_land(&self) -> bool {
        self.may_land
    }

    pub(super) fn note_may_land(&mut self, may_land: bool) {
        self.may_land |= may_land;
    }

    /// Returns the request that was sent last.
    pub(super) fn request(&self) -> Option<Arc<CommitRequest>> {
        self.request.clone()
    }

    /// Moves on to the next write set, and returns it with the number for its client token. The
    /// rest of the chain stays here.
    pub(super) fn take(&mut self, write_set: WriteSet, keys: &KeyAttributes) -> (Prepared, u32) {
        let failed_set = self.current;
        let mut prepared = match write_set {
            WriteSet::Nothing => None,
            WriteSet::First | WriteSet::Alternative | WriteSet::Same => self.next.take(),
        }
        .unwrap_or_else(Prepared::nothing);
        self.next = prepared.alternative.take().map(|next| *next);
        prepared.add_opposite_conditions(&self.failed_writes, keys);
        self.row = prepared.row.take();
        self.leaves_work_undone = prepared.leaves_work_undone;
        self.current = match write_set {
            WriteSet::Nothing => CommittedWrites::Nothing,
            WriteSet::Alternative if prepared.position == 0 => CommittedWrites::First,
            WriteSet::Alternative => CommittedWrites::Alternative(prepared.position),
            WriteSet::First | WriteSet::Same => failed_set,
        };
        if let Some(request) = self.request.take()
            && self.may_land
        {
            self.earlier.push((failed_set, into_result_json(request)));
        }
        self.may_land = false;
        let number = self.number;
        self.number = number.saturating_add(1);
        (prepared, number)
    }

    /// Keeps the handler's result in an attempt that has no record.
    pub(super) fn keep_result(&mut self, data: Option<String>) {
        self.unrecorded = data;
    }

    pub(super) fn set_request(&mut self, request: CommitRequest) -> Arc<CommitRequest> {
        let request = Arc::new(request);
        self.request = Some(Arc::clone(&request));
        request
    }

    /// Returns the attempt's result once the store has confirmed the commit that was sent last.
    pub(super) fn committed(&mut self) -> Success {
        Success::Completed {
            data: self
                .request
                .take()
                .and_then(into_result_json)
                .or_else(|| self.unrecorded.take()),
            write_set: self.current,
        }
    }

    /// Returns the success for a record that this attempt has completed without seeing the reply.
    /// The stored result `data` tells which write set was applied: the current one if it may have
    /// been applied and its result matches, and otherwise the latest earlier one that matches.
    pub(super) fn already_committed(&mut self, data: Option<String>) -> Success {
        let last = self.request.take().and_then(into_result_json);
        let write_set = if self.may_land && is_same(&last, &data) {
            self.current
        } else {
            let mut latest_first = self.earlier.iter().rev();
            let earlier = latest_first.find(|(_, result)| is_same(result, &data));
            earlier.map_or(self.current, |(write_set, _)| *write_set)
        };
        Success::Completed { data, write_set }
    }
}

/// Compares a handler's result with the stored one as JSON values. The texts may differ, because a
/// store may convert JSON to types of its own and back.
fn is_same(result: &Option<String>, stored: &Option<String>) -> bool {
    let (Some(result), Some(stored)) = (result, stored) else {
        return result == stored;
    };
    let canonical = |text| json::canonical(text).ok();
    result == stored || canonical(result).is_some_and(|form| Some(form) == canonical(stored))
}

fn into_result_json(mut request: Arc<CommitRequest>) -> Option<String> {
    Arc::make_mut(&mut request).completion.as_mut()?.data.take()
}
