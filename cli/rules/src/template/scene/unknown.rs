//! Placeholders for the parts of a string that only a deployment knows, such as the Region.
//!
//! Each placeholder is one character from a private use plane of Unicode. A string that contains
//! placeholders can therefore be joined, split and compared like any other.

use wildmatch::WildMatch;

use super::Scene;
use crate::model::{Read, Unread, all};

const FIRST: u32 = 0xF_0000;

/// A part of a string, and the reason why it is not known.
#[derive(Clone)]
pub(super) struct Unknown {
    origin: Origin,
    /// Two parts with the same origin and id count as equal.
    id: String,
    /// The words by which a report refers to it.
    name: String,
    why: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// A name that CloudFormation generates. No literal text in the template can equal it.
    Generated,
    /// One word, such as the region.
    Word,
    /// Any text.
    Outside,
}

impl Scene<'_> {
    /// Returns the placeholder for the unknown value with this name.
    pub(super) fn unknown(
        &self,
        origin: Origin,
        name: &str,
        why: impl FnOnce() -> String,
    ) -> String {
        self.placeholder(origin, name, name, why)
    }

    fn placeholder(
        &self,
        origin: Origin,
        id: &str,
        name: &str,
        why: impl FnOnce() -> String,
    ) -> String {
        let mut all = self.unknowns.borrow_mut();
        let place = all
            .iter()
            .position(|unknown| unknown.origin == origin && unknown.id == id);
        let place = place.unwrap_or_else(|| {
            all.push(Unknown {
                origin,
                id: id.to_owned(),
                name: name.to_owned(),
                why: why(),
            });
            all.len() - 1
        });
        char::from_u32(FIRST + place as u32).into_iter().collect()
    }

    /// Returns the placeholder for a value that is known only at deployment.
    pub(super) fn later(&self, origin: Origin, name: &str) -> String {
        self.unknown(origin, name, || {
            format!("{name} is known only at deployment; run `doctor` on the stack")
        })
    }

    /// Returns the placeholder for a value that can't be read. Values that have the same reason
    /// share one, because they can be two spellings of one expression.
    pub(super) fn unreadable(&self, name: &str, why: &Unread) -> String {
        self.placeholder(Origin::Outside, &why.0, name, || why.0.clone())
    }

    /// Returns whether a string has a placeholder of [`unreadable`](Self::unreadable). Two such
    /// strings can be equal although their values differ.
    pub(crate) fn has_unreadable(&self, text: &str) -> bool {
        let mut parts = text.chars().filter_map(|c| self.behind(c));
        parts.any(|unknown| unknown.id == unknown.why)
    }

    fn behind(&self, character: char) -> Option<Unknown> {
        let place = u32::from(character).checked_sub(FIRST)?;
        self.unknowns.borrow().get(place as usize).cloned()
    }

    pub(super) fn has(&self, text: &str, origin: Origin) -> bool {
        text.chars()
            .filter_map(|c| self.behind(c))
            .any(|unknown| unknown.origin == origin)
    }

    /// Fails if a string contains a placeholder. If it has several, the error names one that the
    /// user can't supply, such as an import, because that would remain after they have passed the
    /// partition, the Region and the account.
    pub(crate) fn known(&self, text: &str) -> Read<()> {
        text.chars()
            .filter_map(|c| self.behind(c))
            .min_by_key(|unknown| unknown.origin != Origin::Outside)
            .map_or(Ok(()), |unknown| Err(Unread(unknown.why)))
    }

    /// Returns a string with readable names in place of its placeholders.
    pub(crate) fn shown(&self, text: &str) -> String {
        let show = |character: char| match self.behind(character) {
            Some(unknown) if text.len() == character.len_utf8() => unknown.name,
            Some(unknown) => format!("${{{}}}", unknown.name),
            None => character.to_string(),
        };
        text.chars().map(show).collect()
    }

    /// Returns whether a resource of a policy covers an ARN. The partition is another rule's
    /// problem.
    pub(crate) fn covers(&self, pattern: &str, arn: &str) -> Read<bool> {
        let [patterns, parts] = [pattern, arn].map(|text| text.splitn(6, ':').collect::<Vec<_>>());
        if parts.len() < 6 || patterns.len() < 3 || (patterns.len() < 6 && !pattern.ends_with('*'))
        {
            return self.matches(pattern, arn);
        }
        all(patterns
            .iter()
            .zip(parts)
            .skip(2)
            .map(|(pattern, part)| self.matches(pattern, part)))
    }

    fn matches(&self, pattern: &str, text: &str) -> Read<bool> {
        if pattern == text || WildMatch::new(pattern).matches(text) {
            return Ok(true);
        }
        let same = pattern
            .chars()
            .zip(text.chars())
            .take_while(|(left, right)| left == right)
            .count();
        let [pattern, text] =
            [pattern, text].map(|whole| whole.chars().skip(same).collect::<String>());
        let is_open = |c: char| matches!(c, '*' | '?') || self.behind(c).is_some();
        let can_agree = |ends: Option<(char, char)>| {
            ends.is_some_and(|(left, right)| left == right || is_open(left) || is_open(right))
        };
        let is_possible = can_agree(pattern.chars().next().zip(text.chars().next()))
            && can_agree(pattern.chars().next_back().zip(text.chars().next_back()))
            && !self.has(&pattern, Origin::Generated)
            && (!self.has(&text, Origin::Generated) || pattern.chars().any(is_open));
        if is_possible {
            self.known(&(text + &pattern))?;
        }
        Ok(false)
    }
}
