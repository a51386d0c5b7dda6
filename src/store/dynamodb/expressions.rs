//! Builds the keys, items and expressions of the requests for idempotency records.
//!
//! The conditions here say in DynamoDB's language what `protocol` evaluates in Rust, so the two
//! have to agree. Their texts are constants in two versions: one spells out the default attribute
//! names, and the other has placeholders for names that the user has chosen.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;

use super::item::AttributeNames;
use super::result::{IS_STRING, ResultFormat, needs_mark};
use crate::protocol::record::{FencingToken, Moment, Status};
use crate::protocol::request::{ClaimRequest, ClaimedSteps, Completion, CompletionCondition};
use crate::transaction::item::Item;

/// The condition and update expressions for one set of attribute names.
#[derive(Debug)]
pub(super) struct Texts {
    /// The condition of a claim: no record exists, it has expired, or its lease has ended and it
    /// holds no results of steps. It has to agree with `Record::is_free`.
    free: &'static str,
    /// The condition that this attempt's claim still holds the record.
    held: &'static str,
    /// The update that completes a record without a result.
    complete: &'static str,
    /// The update that completes a record and stores a result.
    complete_with_data: &'static str,
    /// Like `complete_with_data`, and also sets the attribute [`IS_STRING`], which says that the
    /// result is a plain string although it looks like JSON text.
    complete_with_mark: &'static str,
    /// Whether every attribute name is a placeholder, and not only those of [`RESERVED`].
    has_placeholders: bool,
}

macro_rules! complete {
    ($result:literal, $expiration:literal, $lease:literal, $origin:literal, $steps:literal) => {
        concat!(
            "SET #status = :completed, ",
            $expiration,
            " = :expiration",
            $result,
            " REMOVE ",
            $lease,
            ", ",
            $origin,
            ", ",
            $steps
        )
    };
}

macro_rules! texts {
    ($id:literal, $expiration:literal, $lease:literal, $token:literal, $origin:literal, $steps:literal) => {
        Texts {
            free: concat!(
                "attribute_not_exists(",
                $id,
                ") OR ",
                $expiration,
                " < :now_seconds ",
                "OR (#status = :in_progress AND ",
                $lease,
                " < :now_millis ",
                "AND (attribute_not_exists(",
                $steps,
                ") OR size(",
                $steps,
                ") = :zero))"
            ),
            held: concat!("#status = :in_progress AND ", $token, " = :token"),
            complete: complete!("", $expiration, $lease, $origin, $steps),
            complete_with_data: complete!(", #data = :data", $expiration, $lease, $origin, $steps),
            complete_with_mark: complete!(
                ", #data = :data, #mark = :mark",
                $expiration,
                $lease,
                $origin,
                $steps
            ),
            has_placeholders: matches!($id.as_bytes(), [b'#', ..]),
        }
    };
}

/// The expressions for the default attribute names. They spell out all names but those of
/// [`RESERVED`], because each placeholder costs the AWS SDK work. That saves 6 % of the
/// instructions of a message whose requests are combined.
#[rustfmt::skip]
pub(super) const DEFAULT_NAMES: &Texts =
    &texts!("id", "expiration", "in_progress_expiration", "claim_token", "claim_origin", "steps");

/// The expressions for attribute names that the user has chosen. Every name is a placeholder.
#[rustfmt::skip]
pub(super) const CHOSEN_NAMES: &Texts =
    &texts!("#id", "#expiration", "#lease", "#token", "#origin", "#steps");

/// The placeholders of default names that are [reserved words][reserved].
///
/// [reserved]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/ReservedWords.html
const RESERVED: [&str; 2] = ["#status", "#data"];

/// The most steps whose results a commit removes one by one. An expression is limited to 4 KB, so
/// with more steps the commit removes the whole map.
const MAX_REMOVED_BY_NAME: usize = 250;

/// The idempotency table's name, its key, and the attribute names and format of its records.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) table: String,
    pub(super) texts: &'static Texts,
    pub(super) names: AttributeNames,
    pub(super) composite_key: Option<CompositeKey>,
    pub(super) result_format: ResultFormat,
}

/// The key of a table that has both a partition key and a sort key. One of them holds the record's
/// id, and the other has the same value in every record. A request does not say which is which.
#[derive(Clone, Debug)]
pub(super) struct CompositeKey {
    pub(super) id_attribute: String,
    pub(super) fixed_attribute: String,
    pub(super) fixed_value: String,
}

/// An expression with the names and values of its placeholders.
pub(super) struct Expression {
    pub(super) text: String,
    pub(super) names: HashMap<String, String>,
    pub(super) values: Item,
}

/// The write that completes a record.
pub(super) enum CompletingWrite {
    /// Updates a record that the attempt holds. The names and values of `update` also cover the
    /// placeholders in `condition`.
    Update {
        key: Item,
        update: Expression,
        condition: &'static str,
    },
    /// Puts a whole completed record, for an attempt that has not claimed its key first.
    Put { item: Item, condition: Expression },
}

impl Layout {
    /// Returns the attribute that holds the record's id.
    pub(super) fn id_attribute(&self) -> &str {
        match &self.composite_key {
            Some(key) => &key.id_attribute,
            None => &self.names.id,
        }
    }

    pub(super) fn key(&self, record_id: &str) -> Item {
        // Callers add the record's other attributes to this map. Most records have at most 7, and a
        // capacity of 8 would double the allocation.
        let mut key = HashMap::with_capacity(7);
        key.insert(self.id_attribute().to_owned(), text(record_id));
        if let Some(composite) = &self.composite_key {
            key.insert(
                composite.fixed_attribute.clone(),
                text(&composite.fixed_value),
            );
        }
        key
    }

    pub(super) fn claimed_item(&self, claim: &ClaimRequest) -> Item {
        let mut item = self.key(&claim.record_id);
        let names = &self.names;
        item.insert(names.status.clone(), text(Status::InProgress.as_str()));
        item.insert(names.token.clone(), text(claim.token.as_str()));
        item.insert(names.lease.clone(), number(claim.lease.as_millis()));
        item.insert(names.expiration.clone(), number(claim.expiration));
        if let Some(fingerprint) = &claim.fingerprint {
            item.insert(names.fingerprint.clone(), text(fingerprint.as_str()));
        }
        if claim.steps != ClaimedSteps::None {
            item.insert(names.origin.clone(), text(claim.origin().as_str()));
            item.insert(names.steps.clone(), AttributeValue::M(Item::new()));
        }
        item
    }

    pub(super) fn completing_write(&self, completion: &Completion) -> CompletingWrite {
        match completion.condition {
            CompletionCondition::Held => CompletingWrite::Update {
                key: self.key(&completion.record_id),
                update: self.completion(completion),
                condition: self.texts.held,
            },
            CompletionCondition::Free { now } => CompletingWrite::Put {
                item: self.completed_item(completion),
                condition: self.free(now),
            },
        }
    }

    /// Returns the condition that no record exists, or that a claim may replace it. A commit
    /// without an earlier claim has this condition, too.
    pub(super) fn free(&self, now: Moment) -> Expression {
        let names = &self.names;
        Expression {
            text: self.texts.free.to_owned(),
            names: self.placeholders([
                ("#id", self.id_attribute()),
                ("#expiration", &names.expiration),
                ("#status", &names.status),
                ("#lease", &names.lease),
                ("#steps", &names.steps),
            ]),
            values: HashMap::from([
                (":zero".to_owned(), number(0)),
                (":now_seconds".to_owned(), number(now.seconds)),
                (":now_millis".to_owned(), number(now.millis)),
                (":in_progress".to_owned(), text(Status::InProgress.as_str())),
            ]),
        }
    }

    /// Returns the condition of a release: the record is in progress under this token.
    pub(super) fn held(&self, token: &FencingToken) -> Expression {
        Expression {
            text: self.texts.held.to_owned(),
            names: self.placeholders([
                ("#status", &self.names.status),
                ("#token", &self.names.token),
            ]),
            values: HashMap::from([
                (":in_progress".to_owned(), text(Status::InProgress.as_str())),
                (":token".to_owned(), text(token.as_str())),
            ]),
        }
    }

    fn completed_item(&self, completion: &Completion) -> Item {
        let mut item = self.key(&completion.record_id);
        let names = &self.names;
        item.insert(names.status.clone(), text(Status::Completed.as_str()));
        item.insert(names.token.clone(), text(completion.token.as_str()));
        item.insert(names.expiration.clone(), number(completion.expiration));
        if let Some(data) = &completion.data {
            let attribute = self.result_format.attribute(data);
            if needs_mark(&attribute, data) {
                item.insert(IS_STRING.to_owned(), AttributeValue::Bool(true));
            }
            item.insert(names.data.clone(), attribute);
        }
        if let Some(fingerprint) = &completion.fingerprint {
            item.insert(names.fingerprint.clone(), text(fingerprint.as_str()));
        }
        item
    }

    /// Returns the update that completes a record which this attempt has claimed.
    fn completion(&self, completion: &Completion) -> Expression {
        let names = &self.names;
        let mut update = Expression {
            text: String::new(),
            names: self.placeholders([
                ("#status", &names.status),
                ("#expiration", &names.expiration),
                ("#lease", &names.lease),
                ("#token", &names.token),
                ("#origin", &names.origin),
                ("#steps", &names.steps),
            ]),
            values: HashMap::from([
                (":completed".to_owned(), text(Status::Completed.as_str())),
                (":in_progress".to_owned(), text(Status::InProgress.as_str())),
                (":expiration".to_owned(), number(completion.expiration)),
                (":token".to_owned(), text(completion.token.as_str())),
            ]),
        };
        let mut whole = self.texts.complete;
        if let Some(data) = &completion.data {
            whole = self.texts.complete_with_data;
            update.names.insert("#data".to_owned(), names.data.clone());
            let attribute = self.result_format.attribute(data);
            if needs_mark(&attribute, data) {
                whole = self.texts.complete_with_mark;
                update
                    .names
                    .insert("#mark".to_owned(), IS_STRING.to_owned());
                update
                    .values
                    .insert(":mark".to_owned(), AttributeValue::Bool(true));
            }
            update.values.insert(":data".to_owned(), attribute);
        }
        let removed = match &completion.known_steps {
            _ if completion.keeps_steps => Some(&[][..]),
            known => known
                .as_deref()
                .filter(|known| known.len() <= MAX_REMOVED_BY_NAME),
        };
        // Each of the texts ends with the removal of the whole map of steps. If some results have
        // to stay, that last part is replaced by the removal of single entries.
        let Some((removed, (start, steps))) =
            removed.and_then(|names| Some((names, whole.rsplit_once(", ")?)))
        else {
            update.text += whole;
            return update;
        };
        update.text += start;
        for (number, name) in removed.iter().enumerate() {
            update.text += &format!(", {steps}.#s{number}");
            update.names.insert(format!("#s{number}"), name.clone());
        }
        if removed.is_empty() {
            update.names.remove("#steps");
        }
        update
    }

    /// Returns the map from placeholders to attribute names. It leaves out the placeholders that
    /// the expressions do not use, because DynamoDB rejects an unused one.
    fn placeholders<const N: usize>(&self, names: [(&str, &str); N]) -> HashMap<String, String> {
        names
            .into_iter()
            .filter(|(placeholder, _)| {
                self.texts.has_placeholders || RESERVED.contains(placeholder)
            })
            .map(|(placeholder, name)| (placeholder.to_owned(), name.to_owned()))
            .collect()
    }
}

pub(super) fn text(text: impl Into<String>) -> AttributeValue {
    AttributeValue::S(text.into())
}

pub(super) fn number(number: u64) -> AttributeValue {
    AttributeValue::N(number.to_string())
}
