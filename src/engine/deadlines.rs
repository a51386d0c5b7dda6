//! Divides an invocation's time, and computes the backoff between retries.
//!
//! From the deadline backward, time is reserved to return the response, to settle a failed commit
//! (release the claim or read the record), and to commit. The handler gets the rest. The parameter
//! `reserve` is always the option `max_commit_reserve`.

use std::time::{Duration, SystemTime};

use crate::runtime::clock::Clock;

/// A deadline that lies further in the past is treated as invalid. Local emulators of Lambda report
/// 1970.
const MAX_TIME_PAST: Duration = Duration::from_mins(15);
/// A deadline that is further ahead is not believed. No invocation lasts that long: ordinary
/// functions may run for 30 minutes, Lambda Managed Instances [for 90][instances].
///
/// [instances]: https://docs.aws.amazon.com/lambda/latest/dg/lambda-managed-instances.html
pub(crate) const MAX_TIME_AHEAD: Duration = Duration::from_hours(24);

/// The time that is reserved for returning the response. It is never more than a twentieth of the
/// time left.
const RESPONSE_MARGIN: Duration = Duration::from_millis(100);
/// The time that is reserved for logging and reporting the outcome of each message of a batch. In
/// total, it is never more than a fifth of the time left.
const REPORT_TIME: Duration = Duration::from_micros(100);
/// The time that is reserved after a commit, to release the claim or read the record if the commit
/// fails. It is never more than a third of the commit's reserve.
const SETTLE_RESERVE: Duration = Duration::from_secs(1);

const FIRST_BACKOFF: Duration = Duration::from_millis(25);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The deadlines of one invocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadlines {
    /// The end of the invocation. A claim holds until then.
    pub(crate) deadline: SystemTime,
    /// When all requests have to be finished, so that the response is sent before the deadline.
    pub(crate) stop_at: SystemTime,
    /// The longest time that is reserved after a commit, to release the claim or read the record if
    /// the commit fails.
    pub(crate) settle_reserve: Duration,
}

impl Deadlines {
    pub(crate) fn until(deadline: SystemTime, now: SystemTime) -> Self {
        let left = left(deadline, now);
        Self {
            deadline,
            stop_at: deadline - RESPONSE_MARGIN.min(left / 20),
            // The commit's reserve is at most a fifth of the time left, and this is a third of it.
            // A larger share would leave the commit so little time that it could time out while
            // other handlers block the thread.
            settle_reserve: SETTLE_RESERVE.min(left / 5 / 3),
        }
    }

    /// Returns these deadlines with `stop_at` early enough to report the outcomes of this many
    /// messages before the function times out.
    pub(crate) fn with_report_reserve(self, messages: usize, now: SystemTime) -> Self {
        let messages = u32::try_from(messages).unwrap_or(u32::MAX);
        let reserve = REPORT_TIME.saturating_mul(messages);
        let reserve = reserve.min(left(self.deadline, now) / 5);
        Self {
            stop_at: self.stop_at.min(self.deadline - reserve),
            ..self
        }
    }

    /// Returns when the handler has to be done. The time after that is for committing, and for
    /// releasing the claim after a failure: `reserve`, but at most a fifth of the time left.
    pub(crate) fn work_until(&self, now: SystemTime, reserve: Duration) -> SystemTime {
        self.stop_at - Self::commit_reserve(left(self.stop_at, now), reserve)
    }

    /// Returns whether [`work_until`](Self::work_until) lies in the future, and at least `work`
    /// from now.
    #[cfg(feature = "lambda")]
    pub(crate) fn has_time(&self, work: Duration, now: SystemTime, reserve: Duration) -> bool {
        let left = left(self.stop_at, now);
        !left.is_zero() && left - Self::commit_reserve(left, reserve) >= work
    }

    fn commit_reserve(left: Duration, most: Duration) -> Duration {
        most.min(left / 5)
    }

    /// Returns the end of the time for the commit.
    pub(crate) fn commit_until(&self, now: SystemTime) -> SystemTime {
        self.stop_at - self.settle_reserve.min(left(self.stop_at, now) / 3)
    }
}

/// Returns whether a deadline is close enough to `now` to be a real invocation's. Local emulators
/// of Lambda, for example, report deadlines in 1970.
pub(crate) fn is_believable(deadline: SystemTime, now: SystemTime) -> bool {
    match deadline.duration_since(now) {
        Ok(ahead) => ahead <= MAX_TIME_AHEAD,
        Err(past) => past.duration() <= MAX_TIME_PAST,
    }
}

/// Returns the time until `end`, zero if it is past.
pub(crate) fn left(end: SystemTime, now: SystemTime) -> Duration {
    end.duration_since(now).unwrap_or_default()
}

/// Returns the time from `start` to `end`, zero if the clock has gone back.
pub(crate) fn elapsed(start: SystemTime, end: SystemTime) -> Duration {
    left(end, start)
}

/// Returns `now + time`, or `end` if that is earlier.
pub(super) fn within(time: Duration, now: SystemTime, end: SystemTime) -> SystemTime {
    now.checked_add(time).map_or(end, |then| then.min(end))
}

/// Exponential backoff with full jitter.
#[derive(Clone)]
pub(crate) struct Backoff {
    limit: Duration,
}

impl Backoff {
    pub(crate) fn new() -> Self {
        Self {
            limit: FIRST_BACKOFF,
        }
    }

    pub(crate) fn next(&mut self, clock: &dyn Clock) -> Duration {
        clock.jitter(self.next_limit())
    }

    /// Returns the longest time that the next pause may take.
    pub(super) fn next_limit(&mut self) -> Duration {
        let limit = self.limit;
        self.limit = (limit * 2).min(MAX_BACKOFF);
        limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: SystemTime = SystemTime::UNIX_EPOCH;

    fn at(millis: u64) -> SystemTime {
        NOW + Duration::from_millis(millis)
    }

    #[test]
    fn a_long_invocation_keeps_fixed_reserves_and_a_short_one_shares_them() {
        let long = Deadlines::until(at(60_100), NOW);
        assert_eq!(long.stop_at, at(60_000));
        assert_eq!(long.work_until(NOW, Duration::from_secs(3)), at(57_000));
        assert_eq!(long.commit_until(at(57_000)), at(59_000));
        let short = Deadlines::until(at(1_000), NOW);
        assert_eq!(short.stop_at, at(950));
        assert_eq!(short.work_until(NOW, Duration::from_secs(3)), at(760));
        assert_eq!(short.commit_until(at(800)), at(900));
        assert!(short.commit_until(NOW) > at(880));
    }

    #[cfg(feature = "lambda")]
    #[test]
    fn work_has_time_if_it_ends_by_the_time_for_it() {
        let deadlines = Deadlines::until(at(60_100), NOW);
        let reserves = [Duration::ZERO, Duration::from_secs(3), Duration::MAX];
        for (now, reserve) in [0, 45_000, 57_000, 59_999]
            .map(at)
            .into_iter()
            .flat_map(|now| reserves.map(|reserve| (now, reserve)))
        {
            let most = left(deadlines.work_until(now, reserve), now);
            assert!(deadlines.has_time(most, now, reserve));
            assert!(!deadlines.has_time(most + Duration::from_nanos(1), now, reserve));
            assert!(!deadlines.has_time(Duration::ZERO, deadlines.stop_at, reserve));
        }
    }

    #[test]
    fn a_past_deadline_has_no_time_left_and_does_not_panic() {
        let past = Deadlines::until(at(10), at(500));
        assert_eq!(past.stop_at, at(10));
        assert_eq!(past.work_until(at(500), Duration::from_secs(3)), at(10));
    }

    #[test]
    fn a_large_batch_keeps_more_time_to_report_and_a_small_one_does_not() {
        let deadlines = Deadlines::until(at(60_000), NOW);
        assert_eq!(deadlines.with_report_reserve(1_000, NOW), deadlines);
        assert_eq!(
            deadlines.with_report_reserve(10_000, NOW).stop_at,
            at(59_000)
        );
        let short = Deadlines::until(at(2_000), NOW);
        assert_eq!(short.with_report_reserve(10_000, NOW).stop_at, at(1_600));
        assert_eq!(
            short.with_report_reserve(usize::MAX, NOW).stop_at,
            at(1_600)
        );
    }

    #[test]
    fn only_a_deadline_that_lambda_could_give_is_believed() {
        let now = at(100 * 60 * 60 * 1_000);
        let minutes = Duration::from_mins;
        assert!(is_believable(now + minutes(90), now));
        assert!(is_believable(now + minutes(24 * 60), now));
        assert!(!is_believable(now + minutes(24 * 60 + 1), now));
        assert!(is_believable(now - minutes(15), now));
        assert!(!is_believable(at(600_000), now));
    }

    #[test]
    fn backoff_doubles_up_to_its_cap() {
        struct Longest;
        impl Clock for Longest {
            fn now(&self) -> SystemTime {
                NOW
            }
            fn sleep(&self, _: Duration) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send>> {
                Box::pin(std::future::ready(()))
            }
            fn jitter(&self, limit: Duration) -> Duration {
                limit
            }
        }
        let mut backoff = Backoff::new();
        let pauses: Vec<_> = (0..8).map(|_| backoff.next(&Longest).as_millis()).collect();
        assert_eq!(pauses, [25, 50, 100, 200, 400, 800, 1_000, 1_000]);
    }
}
