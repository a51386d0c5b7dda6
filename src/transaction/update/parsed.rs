//! Parses and checks the clauses and conditions of an `Update`, and writes the expressions that are
//! sent to DynamoDB.
//!
//! What is sent is the user's own text, with a placeholder for each attribute name, so that
//! reserved words such as `status` work.

use super::bare_words::BareWords;
use super::mistake::Mistake;
use super::placeholders::Placeholders;
use super::{Update, actions};
use crate::transaction::expression::operands::{self, OperandError};
use crate::transaction::expression::{
    Action, Condition, ConditionExpression, Language, Lexer, TokenKind, parse_clause,
    parse_condition,
};

/// An update, and the trees of its expressions.
pub(super) struct Parsed<'a> {
    update: &'a Update,
    /// The actions of all clauses.
    actions: Vec<Action<'a>>,
    /// The tree for each of the update's conditions.
    conditions: Vec<ConditionExpression<'a>>,
    /// Whether a bare word such as `PAID` stands where the user probably meant a value.
    pub(super) has_name_like_value: bool,
}

impl<'a> Parsed<'a> {
    /// Parses the update's expressions, and checks everything that does not depend on its values.
    pub(super) fn parse(update: &'a Update) -> Result<Self, Mistake<'a>> {
        let mut actions = Vec::new();
        for (clause, texts) in &update.clauses {
            for text in texts {
                parse_clause(*clause, text.trim(), &mut actions)
                    .map_err(|error| Mistake::Syntax { text, error })?;
            }
        }
        if actions.is_empty() {
            return Err(Mistake::NoAction);
        }
        let mut words = BareWords::default();
        for action in &actions {
            words.check_action(action)?;
        }
        actions::check(&actions, update)?;
        let mut conditions = Vec::with_capacity(update.conditions.len());
        for text in &update.conditions {
            let condition =
                parse_condition(text.trim()).map_err(|error| Mistake::Syntax { text, error })?;
            words.check_condition(&condition.root, text)?;
            conditions.push(condition);
        }
        Ok(Self {
            update,
            actions,
            conditions,
            has_name_like_value: words.is_any_like_value,
        })
    }

    pub(super) fn check_operands(&self) -> Result<(), OperandError<'_>> {
        for condition in &self.conditions {
            operands::check_condition(&condition.root, &self.update.values)?;
        }
        operands::check_actions(&self.actions, &self.update.values)
    }

    pub(super) fn compares_amount(&self) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.any(|condition| operands::compares_amount(&condition.root, &self.update.values))
    }

    /// Writes the update expression, such as `SET #a = :a, #b = :b REMOVE #c`.
    pub(super) fn update_expression(&self, names: &mut Placeholders) -> String {
        let mut written = String::with_capacity(USUAL_BYTES);
        for (clause, texts) in &self.update.clauses {
            for (at, text) in texts.iter().enumerate() {
                if at > 0 {
                    written.push_str(", ");
                } else {
                    let space = if written.is_empty() { "" } else { " " };
                    written.extend([space, clause.keyword(), " "]);
                }
                rewrite(text, Language::Update, names, &mut written);
            }
        }
        written
    }

    /// Writes the conditions, joined with `AND`. Returns `None` if there are none.
    pub(super) fn condition_expression(&self, names: &mut Placeholders) -> Option<String> {
        if self.conditions.is_empty() {
            return None;
        }
        let mut written = String::with_capacity(USUAL_BYTES);
        for (text, tree) in self.update.conditions.iter().zip(&self.conditions) {
            if !written.is_empty() {
                written.push_str(" AND ");
            }
            // DynamoDB rejects redundant parentheses, so only a bare `OR` gets a pair.
            let needs_parentheses = self.conditions.len() > 1
                && matches!(tree.root, Condition::Or(_))
                && !tree.is_parenthesized;
            written.extend(needs_parentheses.then_some('('));
            rewrite(text, Language::Condition, names, &mut written);
            written.extend(needs_parentheses.then_some(')'));
        }
        Some(written)
    }
}

/// The room that is reserved for an expression, so that a short one is allocated only once.
const USUAL_BYTES: usize = 64;

/// Appends `text` to `written`, with placeholders for its names, its keywords in capitals, and a
/// space for each character of whitespace between its tokens.
fn rewrite(text: &str, language: Language, names: &mut Placeholders, written: &mut String) {
    let mut end = 0;
    for token in Lexer::new(text.trim(), language) {
        written.extend((end..token.start).map(|_| ' '));
        end = token.end();
        match token.kind {
            TokenKind::Name => written.push_str(&names.name_placeholder(token.text)),
            TokenKind::Keyword(keyword) => written.push_str(keyword.as_str()),
            // The embedded DynamoDB rejects a space after `[`.
            TokenKind::Index => written.extend(token.text.split_ascii_whitespace()),
            TokenKind::NamePlaceholder => {
                names.use_own_name(token.text);
                written.push_str(token.text);
            }
            TokenKind::ValuePlaceholder => {
                names.use_value(token.text);
                written.push_str(token.text);
            }
            _ => written.push_str(token.text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the update expression and its placeholders.
    fn written(update: Update) -> Result<(String, Placeholders), String> {
        let parsed = Parsed::parse(&update).map_err(|mistake| mistake.to_string())?;
        let mut names = Placeholders::new(&update.names);
        Ok((parsed.update_expression(&mut names), names))
    }

    fn set(text: &str) -> Result<String, String> {
        written(Update::of("t").set(text)).map(|(expression, _)| expression)
    }

    fn join_conditions(conditions: &[&str]) -> Result<String, String> {
        let update = Update::of("t").remove("z");
        let update = conditions.iter().copied().fold(update, Update::when);
        let parsed = Parsed::parse(&update).map_err(|mistake| mistake.to_string())?;
        let mut names = Placeholders::new(&update.names);
        Ok(parsed.condition_expression(&mut names).unwrap())
    }

    #[test]
    fn names_become_placeholders_and_keywords_stay() {
        let update = Update::of("t")
            .name("#id", "the-id")
            .set("status = if_not_exists( status , :s )")
            .set("a.size[10].in=#id + :n");
        let (clause, made) = written(update).unwrap();
        assert_eq!(
            clause,
            "SET #status = if_not_exists( #status , :s ), #a.#size[10].#in=#id + :n"
        );
        assert_eq!(made.values().iter().collect::<Vec<_>>(), [":n", ":s"]);
        assert_eq!(made.into_names()["#id"], "the-id");
        assert_eq!(set("a[ 1 ] = :a").unwrap(), "SET #a[1] = :a");
        assert_eq!(
            join_conditions(&[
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
        let update = Update::of("t").name("#status", "other");
        let (clause, made) = written(update.remove("status, #status, größe, grsse")).unwrap();
        assert_eq!(clause, "REMOVE #status_, #status, #gre, #grsse");
        let names = made.into_names();
        assert_eq!(names["#status"], "other");
        assert_eq!(names["#status_"], "status");
        assert_eq!(names["#gre"], "größe");
    }

    #[test]
    fn conditions_are_joined_with_parentheses_where_they_are_needed_only() {
        let joined = |conditions: &[&str]| join_conditions(conditions).unwrap();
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
            "a BETWEEN :a AND b AND a IN (:a, b.c, size(c))",
            "(attribute_exists(a.b)) AND contains(:a, a) AND attribute_type(a, :a)",
        ] {
            join_conditions(&[condition]).unwrap();
        }
    }

    #[test]
    fn faulty_conditions_are_rejected_with_the_fault() {
        for (condition, expected) in [
            ("", "is empty"),
            ("a = 1", "has a number"),
            ("a = 'x'", "has a \"'\""),
            ("a = :", "without a name"),
            ("a[x] = :a", "without a number"),
            ("a = :a) OR (b = :b", "does not open"),
            ("in = :a", "has \"in\" where"),
            ("a = :a AND and = :b", "has \"and\" where"),
            ("not = :a", "has \"=\" where"),
            ("attribute_exists(not)", "has \"not\" where"),
            ("contains(not, :a)", "has \"not\" where"),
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
            let error = join_conditions(&[condition]).unwrap_err();
            assert!(error.contains(expected), "{condition}: {error}");
        }
        assert!(set("a = size(b)").unwrap_err().contains("not a function"));
        assert!(set("a = -:a").unwrap_err().contains("has \"-\" where"));
        assert!(
            set("set a = :a")
                .unwrap_err()
                .contains("begins with \"set\"")
        );
        // An attribute may have this name.
        assert_eq!(set("set = :a").unwrap(), "SET #set = :a");
    }
}
