//! The steps that a record lists, with their results, their times and their downstream keys.

use std::fmt;
use std::time::Duration;

use lambda_idempotency::internal::record_id::downstream_key;
use lambda_idempotency::internal::{Moment, Record, hashed_step_name};

use super::{is_unreadable, short, step_results};
use crate::duration::format_time;
use crate::record_id::RecordId;

const UNKNOWN_KEY: &str = "unknown, because this `run` call may use the keys of a parked record";
const UNKNOWN_TIME: &str = "at an unknown time";

/// A step that an attempt has begun.
pub(crate) struct Step<'a> {
    pub(crate) name: String,
    /// The saved JSON, or the reason why the result could not be saved. It is `None` if the step
    /// has only begun.
    pub(crate) saved: Option<&'a str>,
    /// Whether an earlier version of the crate has stored that the call failed with a permanent error.
    pub(super) has_failed_permanently: bool,
    /// The time of the first call, in seconds since the epoch. Earlier versions have stored none.
    pub(crate) began: Option<u64>,
    /// The time of the last `resolve --call-again`.
    pub(crate) allowed_again: Option<u64>,
}

impl<'a> Step<'a> {
    /// Returns the steps of a record, first those with a saved result. A label is no step.
    pub(crate) fn all(record: &'a Record) -> impl Iterator<Item = Self> {
        let saved =
            step_results(record).map(|(name, result)| (name.clone(), Some(result.as_str())));
        let begun = record.steps_without_result().into_iter();
        let in_doubt = record.unsettled_steps();
        let all = saved.chain(begun.map(|name| (name, None)));
        all.map(move |(name, saved)| {
            let times = record.step_times(&name);
            Self {
                has_failed_permanently: saved.is_none() && !in_doubt.contains(&name),
                began: times.and_then(|times| times.first_call),
                allowed_again: times.and_then(|times| times.allowed_again),
                name,
                saved,
            }
        })
    }

    pub(crate) fn find(record: &'a Record, name: &str) -> Option<Self> {
        Self::all(record).find(|step| step.name == name)
    }

    /// Returns the key that the step's closure has got, if that is certain. `id` is the id of the
    /// step's record.
    ///
    /// A reprocessing uses either its own downstream keys or those of the parked record. That depends
    /// on the state in which it has found the parked record, which neither record shows afterward.
    pub(crate) fn downstream_key(&self, id: &RecordId) -> Option<String> {
        (!id.may_reprocess()).then(|| downstream_key(id.as_str(), &self.name))
    }

    /// Returns the lines below the step's name, each as a caption and a value.
    pub(super) fn details(&self, id: &RecordId, now: Moment) -> Vec<(&'static str, String)> {
        let time = |seconds: u64| format!("{}, at {}", ago(seconds, now), format_time(seconds));
        let began = self.began.map_or(UNKNOWN_TIME.to_owned(), time);
        let key = self.downstream_key(id).unwrap_or(UNKNOWN_KEY.to_owned());
        let lines = [
            ("name in errors", Some(hashed_step_name(&self.name))),
            ("began", Some(began)),
            ("allowed again", self.allowed_again.map(time)),
            ("downstream key", Some(key)),
            ("result", self.saved.map(str::to_owned)),
        ];
        let lines = lines.into_iter();
        (lines.filter_map(|(caption, value)| Some((caption, value?)))).collect()
    }

    /// Says in a few words when the step began, and when it was allowed to call again.
    pub(crate) fn age(&self, now: Moment) -> String {
        let began = (self.began).map_or(UNKNOWN_TIME.to_owned(), |time| ago(time, now));
        match self.allowed_again {
            Some(time) => format!("began {began}, allowed again {}", ago(time, now)),
            None => format!("began {began}"),
        }
    }
}

pub(crate) fn ago(seconds: u64, now: Moment) -> String {
    let age = Duration::from_secs(now.seconds.saturating_sub(seconds));
    format!("{} ago", short(age))
}

impl fmt::Display for Step<'_> {
    /// Writes the name, with a remark if the step has no result to reuse.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remark = match self.saved {
            None if self.has_failed_permanently => {
                " (without a result: it has failed with a permanent error)"
            }
            None => " (begun, without a result: it may have taken effect)",
            Some(saved) if is_unreadable(saved) => " (no readable result)",
            Some(_) => "",
        };
        write!(f, "{}{remark}", self.name)
    }
}
