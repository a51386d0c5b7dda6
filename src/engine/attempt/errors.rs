//! Makes the errors about an attempt's time and its commit.
//!
//! Each error says what has happened, whether anything was written, and what to do. The errors of
//! handlers and steps are in `handler_errors.rs`.

use std::error::Error as StdError;

use super::write_sets::MAX_RESTARTS;
use crate::engine::CommittedWrites;
use crate::error::{ConditionError, Error, ErrorKind, Remedies, SuspectCondition, SuspectWrite};
use crate::protocol::machine::Mode;
use crate::store::StoreError;
use crate::transaction::write::{describe_write, describe_writes};
use crate::transaction::{TransactionError, Write};

/// Returns the error for a commit that may have been applied. `error` may say that nothing was
/// written, because DynamoDB can reject the retry of a request that it has applied or still will.
pub(crate) fn not_known(mode: Mode, error: impl Into<Box<dyn StdError + Send + Sync>>) -> Error {
    let text = match mode {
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
    let text = format!("{text}. The last request to commit, taken by itself, ended like this");
    Error::new(ErrorKind::Unknown, text).with_source(error)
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

pub(crate) fn store_failed(text: &str, error: StoreError) -> Error {
    Error::new(ErrorKind::Store, text).with_source(error)
}

/// Returns what an error about a failed condition of `writes` may offer. `is_only_write_set` says that
/// the transaction has no alternatives.
pub(super) fn remedies(writes: &[Write], mode: Mode, is_only_write_set: bool) -> Remedies {
    // An alternative would also be committed for the failed condition or guard of any other write.
    let conditions = writes.iter().filter(|write| write.has_condition()).count();
    let guards = writes
        .iter()
        .filter(|write| write.is_version_guard())
        .count();
    let is_by_version = mode == Mode::ByVersion;
    Remedies {
        or_else: conditions == 1 && is_only_write_set && !is_by_version,
        if_stale: guards == 1,
        lock: !is_by_version,
    }
}

pub(super) fn condition_failed(
    failed: &[usize],
    writes: &[Write],
    write_set: CommittedWrites,
    remedies: Remedies,
) -> Error {
    let alternative = match write_set {
        CommittedWrites::Alternative(number) => Some(number),
        CommittedWrites::First | CommittedWrites::Nothing => None,
    };
    let writes = describe_writes(failed, writes);
    ConditionError::NoAlternative {
        writes,
        alternative,
        remedies,
    }
    .into()
}

/// Returns the error for the suspect condition of the write at `position`.
pub(super) fn suspect(
    condition: SuspectCondition,
    position: usize,
    writes: &[Write],
    remedies: Remedies,
) -> Error {
    let write = SuspectWrite {
        condition,
        name: describe_write(position, writes),
        is_put_if_newer: writes.get(position).is_some_and(Write::is_put_if_newer),
        remedies,
    };
    ConditionError::Suspect(write).into()
}

pub(super) fn item_keeps_changing(changed: &[usize], writes: &[Write]) -> Error {
    let error = ConditionError::ItemKeepsChanging {
        writes: describe_writes(changed, writes),
        restarts: MAX_RESTARTS.into(),
    };
    error.into()
}

/// Returns the error of a commit that the store has rejected as invalid. `write` is the position of
/// the rejected write, if the store names one.
pub(crate) fn impossible(write: Option<usize>, writes: &[Write], error: StoreError) -> Error {
    let (subject, candidates) = match write {
        Some(at) => (describe_write(at, writes), String::new()),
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
            "{subject} can't be committed; nothing was written, and each delivery fails until you \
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
    if writes.is_empty() || error.concerns_record() {
        return String::new();
    }
    let listed: Vec<usize> = (0..writes.len().min(MAX_LISTED)).collect();
    let named = describe_writes(&listed, writes);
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
pub(crate) fn unexpected_record() -> Error {
    Error::new(
        ErrorKind::Unknown,
        "the store answered for a record, but the commit had none; its outcome is unknown",
    )
}
