//! Notes of moves, which `redrive` stores in the idempotency table.
//!
//! A moved message has no record while it waits in the function's queue. Only its note tells a
//! later or concurrent redrive that a message with this key is on its way, so that a different body
//! is held. The function never reads these notes.

use std::cell::Cell;
use std::collections::HashMap;
use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::put_item::PutItemError;
use aws_sdk_dynamodb::types::{AttributeValue, ReturnValuesOnConditionCheckFailure};
use aws_sdk_sqs::types::Message;
use lambda_idempotency::internal::Moment;
use lambda_idempotency::{Delivery, Retention};

use super::assessment::Assessment;
use super::conflicts::is_open;
use crate::failure::{Failure, cannot};
use crate::output::tell;
use crate::records::{EXPIRATION, ID, NOTE};

const MESSAGE: &str = "message_id";
const FINGERPRINT: &str = "fingerprint";
const BODY: &str = "body_hash";

/// How long a note is kept: a moved message can wait for 14 days in its queue, and for 14 more in a
/// FIFO dead-letter queue.
const KEPT_FOR: Retention = Retention::days(28);

/// The note that the move of a message leaves.
pub(super) struct Note {
    id: String,
    message: String,
    fingerprint: String,
    /// A hash of the whole body. A redrive with other options makes a different fingerprint of the
    /// same body, which must not count as a conflict.
    body: String,
}

impl Note {
    /// Returns `None` if the message has no key, or if its record would make the function reject
    /// it. A done message does get a note, because it can run again after `forget`.
    pub(super) fn new(message: &Message, assessment: &Assessment) -> Option<Self> {
        if !is_open(assessment) && !assessment.is_done {
            return None;
        }
        let record_id = assessment.record_id.as_ref()?;
        Some(Self {
            id: Delivery::identity_value(NOTE, record_id),
            message: message.message_id.clone()?,
            fingerprint: assessment.fingerprint.as_ref()?.as_str().to_owned(),
            body: Delivery::identity_value("sha256", message.body()?),
        })
    }

    /// Returns the message id in a stored note, if that note has not expired and is for another
    /// payload.
    fn rival(&self, stored: &HashMap<String, AttributeValue>) -> Option<String> {
        let text = |name| stored.get(name)?.as_s().ok();
        let end: u64 = stored.get(EXPIRATION)?.as_n().ok()?.parse().ok()?;
        let differs = *text(FINGERPRINT)? != self.fingerprint && *text(BODY)? != self.body;
        if differs && end >= now() {
            text(MESSAGE).cloned()
        } else {
            None
        }
    }
}

/// The notes in a table.
pub(super) struct Notes {
    client: Client,
    table: String,
    is_read: Cell<bool>,
    is_written: Cell<bool>,
}

impl Notes {
    pub(super) fn new(client: Client, table: &str) -> Self {
        Self {
            client,
            table: table.to_owned(),
            is_read: Cell::new(true),
            is_written: Cell::new(true),
        }
    }

    /// Returns whether each move so far has left its note.
    pub(super) fn are_complete(&self) -> bool {
        self.is_written.get()
    }

    /// Returns whether a permission was missing, so that a conflict with another redrive may go
    /// unseen.
    pub(super) fn were_denied(&self) -> bool {
        !(self.is_read.get() && self.is_written.get())
    }

    /// Stops writing notes, and warns about it once.
    fn stop(&self, why: &str) {
        if self.is_written.replace(false) {
            tell(&format!(
                "warning: moves are not noted, so the next redrive can't compare bodies with them: {why}"
            ));
        }
    }

    /// Returns the id of a moved message with the same key and another payload.
    pub(super) async fn rival(&self, note: Option<&Note>) -> Result<Option<String>, Failure> {
        if !self.is_read.get() {
            return Ok(None);
        }
        let Some(note) = note else {
            return Ok(None);
        };
        let request = self.client.get_item().table_name(&self.table);
        let found = request.key(ID, text(&note.id)).consistent_read(true).send();
        match found.await.map_err(cannot(format!("read {}", self.table))) {
            Ok(found) => Ok(found.item.and_then(|item| note.rival(&item))),
            Err(why) if why.is_denial() => {
                if self.is_read.replace(false) {
                    tell(&format!("not checked: conflicts with earlier moves: {why}"));
                }
                Ok(None)
            }
            Err(why) => Err(why),
        }
    }

    /// Stores a note, and may overwrite the note of the message with the id `replaced`. If another
    /// redrive has noted a different payload first, nothing is stored, and that message's id is
    /// returned.
    pub(super) async fn leave(
        &self,
        note: &Note,
        replaced: Option<&str>,
    ) -> Result<Option<String>, Failure> {
        if !self.is_written.get() {
            return Ok(None);
        }
        let number = |seconds: u64| AttributeValue::N(seconds.to_string());
        let request = self
            .client
            .put_item()
            .table_name(&self.table)
            .item(ID, text(&note.id))
            .item(MESSAGE, text(&note.message))
            .item(FINGERPRINT, text(&note.fingerprint))
            .item(BODY, text(&note.body))
            .item(EXPIRATION, number(now() + KEPT_FOR.as_secs()))
            .condition_expression(
                "attribute_not_exists(#m) OR #e < :e OR #f = :f OR #b = :b OR #m = :m",
            )
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
            .expression_attribute_names("#e", EXPIRATION)
            .expression_attribute_names("#f", FINGERPRINT)
            .expression_attribute_names("#b", BODY)
            .expression_attribute_names("#m", MESSAGE)
            .expression_attribute_values(":e", number(now()))
            .expression_attribute_values(":f", text(&note.fingerprint))
            .expression_attribute_values(":b", text(&note.body))
            .expression_attribute_values(":m", text(replaced.unwrap_or(&note.message)));
        let Err(error) = request.send().await else {
            return Ok(None);
        };
        if let Some(PutItemError::ConditionalCheckFailedException(refusal)) =
            error.as_service_error()
        {
            // Prefer the item in the error, because the role may not be allowed to read notes. An
            // emulator may not return the item, so it is read in that case.
            let rival = match refusal.item() {
                Some(item) => note.rival(item),
                None => self.rival(Some(note)).await?,
            };
            if rival.is_some() {
                return Ok(rival);
            }
        }
        let why = cannot(format!("note a move in {} by dynamodb:PutItem", self.table))(error);
        if !why.is_denial() {
            return Err(why);
        }
        self.stop(&why.sentence);
        Ok(None)
    }
}

/// Describes a conflict with the moved message whose id is `rival`.
pub(super) fn summary(rival: &str) -> String {
    format!(
        "another redrive has moved or tried to move {rival}, with the same key and a different body"
    )
}

fn text(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}

fn now() -> u64 {
    Moment::at(SystemTime::now()).seconds
}
