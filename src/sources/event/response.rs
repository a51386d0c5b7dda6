//! Builds the response from the results of the events. A single event returns the handler's result
//! or fails the invocation. A pipe gets the list of the records to send again.

use std::collections::BTreeMap;

use super::EventJson;
use crate::error::{Error, ErrorKind};
use crate::report::Reason;
use crate::runtime::panic;
use crate::sources::batch::MessageResult;
use crate::sources::sqs::event::list_failures;

/// Builds the response for an invocation that does not come from a pipe: the handler's result, or a
/// list of results for several events. If an event is not done, returns an error, so that Lambda
/// tries again.
pub(super) fn to_lambda(results: Vec<MessageResult>) -> Result<EventJson, Error> {
    let events = results.len();
    let mut values = Vec::with_capacity(events);
    let mut errors = Vec::new();
    for message in results {
        if message.outcome.is_acknowledged() {
            values.push(EventJson::result(message.result));
        } else {
            errors.push(message.error.unwrap_or_else(|| not_started(message.reason)));
        }
    }
    let undone = errors.len();
    let mut errors = errors.into_iter();
    let Some(first) = errors.next().map(explained) else {
        return match (values.pop(), events) {
            (Some(result), 1) => Ok(result),
            (last, _) => {
                values.extend(last);
                EventJson::write(&values)
            }
        };
    };
    panic::drop_contained(errors, "an error");
    if events == 1 {
        return Err(first);
    }
    let text = format!(
        "{undone} of the {events} records of the event are not done; all of them will be retried, \
         and those that are done will be duplicates"
    );
    Err(Error::new(first.kind(), text).with_source(first))
}

fn not_started(reason: Option<Reason>) -> Error {
    match reason {
        Some(Reason::Store) => Error::new(
            ErrorKind::Store,
            "the event was not started, because DynamoDB can't be used",
        ),
        _ => Error::new(
            ErrorKind::Deadline,
            "no time was left to start the event; increase the function's timeout",
        ),
    }
}

/// Replaces the error of an event that another invocation has claimed by one that says that Lambda
/// retries it.
fn explained(error: Error) -> Error {
    if !error.is_in_progress() {
        return error;
    }
    Error::new(
        ErrorKind::InProgress,
        "another invocation is working on this event, or has crashed. Lambda delivers the event again, by \
         default twice; if it reaches the on-failure destination, send it again from there",
    )
}

/// Builds the response that tells a pipe which records to send again. `undone` maps the position of
/// each unfinished record to its id. If one has no id, fails, so that the pipe sends the whole
/// batch again.
pub(super) fn to_pipe(
    undone: BTreeMap<usize, Option<String>>,
    mut results: Vec<MessageResult>,
) -> Result<EventJson, Error> {
    let response = list_failures(undone).map_err(|without_id| {
        let error = Error::new(
            ErrorKind::Event,
            format!(
                "{without_id} of the records that are not done show no id of their source, so the \
                 pipe sends the whole batch again. That is normal for Kafka and Amazon MQ. For \
                 other sources, let the input transformer keep `eventSource`, and `messageId` or \
                 `eventID`. The first error was"
            ),
        );
        match results
            .iter_mut()
            .find(|message| !message.outcome.is_acknowledged())
        {
            Some(message) => error.with_source(
                message
                    .error
                    .take()
                    .unwrap_or_else(|| not_started(message.reason)),
            ),
            None => error,
        }
    });
    panic::drop_contained(results, "an error");
    EventJson::write(&response?)
}
