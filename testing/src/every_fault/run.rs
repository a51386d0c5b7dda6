//! The execution environments of a running case, and their invocations.

use std::pin::Pin;

use futures_util::future::{JoinAll, join_all};
use lambda_runtime::Context;

use super::case_log::CaseLog;
use super::cases::Injection;
use super::timeout::supervise;
use crate::sandbox::deliveries::Answer;
use crate::wire::Halted;
use crate::{Sandbox, sqs};

/// The invocations of one delivery.
type Invocations<Work> = Pin<Box<JoinAll<Pin<Box<Work>>>>>;

/// A running case.
pub(super) struct Run<F, Work: Future> {
    pub(super) log: CaseLog,
    // These are kept until the case is judged, so that no destructor runs after a crash.
    pub(super) functions: Vec<F>,
    stopped: Vec<(Invocations<Work>, Halted)>,
}

impl<F, Work: Future> Drop for Run<F, Work> {
    /// Frees the case's store, even if a fake holds the sandbox.
    fn drop(&mut self) {
        self.log.sandbox.drop_fakes();
    }
}

impl<F, Work: Future<Output = Answer>> Run<F, Work> {
    pub(super) fn new(sandbox: Sandbox) -> Self {
        Self {
            log: CaseLog::new(sandbox),
            functions: Vec::new(),
            stopped: Vec::new(),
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
        let answers = match supervise(&sandbox, work.as_mut()).await? {
            Ok(mut answers) if matches!(injection, Some(Injection::Impatient { .. })) => {
                // The retry of the first event is the last invocation.
                answers.swap_remove(0);
                answers
            }
            // If both say that the work is done, no one sends it again.
            Ok(mut answers) if is_doubled && answers.iter().all(Answer::is_done) => {
                answers.truncate(events.len());
                answers
            }
            Ok(_) if is_doubled => {
                let lost = "two functions ran, and their responses are lost";
                vec![Answer::Error(lost.to_owned()); events.len()]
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

    /// Lets the function that has stalled go on. No one listens to its answer.
    pub(super) async fn resume(&mut self) -> Result<(), String> {
        if let (Some((work, process)), Some(last)) =
            (self.stopped.last_mut(), self.log.history.last_mut())
        {
            self.log.sandbox.wire().resume();
            process.go_on();
            let _ = supervise(&self.log.sandbox, work.as_mut()).await?;
            self.log.sandbox.wire().settled().await;
            last.overtaken = self.log.sandbox.reports().take();
        }
        Ok(())
    }
}
