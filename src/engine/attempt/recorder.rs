//! The results of steps on their way to the store.
//!
//! If a call returns before its handler ends or runs out of time, its result is recorded, unless its `run` is
//! dropped.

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

/// The steps of one attempt, with those whose results are being recorded.
pub(super) struct Recorder<'e> {
    engine: &'e Engine,
    pub(super) steps: RecordedSteps,
    /// The claim that began this life of the record.
    pub(super) origin: FencingToken,
    finished: mpsc::UnboundedReceiver<StepWrite>,
    under_way: FuturesUnordered<BoxFuture<'e, Sent<'e>>>,
}

/// A result that was sent to the store.
pub(super) struct Sent<'e> {
    pub(super) request: StepRequest,
    pub(super) pending_step: PendingStep,
    pub(super) budget: RetryBudget<'e>,
    /// The answer to the copy before.
    pub(super) error: Option<StoreError>,
    pub(super) answer: RequestOutcome<StepAnswer>,
}

/// The next thing that happens to the steps.
pub(super) enum StepEvent<'e> {
    StepWrite(StepWrite),
    Answered(Box<Sent<'e>>),
}

impl<'e> Recorder<'e> {
    pub(super) fn new(engine: &'e Engine, token: &FencingToken, work_until: SystemTime) -> Self {
        let (steps, finished) =
            RecordedSteps::new(Arc::clone(&engine.clock), work_until, engine.strict_steps);
        Self {
            engine,
            steps,
            origin: token.clone(),
            finished,
            under_way: FuturesUnordered::new(),
        }
    }

    /// Begins a life of the record. The attempt has not had the key, so it knows of no results.
    pub(super) fn begin(&mut self, origin: FencingToken) {
        self.origin = origin;
    }

    /// Continues the life of this record.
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

    /// Waits for the next event; forever if `is_last` is not set and nothing is under way.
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

    /// Sends a result; after an error, once more after a pause.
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
                     the result may be lost. Check at the provider whether the call has to be \
                     undone"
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
