//! The layout of records in their table: items, keys, and the protocol's conditions as expressions.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;

use super::item::AttributeNames;
use super::result::{IS_STRING, ResultFormat, needs_mark};
use crate::protocol::record::{FencingToken, Moment, Status};
use crate::protocol::request::{ClaimRequest, ClaimedSteps, Completion, CompletionCondition};
use crate::transaction::write::Item;

/// The texts of the protocol's expressions.
#[derive(Debug)]
pub(super) struct Texts {
    /// `Record::is_free` as an expression, which also allows that no record exists.
    free: &'static str,
    held: &'static str,
    complete: &'static str,
    complete_with_data: &'static str,
    complete_with_mark: &'static str,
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

/// For the default names. Each placeholder would be one more pair to send, sign and parse, and only those of
/// [`RESERVED`] need one.
#[rustfmt::skip]
pub(super) const DEFAULT_NAMES: &Texts =
    &texts!("id", "expiration", "in_progress_expiration", "claim_token", "claim_origin", "steps");

/// For names that were chosen.
#[rustfmt::skip]
pub(super) const CHOSEN_NAMES: &Texts =
    &texts!("#id", "#expiration", "#lease", "#token", "#origin", "#steps");

/// The placeholders of default names that are [reserved words][reserved].
///
/// [reserved]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/ReservedWords.html
const RESERVED: [&str; 2] = ["#status", "#data"];

/// The most steps that an expression of 4 KB can name.
const MAX_REMOVED_BY_NAME: usize = 250;

/// The table of records and the names in it.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) table: String,
    pub(super) texts: &'static Texts,
    pub(super) names: AttributeNames,
    pub(super) partition: Option<Partition>,
    pub(super) result_format: ResultFormat,
}

/// The static partition key of a table whose sort key is the record's id.
#[derive(Clone, Debug)]
pub(super) struct Partition {
    pub(super) attribute: String,
    pub(super) value: String,
    pub(super) sort_attribute: String,
}

/// An expression with the names and values of its placeholders.
pub(super) struct Expression {
    pub(super) text: String,
    pub(super) names: HashMap<String, String>,
    pub(super) values: Item,
}

/// The write that completes a record.
pub(super) enum CompletingWrite {
    /// Updates a record that the attempt holds. The condition's placeholders are among the
    /// update's.
    Update {
        key: Item,
        update: Expression,
        condition: &'static str,
    },
    /// Puts the record as a whole.
    Put { item: Item, condition: Expression },
}

impl Layout {
    /// Returns the attribute that holds the record's id: the partition key, or the sort key of a
    /// composite key.
    pub(super) fn id_attribute(&self) -> &str {
        match &self.partition {
            Some(partition) => &partition.sort_attribute,
            None => &self.names.id,
        }
    }

    pub(super) fn key(&self, record_id: &str) -> Item {
        // Most records fit, and room for one more would double the table.
        let mut key = HashMap::with_capacity(7);
        key.insert(self.id_attribute().to_owned(), text(record_id));
        if let Some(partition) = &self.partition {
            key.insert(partition.attribute.clone(), text(&partition.value));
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

    /// Returns the condition of a claim.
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

    /// Returns the condition of a release.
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
        // All these texts end with the removal of all steps.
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

    /// Returns the names of those placeholders that the texts have.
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
