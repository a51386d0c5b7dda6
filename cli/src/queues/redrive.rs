//! `redrive`: moves messages out of a dead-letter queue, and reports what happened to them.

use std::fmt::Write as _;

use super::address::{Address, accounts_differ, is_fifo, is_same, url};
use super::counts::Counts;
use super::forecast::{KEY_ONLY, LOSES_STEPS, OVERTAKES, tell_unreadable};
use super::judge::Judge;
use super::mover::Mover;
use super::queue::Queue;
use super::sources::{Source, UNKNOWN_SOURCE};
use super::{conflicts, notes};
use crate::args::Redrive;
use crate::clients::Clients;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, print, print_json, tell};
use crate::visible::Lines;

const MAY_LACK_NOTES: &str = "warning: the redrive has stopped early, so records may not be noted yet. Run it again soon: once DynamoDB \
    has deleted an expired record without a note, its message looks new, and a move repeats its work";

/// Moves the messages that would run, or all.
pub(crate) async fn redrive(arguments: Redrive) -> Result<Exit, Failure> {
    let (options, table) = (&arguments.queue, &arguments.function.table);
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
        return Err(Failure(format!(
            "no queue sends its failed messages to {}: name the one to move to with --to",
            queue.name()
        )));
    };
    let target = url(&clients.sqs, target, Address::of(&queue.arn).account).await;
    let target = target.map_err(|why| match to {
        Some(_) => why,
        None => Failure(format!(
            "{why}; if it was replaced, name the new one with --to"
        )),
    })?;
    if is_same(&target, &queue.url) {
        return Err(Failure(format!(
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
            "warning: the messages did not come from {target}. If its function has another table or consumer, their writes and steps are repeated. If they came through a shared dead-letter queue, some may be for other functions"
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
    // Under wrong options, the verdicts are wrong, too.
    let has_verdicts = !mover.evidence.has_objected || counts.moved + counts.uncertain.len() > 0;
    let printed = match (arguments.json, has_verdicts) {
        (true, true) => print_json(&counts),
        (true, false) => print_json(&Counts {
            dry_run: counts.dry_run,
            unread: counts.unread,
            ..Counts::default()
        }),
        (false, true) => print(&text(&counts, queue.name(), &target)),
        (false, false) => print("moved 0 messages\n"),
    };
    if !judge.notes.are_complete() && counts.may_leave_a_rival(queue.may_have_more()) {
        tell(
            "warning: do not redrive to this function again until the moved messages are done. One that stays may have the same key and another payload, and would be moved, then deleted as a duplicate",
        );
    }
    if moved.is_ok() || counts.moved + counts.uncertain.len() > 0 {
        if let Some(caveat) = mover.evidence.caveat() {
            tell(&caveat);
        }
        tell_unreadable(counts.unreadable);
    }
    if let Err(failure) = moved.and(printed) {
        return Err(Failure(format!(
            "{failure}. {} messages were moved before; the others stay in {}",
            if arguments.dry_run { 0 } else { counts.moved },
            queue.name()
        )));
    }
    queue.tell_rest("read");
    let wrong = counts.undone
        + counts.not_sent
        + counts.uncertain.len()
        + counts.waiting
        + counts.conflicts.len()
        + counts.moved_rivals.len()
        + counts.overtaking.len()
        + counts.failed_again
        + counts.unaccepted.len()
        + counts.kept_for_steps.len();
    let unchecked = counts.unknown_source
        + counts.unreadable
        + counts.unchecked.len()
        + counts.doubtful_source.len();
    Ok(if wrong > 0 || !counts.expired.is_empty() {
        Exit::Wrong
    } else if counts.judged == 0 || unchecked > 0 || judge.lacks_notes() {
        Exit::Unchecked
    } else {
        queue.exit()
    })
}

fn text(counts: &Counts, queue: &str, target: &str) -> String {
    let Counts { moved, kept, .. } = *counts;
    let verb = if counts.dry_run {
        "would move"
    } else {
        "moved"
    };
    let mut text = Lines::default();
    let _ = writeln!(
        text,
        "{verb} {moved} messages to {target}; {kept} stay, because they would not run"
    );
    let mut count = |count: usize, what: String| {
        if count > 0 {
            let _ = writeln!(text, "{count} {what}");
        }
    };
    count(
        counts.failed_again,
        format!(
            "of them failed again and are back in {queue}: fix the cause before the next redrive"
        ),
    );
    if is_fifo(target) {
        count(counts.failed_again, "of them are now last in their groups: later messages overtake them, also in the next redrive".to_owned());
    }
    count(
        counts.undone,
        format!(
            "of the {kept} that stay are not known to be done: see `replay-check` before you delete any. One that is refused for its payload can run once its record is gone, as after a redrive by SQS or with --repeat-expired"
        ),
    );
    count(kept - counts.undone + counts.expired.len(), "can repeat their work once DynamoDB has deleted their records, as in a redrive by SQS: see `replay-check`, and delete what is `done` without a remark".to_owned());
    let caveat = match counts.conflicts.is_empty() {
        true => "",
        false => {
            ". Resolve the conflicts below first: neither that redrive nor `replay-check` sees a rival from another queue"
        }
    };
    for (other, &number) in &counts.other_queues {
        count(
            number,
            format!(
                "stay, because they come from {other}: use --from {other} with the options of its function{caveat}"
            ),
        );
    }
    count(
        counts.unknown_source,
        format!(
            "stay, because they name no source, or one that may be a dead-letter queue: {UNKNOWN_SOURCE}"
        ),
    );
    for (doubt, &number) in &counts.unchecked {
        count(number, format!("stay unchecked; for each, {doubt}"));
    }
    count(
        counts.waiting,
        "wait behind a message of their group that stays and is not done: see `replay-check`"
            .to_owned(),
    );
    count(
        counts.uncertain.len(),
        format!("may be in both queues: {}", counts.uncertain.join(", ")),
    );
    count(
        counts.not_sent,
        format!("were refused by {target}, and stay"),
    );
    for (id, why) in &counts.refusals {
        let _ = writeln!(text, "  {id}: {why}");
    }
    for (id, rival) in &counts.conflicts {
        let _ = writeln!(
            text,
            "{id} stays: {}",
            conflicts::explain(rival, counts.unknown_source > 0)
        );
        if counts.sent.contains(rival) {
            let _ = writeln!(text, "  {rival} was moved before {id} could be read");
        }
    }
    for (id, rival) in &counts.moved_rivals {
        let _ = writeln!(text, "{id} stays: {}", notes::explain(rival));
    }
    for (id, risk) in &counts.unaccepted {
        let _ = writeln!(
            text,
            "{id} stays: it {risk}. Check it, then add --accept {id}"
        );
    }
    for (id, risk) in &counts.risks {
        let _ = writeln!(text, "{id} {risk}");
    }
    let mut name = |ids: &[String], what: &str| {
        for id in ids {
            let _ = writeln!(text, "{id} {what}");
        }
    };
    name(&counts.overtaking, &format!("stays: {OVERTAKES}"));
    name(
        &counts.key_only,
        &format!(
            "is done by {KEY_ONLY}, so the function deletes a correction with the same key as a duplicate. With a new key, it repeats the work"
        ),
    );
    name(
        &counts.expired,
        "stays: its record has expired, is about to, or is gone. Its work may be unfinished or done: see `replay-check` before you delete it. --repeat-expired moves all such messages, and repeats the work of records that have ended by their delivery: add --accept with its id to keep the other such messages",
    );
    name(
        &counts.doubtful_source,
        "names no source, and was chosen before a message of another queue showed: check that it is this function's",
    );
    name(
        &counts.kept_for_steps,
        &format!(
            "stays: {LOSES_STEPS}. --repeat-steps moves all such messages, so undo the calls of each first"
        ),
    );
    text.0
}
