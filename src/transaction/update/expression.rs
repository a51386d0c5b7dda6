//! Turns the clauses and conditions of an `Update` into DynamoDB expressions.
//!
//! Each attribute name is replaced with a placeholder, so that reserved words such as `status`
//! work. A scanner tells names from keywords, functions and placeholders. It also rejects unknown
//! characters, and operators that lack an operand. `grammar` and `actions` check the structure.

use super::grammar::{self, OF_CLAUSES};
use super::placeholders::Placeholders;
use crate::transaction::tokens::all_of;

/// The functions that DynamoDB allows in a condition.
const OF_CONDITIONS: [&str; 6] = [
    "attribute_exists",
    "attribute_not_exists",
    "attribute_type",
    "begins_with",
    "contains",
    "size",
];

/// The operators of a condition that are words.
const OPERATORS: [&str; 5] = ["AND", "OR", "NOT", "BETWEEN", "IN"];

/// The advice that an error adds if the rejected text may be an unusual attribute name, such as
/// `order-id`.
pub(super) const AS_A_NAME: &str = "for a name that begins with a digit or has characters other than \
     letters, digits and `_`, write a placeholder such as `#n`, and add `.name(\"#n\", \"…\")`";

/// One of the four clauses of a DynamoDB update expression, named after its keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clause {
    Set,
    Remove,
    Add,
    Delete,
}

impl Clause {
    pub(super) const ALL: [Self; 4] = [Self::Set, Self::Remove, Self::Add, Self::Delete];

    fn keyword(self) -> &'static str {
        match self {
            Self::Set => "SET",
            Self::Remove => "REMOVE",
            Self::Add => "ADD",
            Self::Delete => "DELETE",
        }
    }

    /// Builds this clause, such as `SET #a = :a, #b = :b`. `texts` has the argument of each call to
    /// the clause's method, such as `Update::set`.
    pub(super) fn of(self, texts: &[String], names: &mut Placeholders) -> Result<String, String> {
        let keyword = self.keyword();
        let mut parts = Vec::with_capacity(texts.len());
        for text in texts {
            let words = text.split_ascii_whitespace();
            let mut words = words.take(2);
            if let (Some(first), Some(second)) = (words.next(), words.next())
                && first.eq_ignore_ascii_case(keyword)
                && second.starts_with(is_start_of_operand)
            {
                return Err(format!(
                    "{text:?} begins with {first:?}, which the method adds itself; leave it out"
                ));
            }
            parts.push(rewritten(text, &[], names)?);
        }
        Ok(format!("{keyword} {}", parts.join(", ")))
    }
}

/// Replaces the names in each condition with placeholders, checks its grammar, and joins the
/// conditions with `AND`.
pub(super) fn condition(conditions: &[String], names: &mut Placeholders) -> Result<String, String> {
    let mut parts = Vec::with_capacity(conditions.len());
    for condition in conditions {
        let part = rewritten(condition, &OPERATORS, names)?;
        grammar::check(&part).map_err(|what| format!("{condition:?} {what}"))?;
        parts.push(part);
    }
    Ok(all_of(&parts))
}

/// Returns `text` with each attribute name replaced by a placeholder. `operators` is `OPERATORS`
/// for a condition, and empty for a clause of the update expression.
fn rewritten(text: &str, operators: &[&str], names: &mut Placeholders) -> Result<String, String> {
    let wrong = |what: &str| Err(format!("{text:?} {what}"));
    let mut written = String::with_capacity(text.len() + 16);
    let misplaced = |what: &str| {
        let hint = if operators.is_empty() {
            ""
        } else {
            "; if an attribute has the name of an operator, write a placeholder such as `#in`, \
             and add `.name(\"#in\", \"in\")`"
        };
        Err(format!(
            "{text:?} has {what:?} where an attribute or a value is expected{hint}"
        ))
    };
    let functions: &[&str] = if operators.is_empty() {
        &OF_CLAUSES
    } else {
        &OF_CONDITIONS
    };
    let mut depth = 0_usize;
    // Whether the text so far ends with an attribute, a value or a condition.
    let mut has_operand = false;
    let mut rest = text.trim();
    if rest.is_empty() {
        return wrong("is empty");
    }
    while let Some(first) = rest.chars().next() {
        let word = word_of(rest, first);
        let after = rest.get(word.len()..).unwrap_or_default();
        let is_in_path = written.trim_end().ends_with('.');
        if has_operand
            && !is_in_path
            && (first == '#' || is_start_of_word(first))
            && !operators
                .iter()
                .any(|operator| word.eq_ignore_ascii_case(operator))
        {
            let advice = match word.to_ascii_uppercase().as_str() {
                "SET" | "REMOVE" | "ADD" | "DELETE" => {
                    "give each clause to its own method, such as `.remove(…)`"
                }
                _ => AS_A_NAME,
            };
            return wrong(&format!(
                "has no operator or comma before {word:?}; {advice}"
            ));
        }
        match first {
            ':' | '#' if word.len() == 1 => {
                return wrong("has a `:` or `#` without a name after it; write `:n` or `#n`");
            }
            ':' if is_in_path => {
                return wrong(
                    "has a value in a path; write a placeholder such as `#n`, and add `.name(\"#n\", \"…\")`",
                );
            }
            ':' => {
                names.use_value(word);
                written.push_str(word);
                has_operand = true;
            }
            '#' => {
                names.use_own_name(word);
                written.push_str(word);
                has_operand = true;
            }
            '(' => {
                depth += 1;
                written.push(first);
                has_operand = false;
            }
            ')' => {
                let Some(less) = depth.checked_sub(1) else {
                    return wrong("closes a parenthesis that it does not open; remove it");
                };
                depth = less;
                if !has_operand {
                    return misplaced(")");
                }
                written.push(first);
            }
            '[' => {
                let Some(index) = index_of(rest) else {
                    return wrong(
                        "has a `[` without a number and a `]` after it; write an index such as `[0]`",
                    );
                };
                written.push_str(index);
                rest = rest.get(index.len()..).unwrap_or_default();
                continue;
            }
            '=' if after.starts_with('=') => return wrong("has `==` in it; write `=`"),
            '=' | '<' | '>' | ',' => {
                let is_second = matches!(first, '=' | '>') && written.ends_with(['<', '>']);
                if !has_operand && !is_second {
                    return misplaced(word);
                }
                written.push(first);
                has_operand = false;
            }
            '+' | '-' if !operators.is_empty() => {
                return wrong(&format!(
                    "has a {first:?} in it, and a condition can't calculate; {AS_A_NAME}"
                ));
            }
            '+' | '-' if !has_operand => return misplaced(word),
            '+' | '-' => {
                written.push(first);
                has_operand = false;
            }
            '!' | '&' | '|' if !operators.is_empty() => {
                return wrong(&format!(
                    "has a {first:?} in it; DynamoDB writes `<>`, `NOT`, `AND` and `OR`; {AS_A_NAME}"
                ));
            }
            '.' => written.push(first),
            _ if first.is_ascii_whitespace() => written.push(' '),
            _ if first.is_numeric() && is_in_path => {
                return wrong(&format!("has a number in a path; {AS_A_NAME}"));
            }
            _ if first.is_numeric() => {
                return wrong(&format!(
                    "has a number in it; for a value, write a placeholder such as `:n`, and add \
                     `.value(\":n\", …)`; {AS_A_NAME}"
                ));
            }
            _ if is_start_of_word(first) => {
                let operator = operators
                    .iter()
                    .find(|operator| !is_in_path && word.eq_ignore_ascii_case(operator));
                let is_called = after.trim_ascii_start().starts_with('(');
                if let Some(operator) = operator {
                    // `NOT` stands before its operand, all others after one.
                    if has_operand && *operator == "NOT" {
                        return wrong(
                            "has `NOT` after an operand; put it first, as in `NOT (a IN (:one, :other))`",
                        );
                    }
                    if has_operand == (*operator == "NOT") {
                        return misplaced(word);
                    }
                    has_operand = false;
                    written.push_str(operator);
                } else if is_called && functions.contains(&word) {
                    written.push_str(word);
                } else if is_called {
                    return Err(format!(
                        "{text:?} calls {word:?}, which is not a function of DynamoDB in this place; use one of {}",
                        functions.join(", ")
                    ));
                } else if is_constant(word) && is_a_value(&written, after, depth > 0) {
                    return wrong(&format!(
                        "has {word:?}, which would name an attribute; for the value, write a placeholder such as \
                         `:v`, and add `.value(\":v\", …)`; for an attribute, write one such as `#n`"
                    ));
                } else {
                    names.has_doubtful_name |=
                        resembles_value(word) && is_a_value(&written, after, depth > 0);
                    written.push_str(&names.of_name(word));
                    has_operand = true;
                }
            }
            _ => {
                return Err(format!(
                    "{text:?} has a {first:?} in it; write values as placeholders such as `:n`, and \
                     attribute names with characters other than letters, digits and `_` as placeholders \
                     such as `#n`"
                ));
            }
        }
        rest = after;
    }
    match depth {
        0 if !has_operand => wrong("ends where an attribute or a value is expected"),
        0 => Ok(written),
        _ => wrong("opens a parenthesis that it does not close; close it"),
    }
}

/// Returns the token that `rest` begins with: a whole name, keyword or placeholder, or else a
/// single character. `first` is the first character of `rest`.
fn word_of(rest: &str, first: char) -> &str {
    let head = first.len_utf8();
    let length = if is_start_of_word(first) || matches!(first, ':' | '#') {
        let tail = rest.get(head..).unwrap_or_default();
        head + tail
            .find(|c: char| !(c.is_alphanumeric() || c == '_'))
            .unwrap_or(tail.len())
    } else {
        head
    };
    rest.get(..length).unwrap_or(rest)
}

/// Returns the index that `rest` begins with, such as `[0]`.
fn index_of(rest: &str) -> Option<&str> {
    let end = rest.find(']')?;
    let digits = rest.get(1..end)?;
    let is_index = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_index.then(|| rest.get(..=end))?
}

/// Returns whether the word is `true`, `false` or `null`. These are values in other languages, but
/// DynamoDB would read them as attribute names.
fn is_constant(word: &str) -> bool {
    ["true", "false", "null"]
        .iter()
        .any(|constant| word.eq_ignore_ascii_case(constant))
}

/// Returns whether a word looks like a value, such as `PAID` or `None`. It could still be the name
/// of an attribute, so this leads only to a warning.
fn resembles_value(word: &str) -> bool {
    // Names such as `PK`, `GSI_SK` and `GSISK` are common for key attributes.
    let index = word.strip_suffix("PK").or(word.strip_suffix("SK"));
    let is_key = index.is_some_and(|of| of.is_empty() || of.ends_with('_') || of.ends_with("SI"));
    matches!(word, "None" | "nil" | "undefined")
        || (!is_key && word.chars().all(|c| c.is_uppercase() || c == '_'))
}

/// Returns whether a word stands where a value is usually written, given the text `before` and
/// `after` it. That is after `=`, `<` or `>`, in the list of `IN`, or as a later argument of a
/// function.
///
/// A comma outside of parentheses does not count. It separates actions, as in
/// `remove("held_by, TTL")`, and each action begins with an attribute.
fn is_a_value(before: &str, after: &str, is_in_parentheses: bool) -> bool {
    let (before, after) = (before.trim_end(), after.trim_start());
    let is_listed = before
        .strip_suffix('(')
        .is_some_and(|before| before.trim_end().ends_with("IN"));
    (is_listed || before.ends_with(['=', '<', '>']) || (is_in_parentheses && before.ends_with(',')))
        && !after.starts_with(['=', '.', '['])
}

fn is_start_of_word(c: char) -> bool {
    c.is_alphabetic() || c == '_'
}

fn is_start_of_operand(c: char) -> bool {
    is_start_of_word(c) || c == '#'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(given: &[(&str, &str)]) -> Placeholders {
        let given = given.iter();
        let given = given.map(|(one, other)| ((*one).to_owned(), (*other).to_owned()));
        Placeholders::new(&given.collect())
    }

    fn condition_of(conditions: &[&str]) -> Result<String, String> {
        let conditions: Vec<String> = conditions.iter().map(|text| (*text).to_owned()).collect();
        condition(&conditions, &mut names(&[]))
    }

    #[test]
    fn names_become_placeholders_and_keywords_stay() {
        let mut made = names(&[("#id", "the-id")]);
        let clause = Clause::Set.of(
            &[
                "status = if_not_exists( status , :s )".into(),
                "a.size[10].in=#id + :n".into(),
            ],
            &mut made,
        );
        assert_eq!(
            clause.unwrap(),
            "SET #status = if_not_exists( #status , :s ), #a.#size[10].#in=#id + :n"
        );
        assert_eq!(made.values().iter().collect::<Vec<_>>(), [":n", ":s"]);
        assert_eq!(made.into_names()["#id"], "the-id");
        assert_eq!(
            condition_of(&[
                "not contains(tags, :a) and size (data) between :a AND :b or n IN (:a)"
            ]),
            Ok(
                "NOT contains(#tags, :a) AND size (#data) BETWEEN :a AND :b OR #n IN (:a)"
                    .to_owned()
            )
        );
    }

    #[test]
    fn a_placeholder_of_the_user_s_is_not_taken_for_another_name() {
        let mut made = names(&[("#status", "other")]);
        let clause = Clause::Remove.of(&["status, #status, größe, grsse".into()], &mut made);
        assert_eq!(clause.unwrap(), "REMOVE #status_, #status, #gre, #grsse");
        let names = made.into_names();
        assert_eq!(names["#status"], "other");
        assert_eq!(names["#status_"], "status");
        assert_eq!(names["#gre"], "größe");
    }

    #[test]
    fn conditions_are_joined_with_parentheses_where_they_are_needed_only() {
        let joined = |conditions: &[&str]| condition_of(conditions).unwrap();
        assert_eq!(joined(&["a = :a OR b = :b"]), "#a = :a OR #b = :b");
        assert_eq!(
            joined(&["a = :a OR b = :b", "c = :c"]),
            "(#a = :a OR #b = :b) AND #c = :c"
        );
        assert_eq!(
            joined(&["(a = :a or b = :b)", "c = :c"]),
            "(#a = :a OR #b = :b) AND #c = :c"
        );
    }

    #[test]
    fn every_form_of_a_condition_passes() {
        for condition in [
            "a.b[0][1].c<>:a OR a <= :a OR :a >= a",
            "NOT (NOT (a = :a))",
            "a.b < a.c AND a[0] < a[1] AND size(a) < a AND :a = :a",
            "((a = :a) AND (b = :b)) OR (size(a) > (b))",
            "a BETWEEN :a AND b AND a IN (:a, b, size(c))",
            "(attribute_exists(a.b)) AND contains(:a, a) AND attribute_type(a, :a)",
        ] {
            condition_of(&[condition]).unwrap();
        }
    }

    #[test]
    fn faulty_conditions_are_refused_with_the_fault() {
        for (condition, expected) in [
            ("", "is empty"),
            ("a = 1", "has a number"),
            ("a = 'x'", "has a '\\''"),
            ("a = :", "without a name"),
            ("a[x] = :a", "without a number"),
            ("a = :a) OR (b = :b", "does not open"),
            ("in = :a", "has \"in\" where"),
            ("a = :a AND and = :b", "has \"and\" where"),
            ("not = :a", "has \"=\" where"),
            ("attribute_exists(not)", "has \")\" where"),
            ("contains(not, :a)", "has \",\" where"),
            ("a not in (:a)", "put it first"),
            ("a = :a OR", "ends where"),
            ("a <", "ends where"),
            ("(a = :a", "does not close"),
            ("exists(a)", "not a function"),
            ("if_not_exists(a, :a) > :a", "not a function"),
            ("NOT active", "compares nothing"),
            ("a = :a AND size(b)", "compares nothing"),
            ("a IN (true)", "would name an attribute"),
            ("a IN :a", "no list after"),
            ("a BETWEEN :a", "one bound"),
            ("((a = :a))", "two pairs"),
            (":a < a < :b", "result of a comparison"),
            ("attribute_exists(a) = :a", "result of a comparison"),
            ("a = :a, b = :b", "after its end"),
            ("attribute_exists(:a)", "wrong operands"),
            ("begins_with(a)", "wrong operands"),
            ("attribute_type(a, N)", "an attribute as the type"),
            ("version = version", "on both sides"),
            ("a.b[0] < (a.b[0])", "on both sides"),
            ("a BETWEEN a AND :b", "on both sides"),
            ("a IN (:a, a)", "on both sides"),
            ("contains(a, a)", "on both sides"),
        ] {
            let error = condition_of(&[condition]).unwrap_err();
            assert!(error.contains(expected), "{condition}: {error}");
        }
        let size = Clause::Set.of(&["a = size(b)".into()], &mut names(&[]));
        assert!(size.unwrap_err().contains("not a function"));
        let negative = Clause::Set.of(&["a = -:a".into()], &mut names(&[]));
        assert!(negative.unwrap_err().contains("has \"-\" where"));
        let twice = Clause::Set.of(&["set a = :a".into()], &mut names(&[]));
        assert!(twice.unwrap_err().contains("begins with \"set\""));
        // An attribute may have this name.
        let own = Clause::Set.of(&["set = :a".into()], &mut names(&[]));
        assert_eq!(own.unwrap(), "SET #set = :a");
    }
}
