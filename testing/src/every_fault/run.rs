//! The execution environments of a running case, and their invocations.

use std::pin::Pin;

use futures_util::future::{JoinAll, join_all};
use lambda_runtime::Context;

use super::cases::Trouble;
use super::story::Story;
use super::timeout::supervise;
use crate::sandbox::deliveries::Answer;
use crate::wire::Halted;
use crate::{Sandbox, sqs};

/// The invocations of one delivery.
type Invocations<Work> = Pin<Box<JoinAll<Pin<Box<Work>>>>>;

/// A running case.
pub(super) struct Run<F, Work: Future> {
    pub(super) story: Story,
    // These are kept until the case is judged, so that no destructor runs after a crash.
    pub(super) functions: Vec<F>,
    stopped: Vec<(Invocations<Work>, Halted)>,
}

impl<F, Work: Future> Drop for Run<F, Work> {
    /// Frees the case's store, even if a fake holds the sandbox.
    fn drop(&mut self) {
        self.story.lab.drop_fakes();
    }
}

impl<F, Work: Future<Output = Answer>> Run<F, Work> {
    pub(super) fn new(lab: Sandbox) -> Self {
        Self {
            story: Story::new(lab),
            functions: Vec::new(),
            stopped: Vec::new(),
        }
    }

    /// Returns the context of an invocation that begins now.
    pub(super) fn next_context(&self) -> Context {
        let mut context = self.story.lab.context();
        context.request_id = sqs::next_id();
        context
    }

    /// Runs the invocations of one delivery. `events` has the ids of the messages in each event.
    pub(super) async fn deliver(
        &mut self,
        invocations: Vec<Pin<Box<Work>>>,
        events: &[Vec<String>],
        trouble: Option<&Trouble>,
    ) -> Result<Vec<Answer>, String> {
        let lab = self.story.lab.clone();
        let mut work = Box::pin(join_all(invocations));
        self.story.prepare(trouble);
        let is_doubled = trouble == Some(&Trouble::TwoAtOnce);
        let answers = match supervise(&lab, work.as_mut()).await? {
            Ok(mut answers) if matches!(trouble, Some(Trouble::Impatient { .. })) => {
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
            Ok(answers) if !matches!(trouble, Some(Trouble::NoResponse(_))) => answers,
            _ => {
                self.stopped.push((work, lab.wire().halt()));
                vec![Answer::None; events.len()]
            }
        };
        self.story.record(events, &answers, trouble).await?;
        Ok(answers)
    }

    /// Lets the function that has stalled go on. No one listens to its answer.
    pub(super) async fn resume(&mut self) -> Result<(), String> {
        if let (Some((work, process)), Some(last)) =
            (self.stopped.last_mut(), self.story.history.last_mut())
        {
            self.story.lab.wire().resume();
            process.go_on();
            let _ = supervise(&self.story.lab, work.as_mut()).await?;
            self.story.lab.wire().settled().await;
            last.overtaken = self.story.lab.reports().take();
        }
        Ok(())
    }
}
