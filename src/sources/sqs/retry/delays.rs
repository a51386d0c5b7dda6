//! Computes the delay after which SQS redelivers each failed message: the handler's `retry_after`,
//! the end of another attempt's lease, or the backoff.
//!
//! SQS rejects a delay that ends more than 12 hours after the receive, and the event does not say
//! when that receive was. So each delay is limited by an estimate. If SQS rejects it anyway, a
//! second request counts the 12 hours from the message's first receive, but keeps at least half of
//! the delay.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, SystemTime};

use super::undone::Undone;
use crate::engine::left;
use crate::message::Delivery;
use crate::report::Outcome;

/// The time limit for moving messages to the dead-letter queue, and again for setting the delays.
pub(super) const MAX_PHASE_TIME: Duration = Duration::from_secs(5);

/// The longest time that SQS hides a message, [counted from its receive][limit].
///
/// [limit]: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/sqs-visibility-timeout.html
const MAX_HIDDEN_TIME: Duration = Duration::from_hours(12);

/// The longest time that we expect from a receive to the start of the function: 5 minutes in which
/// a batch fills, and another 5 for throttling. It is used to estimate how much of SQS's 12 hours
/// has already passed.
const MAX_INVOKE_DELAY: Duration = Duration::from_mins(10);

/// The settings of exponential backoff. The limit of the delay starts at `first`, and doubles with
/// each receive up to `longest`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backoff {
    pub(super) first: Duration,
    pub(super) longest: Duration,
}

/// A message and the time after which SQS redelivers it.
pub(super) struct Delay<'u> {
    pub(super) delivery: &'u Delivery,
    pub(super) seconds: i32,
    /// The delay in seconds to fall back on if SQS rejects `seconds` as too long.
    pub(super) shorter: Option<i32>,
}

/// Computes after how long SQS should redeliver each unfinished message. Messages that keep the
/// queue's visibility timeout, or were moved to the dead-letter queue, are left out.
///
/// A message that did not start because an earlier message of its FIFO group failed gets the delay
/// of that message. SQS holds the group back until all its messages are visible.
pub(super) fn delays<'u>(
    undone: impl Iterator<Item = &'u Undone>,
    backoff: Option<&Backoff>,
    started: SystemTime,
    now: SystemTime,
) -> Vec<Delay<'u>> {
    let mut group_delays: HashMap<&str, Option<Duration>> = HashMap::new();
    let mut delays = Vec::new();
    for undone in undone {
        let delivery = &undone.delivery;
        // A message that has not stopped its group does not set the delay of that group.
        let group = if delivery.is_fifo() && !undone.can_never_succeed() {
            delivery.group_id()
        } else {
            None
        };
        let own = || {
            if undone.is_moved {
                Some(Duration::ZERO)
            } else {
                delay(undone, backoff, now)
            }
        };
        let delay = match group {
            Some(group) => *group_delays.entry(group).or_insert_with(own),
            None => own(),
        };
        if !undone.is_moved
            && let Some(delay) = delay
        {
            let expected = max_delay(delivery, started - MAX_INVOKE_DELAY, now);
            let seconds = whole_seconds(delay.min(expected));
            // This limit is safe, because it counts from the first receive. But that may have been
            // days ago, which would leave no delay at all, so the fallback keeps at least half of
            // the delay.
            let certain = whole_seconds(max_delay(delivery, SystemTime::UNIX_EPOCH, now));
            delays.push(Delay {
                delivery,
                seconds,
                shorter: (certain < seconds).then_some(certain.max(seconds / 2)),
            });
        }
    }
    delays
}

fn delay(undone: &Undone, backoff: Option<&Backoff>, now: SystemTime) -> Option<Duration> {
    let error = undone.result.error.as_ref();
    // A claim still holds in its last millisecond.
    let end_of_claim = || Some(left(error?.held_until()?, now) + Duration::from_millis(1));
    match undone.result.outcome {
        Outcome::InProgress => end_of_claim(),
        Outcome::Failed => error
            .and_then(|error| error.retry_after())
            .or_else(end_of_claim)
            .or_else(|| Some(backoff?.pause(&undone.delivery))),
        _ => None,
    }
}

impl Backoff {
    /// Returns the backoff delay, with jitter, for the message's current receive count.
    fn pause(&self, delivery: &Delivery) -> Duration {
        let receives = delivery.receive_count().unwrap_or(1).max(1);
        // After 64 doublings, even a nanosecond is longer than SQS allows.
        let doublings = (1..receives).take(64);
        doublings
            .fold(self.first, |limit, _| limit.saturating_mul(2))
            .min(self.longest)
            .min(MAX_HIDDEN_TIME)
            .mul_f64(jitter(delivery, receives))
    }
}

/// Returns a jitter factor from 0 to 1. It is a hash of the message id and the receive count, so
/// that it is spread evenly over messages and is repeatable in tests.
fn jitter(delivery: &Delivery, receives: u32) -> f64 {
    let mut hasher = DefaultHasher::new();
    (delivery.message_id(), receives).hash(&mut hasher);
    let hash = hasher.finish() >> 32;
    hash as f64 / f64::from(u32::MAX)
}

/// Returns the longest delay that keeps the message within SQS's 12 hours. The event lacks the time
/// of the current receive, so this assumes the earliest possible time, but none before
/// `not_before`.
fn max_delay(delivery: &Delivery, not_before: SystemTime, now: SystemTime) -> Duration {
    let known = [delivery.sent_at(), delivery.first_received_at()];
    let known = known.into_iter().flatten().filter(|time| *time <= now);
    let earliest = known.fold(not_before, SystemTime::max);
    // SQS counts until the request arrives, and rejects even a fraction of a second too much.
    let longest = MAX_HIDDEN_TIME.saturating_sub(left(now + MAX_PHASE_TIME, earliest));
    Duration::from_secs(longest.as_secs())
}

/// Rounds up to whole seconds, so that a message is not redelivered just before a lease ends.
fn whole_seconds(delay: Duration) -> i32 {
    let seconds = delay.as_secs() + u64::from(delay.subsec_nanos() > 0);
    let max_seconds = MAX_HIDDEN_TIME.as_secs();
    i32::try_from(seconds.min(max_seconds)).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::runtime::clock::epoch_millis;

    const NOW: Duration = Duration::from_secs(1_790_000_000);

    fn delivery(id: u64, receives: u32, first_received: SystemTime) -> Delivery {
        let attributes = [
            ("ApproximateReceiveCount", receives.to_string()),
            (
                "ApproximateFirstReceiveTimestamp",
                epoch_millis(first_received).to_string(),
            ),
        ];
        let mut delivery = Delivery::default();
        let fields = delivery.fields_mut();
        fields.message_id = Some(id.to_string());
        fields.system_attributes = attributes.map(|(name, value)| (name.into(), value)).into();
        delivery
    }

    proptest! {
        #[test]
        fn a_pause_is_below_its_limit_and_ends_within_twelve_hours_of_the_receive(
            first in 0..100_000_u64,
            longest in 0..u64::MAX,
            receives in 0..u32::MAX,
            id: u64,
            elapsed in 0..100_000_u64,
        ) {
            let now = SystemTime::UNIX_EPOCH + NOW;
            let received = now - Duration::from_secs(elapsed);
            let delivery = delivery(id, receives, received);
            let longest = Duration::from_secs(longest);
            let backoff = Backoff { first: Duration::from_secs(first), longest };

            let pause = backoff.pause(&delivery);

            let doublings = receives.saturating_sub(1).min(40);
            prop_assert!(pause <= longest);
            prop_assert!(pause.as_secs() <= first.saturating_mul(1 << doublings));
            prop_assert_eq!(pause, backoff.pause(&delivery));
            let hidden = pause.min(max_delay(&delivery, received, now));
            let seconds = u64::try_from(whole_seconds(hidden))?;
            prop_assert!(elapsed.min(600) + seconds <= 43_200);
        }
    }

    #[test]
    fn a_backoff_that_begins_at_zero_never_pauses() {
        let backoff = Backoff {
            first: Duration::ZERO,
            longest: Duration::from_mins(15),
        };
        for receives in [1, 32, 33, u32::MAX] {
            let delivery = delivery(1, receives, SystemTime::UNIX_EPOCH + NOW);
            assert_eq!(backoff.pause(&delivery), Duration::ZERO, "{receives}");
        }
    }

    #[test]
    fn pauses_are_spread_evenly_below_their_limit() {
        let backoff = Backoff {
            first: Duration::from_secs(100),
            longest: Duration::from_secs(100),
        };
        let now = SystemTime::UNIX_EPOCH + NOW;
        let mut tenths = [0_u32; 10];
        for id in 0..10_000 {
            let pause = backoff.pause(&delivery(id, 1, now));
            let tenth = usize::try_from(pause.as_secs() / 10).unwrap();
            tenths[tenth.min(9)] += 1;
        }
        assert!(
            tenths
                .iter()
                .all(|messages| (800..1_200).contains(messages)),
            "{tenths:?}"
        );
    }
}
