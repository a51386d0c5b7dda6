//! Checks the actions of an update expression.
//!
//! An action is one comma-separated part of a clause, such as `a = :a` in `SET`. Each action must
//! have the form that its clause requires. It must not change a key attribute, or an attribute that
//! another action changes, too.

use super::Update;
use super::expression::{AS_A_NAME, Clause};

/// Checks all actions of an update. The caller has already checked the tokens and parentheses of
/// each clause.
pub(super) fn check(update: &Update) -> Result<(), String> {
    let mut targets = Vec::new();
    for (clause, texts) in &update.clauses {
        for action in texts.iter().flat_map(|text| split(text, &[','])) {
            let action = action.trim();
            let path = segments(target(*clause, action)?, update);
            if let [PathSegment::Name(name), ..] = path.as_slice()
                && update.key.contains_key(*name)
            {
                return Err(format!(
                    "{action:?} changes the key attribute {name:?}, which DynamoDB refuses; leave it out"
                ));
            }
            targets.push((path, action));
        }
    }
    // After sorting, a path such as `a` comes directly before the paths inside it, such as `a.b`.
    // So it is enough to compare neighbors.
    targets.sort_unstable();
    for ((outer, one), (inner, other)) in targets.iter().zip(targets.iter().skip(1)) {
        if inner.starts_with(outer) {
            return Err(format!(
                "{one:?} and {other:?} change one attribute twice, which DynamoDB refuses; join them"
            ));
        }
        let first_difference = outer.iter().zip(inner).find(|(one, other)| one != other);
        if let Some((PathSegment::Name(_), PathSegment::Index(_))) = first_difference {
            return Err(format!(
                "{one:?} and {other:?} use one attribute as a map and as a list; correct one of them"
            ));
        }
    }
    Ok(())
}

/// Returns the path of the attribute that an action changes, or an error if the action does not
/// have the form that its clause requires.
fn target(clause: Clause, action: &str) -> Result<&str, String> {
    let (parts, form) = match clause {
        Clause::Set => (
            action
                .split_once('=')
                .filter(|(_, value)| split(value, &['+', '-']).count() <= 2),
            "`attribute = value`, with at most one `+` or `-` in the value",
        ),
        Clause::Remove => (Some((action, "")), "`attribute`"),
        Clause::Add | Clause::Delete => (
            action.split_once(':').filter(|(_, value)| is_word(value)),
            "`attribute :value`",
        ),
    };
    let path = parts.map(|(path, _)| path);
    path.filter(|path| path.split(['.', '[']).all(is_word))
        .ok_or_else(|| format!("{action:?} does not have the form {form}; {AS_A_NAME}"))
}

/// Returns whether the text is a single segment of a path: a name, a placeholder such as `#n`, or
/// the rest of an index after its `[`, such as `0]`.
fn is_word(text: &str) -> bool {
    let word = text.trim().trim_start_matches('#').trim_end_matches(']');
    !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || c == '_')
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum PathSegment<'a> {
    Name(&'a str),
    Index(&'a str),
}

/// Splits a path such as `#a.b[0]` into its segments, and resolves the placeholders for names.
fn segments<'a>(path: &'a str, update: &'a Update) -> Vec<PathSegment<'a>> {
    let segment = |part: &'a str| match part.strip_suffix(']') {
        Some(index) => PathSegment::Index(index),
        None => PathSegment::Name(update.names.get(part).map_or(part, String::as_str)),
    };
    path.split(['.', '[']).map(str::trim).map(segment).collect()
}

/// Splits at these characters, but not inside parentheses.
fn split<'a>(text: &'a str, at: &'static [char]) -> impl Iterator<Item = &'a str> {
    let mut depth = 0_isize;
    text.split(move |c| {
        depth += isize::from(c == '(') - isize::from(c == ')');
        depth == 0 && at.contains(&c)
    })
}
