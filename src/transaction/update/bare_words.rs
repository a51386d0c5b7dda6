//! Finds attributes in an update that were probably meant to be values.
//!
//! DynamoDB reads a bare word as the name of an attribute. So `status <> paid` is true even for a
//! paid order, and `version = version` lacks a `:`. A condition that tests an attribute for such a
//! word is rejected. In other places, a word that looks like a value gets a warning.

use super::mistake::Mistake;
use crate::transaction::expression::{Action, Condition, Operand, Operation, Predicate, Segment};

/// Looks at the operands that stand where a value is usually written: on the right of a comparator
/// or of an assignment, in the list of `IN`, or as the second operand of a function.
#[derive(Default)]
pub(super) struct BareWords {
    /// Whether one of these operands is a word such as `PAID`. It could still be the name of an
    /// attribute, so this leads only to a warning.
    pub(super) is_any_like_value: bool,
}

impl BareWords {
    pub(super) fn check_action<'a>(&mut self, action: &Action<'a>) -> Result<(), Mistake<'a>> {
        match &action.operation {
            Operation::Set(value) => self.check_value(value, action.text),
            Operation::Remove | Operation::Add(_) | Operation::Delete(_) => Ok(()),
        }
    }

    /// Checks a condition that was parsed from `text`.
    pub(super) fn check_condition<'a>(
        &mut self,
        condition: &Condition<'a>,
        text: &'a str,
    ) -> Result<(), Mistake<'a>> {
        for predicate in condition.predicates() {
            let (first, others) = match predicate {
                Predicate::AttributeExists(_) | Predicate::AttributeNotExists(_) => continue,
                Predicate::AttributeType(_, Operand::Path(_)) => {
                    return Err(Mistake::AttributeAsType { text });
                }
                Predicate::Between { operand, low, high } => {
                    check_distinct(operand, low, text)?;
                    check_distinct(operand, high, text)?;
                    continue;
                }
                Predicate::In(first, list) => (first, list.as_slice()),
                Predicate::Compare(first, _, second)
                | Predicate::AttributeType(first, second)
                | Predicate::BeginsWith(first, second)
                | Predicate::Contains(first, second) => (first, std::slice::from_ref(second)),
            };
            for other in others {
                check_distinct(first, other, text)?;
                if let Some(word) = bare_word(other)
                    && tests_for_a_value(predicate)
                {
                    return Err(Mistake::BareWord { text, word });
                }
                self.check_value(other, text)?;
            }
        }
        Ok(())
    }

    /// Checks an operand that stands where a value is usually written.
    fn check_value<'a>(&mut self, operand: &Operand<'a>, text: &'a str) -> Result<(), Mistake<'a>> {
        let Some(word) = bare_word(operand) else {
            return self.check_calls(operand, text);
        };
        if is_constant(word) {
            return Err(Mistake::BareWord { text, word });
        }
        self.is_any_like_value |= resembles_value(word);
        Ok(())
    }

    /// Checks the second operand of each function within an operand.
    fn check_calls<'a>(&mut self, operand: &Operand<'a>, text: &'a str) -> Result<(), Mistake<'a>> {
        match operand {
            Operand::Path(_) | Operand::Value(_) | Operand::Size(_) => Ok(()),
            Operand::IfNotExists(_, default) => self.check_value(default, text),
            Operand::ListAppend(both) => {
                let [front, back] = both.as_ref();
                self.check_calls(front, text)?;
                self.check_value(back, text)
            }
            Operand::Arithmetic(_, both) => {
                let mut terms = both.iter();
                terms.try_for_each(|term| self.check_calls(term, text))
            }
        }
    }
}

/// Returns the operand's word, if it is one name without `#` and without parentheses.
fn bare_word<'a>(operand: &Operand<'a>) -> Option<&'a str> {
    let path = operand.as_path().filter(|path| !path.is_parenthesized)?;
    match path.segments.as_slice() {
        [Segment::Name(word)] if !word.starts_with('#') => Some(word),
        _ => None,
    }
}

/// Returns whether the predicate tests an attribute for a value, as `=` does. An ordering such as
/// `used < quota` often compares two attributes.
fn tests_for_a_value(predicate: &Predicate<'_>) -> bool {
    match predicate {
        Predicate::Compare(first, comparator, _) => {
            first.as_path().is_some() && !comparator.is_ordering()
        }
        Predicate::In(first, _)
        | Predicate::BeginsWith(first, _)
        | Predicate::Contains(first, _) => first.as_path().is_some(),
        _ => false,
    }
}

/// Rejects a condition such as `a = a`, as DynamoDB does.
fn check_distinct<'a>(
    first: &Operand<'_>,
    other: &Operand<'_>,
    text: &'a str,
) -> Result<(), Mistake<'a>> {
    match (first, other) {
        (Operand::Path(first), Operand::Path(other)) if first == other => {
            Err(Mistake::SameOnBothSides { text })
        }
        _ => Ok(()),
    }
}

/// Returns whether the word is `true`, `false` or `null`. These are values in other languages, but
/// DynamoDB would read them as attribute names.
fn is_constant(word: &str) -> bool {
    ["true", "false", "null"]
        .iter()
        .any(|constant| word.eq_ignore_ascii_case(constant))
}

/// Returns whether a word looks like a value, such as `PAID` or `None`.
fn resembles_value(word: &str) -> bool {
    // Names such as `PK`, `GSI_SK` and `GSISK` are common for key attributes.
    let index = word.strip_suffix("PK").or(word.strip_suffix("SK"));
    let is_key = index
        .is_some_and(|index| index.is_empty() || index.ends_with('_') || index.ends_with("SI"));
    matches!(word, "None" | "nil" | "undefined")
        || (!is_key && word.chars().all(|c| c.is_uppercase() || c == '_'))
}
