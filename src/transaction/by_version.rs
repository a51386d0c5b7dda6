//! Checks that a transaction is safe to commit without an idempotency record, as
//! `Claim::ByVersion` does (docs/design.md, V1 and V2).
//!
//! Only the version in the user's item then remembers a message. So the transaction has to change
//! that version, and nothing may be written in its place.

use super::{Prepared, TransactionError, Write};

impl Prepared {
    /// Fails if a second delivery of the message could take effect again, or if the transaction has
    /// a result, which only a record could store.
    pub(crate) fn check_by_version(&self) -> Result<(), TransactionError> {
        let Some(fault) = self.fault_by_version() else {
            return Ok(());
        };
        Err(TransactionError::new(format!(
            "`Claim::ByVersion` keeps no record, so {fault}. \
             More: docs/by-version.md"
        )))
    }

    fn fault_by_version(&self) -> Option<&'static str> {
        let mut alternatives = self.chain().skip(1);
        Some(if self.writes.iter().any(Write::reruns) {
            "a duplicate would read the changed item and change it again. Use another mode for \
             a `Snapshot` or another optimistic lock"
        } else if self.data.is_some() {
            "a result can't be stored. Remove `returning`, or use another mode"
        } else if alternatives.clone().any(|write_set| !write_set.is_if_stale) {
            "one delivery could commit the `or_else`, and a later delivery the first transaction. \
             Remove `or_else`, or use another mode"
        } else if !alternatives.all(Self::is_empty) {
            "every duplicate would commit the writes or messages of `if_stale` again. Remove \
             `if_stale`, or use another mode"
        } else if self.is_empty() || self.raises_a_version() || self.is_one_guarded_delete() {
            return None;
        } else if self.writes.iter().any(Write::is_version_guard) {
            "a version guard on a delete or a check can hold again for a duplicate, which would \
             repeat the other writes and messages. Guard a put or an update that stores the new version"
        } else {
            "every duplicate would be applied again, because the transaction has no version guard. \
             Use `put_if_newer`, or mark your version check with `stale_if_condition_fails`. If your table \
             has items already, first follow docs/changing.md#add-a-guard-to-existing-items"
        })
    }

    fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.messages.is_empty()
    }

    fn raises_a_version(&self) -> bool {
        let mut guarded = self.writes.iter().filter(|write| write.is_version_guard());
        guarded.any(|write| write.action().put.is_some() || write.action().update.is_some())
    }

    fn is_one_guarded_delete(&self) -> bool {
        matches!(&self.writes[..], [write] if write.is_version_guard() && write.action().delete.is_some())
            && self.messages.is_empty()
    }
}
