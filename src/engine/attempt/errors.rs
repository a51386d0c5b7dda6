//! The texts of errors about an attempt's record, its time and its commit.
//!
//! Each error says what has happened, whether anything was written, and what to do. The errors of
//! handlers and steps are in `handler_errors.rs`.

use std::error::Error as StdError;

use super::write_sets::MAX_RESTARTS;
use crate::engine::CommittedWrites;
use crate::error::{Error, ErrorKind, ObstacleKind};
use crate::protocol::fingerprint::{ENDS_COMPARISON, Fingerprint};
use crate::protocol::machine::Mode;
use crate::protocol::owner::OwnerKind;
use crate::protocol::record::Lease;
use crate::store::StoreError;
use crate::transaction::write::{name_of, names_of};
use crate::transaction::{TransactionError, Write};

pub(super) fn in_progress(lease: Option<Lease>) -> Error {
    Error::new(
        ErrorKind::InProgress,
        "another attempt holds the key; call again later",
    )
    .with_held_until(lease.and_then(Lease::end))
    .with_obstacle(ObstacleKind::Claim)
}

pub(crate) fn holds_steps() -> Error {
    Error::new(
        ErrorKind::Store,
        "the record holds results of steps, but steps are off in this function, so nothing was \
         written. To continue with those results, call `.strict_steps()` on the builder of \
         `Idempotency` and use `Claim::First`, the default",
    )
}

pub(super) fn lease_lost(what: &str) -> Error {
    let what = format!("{what}; nothing of this attempt was written");
    Error::new(ErrorKind::LeaseLost, what)
}

/// Returns the error for a record that belongs to another owner of this kind (I10).
pub(crate) fn other_owner(kind: OwnerKind) -> Error {
    let what = match kind {
        OwnerKind::Client => {
            "another HTTP client has used the key of this `run`, so nothing was written. If each \
             client has its own work, add the client's id to the key, but only once no earlier \
             request can be retried. If all clients share this work on purpose, pass \
             `CallKey::of_all_clients(key)`"
        }
        OwnerKind::Consumer => {
            "another consumer has used this Powertools key, so nothing was written. If two functions \
             do different work, give each its own prefix. If they do the same work, or you have \
             renamed the consumer, use the name that the record was written with"
        }
    };
    let what = format!("{what}. More: docs/outcomes.md#other_owner");
    let mut error = Error::new(ErrorKind::OtherOwner, what);
    error.is_of_other_client = kind == OwnerKind::Client;
    error
}

/// Returns the error for a payload that differs from the record's. `own` is the payload's
/// fingerprint, and `has_steps` says whether the record is unfinished and holds steps.
pub(crate) fn payload_mismatch(own: Option<&Fingerprint>, has_steps: bool) -> Error {
    let is_default = own.is_some_and(|own| own.hashes_of_default().is_some());
    let fewer_fields = format!("compare fewer fields with `fingerprint_at`, {ENDS_COMPARISON}");
    let otherwise = "otherwise fix the producer that reuses the key";
    let what = match (has_steps, is_default) {
        (true, true) => format!(
            "another payload has begun a step under this key, so nothing was written. Let that first \
             payload finish. A copy that differs only in fields that your handler's type does not read \
             is then a duplicate, except in a pipe. {NO_NEW_KEY}"
        ),
        (false, true) => used_before(
            "leave it out with `fingerprint_except`, which helps only later keys, and only for a JSON \
             field that your handler's type reads. Otherwise the producer has reused the key, or a \
             deployment has changed that type",
        ),
        // Steps continue only with the first payload, whatever the service compares later.
        (true, false) => used_before(&format!(
            "deliver the first payload again to finish its steps, and {fewer_fields}; {otherwise}"
        )),
        (false, false) => used_before(&format!("{fewer_fields}; {otherwise}")),
    };
    Error::new(ErrorKind::PayloadMismatch, what)
}

/// Replaces the advice of a [`payload_mismatch`] for the caller of a `run`. That caller has none of
/// a service's options, and chooses what is compared by the payload that it passes.
pub(crate) fn advise_caller_of_run(error: &mut Error) {
    if error.other_payload().is_some() {
        error.reword(used_before(
            "give `run` the payload with which the key was first used, and leave that field out of \
             the payloads of new keys. If a deployment has changed the payload's type, make the new type \
             serialize to the old JSON. Otherwise fix the code that reuses the key",
        ));
    }
}

const NO_NEW_KEY: &str = "Do not just resend it with a new key, because that can repeat work. \
    More: docs/outcomes.md#payload_mismatch";

fn used_before(advice: &str) -> String {
    format!(
        "this key was already used with another payload, so nothing was written. If only a \
         timestamp or trace id differs, {advice}. {NO_NEW_KEY}"
    )
}

/// Returns the error for a commit that may have been applied. `error` may say that nothing was
/// written, because DynamoDB can refuse the retry of a request that it has applied or still will.
pub(crate) fn not_known(mode: Mode, error: impl Into<Box<dyn StdError + Send + Sync>>) -> Error {
    let what = match mode {
        Mode::ClaimFirst | Mode::ClaimAtCommit => {
            "it is not known whether the commit was applied. The next delivery or call with the same \
             key finds out from the record"
        }
        Mode::ByVersion => {
            "it is not known whether the writes were applied. If they were, the next delivery finds \
             their version in the table, and ends as `stale`"
        }
        Mode::Unprotected => {
            "it is not known whether the writes were applied. The message has no key and therefore no \
             record, so the next delivery writes again"
        }
    };
    let what = format!("{what}. The last request to commit, taken by itself, ended like this");
    Error::new(ErrorKind::Unknown, what).with_source(error)
}

pub(crate) fn no_time_to_claim() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left to start the work; nothing was claimed",
    )
}

pub(crate) fn no_time_to_handle() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left for the handler; it was not run",
    )
}

pub(crate) fn no_time_to_commit() -> Error {
    Error::new(
        ErrorKind::Deadline,
        "no time was left to commit; nothing was written",
    )
}

pub(crate) fn not_committable(error: TransactionError) -> Error {
    Error::new(
        ErrorKind::Commit,
        "the transaction can't be committed, and nothing was written",
    )
    .with_source(error)
}

pub(crate) fn token_reused(error: StoreError) -> Error {
    Error::new(
        ErrorKind::Commit,
        "the commit's client token was used by another request",
    )
    .with_source(error)
}

pub(crate) fn store_failed(what: &str, error: StoreError) -> Error {
    Error::new(ErrorKind::Store, what).with_source(error)
}

pub(crate) fn unreadable(problem: &str) -> Error {
    Error::new(
        ErrorKind::Store,
        format!(
            "the record of this key was edited, or not written by this crate: {problem}; nothing \
             was written. Repair the item, because if you delete it, the handler and its steps run \
             again. If other code writes such items, give the records their own table"
        ),
    )
}

pub(crate) fn condition_failed(failed: &[usize], writes: &[Write], of: CommittedWrites) -> Error {
    let named = names_of(failed, writes);
    let what = match of {
        CommittedWrites::Alternative(number) => format!(
            "the condition of {named} in alternative {number} failed, too, and no other follows"
        ),
        _ => format!("the condition of {named} failed and the handler gave no alternative"),
    };
    let what = format!(
        "{what}; nothing was written. If that is an ordinary case, say with `or_else` what to write \
         instead. If the condition is an optimistic lock, mark it with `rerun_if_condition_fails`. \
         More: docs/outcomes.md#condition"
    );
    Error::new(ErrorKind::Condition, what)
}

/// Returns the error for an alternative whose opposite conditions still fail after the last restart (G6).
pub(super) fn item_keeps_changing(failed: &[usize], writes: &[Write]) -> Error {
    let mut changed = failed.to_vec();
    changed.retain(|at| writes.get(*at).is_some_and(Write::has_opposite_condition));
    let named = names_of(&changed, writes);
    let what = format!(
        "other writers keep changing the item of {named} in an alternative, so nothing was written. \
         The condition that had failed on that item was true again before the alternative could be \
         committed, even after {MAX_RESTARTS} restarts. Read the item with a `Snapshot`, and decide in \
         the handler. More: docs/effects.md#create-an-item-if-it-is-missing"
    );
    Error::new(ErrorKind::Condition, what)
}

/// Returns the error for marked conditions that have failed, of the writes with these `names`.
pub(crate) fn lost_race(names: &str) -> Error {
    let what = format!(
        "the condition of {names} failed, so nothing was written and the work can run again. \
         Usually another writer has changed the item since it was read. If the condition fails \
         every time, check that each run reads the whole item from the table, and that a condition \
         of your own tests only for a change. More: docs/contention.md#if-a-message-keeps-losing"
    );
    let mut error = Error::new(ErrorKind::Condition, what);
    error.is_lost_race = true;
    error
}

/// Returns the error of a commit that the store has rejected as invalid. `write` is the position of
/// the rejected write, if the store names one.
pub(crate) fn impossible(write: Option<usize>, writes: &[Write], error: StoreError) -> Error {
    let (what, candidates) = match write {
        Some(at) => (name_of(at, writes), String::new()),
        None => ("the transaction".to_owned(), candidates(writes, &error)),
    };
    let may_be_outbox_row = match write {
        Some(at) => writes.get(at).is_some_and(|write| write.is_outbox_row),
        None => !candidates.is_empty() && writes.iter().any(|write| write.is_outbox_row),
    };
    let advice = if may_be_outbox_row {
        "; check that the outbox has a table of its own, whose only key is the string `id`"
    } else {
        ""
    };
    Error::new(
        ErrorKind::Commit,
        format!(
            "{what} can't be committed; nothing was written, and each delivery fails until you \
             correct the write or the stored item changes{candidates}{advice}"
        ),
    )
    .with_source(error)
}

/// Lists the first writes of a rejected transaction as possible causes, for an error in which the
/// store names no write. The text is the end of a sentence. It is empty if the store has rejected
/// the idempotency record, which is not among the writes.
fn candidates(writes: &[Write], error: &StoreError) -> String {
    const MAX_LISTED: usize = 5;
    if writes.is_empty() || error.to_string().starts_with("the record in ") {
        return String::new();
    }
    let listed: Vec<usize> = (0..writes.len().min(MAX_LISTED)).collect();
    let named = names_of(&listed, writes);
    match writes.len() {
        1 => format!("; the cause may be in {named}"),
        2..=MAX_LISTED => format!("; the cause may be in one of {named}"),
        many => format!(
            "; the cause may be in one of {named} and {} more",
            many - MAX_LISTED
        ),
    }
}

/// Returns the error for a store that reports a failed condition on the record, although the commit
/// had no record. Only a faulty implementation of `Store` does that.
pub(crate) fn record_of_none() -> Error {
    Error::new(
        ErrorKind::Unknown,
        "the store answered for a record, but the commit had none; its outcome is unknown",
    )
}
