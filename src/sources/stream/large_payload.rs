//! Splits a parked payload that does not fit into its item, and joins it again.
//!
//! The parked item then has no `payload`, so that no one reprocesses a piece of it. Its attribute
//! `payload_parts` lists the ids of the items that hold the data.

use std::collections::HashMap;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;

use super::members::unreadable;
use super::payload::{PAYLOAD, encode_payload};
use crate::error::{Error, ErrorKind};
use crate::protocol::hash::{sha256, sha256_hex};
use crate::store::read_error;
use crate::transaction::item::Item;

/// The most data in one item, which holds 400 KB in all.
const PART_BYTES: usize = 350 * 1024;

/// The largest payload that is parked. A transaction holds 4 MB, with the parked item itself and an
/// idempotency record that steps may have filled.
pub(super) const MAX_PAYLOAD_BYTES: usize = 10 * PART_BYTES;

const PARTS: &str = "payload_parts";
const PARENT_ID: &str = "part_of";
const DATA: &str = "data";

/// Moves a large payload out of the parked item with this id, and returns the items that hold it.
///
/// Their ids have no `#`, so no key of a producer leads to one. They depend on the data, so the
/// parts of another payload are never overwritten.
pub(super) fn split_payload(id: &str, item: &mut Item) -> Vec<Item> {
    let Some(data) = item.get(PAYLOAD).and_then(raw_bytes) else {
        return Vec::new();
    };
    if data.len() <= PART_BYTES {
        return Vec::new();
    }
    let name = sha256_hex(&[id, &sha256(data)]);
    let mut ids = Vec::new();
    let mut parts = Vec::new();
    for (number, data) in pieces(data).enumerate() {
        let own_id = AttributeValue::S(format!("part:{name}:{number}"));
        parts.push(Item::from([
            ("id".to_owned(), own_id.clone()),
            (PARENT_ID.to_owned(), AttributeValue::S(id.to_owned())),
            (DATA.to_owned(), encode_payload(data)),
        ]));
        ids.push(own_id);
    }
    item.remove(PAYLOAD);
    item.insert(PARTS.to_owned(), AttributeValue::L(ids));
    parts
}

/// Cuts data into pieces that fit into an item. Text is cut between characters, so that its pieces
/// are strings, too: a scan that decodes items as JSON would fail at binary data.
fn pieces(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let text = std::str::from_utf8(data).ok();
    let mut start = 0;
    std::iter::from_fn(move || {
        if start == data.len() {
            return None;
        }
        let limit = data.len().min(start + PART_BYTES);
        let end = text.map_or(limit, |text| text.floor_char_boundary(limit));
        data.get(std::mem::replace(&mut start, end)..end)
    })
}

fn raw_bytes(value: &AttributeValue) -> Option<&[u8]> {
    match value {
        AttributeValue::S(text) => Some(text.as_bytes()),
        AttributeValue::B(bytes) => Some(bytes.as_ref()),
        _ => None,
    }
}

/// Returns an item of the parking table with its complete `payload`. Call it before you reprocess
/// the item.
///
/// A payload above 350 KiB is stored in additional items in that table, whose ids the parked item
/// lists in `payload_parts`. This function reads them with `GetItem`. It returns any other parked
/// item unchanged, without a request.
///
/// ```
/// # use std::collections::HashMap;
/// # use aws_sdk_dynamodb::{Client, types::AttributeValue};
/// use lambda_idempotency::stream::join_parked;
///
/// # async fn read(client: &Client, item: HashMap<String, AttributeValue>)
/// # -> Result<(), lambda_idempotency::Error> {
/// let item = join_parked(client, "parked", item).await?;
/// let payload = item.get("payload");
/// # Ok(()) }
/// ```
///
/// If you scan the table, exclude the additional items with the filter
/// `attribute_not_exists(part_of)`. When you delete a parked item, delete its additional items
/// afterward.
///
/// # Errors
///
/// - [`ErrorKind::Store`] if a request fails.
/// - [`ErrorKind::Decode`] if one of the additional items is missing, or if `item` is such an item.
pub async fn join_parked(
    client: &Client,
    table: &str,
    mut item: HashMap<String, AttributeValue>,
) -> Result<HashMap<String, AttributeValue>, Error> {
    if item.contains_key(PARENT_ID) {
        return Err(unreadable(
            "this item holds only a part of a payload. Pass the parked item that its `part_of` \
             names, and scan the table with the filter `attribute_not_exists(part_of)`",
        ));
    }
    let Some(AttributeValue::L(ids)) = item.get(PARTS) else {
        return Ok(item);
    };
    let mut data = Vec::new();
    for id in ids {
        let get = client.get_item().table_name(table).key("id", id.clone());
        let found = get.consistent_read(true).send().await.map_err(|error| {
            Error::new(
                ErrorKind::Store,
                "a part of the parked payload can't be read",
            )
            .with_source(read_error(error))
        })?;
        let Some(part) = found.item().and_then(|part| raw_bytes(part.get(DATA)?)) else {
            return Err(unreadable(
                "the table lacks an item that `payload_parts` lists, so the payload is incomplete. \
                 Check the table's name. If that item was deleted, read the record from its stream",
            ));
        };
        data.extend_from_slice(part);
    }
    item.insert(PAYLOAD.to_owned(), encode_payload(&data));
    Ok(item)
}
