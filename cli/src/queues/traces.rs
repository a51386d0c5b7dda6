//! Looks for work under a key that a message would have if the options were different.

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::internal::{Moment, RecordView};

use super::forecast::is_about_to_end;
use crate::clients::store;
use crate::failure::Failure;
use crate::record_id::RecordId;
use crate::records::{EndNote, State, has_work, read_any};

/// Returns the state of the record with this id.
///
/// If there is no record, it returns the state of other work that a move would repeat: an expiring
/// record of a `run` call, or a deleted record that a redrive has noted. A `run` record that is not
/// about to expire does not count, because a handler may pass any value of a message to `run`.
pub(super) async fn state_under(
    client: &Client,
    table: &str,
    id: &RecordId,
) -> Result<Option<State>, Failure> {
    let store = store(client.clone(), table);
    let run = id.run();
    if let RecordView::Record(record) = read_any(&store, id).await? {
        return Ok(Some(State::from_record(
            &record,
            Moment::at(SystemTime::now()),
        )));
    }
    if let Some(run) = &run
        && let RecordView::Record(run) = read_any(&store, run).await?
        && has_work(&run)
        && is_about_to_end(&run)
    {
        return Ok(Some(EndNote::from_record(&run).state()));
    }
    for id in [id].into_iter().chain(&run) {
        match EndNote::read(client, table, id).await {
            Ok(Some(note)) if note.end < Moment::at(SystemTime::now()).seconds => {
                return Ok(Some(note.state()));
            }
            Err(why) if !why.is_denial() => return Err(why),
            // A denial is ignored here. Reading the notes of the messages' own keys is denied too,
            // and that is reported.
            _ => {}
        }
    }
    Ok(None)
}
