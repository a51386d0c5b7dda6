//! The names of a record's attributes, and the parsing of a DynamoDB item as a record.
//!
//! An item that does not fit, such as that of another application, is reported as unreadable. The
//! report names the attribute that is wrong, and never shows its value.

use std::collections::BTreeSet;
use std::fmt;

use aws_sdk_dynamodb::types::AttributeValue;

use super::result;
use crate::protocol::answer::RecordView;
use crate::protocol::fingerprint::Fingerprint;
use crate::protocol::record::{FencingToken, Lease, Record, Status, StepResults};
use crate::transaction::item::Item;

/// The names of a record's attributes. The defaults are those of Powertools for AWS Lambda, so that
/// one table can serve both; only `claim_token`, `claim_origin` and `steps` are this crate's own.
///
/// ```
/// use lambda_idempotency::store::AttributeNames;
///
/// let names = AttributeNames::default().id("pk").expiration("ttl");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttributeNames {
    pub(super) id: String,
    pub(super) status: String,
    pub(super) expiration: String,
    pub(super) lease: String,
    pub(super) data: String,
    pub(super) fingerprint: String,
    pub(super) token: String,
    pub(super) origin: String,
    pub(super) steps: String,
}

impl AttributeNames {
    /// Names the attribute with the record's id, which is the table's partition key. Defaults to
    /// `id`.
    #[must_use]
    pub fn id(mut self, name: impl Into<String>) -> Self {
        self.id = name.into();
        self
    }

    /// Names the attribute with the status, `INPROGRESS` or `COMPLETED`. Defaults to `status`.
    #[must_use]
    pub fn status(mut self, name: impl Into<String>) -> Self {
        self.status = name.into();
        self
    }

    /// Names the TTL attribute, in seconds since the epoch. Defaults to `expiration`.
    #[must_use]
    pub fn expiration(mut self, name: impl Into<String>) -> Self {
        self.expiration = name.into();
        self
    }

    /// Names the attribute with the end of the lease, in milliseconds since the epoch. Defaults to
    /// `in_progress_expiration`.
    #[must_use]
    pub fn lease(mut self, name: impl Into<String>) -> Self {
        self.lease = name.into();
        self
    }

    /// Names the attribute with the result. Defaults to `data`.
    #[must_use]
    pub fn data(mut self, name: impl Into<String>) -> Self {
        self.data = name.into();
        self
    }

    /// Names the attribute with the payload's fingerprint. Defaults to `validation`.
    #[must_use]
    pub fn fingerprint(mut self, name: impl Into<String>) -> Self {
        self.fingerprint = name.into();
        self
    }

    /// Names the attribute with the fencing token, a random id of the claim that holds the record.
    /// Defaults to `claim_token`.
    #[must_use]
    pub fn token(mut self, name: impl Into<String>) -> Self {
        self.token = name.into();
        self
    }

    /// Names the attribute that identifies the claim which created a record with steps. Defaults to
    /// `claim_origin`.
    #[must_use]
    pub fn origin(mut self, name: impl Into<String>) -> Self {
        self.origin = name.into();
        self
    }

    /// Names the attribute with the step results. Defaults to `steps`.
    #[must_use]
    pub fn steps(mut self, name: impl Into<String>) -> Self {
        self.steps = name.into();
        self
    }

    /// Checks that no name is empty or used twice. `id` and `other_key` are the table's key
    /// attributes. The error is a sentence for the user.
    pub(super) fn check(&self, id: &str, other_key: Option<&str>) -> Result<(), String> {
        let all = [
            Some(id),
            Some(&self.status),
            Some(&self.expiration),
            Some(&self.lease),
            Some(&self.data),
            Some(&self.fingerprint),
            Some(&self.token),
            Some(&self.origin),
            Some(&self.steps),
            Some(result::IS_STRING),
            other_key,
        ];
        let mut names = BTreeSet::new();
        for name in all.into_iter().flatten() {
            if name.is_empty() {
                return Err("an attribute name of the idempotency table is empty".to_owned());
            }
            if !names.insert(name) {
                return Err(format!(
                    "two attributes of the idempotency table are named {name:?}: give each its own \
                     name"
                ));
            }
        }
        Ok(())
    }

    /// Reads an item as a record.
    pub(crate) fn read(&self, item: &Item) -> RecordView {
        match self.record(item) {
            Ok(record) => RecordView::Record(record),
            Err(problem) => RecordView::Unreadable(problem.to_string()),
        }
    }

    /// Parses an item as a record, or returns the first attribute that is missing or wrong.
    fn record(&self, item: &Item) -> Result<Record, Problem<'_>> {
        let status = match text(item, &self.status)? {
            Some("INPROGRESS") => Status::InProgress,
            Some("COMPLETED") => Status::Completed,
            Some(_) => return Err(Problem::UnknownStatus(&self.status)),
            None => return Err(Problem::Missing(&self.status)),
        };
        let mut record = Record::new(status);
        record.token = text(item, &self.token)?.map(FencingToken::new);
        record.lease = number(item, &self.lease)?.map(Lease::until_millis);
        record.expiration = number(item, &self.expiration)?;
        if let Some(value) = item.get(&self.data) {
            let json = match value {
                AttributeValue::S(text) if item.contains_key(result::IS_STRING) => {
                    serde_json::to_string(text).ok()
                }
                value => result::read(value),
            };
            record.data = Some(json.ok_or(Problem::WrongType(&self.data, "a value of JSON"))?);
        }
        record.fingerprint = text(item, &self.fingerprint)?.map(Fingerprint::new);
        record.origin = text(item, &self.origin)?.map(FencingToken::new);
        record.steps = texts(item, &self.steps)?;
        Ok(record)
    }
}

/// The default name of the attribute with the claim's token. Only this crate writes that attribute,
/// so it is also used to recognize the crate's own records in a DynamoDB stream.
pub(crate) const TOKEN_ATTRIBUTE: &str = "claim_token";

// Keep these names in step with `expressions::DEFAULT_NAMES`, which repeats them.
impl Default for AttributeNames {
    fn default() -> Self {
        Self {
            id: "id".into(),
            status: "status".into(),
            expiration: "expiration".into(),
            lease: "in_progress_expiration".into(),
            data: "data".into(),
            fingerprint: "validation".into(),
            token: TOKEN_ATTRIBUTE.into(),
            origin: "claim_origin".into(),
            steps: "steps".into(),
        }
    }
}

/// The reason why an item is not a record of this library.
enum Problem<'a> {
    Missing(&'a str),
    UnknownStatus(&'a str),
    WrongType(&'a str, &'static str),
}

impl fmt::Display for Problem<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(name) => write!(f, "its attribute {name:?} is missing"),
            Self::UnknownStatus(name) => write!(
                f,
                "its attribute {name:?} is neither \"INPROGRESS\" nor \"COMPLETED\""
            ),
            Self::WrongType(name, wanted) => write!(f, "its attribute {name:?} is not {wanted}"),
        }
    }
}

fn text<'i, 'n>(item: &'i Item, name: &'n str) -> Result<Option<&'i str>, Problem<'n>> {
    match item.get(name) {
        None | Some(AttributeValue::Null(_)) => Ok(None),
        Some(AttributeValue::S(text)) => Ok(Some(text)),
        Some(_) => Err(Problem::WrongType(name, "a string")),
    }
}

fn texts<'n>(item: &Item, name: &'n str) -> Result<StepResults, Problem<'n>> {
    let wrong = || Problem::WrongType(name, "a map of strings");
    let members = match item.get(name) {
        None | Some(AttributeValue::Null(_)) => return Ok(StepResults::new()),
        Some(AttributeValue::M(members)) => members,
        Some(_) => return Err(wrong()),
    };
    let texts = members.iter().map(|(name, value)| {
        let text = value.as_s().map_err(|_| wrong())?;
        Ok((name.clone(), text.clone()))
    });
    texts.collect()
}

fn number<'n>(item: &Item, name: &'n str) -> Result<Option<u64>, Problem<'n>> {
    const WANTED: &str = "a whole number of at most 64 bits";
    match item.get(name) {
        None | Some(AttributeValue::Null(_)) => Ok(None),
        Some(AttributeValue::N(number)) => match number.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(Problem::WrongType(name, WANTED)),
        },
        Some(_) => Err(Problem::WrongType(name, WANTED)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(attributes: &[(&str, AttributeValue)]) -> RecordView {
        let item = attributes
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        AttributeNames::default().read(&item)
    }

    #[test]
    fn an_item_of_another_kind_is_named_not_guessed() {
        let status = || ("status", AttributeValue::S("INPROGRESS".into()));
        let number = |n: &str| AttributeValue::N(n.into());
        for (attributes, named) in [
            (vec![], "status"),
            (
                vec![("status", AttributeValue::S("EXPIRED".into()))],
                "status",
            ),
            (vec![("status", number("1"))], "status"),
            (vec![status(), ("claim_token", number("1"))], "claim_token"),
            (vec![status(), ("expiration", number("1.5"))], "expiration"),
            (
                vec![status(), ("expiration", number("1e400"))],
                "expiration",
            ),
            (
                vec![
                    status(),
                    ("in_progress_expiration", AttributeValue::S("1".into())),
                ],
                "in_progress_expiration",
            ),
            (vec![status(), ("data", number("NaN"))], "data"),
            (
                vec![status(), ("validation", AttributeValue::L(vec![]))],
                "validation",
            ),
        ] {
            match read(&attributes) {
                RecordView::Unreadable(problem) => assert!(problem.contains(named), "{problem}"),
                other => panic!("{attributes:?} was read as {other:?}"),
            }
        }
    }

    #[test]
    fn names_must_differ_and_not_be_empty() {
        let names = AttributeNames::default;
        assert!(names().check("id", None).is_ok());
        let twice = names().token("id").check("id", None);
        assert!(twice.unwrap_err().contains("\"id\""));
        assert!(names().check("id", Some("id")).is_err());
        assert!(names().check("status", None).is_err());
        assert!(names().data("").check("id", None).is_err());
    }
}
