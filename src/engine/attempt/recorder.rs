//! Sends the results of steps to the store while the handler runs.
//!
//! A step passes its result to the [`Recorder`] through a channel, and waits until the result is
//! saved. A result is saved even if the handler ends or runs out of time right after the step's
//! call has returned. It is lost only if the whole attempt is dropped, as a `run` can be.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::SystemTime;

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, FutureExt as _};
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;

use crate::engine::Engine;
use crate::engine::requests::{RequestOutcome, RetryBudget};
use crate::message::steps::{PendingStep, RecordedSteps, StepWrite};
use crate::store::{FencingToken, Record, StepAnswer, StepRequest, StoreError};

/// Receives the results of one attempt's steps, and holds the requests that are saving them.
pub(super) struct Recorder<'e> {
    engine: &'e Engine,
    pub(super) steps: RecordedSteps,
    /// Identifies the claim that created or last replaced the record. A result is saved only while
    /// the record still has this value, so that a late result never ends up in a newer record for
    /// the same key.
    pub(super) origin: FencingToken,
    finished: mpsc::UnboundedReceiver<StepWrite>,
    under_way: FuturesUnordered<BoxFuture<'e, Sent<'e>>>,
}

/// A request that saves a step's result, with its outcome and all that a retry needs.
pub(super) struct Sent<'e> {
    pub(super) request: StepRequest,
    pub(super) pending_step: PendingStep,
    pub(super) budget: RetryBudget<'e>,
    /// The error of the previous try, if this request was a retry.
    pub(super) error: Option<StoreError>,
    pub(super) answer: RequestOutcome<StepAnswer>,
}

/// Something that the driver has to act on: a step has a result to save, or the store has answered.
pub(super) enum StepEvent<'e> {
    StepWrite(StepWrite),
    Answered(Box<Sent<'e>>),
}

impl<'e> Recorder<'e> {
    pub(super) fn new(
        engine: &'e Engine,
        record_id: &Arc<str>,
        token: &FencingToken,
        work_until: SystemTime,
    ) -> Self {
        let id = Arc::clone(record_id);
        let clock = Arc::clone(&engine.clock);
        let (steps, finished) = RecordedSteps::new(id, engine.store.table(), clock, work_until);
        Self {
            engine,
            steps,
            origin: token.clone(),
            finished,
            under_way: FuturesUnordered::new(),
        }
    }

    /// Notes which claim has created the record, once this attempt holds the key. Results are saved
    /// only while the record still names that claim.
    pub(super) fn begin(&mut self, origin: FencingToken) {
        self.origin = origin;
    }

    /// Continues an existing record: notes which claim has created it, and loads its saved results,
    /// so that the handler's steps do not repeat their calls.
    pub(super) fn resume(&mut self, record: &Record) {
        if let Some(origin) = &record.origin {
            if origin.claim_and_payload().0 != self.origin.claim_and_payload().0 {
                self.steps.follow_another();
            }
            self.begin(origin.clone());
        }
        self.steps.resume(record.steps.clone());
        self.steps.note_named_steps();
    }

    /// Waits for the next event. With `is_last`, returns `None` once no result is queued and no
    /// request is in flight. Without it, keeps waiting, because the handler may finish another
    /// step.
    pub(super) fn next(
        &mut self,
        is_last: bool,
    ) -> impl Future<Output = Option<StepEvent<'e>>> + Unpin {
        poll_fn(move |cx| {
            if let Poll::Ready(Some(finished)) = self.finished.poll_recv(cx) {
                return Poll::Ready(Some(StepEvent::StepWrite(finished)));
            }
            match self.under_way.poll_next_unpin(cx) {
                Poll::Ready(Some(sent)) => Poll::Ready(Some(StepEvent::Answered(Box::new(sent)))),
                Poll::Ready(None) if is_last => Poll::Ready(None),
                Poll::Ready(None) | Poll::Pending => Poll::Pending,
            }
        })
    }

    /// Starts the request that saves a result. If `error` is set, this is a retry, which backs off
    /// first.
    pub(super) fn send(
        &self,
        request: StepRequest,
        pending_step: PendingStep,
        mut budget: RetryBudget<'e>,
        error: Option<StoreError>,
    ) {
        let engine = self.engine;
        let sending = async move {
            let answer = if error.is_some() && !budget.back_off().await {
                RequestOutcome::NoTime
            } else {
                budget.call(engine.store.record_step(&request)).await
            };
            if let (RequestOutcome::Answered(StepAnswer::Refused(_)), Some(step)) =
                (&answer, pending_step.called())
            {
                tracing::warn!(
                    %step,
                    "the result of this step came after its record was completed or replaced, so \
                     the result may be lost. Check at the provider whether the call must be undone"
                );
            }
            Sent {
                request,
                pending_step,
                budget,
                error,
                answer,
            }
        };
        self.under_way.push(sending.boxed());
    }
}
