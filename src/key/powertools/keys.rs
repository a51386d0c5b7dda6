//! Keys whose records are shared with Powertools for AWS Lambda.

use serde_json::Value;

use super::{Dialect, Prefix};
use crate::error::{Error, ErrorKind};
use crate::json::Scalar;
use crate::key::{Key, KeyKind, extract};
use crate::message::Delivery;
use crate::protocol::record_id::present;

impl Key {
    /// Creates a key that shares its records with a function that uses Powertools for Python. A
    /// message that one of the two functions has completed is a duplicate for the other, unless you
    /// keep no records.
    ///
    /// `prefix` is the Python function's `key_prefix`, or its default, such as
    /// `my-function.app.handle`. `selector` must select the same value as that function's
    /// `event_key_jmespath`:
    ///
    /// | `event_key_jmespath` | `selector` |
    /// | --- | --- |
    /// | `powertools_json(body).order_id` | `Key::body("/order_id")?` |
    /// | `powertools_json(body).[tenant, id]` | `Key::parts([Key::body("/tenant")?, Key::body("/id")?])` |
    /// | `messageId` | `Key::message_id()` |
    /// | `messageAttributes.order.stringValue` | `Key::attribute("order")` |
    /// | anything else | `Key::jmespath("…")?` (feature `jmespath`) |
    ///
    /// ```
    /// use lambda_idempotency::Key;
    ///
    /// let key = Key::powertools_python("orders.app.accept", Key::body("/order_id")?)?;
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// If you set an [envelope](crate::Envelope), the selector starts inside it. The Python
    /// expression `powertools_json(body).detail.id` then becomes `Key::body("/id")?`, and
    /// `powertools_json(body).id` becomes [`Key::event_bridge_id`]. To keep an expression
    /// unchanged, set no envelope.
    ///
    /// Unlike other keys, this key depends on the value's type: the number `7` and the string `"7"`
    /// have different records. An object or an array can be a key, too.
    ///
    /// This key needs an explicit [retention](crate::IdempotencyBuilder::retention), and each kind
    /// of work needs its own prefix. Read `docs/powertools.md` before you migrate a function.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if no Powertools record can
    /// have this prefix, or if the selector has no parts or is a Powertools key itself.
    ///
    /// # Expressions whose results differ
    ///
    /// These JMESPath expressions can give a different value here than in Powertools, so that the
    /// record is not found:
    ///
    /// - `to_string`, `.*`, `keys` or `values` of an object, and `to_string` of an array
    /// - `to_string` of a number such as `10.0`, and `to_number` of a string such as `'007'`
    /// - arithmetic, such as `sum` or `floor`
    /// - for TypeScript, an object with field names that differ only in case, `sort` of strings,
    ///   and `length` or `reverse` of a string
    ///
    /// # If both functions run at the same time
    ///
    /// Work can be lost or repeated while both functions run, because Powertools completes or
    /// deletes a record even if this crate holds it.
    ///
    /// That matters if the old function is *late*, which means that it still runs after the new
    /// function has taken its key over. The cause can be a wrong clock, a record that expires while
    /// the old function runs, or a request that is still in flight when Lambda ends the invocation.
    ///
    /// | the late Powertools function | consequence |
    /// | --- | --- |
    /// | fails | It deletes the record that the Rust function has completed. The next delivery does the work again. |
    /// | returns while the Rust function is working | The Rust function's writes are not applied, and its message counts as a duplicate. |
    /// | returns after the Rust function is done | Its result replaces that of the Rust function, and later duplicates get the replaced result. |
    ///
    /// Three more differences apply to the records that Powertools works on:
    ///
    /// - Powertools marks a record as completed in a separate request, so that record does not
    ///   prove that any writes were applied.
    /// - Powertools does not know about steps. If it takes a key over from the Rust function, it
    ///   repeats their calls.
    /// - If the old function has not registered its Lambda context with Powertools, its claims have
    ///   no time limit. The same holds for a durable function with Powertools for TypeScript 2.37
    ///   or later. After a crash, the key is then blocked until the record expires.
    pub fn powertools_python(prefix: impl Into<String>, selector: Key) -> Result<Self, Error> {
        Self::shared(Prefix::new(Dialect::Python, prefix)?, selector)
    }

    /// Creates a key that shares its records with a function that uses Powertools for TypeScript.
    ///
    /// `prefix` is that function's `keyPrefix`, or its default, which is the name of the Lambda
    /// function. `selector` must select the same value as its `eventKeyJmesPath`.
    /// [`powertools_python`](Self::powertools_python) has a table of selectors and the rules that
    /// apply to both languages.
    ///
    /// ```
    /// use lambda_idempotency::Key;
    ///
    /// let key = Key::powertools_typescript("accept-orders", Key::body("/order_id")?)?;
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// Since version 2.37, Powertools for TypeScript also hashes a member named `__proto__`, and
    /// orders member names that differ only in case by their case. The crate hashes as earlier
    /// versions do, so it may not find the record of a key that has such members.
    ///
    /// # Errors
    ///
    /// The same as for [`powertools_python`](Self::powertools_python).
    pub fn powertools_typescript(prefix: impl Into<String>, selector: Key) -> Result<Self, Error> {
        Self::shared(Prefix::new(Dialect::TypeScript, prefix)?, selector)
    }

    fn shared(prefix: Prefix, selector: Key) -> Result<Self, Error> {
        match selector.fault_as_selector() {
            None => Ok(Self(KeyKind::Powertools(prefix, Box::new(selector)))),
            Some(fault) => Err(Error::new(
                ErrorKind::Configuration,
                format!("no record of Powertools can match the selector {selector:?}: {fault}"),
            )),
        }
    }

    /// Returns why this key can't be a selector, which is the inner `Key` that picks the value that
    /// a Powertools key hashes. The text becomes the end of an error message.
    fn fault_as_selector(&self) -> Option<&'static str> {
        match &self.0 {
            KeyKind::Parts(parts) if parts.is_empty() => {
                Some("it has no parts. Pass at least one key to `Key::parts`")
            }
            KeyKind::Parts(parts) => parts.iter().find_map(Self::fault_as_selector),
            KeyKind::Powertools(..) => {
                Some("it is already a Powertools key. Pass the selector of that key instead")
            }
            _ => None,
        }
    }

    /// Returns the value that this key selects from the delivery, as JSON text for a Powertools key
    /// to hash. Unlike `Key::text`, this keeps the value's type, so `7` and `"7"` differ.
    pub(in crate::key) fn json(&self, delivery: &Delivery) -> Result<String, Error> {
        let text = match &self.0 {
            KeyKind::Body(pointer) => {
                let place = extract::place_in_body(pointer);
                return match extract::find_in_body(delivery, pointer)? {
                    None => present(None, &place),
                    Some((value, Scalar::Text(text))) => {
                        present(Some(text), &place).map(|_| value.get().to_owned())
                    }
                    Some((value, _)) => Ok(value.get().to_owned()),
                };
            }
            KeyKind::Parts(parts) => {
                let parts = parts.iter().map(|part| part.json(delivery));
                let parts = parts.collect::<Result<Vec<_>, _>>()?;
                return Ok(format!("[{}]", parts.join(",")));
            }
            #[cfg(feature = "jmespath")]
            KeyKind::Jmespath(expression) => return expression.json(delivery),
            KeyKind::Attribute(name) => {
                // A `Number` stays as it was sent, because the event has it as a string.
                let sent = extract::attribute(delivery, name)?.map(|(text, _)| text);
                present(sent, &extract::attribute_place(name))?
            }
            _ => self.text(delivery)?,
        };
        Ok(Value::from(text).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::record_id::RecordKey;

    fn delivery() -> Delivery {
        let record = r#"{
            "messageId": "m-1",
            "body": "{\"id\": \"o-1\", \"n\": 1.50, \"none\": null, \"order\": {\"b\":1,\"a\":[]}, \"blank\": \" \"}",
            "messageAttributes": {
                "shop": { "dataType": "String", "stringValue": "s-1" },
                "price": { "dataType": "Number", "stringValue": "0.50" }
            }
        }"#;
        Delivery::from_json(record).unwrap()
    }

    fn body(pointer: &str) -> Key {
        Key::body(pointer).unwrap()
    }

    #[test]
    fn a_selector_selects_what_theirs_does() {
        let parts = Key::parts([body("/id"), Key::message_id(), body("/n")]);
        for (selector, json) in [
            (body("/id"), r#""o-1""#),
            (body("/n"), "1.50"),
            (body("/order"), r#"{"b":1,"a":[]}"#),
            (parts, r#"["o-1","m-1",1.50]"#),
            (Key::attribute("shop"), r#""s-1""#),
            (Key::attribute("price"), r#""0.50""#),
            (Key::from_fn(|_| "x\"".to_owned()), r#""x\"""#),
        ] {
            assert_eq!(selector.json(&delivery()).unwrap(), json);
        }
    }

    #[test]
    fn the_record_has_their_id() {
        let id = |key: Result<Key, Error>| match key.unwrap().extract(&delivery()).unwrap() {
            RecordKey::Shared(id, _) => id,
            RecordKey::Own(_) => panic!("not a shared record"),
        };
        assert_eq!(
            id(Key::powertools_python("f.app.h", body("/id"))),
            "f.app.h#cbcbdb948de16bfe7e49a81f91500ab1"
        );
        assert_eq!(
            id(Key::powertools_typescript("f", body("/id"))),
            "f#y8vblI3ha/5+SagfkVAKsQ=="
        );
    }

    #[test]
    fn what_selects_nothing_is_a_missing_key_also_as_one_of_several() {
        for nothing in [
            body("/none"),
            body("/other"),
            body("/blank"),
            Key::attribute("other"),
        ] {
            for selector in [nothing.clone(), Key::parts([body("/id"), nothing])] {
                let key = Key::powertools_typescript("f", selector).unwrap();
                let error = key.extract(&delivery()).map(|_| ()).unwrap_err();
                assert_eq!(error.kind(), ErrorKind::MissingKey, "{key:?}");
            }
        }
    }

    #[test]
    fn a_selector_that_can_not_match_is_rejected_when_it_is_built() {
        let shared = || Key::powertools_python("f", Key::message_id()).unwrap();
        for selector in [Key::parts([]), shared(), Key::parts([shared()])] {
            let error = Key::powertools_python("f", selector).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Configuration);
            assert!(error.to_string().contains("selector Key::p"), "{error}");
        }
        // It has no text that could be a key.
        let error = Key::parts([shared()]).extract(&delivery()).map(|_| ());
        assert_eq!(error.unwrap_err().kind(), ErrorKind::InvalidKey);
    }
}
