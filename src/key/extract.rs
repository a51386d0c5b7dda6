//! Reads the text of a key from an SQS delivery. That text becomes a part of the stored record's
//! id, so it must never change.
//!
//! Numbers are normalized. Strings are not, because ids such as `1.1` and `1.10` differ.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{Key, KeyKind, envelope};
use crate::error::{Error, ErrorKind};
use crate::json::{self, Pointer, Raw, Scalar};
use crate::message::Delivery;
use crate::protocol::record_id::{FIX, join, missing_key, present};

impl Key {
    /// Returns the text of the key for this delivery.
    pub(super) fn text(&self, delivery: &Delivery) -> Result<String, Error> {
        match &self.0 {
            KeyKind::MessageId => present(delivery.identity().map(str::to_owned), "the message id"),
            KeyKind::Attribute(name) => {
                let text = attribute(delivery, name)?.map(|(text, is_number)| {
                    if is_number { json::decimal(&text) } else { text }
                });
                present(text, &attribute_place(name))
            }
            KeyKind::Body(pointer) => present(in_body(delivery, pointer)?, &place_in_body(pointer)),
            KeyKind::SnsMessageId => {
                let id = match &delivery.fields.sns_message_id {
                    None => envelope::sns_message_id(&delivery.fields.body)?,
                    id => id.clone(),
                };
                present(id, "the `MessageId` of an SNS envelope")
            }
            KeyKind::EventBridgeId => {
                let id = delivery.fields.event_bridge_id.clone();
                let id = id.or_else(|| envelope::event_bridge_id(&delivery.fields.body));
                present(id, "the `id` of an EventBridge event")
            }
            KeyKind::Parts(parts) if parts.is_empty() => Err(unusable("`Key::parts` has no parts".to_owned())),
            KeyKind::Parts(parts) => {
                let texts = parts.iter().map(|part| part.text(delivery));
                let texts = texts.collect::<Result<Vec<_>, _>>()?;
                present(Some(join(&texts)), "every part of the key")
            }
            KeyKind::Function(function) => present(function(delivery), "the result of the key function"),
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(expression) => expression.text(delivery),
            #[cfg(feature = "powertools")]
            KeyKind::Powertools(..) => Err(unusable(
                "a Powertools key can't be one of `Key::parts`; pass the `Key::parts` to the Powertools \
                 key instead"
                    .to_owned(),
            )),
        }
    }
}

/// Returns the error for a value that exists but can't be a key, such as an object. This is never a
/// missing key: with `MissingKey::RunUnprotected`, a pointer to an object would otherwise turn
/// protection off for the whole queue.
pub(super) fn unusable(fault: String) -> Error {
    unusable_because(&fault, FIX)
}

fn unusable_because(fault: &str, advice: &str) -> Error {
    Error::new(
        ErrorKind::InvalidKey,
        format!("no idempotency key: {fault}; {advice}"),
    )
}

/// Returns the value of a message attribute as it was sent, and whether its type is `Number`. A
/// binary value is returned in Base64.
pub(super) fn attribute(delivery: &Delivery, name: &str) -> Result<Option<(String, bool)>, Error> {
    let Some(attribute) = delivery.message_attribute(name) else {
        return Ok(None);
    };
    match (attribute.as_str(), attribute.as_bytes()) {
        (Some(text), _) => Ok(Some((text.to_owned(), attribute.is_number()))),
        (None, Some(bytes)) => Ok(Some((STANDARD.encode(bytes), false))),
        (None, None) => Err(unusable(format!(
            "{} has no readable value for its type {:?}",
            attribute_place(name),
            attribute.data_type()
        ))),
    }
}

pub(super) fn attribute_place(name: &str) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "the message attribute {name:?}"))
}

fn in_body(delivery: &Delivery, pointer: &Pointer) -> Result<Option<String>, Error> {
    match find_in_body(delivery, pointer)? {
        None => Ok(None),
        Some((_, Scalar::Text(text))) => Ok(Some(text)),
        Some(_) => Err(unusable(format!(
            "the value at {pointer} of the body is an object or an array; point at one of its fields"
        ))),
    }
}

/// Returns the body's value at this pointer, both as raw JSON and as a [`Scalar`]. A `null` gives
/// the error for a missing key.
pub(super) fn find_in_body<'d>(
    delivery: &'d Delivery,
    pointer: &Pointer,
) -> Result<Option<(Raw<'d>, Scalar)>, Error> {
    let unreadable = |error: serde_json::Error| {
        let fault = format!(
            "the body is not JSON, so {pointer} finds nothing in it ({})",
            json::describe(&error)
        );
        let advice = "if your decoder reads another format, take the key from the \
                      decoded body with `key_by`; otherwise fix the producer";
        unusable_because(&fault, advice)
    };
    let Some(value) = json::find(delivery.body(), pointer).map_err(unreadable)? else {
        return Ok(None);
    };
    match json::scalar(value).map_err(unreadable)? {
        Scalar::Null => Err(missing_key(&format!("{} is null", place_in_body(pointer)))),
        scalar => Ok(Some((value, scalar))),
    }
}

pub(super) fn place_in_body(pointer: &Pointer) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "the value at {pointer} of the body"))
}
