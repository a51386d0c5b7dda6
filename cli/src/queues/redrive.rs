//! `redrive`: moves messages out of a dead-letter queue, and reports what happened to them.
//!
//! This module finds the queues, runs the [`Mover`], and turns its [`Counts`] into the output and
//! the exit code.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde::Serialize;

use super::address::{Address, accounts_differ, is_fifo, is_same, url};
use super::counts::{Counts, Line};
use super::forecast::tell_unreadable;
use super::holds::Reason;
use super::judge::Judge;
use super::mover::Mover;
use super::queue::Queue;
use super::risks::REUSES_RUN;
use super::sources::Source;
use super::unsettled;
use crate::args::Redrive;
use crate::clients::Clients;
use crate::explain::Topic;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, print, print_json, tell};
use crate::visible::Lines;

const MAY_LACK_NOTES: &str = "warning: the redrive has stopped early, so records may not be noted yet. Run it again soon, before \
    DynamoDB deletes expired records. More: docs/redrive.md#notes-in-the-idempotency-table";

const ORDER_WARNING: &str = "these messages come after the newer ones of their groups, so an old state can replace a newer \
    one. First read docs/operating.md#before-you-redrive-old-messages";

/// Runs `redrive`: moves the messages that would run, and with `--all` also those that the function
/// would only delete.
pub(crate) async fn redrive(arguments: Redrive) -> Result<Exit, Failure> {
    let options = &arguments.queue;
    let table = &arguments.function.table;
    let to = arguments.to.as_ref();
    let names = [&options.name, table]
        .into_iter()
        .chain(&options.from)
        .chain(to);
    let clients = Clients::connect_for(names).await?;
    let mut judge = Judge::new(clients.dynamodb.clone(), &arguments.function)?;
    if !arguments.dry_run {
        judge.seen_work.leave_notes(arguments.all);
    }
    let mut queue = Queue::open(&clients.sqs, options, table).await?;
    let source = Source::find(&clients.sqs, &queue, options, to).await?;
    let Some(target) = to.or(source.queue.as_ref()) else {
        return Err(Failure::new(format!(
            "no queue sends its failed messages to {}: name the one to move to with --to",
            queue.name()
        )));
    };
    let target = url(&clients.sqs, target, Address::parse(&queue.arn).account).await;
    let target = target.map_err(|why| match to {
        Some(_) => why,
        None => Failure::new(format!(
            "{why}; if it was replaced, name the new one with --to"
        )),
    })?;
    if is_same(&target, &queue.url) {
        return Err(Failure::new(format!(
            "{} can't be moved to itself",
            queue.name()
        )));
    }
    if is_fifo(&queue.url) && !is_fifo(&target) {
        tell(&format!(
            "warning: {target} is no FIFO queue, so the messages lose their order"
        ));
    }
    if source
        .queue
        .as_ref()
        .is_some_and(|own| !is_same(own, &target))
        || accounts_differ(&queue.url, &target)
    {
        tell(&format!(
            "warning: the messages did not come from {target}. If its function has another table or consumer, their writes and steps are repeated. More: cli/explain.md#other-queue"
        ));
    }
    let mut mover = Mover::new(&clients, &judge, &source, &target, &arguments);
    let moved = mover.run(&mut queue).await;
    queue.give_back().await;
    if !arguments.dry_run && queue.size > 0 && (moved.is_err() || interrupt::is_asked()) {
        tell(MAY_LACK_NOTES);
    }
    let mut counts = Counts {
        dry_run: arguments.dry_run,
        failed_again: queue.failed_again,
        unread: queue.unread() + mover.counts.unread,
        ..mover.counts
    };
    counts.doubtful_source.retain(|_| !source.presumes());
    counts.forget_unsent();
    if counts.read == 0 {
        return Err(moved.err().unwrap_or_else(|| queue.nothing_received()));
    }
    // If the options look wrong, the results are wrong too. They are then printed only if something
    // was already moved.
    let has_verdicts = !mover.evidence.has_objected || counts.moved + counts.uncertain.len() > 0;
    let printed = match (arguments.json, has_verdicts) {
        (true, true) => print_counts(&counts),
        (true, false) => print_counts(&Counts {
            dry_run: counts.dry_run,
            unread: counts.unread,
            ..Counts::default()
        }),
        (false, true) => print(&text(&counts, queue.name(), &target)),
        (false, false) => print("moved 0 messages\n"),
    };
    if !judge.notes.are_complete() && counts.may_leave_a_rival(queue.may_have_more()) {
        tell(
            "warning: do not redrive to this function again until the moved messages are done. A remaining message may have the same key and a different body, and would be lost. More: docs/redrive.md#notes-in-the-idempotency-table",
        );
    }
    if moved.is_ok() || counts.moved + counts.uncertain.len() > 0 {
        if let Some(caveat) = mover.evidence.caveat() {
            tell(&caveat);
        }
        tell_unreadable(counts.unreadable);
    }
    if let Err(failure) = moved.and(printed) {
        return Err(Failure::new(format!(
            "{failure}. {} messages were moved before; the others stay in {}",
            if arguments.dry_run { 0 } else { counts.moved },
            queue.name()
        )));
    }
    queue.tell_rest("read");
    let has = |exit: Exit| counts.reasons().any(|reason| reason.exit() == exit);
    let unchecked = counts.unreadable + counts.doubtful_source.len();
    Ok(
        if has(Exit::Wrong) || counts.uncertain.len() + counts.failed_again > 0 {
            Exit::Wrong
        } else if has(Exit::Unchecked) || counts.judged == 0 || unchecked > 0 || judge.lacks_notes()
        {
            Exit::Unchecked
        } else {
            queue.exit()
        },
    )
}

fn print_counts(counts: &Counts) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Output<'a> {
        #[serde(flatten)]
        counts: &'a Counts,
        held: BTreeSet<Line<'a>>,
    }
    let held = counts.held_lines();
    print_json(&Output { counts, held })
}

fn text(counts: &Counts, queue: &str, target: &str) -> String {
    let verb = if counts.dry_run {
        "would move"
    } else {
        "moved"
    };
    let done = counts.done();
    let mut held = counts.held_lines();
    // The messages of another queue get one remark together.
    held.retain(|line| line.reason_code != Topic::OtherQueue);
    let mut text = Lines::default();
    let _ = writeln!(
        text,
        "{verb} {} messages to {target}; {done} done, {} held",
        counts.moved,
        held.len()
    );
    if counts.dry_run && counts.moved > 0 && is_fifo(target) {
        let _ = writeln!(text, "{ORDER_WARNING}");
    }
    for line in &held {
        let id = line.message_id;
        let code = line.reason_code;
        let _ = writeln!(
            text,
            "held  {id}  {}  {}",
            code.name(),
            code.after(&line.reason)
        );
    }
    for (id, risk) in counts.risks.iter().filter(|(_, risk)| *risk != REUSES_RUN) {
        let _ = writeln!(text, "{id} {risk}");
    }
    let remarks = remarks(counts, queue, target);
    for (topic, remark) in &remarks {
        let _ = writeln!(text, "{}", topic.after(remark));
    }
    if held.len() + remarks.len() > 0 {
        let _ = writeln!(text, "`lambda-idempotency explain REASON` says what to do");
    }
    unsettled::append(&mut text, counts.steps_without_result.iter());
    text.0
}

/// Returns what a person should know about the messages that are not held.
fn remarks(counts: &Counts, queue: &str, target: &str) -> Vec<(Topic, String)> {
    let mut remarks = Vec::new();
    let mut count = |count: usize, topic: Topic, remark: &str| {
        if count > 0 {
            remarks.push((topic, format!("{count} {remark}")));
        }
    };
    let done =
        format!("done: these stay in {queue}, and can repeat their work once their records expire");
    count(counts.done(), Topic::Done, &done);
    let with_run = counts.risks.values().filter(|risk| *risk == REUSES_RUN);
    let reuse = "may reuse the results of a `run` call with their key, which is right unless you \
        have corrected them";
    count(with_run.count(), Topic::RunRecord, reuse);
    let order = if is_fifo(target) {
        ", now last in their groups, so later messages overtake them"
    } else {
        ""
    };
    let failed = format!("of the moved messages failed again and are back in {queue}{order}");
    count(counts.failed_again, Topic::FailedAgain, &failed);
    let mut other_queues = BTreeMap::<&str, usize>::new();
    let mut caveat = "";
    for reason in counts.reasons() {
        match reason {
            Reason::OtherQueue(other) => *other_queues.entry(other).or_default() += 1,
            Reason::Conflict(_) => caveat = ". Resolve the conflicts first",
            _ => {}
        }
    }
    for (other, number) in other_queues {
        let remark = format!("stay, because they come from {other}: use --from {other}{caveat}");
        count(number, Topic::OtherQueue, &remark);
    }
    let in_both = format!("may be in both queues: {}", counts.uncertain.join(", "));
    count(counts.uncertain.len(), Topic::InBothQueues, &in_both);
    for id in &counts.key_only {
        let remark = format!("{id} is done by key only, so its body was not compared");
        remarks.push((Topic::KeyOnly, remark));
    }
    for id in &counts.doubtful_source {
        let remark =
            format!("{id} names no source and was not held: check that it is this function's");
        remarks.push((Topic::UnknownSource, remark));
    }
    remarks
}
