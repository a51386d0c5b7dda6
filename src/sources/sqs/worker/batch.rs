//! Processes the messages that one poll has received, and deletes those that are done.
//!
//! The messages of a FIFO message group run one after another, so together they can take longer
//! than the worker's timeout. Each message that came back unstarted would lose a receive. So a
//! batch runs in *rounds*. A round is like an invocation, with the whole timeout, but it starts
//! messages only at its beginning. The other messages stay hidden, and wait for the next round.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use aws_sdk_sqs::types::Message;
use futures_util::future::join;
use lambda_runtime::Context;

use super::queue::{Queue, TIME_TO_DELETE};
use super::stop::Stop;
use crate::error::{Error, ErrorKind};
use crate::runtime::clock::epoch_millis;
use crate::sources::sqs::received::record_of;
use crate::sources::sqs::{SqsBatch, SqsService};

/// A round starts messages during one such part of the timeout, so each has nine tenths of it.
const PARTS_OF_TIMEOUT: u32 = 10;

/// The time that the last round before a stop leaves for deleting its messages. It is never more
/// than a quarter of the timeout.
const LEAST_TIME_TO_DELETE: Duration = Duration::from_secs(1);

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

/// The messages of a round that are not left to the queue.
#[derive(Default)]
struct Round {
    done: Vec<Message>,
    postponed: Vec<Message>,
    has_store_failure: bool,
}

impl<B: Send + 'static> Batches<B> {
    /// Processes a batch that has just been received. Fails only if the worker can't go on.
    pub(super) async fn process(&self, mut waiting: Vec<Message>) -> Result<Ended, Error> {
        let queue = &self.queue;
        let mut now = queue.clock.now();
        let mut hidden_until = now + queue.visibility_timeout;
        let (mut done, mut ended) = (Vec::new(), Ended::default());
        while !waiting.is_empty() {
            if self.deadline(now) + TIME_TO_DELETE > hidden_until {
                // The round begins only after these requests, which may take `TIME_TO_DELETE`, too.
                let needed = TIME_TO_DELETE + self.timeout + TIME_TO_DELETE;
                let hidden_for = queue.visibility_timeout.max(needed);
                let until = self.end_of_requests();
                let both = join(
                    queue.delete(&done, until),
                    queue.keep_hidden(&waiting, hidden_for, until),
                );
                let (deleted, are_hidden) = both.await;
                deleted?;
                if !are_hidden {
                    return Ok(ended);
                }
                done.clear();
                hidden_until = now + hidden_for;
                now = queue.clock.now();
            }
            // If the process was paused during those requests, the round gets less time.
            let deadline = self.deadline(now).min(hidden_until - TIME_TO_DELETE);
            let round = self.round(waiting, deadline).await?;
            ended.has_done_message |= !round.done.is_empty();
            ended.has_store_failure |= round.has_store_failure;
            done.extend(round.done);
            waiting = round.postponed;
            now = queue.clock.now();
        }
        queue.delete(&done, self.end_of_requests()).await?;
        Ok(ended)
    }

    /// Lets the service process these messages until the deadline, as Lambda would.
    async fn round(&self, messages: Vec<Message>, deadline: SystemTime) -> Result<Round, Error> {
        let clock = self.queue.clock.as_ref();
        // No round follows one that begins after the request to stop.
        let is_last = self.stop.is_requested();
        let starts_until = clock.now() + self.timeout / PARTS_OF_TIMEOUT;
        let postponed = Mutex::new(Vec::new());
        let is_postponed = |position| {
            let mut postponed = postponed.lock().unwrap_or_else(PoisonError::into_inner);
            // Even if the clock goes back, no message may overtake a postponed one.
            let is_late = clock.now() > starts_until || !postponed.is_empty();
            let is_postponed = is_late && position > 0 && !is_last;
            postponed.extend(is_postponed.then_some(position));
            is_postponed
        };
        let records = messages.iter().map(|one| record_of(one, &self.queue.arn));
        let batch = SqsBatch::of_records(records);
        let mut context = Context::default();
        context.deadline = epoch_millis(deadline);
        let processing = self.service.process_batch(batch, &context, &is_postponed);
        let processed = match processing.await {
            Ok(processed) => processed,
            Err(error) if error.kind() == ErrorKind::Configuration => return Err(error),
            Err(error) => {
                tracing::error!("{error}");
                return Ok(Round::default());
            }
        };
        let postponed = (postponed.into_inner()).unwrap_or_else(PoisonError::into_inner);
        let mut round = Round {
            has_store_failure: processed.has_store_failure,
            ..Round::default()
        };
        for (position, message) in messages.into_iter().enumerate() {
            if processed.done.contains(&position) {
                round.done.push(message);
            } else if postponed.contains(&position) {
                round.postponed.push(message);
            }
        }
        Ok(round)
    }

    /// Returns the deadline of a round that begins now.
    fn deadline(&self, now: SystemTime) -> SystemTime {
        let time_to_delete = LEAST_TIME_TO_DELETE.min(self.timeout / 4);
        match self.end_of_worker() {
            Some(end) => (now + self.timeout).min(end - time_to_delete),
            None => now + self.timeout,
        }
    }

    /// Returns when to stop waiting for the answer to a request that is sent now.
    fn end_of_requests(&self) -> SystemTime {
        let usual = self.queue.clock.now() + TIME_TO_DELETE;
        self.end_of_worker().map_or(usual, |end| end.min(usual))
    }

    /// Returns the time by which the worker has promised to end, once it is asked to stop.
    fn end_of_worker(&self) -> Option<SystemTime> {
        Some(self.stop.requested_at()? + self.timeout + TIME_TO_DELETE)
    }
}
