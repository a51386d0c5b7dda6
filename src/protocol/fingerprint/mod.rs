//! The fingerprint of a payload, and the rules for comparing two of them.
//!
//! `text.rs` has its stored form, `comparison.rs` the default fingerprint, and `chosen.rs` those that a
//! user can choose.

mod chosen;
mod comparison;
mod text;

pub(crate) use self::chosen::{ChosenPart, Fingerprints};
pub(crate) use self::comparison::{Comparison, ReadPayload};
#[cfg(feature = "event")]
pub(crate) use self::text::Form;
use self::text::Kind;
pub use self::text::{Chosen, Fingerprint};
pub(crate) use self::text::{RUN_PREFIX, STEPS_PREFIX, Scheme, Wrapper};
use crate::json;

impl Fingerprint {
    /// Makes the fingerprint of JSON text: two documents that mean the same have the same
    /// fingerprint.
    pub(crate) fn from_json(scheme: Scheme<'_>, text: &str) -> Result<Self, serde_json::Error> {
        Ok(scheme.fingerprint(&["json", &json::canonical(text)?]))
    }

    /// Makes the fingerprint of text that is not JSON, as it is.
    pub(crate) fn from_text(scheme: Scheme<'_>, text: &str) -> Self {
        scheme.fingerprint(&["text", text])
    }

    /// Makes the fingerprint of a whole body.
    pub(crate) fn from_body(wrapper: Option<Wrapper>, body: &str) -> Self {
        let scheme = Scheme::Body(wrapper);
        Self::from_json(scheme, body).unwrap_or_else(|_| Self::from_text(scheme, body))
    }

    /// Makes the fingerprint of the payload of a `run`, which is given as JSON text.
    pub(crate) fn from_run(json: &str) -> Result<Self, serde_json::Error> {
        let fingerprint = Self::from_json(Scheme::Run, json)?;
        // In records up to stored format 3, `None` counts as no payload.
        Ok(match json {
            "null" => fingerprint.or_earlier(Self::no_payload()),
            _ => fingerprint,
        })
    }

    /// Returns whether this fingerprint only keeps saved results of steps from being used for
    /// another payload. It is not compared with a
    /// completed record, and a claim that takes over a record with steps stores it only if the
    /// record has no fingerprint.
    pub fn is_for_steps(&self) -> bool {
        matches!(self.kind(), Kind::Steps | Kind::Deletion | Kind::NoPayload)
    }

    /// Returns whether a claim that takes over a record with steps overwrites the stored
    /// fingerprint with this one. That happens only if the service compares payloads. If the
    /// fingerprint for steps or that of a `run` did so, the record would no longer
    /// show which payload its saved results belong to (S13).
    ///
    /// Neither does a fingerprint that covers a `detail-type`, because the claim may not have compared
    /// that type. Suppose that a payment's capture has saved results without this fingerprint. Its
    /// refund with the same body can take the record over, and must not lock the capture out.
    pub fn replaces_stored(&self) -> bool {
        self.is_from_service() && self.kind() != Kind::ReadWithDetailType
    }

    /// Returns whether a service has made this fingerprint to compare payloads.
    pub(crate) fn is_from_service(&self) -> bool {
        !self.is_for_steps() && !self.is_from_run()
    }

    pub(crate) fn is_from_run(&self) -> bool {
        self.kind() == Kind::Run
    }

    pub(crate) fn has_no_payload(&self) -> bool {
        self.kind() == Kind::NoPayload
    }

    /// Returns whether settings such as `fingerprint_at` decide how this fingerprint is made. If
    /// so, an earlier deployment may have stored another kind of fingerprint for the same payload.
    pub(crate) fn depends_on_settings(&self) -> bool {
        !matches!(self.kind(), Kind::Run | Kind::Deletion)
    }

    /// Returns whether this fingerprint leaves out a part of the payload, although the user has not
    /// asked for that. It only tells apart two events with the same id, or ignores an enrichment.
    /// Saved results of steps are then used only if the whole payload matches too (S13).
    pub(crate) fn is_partial(&self) -> bool {
        matches!(self.kind(), Kind::SharedId | Kind::ReadInPipe)
    }

    /// Returns whether both fingerprints are the same, in today's form or in an earlier one.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self == other || self.earlier() == Some(other) || other.earlier() == Some(self)
    }

    /// Returns whether both fingerprints were made in the same way, and from the same payload.
    pub(crate) fn matches(&self, other: &Self) -> bool {
        self.is_same_as(other) || self.shares_a_hash_with(other)
    }

    /// Returns whether both fingerprints were made in the same way, but from different payloads.
    pub(crate) fn contradicts(&self, other: &Self) -> bool {
        self.has_same_scheme(other) && !self.matches(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Pointer;

    #[test]
    fn text_that_looks_like_json_has_a_fingerprint_of_its_own() {
        let body = Scheme::Body(None);
        let text = Fingerprint::from_text(body, "1");
        let json = Fingerprint::from_json(body, "1").unwrap();
        assert!(text.contradicts(&json));
    }

    #[test]
    fn only_fingerprints_made_in_the_same_way_contradict_each_other() {
        let made = |scheme: &Scheme<'_>| {
            ["1", "2"].map(|json| Fingerprint::from_json(*scheme, json).unwrap())
        };
        let pointers = [Pointer::parse("/a").unwrap()];
        let ways = [
            Scheme::Body(None),
            Scheme::Run,
            Scheme::Fields(None, &pointers),
            Scheme::Fields(Some(Wrapper::Sns), &pointers),
        ];
        for (at, way) in ways.iter().enumerate() {
            let [first, second] = made(way);
            assert!(first.contradicts(&second) && !first.contradicts(&first));
            for other in ways.iter().skip(at + 1) {
                assert!(made(other).iter().all(|other| !first.contradicts(other)));
            }
            // What other tools store there is a bare hash.
            let bare = Fingerprint::new("5d41402abc4b2a76b9719d911017c592");
            assert!(!first.contradicts(&bare) && !bare.contradicts(&first));
            assert!(bare.contradicts(&Fingerprint::new("f")));
        }
    }

    #[test]
    fn a_fingerprint_says_how_it_was_made() {
        let payload = r#"{"b": [12.50, 100, "\u0041\n"], "a": null}"#;
        let pointers = [Pointer::parse("/amount").unwrap()];
        let json = Fingerprint::from_json(Scheme::Fields(None, &pointers), payload).unwrap();
        let (scheme, hash) = json.as_str().rsplit_once(':').unwrap();
        assert_eq!(scheme, "1:at:/amount");
        // A change of this hash needs another version: stored ones would become mismatches.
        assert_eq!(
            hash,
            "574ac2a3dbafc55aac1f1a5141c89f870ebe61f5a6b6736012a82aa5ca6b7d95"
        );
    }
}
