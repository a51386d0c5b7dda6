//! The action of `EveryFault::meanwhile`, which stands for another function or writer.
//!
//! The action uses the case's sandbox, but nothing that it does may count as the function's: not its
//! requests, its outcomes or its fakes.

use super::differences::Tables;
use super::timeline::Timeline;
use super::verdict::{self, Check};
use crate::Sandbox;
use crate::sandbox::DEFAULT_CONSUMER;

/// The actions of one case.
pub(super) struct Meanwhile {
    /// The actions that have not run yet.
    pending: Vec<Check>,
    /// Whether the function had used a fake of its own before the actions ran.
    had_own_fakes: Option<bool>,
}

impl Meanwhile {
    pub(super) fn new(actions: Vec<Check>) -> Self {
        Self {
            pending: actions,
            had_own_fakes: None,
        }
    }

    /// Runs the actions in their order and adds them to the timeline, unless they have run already.
    pub(super) async fn run(
        &mut self,
        sandbox: &Sandbox,
        timeline: &mut Timeline,
    ) -> Result<(), String> {
        let wire = sandbox.wire();
        for action in std::mem::take(&mut self.pending) {
            self.had_own_fakes.get_or_insert(sandbox.has_own_fakes());
            timeline.afterwards(wire.take_events());
            let before = Tables::read(sandbox).await;
            let observed = wire.set_aside();
            let reports = sandbox.reports().set_aside();
            let end = verdict::run_check(async { action.0(sandbox.clone()).await }).await;
            wire.settled().await;
            wire.put_back(observed);
            sandbox.reports().put_back(reports);
            let writes = Tables::read(sandbox).await.changes_since(&before);
            timeline.action(wire.take_events(), writes);
            // A shared record is the likely cause if an assertion in the action has failed.
            check_consumers(timeline)?;
            end.map_err(|problem| format!("your action fails: {problem}"))?;
        }
        Ok(())
    }

    /// Returns whether the function has used a fake of its own, in a case whose action comes last.
    pub(super) fn has_function_used_fakes(&self, sandbox: &Sandbox) -> bool {
        self.had_own_fakes.unwrap_or(sandbox.has_own_fakes())
    }
}

/// Fails if the function and an action have used one record, only because neither names its consumer.
pub(super) fn check_consumers(timeline: &Timeline) -> Result<(), String> {
    for id in timeline.shared_record_ids() {
        if let Some((DEFAULT_CONSUMER, key)) = id.split_once('#') {
            return Err(format!(
                "your function and your action both use the key {key:?} under the sandbox's default consumer, so one \
                 of them gets a duplicate or a mismatch instead of doing its work. Name both consumers with \
                 `.consumer(…)`, and use one name only if they are meant to share their records"
            ));
        }
    }
    Ok(())
}
