//! The messages of an event, one line each.

use std::io::{self, Write as _, stdout};

use lambda_idempotency::{Outcome, Reason};

use super::text::{count, one_line, plain_json, title};
use crate::payment::Payer;
use crate::run::{Ended, MessageEnded};

pub(super) fn row(columns: [&str; 5]) -> io::Result<()> {
    let [id, payment, cents, outcome, why] = columns.map(one_line);
    let row = format!("  {id:9}  {payment:7}  {cents:>6}  {outcome:11}  {why}");
    writeln!(stdout(), "{}", row.trim_end())
}

/// Prints the messages of an event, and the answer to Lambda.
pub(super) fn event(ended: &Ended) -> io::Result<()> {
    writeln!(stdout(), "\n{}", title(&ended.event))?;
    for message in &ended.messages {
        row([
            &short(message.report.message_id.as_deref()),
            message.payment.id.as_deref().unwrap_or("-"),
            message.payment.amount.as_deref().unwrap_or("-"),
            message.report.outcome.as_str(),
            &why(message),
        ])?;
    }
    let requests = count(ended.requests.values().sum::<u64>(), "request");
    let answer = match &ended.answer {
        Ok(response) => {
            let summary = comes_back(response.unfinished, ended.messages.len());
            format!("{summary} ({requests}) {}", response.json)
        }
        Err(error) if ended.is_refused() => error.clone(),
        Err(error) => format!("the invocation fails: {error} ({requests})"),
    };
    writeln!(stdout(), "  -> {}", one_line(&answer))?;
    if let Some(event) = &ended.wrapped {
        let advice = "To deliver the file's contents, save this event and run it:";
        writeln!(stdout(), "\n{advice}\n{}", plain_json(&event.to_string()))?;
    }
    Ok(())
}

/// Returns the reason for the outcome, if the outcome does not say it all.
fn why(message: &MessageEnded) -> String {
    if message.is_paid_again() {
        return match &message.payer {
            Some(Payer::Message(id)) => format!("PAID TWICE, first by {}", short(id.as_deref())),
            Some(Payer::EarlierRun) => "PAID TWICE, first in an earlier run".to_owned(),
            _ => "PAID TWICE, by this very message".to_owned(),
        };
    }
    if let Some(error) = message.report.error.clone() {
        return match message.report.reason {
            Some(reason) => format!("{reason}: {error}"),
            None => error,
        };
    }
    if message.report.outcome == Outcome::Duplicate {
        return match &message.payer {
            Some(Payer::Message(id)) => format!("paid by {}", short(id.as_deref())),
            Some(Payer::SameMessage) => "paid by an earlier delivery of it".to_owned(),
            Some(Payer::EarlierRun) => "paid in an earlier run".to_owned(),
            None => "done by an earlier delivery".to_owned(),
        };
    }
    let explanation = match (message.report.outcome, message.report.reason) {
        (Outcome::Skipped, _) => "by a rule of the function",
        (Outcome::Completed, Some(Reason::Stale)) => "stale: a newer version exists",
        (_, Some(Reason::Group)) => "group: a message before it in its group is not done",
        (_, Some(Reason::Deadline)) => "deadline: there was no time left to start it",
        (_, Some(Reason::Store)) => "store: DynamoDB does not answer",
        (_, Some(reason)) => reason.as_str(),
        (_, None) => "",
    };
    explanation.to_owned()
}

fn comes_back(unfinished: usize, messages: usize) -> String {
    match unfinished {
        0 => "nothing is retried".to_owned(),
        1 => format!("1 of {messages} is retried"),
        n => format!("{n} of {messages} are retried"),
    }
}

/// Shortens a UUID to its first eight digits, which are enough to find it in a response.
fn short(id: Option<&str>) -> String {
    let Some(id) = id else {
        return "(no id)".to_owned();
    };
    let is_uuid = id.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    match id.split_once('-') {
        Some((first, _)) if is_uuid => format!("{first}…"),
        _ => id.to_owned(),
    }
}
