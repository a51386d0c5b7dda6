//! A recursive descent parser for [conditions] and [update expressions].
//!
//! ```text
//! condition   = conjunction { "OR" conjunction }
//! conjunction = negation { "AND" negation }
//! negation    = { "NOT" } ( predicate | "(" condition ")" )
//! predicate   = operand comparator operand
//!             | operand "BETWEEN" operand "AND" operand
//!             | operand "IN" list
//!             | call
//!
//! update      = clause { clause }
//! clause      = ( "SET" | "REMOVE" | "ADD" | "DELETE" ) action { "," action }
//! action      = path "=" sum | path | path ":value"
//! sum         = term [ ( "+" | "-" ) term ]
//! term        = operand | "(" sum ")"
//!
//! operand     = path | ":value" | call | "(" operand ")"
//! call        = function list
//! list        = "(" operand { "," operand } ")"
//! path        = name { "." name | "[0]" }
//! ```
//!
//! [conditions]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.OperatorsAndFunctions.html
//! [update expressions]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/Expressions.UpdateExpressions.html

use super::lexer::{Keyword, Lexer, Token, TokenKind};
use super::syntax_error::SyntaxError;
use super::tree::{
    Action, Clause, Comparator, Condition, ConditionExpression, Function, Language, MAX_NESTING,
    Operand, Operation, Path, Predicate, Segment,
};

type Parsed<'a, T> = Result<T, SyntaxError<'a>>;

pub fn parse_condition(text: &str) -> Parsed<'_, ConditionExpression<'_>> {
    let mut parser = Parser::new(text, Language::Condition)?;
    let whole = parser.disjunction()?;
    parser.finish(SyntaxError::TextAfterEnd)?;
    Ok(ConditionExpression {
        is_parenthesized: matches!(whole, Part::Parenthesized(_)),
        root: parser.expect_condition(whole)?,
    })
}

/// Parses an update expression, and returns the actions of all its clauses.
pub fn parse_update(text: &str) -> Parsed<'_, Vec<Action<'_>>> {
    let mut parser = Parser::new(text, Language::Update)?;
    let mut actions = Vec::new();
    while parser.next.kind != TokenKind::End {
        let clause = Clause::parse(parser.advance().text).ok_or(SyntaxError::NoClause)?;
        parser.actions(clause, &mut actions)?;
    }
    Ok(actions)
}

/// Parses one clause without its keyword, as `Update::set` gets it, and appends its actions.
pub(in crate::transaction) fn parse_clause<'a>(
    clause: Clause,
    text: &'a str,
    actions: &mut Vec<Action<'a>>,
) -> Parsed<'a, ()> {
    let mut parser = Parser::new(text, Language::Update)?;
    let first = parser.next.text;
    if first.eq_ignore_ascii_case(clause.keyword())
        && let TokenKind::Name | TokenKind::NamePlaceholder = parser.lexer.clone().next_token().kind
    {
        return Err(SyntaxError::RepeatedKeyword(first));
    }
    parser.actions(clause, actions)?;
    parser.finish(SyntaxError::MalformedAction(clause))
}

/// A part of an expression. After a `(`, the parser can't know yet whether an operand follows, as
/// in `(a) < :v`, or a condition, as in `(a < :v)`.
enum Part<'a> {
    Operand(Operand<'a>),
    Condition(Condition<'a>),
    /// A condition in parentheses.
    Parenthesized(Condition<'a>),
}

impl<'a> Part<'a> {
    fn into_operand(self) -> Parsed<'a, Operand<'a>> {
        match self {
            Self::Operand(operand) => Ok(operand),
            Self::Condition(_) | Self::Parenthesized(_) => Err(SyntaxError::ComparesCondition),
        }
    }

    fn parenthesized(self) -> Parsed<'a, Self> {
        match self {
            Self::Operand(operand) => Ok(Self::Operand(operand.parenthesized())),
            Self::Condition(condition) => Ok(Self::Parenthesized(condition)),
            Self::Parenthesized(_) => Err(SyntaxError::RedundantParentheses),
        }
    }
}

impl<'a> From<Predicate<'a>> for Part<'a> {
    fn from(predicate: Predicate<'a>) -> Self {
        Self::Condition(Condition::Predicate(Box::new(predicate)))
    }
}

struct Parser<'a> {
    text: &'a str,
    language: Language,
    lexer: Lexer<'a>,
    /// The first token that has not been consumed.
    next: Token<'a>,
    /// The offset after the last token that has been consumed.
    consumed: usize,
    /// The number of open parentheses.
    depth: usize,
}

// Conditions.
impl<'a> Parser<'a> {
    fn disjunction(&mut self) -> Parsed<'a, Part<'a>> {
        let first = self.conjunction()?;
        self.junction(first, Keyword::Or, Self::conjunction, Condition::Or)
    }

    fn conjunction(&mut self) -> Parsed<'a, Part<'a>> {
        let first = self.negation()?;
        self.junction(first, Keyword::And, Self::negation, Condition::And)
    }

    /// Reads the parts that `keyword` joins to `first`, if there are any.
    fn junction(
        &mut self,
        first: Part<'a>,
        keyword: Keyword,
        read_part: fn(&mut Self) -> Parsed<'a, Part<'a>>,
        join: fn(Vec<Condition<'a>>) -> Condition<'a>,
    ) -> Parsed<'a, Part<'a>> {
        if self.next.kind != TokenKind::Keyword(keyword) {
            return Ok(first);
        }
        let mut parts = vec![self.expect_condition(first)?];
        while self.accept(TokenKind::Keyword(keyword)) {
            let part = read_part(self)?;
            parts.push(self.expect_condition(part)?);
        }
        Ok(Part::Condition(join(parts)))
    }

    fn negation(&mut self) -> Parsed<'a, Part<'a>> {
        let mut count = 0_usize;
        while self.accept(TokenKind::Keyword(Keyword::Not)) {
            count += 1;
        }
        let first = match self.next.kind {
            TokenKind::OpenParenthesis => self.group(),
            _ => self.primary(),
        };
        let part = self.comparison(first?)?;
        self.negated(part, count)
    }

    /// Reads a condition or an operand in parentheses.
    fn group(&mut self) -> Parsed<'a, Part<'a>> {
        self.open()?;
        let inner = self.disjunction()?;
        self.close(SyntaxError::ListWithoutIn)?;
        inner.parenthesized()
    }

    /// Puts `count` times `NOT` before a part. A longer chain becomes one or two with the same
    /// meaning, so that only parentheses can make a tree deep.
    fn negated(&self, part: Part<'a>, count: usize) -> Parsed<'a, Part<'a>> {
        if count == 0 {
            return Ok(part);
        }
        let not = |condition| Condition::Not(Box::new(condition));
        let once = not(self.expect_condition(part)?);
        Ok(Part::Condition(if count % 2 == 1 {
            once
        } else {
            not(once)
        }))
    }

    /// Reads the rest of a comparison that begins with `left`. Returns `left` itself if no
    /// comparator, `BETWEEN` or `IN` follows.
    fn comparison(&mut self, left: Part<'a>) -> Parsed<'a, Part<'a>> {
        let predicate = match self.next.kind {
            TokenKind::Comparator(comparator) => {
                self.advance();
                Predicate::Compare(left.into_operand()?, comparator, self.operand()?)
            }
            TokenKind::Keyword(Keyword::Between) => {
                self.advance();
                let operand = left.into_operand()?;
                let low = self.operand()?;
                self.require(TokenKind::Keyword(Keyword::And), SyntaxError::OneBound)?;
                let high = self.operand()?;
                Predicate::Between { operand, low, high }
            }
            TokenKind::Keyword(Keyword::In) => {
                self.advance();
                Predicate::In(left.into_operand()?, self.list()?)
            }
            _ => return Ok(left),
        };
        match self.next.kind {
            TokenKind::Comparator(_) | TokenKind::Keyword(Keyword::Between | Keyword::In) => {
                Err(SyntaxError::ComparesCondition)
            }
            _ => Ok(predicate.into()),
        }
    }

    fn expect_condition(&self, part: Part<'a>) -> Parsed<'a, Condition<'a>> {
        match part {
            Part::Condition(condition) | Part::Parenthesized(condition) => Ok(condition),
            Part::Operand(_) => Err(self.error_after_operand(SyntaxError::ComparesNothing)),
        }
    }
}

// Updates.
impl<'a> Parser<'a> {
    fn actions(&mut self, clause: Clause, actions: &mut Vec<Action<'a>>) -> Parsed<'a, ()> {
        loop {
            actions.push(self.action(clause)?);
            if !self.accept(TokenKind::Comma) {
                return Ok(());
            }
        }
    }

    fn action(&mut self, clause: Clause) -> Parsed<'a, Action<'a>> {
        let malformed = SyntaxError::MalformedAction(clause);
        let start = self.next.start;
        let target = match self.next.kind {
            TokenKind::Name | TokenKind::NamePlaceholder => self.path()?,
            _ => return Err(self.error(malformed)),
        };
        let mut value = || {
            let placeholder = self.require(TokenKind::ValuePlaceholder, malformed)?;
            Ok(Operand::Value(placeholder))
        };
        let operation = match clause {
            Clause::Add => Operation::Add(value()?),
            Clause::Delete => Operation::Delete(value()?),
            Clause::Remove => Operation::Remove,
            Clause::Set => {
                self.require(TokenKind::Comparator(Comparator::Equal), malformed)?;
                Operation::Set(self.sum()?)
            }
        };
        Ok(Action {
            text: self.text.get(start..self.consumed).unwrap_or_default(),
            target,
            operation,
        })
    }

    fn sum(&mut self) -> Parsed<'a, Operand<'a>> {
        let left = self.operand()?;
        let TokenKind::Sign(sign) = self.next.kind else {
            return Ok(left);
        };
        self.advance();
        let terms = [left, self.operand()?];
        let is_nested = terms
            .iter()
            .any(|term| matches!(term, Operand::Arithmetic(..)));
        if is_nested || matches!(self.next.kind, TokenKind::Sign(_)) {
            return Err(SyntaxError::SeveralSigns);
        }
        Ok(Operand::Arithmetic(sign, Box::new(terms)))
    }
}

// What both languages have.
impl<'a> Parser<'a> {
    fn operand(&mut self) -> Parsed<'a, Operand<'a>> {
        if self.next.kind != TokenKind::OpenParenthesis {
            return self.primary()?.into_operand();
        }
        self.open()?;
        let (inner, otherwise) = match self.language {
            Language::Condition => (self.operand(), SyntaxError::ComparesCondition),
            Language::Update => (self.sum(), SyntaxError::MalformedAction(Clause::Set)),
        };
        let inner = inner?;
        self.close(otherwise)?;
        Ok(inner.parenthesized())
    }

    /// Reads a path, a value or a call.
    fn primary(&mut self) -> Parsed<'a, Part<'a>> {
        match self.next.kind {
            TokenKind::Name | TokenKind::NamePlaceholder => {
                self.path().map(Operand::Path).map(Part::Operand)
            }
            TokenKind::ValuePlaceholder => Ok(Part::Operand(Operand::Value(self.advance().text))),
            TokenKind::Function => self.call(),
            _ => Err(self.error(SyntaxError::NoOperand(self.next.text, self.language))),
        }
    }

    fn call(&mut self) -> Parsed<'a, Part<'a>> {
        let name = self.advance().text;
        let mut known = Function::available_in(self.language).iter();
        let Some(function) = known.find(|function| function.as_str() == name) else {
            return Err(SyntaxError::UnknownFunction(name, self.language));
        };
        apply(*function, self.list()?)
    }

    fn list(&mut self) -> Parsed<'a, Vec<Operand<'a>>> {
        if self.next.kind != TokenKind::OpenParenthesis {
            return Err(self.error(SyntaxError::InWithoutList));
        }
        self.open()?;
        let mut operands = Vec::new();
        loop {
            match self.operand()? {
                Operand::Arithmetic(..) => return Err(SyntaxError::MalformedList),
                operand => operands.push(operand),
            }
            if !self.accept(TokenKind::Comma) {
                self.close(SyntaxError::MalformedList)?;
                return Ok(operands);
            }
        }
    }

    /// Reads a path. The next token has to be a name, or a placeholder for one.
    fn path(&mut self) -> Parsed<'a, Path<'a>> {
        let mut segments = vec![Segment::Name(self.advance().text)];
        loop {
            if self.accept(TokenKind::Dot) {
                segments.push(self.member()?);
            } else if self.next.kind == TokenKind::Index {
                let digits = self.advance().text.trim_matches(['[', ']']).trim_ascii();
                segments.push(Segment::Index(digits));
            } else {
                return Ok(Path {
                    segments,
                    is_parenthesized: false,
                });
            }
        }
    }

    fn member(&mut self) -> Parsed<'a, Segment<'a>> {
        match self.next.kind {
            TokenKind::Name | TokenKind::NamePlaceholder => Ok(Segment::Name(self.advance().text)),
            TokenKind::ValuePlaceholder => Err(SyntaxError::ValueInPath),
            TokenKind::Number => Err(SyntaxError::NumberInPath),
            _ => Err(SyntaxError::DotWithoutName),
        }
    }
}

// Tokens and errors.
impl<'a> Parser<'a> {
    fn new(text: &'a str, language: Language) -> Parsed<'a, Self> {
        let mut lexer = Lexer::new(text, language);
        let next = lexer.next().ok_or(SyntaxError::Empty)?;
        Ok(Self {
            text,
            language,
            lexer,
            next,
            consumed: 0,
            depth: 0,
        })
    }

    fn advance(&mut self) -> Token<'a> {
        self.consumed = self.next.end();
        std::mem::replace(&mut self.next, self.lexer.next_token())
    }

    /// Consumes the next token if it is of this kind, and returns whether it was.
    fn accept(&mut self, kind: TokenKind) -> bool {
        let is_wanted = self.next.kind == kind;
        if is_wanted {
            self.advance();
        }
        is_wanted
    }

    /// Consumes a token that has to follow an operand, and returns its text.
    fn require(&mut self, kind: TokenKind, otherwise: SyntaxError<'a>) -> Parsed<'a, &'a str> {
        if self.next.kind == kind {
            Ok(self.advance().text)
        } else {
            Err(self.error_after_operand(otherwise))
        }
    }

    /// Consumes the next token, which has to be a `(`.
    fn open(&mut self) -> Parsed<'a, ()> {
        if self.depth == MAX_NESTING {
            return Err(SyntaxError::TooDeep);
        }
        self.depth += 1;
        self.advance();
        Ok(())
    }

    fn close(&mut self, otherwise: SyntaxError<'a>) -> Parsed<'a, ()> {
        if self.next.kind == TokenKind::End {
            return Err(SyntaxError::Unclosed);
        }
        self.require(TokenKind::CloseParenthesis, otherwise)?;
        self.depth -= 1;
        Ok(())
    }

    fn finish(&self, otherwise: SyntaxError<'a>) -> Parsed<'a, ()> {
        match self.next.kind {
            TokenKind::End => Ok(()),
            _ => Err(self.error_after_operand(otherwise)),
        }
    }

    /// Returns the error for an unexpected next token. That is `otherwise`, unless the token is a
    /// mistake in itself, such as a quotation mark.
    fn error(&self, otherwise: SyntaxError<'a>) -> SyntaxError<'a> {
        let is_condition = self.language == Language::Condition;
        match (self.next.kind, self.next.text) {
            (TokenKind::Number, _) => SyntaxError::Number,
            (TokenKind::Sign(sign), _) if is_condition => SyntaxError::ArithmeticInCondition(sign),
            (TokenKind::CloseParenthesis, _) if self.depth == 0 => SyntaxError::Unopened,
            (TokenKind::Unknown, ":" | "#") => SyntaxError::EmptyPlaceholder,
            (TokenKind::Unknown, "[") => SyntaxError::MalformedIndex,
            (TokenKind::Unknown, "==") => SyntaxError::DoubleEquals,
            (TokenKind::Unknown, text @ ("!" | "&" | "|")) if is_condition => {
                SyntaxError::RustOperator(text)
            }
            (TokenKind::Unknown, text) => SyntaxError::UnknownCharacter(text),
            _ => otherwise,
        }
    }

    /// Like [`error`](Self::error), for a token that directly follows an operand.
    fn error_after_operand(&self, otherwise: SyntaxError<'a>) -> SyntaxError<'a> {
        match self.next.kind {
            TokenKind::Name | TokenKind::NamePlaceholder | TokenKind::Function => {
                SyntaxError::NoOperatorBefore(self.next.text)
            }
            TokenKind::Keyword(Keyword::Not) => SyntaxError::NotAfterOperand,
            _ => self.error(otherwise),
        }
    }
}

/// Builds the node for a call, if the function takes this number and these kinds of operands.
fn apply<'a>(function: Function, operands: Vec<Operand<'a>>) -> Parsed<'a, Part<'a>> {
    let mut operands = operands.into_iter();
    let (Some(first), second, None) = (operands.next(), operands.next(), operands.next()) else {
        return Err(SyntaxError::WrongOperands);
    };
    Ok(match (function, first, second) {
        (Function::AttributeExists, Operand::Path(path), None) => {
            Predicate::AttributeExists(path).into()
        }
        (Function::AttributeNotExists, Operand::Path(path), None) => {
            Predicate::AttributeNotExists(path).into()
        }
        (Function::AttributeType, operand, Some(name)) => {
            Predicate::AttributeType(operand, name).into()
        }
        (Function::BeginsWith, whole, Some(prefix)) => Predicate::BeginsWith(whole, prefix).into(),
        (Function::Contains, whole, Some(part)) => Predicate::Contains(whole, part).into(),
        (Function::Size, operand, None) => Part::Operand(Operand::Size(Box::new(operand))),
        (Function::IfNotExists, Operand::Path(path), Some(default)) => {
            Part::Operand(Operand::IfNotExists(path, Box::new(default)))
        }
        (Function::ListAppend, front, Some(back)) => {
            Part::Operand(Operand::ListAppend(Box::new([front, back])))
        }
        _ => return Err(SyntaxError::WrongOperands),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(text: &str) -> Condition<'_> {
        parse_condition(text).unwrap().root
    }

    #[test]
    fn not_binds_more_tightly_than_and_and_and_more_tightly_than_or() {
        assert_eq!(
            tree("a = :a or not b = :b and c between :c and d OR e . f [0] < :e"),
            tree("(a=:a) OR ((NOT (b=:b)) AND (c BETWEEN (:c) AND (d))) OR (e.f[0]<:e)"),
        );
        assert_eq!(tree("NOT NOT NOT a = :a"), tree("NOT a = :a"));
        assert_ne!(tree("NOT NOT a = :a"), tree("NOT a = :a"));
    }

    #[test]
    fn an_index_may_have_spaces_around_its_number_but_not_in_it() {
        assert_eq!(tree("a[ 10\t] < :a"), tree("a[10] < :a"));
        for text in ["a[1 0] < :a", "a[ ] < :a"] {
            assert_eq!(parse_condition(text), Err(SyntaxError::MalformedIndex));
        }
    }

    #[test]
    fn the_keyword_of_a_clause_is_also_a_name() {
        let actions = parse_update("set add = :a, b.set = remove remove set ADD n:n").unwrap();
        let texts: Vec<_> = actions.iter().map(|action| action.text).collect();
        assert_eq!(texts, ["add = :a", "b.set = remove", "set", "n:n"]);
    }

    #[test]
    fn nesting_is_limited_and_the_deepest_tree_fits_the_stack_of_a_thread() {
        for (open, inner) in [
            ("a = :a OR b = :b AND NOT NOT (", "a = :a"),
            ("(", "b"),
            ("size(", "b"),
        ] {
            let nested = |depth| format!("{}{inner}{}", open.repeat(depth), ")".repeat(depth));
            let is_too_deep = |depth| parse_condition(&nested(depth)) == Err(SyntaxError::TooDeep);
            assert!(!is_too_deep(MAX_NESTING), "{open}");
            assert!(
                is_too_deep(MAX_NESTING + 1) && is_too_deep(100_000),
                "{open}"
            );
        }
        let update = format!("SET a = {}", "(a + ".repeat(100_000));
        assert_eq!(parse_update(&update).unwrap_err(), SyntaxError::TooDeep);
    }

    #[test]
    fn a_long_chain_makes_no_deep_tree() {
        for link in ["NOT ", "a = :a AND ", "a = :a OR ", "a."] {
            tree(&format!("{}a = :a", link.repeat(100_000)));
        }
    }
}
