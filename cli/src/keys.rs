//! Key settings on the command line.

use std::str::FromStr;

use lambda_idempotency::Key;

use crate::failure::Failure;

/// One value of `--key`: the part of a message that holds its key. Each variant matches a
/// constructor of [`Key`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KeyPlace {
    MessageId,
    SnsMessageId,
    EventBridgeId,
    Attribute(String),
    Body(String),
}

impl FromStr for KeyPlace {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("body", pointer)) => {
                Key::body(pointer).map_err(|error| error.to_string())?;
                Ok(Self::Body(pointer.to_owned()))
            }
            Some(("attribute", name)) if !name.is_empty() => Ok(Self::Attribute(name.to_owned())),
            None if text == "message-id" => Ok(Self::MessageId),
            None if text == "sns-message-id" => Ok(Self::SnsMessageId),
            None if text == "event-bridge-id" => Ok(Self::EventBridgeId),
            _ => Err(
                "write body:/POINTER, attribute:NAME, message-id, sns-message-id or event-bridge-id"
                    .to_owned(),
            ),
        }
    }
}

/// Returns the library's key for one place, or for several parts.
pub(crate) fn key(places: &[KeyPlace]) -> Result<Key, Failure> {
    if let [place] = places {
        return single_key(place);
    }
    let keys: Result<Vec<Key>, Failure> = places.iter().map(single_key).collect();
    Ok(Key::parts(keys?))
}

fn single_key(place: &KeyPlace) -> Result<Key, Failure> {
    Ok(match place {
        KeyPlace::MessageId => Key::message_id(),
        KeyPlace::SnsMessageId => Key::sns_message_id(),
        KeyPlace::EventBridgeId => Key::event_bridge_id(),
        KeyPlace::Attribute(name) => Key::attribute(name),
        KeyPlace::Body(pointer) => {
            Key::body(pointer).map_err(|error| Failure::new(error.to_string()))?
        }
    })
}
