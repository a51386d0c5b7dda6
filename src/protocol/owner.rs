//! Whom a record belongs to, where its id does not say that (I10).
//!
//! Suppose that an HTTP handler calls `run` with an order's id, and two clients choose the same id.
//! Both would use one record, and the second would get the result of the first. So an attempt
//! appends its owners to its token, which stands in the record as `claim_token` and as the start of
//! `claim_origin`. Earlier versions of the crate only compare these values, so they accept them.

use std::sync::Arc;

use super::hash::sha256;
use super::record::{FencingToken, Record};
use crate::error::OwnerKind;

/// The character before each owner in a token.
const SEPARATOR: char = ';';

impl OwnerKind {
    const ALL: [Self; 2] = [Self::Consumer, Self::Client];

    /// Returns the text that precedes the owner's hash in a token.
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            Self::Consumer => ";consumer=",
            Self::Client => ";client=",
        }
    }
}

/// The owners of an attempt, as the text that its token ends with. Most attempts have none.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Owners(Option<Arc<str>>);

impl Owners {
    pub(crate) fn new(consumer: Option<&str>, client: Option<&str>) -> Self {
        if consumer.or(client).is_none() {
            return Self::default();
        }
        let text: String = (OwnerKind::ALL.into_iter().zip([consumer, client]))
            .filter_map(|(kind, name)| Some(format!("{}{:.32}", kind.prefix(), sha256(name?))))
            .collect();
        Self(Some(text.into()))
    }

    /// Creates a token that no other claim has, and that names these owners.
    pub(crate) fn new_token(&self) -> FencingToken {
        let token = FencingToken::random();
        match &self.0 {
            Some(owners) => FencingToken::new([token.as_str(), owners].concat()),
            None => token,
        }
    }
}

impl FencingToken {
    /// Returns the token without its owners, for ids whose length or form is fixed.
    pub fn random_part(&self) -> &str {
        let token = self.as_str();
        token.split(SEPARATOR).next().unwrap_or(token)
    }

    /// Returns the kind of each owner of this token, and the part of the token that names that owner.
    pub(crate) fn owners(&self) -> impl Iterator<Item = (OwnerKind, String)> {
        self.as_str().split(SEPARATOR).skip(1).filter_map(|owner| {
            let owner = format!("{SEPARATOR}{owner}");
            let mut kinds = OwnerKind::ALL.into_iter();
            Some((kinds.find(|kind| owner.starts_with(kind.prefix()))?, owner))
        })
    }
}

impl Record {
    /// Returns the kind of owner in which the record differs from the attempt with this token. A kind
    /// that only one of the two has is not compared.
    pub(crate) fn other_owner(&self, mine: &FencingToken) -> Option<OwnerKind> {
        let (kind, _) = mine.owners().find(|(kind, owner)| {
            let mut stored = self.token.iter().chain(&self.origin);
            stored.any(|token| {
                token.as_str().contains(kind.prefix()) && !token.as_str().contains(owner)
            })
        })?;
        Some(kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::record::Status;

    fn token(consumer: Option<&str>, client: Option<&str>) -> FencingToken {
        Owners::new(consumer, client).new_token()
    }

    #[test]
    fn each_kind_is_compared_only_if_both_sides_have_it() {
        let stored = token(Some("orders"), Some("alice"));
        let mut held = Record::new(Status::InProgress);
        let mut released = Record::new(Status::InProgress);
        released.origin = Some(FencingToken::new(format!("{}/2@steps:1", stored.as_str())));
        held.token = Some(stored);
        for (consumer, client, expected) in [
            (None, None, None),
            (Some("orders"), None, None),
            (None, Some("alice"), None),
            (Some("orders"), Some("bob"), Some(OwnerKind::Client)),
            (Some("mail"), Some("alice"), Some(OwnerKind::Consumer)),
        ] {
            let mine = token(consumer, client);
            assert_eq!(mine.random_part().len(), 32);
            assert_eq!(held.other_owner(&mine), expected);
            assert_eq!(released.other_owner(&mine), expected);
        }
        held.token = Some(token(None, None));
        assert_eq!(held.other_owner(&token(Some("mail"), Some("bob"))), None);
    }
}
