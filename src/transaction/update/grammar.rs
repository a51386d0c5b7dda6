//! The [grammar] of a condition or an assignment whose names are placeholders, and whose parentheses match.
//!
//! [grammar]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html

use std::iter::Peekable;

use crate::transaction::expressions::MAX_EXPRESSION_BYTES;
use crate::transaction::tokens::tokens;

/// The kind of a part of a condition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Path,
    Value,
    Condition,
    /// A condition in parentheses.
    Group,
}

/// A part, or the end of a sentence that begins with the condition.
type Parsed<T = Part> = Result<T, &'static str>;

const COMPARES_NOTHING: &str = "has a part that compares nothing; write `attribute_exists(a)`, or `a = :v` and add \
     `.value(\":v\", …)`";
const CHAINED: &str =
    "compares the result of a comparison; write `a < b AND b < c`, or `b BETWEEN a AND c`";
const NO_ASSIGNMENT: &str =
    "does not have the form `attribute = value`, with a comma before the next one";

/// Checks a condition. The error is the end of a sentence that begins with it.
pub(super) fn check(condition: &str) -> Parsed<()> {
    if is_refused_anyway(condition) {
        return Ok(());
    }
    let mut parser = Parser(tokens(condition).peekable());
    let whole = parser.junction()?;
    match parser.0.next() {
        None => as_condition(whole).map(drop),
        Some(_) => Err("goes on after its end; join conditions with `AND` or `OR`"),
    }
}

/// Checks the assignments of `SET`. The error is the end of a sentence that begins with them.
pub(super) fn check_assignments(text: &str) -> Parsed<()> {
    if is_refused_anyway(text) {
        return Ok(());
    }
    let mut parser = Parser(tokens(text).peekable());
    loop {
        parser.operand()?;
        parser.demands("=", NO_ASSIGNMENT)?;
        parser.sum()?;
        if parser.0.peek().is_none() {
            return Ok(());
        }
        parser.demands(",", NO_ASSIGNMENT)?;
    }
}

/// Returns whether a later check names its length or a placeholder. The length also bounds the recursion here.
fn is_refused_anyway(text: &str) -> bool {
    text.len() > MAX_EXPRESSION_BYTES || !text.is_ascii()
}

fn as_condition(part: Part) -> Parsed {
    match part {
        Part::Condition | Part::Group => Ok(Part::Condition),
        Part::Path | Part::Value => Err(COMPARES_NOTHING),
    }
}

fn as_operand(part: Part) -> Parsed {
    match part {
        Part::Path | Part::Value => Ok(part),
        Part::Condition | Part::Group => Err(CHAINED),
    }
}

struct Parser<I: Iterator>(Peekable<I>);

impl<'a, I: Iterator<Item = &'a str>> Parser<I> {
    fn takes(&mut self, wanted: &[&str]) -> bool {
        self.0.next_if(|token| wanted.contains(token)).is_some()
    }

    fn demands(&mut self, wanted: &str, otherwise: &'static str) -> Parsed<()> {
        self.takes(&[wanted]).then_some(()).ok_or(otherwise)
    }

    /// Reads parts that `AND` or `OR` join. Their precedence does not matter here.
    fn junction(&mut self) -> Parsed {
        let mut part = self.negation()?;
        while self.takes(&["AND", "OR"]) {
            as_condition(part)?;
            part = as_condition(self.negation()?)?;
        }
        Ok(part)
    }

    fn negation(&mut self) -> Parsed {
        let mut is_negated = false;
        while self.takes(&["NOT"]) {
            is_negated = true;
        }
        let mut part = self.primary()?;
        while self.comparison()? {
            as_operand(part)?;
            part = Part::Condition;
        }
        match is_negated {
            true => as_condition(part),
            false => Ok(part),
        }
    }

    /// Reads an operator and what follows it. Returns `false` if no operator comes next.
    fn comparison(&mut self) -> Parsed<bool> {
        if self.takes(&["BETWEEN"]) {
            self.operand()?;
            self.demands("AND", "has one bound; write `a BETWEEN :low AND :high`")?;
        } else if self.takes(&["IN"]) {
            let as_list =
                "has no list after `IN`; write `a IN (:one, :other)`, or `contains(:set, a)`";
            self.demands("(", as_list)?;
            return self.operands().map(|_| true);
        } else if self.takes(&["<"]) {
            self.takes(&["=", ">"]);
        } else if self.takes(&[">"]) {
            self.takes(&["="]);
        } else if !self.takes(&["="]) {
            return Ok(false);
        }
        self.operand().map(|_| true)
    }

    fn operand(&mut self) -> Parsed {
        as_operand(self.primary()?)
    }

    /// Reads the value of an assignment.
    fn sum(&mut self) -> Parsed<()> {
        loop {
            if self.takes(&["("]) {
                self.sum()?;
                self.demands(")", NO_ASSIGNMENT)?;
            } else {
                self.operand()?;
            }
            if !self.takes(&["+", "-"]) {
                return Ok(());
            }
        }
    }

    /// Reads a list up to its closing parenthesis. Returns its first operand and its length.
    fn operands(&mut self) -> Parsed<(Part, usize)> {
        let (first, mut count) = (self.operand()?, 1);
        while self.takes(&[","]) {
            self.operand()?;
            count += 1;
        }
        self.demands(")", "has a list with more than attributes and values in it")?;
        Ok((first, count))
    }

    fn primary(&mut self) -> Parsed {
        match self.0.next().unwrap_or_default() {
            "(" => {
                let inner = self.junction()?;
                self.demands(")", "has a list without `IN` or a function before it")?;
                match inner {
                    Part::Group => Err("has two pairs of parentheses around one part; remove one"),
                    Part::Condition => Ok(Part::Group),
                    Part::Path | Part::Value => Ok(inner),
                }
            }
            value if value.starts_with(':') => Ok(Part::Value),
            name if name.starts_with('#') => {
                // After `.` comes a name, and after `[` an index.
                while self.takes(&[".", "["]) {
                    self.0.next();
                    self.takes(&["]"]);
                }
                Ok(Part::Path)
            }
            function => {
                self.demands("(", "lacks an attribute or a value next to an operator")?;
                self.call(function)
            }
        }
    }

    fn call(&mut self, function: &str) -> Parsed {
        match (function, self.operands()?) {
            ("size", (_, 1)) | ("if_not_exists", (Part::Path, 2)) | ("list_append", (_, 2)) => {
                Ok(Part::Value)
            }
            ("attribute_exists" | "attribute_not_exists", (Part::Path, 1))
            | ("attribute_type" | "begins_with" | "contains", (_, 2)) => Ok(Part::Condition),
            _ => Err(
                "gives a function the wrong operands; `attribute_exists`, `attribute_not_exists` and `size` take \
                 one attribute, the others an attribute and then a value",
            ),
        }
    }
}
