//! Why DynamoDB rejects the expressions of a request.
//!
//! The texts use DynamoDB's wording, because the library hides any other text from a store as
//! possible user data.

use std::fmt;

/// A kind of expression that a request can have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Update,
    Condition,
    Filter,
    Projection,
    KeyCondition,
}

impl Kind {
    pub(super) const ALL: [Self; 5] = [
        Self::Update,
        Self::Condition,
        Self::Filter,
        Self::Projection,
        Self::KeyCondition,
    ];

    /// Returns the member of the request's JSON that holds the expression.
    pub(super) fn member(self) -> &'static str {
        match self {
            Self::Update => "UpdateExpression",
            Self::Condition => "ConditionExpression",
            Self::Filter => "FilterExpression",
            Self::Projection => "ProjectionExpression",
            Self::KeyCondition => "KeyConditionExpression",
        }
    }
}

pub(super) enum Rejection<'a> {
    /// This member of the request, with names or values, is an empty map.
    EmptyMap(&'static str),
    /// A query asks for a key that is empty.
    EmptyKey,
    Invalid(Kind, ExpressionError<'a>),
    /// One of the library's own checks has failed, with this error.
    Parameter(String),
}

impl Rejection<'_> {
    pub(super) fn parameter(error: impl fmt::Display) -> Self {
        Self::Parameter(error.to_string())
    }
}

/// What is wrong with one expression. A string is the name, placeholder or operator at fault.
pub(super) enum ExpressionError<'a> {
    Underscore(&'a str),
    FunctionName(&'a str),
    UndefinedName(&'a str),
    UndefinedValue(&'a str),
    ChangesKey(&'a str),
    NotDistinct(&'static str),
    OperandType(&'static str),
    TooManyOperators(usize),
    TooManyOperands(usize),
    BoundsOfTwoTypes,
    BoundsReversed,
}

impl fmt::Display for Rejection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EmptyMap(member) => write!(f, "{member} must not be empty"),
            // DynamoDB's text, as reported in getmoto/moto#7062.
            Self::EmptyKey => f.write_str(
                "One or more parameter values are not valid. The AttributeValue for a key attribute \
                 cannot contain an empty string value.",
            ),
            Self::Invalid(kind, error) => write!(f, "Invalid {}: {error}", kind.member()),
            Self::Parameter(error) => write!(f, "One or more parameter values were invalid: {error}"),
        }
    }
}

impl fmt::Display for ExpressionError<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Underscore(name) => write!(f, "Syntax error; token: \"_\", near: \"{name}\""),
            Self::FunctionName(name) => write!(f, "Invalid function name; function: {name}"),
            Self::UndefinedName(name) => write!(
                f,
                "An expression attribute name used in the document path is not defined; attribute name: {name}"
            ),
            Self::UndefinedValue(value) => write!(
                f,
                "An expression attribute value used in expression is not defined; attribute value: {value}"
            ),
            Self::ChangesKey(name) => write!(
                f,
                "Cannot update attribute {name}. This attribute is part of the key"
            ),
            Self::NotDistinct(operator) => write!(
                f,
                "The first operand must be distinct from the remaining operands; operator: {operator}"
            ),
            Self::OperandType(operator) => write!(
                f,
                "Incorrect operand type for operator or function; operator or function: {operator}"
            ),
            Self::TooManyOperators(count) => write!(
                f,
                "The expression contains too many operators; operator count: {count}"
            ),
            Self::TooManyOperands(count) => write!(
                f,
                "The IN operator is provided with too many operands; number of operands: {count}"
            ),
            Self::BoundsOfTwoTypes => {
                f.write_str("The BETWEEN operator requires same data type for lower and upper bounds")
            }
            Self::BoundsReversed => f.write_str(
                "The BETWEEN operator requires upper bound to be greater than or equal to lower bound",
            ),
        }
    }
}
