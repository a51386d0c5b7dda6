//! The traces of work under a key that a message would have with other options.

use std::time::SystemTime;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::store::{Moment, RecordView};

use super::forecast::is_about_to_end;
use crate::clients::store;
use crate::failure::Failure;
use crate::records::{EndNote, State, has_work, id_of_run, read_any};

/// Returns the state of a message's record. Without one, returns that of work which a move would repeat: that of a
/// record that is gone, or of a `run` whose record ends. A living `run` may have any value of a message as its key.
pub(super) async fn state_under(
    client: &Client,
    table: &str,
    id: &str,
) -> Result<Option<State>, Failure> {
    let (store, run) = (store(client.clone(), table), id_of_run(id));
    if let RecordView::Record(record) = read_any(&store, id).await? {
        return Ok(Some(State::of(&record, Moment::at(SystemTime::now()))));
    }
    if let RecordView::Record(run) = read_any(&store, &run).await?
        && has_work(&run)
        && is_about_to_end(&run)
    {
        return Ok(Some(EndNote::of(&run).state()));
    }
    for id in [id, &run] {
        match EndNote::read(client, table, id).await {
            Ok(Some(note)) if note.end < Moment::at(SystemTime::now()).seconds => {
                return Ok(Some(note.state()));
            }
            Err(why) if !why.is_denial() => return Err(why),
            // A denial has met the notes of the messages' own keys, too, and is told.
            _ => {}
        }
    }
    Ok(None)
}
