//! `replay-check`: tells what would happen to each message of a dead-letter queue, and moves
//! nothing.
//!
//! It reads the whole queue first, because the last message can conflict with the first. Each
//! message then gets a verdict, which says what the function would do with it, and an action, which
//! says what `redrive` would do.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;
use std::time::SystemTime;

use lambda_idempotency::Forecast;
use lambda_idempotency::internal::{Moment, Record, Status};
use serde::Serialize;

use super::address::is_fifo;
use super::assessment::Assessment;
use super::conflicts::{self, Conflicts, Payload};
use super::decision::{Action, Facts, Overrides, blocks_group, decide};
use super::entries::ordered_group;
use super::evidence::Evidence;
use super::forecast::{
    KEY_ONLY, LOSES_KEY, LOSES_STEPS, OVERTAKES, WAITING, is_key_only, outlives_steps, overtakes,
    tell_unreadable,
};
use super::judge::{Judge, Verdict};
use super::notes;
use super::queue::Queue;
use super::risks::Risks;
use super::sources::{MAY_BE_CHAINED, Origin, Source, UNKNOWN_SOURCE};
use super::suspicion::Suspicion;
use super::unsettled::{self, Unsettled};
use crate::args::ReplayCheck;
use crate::clients::Clients;
use crate::explain::Topic;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Exit, Progress, print, print_json, tell};
use crate::records::{State, is_unreadable, step_results, steps};
use crate::visible::Lines;

const RUN: &str = "run";
const CONFLICT: &str = "conflict";
const FAIL: &str = "fail";
const UNCHECKED: &str = "unchecked";
const OTHER_QUEUE: &str = "other queue";

const MOVE: &str = "move";
const DONE: &str = "done";
const HOLD: &str = "hold";

/// The output for one message: a line of text, or an object of the JSON array.
#[derive(Serialize)]
struct Line {
    message_id: String,
    record_id: Option<String>,
    /// The verdict: what the function would do if it got the message.
    forecast: &'static str,
    /// What `redrive` would do with the message: `move`, `done` or `hold`.
    action: &'static str,
    /// Why `redrive` would hold the message, as an argument of `explain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason_code: Option<&'static str>,
    #[serde(skip_serializing_if = "Unsettled::is_empty")]
    steps_without_result: Unsettled,
    /// The input of [`decide`]. It is `None` unless the message is known to be the function's.
    #[serde(skip)]
    facts: Option<Facts>,
    /// The message group, if the queue is a FIFO queue.
    #[serde(skip)]
    group: Option<String>,
    #[serde(skip)]
    moved_rival: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// The reason as it is printed. For a [`Suspicion`], it has the short summary instead of the
    /// fixed text of the JSON output.
    #[serde(skip)]
    remark: Option<String>,
    #[serde(skip)]
    payload: Option<Payload>,
    #[serde(skip)]
    is_presumed: bool,
    #[serde(skip)]
    is_completed: bool,
}

impl Line {
    fn mark_unknown_source(&mut self) {
        self.forecast = UNCHECKED;
        self.record_id = None;
        self.reason = None;
        self.remark = None;
        self.facts = None;
        self.steps_without_result = Unsettled::default();
        self.add_reason(&Topic::UnknownSource.after(UNKNOWN_SOURCE));
    }

    /// Marks the message as held, and adds the reason to the printed line unless it is named there.
    fn hold(&mut self, topic: Topic, why: &str) {
        self.action = HOLD;
        self.reason_code = Some(topic.name());
        self.remark = Some(match self.remark.take() {
            Some(remark) if remark.contains(&topic.after("")) => remark,
            Some(remark) => format!("{remark}; {}", topic.after(why)),
            None => topic.after(why),
        });
    }

    /// Marks the message as unchecked because the options look wrong, which also stops a redrive.
    fn mark_wrong_options(&mut self, why: &str) {
        self.forecast = UNCHECKED;
        self.add_reason(why);
        self.hold(Topic::Options, "a redrive would stop with an error");
    }

    fn has_unknown_source(&self) -> bool {
        self.forecast == UNCHECKED && self.record_id.is_none()
    }

    fn add_reason(&mut self, reason: &str) {
        for text in [&mut self.reason, &mut self.remark] {
            *text = Some(match text.take() {
                Some(first) => format!("{first}; {reason}"),
                None => reason.to_owned(),
            });
        }
    }
}

/// Prints a forecast for each message of a queue.
pub(crate) async fn replay_check(arguments: ReplayCheck) -> Result<Exit, Failure> {
    let options = &arguments.queue;
    let table = &arguments.function.table;
    let clients =
        Clients::connect_for([&options.name, table].into_iter().chain(&options.from)).await?;
    let judge = Judge::new(clients.dynamodb.clone(), &arguments.function)?;
    let mut queue = Queue::open(&clients.sqs, options, table).await?;
    let source = Source::find(&clients.sqs, &queue, options, None).await?;
    let mut evidence = Evidence::new(&clients.dynamodb, &arguments.function);
    let read = read(&mut queue, &judge, &source, &mut evidence).await;
    queue.give_back().await;
    let mut lines = read?;
    if lines.is_empty() {
        return Err(queue.nothing_received());
    }
    if let Some(why) = source.why_ambiguous() {
        for line in lines.iter_mut().filter(|line| line.forecast != OTHER_QUEUE) {
            line.mark_wrong_options(&why);
        }
    }
    let needs_evidence = |line: &Line| {
        matches!(line.forecast, RUN | CONFLICT) || (line.is_completed && line.forecast != UNCHECKED)
    };
    if lines.iter().any(needs_evidence)
        && let Some(why) = evidence.objection().await.or_else(|why| {
            if interrupt::is_asked() {
                Ok(Some(why.sentence))
            } else {
                Err(why)
            }
        })?
    {
        for line in lines.iter_mut().filter(|line| needs_evidence(line)) {
            line.mark_wrong_options(&why);
        }
    }
    if arguments.json {
        print_json(&lines)?;
    } else {
        print(&text(&lines))?;
    }
    if let Some(caveat) = evidence.caveat() {
        tell(&caveat);
    }
    let failing = lines.iter().filter(|line| line.forecast == FAIL);
    tell_unreadable(failing.filter(|line| line.record_id.is_none()).count());
    queue.tell_rest("read");
    if lines.iter().any(|line| line.forecast == UNCHECKED)
        || lines.iter().all(|line| line.forecast == OTHER_QUEUE)
        || source.may_be_chained
        || judge.lacks_notes()
    {
        return Ok(Exit::Unchecked);
    }
    Ok(queue.exit())
}

async fn read(
    queue: &mut Queue<'_>,
    judge: &Judge,
    source: &Source,
    evidence: &mut Evidence<'_>,
) -> Result<Vec<Line>, Failure> {
    let mut lines = Vec::<Line>::new();
    let mut conflicts = Conflicts::default();
    let progress = Progress::new("messages", Some(queue.size));
    let is_fifo_queue = is_fifo(&queue.arn);
    loop {
        let messages = queue.next().await?;
        if messages.is_empty() {
            if !source.presumes() {
                lines
                    .iter_mut()
                    .filter(|line| line.is_presumed)
                    .for_each(Line::mark_unknown_source);
            }
            name_conflicts(&mut lines, &conflicts);
            add_actions(&mut lines, &conflicts);
            return Ok(lines);
        }
        source.note(&messages);
        let mut maybe_own = Vec::new();
        for message in messages {
            let Origin::Other(other) = source.origin(&message) else {
                maybe_own.push(message);
                continue;
            };
            let advice = format!("check it with --from {other}");
            lines.push(Line {
                message_id: message.message_id.clone().unwrap_or_default(),
                record_id: None,
                forecast: OTHER_QUEUE,
                action: HOLD,
                reason_code: Some(Topic::OtherQueue.name()),
                steps_without_result: Unsettled::default(),
                facts: None,
                group: None,
                moved_rival: None,
                reason: Some(advice.clone()),
                remark: Some(advice),
                payload: None,
                is_presumed: false,
                is_completed: false,
            });
        }
        let verdicts = judge.judge(&maybe_own, &queue.arn).await?;
        for (message, verdict) in maybe_own.into_iter().zip(verdicts) {
            verdict.note_payloads(&message, &mut conflicts);
            let is_own = source.origin(&message) == Origin::Own;
            if is_own {
                evidence.note(&message, &verdict, &judge.seen_work);
            }
            let risks = Risks::new(&message, &verdict.assessment, verdict.run.is_some(), judge);
            let facts = Facts::new(&verdict, &risks, judge, is_fifo_queue);
            let steps_without_result = Unsettled::from_verdict(&verdict);
            let Verdict {
                assessment,
                suspicion,
                moved_rival,
                run,
                payload,
                ..
            } = verdict;
            let (forecast, reason) = match &suspicion {
                Some(suspicion) => (UNCHECKED, Some(suspicion.in_json())),
                None => (
                    verdict_label(&assessment),
                    reason(&assessment, judge.loses_key(&message)),
                ),
            };
            let summary = |suspicion: Suspicion| suspicion.topic().after(&suspicion.summary());
            let mut line = Line {
                // `add_actions` decides once all messages are read.
                action: HOLD,
                reason_code: None,
                steps_without_result,
                facts: Some(facts),
                group: ordered_group(&message, is_fifo_queue),
                remark: suspicion.map(summary).or_else(|| reason.clone()),
                is_completed: assessment
                    .record
                    .as_ref()
                    .is_some_and(|record| record.status == Status::Completed),
                is_presumed: source.is_presumed(&message),
                message_id: message.message_id.unwrap_or_default(),
                record_id: assessment.record_id.as_deref().map(str::to_owned),
                forecast,
                moved_rival: if conflicts::is_open(&assessment) {
                    moved_rival
                } else {
                    None
                },
                reason,
                payload,
            };
            if !is_own {
                line.mark_unknown_source();
            } else if forecast != UNCHECKED && is_key_only(&assessment) {
                line.add_reason(&Topic::KeyOnly.after(KEY_ONLY));
            }
            if is_own && let Some(run) = run {
                line.add_reason(&format!("a call of `run` has its key, and {}", work(&run)));
            }
            if is_own && source.may_be_chained {
                line.add_reason(MAY_BE_CHAINED);
            }
            lines.push(line);
        }
        progress.show(lines.len());
    }
}

fn name_conflicts(lines: &mut [Line], conflicts: &Conflicts) {
    let has_unknown_sources = lines.iter().any(Line::has_unknown_source);
    for line in lines {
        let here = conflicts.rival(line.payload.as_ref());
        let here = here.map(|rival| Topic::Conflict.after(&rival.summary(has_unknown_sources)));
        let moved = line.moved_rival.as_deref();
        let moved = moved.map(|rival| Topic::EarlierRedrive.after(&notes::summary(rival)));
        if let Some(why) = here.or(moved) {
            line.add_reason(&why);
            if line.forecast == RUN {
                line.forecast = CONFLICT;
            }
        }
    }
}

/// Adds to each line what a redrive without overrides would do with its message.
fn add_actions(lines: &mut [Line], conflicts: &Conflicts) {
    let overrides = Overrides::default();
    let mut blocked_groups = HashSet::new();
    for line in lines.iter_mut().filter(|line| line.forecast != OTHER_QUEUE) {
        let group = line.group.take();
        let Some(mut facts) = line.facts.take() else {
            line.hold(Topic::UnknownSource, UNKNOWN_SOURCE);
            blocked_groups.extend(group);
            continue;
        };
        facts.rival = conflicts.rival(line.payload.as_ref());
        let action = decide(&facts, &overrides);
        let is_waiting = group
            .as_ref()
            .is_some_and(|group| blocked_groups.contains(group));
        match &action {
            Action::Move if is_waiting => line.hold(Topic::Waiting, WAITING),
            Action::Move => line.action = MOVE,
            Action::Done => line.action = DONE,
            Action::Hold(reason) => line.hold(reason.topic(), &reason.summary()),
        }
        if blocks_group(&action, &facts, &overrides) {
            blocked_groups.extend(group);
        }
    }
}

/// Returns the verdict that starts a message's line.
fn verdict_label(assessment: &Assessment) -> &'static str {
    match assessment.forecast {
        Forecast::Run if assessment.is_done => State::DoneAndExpired.as_str(),
        Forecast::Run if assessment.repeats_work => State::Expired.as_str(),
        Forecast::Run if overtakes(assessment) => CONFLICT,
        Forecast::Run => RUN,
        Forecast::Duplicate if assessment.is_parked => State::Parked.as_str(),
        Forecast::Duplicate if assessment.is_done_with_another_payload => {
            "done with another payload"
        }
        Forecast::Duplicate => "done",
        Forecast::InProgress(_) => State::InProgress.as_str(),
        Forecast::Skip => "skip",
        _ => FAIL,
    }
}

fn reason(assessment: &Assessment, loses_key: bool) -> Option<String> {
    Some(match (&assessment.forecast, assessment.steps) {
        (Forecast::Fail(error), _) => match &assessment.record {
            Some(record) => format!("{}: {error}", work(record)),
            None => error.to_string(),
        },
        (Forecast::Duplicate, _) if assessment.is_done_with_another_payload => {
            Topic::BodyDiffers.after("the function would delete it as a duplicate")
        }
        _ if assessment.is_parked => {
            Topic::Parked.after("its key belongs to a parked stream record")
        }
        _ if assessment.repeats_work => {
            Topic::Expired.after("a redrive can repeat the work that was done under its key")
        }
        _ if overtakes(assessment) => Topic::KeyInUse.after(OVERTAKES),
        (Forecast::Run, _) if loses_key && assessment.has_record => {
            Topic::NoRoom.after(LOSES_STEPS)
        }
        (Forecast::Run, _) if loses_key => Topic::NoRoom.after(LOSES_KEY),
        _ if outlives_steps(assessment) => Topic::Expired.after("its steps expire within an hour"),
        (_, 0) | (Forecast::Duplicate, _) => return None,
        _ if loses_key => Topic::NoRoom.after(LOSES_STEPS),
        _ if assessment
            .record
            .iter()
            .flat_map(step_results)
            .any(|(_, result)| is_unreadable(result)) =>
        {
            "it fails again at a step without a readable result; `show` names it".to_owned()
        }
        (_, steps) => format!("it continues with the results of {steps} calls"),
    })
}

/// Describes the state of a record and the steps that it holds.
fn work(record: &Record) -> String {
    let state = State::from_record(record, Moment::at(SystemTime::now()));
    let steps = steps(record);
    if steps.is_empty() {
        return format!("its record is {state}");
    }
    format!(
        "its record is {state}, after the steps {}",
        steps.join(", ")
    )
}

fn text(lines: &[Line]) -> String {
    let mut text = Lines::default();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for line in lines {
        *counts.entry(line.forecast).or_default() += 1;
        let record = line.record_id.as_deref().unwrap_or("-");
        let reason = line.remark.as_deref();
        let reason = reason.map_or_default(|why| format!("  {why}"));
        let _ = writeln!(
            text,
            "{:<11}  {}  {}  {record}{reason}",
            line.forecast, line.action, line.message_id
        );
    }
    let counts = counts.iter().map(|(word, count)| format!("{count} {word}"));
    let _ = writeln!(text, "{}", counts.collect::<Vec<_>>().join(", "));
    let moves = lines.iter().filter(|line| line.action == MOVE).count();
    let _ = writeln!(text, "`redrive` would move {moves} of these messages");
    let steps = lines
        .iter()
        .map(|line| (&line.message_id, &line.steps_without_result));
    unsettled::append(&mut text, steps);
    text.0
}
