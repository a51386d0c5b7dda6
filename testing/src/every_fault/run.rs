//! The execution environments of a running case, and their invocations.
//!
//! A `Run` polls the invocations of one delivery until they return, crash or stall, and decides
//! which answers reach the source. It keeps the futures of stopped invocations, so that a stalled
//! one can continue later.

use std::pin::Pin;

use futures_util::future::{JoinAll, join_all};
use lambda_runtime::Context;

use super::case_log::CaseLog;
use super::cases::{FollowUp, Injection};
use super::timeout::supervise;
use super::verdict::Check;
use crate::sandbox::deliveries::Answer;
use crate::sandbox::invocation_error::InvocationError;
use crate::wire::{Halted, Stop};
use crate::{Sandbox, sqs};

/// The invocations of one delivery.
type Invocations<Work> = Pin<Box<JoinAll<Pin<Box<Work>>>>>;

/// A running case.
pub(super) struct Run<F, Work: Future> {
    pub(super) log: CaseLog,
    // The environments and the stopped invocations are kept until the case is judged, because no
    // destructor may run after a crash.
    pub(super) functions: Vec<F>,
    stopped: Vec<(Invocations<Work>, Halted)>,
    /// The process that has continued after the action. It would be gone without this guard.
    interrupted: Option<Halted>,
}

impl<F, Work: Future> Drop for Run<F, Work> {
    /// Drops the fakes. A fake may hold a clone of the sandbox, and that cycle would keep the
    /// case's DynamoDB running.
    fn drop(&mut self) {
        self.log.sandbox.drop_fakes();
    }
}

impl<F, Work: Future<Output = Answer>> Run<F, Work> {
    pub(super) fn new(sandbox: Sandbox, actions: Vec<Check>) -> Self {
        Self {
            log: CaseLog::new(sandbox, actions),
            functions: Vec::new(),
            stopped: Vec::new(),
            interrupted: None,
        }
    }

    /// Returns the context of an invocation that begins now.
    pub(super) fn next_context(&self) -> Context {
        let mut context = self.log.sandbox.context();
        context.request_id = sqs::next_id();
        context
    }

    /// Runs the invocations of one delivery. `events` has the ids of the messages in each event.
    pub(super) async fn deliver(
        &mut self,
        invocations: Vec<Pin<Box<Work>>>,
        events: &[Vec<String>],
        injection: Option<&Injection>,
    ) -> Result<Vec<Answer>, String> {
        let sandbox = self.log.sandbox.clone();
        let mut work = Box::pin(join_all(invocations));
        self.log.prepare(injection);
        let is_doubled = injection == Some(&Injection::TwoAtOnce);
        let mut end = supervise(&sandbox, work.as_mut()).await?;
        if matches!(end, Err(Stop::Stalled)) && FollowUp::after(injection) == FollowUp::Resume {
            let wire = sandbox.wire();
            let process = self.interrupted.insert(wire.halt());
            wire.settled().await;
            self.log.timeline.interrupt(wire.take_events());
            self.log.act().await?;
            wire.resume();
            process.resume();
            end = supervise(&sandbox, work.as_mut()).await?;
        }
        let answers = match end {
            Ok(mut answers) if matches!(injection, Some(Injection::Impatient { .. })) => {
                // The sender no longer waits for the first invocation. The answer to its retry,
                // which is the last invocation, takes that place.
                answers.swap_remove(0);
                answers
            }
            // If both functions report that the work is done, the source does not deliver it again.
            Ok(mut answers) if is_doubled && answers.iter().all(Answer::is_done) => {
                answers.truncate(events.len());
                answers
            }
            Ok(_) if is_doubled => {
                let lost = "two functions ran, and their responses are lost";
                vec![Answer::Error(InvocationError::other(lost)); events.len()]
            }
            Ok(answers) if !matches!(injection, Some(Injection::NoResponse(_))) => answers,
            _ => {
                self.stopped.push((work, sandbox.wire().halt()));
                vec![Answer::None; events.len()]
            }
        };
        self.log.record(events, &answers, injection).await?;
        Ok(answers)
    }

    /// Lets the stalled invocation run to its end. Its answer is dropped, because the source no
    /// longer waits for it.
    pub(super) async fn resume(&mut self) -> Result<(), String> {
        if let (Some((work, process)), Some(last)) =
            (self.stopped.last_mut(), self.log.history.last_mut())
        {
            self.log.sandbox.wire().resume();
            process.resume();
            let _ = supervise(&self.log.sandbox, work.as_mut()).await?;
            self.log.sandbox.wire().settled().await;
            last.overtaken = self.log.sandbox.reports().take();
        }
        Ok(())
    }
}
