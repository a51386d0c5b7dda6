//! Checks that each value in an expression suits the operator or function that gets it.
//!
//! DynamoDB rejects these mistakes for any table. Emulators accept some of them in a transaction,
//! so a test would otherwise miss them. DynamoDB does accept a decimal in a string, but orders it wrongly.

use std::cmp::Ordering;
use std::fmt;
use std::mem::discriminant;

use aws_sdk_dynamodb::types::AttributeValue;

use super::tree::{Action, Condition, Operand, Operation, Predicate};
use crate::transaction::item::Item;
use crate::transaction::versions::compare;

const MAX_IN_LIST_OPERANDS: usize = 100;

const TYPE_NAMES: [&str; 10] = ["S", "SS", "N", "NS", "B", "BS", "BOOL", "NULL", "L", "M"];

/// An operand that DynamoDB rejects or misreads.
#[derive(Debug)]
pub(in crate::transaction) enum OperandError<'a> {
    WrongType {
        placeholder: &'a str,
        value: &'a AttributeValue,
        operator: &'static str,
        wanted: Wanted,
    },
    DecimalInString {
        placeholder: &'a str,
        operator: &'static str,
    },
    WrongBounds,
    ListTooLong,
    /// DynamoDB takes `list_append` only as the whole value of an assignment.
    NestedListAppend,
}

/// The values that an operator or function takes.
#[derive(Clone, Copy, Debug)]
pub(in crate::transaction) enum Wanted {
    Ordered,
    Prefix,
    TypeName,
    Number,
    NumberOrSet,
    Set,
    List,
}

/// Checks the values of a condition.
pub(in crate::transaction) fn check_condition<'a>(
    condition: &'a Condition<'_>,
    values: &'a Item,
) -> Result<(), OperandError<'a>> {
    let mut predicates = condition.predicates();
    predicates.try_for_each(|predicate| check_predicate(predicate, values))
}

/// Checks the values of an update expression.
pub(in crate::transaction) fn check_actions<'a>(
    actions: &'a [Action<'_>],
    values: &'a Item,
) -> Result<(), OperandError<'a>> {
    actions
        .iter()
        .try_for_each(|action| match &action.operation {
            Operation::Set(value) => check_assigned(value, values),
            Operation::Remove => Ok(()),
            Operation::Add(value) => Wanted::NumberOrSet.check("ADD", value, values),
            Operation::Delete(value) => Wanted::Set.check("DELETE", value, values),
        })
}

/// Returns whether the condition has a comparison with a number, or with a string that holds a
/// number. To judge its failure, `failed_condition` then needs the stored item.
pub(in crate::transaction) fn compares_amount(condition: &Condition<'_>, values: &Item) -> bool {
    let mut comparisons = condition.comparisons();
    comparisons.any(|comparison| comparison.right.value_in(values).and_then(amount).is_some())
}

/// Returns the text of a number, or of a string that holds a number. Decimal types serialize as
/// such strings.
pub(in crate::transaction) fn amount(value: &AttributeValue) -> Option<&str> {
    let text = value.as_n().or(value.as_s()).ok()?;
    text.parse::<f64>().is_ok().then_some(text)
}

/// Returns whether the text is an amount such as `99.00`, which sorts after `100.00`. Seconds since the
/// epoch have ten digits for centuries, and a padded amount such as `099.00` keeps its length, too.
fn is_unpadded_decimal(text: &str) -> bool {
    let are_digits =
        |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let parts = text.trim_prefix('-').split_once('.');
    parts.is_some_and(|(whole, fraction)| {
        let is_padded = whole.len() > 1 && whole.starts_with('0');
        are_digits(whole) && whole.len() < 10 && are_digits(fraction) && !is_padded
    })
}

fn check_predicate<'a>(
    predicate: &'a Predicate<'_>,
    values: &'a Item,
) -> Result<(), OperandError<'a>> {
    match predicate {
        Predicate::Compare(left, comparator, right) if comparator.is_ordering() => {
            Wanted::Ordered.check_all(comparator.as_str(), [left, right], values)
        }
        Predicate::Between { operand, low, high } => {
            Wanted::Ordered.check_all("BETWEEN", [operand, low, high], values)?;
            match (low.value_in(values), high.value_in(values)) {
                // The order of binary bounds is left to DynamoDB. A program may have them reversed
                // in an alternative that is never sent, and that program has to keep working.
                (Some(AttributeValue::B(_)), Some(AttributeValue::B(_))) => Ok(()),
                (Some(low), Some(high))
                    if discriminant(low) != discriminant(high)
                        || compare(low, high).is_some_and(Ordering::is_gt) =>
                {
                    Err(OperandError::WrongBounds)
                }
                _ => Ok(()),
            }
        }
        Predicate::In(_, list) if list.len() > MAX_IN_LIST_OPERANDS => {
            Err(OperandError::ListTooLong)
        }
        Predicate::BeginsWith(whole, prefix) => {
            Wanted::Prefix.check_all("begins_with", [whole, prefix], values)
        }
        Predicate::AttributeType(_, name) => Wanted::TypeName.check("attribute_type", name, values),
        _ => Ok(()),
    }
}

/// Checks the right side of an assignment in `SET`.
fn check_assigned<'a>(operand: &'a Operand<'_>, values: &'a Item) -> Result<(), OperandError<'a>> {
    let (wanted, operator, both) = match operand {
        Operand::Arithmetic(sign, both) => (Wanted::Number, sign.as_str(), both),
        Operand::ListAppend(both) => (Wanted::List, "list_append", both),
        Operand::IfNotExists(_, default) => return check_nested(default, values),
        Operand::Path(_) | Operand::Value(_) | Operand::Size(_) => return Ok(()),
    };
    for operand in both.iter() {
        wanted.check(operator, operand, values)?;
        check_nested(operand, values)?;
    }
    Ok(())
}

/// Checks an operand of a function or a sum in `SET`. AWS does not document the rule about
/// `list_append`, but the test suites of ScyllaDB and ExtendDB record it from DynamoDB.
fn check_nested<'a>(operand: &'a Operand<'_>, values: &'a Item) -> Result<(), OperandError<'a>> {
    match operand {
        Operand::ListAppend(_) => Err(OperandError::NestedListAppend),
        _ => check_assigned(operand, values),
    }
}

impl Wanted {
    fn check_all<'a, const N: usize>(
        self,
        operator: &'static str,
        operands: [&'a Operand<'_>; N],
        values: &'a Item,
    ) -> Result<(), OperandError<'a>> {
        let mut operands = operands.into_iter();
        operands.try_for_each(|operand| self.check(operator, operand, values))
    }

    /// Checks an operand of `operator`. Only a value can be checked, because the type of an
    /// attribute is unknown here.
    fn check<'a>(
        self,
        operator: &'static str,
        operand: &'a Operand<'_>,
        values: &'a Item,
    ) -> Result<(), OperandError<'a>> {
        match (operand, operand.value_in(values)) {
            (Operand::Value(placeholder), Some(value)) if !self.accepts(value) => {
                Err(OperandError::WrongType {
                    placeholder,
                    value,
                    operator,
                    wanted: self,
                })
            }
            (Operand::Value(placeholder), Some(AttributeValue::S(text)))
                if matches!(self, Self::Ordered) && is_unpadded_decimal(text) =>
            {
                Err(OperandError::DecimalInString {
                    placeholder,
                    operator,
                })
            }
            _ => Ok(()),
        }
    }

    fn accepts(self, value: &AttributeValue) -> bool {
        use AttributeValue::{B, Bs, L, N, Ns, S, Ss};
        match self {
            Self::Ordered => matches!(value, N(_) | S(_) | B(_)),
            Self::Prefix => matches!(value, S(_) | B(_)),
            Self::TypeName => matches!(value, S(name) if TYPE_NAMES.contains(&name.as_str())),
            Self::Number => matches!(value, N(_)),
            Self::NumberOrSet => matches!(value, N(_) | Ss(_) | Ns(_) | Bs(_)),
            Self::Set => matches!(value, Ss(_) | Ns(_) | Bs(_)),
            Self::List => matches!(value, L(_)),
        }
    }

    /// Describes the wanted values, with advice for someone who has given `value` instead.
    fn describe_with_advice(self, value: &AttributeValue) -> &'static str {
        use AttributeValue::{M, Null, S};
        match (self, value) {
            (Self::Ordered, Null(_)) => "a number, a string or bytes, and `None` is NULL",
            (Self::Ordered, M(_)) => {
                "a number, a string or bytes, and a struct such as `SystemTime` is a map"
            }
            (Self::Ordered, _) => "a number, a string or bytes",
            (Self::Prefix, _) => "a string or bytes",
            (Self::TypeName, _) => "the name of a type, such as \"S\" or \"N\"",
            (Self::Number, S(_)) => {
                "numbers; wrap a decimal type, which serializes as a string, in `Number`"
            }
            (Self::Number, _) => "numbers",
            (Self::NumberOrSet, Null(_)) => "a number or a set, and `None` is NULL",
            (Self::NumberOrSet, S(_)) => {
                "a number or a set; wrap a decimal type, which serializes as a string, in `Number`, \
                 and give a set with `Update::value_set`"
            }
            (Self::NumberOrSet, _) => {
                "a number or a set; give a set with `Update::value_set`, or extend a list with \
                 `list_append`"
            }
            (Self::Set, _) => "a set; give one with `Update::value_set`",
            (Self::List, _) => "lists",
        }
    }
}

impl fmt::Display for OperandError<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::WrongType {
                placeholder,
                value,
                operator,
                wanted,
            } => write!(
                f,
                "the value {placeholder:?} has the wrong type: `{operator}` takes {}",
                wanted.describe_with_advice(value)
            ),
            Self::DecimalInString {
                placeholder,
                operator,
            } => write!(
                f,
                "the value {placeholder:?} is a decimal in a string, which `{operator}` compares character \
                 by character, so that \"99.00\" is above \"100.00\". Wrap a decimal type in `Number`. If \
                 your items already hold such strings, read them with a `Snapshot`, and compare in the \
                 handler. More: docs/handlers.md#money-and-decimal-numbers"
            ),
            Self::WrongBounds => {
                f.write_str("`BETWEEN` takes two bounds of one type, the lower one first")
            }
            Self::ListTooLong => write!(f, "`IN` takes at most {MAX_IN_LIST_OPERANDS} values"),
            Self::NestedListAppend => f.write_str(
                "DynamoDB refuses `list_append` inside another function or a sum; join your new \
                 elements into one value, and append that",
            ),
        }
    }
}
