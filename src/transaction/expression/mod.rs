//! DynamoDB's expression language: conditions and update expressions.
//!
//! `lexer` splits a string into tokens, and `parser` builds a `tree` that borrows from it. The
//! checks read only that tree, so spaces and parentheses make no difference to them. `operands`
//! checks the types of the values in any write. The stricter rules for an `Update` are in `update`,
//! and `failed_condition` judges a condition that DynamoDB has found to be false.
//!
//! An expression of the SDK that can't be parsed is sent unchecked, and DynamoDB's answer counts. The
//! exception is an assignment with several signs.
//!
//! The test kit uses this module, too. It is not part of the public API.

mod lexer;
pub(super) mod operands;
mod parser;
mod syntax_error;
mod tree;

pub use self::lexer::{Keyword, Lexer, Token, TokenKind};
pub(super) use self::parser::parse_clause;
pub use self::parser::{parse_condition, parse_update};
pub use self::syntax_error::SyntaxError;
pub use self::tree::{
    Action, Clause, Comparator, Comparison, Condition, ConditionExpression, Function, Language,
    Operand, Operation, Path, Predicate, Segment, Sign,
};
