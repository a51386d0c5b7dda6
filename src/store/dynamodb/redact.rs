//! DynamoDB's error messages without the values that some of them quote.
//!
//! Errors and logs name codes, tables and attributes, and never show the contents of an item. No
//! list of DynamoDB's messages is complete, so this is an allowlist: known names, and the words
//! that its messages consist of. Everything else becomes `…`.

use std::collections::HashSet;

use super::connecting::Connecting;
use super::expressions::Layout;
use super::words;
use crate::protocol::request::CommitRequest;
use crate::transaction::write::Write;

/// The mark for text that is left out.
const LEFT_OUT: &str = "…";

/// Words before the name of an attribute, an index or a table, whether or not the name is known.
const BEFORE_NAMES: [&str; 10] = [
    "Missing the key",
    "Type mismatch for key",
    "Type mismatch for Index Key",
    "Key:",
    "IndexName:",
    "IndexKey:",
    "Table:",
    "reserved keyword:",
    "Cannot update attribute",
    "for key",
];

/// Words before a value that extends to the end of the text.
const BEFORE_VALUE: &str = "numeric value:";

/// A request's name in errors, and the names that may occur in an answer to it.
pub(super) struct Asked<'a> {
    pub(super) request: String,
    pub(super) names: Names<'a>,
    /// No earlier request of the attempt has shown that the store fits the key of its table.
    pub(super) tests_the_key: bool,
    /// The wait for its connection.
    pub(super) connecting: &'a Connecting,
}

/// The names of tables, attributes and placeholders of a request.
#[derive(Default)]
pub(super) struct Names<'a>(HashSet<&'a str>);

impl<'a> Names<'a> {
    pub(super) fn of_records(layout: &'a Layout) -> Self {
        let names = &layout.names;
        let mut known = HashSet::from([
            layout.table.as_str(),
            layout.id_attribute(),
            &names.status,
            &names.expiration,
            &names.lease,
            &names.data,
            &names.fingerprint,
            &names.token,
            &names.origin,
            &names.steps,
        ]);
        known.extend(layout.partition.iter().map(|key| key.attribute.as_str()));
        Self(known)
    }

    pub(super) fn of_commit(layout: &'a Layout, request: &'a CommitRequest) -> Self {
        let mut names = Self::of_records(layout);
        names.add(&request.writes);
        names
    }

    pub(super) fn add(&mut self, writes: &'a [Write]) {
        let known = &mut self.0;
        for write in writes {
            known.insert(write.table());
            let attributes = write.item().or(write.key());
            known.extend(
                attributes
                    .into_iter()
                    .flatten()
                    .map(|(name, _)| name.as_str()),
            );
            let expressions = write.expressions();
            for (placeholder, name) in expressions.names.into_iter().flatten() {
                known.insert(placeholder);
                // A name that its placeholder does not spell may come from the message.
                if placeholder.trim_matches(['#', '_']) == name.trim_matches('_') {
                    known.insert(name);
                }
            }
            let values = expressions.values.into_iter().flatten();
            known.extend(values.map(|(placeholder, _)| placeholder.as_str()));
            // An expression holds no values: a part that is neither a keyword nor a placeholder is
            // a name.
            for expression in expressions.update.into_iter().chain(expressions.condition) {
                known.extend(parts(expression).filter(|part| part.starts_with(is_start_of_name)));
            }
        }
    }

    fn has(&self, word: &str) -> bool {
        self.0.contains(word)
    }

    /// Returns whether a quotation holds only names and the parts of expressions and codes.
    fn has_all_of(&self, quoted: &str) -> bool {
        let is_path = quoted.starts_with("transactItems.");
        let is_word = |part: &str| {
            self.has(part)
                || words::OF_EXPRESSIONS.contains(&part)
                || is_path && (words::OF_PATHS.contains(&part) || is_position(part))
        };
        self.has(quoted)
            || quoted
                .split([',', ' '])
                .all(|one| self.has(one) || parts(one).all(is_word))
    }
}

/// Returns DynamoDB's message of an error with this code, without values.
pub(super) fn redacted(code: &str, message: &str, names: &Names<'_>) -> String {
    let may_quote_items = !words::CODES_WITHOUT_ITEMS.contains(&code) && !code.starts_with("KMS");
    without_values(message, names, may_quote_items)
}

/// Removes every quotation that is not a name. If the text may hold values elsewhere, also removes
/// every unknown word.
pub(super) fn without_values(text: &str, names: &Names<'_>, may_quote_items: bool) -> String {
    let mut told = Told(String::with_capacity(text.len()));
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        if first.is_whitespace() {
            told.space();
            rest = rest.trim_start();
            continue;
        }
        let (token, after) = if let Some((quoted, after)) = quotation(rest, first) {
            (Token::Quoted(quoted), after)
        } else {
            let (word, after) = split_word(rest);
            (Token::Word(word), after)
        };
        match token {
            Token::Quoted(quoted) if names.has_all_of(inside(quoted)) => told.say(quoted),
            Token::Quoted(_) => told.leave_out(),
            Token::Word(_) if may_quote_items && told.ends_with(BEFORE_VALUE) => {
                told.leave_out();
                return told.0;
            }
            Token::Word(word)
                if !may_quote_items
                    || is_known(word, names)
                    || (told.names_next() && looks_like_a_name(word)) =>
            {
                told.say(word);
            }
            Token::Word(word) => {
                told.leave_out();
                told.say(word.get(core_end(word)..).unwrap_or_default());
            }
        }
        rest = after;
    }
    told.0
}

enum Token<'t> {
    Quoted(&'t str),
    Word(&'t str),
}

struct Told(String);

impl Told {
    fn say(&mut self, text: &str) {
        self.0.push_str(text);
    }

    fn space(&mut self) {
        if !self.0.is_empty() && !self.0.ends_with(' ') {
            self.0.push(' ');
        }
    }

    fn leave_out(&mut self) {
        if !self.ends_with(LEFT_OUT) {
            self.0.push_str(LEFT_OUT);
        }
    }

    fn ends_with(&self, text: &str) -> bool {
        self.0.trim_end().ends_with(text)
    }

    fn names_next(&self) -> bool {
        self.0.ends_with(' ') && BEFORE_NAMES.iter().any(|before| self.ends_with(before))
    }
}

/// Splits off the quotation that the text begins with. An unterminated quotation takes the whole
/// text.
fn quotation(text: &str, first: char) -> Option<(&str, &str)> {
    let close = match first {
        '"' | '\'' | '`' => first,
        '[' => ']',
        '{' => '}',
        _ => return None,
    };
    let mut depth = 0_usize;
    let mut characters = text.char_indices().peekable();
    while let Some((at, character)) = characters.next() {
        let next = characters.peek().map(|(_, next)| *next);
        if character == close && at > 0 {
            // An apostrophe inside a word ends nothing.
            if close == '\'' && next.is_some_and(char::is_alphanumeric) {
                continue;
            }
            depth = depth.saturating_sub(1);
            if depth == 0 {
                return text.split_at_checked(at + character.len_utf8());
            }
        } else if character == first {
            depth += 1;
        }
    }
    Some((text, ""))
}

fn inside(quoted: &str) -> &str {
    let mut characters = quoted.chars();
    characters.next();
    characters.next_back();
    characters.as_str()
}

/// Splits off the first word: up to the next space or quotation.
fn split_word(text: &str) -> (&str, &str) {
    let mut before = None;
    let end = text.char_indices().find(|(_, character)| {
        let starts_quotation = match character {
            '"' | '`' | '[' | '{' => true,
            '\'' => !before.is_some_and(char::is_alphanumeric),
            _ => false,
        };
        let is_first = before.is_none();
        before = Some(*character);
        character.is_whitespace() || starts_quotation && !is_first
    });
    let end = end.map_or(text.len(), |(at, _)| at);
    text.split_at_checked(end).unwrap_or((text, ""))
}

fn is_known(word: &str, names: &Names<'_>) -> bool {
    let core = word.get(..core_end(word)).unwrap_or(word);
    let core = core.trim_start_matches(['(', '<', '=', '>', '*', '+', '-']);
    core.is_empty()
        || names.has(core)
        || words::NUMBERS.contains(&core)
        || words::is_of_messages(core)
        // `Unit(s):`, `limit/size`
        || core.contains(['/', '(']) && core.split(['/', '(', ')']).all(words::is_of_messages)
}

/// Returns whether a word could name an attribute, an index or a table. A number is more likely a
/// value.
fn looks_like_a_name(word: &str) -> bool {
    let mut characters = word.chars();
    characters
        .next()
        .is_some_and(|first| first.is_alphabetic() || matches!(first, '_' | '#' | ':' | '"' | '['))
}

/// Returns the position where the punctuation after a word begins.
fn core_end(word: &str) -> usize {
    word.trim_end_matches(['.', ',', ';', ':', ')', '>', '=', '!', '?', '*', '+', '-'])
        .len()
}

/// Returns the parts of a text that could be names, placeholders or keywords.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '_' | '#' | ':');
    text.split(move |c| !is_part(c))
        .filter(|part| !part.is_empty())
}

fn is_start_of_name(c: char) -> bool {
    c.is_alphabetic() || matches!(c, '_' | '#' | ':')
}

/// Returns whether this is the position of an action in a transaction.
fn is_position(part: &str) -> bool {
    part.len() <= 3 && part.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(message: &str) -> String {
        let names = Names(HashSet::from([
            "payments", "id", "amount", ":n", "#n", "the-id",
        ]));
        redacted("ValidationException", message, &names)
    }

    #[test]
    fn a_number_where_a_name_is_expected_is_left_out() {
        for message in [
            "Item with Key: 4111-1111 already exists",
            "Collection size for key 4111 exceeded",
        ] {
            let told = told(message);
            assert!(!told.contains("4111"), "{told}");
        }
    }

    #[test]
    fn words_and_names_stay_as_they_are() {
        for message in [
            "One or more parameter values were invalid: Missing the key sku in the item",
            "One or more parameter values were invalid: Type mismatch for key id expected: S actual: N",
            "One or more parameter values are not valid. The AttributeValue for a key attribute \
             cannot contain an empty string value. Key: sku",
            "One or more parameter values were invalid: Type mismatch for Index Key day Expected: S \
             Actual: N IndexName: by-day",
            "Invalid UpdateExpression: Attribute name is a reserved keyword; reserved keyword: status",
            "Invalid UpdateExpression: An expression attribute value used in expression is not \
             defined; attribute value: :n",
            "Invalid UpdateExpression: Syntax error; token: \"SET\", near: \"SET amount\"",
            "Item size has exceeded the maximum allowed size",
            "The provided expression refers to an attribute that does not exist in the item",
            "must remove or rewrite one of these paths",
            "Transaction request cannot include multiple operations on one item",
            "The provided key element does not match the schema",
            "Number overflow. Attempting to store a number with magnitude larger than supported range",
            "Attempting to store more than 38 significant digits in a Number",
            "Transaction cancelled, please refer cancellation reasons for specific reasons \
             [None, ValidationError]",
            "ExpressionAttributeValues contains invalid value: One or more parameter values were \
             invalid: An number set may not be empty for key :n",
            "Value provided in ExpressionAttributeNames unused in expressions: keys: {#n, the-id}",
            "Requested resource not found: Table: payments not found",
        ] {
            assert_eq!(told(message), message);
        }
    }

    #[test]
    fn values_are_left_out_wherever_dynamodb_quotes_them() {
        for (message, expected) in [
            (
                "The parameter cannot be converted to a numeric value: 4111",
                "The parameter cannot be converted to a numeric value: …",
            ),
            (
                "The parameter cannot be converted to a numeric value: not a number",
                "The parameter cannot be converted to a numeric value: …",
            ),
            (
                "One or more parameter values were invalid: Input collection [Ann, [Bob], Ann] \
                 contains duplicates.",
                "One or more parameter values were invalid: Input collection … contains duplicates.",
            ),
            (
                "1 validation error detected: Value 'O'Brien' at \
                 'transactItems.1.member.put.item' failed to satisfy constraint: Member must \
                 have length less than or equal to 2048",
                "1 validation error detected: Value … at \
                 'transactItems.1.member.put.item' failed to satisfy constraint: Member must \
                 have length less than or equal to 2048",
            ),
            ("Value '41' at 'id'", "Value … at 'id'"),
            ("The value {S: Ann} is invalid", "The value … is invalid"),
            ("Something with \"Ann", "Something with …"),
            (
                "The item Ann of 4111-1111 is invalid",
                "The item … of … is invalid",
            ),
            ("4111, Ann", "…, …"),
        ] {
            assert_eq!(told(message), expected);
        }
    }

    #[test]
    fn a_refusal_of_access_keeps_its_words_but_not_what_it_quotes() {
        let denied = "User: arn:aws:sts::1:assumed-role/r/f is not authorized to perform: \
             dynamodb:PutItem on resource: arn:aws:dynamodb:eu-west-1:1:table/payments";
        let told = |code, message| redacted(code, message, &Names::default());
        assert_eq!(told("AccessDeniedException", denied), denied);
        let signature =
            "The Canonical String should have been\n'POST\n/\n\ntoken:IQoJ\n'\nand so on";
        assert_eq!(
            told("InvalidSignatureException", signature),
            "The Canonical String should have been … and so on"
        );
    }
}
