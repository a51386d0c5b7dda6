//! Recognizes commits with an optimistic lock. Such a commit fails after a stale read, so the read
//! need not be consistent.
//!
//! The kit sees only requests. It takes a condition for a lock if that condition compares an
//! attribute with one value, and the write changes this attribute or is only a check. The same goes
//! for `attribute_not_exists` of a key attribute, or of an attribute that the write sets.

use lambda_idempotency::internal::expression::{
    Action, Comparator, Comparison, Condition, Operand, Operation, Path, Predicate, Segment,
    parse_condition, parse_update,
};
use serde_json::Value;

use crate::wire::{Request, Sent};

/// Returns whether each commit among these requests has a lock on an item of this table. A commit
/// without one, such as that of a declined payment, may have been decided by a stale read.
pub(super) fn cover<'s>(table: &str, requests: impl Iterator<Item = &'s Sent>) -> bool {
    let mut commits = (requests.filter(|sent| sent.request == Request::Commit)).peekable();
    let targets_table = |write: &Value| write["TableName"] == table;
    let is_locked = |commit: &Sent| match &commit.actions()[..] {
        // The condition on the idempotency record is no lock on the handler's items in that table.
        [record, writes @ ..] if !targets_table(record) => {
            (writes.iter()).any(|write| targets_table(write) && has_lock(write))
        }
        _ => false,
    };
    commits.peek().is_some() && commits.all(is_locked)
}

/// Returns whether the write's condition can only hold for the item as the handler has read it.
fn has_lock(write: &Value) -> bool {
    let Some(Ok(condition)) = write["ConditionExpression"].as_str().map(parse_condition) else {
        return false;
    };
    let Ok(actions) = write["UpdateExpression"]
        .as_str()
        .map(parse_update)
        .transpose()
    else {
        return false;
    };
    SentWrite { write, actions }.is_lock(&condition.root)
}

struct SentWrite<'a> {
    write: &'a Value,
    /// `None` unless the write is an update.
    actions: Option<Vec<Action<'a>>>,
}

impl<'a> SentWrite<'a> {
    fn is_lock(&self, condition: &Condition<'a>) -> bool {
        match condition {
            Condition::Or(parts) => parts.iter().all(|part| self.is_lock(part)),
            Condition::And(parts) => parts.iter().any(|part| self.is_lock(part)),
            Condition::Not(_) => false,
            Condition::Predicate(predicate) => match predicate.as_ref() {
                Predicate::AttributeNotExists(path) => {
                    !self.value_at("Key", path).is_null() || self.sets(path)
                }
                other => other.comparisons().any(|comparison| {
                    comparison.comparator == Comparator::Equal && self.changes(comparison)
                }),
            },
        }
    }

    fn sets(&self, path: &Path<'_>) -> bool {
        let is_set = |action: &Action<'_>| {
            matches!(action.operation, Operation::Set(_) | Operation::Add(_))
                && self.is_same(&action.target, path)
        };
        !self.value_at("Item", path).is_null() || self.actions.iter().flatten().any(is_set)
    }

    /// Returns `false` if the write leaves the compared attribute with the compared value. For an
    /// update, it is enough that an action uses the attribute.
    fn changes(&self, comparison: Comparison<'_>) -> bool {
        match (&self.actions, comparison.left, comparison.right) {
            (Some(actions), Operand::Path(path), _) => actions.iter().any(|action| {
                self.is_same(&action.target, path)
                    || matches!(&action.operation, Operation::Set(value) if self.reads(value, path))
            }),
            (None, Operand::Path(path), Operand::Value(value)) => {
                *self.value_at("Item", path) != self.write["ExpressionAttributeValues"][value]
            }
            (None, Operand::Size(_), Operand::Value(_)) => true,
            _ => false,
        }
    }

    fn reads(&self, operand: &Operand<'_>, path: &Path<'_>) -> bool {
        match operand {
            Operand::Path(read) | Operand::IfNotExists(read, _) => self.is_same(read, path),
            Operand::ListAppend(operands) | Operand::Arithmetic(_, operands) => {
                operands.iter().any(|operand| self.reads(operand, path))
            }
            Operand::Value(_) | Operand::Size(_) => false,
        }
    }

    fn is_same(&self, path: &Path<'_>, other: &Path<'_>) -> bool {
        self.pointer(path) == self.pointer(other)
    }

    /// Returns the value at `path` in the write's `Item` or `Key`, or null if there is none.
    fn value_at(&self, attributes: &str, path: &Path<'_>) -> &'a Value {
        let value = self.write[attributes].pointer(self.pointer(path).trim_prefix("/M"));
        value.unwrap_or(&Value::Null)
    }

    /// Returns the JSON pointer of `path` inside a value of DynamoDB's type `M`.
    fn pointer(&self, path: &Path<'_>) -> String {
        let names = &self.write["ExpressionAttributeNames"];
        let step = |segment: &Segment<'_>| match *segment {
            Segment::Name(name) => {
                let name = names[name].as_str().unwrap_or(name);
                format!("/M/{}", name.replace('~', "~0").replace('/', "~1"))
            }
            Segment::Index(index) => format!("/L/{index}"),
        };
        path.segments.iter().map(step).collect()
    }
}
