//! Checks a condition, or the assignments of `SET`, against DynamoDB's [grammar].
//!
//! This is a recursive descent parser that builds no tree, and only tracks what kind of part it has
//! read. Its input comes from `expression`, so every attribute name is already a placeholder and
//! the parentheses match.
//!
//! [grammar]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html

use crate::transaction::expressions::MAX_EXPRESSION_BYTES;
use crate::transaction::tokens::tokens;

/// The functions that DynamoDB allows in an update expression.
pub(super) const OF_CLAUSES: [&str; 2] = ["if_not_exists", "list_append"];

/// What the parser has just read. This decides what may follow: `AND` joins only conditions, for
/// example, and `<` compares only paths and values.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part<'a> {
    /// The path of an attribute, as its tokens.
    Path(&'a [&'a str]),
    Value,
    Condition,
    /// A condition in parentheses.
    Parenthesized,
}

/// The result of parsing. The error is the rest of a sentence, such as "has one bound", which the
/// caller puts after the faulty expression.
type Parsed<T> = Result<T, &'static str>;

const COMPARES_NOTHING: &str = "has a part that compares nothing; write `attribute_exists(a)`, or `a = :v` and add \
     `.value(\":v\", …)`";
const CHAINED: &str =
    "compares the result of a comparison; write `a < b AND b < c`, or `b BETWEEN a AND c`";
const NO_ASSIGNMENT: &str =
    "does not have the form `attribute = value`, with a comma before the next one";

/// Checks the grammar of a condition.
pub(super) fn check(condition: &str) -> Parsed<()> {
    if is_refused_anyway(condition) {
        return Ok(());
    }
    let tokens: Vec<_> = tokens(condition).collect();
    let mut parser = Parser(&tokens);
    let whole = parser.junction()?;
    match parser.0.first() {
        None => as_condition(whole).map(drop),
        Some(_) => Err("goes on after its end; join conditions with `AND` or `OR`"),
    }
}

/// Checks the grammar of the comma-separated assignments of `SET`.
pub(super) fn check_assignments(text: &str) -> Parsed<()> {
    if is_refused_anyway(text) {
        return Ok(());
    }
    let tokens: Vec<_> = tokens(text).collect();
    let mut parser = Parser(&tokens);
    loop {
        parser.operand()?;
        parser.require("=", NO_ASSIGNMENT)?;
        parser.sum()?;
        if parser.0.is_empty() {
            return Ok(());
        }
        parser.require(",", NO_ASSIGNMENT)?;
    }
}

/// Returns whether the text is too long or has a placeholder that is not ASCII. A later check
/// rejects both with a better error, so such a text is not parsed. Skipping long texts also limits
/// the depth of the parser's recursion.
fn is_refused_anyway(text: &str) -> bool {
    text.len() > MAX_EXPRESSION_BYTES || !text.is_ascii()
}

fn as_condition(part: Part<'_>) -> Parsed<Part<'_>> {
    match part {
        Part::Condition | Part::Parenthesized => Ok(Part::Condition),
        Part::Path(_) | Part::Value => Err(COMPARES_NOTHING),
    }
}

fn as_operand(part: Part<'_>) -> Parsed<Part<'_>> {
    match part {
        Part::Path(_) | Part::Value => Ok(part),
        Part::Condition | Part::Parenthesized => Err(CHAINED),
    }
}

/// A parser, whose only state is the tokens that it has not read yet.
struct Parser<'a>(&'a [&'a str]);

impl<'a> Parser<'a> {
    fn next(&mut self) -> &'a str {
        self.0.split_off_first().copied().unwrap_or_default()
    }

    /// Consumes the next token if it is one of `wanted`, and returns whether it was.
    fn accept(&mut self, wanted: &[&str]) -> bool {
        let is_wanted = self.0.first().is_some_and(|token| wanted.contains(token));
        if is_wanted {
            self.next();
        }
        is_wanted
    }

    /// Consumes the token `wanted`, or fails with the error `otherwise`.
    fn require(&mut self, wanted: &str, otherwise: &'static str) -> Parsed<()> {
        self.accept(&[wanted]).then_some(()).ok_or(otherwise)
    }

    /// Reads one or more parts that are joined by `AND` or `OR`. Precedence is ignored, because the
    /// condition is only checked and not evaluated.
    fn junction(&mut self) -> Parsed<Part<'a>> {
        let mut part = self.negation()?;
        while self.accept(&["AND", "OR"]) {
            as_condition(part)?;
            part = as_condition(self.negation()?)?;
        }
        Ok(part)
    }

    fn negation(&mut self) -> Parsed<Part<'a>> {
        let mut is_negated = false;
        while self.accept(&["NOT"]) {
            is_negated = true;
        }
        let mut part = self.primary()?;
        while self.comparison(part)? {
            as_operand(part)?;
            part = Part::Condition;
        }
        if is_negated {
            as_condition(part)
        } else {
            Ok(part)
        }
    }

    /// Reads a comparison operator and the operands on its right. Returns `false` if the next token
    /// is not such an operator.
    fn comparison(&mut self, left: Part<'a>) -> Parsed<bool> {
        if self.accept(&["BETWEEN"]) {
            self.operand_after(left)?;
            self.require("AND", "has one bound; write `a BETWEEN :low AND :high`")?;
        } else if self.accept(&["IN"]) {
            let as_list =
                "has no list after `IN`; write `a IN (:one, :other)`, or `contains(:set, a)`";
            self.require("(", as_list)?;
            self.operand_after(left)?;
            return self.rest_of_list(left).map(|_| true);
        } else if self.accept(&["<"]) {
            self.accept(&["=", ">"]);
        } else if self.accept(&[">"]) {
            self.accept(&["="]);
        } else if !self.accept(&["="]) {
            return Ok(false);
        }
        self.operand_after(left).map(|()| true)
    }

    /// Reads an operand that follows the operand `first` of the same operator or function. It must
    /// not be the same attribute as `first`, because DynamoDB rejects a condition such as `a = a`.
    fn operand_after(&mut self, first: Part<'a>) -> Parsed<()> {
        match self.operand()? {
            path @ Part::Path(_) if path == first => Err(
                "has one attribute on both sides, which DynamoDB refuses; a value begins with `:`, as in `a = :a`",
            ),
            _ => Ok(()),
        }
    }

    fn operand(&mut self) -> Parsed<Part<'a>> {
        as_operand(self.primary()?)
    }

    /// Reads the right side of an assignment: one or more operands that are joined by `+` or `-`.
    fn sum(&mut self) -> Parsed<()> {
        loop {
            if self.accept(&["("]) {
                self.sum()?;
                self.require(")", NO_ASSIGNMENT)?;
            } else {
                self.operand()?;
            }
            if !self.accept(&["+", "-"]) {
                return Ok(());
            }
        }
    }

    /// Reads the rest of a list whose first operand has been read, up to its closing parenthesis.
    /// Returns the number of operands in the whole list.
    fn rest_of_list(&mut self, first: Part<'a>) -> Parsed<usize> {
        let mut count = 1;
        while self.accept(&[","]) {
            self.operand_after(first)?;
            count += 1;
        }
        self.require(")", "has a list with more than attributes and values in it")?;
        Ok(count)
    }

    /// Reads the smallest unit of an expression: a value, the path of an attribute, a function
    /// call, or a part in parentheses.
    fn primary(&mut self) -> Parsed<Part<'a>> {
        let all = self.0;
        match self.next() {
            "(" => {
                let inner = self.junction()?;
                self.require(")", "has a list without `IN` or a function before it")?;
                match inner {
                    Part::Parenthesized => {
                        Err("has two pairs of parentheses around one part; remove one")
                    }
                    Part::Condition => Ok(Part::Parenthesized),
                    Part::Path(_) | Part::Value => Ok(inner),
                }
            }
            value if value.starts_with(':') => Ok(Part::Value),
            name if name.starts_with('#') => {
                // After `.` comes a name, and after `[` an index.
                while self.accept(&[".", "["]) {
                    self.next();
                    self.accept(&["]"]);
                }
                Ok(Part::Path(all.split_at(all.len() - self.0.len()).0))
            }
            function => {
                self.require("(", "lacks an attribute or a value next to an operator")?;
                self.function_call(function)
            }
        }
    }

    /// Reads the arguments of `function` after its `(`, and checks their number and kinds. Returns
    /// whether the call gives a value, as `size` does, or a condition.
    fn function_call(&mut self, function: &str) -> Parsed<Part<'a>> {
        let first = self.operand()?;
        if function == "attribute_type" && self.0.get(1).is_some_and(|kind| kind.starts_with('#')) {
            return Err(
                "gives `attribute_type` an attribute as the type; write `:t`, and add `.value(\":t\", \"N\")`",
            );
        }
        // A function of a condition must not get the same attribute twice, but `list_append(a, a)`
        // in an update is allowed.
        let distinct = if OF_CLAUSES.contains(&function) {
            Part::Value
        } else {
            first
        };
        match (function, first, self.rest_of_list(distinct)?) {
            ("size", _, 1) | ("if_not_exists", Part::Path(_), 2) | ("list_append", _, 2) => {
                Ok(Part::Value)
            }
            ("attribute_exists" | "attribute_not_exists", Part::Path(_), 1)
            | ("attribute_type" | "begins_with" | "contains", _, 2) => Ok(Part::Condition),
            _ => Err(
                "gives a function the wrong operands; `attribute_exists`, `attribute_not_exists` and `size` take \
                 one attribute, the others an attribute and then a value",
            ),
        }
    }
}
