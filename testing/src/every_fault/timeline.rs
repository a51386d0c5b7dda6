//! What has happened in a case, in the user's terms: messages by their keys, steps by their names,
//! and calls with their answers. The library's own requests appear only where they meet a fault.

use std::collections::BTreeSet;
use std::fmt;

use lambda_idempotency::Reason;
use lambda_idempotency::internal::record_id::downstream_key;
use serde_json::{Map, Value};
use sha2::{Digest as _, Sha256};

use super::cases::Injection;
use super::names::FaultSentence;
use super::report::shows_history;
use crate::Reported;
use crate::sandbox::deliveries::Answer;
use crate::wire::outage::RUN;
use crate::wire::{Event, Request, Sent};

/// How many lines a long timeline keeps at its start and at its end. Faults, the action and new
/// errors in between are kept, too.
const KEPT_LINES: usize = 12;

/// The events of a case, by delivery.
#[derive(Default)]
pub(super) struct Timeline {
    sections: Vec<Section>,
    deliveries: usize,
    /// Whether the start of the running delivery has its section already.
    is_interrupted: bool,
}

struct Section {
    phase: Phase,
    /// Whether the delivery has a message that the producer has sent again.
    has_copy: bool,
    events: Vec<Event>,
    /// The lines after the events: how the invocation ended, or what the action has written.
    end: Vec<Line>,
}

/// A part of a case. Deliveries are counted from 1.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Delivery(usize),
    /// The action of another function or writer.
    Action,
    /// The rest of a delivery that the action has interrupted.
    Continued(usize),
    /// The time after a delivery, in which the relay or a stalled function runs.
    Afterwards,
}

impl Timeline {
    pub(super) fn delivery(
        &mut self,
        events: Vec<Event>,
        answer: &Answer,
        injection: Option<&Injection>,
    ) {
        let end = match (answer, injection) {
            (_, Some(Injection::NoResponse(_))) => Some(Line::Fault(
                "FAULT: the function crashes before its response".to_owned(),
            )),
            (Answer::Error(error), _) => {
                Some(Line::Plain(format!("the invocation fails: {error}")))
            }
            // The response of an SQS service only repeats the outcomes.
            (Answer::Other { response, .. }, _) => {
                Some(Line::Plain(format!("the response is {response}")))
            }
            (Answer::Response(_) | Answer::None, _) => None,
        };
        self.deliveries += 1;
        let phase = if std::mem::take(&mut self.is_interrupted) {
            Phase::Continued(self.deliveries)
        } else {
            Phase::Delivery(self.deliveries)
        };
        self.add(phase, events, Vec::from_iter(end));
    }

    /// Adds the start of a delivery that continues after the action.
    pub(super) fn interrupt(&mut self, events: Vec<Event>) {
        self.is_interrupted = true;
        self.add(Phase::Delivery(self.deliveries + 1), events, Vec::new());
    }

    /// Adds an action, with a line for each item that it has written.
    pub(super) fn action(&mut self, events: Vec<Event>, mut writes: Vec<String>) {
        if writes.is_empty() {
            writes.push("no item of your tables changes".to_owned());
        }
        let end = writes.into_iter().map(Line::Plain).collect();
        self.add(Phase::Action, events, end);
    }

    pub(super) fn afterwards(&mut self, events: Vec<Event>) {
        self.add(Phase::Afterwards, events, Vec::new());
    }

    fn add(&mut self, phase: Phase, events: Vec<Event>, end: Vec<Line>) {
        self.sections.push(Section {
            phase,
            has_copy: false,
            events,
            end,
        });
    }

    fn events(&self) -> impl Iterator<Item = &Event> {
        self.sections.iter().flat_map(|section| &section.events)
    }

    /// Returns the ids of the records that both the function and an action have used.
    pub(super) fn shared_record_ids(&self) -> BTreeSet<String> {
        let ids = |is_action: bool| {
            let sections = self.sections.iter();
            let wanted = sections.filter(|section| (section.phase == Phase::Action) == is_action);
            Names::from_events(wanted.flat_map(|section| &section.events)).record_ids
        };
        &ids(true) & &ids(false)
    }

    /// Returns the name, the key and the answer of each call to a fake.
    pub(super) fn calls(&self) -> impl Iterator<Item = [&str; 3]> {
        self.events().filter_map(|event| match event {
            Event::Call { name, key, end, .. } => Some([name, key, end].map(String::as_str)),
            _ => None,
        })
    }

    /// Returns the name of each step that has saved its result.
    pub(super) fn steps(&self) -> impl Iterator<Item = String> {
        self.events().filter_map(|event| match event {
            Event::Request(sent) if !sent.is_label() => step_name(sent),
            _ => None,
        })
    }

    /// Notes that the last delivery had a message that the producer has sent again.
    pub(super) fn note_copy(&mut self) {
        if let Some(last) = self.sections.last_mut() {
            last.has_copy = true;
        }
    }

    /// Returns the lines of each section under its heading. Consecutive deliveries with the same
    /// lines are shown once.
    fn lines(&self) -> Vec<Line> {
        let names = Names::from_events(self.events());
        let sections: Vec<_> = (self.sections.iter())
            .map(|section| (section.phase, section.lines(&names)))
            .filter(|(phase, lines)| *phase != Phase::Afterwards || !lines.is_empty())
            .collect();
        let mut all = Vec::new();
        for same in sections.chunk_by(|(phase, lines), (next_phase, next_lines)| {
            matches!(
                (phase, next_phase),
                (Phase::Delivery(_), Phase::Delivery(_))
            ) && lines == next_lines
        }) {
            let (phase, lines) = &same[0];
            all.push(Line::Heading(match (phase, same.len()) {
                (Phase::Delivery(first), 1) => format!("delivery {first}:"),
                (Phase::Delivery(first), count) => {
                    format!("deliveries {first} to {}, each:", first + count - 1)
                }
                (Phase::Action, _) => "meanwhile, your action:".to_owned(),
                (Phase::Continued(delivery), _) => format!("delivery {delivery} continues:"),
                (Phase::Afterwards, _) => "afterwards:".to_owned(),
            }));
            all.extend_from_slice(lines);
        }
        all
    }
}

#[derive(Clone, PartialEq)]
enum Line {
    Heading(String),
    Plain(String),
    /// A line that describes an injected fault.
    Fault(String),
    /// A line that describes what the action does.
    Action(String),
    /// The outcome of a failed message, and its error.
    Failure(String, String),
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines();
        if !lines.is_empty() {
            f.write_str("\n\nWhat happened:")?;
        }
        let mut errors = BTreeSet::new();
        let mut is_in_a_gap = false;
        for (at, line) in lines.iter().enumerate() {
            let is_kept = shows_history() || at < KEPT_LINES || at + KEPT_LINES >= lines.len();
            let text = match line {
                Line::Heading(text) => Some(format!("  {text}")),
                Line::Failure(end, error) if errors.insert(error) => {
                    Some(format!("    {end}: {error}"))
                }
                Line::Failure(end, _) => is_kept.then(|| format!("    {end}, with the same error")),
                Line::Plain(text) => is_kept.then(|| format!("    {text}")),
                Line::Fault(text) | Line::Action(text) => Some(format!("    {text}")),
            };
            match &text {
                Some(text) => write!(f, "\n{text}")?,
                None if is_in_a_gap => {}
                None => f.write_str("\n    ...")?,
            }
            is_in_a_gap = text.is_none();
        }
        Ok(())
    }
}

impl Section {
    fn lines(&self, names: &Names) -> Vec<Line> {
        let is_action = self.phase == Phase::Action;
        let actor = if is_action {
            "your action"
        } else {
            "the handler"
        };
        let mut lines: Vec<Line> = self
            .events
            .iter()
            .flat_map(|event| names.describe_event(event, actor))
            .collect();
        if self.has_copy {
            let text =
                "(the producer has sent a message again, with the same body and a new message id)";
            lines.insert(0, Line::Plain(text.to_owned()));
        }
        lines.extend(self.end.clone());
        // Merge repeated lines, because the retries of a request during an outage would fill the
        // screen.
        let once = lines
            .chunk_by(|line, next| line == next)
            .map(|same| match same {
                [Line::Plain(text), _, ..] => Line::Plain(format!("{text} ({} times)", same.len())),
                [Line::Fault(text), _, ..] => Line::Fault(format!("{text} ({} times)", same.len())),
                _ => same[0].clone(),
            });
        once.map(|line| match line {
            Line::Plain(text) if is_action => Line::Action(text),
            other => other,
        })
        .collect()
    }
}

/// The record ids and names that occur in a case. Downstream keys and errors contain only hashes,
/// and the timeline uses these names to make them readable.
#[derive(Default)]
struct Names {
    record_ids: BTreeSet<String>,
    steps: BTreeSet<String>,
    /// The names of the calls to fakes. A handler may pass one to `downstream_key` without a step.
    calls: BTreeSet<String>,
    /// The keys of the calls to fakes.
    keys: BTreeSet<String>,
}

impl Names {
    fn from_events<'e>(events: impl Iterator<Item = &'e Event>) -> Self {
        let mut names = Self::default();
        for event in events {
            match event {
                Event::Request(sent) if !sent.is_own() && !sent.is_by_version => {
                    names
                        .record_ids
                        .extend(sent.first_id()["S"].as_str().map(str::to_owned));
                    names.steps.extend(step_name(sent));
                }
                Event::Call { name, key, .. } => {
                    names.calls.insert(name.clone());
                    names.keys.insert(key.clone());
                }
                Event::End(report) => names.record_ids.extend(report.record_id.clone()),
                _ => {}
            }
        }
        names
    }

    /// `actor` names the user's code that has caused the event.
    fn describe_event(&self, event: &Event, actor: &str) -> Option<Line> {
        let text = match event {
            Event::Request(sent) => self.request(sent, actor)?,
            Event::Call { name, key, end, .. } => {
                format!(
                    "{} calls {name:?} with the key {:?} -> {end}",
                    self.caller(key, actor),
                    short(key)
                )
            }
            Event::TimedOut => {
                format!("FAULT: that answer times out, so {actor} gets an error")
            }
            Event::Crash(point) => format!("FAULT: the function crashes {point}"),
            Event::End(report) => return Some(self.end(report)),
        };
        Some(if event.is_fault() {
            Line::Fault(text)
        } else {
            Line::Plain(text)
        })
    }

    /// Returns the message and the step that a downstream key was made for, or only the actor if the
    /// key is unknown.
    fn caller(&self, key: &str, actor: &str) -> String {
        for id in &self.record_ids {
            let has_key = |name: &String| downstream_key(id, name) == key;
            if let Some(step) = self.steps.iter().find(|step| has_key(step)) {
                return format!("{}: step {step:?}", subject(id));
            }
            if self.calls.iter().any(has_key) {
                return format!("{}: {actor}", subject(id));
            }
        }
        actor.to_owned()
    }

    fn request(&self, sent: &Sent, actor: &str) -> Option<String> {
        if let Some(fault) = &sent.fault {
            let request = &describe_request(sent);
            return Some(format!("FAULT: {}", FaultSentence { request, fault }));
        }
        if let Some(messages) = sent.messages() {
            let bodies: Vec<_> = messages
                .iter()
                .filter_map(|message| message["MessageBody"].as_str())
                .collect();
            let sender = if sent.is_own() { actor } else { "the outbox" };
            return Some(format!(
                "{sender} sends to {}: {}",
                describe_target(sent),
                bodies.join(", ")
            ));
        }
        if sent.is_own() {
            return Some(format!(
                "{actor} sends {} to {}",
                sent.operation,
                describe_target(sent)
            ));
        }
        let id = sent.first_id()["S"].as_str()?;
        let step = step_name(sent)?;
        // If a fake was called with the step's key, the line of that call already shows the step
        // and its result.
        let is_news = !sent.is_label() && !self.keys.contains(&downstream_key(id, &step));
        is_news.then(|| {
            format!(
                "{}: step {step:?} returns {}",
                subject(id),
                step_result(sent)
            )
        })
    }

    fn end(&self, report: &Reported) -> Line {
        let who = match (&report.record_id, &report.message_id) {
            (Some(id), _) => subject(id),
            (None, Some(id)) => format!("the message with the id {id}"),
            (None, None) => "a message without a key".to_owned(),
        };
        let end = match report.reason {
            Some(Reason::Alternative) => {
                format!("{who}: completed, with the writes of its `or_else` or `if_stale`")
            }
            Some(reason) => format!("{who}: {} ({reason})", report.outcome),
            None => format!("{who}: {}", report.outcome),
        } + &report.after_reruns();
        match &report.error {
            Some(error) => Line::Failure(end, self.with_step_names(error)),
            None => Line::Plain(end),
        }
    }

    /// Replaces the hashes of step names in an error with the names. The library hashes them,
    /// because errors end up in logs.
    fn with_step_names(&self, error: &str) -> String {
        self.steps
            .union(&self.calls)
            .fold(error.to_owned(), |error, step| {
                let hash = Sha256::digest(step);
                let hidden = format!("sha256:{}", hex::encode(&hash[..4]));
                error.replace(&hidden, &format!("{step:?}"))
            })
    }
}

/// Returns the message, request or `run` that a record belongs to, such as `message "o-1"`.
fn subject(record_id: &str) -> String {
    if let Some((_, key)) = record_id.split_once(RUN) {
        return format!("run {key:?}");
    }
    match record_id.split_once("#%http#") {
        Some((_, key)) => format!("request {key:?}"),
        None => format!(
            "message {:?}",
            record_id.split_once('#').map_or(record_id, |(_, key)| key)
        ),
    }
}

/// Returns how the timeline names a request, such as `the commit of message "o-1"`.
fn describe_request(sent: &Sent) -> String {
    let of = sent.first_id()["S"]
        .as_str()
        .map_or_default(|id| format!(" of {}", subject(id)));
    match (sent.request, step_name(sent)) {
        _ if sent.is_own() => format!(
            "the handler's {} to {}",
            sent.operation,
            describe_target(sent)
        ),
        _ if sent.is_by_version => format!("the commit to {}", describe_target(sent)),
        (Request::Outbox, _) => format!(
            "the outbox's {} to {}",
            sent.operation,
            describe_target(sent)
        ),
        _ if sent.is_run_note() => format!("the write that notes a `run` call in the record{of}"),
        (_, Some(step)) if sent.is_label() => format!("the write that announces step {step:?}{of}"),
        (_, Some(step)) => format!("the write that saves step {step:?}{of}"),
        (request, None) => format!("the {request}{of}"),
    }
}

/// Returns the queue or the tables of a request.
fn describe_target(sent: &Sent) -> String {
    let tables: BTreeSet<_> = sent.all_tables().into_iter().collect();
    match sent.body["QueueUrl"]
        .as_str()
        .and_then(|url| url.rsplit('/').next())
    {
        Some(queue) => format!("the queue {queue:?}"),
        None => format!("the table {:?}", Vec::from_iter(tables).join(", ")),
    }
}

/// Returns the name of the step that a request announces or saves.
fn step_name(sent: &Sent) -> Option<String> {
    if sent.is_label() {
        let ends: Map<String, Value> = serde_json::from_str(step_result(sent)).ok()?;
        return ends.keys().next().cloned();
    }
    if sent.request != Request::Step {
        return None;
    }
    let name = sent.body["ExpressionAttributeNames"]["#name"].as_str();
    name.map(str::to_owned)
}

fn step_result(step: &Sent) -> &str {
    step.body["ExpressionAttributeValues"][":result"]["S"]
        .as_str()
        .unwrap_or_default()
}

/// Shortens a downstream key, which is 64 hexadecimal digits.
fn short(key: &str) -> String {
    if key.len() == 64 && key.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        format!("{key:.8}...")
    } else {
        key.to_owned()
    }
}
