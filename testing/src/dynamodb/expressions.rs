//! Checks DynamoDB's [limits] and [rules] for expressions that the embedded emulator does not
//! enforce.
//!
//! The emulator checks items, keys and syntax itself. If in doubt, this module accepts an
//! expression. Its errors use DynamoDB's wording, because the library hides any other text from a
//! store as possible user data.
//!
//! [limits]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Constraints.html
//! [rules]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html

use std::collections::HashMap;
use std::mem::discriminant;

use aws_sdk_dynamodb::types::{AttributeValue, Update};
use aws_smithy_types::{Blob, base64};
use lambda_idempotency::Transaction;
use serde_json::Value;

const UPDATE: &str = "UpdateExpression";
const KEY_CONDITION: &str = "KeyConditionExpression";
const KINDS: [&str; 5] = [
    UPDATE,
    "ConditionExpression",
    "FilterExpression",
    "ProjectionExpression",
    KEY_CONDITION,
];
const NAMES: &str = "ExpressionAttributeNames";
const VALUES: &str = "ExpressionAttributeValues";

/// DynamoDB's error for an empty key in a query, as reported in getmoto/moto#7062.
const EMPTY_KEY: &str = "One or more parameter values are not valid. The AttributeValue for a key attribute cannot \
    contain an empty string value.";

const MAX_OPERATORS: usize = 300;
const MAX_OPERANDS_OF_IN: usize = 100;

const CLAUSES: [&str; 4] = ["SET", "REMOVE", "ADD", "DELETE"];
const ORDERINGS: [&str; 4] = ["<", "<=", ">", ">="];
const TYPES: [&str; 10] = ["S", "SS", "N", "NS", "B", "BS", "BOOL", "NULL", "L", "M"];
const FUNCTIONS: [&str; 8] = [
    "attribute_exists",
    "attribute_not_exists",
    "attribute_type",
    "begins_with",
    "contains",
    "if_not_exists",
    "list_append",
    "size",
];

type Values = HashMap<String, AttributeValue>;

/// Checks the expressions of a request, or of one action of a transaction.
pub(super) fn check(action: &Value) -> Result<(), String> {
    if KINDS.iter().all(|kind| action[kind].is_null()) {
        return Ok(());
    }
    for member in [NAMES, VALUES] {
        if action[member].as_object().is_some_and(|map| map.is_empty()) {
            return Err(format!("{member} must not be empty"));
        }
    }
    let values = map_of(&action[VALUES], attribute).unwrap_or_default();
    for kind in KINDS {
        let Some(text) = action[kind].as_str() else {
            continue;
        };
        let tokens = tokens(text);
        let checked = check_names(&tokens)
            .and(check_operators(&tokens, kind))
            .and_then(|()| match kind {
                UPDATE => check_update(&tokens, action),
                _ => check_distinct(&tokens).and_then(|()| {
                    (0..tokens.len()).try_for_each(|at| check_comparison(&tokens[at..], &values))
                }),
            });
        checked.map_err(|fault| format!("Invalid {kind}: {fault}"))?;
        let is_empty = |token: &&str| ["S", "B"].iter().any(|of| action[VALUES][token][of] == "");
        if kind == KEY_CONDITION && tokens.iter().any(is_empty) {
            return Err(EMPTY_KEY.to_owned());
        }
    }
    check_as_the_library_does(action, values)
}

/// Returns the value of `SET name = :value`, if the action has such an update.
pub(super) fn assigned<'a>(action: &'a Value, name: &str) -> Option<&'a Value> {
    let tokens = tokens(action[UPDATE].as_str()?);
    tokens.windows(3).find_map(|tokens| match *tokens {
        [path, "=", value] if action[NAMES][path].as_str().unwrap_or(path) == name => {
            action[VALUES].get(value)
        }
        _ => None,
    })
}

/// Checks the placeholders, values and operands of an update with `Transaction::validate`. They are
/// wrapped in a write with a dummy table and key, so that only they can be at fault.
fn check_as_the_library_does(action: &Value, values: Values) -> Result<(), String> {
    let update = Update::builder()
        .table_name("any")
        .key("any", AttributeValue::N("0".to_owned()))
        .update_expression(action[UPDATE].as_str().unwrap_or_default())
        .set_expression_attribute_names(map_of(&action[NAMES], text))
        .set_expression_attribute_values(Some(values));
    let update = update.build().map_err(|error| error.to_string())?;
    Transaction::new()
        .write(update)
        .validate()
        .map_err(|error| {
            let error = error.to_string();
            let fault = error
                .split_once("): ")
                .map_or(error.as_str(), |(_write, fault)| fault);
            format!("One or more parameter values were invalid: {fault}")
        })
}

/// Refuses a name that begins with an underscore, as in `_version`. It needs a placeholder.
fn check_names(tokens: &[&str]) -> Result<(), String> {
    let mut parts = tokens.iter().flat_map(|token| token.split('.'));
    match parts.find(|part| part.starts_with('_')) {
        Some(part) => Err(format!("Syntax error; token: \"_\", near: \"{part}\"")),
        None => Ok(()),
    }
}

fn check_operators(tokens: &[&str], kind: &str) -> Result<(), String> {
    let mut count = 0;
    for (token, next) in tokens.iter().zip(tokens.iter().skip(1)) {
        let is_call = *next == "(" && is_one_of(token, &FUNCTIONS);
        if is_call && !FUNCTIONS.contains(token) {
            return Err(format!("Invalid function name; function: {token}"));
        }
        let is_operator = match kind {
            UPDATE => matches!(*token, "+" | "-"),
            // `BETWEEN` is counted by its `AND`.
            _ => is_comparator(token) || is_one_of(token, &["AND", "OR", "NOT", "IN"]),
        };
        count += usize::from(is_call || is_operator);
    }
    if count > MAX_OPERATORS {
        return Err(format!(
            "The expression contains too many operators; operator count: {count}"
        ));
    }
    Ok(())
}

fn check_update(tokens: &[&str], action: &Value) -> Result<(), String> {
    let mut depth = 0;
    for (&before, &token) in tokens.iter().zip(tokens.iter().skip(1)) {
        // Check here that each placeholder is defined. In a transaction, the emulator skips that
        // check after a failed condition.
        for part in token
            .split(['.', '['])
            .filter(|part| part.starts_with(['#', ':']))
        {
            if action[NAMES][part].is_null() && action[VALUES][part].is_null() {
                let what = if part.starts_with('#') {
                    "name"
                } else {
                    "value"
                };
                return Err(format!(
                    "An expression attribute {what} used in expression is not defined; attribute {what}: {part}"
                ));
            }
        }
        depth += i32::from(before == "(") - i32::from(before == ")");
        let is_target = depth == 0 && (before == "," || is_one_of(before, &CLAUSES));
        let name = action[NAMES][token].as_str().unwrap_or(token);
        if is_target && !action["Key"][name].is_null() {
            return Err(format!(
                "Cannot update attribute {name}. This attribute is part of the key"
            ));
        }
    }
    Ok(())
}

/// Checks that no attribute is compared with itself.
fn check_distinct(tokens: &[&str]) -> Result<(), String> {
    let is_joint = |token: &&str| is_one_of(token, &["AND", "OR", "NOT", "(", ")"]);
    tokens.split(is_joint).try_for_each(|part| {
        let (one, rest) = part.split_at(part.len() / 2);
        match rest {
            [operator, other @ ..]
                if is_comparator(operator)
                    && one == other
                    && one.first().is_some_and(|first| !first.starts_with(':')) =>
            {
                Err(not_distinct(operator))
            }
            _ => Ok(()),
        }
    })
}

fn not_distinct(operator: &str) -> String {
    format!("The first operand must be distinct from the remaining operands; operator: {operator}")
}

/// Checks the comparison or function that these tokens begin with, if any.
fn check_comparison(tokens: &[&str], values: &Values) -> Result<(), String> {
    let takes = |operator: &str, operands: [&str; 2], fits: fn(&AttributeValue) -> bool| {
        if operands
            .iter()
            .filter_map(|operand| values.get(*operand))
            .all(fits)
        {
            return Ok(());
        }
        Err(format!(
            "Incorrect operand type for operator or function; operator or function: {operator}"
        ))
    };
    let has_order = |value: &AttributeValue| value.is_s() || value.is_n() || value.is_b();
    match *tokens {
        [operator @ "contains", "(", one, ",", other, ")", ..] if one == other => {
            Err(not_distinct(operator))
        }
        [operator @ "begins_with", "(", one, ",", other, ..] => {
            takes(operator, [one, other], |value| value.is_s() || value.is_b())
        }
        [operator @ "attribute_type", "(", _, ",", name, ..] => {
            takes(operator, [name; 2], |value| {
                value
                    .as_s()
                    .is_ok_and(|name| TYPES.contains(&name.as_str()))
            })
        }
        [one, operator, other, ..] if ORDERINGS.contains(&operator) => {
            takes(operator, [one, other], has_order)
        }
        [operator, lower, _, upper, ..] if operator.eq_ignore_ascii_case("BETWEEN") => {
            takes(operator, [lower, upper], has_order)?;
            let bounds = values.get(lower).zip(values.get(upper));
            bounds.map_or(Ok(()), |(lower, upper)| check_bounds(lower, upper))
        }
        [operator, "(", ref rest @ ..] if operator.eq_ignore_ascii_case("IN") => {
            let list = rest.iter().take_while(|token| **token != ")");
            match list.filter(|token| **token == ",").count() + 1 {
                ..=MAX_OPERANDS_OF_IN => Ok(()),
                count => Err(format!(
                    "The IN operator is provided with too many operands; number of operands: {count}"
                )),
            }
        }
        _ => Ok(()),
    }
}

fn check_bounds(lower: &AttributeValue, upper: &AttributeValue) -> Result<(), String> {
    use AttributeValue::{B, N, S};
    if discriminant(lower) != discriminant(upper) {
        return Err(
            "The BETWEEN operator requires same data type for lower and upper bounds".to_owned(),
        );
    }
    let are_reversed = match (lower, upper) {
        (S(lower), S(upper)) => lower > upper,
        (B(lower), B(upper)) => lower.as_ref() > upper.as_ref(),
        // Rounding can make two numbers equal, but does not reverse them.
        (N(lower), N(upper)) => lower.parse::<f64>().ok() > upper.parse().ok(),
        _ => false,
    };
    if are_reversed {
        return Err(
            "The BETWEEN operator requires upper bound to be greater than or equal to lower bound"
                .to_owned(),
        );
    }
    Ok(())
}

fn is_comparator(token: &str) -> bool {
    token.starts_with(['<', '=', '>'])
}

fn is_one_of(token: &str, words: &[&str]) -> bool {
    words.iter().any(|word| word.eq_ignore_ascii_case(token))
}

/// Splits an expression into whole paths, words, comparators and single characters.
fn tokens(text: &str) -> Vec<&str> {
    let of_path = |byte: &u8| {
        byte.is_ascii_alphanumeric()
            || matches!(byte, b'_' | b'#' | b':' | b'.' | b'[' | b']' | 128..)
    };
    let belong_together = |one: &u8, next: &u8| {
        (of_path(one) && of_path(next) && *next != b':')
            || matches!((one, next), (b'<' | b'>', b'=' | b'>'))
    };
    let tokens = text.as_bytes().chunk_by(belong_together);
    tokens
        .filter(|token| !token.trim_ascii().is_empty())
        .filter_map(|token| str::from_utf8(token).ok())
        .collect()
}

/// Reads a value in the JSON of DynamoDB's API.
fn attribute(json: &Value) -> Option<AttributeValue> {
    let blob = |json: &Value| base64::decode(json.as_str()?).ok().map(Blob::new);
    let (kind, json) = json.as_object()?.iter().next()?;
    Some(match kind.as_str() {
        "S" => AttributeValue::S(text(json)?),
        "N" => AttributeValue::N(text(json)?),
        "B" => AttributeValue::B(blob(json)?),
        "SS" => AttributeValue::Ss(list_of(json, text)?),
        "NS" => AttributeValue::Ns(list_of(json, text)?),
        "BS" => AttributeValue::Bs(list_of(json, blob)?),
        "L" => AttributeValue::L(list_of(json, attribute)?),
        "M" => AttributeValue::M(map_of(json, attribute)?),
        "BOOL" => AttributeValue::Bool(json.as_bool()?),
        "NULL" => AttributeValue::Null(json.as_bool()?),
        _ => return None,
    })
}

fn text(json: &Value) -> Option<String> {
    json.as_str().map(str::to_owned)
}

fn list_of<T>(json: &Value, read: fn(&Value) -> Option<T>) -> Option<Vec<T>> {
    json.as_array()?.iter().map(read).collect()
}

fn map_of<T>(json: &Value, read: fn(&Value) -> Option<T>) -> Option<HashMap<String, T>> {
    let members = json.as_object()?.iter();
    members
        .map(|(name, json)| Some((name.clone(), read(json)?)))
        .collect()
}
