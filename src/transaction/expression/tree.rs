//! The syntax tree of a condition or an update expression. It borrows from the expression's text.

use std::cmp::Ordering;
use std::collections::HashMap;

/// The most parentheses that may be open at once. This limits the recursion of the parser, and of
/// everything that walks or drops a tree.
///
/// No expression that DynamoDB accepts is nested as deeply. DynamoDB allows 300 operators and
/// functions, and rejects a second pair of parentheses around the same part.
pub(super) const MAX_NESTING: usize = 320;

/// The two kinds of expression. They differ in their keywords and functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    Condition,
    Update,
}

/// A whole condition.
#[derive(Debug, PartialEq, Eq)]
pub struct ConditionExpression<'a> {
    pub root: Condition<'a>,
    /// Whether one pair of parentheses encloses the whole text.
    pub is_parenthesized: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    Or(Vec<Self>),
    And(Vec<Self>),
    Not(Box<Self>),
    /// The box keeps a condition small, and with it the stack frames of the parser.
    Predicate(Box<Predicate<'a>>),
}

impl<'a> Condition<'a> {
    pub fn as_predicate(&self) -> Option<&Predicate<'a>> {
        match self {
            Self::Predicate(predicate) => Some(predicate),
            _ => None,
        }
    }

    /// Returns all predicates from left to right, including those under a `NOT`.
    pub fn predicates(&self) -> impl Iterator<Item = &Predicate<'a>> {
        let mut next = Some(self);
        let mut later = Vec::new();
        std::iter::from_fn(move || {
            loop {
                match next.take().or_else(|| later.pop())? {
                    Self::Or(parts) | Self::And(parts) => later.extend(parts.iter().rev()),
                    Self::Not(negated) => next = Some(negated),
                    Self::Predicate(predicate) => return Some(predicate.as_ref()),
                }
            }
        })
    }

    /// Returns the comparisons of all predicates.
    pub fn comparisons(&self) -> impl Iterator<Item = Comparison<'_>> {
        self.predicates().flat_map(Predicate::comparisons)
    }

    /// Counts the operators and functions, whose number DynamoDB limits.
    pub fn operators(&self) -> usize {
        match self {
            Self::Or(parts) | Self::And(parts) => {
                parts.len().saturating_sub(1) + parts.iter().map(Self::operators).sum::<usize>()
            }
            Self::Not(negated) => 1 + negated.operators(),
            Self::Predicate(predicate) => predicate.operators(),
        }
    }
}

/// A condition that has no other condition inside it.
#[derive(Debug, PartialEq, Eq)]
pub enum Predicate<'a> {
    Compare(Operand<'a>, Comparator, Operand<'a>),
    Between {
        operand: Operand<'a>,
        low: Operand<'a>,
        high: Operand<'a>,
    },
    In(Operand<'a>, Vec<Operand<'a>>),
    AttributeExists(Path<'a>),
    AttributeNotExists(Path<'a>),
    AttributeType(Operand<'a>, Operand<'a>),
    BeginsWith(Operand<'a>, Operand<'a>),
    Contains(Operand<'a>, Operand<'a>),
}

impl Predicate<'_> {
    /// Returns the comparisons that this predicate makes. `:n < a` gives `a > :n`, with the value on
    /// the right, and `a BETWEEN :x AND :y` gives `a >= :x` and `a <= :y`.
    pub fn comparisons(&self) -> impl Iterator<Item = Comparison<'_>> {
        let comparison = |left, comparator, right| {
            Some(Comparison {
                left,
                comparator,
                right,
            })
        };
        let both = match self {
            Self::Compare(value @ Operand::Value(_), comparator, other) => {
                [comparison(other, comparator.flipped(), value), None]
            }
            Self::Compare(left, comparator, right) => [comparison(left, *comparator, right), None],
            Self::Between { operand, low, high } => [
                comparison(operand, Comparator::GreaterOrEqual, low),
                comparison(operand, Comparator::LessOrEqual, high),
            ],
            _ => [None, None],
        };
        both.into_iter().flatten()
    }

    fn operators(&self) -> usize {
        let sizes = |operand: &Operand<'_>| usize::from(matches!(operand, Operand::Size(_)));
        match self {
            Self::Compare(left, _, right)
            | Self::AttributeType(left, right)
            | Self::BeginsWith(left, right)
            | Self::Contains(left, right) => 1 + sizes(left) + sizes(right),
            // DynamoDB does not document whether the `AND` of a `BETWEEN` counts.
            Self::Between { operand, low, high } => 2 + sizes(operand) + sizes(low) + sizes(high),
            Self::In(operand, list) => 1 + sizes(operand) + list.iter().map(sizes).sum::<usize>(),
            Self::AttributeExists(_) | Self::AttributeNotExists(_) => 1,
        }
    }
}

/// Two operands that a predicate compares.
#[derive(Clone, Copy, Debug)]
pub struct Comparison<'a> {
    pub left: &'a Operand<'a>,
    pub comparator: Comparator,
    pub right: &'a Operand<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparator {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "<>",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }

    /// Returns whether the comparator needs operands that have an order.
    pub fn is_ordering(self) -> bool {
        !matches!(self, Self::Equal | Self::NotEqual)
    }

    /// Returns whether the comparator is true for two operands that compare as `order`.
    pub fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// Returns the comparator that means the same if the operands swap places.
    fn flipped(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}

/// Something that has a value. Only a condition has `Size`, and only an update has the variants
/// after it.
#[derive(Debug, PartialEq, Eq)]
pub enum Operand<'a> {
    Path(Path<'a>),
    /// A placeholder such as `:v`.
    Value(&'a str),
    Size(Box<Self>),
    IfNotExists(Path<'a>, Box<Self>),
    ListAppend(Box<[Self; 2]>),
    Arithmetic(Sign, Box<[Self; 2]>),
}

impl<'a> Operand<'a> {
    /// Notes that the operand stands in parentheses.
    pub(super) fn parenthesized(mut self) -> Self {
        if let Self::Path(path) = &mut self {
            path.is_parenthesized = true;
        }
        self
    }

    pub fn as_path(&self) -> Option<&Path<'a>> {
        match self {
            Self::Path(path) => Some(path),
            _ => None,
        }
    }

    /// Returns the entry of `values` for this operand, if the operand is a placeholder.
    pub fn value_in<'v, V>(&self, values: &'v HashMap<String, V>) -> Option<&'v V> {
        match self {
            Self::Value(placeholder) => values.get(*placeholder),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    Plus,
    Minus,
}

impl Sign {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Plus => "+",
            Self::Minus => "-",
        }
    }
}

/// A document path, such as `#a.b[0]`. Two paths are equal if their segments are.
#[derive(Debug, Eq)]
pub struct Path<'a> {
    /// The segments, of which the first is always a name.
    pub segments: Vec<Segment<'a>>,
    /// Whether the path has parentheses of its own, as in `a = (b)`.
    pub is_parenthesized: bool,
}

impl PartialEq for Path<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.segments == other.segments
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Segment<'a> {
    /// The name of an attribute or of a map's member, or a placeholder for that name.
    Name(&'a str),
    /// The digits of an index into a list.
    Index(&'a str),
}

impl<'a> Segment<'a> {
    /// Replaces a placeholder with the name that it stands for in `names`.
    pub fn resolved(self, names: Option<&'a HashMap<String, String>>) -> Self {
        match (self, names) {
            (Self::Name(name), Some(names)) => {
                Self::Name(names.get(name).map_or(name, |name| name))
            }
            _ => self,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    AttributeExists,
    AttributeNotExists,
    AttributeType,
    BeginsWith,
    Contains,
    Size,
    IfNotExists,
    ListAppend,
}

impl Function {
    pub fn available_in(language: Language) -> &'static [Self] {
        match language {
            Language::Condition => &[
                Self::AttributeExists,
                Self::AttributeNotExists,
                Self::AttributeType,
                Self::BeginsWith,
                Self::Contains,
                Self::Size,
            ],
            Language::Update => &[Self::IfNotExists, Self::ListAppend],
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::AttributeExists => "attribute_exists",
            Self::AttributeNotExists => "attribute_not_exists",
            Self::AttributeType => "attribute_type",
            Self::BeginsWith => "begins_with",
            Self::Contains => "contains",
            Self::Size => "size",
            Self::IfNotExists => "if_not_exists",
            Self::ListAppend => "list_append",
        }
    }
}

/// One of the four clauses of an update expression, named after its keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clause {
    Set,
    Remove,
    Add,
    Delete,
}

impl Clause {
    pub const ALL: [Self; 4] = [Self::Set, Self::Remove, Self::Add, Self::Delete];

    /// Returns the clause that begins with this word, in upper or lower case.
    pub(super) fn parse(word: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|clause| word.eq_ignore_ascii_case(clause.keyword()))
    }

    pub fn keyword(self) -> &'static str {
        match self {
            Self::Set => "SET",
            Self::Remove => "REMOVE",
            Self::Add => "ADD",
            Self::Delete => "DELETE",
        }
    }
}

/// One comma-separated part of a clause, such as `a = :a` in `SET`.
#[derive(Debug)]
pub struct Action<'a> {
    /// The action as it is written, for errors.
    pub text: &'a str,
    /// The attribute that the action changes.
    pub target: Path<'a>,
    pub operation: Operation<'a>,
}

/// What an action does to its target. `Add` and `Delete` always have an [`Operand::Value`].
#[derive(Debug)]
pub enum Operation<'a> {
    Set(Operand<'a>),
    Remove,
    Add(Operand<'a>),
    Delete(Operand<'a>),
}
