//! The item of the outbox's table that stores the outgoing messages of a transaction, called a
//! *row*.
//!
//! Before the commit, `Prepared::add_rows` puts all messages of a transaction into one row, and
//! adds that row to the writes. Each alternative gets its own row. `sending::outbox` sends the
//! messages after the commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::convert::to_item;
use super::dynamodb_limits::MAX_ITEM_BYTES;
use super::item_id::KeyAttributes;
use super::messages::{Addressed, bytes_in_row};
use super::outgoing::{Attributes, message_error, message_size};
use super::write::table_name;
use super::{Prepared, TransactionError, Write, limits};
use crate::runtime::clock::epoch_millis;
use crate::trace::TraceContext;

/// How long the relay waits before it sends the messages of a new outbox item. The function that
/// committed the item sends them itself, and the wait keeps both from doing so (O6).
const RELAYED_AFTER: Duration = Duration::from_mins(1);

/// An outgoing message, as a `Row` stores it.
///
/// Unknown fields are rejected. If a later version of the crate adds a field, an older relay leaves
/// the row in the table instead of sending the message without that field.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Outgoing {
    /// The URL of the queue.
    pub(crate) to: String,
    pub(crate) body: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<String>,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub(crate) attributes: Attributes,
    /// The end of the message's delay, in milliseconds since the epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) not_before: Option<u64>,
}

impl Outgoing {
    /// Returns an upper bound of the bytes of the body and the user's attributes.
    pub(crate) fn content_bytes(&self) -> usize {
        message_size(&self.body, &self.attributes)
    }

    /// Returns an upper bound of the bytes that the message adds to its row.
    pub(crate) fn bytes(&self) -> usize {
        bytes_in_row(self.content_bytes(), self.group.as_deref())
    }

    pub(crate) fn is_for_fifo(&self) -> bool {
        self.to.ends_with(".fifo")
    }
}

/// An item of the outbox's table. It holds all outgoing messages of one transaction, or of one
/// alternative.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: String,
    /// The time from which the relay may send the row's messages, in milliseconds since the epoch.
    pub(crate) due: u64,
    /// The messages by their position in the transaction, from `00` to `99`.
    pub(crate) messages: BTreeMap<String, Outgoing>,
    /// The trace context of the handler. It is not a field of `Outgoing`, so that an older relay
    /// ignores it and still sends the messages.
    #[serde(default, skip_serializing_if = "TraceContext::is_empty")]
    pub(crate) trace: TraceContext,
}

impl Row {
    /// Returns whether this id has the form that [`Prepared::add_rows`] gives it. The relay uses
    /// this to tell the outbox's items from those of another application.
    pub(crate) fn is_id(id: &str) -> bool {
        id.split_once('-').is_some_and(|(token, number)| {
            token.len() == 32
                && token.bytes().all(|byte| byte.is_ascii_hexdigit())
                && number.parse::<u8>().is_ok()
        })
    }
}

/// Where outgoing messages go: the name of the outbox's table, and each queue's URL by its name.
#[derive(Clone, Debug)]
pub(crate) struct Routes {
    pub(crate) table: Arc<str>,
    pub(crate) queues: BTreeMap<String, String>,
}

impl Prepared {
    /// Adds a write to this transaction, and to each alternative, that puts its outgoing messages
    /// into the outbox as one `Row`. The messages are therefore stored if and only if their
    /// transaction is committed (O1, O2). `token` identifies the attempt, and makes the row's id
    /// unique. `trace` returns the handler's trace context.
    pub(crate) fn add_rows(
        &mut self,
        routes: Option<&Routes>,
        trace: impl Fn() -> TraceContext,
        token: &str,
        now: SystemTime,
        keys: &KeyAttributes,
    ) -> Result<(), TransactionError> {
        let mut next = Some(self);
        while let Some(write_set) = next {
            if !write_set.messages.is_empty() {
                let routes = routes.ok_or_else(|| {
                    message_error(0, "needs an outbox; add `.outbox(…)` to the builder")
                })?;
                let messages = routes.address(std::mem::take(&mut write_set.messages), now)?;
                let bytes: usize = messages.values().map(Outgoing::bytes).sum();
                // A row that is nearly full loses its trace instead of failing.
                let trace = Some(trace()).filter(|trace| bytes + trace.bytes() <= MAX_ITEM_BYTES);
                let row = Row {
                    // O3. The token is unique to this attempt, so no other row has this id, even if
                    // the idempotency key is used again later.
                    id: format!("{token}-{}", write_set.position),
                    due: epoch_millis(now + RELAYED_AFTER),
                    messages,
                    trace: trace.unwrap_or_default(),
                };
                write_set
                    .add_row(&routes.table, row, keys)
                    .map_err(|fault| {
                        TransactionError::new(format!(
                            "with its messages, which are its last write: {fault}"
                        ))
                    })?;
            }
            next = write_set.alternative.as_deref_mut();
        }
        Ok(())
    }

    fn add_row(
        &mut self,
        table: &str,
        row: Row,
        keys: &KeyAttributes,
    ) -> Result<(), TransactionError> {
        let item = to_item(&row).map_err(|error| TransactionError::new(error.to_string()))?;
        let mut put = Write::put(table, item);
        put.is_outbox_row = true;
        self.writes.push(put);
        self.row = Some(row);
        limits::check(&self.writes, keys)?;
        limits::check_result(self.data.as_deref().unwrap_or_default(), &self.writes)?;
        Ok(())
    }
}

impl Routes {
    /// Numbers the messages, and replaces each queue's name with its URL. A delay counts from
    /// `now`. Fails if a queue is not registered with the outbox, or can't delay a message.
    fn address(
        &self,
        messages: Vec<Addressed>,
        now: SystemTime,
    ) -> Result<BTreeMap<String, Outgoing>, TransactionError> {
        let mut numbered = BTreeMap::new();
        for (
            position,
            Addressed {
                queue,
                group,
                message,
            },
        ) in messages.into_iter().enumerate()
        {
            let Some(to) = self.queues.get(&queue).cloned() else {
                let fault = format!(
                    "is for an unknown queue: the outbox knows {:?}; fix the name, or add \
                     `.queue(name, url)`",
                    self.queues.keys()
                );
                return Err(message_error(position, &fault));
            };
            let outgoing = Outgoing {
                to,
                body: message.body,
                group,
                attributes: message.attributes,
                not_before: message.delay.map(|delay| epoch_millis(now + delay)),
            };
            if outgoing.is_for_fifo() && message.delay.is_some_and(|delay| !delay.is_zero()) {
                let fault = "has a delay, but a FIFO queue can't delay one message; remove `delay`, \
                             and set `DelaySeconds` on the queue";
                return Err(message_error(position, fault));
            }
            numbered.insert(format!("{position:02}"), outgoing);
        }
        Ok(numbered)
    }

    /// Checks that the outbox has a table other than the idempotency table, and that the address of
    /// each queue looks like a URL.
    pub(crate) fn check(&self, idempotency_table: Option<&str>) -> Result<(), String> {
        let is_same = |other: &str| table_name(other) == table_name(&self.table);
        if self.table.trim().is_empty() || idempotency_table.is_some_and(is_same) {
            return Err(format!(
                "the outbox can't use the table {:?}; give it a table of its own, with the partition key `id`",
                self.table
            ));
        }
        let is_url = |url: &str| {
            url.contains("://") && !url.ends_with('/') && !url.contains(char::is_whitespace)
        };
        match self.queues.iter().find(|(_, url)| !is_url(url)) {
            Some((name, url)) => Err(format!(
                "the queue {name:?} of the outbox has the address {url:?}; pass its URL, which is `!Ref` of the \
                 queue in a template"
            )),
            None => Ok(()),
        }
    }
}
