//! Processes the messages that one poll has received, and deletes those that are done.
//!
//! The messages of a FIFO message group run one after another, so together they can take longer
//! than the worker's timeout. Each message that was redelivered unstarted would lose a receive. So
//! a batch runs in *rounds*. A round is like an invocation, with the whole timeout, but it starts
//! messages only at its beginning. The other messages stay hidden, and wait for the next round. If
//! there is no time for that round, the worker *hands them back* to the queue.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::types::Message;
use futures_util::future::join;
use lambda_runtime::Context;

use super::queue::{MAX_HOLD, Queue, TIME_TO_DELETE};
use super::stop::Stop;
use crate::engine::left;
use crate::error::{Error, ErrorKind};
use crate::runtime::clock::epoch_millis;
use crate::runtime::mutex::locked;
use crate::sources::sqs::received::to_lambda_record;
use crate::sources::sqs::{SqsBatch, SqsService};

/// A round starts messages during one such part of the timeout, so each has nine tenths of it.
const TIMEOUT_PARTS: u32 = 10;

/// The time that the last round before a stop leaves for deleting its messages. It is never more
/// than a quarter of the timeout.
const MIN_TIME_TO_DELETE: Duration = Duration::from_secs(1);

/// A stop hands a message back only if it has this many receives left. The message needs one to
/// run at all, and the next worker may be stopped, too.
const MIN_RECEIVES_LEFT: u32 = 2;

/// What a worker needs to process its batches.
pub(super) struct Batches<B> {
    pub(super) service: SqsService<B>,
    pub(super) queue: Queue,
    pub(super) timeout: Duration,
    pub(super) stop: Stop,
}

/// What a batch has shown about DynamoDB.
#[derive(Default)]
pub(super) struct Ended {
    pub(super) has_done_message: bool,
    pub(super) has_store_failure: bool,
}

/// The messages of a batch that the worker still holds. A message that has failed is left to the
/// queue.
struct Batch {
    /// The messages that have not started yet.
    waiting: Vec<Message>,
    /// The messages that are done, but not deleted yet.
    done: Vec<Message>,
    received_at: SystemTime,
    hidden_until: SystemTime,
    ended: Ended,
}

impl<B: Send + 'static> Batches<B> {
    /// Processes a batch that has just been received. Fails only if the worker can't continue.
    pub(super) async fn process(&self, messages: Vec<Message>) -> Result<Ended, Error> {
        let queue = &self.queue;
        let now = queue.clock.now();
        let mut batch = Batch {
            waiting: messages,
            done: Vec::new(),
            received_at: now,
            hidden_until: now + queue.visibility_timeout,
            ended: Ended::default(),
        };
        loop {
            self.round(&mut batch).await?;
            if self.has_next_round(&batch) {
                self.prepare_round(&mut batch).await?;
            }
            // The preparation takes time, which the round may now lack.
            if !self.has_next_round(&batch) {
                break;
            }
        }
        let until = self.request_deadline();
        let (deleted, ()) = join(
            queue.delete(&batch.done, until),
            queue.hand_back(&batch.waiting, until),
        )
        .await;
        deleted.map(|()| batch.ended)
    }

    /// Returns whether messages are waiting, and a round that begins now should start them.
    fn has_next_round(&self, batch: &Batch) -> bool {
        let now = self.queue.clock.now();
        let deadline = self.deadline(now);
        let can_stay_hidden = deadline + 2 * TIME_TO_DELETE <= batch.received_at + MAX_HOLD;
        let has_whole_timeout = deadline == now + self.timeout;
        !batch.waiting.is_empty()
            && can_stay_hidden
            && (has_whole_timeout || self.is_near_dead_letter_queue(batch))
    }

    /// Returns whether a waiting message has too few receives left to be handed back at a stop. The
    /// whole batch then runs in the time that is left, which at least some messages survive.
    fn is_near_dead_letter_queue(&self, batch: &Batch) -> bool {
        let receives_left = |message| self.queue.receives_left(message);
        let mut receives_left = batch.waiting.iter().filter_map(receives_left);
        receives_left.any(|receives| receives < MIN_RECEIVES_LEFT)
    }

    /// Deletes the messages that are done, and hides the waiting ones for longer, as far as the next
    /// round needs that. If they can't be hidden, they are left to the queue.
    async fn prepare_round(&self, batch: &mut Batch) -> Result<(), Error> {
        let queue = &self.queue;
        let is_hidden_for_round =
            |batch: &Batch| self.deadline(queue.clock.now()) + TIME_TO_DELETE <= batch.hidden_until;
        if is_hidden_for_round(batch) && self.has_finished_group(batch) {
            queue.delete(&batch.done, self.request_deadline()).await?;
            batch.done.clear();
        }
        if is_hidden_for_round(batch) {
            return Ok(());
        }
        let now = queue.clock.now();
        let until = self.request_deadline();
        // The round begins only after these requests, which may take `TIME_TO_DELETE`, too.
        let needed = TIME_TO_DELETE + self.timeout + TIME_TO_DELETE;
        let longest = left(batch.received_at + MAX_HOLD, now);
        let hidden_for = queue.visibility_timeout.max(needed).min(longest);
        let (deleted, are_hidden) = join(
            queue.delete(&batch.done, until),
            queue.keep_hidden(&batch.waiting, hidden_for, until),
        )
        .await;
        batch.done.clear();
        batch.hidden_until = now + hidden_for;
        if !are_hidden {
            batch.waiting.clear();
        }
        deleted
    }

    /// Returns whether a FIFO message group has messages that are done, and none that wait. SQS
    /// delivers no further message of that group until those are deleted.
    fn has_finished_group(&self, batch: &Batch) -> bool {
        let fifo_group = |message| self.queue.fifo_group(message);
        let waiting = Vec::from_iter(batch.waiting.iter().filter_map(fifo_group));
        let mut done = batch.done.iter().filter_map(fifo_group);
        done.any(|group| !waiting.contains(&group))
    }

    /// Lets the service process the waiting messages until a deadline, as Lambda would.
    async fn round(&self, batch: &mut Batch) -> Result<(), Error> {
        let clock = self.queue.clock.as_ref();
        let now = clock.now();
        // If the process was paused since the messages were hidden, the round gets less time.
        let deadline = self.deadline(now).min(batch.hidden_until - TIME_TO_DELETE);
        let is_last = self.stop.is_requested() && self.is_near_dead_letter_queue(batch);
        let starts_until = now + self.timeout / TIMEOUT_PARTS;
        let postponed = Mutex::new(Vec::new());
        let is_postponed = |position| {
            let mut postponed = locked(&postponed);
            // Even if the clock goes back, no message may overtake a postponed one.
            let is_late = clock.now() > starts_until || !postponed.is_empty();
            let is_postponed = is_late && position > 0 && !is_last;
            postponed.extend(is_postponed.then_some(position));
            is_postponed
        };
        let messages = std::mem::take(&mut batch.waiting);
        let records = messages
            .iter()
            .map(|message| to_lambda_record(message, &self.queue.arn));
        let records = SqsBatch::from_records(records);
        let mut context = Context::default();
        context.deadline = epoch_millis(deadline);
        let processing = self.service.process_batch(records, &context, &is_postponed);
        let processed = match processing.await {
            Ok(processed) => processed,
            Err(error) if error.kind() == ErrorKind::Configuration => return Err(error),
            Err(error) => {
                tracing::error!("{error}");
                return Ok(());
            }
        };
        batch.ended.has_done_message |= !processed.done.is_empty();
        batch.ended.has_store_failure |= processed.has_store_failure;
        let postponed = std::mem::take(&mut *locked(&postponed));
        for (position, message) in messages.into_iter().enumerate() {
            if processed.done.contains(&position) {
                batch.done.push(message);
            } else if postponed.contains(&position) {
                batch.waiting.push(message);
            }
        }
        Ok(())
    }

    /// Returns the deadline of a round that begins now.
    fn deadline(&self, now: SystemTime) -> SystemTime {
        let time_to_delete = MIN_TIME_TO_DELETE.min(self.timeout / 4);
        match self.stop_deadline() {
            Some(end) => (now + self.timeout).min(end - time_to_delete),
            None => now + self.timeout,
        }
    }

    /// Returns when to stop waiting for the answer to a request that is sent now.
    fn request_deadline(&self) -> SystemTime {
        let usual = self.queue.clock.now() + TIME_TO_DELETE;
        self.stop_deadline().map_or(usual, |end| end.min(usual))
    }

    /// Returns the time by which the worker has promised to end, once it is asked to stop.
    fn stop_deadline(&self) -> Option<SystemTime> {
        Some(self.stop.requested_at()? + self.timeout + TIME_TO_DELETE)
    }
}
