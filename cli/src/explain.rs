//! `explain`: the section of `cli/explain.md` about one code or reason.

use serde::Serialize;

use crate::failure::Failure;
use crate::output::{Exit, print};

/// The reference whose sections `explain` prints.
const REFERENCE: &str = include_str!("../explain.md");

macro_rules! topics {
    ($($topic:ident $name:literal,)*) => {
        /// A section of the reference to which the output points, such as the reason why a message is
        /// held.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub(crate) enum Topic {
            $(#[serde(rename = $name)] $topic,)*
        }

        impl Topic {
            const ALL: &[Self] = &[$(Self::$topic,)*];

            /// Returns the argument of `explain`, which is also the heading of the section.
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $(Self::$topic => $name,)*
                }
            }
        }
    };
}

topics! {
    Done "done",
    KeyOnly "key-only",
    Expired "expired",
    Conflict "conflict",
    EarlierRedrive "earlier-redrive",
    KeyInUse "key-in-use",
    BodyDiffers "body-differs",
    InProgress "in-progress",
    Parked "parked",
    NoKey "no-key",
    Unreadable "unreadable",
    Fingerprint "fingerprint",
    Envelope "envelope",
    OriginalId "original-id",
    RunRecord "run-record",
    NoRoom "no-room",
    NeedsAccept "needs-accept",
    Waiting "waiting",
    OtherQueue "other-queue",
    UnknownSource "unknown-source",
    Rejected "rejected",
    InBothQueues "in-both-queues",
    FailedAgain "failed-again",
    Options "options",
    Verdicts "verdicts",
    States "states",
    NoRecord "no-record",
    Forget "forget",
    ForgetRunning "forget-running",
    ForgetUnfinished "forget-unfinished",
    ForgetRun "forget-run",
    ForgetChanged "forget-changed",
}

impl Topic {
    /// Returns the text, followed by the command that has the advice.
    pub(crate) fn after(self, text: &str) -> String {
        format!("{text} (explain {})", self.name())
    }
}

/// Prints the section about a code or reason.
pub(crate) fn explain(name: &str) -> Result<Exit, Failure> {
    let section = section(name).ok_or_else(|| {
        let topics = Vec::from_iter(Topic::ALL.iter().map(|topic| topic.name()));
        Failure::new(format!(
            "there is no code {name}. Pass a code of `doctor` and `check`, such as LI001, or one of these: {}",
            topics.join(", ")
        ))
    })?;
    print(&format!("{section}\n"))?;
    Ok(Exit::Clean)
}

/// Returns the section under the heading `### name`, as plain text.
fn section(name: &str) -> Option<String> {
    let section = REFERENCE.split("\n### ").skip(1).find(|section| {
        let heading = section.lines().next().unwrap_or_default();
        heading.eq_ignore_ascii_case(name)
    })?;
    let section = section.split("\n## ").next().unwrap_or_default();
    let lines = section.lines().filter(|line| !line.starts_with("```"));
    Some(plain(Vec::from_iter(lines).join("\n").trim_end()))
}

/// Writes each link as its title and its address, and leaves emphasis out. The address of a page
/// starts at the root of the repository.
fn plain(markdown: &str) -> String {
    let mut text = String::new();
    let mut rest = markdown;
    while let Some((before, after)) = rest.split_once("](") {
        let (address, after) = after.split_once(')').unwrap_or((after, ""));
        let (before, title) = before.rsplit_once('[').unwrap_or((before, ""));
        let address = match address.strip_prefix('#') {
            Some(name) if Topic::ALL.iter().any(|topic| topic.name() == name) => {
                format!("explain {name}")
            }
            Some(anchor) => format!("cli/explain.md#{anchor}"),
            None => address.trim_prefix("../").to_owned(),
        };
        text += &format!("{before}{title} ({address})");
        rest = after;
    }
    text += rest;
    text.replace("**", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_topic_has_a_section_and_every_section_a_topic() {
        let lines = REFERENCE.lines();
        let headings = lines.filter_map(|line| line.strip_prefix("### "));
        // A test of the rules compares the doctor's codes with their sections.
        let headings = Vec::from_iter(headings.filter(|heading| !heading.starts_with("LI")));
        let names = Vec::from_iter(Topic::ALL.iter().map(|topic| topic.name()));
        assert_eq!(headings, names);
        for name in names {
            let text = section(name).unwrap();
            assert!(text.lines().count() > 2, "{text}");
            for markup in ["\n#", "](", "**", "```", "../"] {
                assert!(!text.contains(markup), "{text}");
            }
        }
    }

    #[test]
    fn a_link_becomes_its_title_and_the_way_to_its_target() {
        let markdown = "**See** [keys](../docs/keys.md#which-key-to-use), [limits](#limits), [done](#done) and [AWS](https://a.example).";
        assert_eq!(
            plain(markdown),
            "See keys (docs/keys.md#which-key-to-use), limits (cli/explain.md#limits), done (explain done) and AWS (https://a.example)."
        );
    }
}
