//! Whether a record waits for an attempt that would continue with what `resolve` changes.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::internal::{Moment, Record};

use super::{EndNote, State, TOO_LATE, has_work, name_hint};
use crate::args::Records;
use crate::explain::Topic;
use crate::failure::Failure;
use crate::output::{Exit, tell};
use crate::record_id::RecordId;

/// Says that the key, as the user has typed it, has no record, and what to check.
pub(super) fn no_record(key: &str, records: &Records) -> String {
    let advice = name_hint(key, records).unwrap_or("check the key, --consumer and --table");
    Topic::NoRecord.after(&format!("there is no such record; {advice}"))
}

/// Returns why no attempt would use a change of a record in this state, and what to do instead.
pub(super) fn obstacle(state: State) -> Option<String> {
    Some(match state {
        State::GivenUp | State::Parked => return None,
        State::InProgress => {
            "a running attempt holds it. Wait until `show` says `given up`, and try again"
                .to_owned()
        }
        State::Completed | State::DoneAndExpired => format!(
            "it is completed, so the handler has already used the step's result. Compare that result in `show` with the provider's answer. More: {TOO_LATE}"
        ),
        State::Expired => format!(
            "it has expired, so the next attempt would discard its steps and call again. Do not redrive its message. More: {TOO_LATE}"
        ),
    })
}

/// Warns if the handler would repeat the work of the `run` with the key of this message. Each attempt
/// extends the record of its message, but not that of a completed `run`, so that one expires first.
/// Returns [`Exit::Unchecked`] if the command can't find that out.
pub(super) async fn check_run(
    client: &Client,
    table: &str,
    message: &RecordId,
    runs: &[(RecordId, Record)],
    now: Moment,
) -> Exit {
    let Some(id) = message.run() else {
        return Exit::Clean;
    };
    let run = runs
        .iter()
        .find(|(other, _)| *other == id)
        .map(|(_, run)| run);
    let has_expired = match has_expired_run(client, table, &id, run, now).await {
        Ok(has_expired) => has_expired,
        Err(why) => {
            tell(&format!("not checked: whether {id} had a record: {why}"));
            return Exit::Unchecked;
        }
    };
    if has_expired {
        tell(&format!(
            "warning: {id} has expired, so the message can't continue where it has stopped. Do not \
             redrive it, because the handler would repeat that `run` call. More: {TOO_LATE}"
        ));
    }
    Exit::Clean
}

/// Returns whether the `run` with this id has done work, and its `record` has expired or is gone.
pub(crate) async fn has_expired_run(
    client: &Client,
    table: &str,
    id: &RecordId,
    record: Option<&Record>,
    now: Moment,
) -> Result<bool, Failure> {
    Ok(match record {
        Some(run) => {
            has_work(run)
                && matches!(
                    State::from_record(run, now),
                    State::Expired | State::DoneAndExpired
                )
        }
        // DynamoDB may have deleted the record since a redrive has seen it.
        None => EndNote::read(client, table, id).await?.is_some(),
    })
}
