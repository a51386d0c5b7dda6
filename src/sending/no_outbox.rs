//! Stands in for `outbox/` if that feature is off, so that its callers need no feature gates.
//!
//! No `Outbox` can exist then, so no attempt commits a row, and there is nothing to send.

use std::sync::Arc;
use std::time::Duration;

use crate::engine::{Deadlines, RelayCheck};
use crate::runtime::clock::Clock;
use crate::transaction::row::Row;

pub(crate) enum Outbox {}

impl Outbox {
    pub(crate) fn relay_check(&self) -> Option<Arc<dyn RelayCheck>> {
        match *self {}
    }
}

#[derive(Clone, Default)]
pub(crate) struct Rows(());

impl Rows {
    pub(crate) fn push(&self, outbox: &Outbox, _: Row) {
        match *outbox {}
    }

    pub(crate) fn time_to_flush(&self) -> Duration {
        Duration::ZERO
    }

    pub(crate) async fn flush(&self, _: Option<&Self>, _: Deadlines, _: &dyn Clock) {}
}
