//! What `forget` says about the records that it keeps or is about to delete.

use lambda_idempotency::internal::Record;

use super::plan::{Found, Plan, is_completed};
use crate::explain::Topic;
use crate::failure::Failure;
use crate::output::{print_line, tell};
use crate::record_id::RecordId;
use crate::records::{State, UNLISTED, may_be_parked, step_results, steps};

const UNDO_FIRST: &str = "without its record, a message runs again if it is redelivered, redriven \
    or resent: first undo its writes, or they are applied a second time";
const OTHER_KEY: &str = "If the handler has a `run` call with a different key, stop";
const ITEM_FIRST: &str = "  if the parking table has its item, run or delete that item first, or the work can take effect twice";

/// Says in one line why a record is not deleted.
pub(super) fn kept(id: &str, why: &str, topic: Topic) -> Result<(), Failure> {
    print_line(&topic.after(&format!("{id}: kept, because {why}")))
}

/// Lists those of a message's `run`s that the user has not named.
pub(super) fn unnamed_runs(plan: &Plan<'_>, runs: &[(RecordId, Record)]) -> Result<(), Failure> {
    for (id, run) in runs.iter().filter(|(id, _)| !plan.named.contains(id)) {
        let state = State::from_record(run, plan.now);
        let line = format!("{id}: {state}; kept, because it belongs to a `run` call");
        print_line(&Topic::ForgetRun.after(&line))?;
    }
    Ok(())
}

/// Shows a record, and what follows from its deletion.
pub(super) fn deletion(plan: &Plan<'_>, found: &Found) -> Result<(), Failure> {
    let Found { id, record, .. } = found;
    let run_remark = match plan.unnamed_work(found) {
        None => "",
        Some((id, _)) if !found.is_own_run(id) => {
            ". To use the key for new work, also forget the kept redrive"
        }
        Some((_, run)) if run.expiration.is_some_and(|end| end < plan.now.seconds) => {
            ". The kept `run` call has expired, so its work is repeated, too"
        }
        Some(_) => ". Until its record expires, the kept `run` call answers with its old results",
    };
    let state = State::from_record(record, plan.now);
    print_line(&Topic::Forget.after(&format!("{id}: {state}{}{run_remark}", loss(record))))?;
    if may_be_parked(id, record, &plan.arguments.records, plan.now) {
        print_line(ITEM_FIRST)?;
    }
    if id.hides_key() {
        print_line(if id.is_run() {
            "  a hashed id names no message: check with `show` that none uses these results. If this is a redrive, its parked item can take effect again"
        } else {
            "  its redrive, if it has one, is found only by the key: pass that, with --consumer"
        })?;
    }
    if let Some(parked) = plan.kept_parked(found) {
        print_line(&format!(
            "  {parked} stays, so its parked item can take effect again"
        ))?;
    }
    Ok(())
}

/// Says which writes have to be undone, if a completed record is to be deleted.
pub(super) fn writes_to_undo(plan: &Plan<'_>) {
    if !plan
        .deletions
        .iter()
        .any(|found| is_completed(&found.record))
    {
        return;
    }
    let mut text = UNDO_FIRST.to_owned();
    let kept = Vec::from_iter(plan.kept_writes().map(RecordId::as_str)).join(", ");
    if !kept.is_empty() {
        text +=
            &format!(". Do not undo those of a kept `run` call, which are not repeated: {kept}");
    }
    tell(&Topic::ForgetRun.after(&format!("{text}. {OTHER_KEY}")));
}

/// Describes what happens to the calls to other services if this record is deleted.
fn loss(record: &Record) -> String {
    let mut text = String::new();
    if let steps @ [_, ..] = &steps(record)[..] {
        let count = step_results(record).count();
        text += &format!(
            "; the results of {count} calls are lost (steps: {})",
            steps.join(", ")
        );
    }
    text += "; any calls are repeated with the same downstream keys, so read `explain forget` before you undo one";
    if !is_completed(record) {
        text += &format!("; {UNLISTED}");
    }
    text
}
