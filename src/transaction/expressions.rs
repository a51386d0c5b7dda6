//! Finds mistakes in a write's expressions that DynamoDB would reject for any table.
//!
//! It checks the [limits] of expressions, and that each value has a type that its operator takes.
//! Emulators accept some of these mistakes in a transaction, so a test would otherwise miss them.
//! The checks look only at neighboring tokens, and let an expression pass if they are unsure.
//!
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html

use std::mem::discriminant;

use aws_sdk_dynamodb::types::AttributeValue;

use super::tokens::{is_of_word, tokens};
use super::versions::is_less;
use super::write::{Expressions, Item};

pub(super) const MAX_EXPRESSION_BYTES: usize = 4096;
const MAX_PLACEHOLDER_BYTES: usize = 255;
/// The most operands in the list after `IN`.
const MOST_IN_A_LIST: usize = 100;

/// Checks the update expression, the condition and the placeholders of one write.
pub(super) fn check(expressions: Expressions<'_>) -> Result<(), String> {
    let Expressions {
        update,
        condition,
        names,
        values,
    } = expressions;
    let mut lengths = update.into_iter().chain(condition).map(str::len);
    if let Some(bytes) = lengths.find(|bytes| *bytes > MAX_EXPRESSION_BYTES) {
        return Err(format!(
            "an expression has {bytes} bytes; DynamoDB takes 4,096, so shorten it"
        ));
    }
    let of_names = names.into_iter().flat_map(|names| names.keys());
    for placeholder in of_names.chain(values.into_iter().flat_map(Item::keys)) {
        if placeholder.len() > MAX_PLACEHOLDER_BYTES || !placeholder.bytes().all(is_of_word) {
            return Err(format!(
                "DynamoDB refuses the placeholder {placeholder:?}; use at most 255 ASCII letters, digits and `_`"
            ));
        }
    }
    if let Some((condition, values)) = condition.zip(values) {
        check_order(condition, values)?;
        if values.len() > 1 || condition.contains(',') {
            check_arguments(condition, values)?;
        }
    }
    match (update, values) {
        (Some(update), Some(values)) => check_operands(update, values),
        _ => Ok(()),
    }
}

/// Checks that `<`, `<=`, `>`, `>=` and `BETWEEN` get only numbers, strings or binary values.
fn check_order(condition: &str, values: &Item) -> Result<(), String> {
    let has_order = |value: &AttributeValue| value.is_n() || value.is_s() || value.is_b();
    if values.values().all(has_order) {
        return Ok(());
    }
    // `comparisons` also reports the `>` within `<>`, with an empty left operand. Skip it.
    let mut orders = comparisons(condition)
        .filter(|(left, _, sign)| !left.is_empty() && !matches!(*sign, "=" | "<>"));
    match orders.find(|(_, value, _)| values.get(*value).is_some_and(|value| !has_order(value))) {
        Some((_, value, sign)) => {
            let why = match values.get(value) {
                Some(AttributeValue::Null(_)) => ", and `None` is NULL",
                Some(AttributeValue::M(_)) => ", and a struct such as `SystemTime` is a map",
                _ => "",
            };
            Err(format!(
                "the value {value:?} has the wrong type: `{sign}` takes a number, a string or bytes{why}"
            ))
        }
        None => Ok(()),
    }
}

/// Checks that `BETWEEN`, `IN`, `begins_with` and `attribute_type` get values that DynamoDB
/// accepts. For example, the lower bound of `BETWEEN` has to come first.
fn check_arguments(condition: &str, values: &Item) -> Result<(), String> {
    const TYPES: [&str; 10] = ["S", "SS", "N", "NS", "B", "BS", "BOOL", "NULL", "L", "M"];
    let is_a_type = |value: &AttributeValue| {
        value
            .as_s()
            .is_ok_and(|name| TYPES.contains(&name.as_str()))
    };
    let mut after = tokens(condition);
    while let Some(word) = after.next() {
        let arguments = || after.clone().take_while(|token| *token != ")");
        let mut given = arguments().filter_map(|token| values.get(token));
        // An attribute may have the same name as a function, so only a `(` shows a call.
        let is_call = after.clone().next() == Some("(");
        let problem = match word {
            "begins_with" if is_call && given.any(|value| !value.is_s() && !value.is_b()) => {
                "takes a string or bytes"
            }
            "attribute_type"
                if is_call
                    && arguments()
                        .last()
                        .and_then(|last| values.get(last))
                        .is_some_and(|value| !is_a_type(value)) =>
            {
                "takes the name of a type, such as \"S\" or \"N\""
            }
            _ if word.eq_ignore_ascii_case("IN")
                && arguments().filter(|token| *token == ",").count() >= MOST_IN_A_LIST =>
            {
                "takes at most 100 values"
            }
            _ if word.eq_ignore_ascii_case("BETWEEN") => {
                let bound = |at| values.get(after.clone().nth(at)?);
                match bound(0).zip(bound(2)) {
                    Some((low, high))
                        if is_less(high, low) || discriminant(low) != discriminant(high) =>
                    {
                        "takes two bounds of one type, the lower one first"
                    }
                    _ => continue,
                }
            }
            _ => continue,
        };
        return Err(format!("`{word}` {problem}"));
    }
    Ok(())
}

/// Checks that each value in an update expression has a type that its operator or clause takes.
fn check_operands(update: &str, values: &Item) -> Result<(), String> {
    // Most updates have only numbers, which suit all operators but `DELETE` and `list_append`.
    if values.values().all(AttributeValue::is_n)
        && !update.contains('(')
        && !update.to_ascii_uppercase().contains("DELETE")
    {
        return Ok(());
    }
    let (mut clause, mut before) = ("", "");
    // For each open parenthesis, the token before it, which is the name of a function if it is a
    // call.
    let mut calls = Vec::new();
    let mut tokens = tokens(update).peekable();
    while let Some(token) = tokens.next() {
        if token == "(" {
            calls.push(before);
        } else if token == ")" {
            calls.pop();
        } else if before == "." || tokens.peek() == Some(&"=") {
            // After `.` or before `=`, a word names an attribute, even if it is spelled like `SET`
            // or `ADD`.
        } else if !token.starts_with(':') {
            let mut keywords = ["SET", "REMOVE", "ADD", "DELETE"].into_iter();
            clause = keywords
                .find(|keyword| token.eq_ignore_ascii_case(keyword))
                .unwrap_or(clause);
        } else if let Some(value) = values.get(token) {
            let operator = match (before, tokens.peek().copied()) {
                (sign @ ("+" | "-"), _) | (_, Some(sign @ ("+" | "-"))) => sign,
                _ => calls.last().copied().unwrap_or(clause),
            };
            if let Some(wanted) = wanted_instead(value, operator) {
                return Err(format!(
                    "the value {token:?} has the wrong type: `{operator}` takes {wanted}"
                ));
            }
        }
        before = token;
    }
    Ok(())
}

/// Returns `None` if `operator` accepts `value`. Otherwise it returns a description of what the
/// operator takes, for the error.
fn wanted_instead(value: &AttributeValue, operator: &str) -> Option<&'static str> {
    let is_set = value.is_ss() || value.is_ns() || value.is_bs();
    match operator {
        "ADD" if value.is_null() => Some("a number or a set, and `None` is NULL"),
        "ADD" if value.is_s() => Some(
            "a number or a set; wrap a decimal type, which serializes as a string, in `Number`, and give a \
             set with `Update::value_set`",
        ),
        "ADD" if !is_set && !value.is_n() => Some(
            "a number or a set; give a set with `Update::value_set`, or extend a list with `list_append`",
        ),
        "DELETE" if !is_set => Some("a set; give one with `Update::value_set`"),
        "+" | "-" if value.is_s() => {
            Some("numbers; wrap a decimal type, which serializes as a string, in `Number`")
        }
        "+" | "-" if !value.is_n() => Some("numbers"),
        "list_append" if !value.is_l() => Some("lists"),
        _ => None,
    }
}

/// Returns each comparison in a condition as its left operand, right operand and operator. A
/// comparison that begins with a value is flipped, so `:n < a` gives `("a", ":n", ">")`.
pub(super) fn comparisons(condition: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    const FLIPPED: [(&str, &str); 6] = [
        ("=", "="),
        ("<>", "<>"),
        ("<=", ">="),
        (">=", "<="),
        ("<", ">"),
        (">", "<"),
    ];
    condition
        .match_indices(['<', '>', '='])
        .filter_map(move |(at, _)| {
            let (left, rest) = condition.split_at_checked(at)?;
            let (sign, flipped) = FLIPPED
                .into_iter()
                .find(|(sign, _)| rest.starts_with(sign))?;
            let left = left.trim_end().rsplit(ends_operand).next()?;
            let right = rest
                .strip_prefix(sign)?
                .trim_start()
                .split(ends_operand)
                .next()?;
            Some(if left.starts_with(':') {
                (right, left, flipped)
            } else {
                (left, right, sign)
            })
        })
        .chain(bounds(condition))
}

/// Returns each `a BETWEEN :low AND :high` as the two comparisons `a >= :low` and `a <= :high`.
fn bounds(condition: &str) -> impl Iterator<Item = (&str, &str, &str)> {
    let words = condition
        .split(ends_operand)
        .filter(|word| !word.is_empty());
    let after = |count| words.clone().skip(count);
    let ranges = after(0).zip(after(1)).zip(after(2).zip(after(4)));
    ranges
        .filter(|((_, word), _)| word.eq_ignore_ascii_case("BETWEEN"))
        .flat_map(|((path, _), (low, high))| [(path, low, ">="), (path, high, "<=")])
}

fn ends_operand(c: char) -> bool {
    !matches!(c, '.' | '[' | ']') && !u8::try_from(c).is_ok_and(is_of_word)
}
