//! Splits an expression into tokens.
//!
//! The lexer never fails. A character that the language does not have becomes a token of its own,
//! and the parser says what is wrong with it.

use super::tree::{Comparator, Language, Sign};

/// An operator of a condition that is a word. It may be written in upper or lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keyword {
    And,
    Or,
    Not,
    Between,
    In,
}

impl Keyword {
    fn parse(word: &str) -> Option<Self> {
        [Self::And, Self::Or, Self::Not, Self::Between, Self::In]
            .into_iter()
            .find(|keyword| word.eq_ignore_ascii_case(keyword.as_str()))
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::And => "AND",
            Self::Or => "OR",
            Self::Not => "NOT",
            Self::Between => "BETWEEN",
            Self::In => "IN",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A bare word, such as `status`. `SET` and the other words that begin a clause are names, too,
    /// because only their position tells them from an attribute.
    Name,
    /// A placeholder such as `#n`.
    NamePlaceholder,
    /// A placeholder such as `:v`.
    ValuePlaceholder,
    /// A word before `(`.
    Function,
    Keyword(Keyword),
    Comparator(Comparator),
    Sign(Sign),
    /// An index into a list, such as `[0]` or `[ 0 ]`.
    Index,
    Number,
    Dot,
    Comma,
    OpenParenthesis,
    CloseParenthesis,
    /// Any other character, a `:` or `#` without a name, a `[` without an index, or `==`.
    Unknown,
    /// The end of the text. [`Lexer`] as an iterator stops before this token.
    End,
}

#[derive(Clone, Copy, Debug)]
pub struct Token<'a> {
    pub kind: TokenKind,
    pub text: &'a str,
    /// The offset of the token's first byte in the expression.
    pub start: usize,
}

impl Token<'_> {
    /// Returns the offset after the token's last byte.
    pub fn end(&self) -> usize {
        self.start + self.text.len()
    }
}

/// An iterator over the tokens of an expression. It skips whitespace.
#[derive(Clone, Debug)]
pub struct Lexer<'a> {
    language: Language,
    length: usize,
    rest: &'a str,
    /// Whether the last token was a `.`. The next word is then a name, even if it is spelled like a
    /// keyword.
    follows_dot: bool,
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a str, language: Language) -> Self {
        Self {
            language,
            length: text.len(),
            rest: text,
            follows_dot: false,
        }
    }

    pub(super) fn next_token(&mut self) -> Token<'a> {
        let rest = self.rest.trim_ascii_start();
        let (kind, length) = self.classify(rest);
        let (text, after) = rest.split_at_checked(length).unwrap_or((rest, ""));
        self.rest = after;
        self.follows_dot = kind == TokenKind::Dot;
        let start = self.length - rest.len();
        Token { kind, text, start }
    }

    /// Returns the kind and the length of the token that `rest` begins with.
    fn classify(&self, rest: &str) -> (TokenKind, usize) {
        let mut characters = rest.chars();
        let Some(first) = characters.next() else {
            return (TokenKind::End, 0);
        };
        let after = characters.as_str();
        let comparator = |which: Comparator| (TokenKind::Comparator(which), which.as_str().len());
        let placeholder = |kind| match split_word(after) {
            ("", _) => (TokenKind::Unknown, 1),
            (name, _) => (kind, 1 + name.len()),
        };
        match first {
            '#' => placeholder(TokenKind::NamePlaceholder),
            ':' => placeholder(TokenKind::ValuePlaceholder),
            '=' if after.starts_with('=') => (TokenKind::Unknown, 2),
            '=' => comparator(Comparator::Equal),
            '<' if after.starts_with('>') => comparator(Comparator::NotEqual),
            '<' if after.starts_with('=') => comparator(Comparator::LessOrEqual),
            '<' => comparator(Comparator::Less),
            '>' if after.starts_with('=') => comparator(Comparator::GreaterOrEqual),
            '>' => comparator(Comparator::Greater),
            '+' => (TokenKind::Sign(Sign::Plus), 1),
            '-' => (TokenKind::Sign(Sign::Minus), 1),
            '.' => (TokenKind::Dot, 1),
            ',' => (TokenKind::Comma, 1),
            '(' => (TokenKind::OpenParenthesis, 1),
            ')' => (TokenKind::CloseParenthesis, 1),
            '[' => {
                let (digits, after) = split_digits(after.trim_ascii_start());
                match after.trim_ascii_start().strip_prefix(']') {
                    Some(after) if !digits.is_empty() => {
                        (TokenKind::Index, rest.len() - after.len())
                    }
                    _ => (TokenKind::Unknown, 1),
                }
            }
            '0'..='9' => (TokenKind::Number, split_digits(rest).0.len()),
            _ if first.is_alphabetic() || first == '_' => {
                let (word, after) = split_word(rest);
                (self.classify_word(word, after), word.len())
            }
            _ => (TokenKind::Unknown, first.len_utf8()),
        }
    }

    fn classify_word(&self, word: &str, after: &str) -> TokenKind {
        if self.follows_dot {
            TokenKind::Name
        } else if self.language == Language::Condition
            && let Some(keyword) = Keyword::parse(word)
        {
            TokenKind::Keyword(keyword)
        } else if after.trim_ascii_start().starts_with('(') {
            TokenKind::Function
        } else {
            TokenKind::Name
        }
    }
}

impl<'a> Iterator for Lexer<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        Some(self.next_token()).filter(|token| token.kind != TokenKind::End)
    }
}

/// Splits a string after its leading letters, digits and underscores. Letters of any alphabet
/// count, because `Update` replaces a name such as `größe` with a placeholder.
fn split_word(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(u8::is_ascii_digit).count())
}
