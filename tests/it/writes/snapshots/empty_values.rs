//! What `save` does with empty strings, bytes, lists, maps and sets.

use std::collections::BTreeMap;

use aws_sdk_dynamodb::types::AttributeValue::{B, Bs, L, M};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use serde_json::json;

use super::{Subject, item};
use crate::support::{Item, number};

#[tokio::test]
async fn an_old_item_gets_the_default_of_a_new_field_unless_that_is_empty() {
    #[derive(Default, Deserialize, Serialize)]
    #[serde(default)]
    struct Customer {
        visits: u32,
        points: u32,
        email: String,
        photo: ByteBuf,
        orders: Vec<String>,
        settings: BTreeMap<String, String>,
    }

    let subject = Subject::with(item(json!({ "visits": 1 }))).await;
    let (mut customer, snapshot) = subject.read::<Customer>().await;
    customer.visits += 1;
    assert!(subject.commit(snapshot.save(&customer)).await);
    let expected = item(json!({ "visits": 2, "points": 0 }));
    assert_eq!(subject.stored().await, Some(expected));
}

#[tokio::test]
async fn a_change_drops_the_empty_members_that_the_type_does_not_write() {
    #[derive(Deserialize, Serialize)]
    struct Customer {
        address: Address,
    }
    #[derive(Deserialize, Serialize)]
    struct Address {
        floor: u32,
    }

    let mut address = item(json!({ "floor": 1, "null": null, "text": "", "list": [], "map": {} }));
    address.insert("bytes".to_owned(), B(Vec::new().into()));
    let subject = Subject::with([("address".to_owned(), M(address))].into()).await;
    let (mut customer, snapshot) = subject.read::<Customer>().await;
    customer.address.floor += 1;
    assert!(subject.commit(snapshot.save(&customer)).await);
    let expected = item(json!({ "address": { "floor": 2 } }));
    assert_eq!(subject.stored().await, Some(expected));
}

#[tokio::test]
async fn an_emptied_set_of_bytes_is_removed_also_inside_a_list() {
    #[derive(Deserialize, Serialize)]
    struct Folder {
        #[serde(default, with = "serde_dynamo::binary_set")]
        hashes: Vec<ByteBuf>,
        size: u32,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        children: Vec<Folder>,
    }

    let child = Item::from([
        ("hashes".to_owned(), Bs(vec![vec![1].into()])),
        ("size".to_owned(), number(1)),
    ]);
    let mut stored = child.clone();
    stored.insert("children".to_owned(), L(vec![M(child)]));
    let subject = Subject::with(stored).await;
    let (mut folder, snapshot) = subject.read::<Folder>().await;
    folder.hashes.clear();
    folder.children[0].hashes.clear();
    assert!(subject.commit(snapshot.save(&folder)).await);
    let expected = item(json!({ "size": 1, "children": [{ "size": 1 }] }));
    assert_eq!(subject.stored().await, Some(expected));
}
