//! Computes the fingerprint of a message's body, or of the parts that the user has chosen.
//!
//! The record stores the fingerprint, so that a later message with the same key but another payload
//! is noticed.

use super::{Fingerprint, Scheme, Wrapper};
use crate::error::{Error, ErrorKind};
use crate::json::{self, Pointer};
use crate::protocol::record_id::RecordKey;

/// The fingerprints of one attempt's payload.
#[derive(Clone)]
pub(crate) struct Fingerprints {
    /// The fingerprint that this attempt stores in the record, and compares with the stored one.
    pub(crate) to_store: Option<Fingerprint>,
    /// The fingerprint of the whole payload, which only protects the results of steps. It is
    /// set only if `to_store` is another fingerprint, because the service compares payloads. Records
    /// that were written without that comparison are compared with it.
    pub(crate) whole_payload_fingerprint: Option<Fingerprint>,
}

impl Fingerprints {
    pub(crate) fn only(to_store: Option<Fingerprint>) -> Self {
        Self {
            to_store,
            whole_payload_fingerprint: None,
        }
    }

    /// Makes sure that a fingerprint is compared if two keys may share this record id, as when
    /// Powertools rounds a number. Otherwise the second key would be dropped as a duplicate.
    pub(crate) fn add_exact_key(&mut self, key: &RecordKey) {
        let Some(exact_key) = key.exact_value() else {
            return;
        };
        let Some(to_store) = &self.to_store else {
            self.to_store = Some(exact_key.clone());
            return;
        };
        // The fingerprint that steps add is not compared once the record is completed, so the second
        // key would pass. The same hash without the prefix is always compared, so that is stored. The
        // one with the prefix is kept for the records that were written with it.
        if let Some(compared) = to_store.always_compared() {
            self.whole_payload_fingerprint = self.to_store.replace(compared);
        }
    }

    pub(crate) fn with_steps(
        chosen: Option<Fingerprint>,
        whole_payload_fingerprint: Fingerprint,
    ) -> Self {
        match chosen {
            None => Self::only(Some(whole_payload_fingerprint)),
            to_store => Self {
                to_store,
                whole_payload_fingerprint: Some(whole_payload_fingerprint),
            },
        }
    }
}

/// The part of the body that the fingerprint is taken over.
#[derive(Clone)]
pub(crate) enum ChosenPart {
    Body,
    At(Vec<Pointer>),
}

impl ChosenPart {
    /// Adds a JSON pointer from `fingerprint_at` to the fields that are compared. It replaces an
    /// earlier choice of the whole body.
    pub(crate) fn add(chosen: &mut Option<Self>, pointer: &str) -> Result<(), Error> {
        let pointer = Pointer::parse(pointer)
            .map_err(|message| Error::new(ErrorKind::Configuration, message))?;
        match chosen {
            // The pointers are sorted, because they are part of the scheme. Otherwise, reordering
            // them in the code would make stored fingerprints incomparable.
            Some(Self::At(pointers)) => {
                if let Err(at) = pointers.binary_search(&pointer) {
                    pointers.insert(at, pointer);
                }
            }
            Some(Self::Body) | None => *chosen = Some(Self::At(vec![pointer])),
        }
        Ok(())
    }

    /// Computes the fingerprint of a body, or of its chosen fields. `wrapper` is what was
    /// taken off the body, if anything.
    pub(crate) fn compute(
        &self,
        wrapper: Option<Wrapper>,
        body: &str,
    ) -> Result<Fingerprint, Error> {
        let Self::At(pointers) = self else {
            let unmarked = json::without_bom(body);
            let fingerprint = Fingerprint::from_body(wrapper, unmarked);
            // In records of stored formats 1 and 2, a byte order mark is part of the fingerprint.
            return Ok(if unmarked.len() == body.len() {
                fingerprint
            } else {
                fingerprint.or_earlier(Fingerprint::from_body(wrapper, body))
            });
        };
        let values = pointers.iter().map(|pointer| value_at(pointer, body));
        let json = match values.collect::<Result<Vec<_>, _>>()?.as_slice() {
            [value] => (*value).to_owned(),
            values => format!("[{}]", values.join(",")),
        };
        Fingerprint::from_json(Scheme::Fields(wrapper, pointers), &json).map_err(|error| {
            let pointers: Vec<String> = pointers.iter().map(Pointer::to_string).collect();
            let pointers = pointers.join(" or ");
            let fault = json::describe(&error);
            Error::new(
                ErrorKind::InvalidKey,
                format!("the value at {pointers} of the body has no fingerprint: {fault}"),
            )
        })
    }
}

fn value_at<'b>(pointer: &Pointer, body: &'b str) -> Result<&'b str, Error> {
    let why = match json::find(body, pointer) {
        Ok(Some(value)) => return Ok(value.get()),
        Ok(None) => format!(
            "it has no value at {pointer}. Have the producer send `null`, or give `fingerprint_at` \
             only fields that every body has, after which the keys that are already used are no \
             longer compared"
        ),
        Err(error) => format!(
            "it is not JSON ({}). Fix the producer, or remove `fingerprint_at` if your decoder \
             reads another format. For SQS, `fingerprint_body` can compare any text",
            json::describe(&error)
        ),
    };
    Err(Error::new(
        ErrorKind::InvalidKey,
        format!("the body has no fingerprint: {why}"),
    ))
}
