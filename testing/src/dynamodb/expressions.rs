//! Checks DynamoDB's [limits] and [rules] for expressions that the embedded emulator does not
//! enforce.
//!
//! The emulator checks items, keys and syntax itself. This module reads the trees of the library's
//! parser, and leaves an expression that can't be parsed to the emulator.
//!
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html
//! [rules]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html

use std::collections::HashMap;
use std::mem::discriminant;

use aws_sdk_dynamodb::types::{AttributeValue, Update};
use lambda_idempotency::internal::check_write;
use lambda_idempotency::internal::expression::{
    Action, Keyword, Language, Lexer, Operand, Operation, Predicate, Segment, SyntaxError,
    TokenKind, parse_condition, parse_update,
};
use serde::Deserialize as _;
use serde_dynamo::Item;
use serde_json::Value;

use super::rejection::{ExpressionError, Kind, Rejection};

const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";

const MAX_OPERATORS: usize = 300;
const MAX_IN_OPERANDS: usize = 100;

const TYPES: [&str; 10] = ["S", "SS", "N", "NS", "B", "BS", "BOOL", "NULL", "L", "M"];

type Values = HashMap<String, AttributeValue>;

/// Checks the expressions of a request, or of one action of a transaction.
pub(super) fn check(action: &Value) -> Result<(), Rejection<'_>> {
    if Kind::ALL.iter().all(|kind| action[kind.member()].is_null()) {
        return Ok(());
    }
    for member in [NAMES, VALUES] {
        if action[member].as_object().is_some_and(|map| map.is_empty()) {
            return Err(Rejection::EmptyMap(member));
        }
    }
    let values = Item::deserialize(&action[VALUES])
        .map(Values::from)
        .unwrap_or_default();
    for kind in Kind::ALL {
        let Some(text) = action[kind.member()].as_str() else {
            continue;
        };
        let checked = check_tokens(text, kind).and_then(|()| match kind {
            Kind::Update => check_update(text, action),
            Kind::Condition | Kind::Filter | Kind::KeyCondition => check_condition(text, &values),
            Kind::Projection => Ok(()),
        });
        checked.map_err(|error| Rejection::Invalid(kind, error))?;
        if kind == Kind::KeyCondition && has_empty_value(text, action) {
            return Err(Rejection::EmptyKey);
        }
    }
    check_as_the_library_does(action, values)
}

/// Returns the value of `SET name = :value`, if the action has such an update.
pub(super) fn assigned<'a>(action: &'a Value, name: &str) -> Option<&'a Value> {
    let updates = parse_update(action[Kind::Update.member()].as_str()?).ok()?;
    updates.iter().find_map(|update| match update.operation {
        Operation::Set(Operand::Value(value)) if top_level_target(update, action) == Some(name) => {
            action[VALUES].get(value)
        }
        _ => None,
    })
}

/// Returns the name of the attribute that `update` changes, unless it changes only a part of one.
fn top_level_target<'a>(update: &Action<'a>, action: &'a Value) -> Option<&'a str> {
    match update.target.segments[..] {
        [Segment::Name(name)] => Some(action[NAMES][name].as_str().unwrap_or(name)),
        _ => None,
    }
}

/// Checks the placeholders, values and operands of an update as `Transaction::validate` does. They
/// are wrapped in a write with a dummy table and key, so that only they can be at fault.
fn check_as_the_library_does(action: &Value, values: Values) -> Result<(), Rejection<'_>> {
    let update = Update::builder()
        .table_name("any")
        .key("any", AttributeValue::N("0".to_owned()))
        .update_expression(action[Kind::Update.member()].as_str().unwrap_or_default())
        .set_expression_attribute_names(HashMap::deserialize(&action[NAMES]).ok())
        .set_expression_attribute_values(Some(values));
    let update = update.build().map_err(Rejection::parameter)?;
    check_write(&update.into()).map_err(Rejection::parameter)
}

/// Counts the operators and functions, and rejects a name that begins with an underscore. A name
/// such as `_version` needs a placeholder.
fn check_tokens(text: &str, kind: Kind) -> Result<(), ExpressionError<'_>> {
    let language = match kind {
        Kind::Update => Language::Update,
        _ => Language::Condition,
    };
    let mut operators = 0;
    for token in Lexer::new(text, language) {
        let is_operator = match token.kind {
            TokenKind::Name if token.text.starts_with('_') => {
                return Err(ExpressionError::Underscore(token.text));
            }
            TokenKind::Function | TokenKind::Sign(_) => true,
            TokenKind::Comparator(_) => language == Language::Condition,
            // `BETWEEN` is counted by its `AND`.
            TokenKind::Keyword(keyword) => keyword != Keyword::Between,
            _ => false,
        };
        operators += usize::from(is_operator);
    }
    if operators > MAX_OPERATORS {
        return Err(ExpressionError::TooManyOperators(operators));
    }
    Ok(())
}

fn has_empty_value(condition: &str, action: &Value) -> bool {
    let mut values =
        Lexer::new(condition, Language::Condition).map(|token| &action[VALUES][token.text]);
    values.any(|value| value["S"] == "" || value["B"] == "")
}

/// Leaves a syntax error to the emulator, except for the name of a function. The emulator takes
/// that name in capitals, too.
fn check_syntax_error(error: SyntaxError<'_>) -> Result<(), ExpressionError<'_>> {
    match error {
        SyntaxError::UnknownFunction(name, _) => Err(ExpressionError::FunctionName(name)),
        _ => Ok(()),
    }
}

fn check_update<'a>(text: &'a str, action: &'a Value) -> Result<(), ExpressionError<'a>> {
    // Check here that each placeholder is defined. In a transaction, the emulator skips that check
    // after a failed condition.
    for token in Lexer::new(text, Language::Update) {
        match token.kind {
            TokenKind::NamePlaceholder if action[NAMES][token.text].is_null() => {
                return Err(ExpressionError::UndefinedName(token.text));
            }
            TokenKind::ValuePlaceholder if action[VALUES][token.text].is_null() => {
                return Err(ExpressionError::UndefinedValue(token.text));
            }
            _ => {}
        }
    }
    let updates = match parse_update(text) {
        Ok(updates) => updates,
        Err(error) => return check_syntax_error(error),
    };
    for update in &updates {
        if let Some(name) = top_level_target(update, action)
            && !action["Key"][name].is_null()
        {
            return Err(ExpressionError::ChangesKey(name));
        }
    }
    Ok(())
}

fn check_condition<'a>(text: &'a str, values: &Values) -> Result<(), ExpressionError<'a>> {
    let condition = match parse_condition(text) {
        Ok(condition) => condition.root,
        Err(error) => return check_syntax_error(error),
    };
    let mut predicates = condition.predicates();
    predicates.try_for_each(|predicate| check_predicate(predicate, values))
}

fn check_predicate(
    predicate: &Predicate<'_>,
    values: &Values,
) -> Result<(), ExpressionError<'static>> {
    let takes = |operator, operands: &[&Operand<'_>], fits: fn(&AttributeValue) -> bool| {
        let mut given = operands
            .iter()
            .filter_map(|operand| operand.value_in(values));
        if given.all(fits) {
            Ok(())
        } else {
            Err(ExpressionError::OperandType(operator))
        }
    };
    let has_order = |value: &AttributeValue| value.is_s() || value.is_n() || value.is_b();
    match predicate {
        Predicate::Compare(one @ Operand::Path(_), comparator, other) if one == other => {
            Err(ExpressionError::NotDistinct(comparator.as_str()))
        }
        Predicate::Contains(one, other) if one == other => {
            Err(ExpressionError::NotDistinct("contains"))
        }
        Predicate::Compare(one, comparator, other) if comparator.is_ordering() => {
            takes(comparator.as_str(), &[one, other], has_order)
        }
        Predicate::BeginsWith(whole, prefix) => takes("begins_with", &[whole, prefix], |value| {
            value.is_s() || value.is_b()
        }),
        Predicate::AttributeType(_, name) => takes(
            "attribute_type",
            &[name],
            |value| matches!(value, AttributeValue::S(name) if TYPES.contains(&name.as_str())),
        ),
        Predicate::Between { low, high, .. } => {
            takes("BETWEEN", &[low, high], has_order)?;
            match (low.value_in(values), high.value_in(values)) {
                (Some(low), Some(high)) => check_bounds(low, high),
                _ => Ok(()),
            }
        }
        Predicate::In(_, list) if list.len() > MAX_IN_OPERANDS => {
            Err(ExpressionError::TooManyOperands(list.len()))
        }
        _ => Ok(()),
    }
}

fn check_bounds(
    lower: &AttributeValue,
    upper: &AttributeValue,
) -> Result<(), ExpressionError<'static>> {
    use AttributeValue::{B, N, S};
    if discriminant(lower) != discriminant(upper) {
        return Err(ExpressionError::BoundsOfTwoTypes);
    }
    let are_reversed = match (lower, upper) {
        (S(lower), S(upper)) => lower > upper,
        (B(lower), B(upper)) => lower.as_ref() > upper.as_ref(),
        // Rounding can make two numbers equal, but does not reverse them.
        (N(lower), N(upper)) => lower.parse::<f64>().ok() > upper.parse().ok(),
        _ => false,
    };
    if are_reversed {
        return Err(ExpressionError::BoundsReversed);
    }
    Ok(())
}
