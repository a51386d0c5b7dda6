//! The rules for messages that fail again and again.

use super::Feed;
use super::mapping::update;
use super::verdict::{Problem, Ruling, Verdict, problem};
use crate::model::{Queue, Read, Redrive, all};

/// The smallest `maxReceiveCount`, as [AWS recommends][queue].
///
/// [queue]: https://docs.aws.amazon.com/lambda/latest/dg/services-sqs-configure.html
const MIN_RECEIVES: u64 = 5;
/// The minimum time, in seconds, that a person needs to react to a dead letter.
const TIME_TO_REACT: u64 = 60 * 60;
/// The sentence that is appended to a problem if its fix lets messages arrive again for longer.
const LONGER_REDELIVERY: &str =
    ". Check again after the fix: records may need a longer retention (LI013)";

impl Feed<'_> {
    pub(super) fn redrive(&self) -> Read<Option<&Redrive>> {
        self.queue
            .redrive
            .as_ref()
            .map(Option::as_ref)
            .map_err(Clone::clone)
    }

    pub(super) fn dead_letters(&self) -> Read<Option<&Queue>> {
        match self.redrive()? {
            None => Ok(None),
            Some(redrive) => match &redrive.dead_letters {
                Ok(queue) => Ok(Some(queue)),
                Err(why) => Err(why.clone()),
            },
        }
    }

    fn set_receives(&self, receives: u64) -> String {
        // The policy is one text, so the command has to name the dead-letter queue again.
        let redrive = self.redrive().ok().flatten();
        let target = redrive.map_or("ARN_OF_A_DEAD_LETTER_QUEUE", |redrive| &redrive.target);
        self.queue.set_attributes(&format!(
            "'{{\"RedrivePolicy\": \"{{\\\"deadLetterTargetArn\\\": \\\"{target}\\\", \
             \\\"maxReceiveCount\\\": {receives}}}\"}}'"
        ))
    }
}

pub(super) fn present(feed: &Feed<'_>) -> Verdict {
    if let Some(redrive) = feed.redrive()? {
        return reachable(feed, redrive);
    }
    let target = match &*feed.queue.name {
        "DeadLetterQueue" => "SecondDeadLetterQueue",
        _ => "DeadLetterQueue",
    };
    problem(
        "the queue has no dead-letter queue: a poison message is redelivered until its retention \
         ends, and is lost then"
            .to_owned()
            + LONGER_REDELIVERY,
        format!(
            "RedrivePolicy: {{ deadLetterTargetArn: !GetAtt {target}.Arn, maxReceiveCount: 5 }}"
        ),
        feed.set_receives(MIN_RECEIVES),
    )
}

/// Checks that a message reaches `maxReceiveCount` before the queue's retention period ends.
fn reachable(feed: &Feed<'_>, redrive: &Redrive) -> Verdict {
    let receives = redrive.receives.clone()?;
    let hidden = feed.queue.visibility.clone()?;
    let kept = feed.queue.retention.clone()?;
    let time = receives * hidden;
    if time < kept {
        return redrive.uncertainty.clone().map_or(Ok(Ruling::Pass), Err);
    }
    let description = format!(
        "{receives} receives with a visibility timeout of {hidden} s take {time} s, and the queue keeps messages \
         for {kept} s: a failing message is lost before it reaches the dead-letter queue"
    );
    needs_receives(feed, description)
        .about("time")
        .demanding(time - kept)
        .into()
}

/// Returns a problem whose fix is the recommended `maxReceiveCount`. If needed, the fix also raises
/// the queue's retention period so that all receives fit into it.
fn needs_receives(feed: &Feed<'_>, mut description: String) -> Problem {
    let mut longer = 0;
    let mut fix = format!("maxReceiveCount: {MIN_RECEIVES}");
    let mut command = feed.set_receives(MIN_RECEIVES);
    if let (Ok(hidden), Ok(kept)) = (&feed.queue.visibility, &feed.queue.retention)
        // The fix of LI002 may be applied together with this one.
        && let hidden = feed.needed_visibility(feed.window().unwrap_or(0)).unwrap_or(0).max(*hidden)
        && MIN_RECEIVES * hidden >= *kept
    {
        // Double the retention period, so that half of it is left for a backlog.
        longer = (2 * MIN_RECEIVES * hidden).min(Queue::MAX_RETENTION);
        fix += &format!("; MessageRetentionPeriod: {longer} # LI011 and LI013 depend on it");
        description += LONGER_REDELIVERY;
        command += " && ";
        command += &feed
            .queue
            .set_attributes(&format!("MessageRetentionPeriod={longer}"));
    }
    Problem::new(description, fix, command).demanding(longer)
}

pub(super) fn receives(feed: &Feed<'_>) -> Verdict {
    let Some(redrive) = feed.redrive()? else {
        return Ok(Ruling::Inapplicable);
    };
    let receives = redrive.receives.clone()?;
    if receives >= MIN_RECEIVES {
        return Ok(Ruling::Pass);
    }
    let description = format!(
        "maxReceiveCount is {receives}, and AWS recommends {MIN_RECEIVES}: throttles and crashes \
         of other messages count toward maxReceiveCount"
    );
    needs_receives(feed, description).into()
}

pub(super) fn fifo_batch_receives(feed: &Feed<'_>) -> Verdict {
    if !all([
        feed.queue.is_fifo.clone(),
        feed.batch_size().map(|size| size > 1),
    ])? {
        return Ok(Ruling::Inapplicable);
    }
    let Some(redrive) = feed.redrive()? else {
        return Ok(Ruling::Inapplicable);
    };
    let receives = redrive.receives.clone()?;
    let size = feed.batch_size()?;
    // More receives do not help, because each one counts for the whole batch.
    problem(
        format!(
            "in batches of {size}, healthy messages are redelivered together with a failed one of \
             their group, and follow it to the dead-letter queue after {receives} receives"
        ),
        "BatchSize: 1 # or let retry control move permanent failures at once",
        update(feed.mapping, "--batch-size 1"),
    )
}

/// Checks that old messages do not expire soon after their move to the dead-letter queue. In a
/// standard queue, a message keeps its age. In a FIFO queue, the move resets it.
pub(super) fn retention(feed: &Feed<'_>) -> Verdict {
    let Some(dead_letters) = feed.dead_letters()? else {
        return Ok(Ruling::Inapplicable);
    };
    let name = &dead_letters.name;
    let after = dead_letters.retention.clone()?;
    let (in_queue, age) = match feed.redrive()? {
        Some(redrive) if !feed.queue.is_fifo.clone()? => {
            let in_queue = feed.queue.retention.clone()?;
            // An age that is unknown, or beyond the retention, is another rule's problem.
            let age =
                redrive.receives.clone().unwrap_or(0) * feed.queue.visibility.clone().unwrap_or(0);
            (in_queue, if age < in_queue { age } else { 0 })
        }
        _ => (0, 0),
    };
    let longest = Queue::MAX_RETENTION;
    let description = if after < in_queue.min(longest) {
        format!(
            "{name} keeps messages for {after} s, and the queue before it for {in_queue} s: an old message keeps its age when it moves, and is deleted at once"
        )
    } else if after < (age + TIME_TO_REACT).min(longest) {
        format!(
            "{name} deletes a failed message {} s after it arrives: no one can redrive it in time",
            after.saturating_sub(age)
        )
    } else {
        return Ok(Ruling::Pass);
    };
    problem(
        description + LONGER_REDELIVERY,
        format!("MessageRetentionPeriod: {longest}"),
        dead_letters.set_attributes(&format!("MessageRetentionPeriod={longest}")),
    )
}

pub(super) fn same_type(feed: &Feed<'_>) -> Verdict {
    let Some(dead_letters) = feed.dead_letters()? else {
        return Ok(Ruling::Inapplicable);
    };
    let is_fifo = feed.queue.is_fifo.clone()?;
    if dead_letters.is_fifo.clone()? == is_fifo {
        return Ok(Ruling::Pass);
    }
    problem(
        format!(
            "{} and its dead-letter queue {} are not both FIFO",
            feed.queue.name, dead_letters.name
        ),
        format!("FifoQueue: {is_fifo}"),
        "",
    )
}
