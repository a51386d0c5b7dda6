//! A save changes no attribute outside its names, and none that the handler has left as it was
//! stored; or the save is refused. That holds for any subset of the names, for an enum that changes
//! its variant, and for fields with a default.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use aws_sdk_dynamodb::types::AttributeValue as Av;
use lambda_idempotency::{Snapshot, Transaction};
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{any_value, check, sorted};
use crate::support::{Item, number, text};
use crate::writes::snapshots::Subject;

const NAMES: [&str; 5] = ["level", "note", "owner", "state", "tags"];
const STATES: [&str; 3] = ["Open", "Held", "Shipped"];

#[derive(Deserialize, Serialize)]
#[serde(tag = "state")]
enum Ticket {
    Open {
        owner: String,
        note: Option<String>,
        #[serde(default)]
        level: u8,
    },
    Held {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        #[serde(default)]
        tags: Vec<String>,
    },
    Shipped {
        #[serde(default)]
        owner: String,
        #[serde(default)]
        tags: BTreeSet<String>,
    },
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Defaults {
    owner: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    level: Option<u8>,
    #[serde(with = "serde_dynamo::string_set")]
    tags: Vec<String>,
}

/// Generates an item that may lack any attribute but its state, and has one that no type knows.
fn stored() -> impl Strategy<Value = Item> {
    let tags = [Av::Ss(vec!["a".to_owned()]), Av::L(vec![text("a")])];
    let values = (
        weighted(0.7, Just(number(3))),
        weighted(0.7, select(vec![text("call back"), Av::Null(true)])),
        weighted(0.9, Just(text("ana"))),
        select(&STATES).prop_map(|state| Some(text(state))),
        weighted(0.7, select(tags.to_vec())),
    );
    (values, any_value()).prop_map(|(values, foreign)| {
        let named = NAMES.into_iter().zip(<[_; 5]>::from(values));
        let named = named.chain([("foreign", Some(foreign))]);
        named
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect()
    })
}

/// Generates the fields that a handler sets.
fn edits() -> impl Strategy<Value = Vec<(&'static str, Value)>> {
    let others = vec![
        ("level", json!(0)),
        ("note", json!("urgent")),
        ("note", Value::Null),
        ("owner", json!("bo")),
        ("tags", json!(["a", "b"])),
        ("tags", json!([])),
    ];
    (select(&STATES), subsequence(others, 0..3)).prop_map(|(state, mut edits)| {
        edits.push(("state", json!(state)));
        edits
    })
}

/// Returns how many saves have changed the item, and how many were refused.
fn saves<T: Serialize + DeserializeOwned>() -> (u32, u32) {
    type Case = (Item, Vec<&'static str>, Vec<(&'static str, Value)>);
    let (changed, refused) = (AtomicU32::new(0), AtomicU32::new(0));
    let property = async |subject: Arc<Subject>, (stored, names, edits): Case| {
        subject.store(stored).await;
        let old = subject.stored().await.unwrap();
        let read = Snapshot::<T>::read_attributes(subject.get(), &names).await;
        let Ok((Some(read), snapshot)) = read else {
            return Ok(());
        };
        let mut fields = json!(read);
        for (name, value) in edits {
            fields[name] = value;
        }
        let Ok(edited) = serde_json::from_value::<T>(fields) else {
            return Ok(());
        };
        let save = snapshot.save(&edited);
        if Transaction::new().write(save.clone()).validate().is_err() {
            refused.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        prop_assert!(subject.commit(save).await);
        let new = subject.stored().await.unwrap();
        changed.fetch_add(u32::from(new != old), Ordering::Relaxed);
        let (before, after) = (json!(read), json!(edited));
        for name in old.keys().chain(new.keys()) {
            let is_left = old.contains_key(name) && before.get(name) == after.get(name);
            if is_left || !names.contains(&name.as_str()) {
                let [old, new] = [&old, &new].map(|item| item.get(name).map(sorted));
                prop_assert_eq!(new, old, "{}", name);
            }
        }
        Ok(())
    };
    let cases = (stored(), subsequence(&NAMES, 2..=5), edits());
    check(150, &cases, Subject::missing(), property);
    (changed.into_inner(), refused.into_inner())
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_save_changes_only_named_attributes_that_the_handler_has_changed() {
    for (changed, refused) in [saves::<Ticket>(), saves::<Defaults>()] {
        assert!(changed > 10 && refused > 10, "{changed}, {refused}");
    }
}
