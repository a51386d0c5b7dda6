//! The SQS messages that a transaction sends, and the outbox row that stores them.
//!
//! `Transaction::send` serializes a message and checks it against the limits of SQS. Before the
//! commit, `Prepared::add_rows` puts all messages of a transaction into one item of the outbox's
//! table, called a *row*, and adds that item to the writes. Each alternative gets its own row.
//! `sending::outbox` sends the messages after the commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::convert::to_item;
use super::item_id::KeyAttributes;
use super::write::table_name;
use super::{Prepared, Transaction, TransactionError, Write, limits};
use crate::json;
use crate::runtime::clock::epoch_millis;

/// How long the relay waits before it sends the messages of a new outbox item. The function that
/// committed the item sends them itself, and the wait keeps both from doing so (O6).
const RELAYED_AFTER: Duration = Duration::from_secs(60);

/// The most messages in one item of the outbox, because a message's position is stored with two
/// digits.
const MOST_MESSAGES: usize = 100;

/// The largest body of a message. Together with the attribute for its original message id, it fits
/// into 256 KiB, the limit of older queues.
const MOST_BODY_BYTES: usize = 255 * 1024;

/// The bytes that each message is assumed to add to its item in the outbox, besides its body and
/// message group. A transaction does not know the URLs of its queues, so this covers the longest
/// SQS URL. It also covers the attribute names, and the item's `id` and `due`.
const OVERHEAD_BYTES: usize = 300;

/// An SQS message that a handler wants to send, either still in its transaction or stored in a
/// `Row` of the outbox.
///
/// Unknown fields are rejected. If a later version of the crate adds a field, an older relay leaves
/// the row in the table instead of sending the message without that field.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Outgoing {
    /// The queue: its name in a transaction, its URL in a row.
    pub(crate) to: String,
    pub(crate) body: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<String>,
}

/// An item of the outbox's table. It holds all outgoing messages of one transaction, or of one
/// alternative.
#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) id: String,
    /// The time from which the relay may send the row's messages, in milliseconds since the epoch.
    pub(crate) due: u64,
    /// The messages by their position in the transaction, from `00` to `99`.
    pub(crate) messages: BTreeMap<String, Outgoing>,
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

impl<R> Transaction<R> {
    /// Sends `body` as JSON to a [queue of the outbox](crate::Outbox::queue), if and only if this
    /// transaction is committed. An [alternative](Self::or_else) sends only its own messages. The
    /// manual has more in `docs/outbox.md`.
    ///
    /// ```
    /// let order = serde_json::json!({ "id": "o-1" });
    /// let transaction = lambda_idempotency::Transaction::new()
    ///     .put("orders", &order)
    ///     .send("shipping", &order);
    /// assert_eq!(transaction.sent::<serde_json::Value>("shipping")?, [order]);
    /// # Ok::<(), lambda_idempotency::TransactionError>(())
    /// ```
    ///
    /// The messages can arrive in any order, even in a FIFO queue. If their order matters, use
    /// [`send_in_group`](Self::send_in_group).
    ///
    /// # Edge cases
    ///
    /// - A string is sent as a JSON string, with quotation marks.
    /// - A transaction can send up to 100 messages. Each can have 255 KB, and all together 400 KB.
    ///   For that total, add 300 bytes per message for the queue's URL.
    /// - All messages together count as one of the transaction's 99 writes.
    pub fn send(self, queue: impl Into<String>, body: impl Serialize) -> Self {
        self.with_message(queue.into(), None, &body)
    }

    /// Sends a message like [`send`](Self::send), in an SQS message group. The messages that one
    /// transaction sends to one group leave in the order in which you added them, and a FIFO queue
    /// keeps that order.
    ///
    /// ```
    /// let transaction = lambda_idempotency::Transaction::new()
    ///     .send_in_group("events", "o-1", "paid")
    ///     .send_in_group("events", "o-1", "shipped");
    /// ```
    ///
    /// The group's name must have 1 to 128 visible ASCII characters.
    pub fn send_in_group(
        self,
        queue: impl Into<String>,
        group: impl Into<String>,
        body: impl Serialize,
    ) -> Self {
        self.with_message(queue.into(), Some(group.into()), &body)
    }

    /// Returns the bodies that this transaction sends to a queue. Use it to test a handler without
    /// SQS.
    ///
    /// # Errors
    ///
    /// If the transaction is not [valid](Self::validate), or a body can't be read as a `T`.
    pub fn sent<T: DeserializeOwned>(&self, queue: &str) -> Result<Vec<T>, TransactionError> {
        self.validate()?;
        let messages = self.messages.iter().filter(|message| message.to == queue);
        let bodies = messages.map(|message| serde_json::from_str(&message.body));
        bodies.collect::<Result<_, _>>().map_err(|error| {
            let error = json::describe(&error);
            TransactionError::new(format!(
                "a message for the queue {queue:?} is of another type: {error}"
            ))
        })
    }

    fn with_message(mut self, to: String, group: Option<String>, body: &impl Serialize) -> Self {
        let json = serde_json::to_string(&json::Finite(body));
        match Outgoing::new(self.messages.len(), to, group, json) {
            Ok(message) => self.messages.push(message),
            Err(error) => {
                self.error.get_or_insert(error);
            }
        }
        self
    }

    /// Checks that the outgoing messages fit into one item of the outbox, and that the transaction
    /// has room for one more write to put that item.
    pub(super) fn check_messages(&self) -> Result<(), TransactionError> {
        let bytes: usize = self.messages.iter().map(Outgoing::bytes).sum();
        let fault = match self.messages.len() {
            0 => return Ok(()),
            count if count > MOST_MESSAGES => format!(
                "sends {count} messages, and the outbox takes {MOST_MESSAGES}; put several into one body"
            ),
            _ if bytes > limits::MAX_ITEM_BYTES => format!(
                "sends {bytes} bytes with addresses, and the outbox takes 400 KB; store the data, and send its key"
            ),
            _ if self.writes.len() >= limits::MAX_WRITES => {
                "sends messages, which count as one of its 99 writes; put at most 98 others into it"
                    .to_owned()
            }
            _ => return Ok(()),
        };
        Err(TransactionError::new(format!("the transaction {fault}")))
    }
}

impl Outgoing {
    pub(crate) fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.body.len() + self.group.as_ref().map_or(0, String::len)
    }

    /// Creates a message, unless SQS would reject its body or group. Once committed, such a message
    /// could never be sent and would stay in the outbox forever (O5).
    fn new(
        position: usize,
        to: String,
        group: Option<String>,
        json: serde_json::Result<String>,
    ) -> Result<Self, TransactionError> {
        let json = json.map_err(|error| {
            message_error(position, "can't be serialized as JSON").with_source(error)
        })?;
        // SQS rejects these two characters. All other characters that it rejects are already
        // escaped in JSON.
        let body = json
            .replace('\u{fffe}', "\\ufffe")
            .replace('\u{ffff}', "\\uffff");
        if body.len() > MOST_BODY_BYTES {
            return Err(message_error(
                position,
                "has more than 255 KB; store the data, and send its key",
            ));
        }
        let is_group = |group: &String| {
            matches!(group.len(), 1..=128) && group.bytes().all(|byte| byte.is_ascii_graphic())
        };
        if !group.iter().all(is_group) {
            let fault = "has a group that SQS refuses; use 1 to 128 visible ASCII characters, such as an id or a hash";
            return Err(message_error(position, fault));
        }
        Ok(Self { to, body, group })
    }
}

impl Prepared {
    /// Adds a write to this transaction, and to each alternative, that puts its outgoing messages
    /// into the outbox as one `Row`. The messages are therefore stored if and only if their
    /// transaction is committed (O1, O2). `token` identifies the attempt, and makes the row's id
    /// unique.
    pub(crate) fn add_rows(
        &mut self,
        routes: Option<&Routes>,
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
                let row = Row {
                    // O3. The token is unique to this attempt, so no other row has this id, even if
                    // the idempotency key is used again later.
                    id: format!("{token}-{}", write_set.position),
                    due: epoch_millis(now + RELAYED_AFTER),
                    messages: routes.address(std::mem::take(&mut write_set.messages))?,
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

    fn add_row(&mut self, table: &str, row: Row, keys: &KeyAttributes) -> Result<(), String> {
        let item = to_item(&row).map_err(|error| error.to_string())?;
        let mut put = Write::put(table, item);
        put.is_outbox_row = true;
        self.writes.push(put);
        self.row = Some(row);
        limits::check(&self.writes, keys)?;
        limits::check_result(self.data.as_deref().unwrap_or_default(), &self.writes)
    }
}

impl Routes {
    /// Numbers the messages, and replaces each queue's name with its URL. Fails if a queue is not
    /// registered with the outbox.
    fn address(
        &self,
        messages: Vec<Outgoing>,
    ) -> Result<BTreeMap<String, Outgoing>, TransactionError> {
        let addressed = messages.into_iter().enumerate().map(|(position, message)| {
            let Some(to) = self.queues.get(&message.to).cloned() else {
                let known = self.queues.keys();
                let fault = format!("is for an unknown queue: the outbox knows {known:?}; fix the name, or add `.queue(name, url)`");
                return Err(message_error(position, &fault));
            };
            Ok((format!("{position:02}"), Outgoing { to, ..message }))
        });
        addressed.collect()
    }

    /// Checks that the outbox has a table other than the idempotency table, and that the address of
    /// each queue looks like a URL.
    pub(crate) fn check(&self, table_of_records: Option<&str>) -> Result<(), String> {
        let is_same = |other: &str| table_name(other) == table_name(&self.table);
        if self.table.trim().is_empty() || table_of_records.is_some_and(is_same) {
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

/// Returns an error about the outgoing message at `position`. The text gives the message's number
/// and not its queue, because the queue's name may contain user data.
fn message_error(position: usize, fault: &str) -> TransactionError {
    TransactionError::new(format!(
        "message {} of the transaction {fault}",
        position + 1
    ))
}
