//! Why a string is not an expression, and what to write instead.

use std::fmt;

use super::tree::{Clause, Function, Language, MAX_NESTING, Sign};

/// The advice that an error adds if the rejected text may be an unusual attribute name, such as
/// `order-id`.
const AS_A_NAME: &str = "for a name that begins with a digit or has characters other than \
     letters, digits and `_`, write a placeholder such as `#n`, and add `.name(\"#n\", \"…\")`";

/// The first mistake in an expression. It is displayed as the rest of a sentence that begins with
/// the expression, such as "has one bound". The advice is for the author of an `Update`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyntaxError<'a> {
    Empty,
    UnknownCharacter(&'a str),
    Number,
    EmptyPlaceholder,
    DoubleEquals,
    RustOperator(&'a str),

    DotWithoutName,
    ValueInPath,
    NumberInPath,
    MalformedIndex,

    Unopened,
    Unclosed,
    RedundantParentheses,
    TooDeep,

    /// This token stands where an operand belongs. It is empty at the end of the text.
    NoOperand(&'a str, Language),
    NoOperatorBefore(&'a str),
    UnknownFunction(&'a str, Language),
    WrongOperands,
    MalformedList,

    ArithmeticInCondition(Sign),
    NotAfterOperand,
    ComparesNothing,
    ComparesCondition,
    OneBound,
    InWithoutList,
    ListWithoutIn,
    TextAfterEnd,

    NoClause,
    RepeatedKeyword(&'a str),
    MalformedAction(Clause),
    SeveralSigns,
}

impl fmt::Display for SyntaxError<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Empty => f.write_str("is empty"),
            Self::UnknownCharacter(character) => write!(
                f,
                "has a {character:?} in it; write values as placeholders such as `:n`, and attribute \
                 names with characters other than letters, digits and `_` as placeholders such as `#n`"
            ),
            Self::Number => write!(
                f,
                "has a number in it; for a value, write a placeholder such as `:n`, and add \
                 `.value(\":n\", …)`; {AS_A_NAME}"
            ),
            Self::EmptyPlaceholder => {
                f.write_str("has a `:` or `#` without a name after it; write `:n` or `#n`")
            }
            Self::DoubleEquals => f.write_str("has `==` in it; write `=`"),
            Self::RustOperator(character) => write!(
                f,
                "has a {character:?} in it; DynamoDB writes `<>`, `NOT`, `AND` and `OR`; {AS_A_NAME}"
            ),

            Self::DotWithoutName => {
                f.write_str("has a `.` with no name after it; write a path such as `a.b`")
            }
            Self::ValueInPath => f.write_str(
                "has a value in a path; write a placeholder such as `#n`, and add `.name(\"#n\", \"…\")`",
            ),
            Self::NumberInPath => write!(f, "has a number in a path; {AS_A_NAME}"),
            Self::MalformedIndex => f.write_str(
                "has a `[` without a number and a `]` after it; write an index such as `[0]`",
            ),

            Self::Unopened => f.write_str("closes a parenthesis that it does not open; remove it"),
            Self::Unclosed => f.write_str("opens a parenthesis that it does not close; close it"),
            Self::RedundantParentheses => {
                f.write_str("has two pairs of parentheses around one part; remove one")
            }
            Self::TooDeep => write!(
                f,
                "has more than {MAX_NESTING} levels of parentheses, which DynamoDB refuses; simplify it"
            ),

            Self::NoOperand("", _) => f.write_str("ends where an attribute or a value is expected"),
            Self::NoOperand(token, Language::Update) => {
                write!(f, "has {token:?} where an attribute or a value is expected")
            }
            Self::NoOperand(token, Language::Condition) => write!(
                f,
                "has {token:?} where an attribute or a value is expected; if an attribute has the name \
                 of an operator, write a placeholder such as `#in`, and add `.name(\"#in\", \"in\")`"
            ),
            Self::NoOperatorBefore(word) => {
                let advice = match Clause::parse(word) {
                    Some(_) => "give each clause to its own method, such as `.remove(…)`",
                    None => AS_A_NAME,
                };
                write!(f, "has no operator or comma before {word:?}; {advice}")
            }
            Self::UnknownFunction(name, language) => {
                let known = Function::available_in(language).iter();
                let known: Vec<_> = known.map(|function| function.as_str()).collect();
                write!(
                    f,
                    "calls {name:?}, which is not a function of DynamoDB in this place; use one of {}",
                    known.join(", ")
                )
            }
            Self::WrongOperands => f.write_str(
                "gives a function the wrong operands; `attribute_exists`, `attribute_not_exists` and \
                 `size` take one attribute, the others an attribute and then a value",
            ),
            Self::MalformedList => {
                f.write_str("has a list with more than attributes and values in it")
            }

            Self::ArithmeticInCondition(sign) => write!(
                f,
                "has a {:?} in it, and a condition can't calculate; {AS_A_NAME}",
                sign.as_str()
            ),
            Self::NotAfterOperand => f.write_str(
                "has `NOT` after an operand; put it first, as in `NOT (a IN (:one, :other))`",
            ),
            Self::ComparesNothing => f.write_str(
                "has a part that compares nothing; write `attribute_exists(a)`, or `a = :v` and add \
                 `.value(\":v\", …)`",
            ),
            Self::ComparesCondition => f.write_str(
                "compares the result of a comparison; write `a < b AND b < c`, or `b BETWEEN a AND c`",
            ),
            Self::OneBound => f.write_str("has one bound; write `a BETWEEN :low AND :high`"),
            Self::InWithoutList => f.write_str(
                "has no list after `IN`; write `a IN (:one, :other)`, or `contains(:set, a)`",
            ),
            Self::ListWithoutIn => f.write_str("has a list without `IN` or a function before it"),
            Self::TextAfterEnd => {
                f.write_str("continues after its end; join conditions with `AND` or `OR`")
            }

            Self::NoClause => f.write_str("has a part outside of `SET`, `REMOVE`, `ADD` and `DELETE`"),
            Self::RepeatedKeyword(keyword) => {
                write!(f, "begins with {keyword:?}, which the method adds itself; leave it out")
            }
            Self::SeveralSigns => write!(
                f,
                "has more than one `+` or `-` in an assignment, which DynamoDB refuses even with \
                 parentheses; add up your values in the handler; {AS_A_NAME}"
            ),
            Self::MalformedAction(clause) => {
                let form = match clause {
                    Clause::Set => "`attribute = value`, with at most one `+` or `-` in the value",
                    Clause::Remove => "`attribute`",
                    Clause::Add | Clause::Delete => "`attribute :value`",
                };
                write!(
                    f,
                    "does not have the form {form}, or several of these with commas between them; \
                     {AS_A_NAME}"
                )
            }
        }
    }
}

impl std::error::Error for SyntaxError<'_> {}
