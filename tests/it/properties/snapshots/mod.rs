//! A saved item reads back as it was saved, and nothing else in it changes; or the save is refused.
//! An unchanged item passes its condition. These run on a real store, so `.ci/run emulator` can
//! repeat them on the other emulators.

mod names;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue as Av;
use bigdecimal::BigDecimal;
use lambda_idempotency::{Number, Snapshot, Transaction};
use proptest::collection::{btree_map, btree_set, hash_map, vec};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::check;
use crate::support::Item;
use crate::writes::snapshots::Subject;

/// Numbers in the form in which DynamoDB returns them, with up to 38 digits.
const NUMBER: &str = "0|[1-9][0-9]?|-?[1-9][0-9]{0,18}(\\.[0-9]{0,17}[1-9])?";

fn any_value() -> BoxedStrategy<Av> {
    let bytes = || vec(any::<u8>(), 1..3);
    let leaf = prop_oneof![
        Just(Av::Null(true)),
        any::<bool>().prop_map(Av::Bool),
        "[a-cé0-9 ]{0,3}".prop_map(Av::S),
        NUMBER.prop_map(Av::N),
        bytes().prop_map(|bytes| Av::B(Blob::new(bytes))),
        texts(),
        btree_set(NUMBER, 1..4).prop_map(|set| Av::Ns(set.into_iter().collect())),
        btree_set(bytes(), 1..3).prop_map(|set| Av::Bs(set.into_iter().map(Blob::new).collect())),
    ];
    let nested = leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Av::L),
            hash_map("[a-c]", inner, 0..3).prop_map(Av::M),
        ]
    });
    nested.boxed()
}

fn texts() -> impl Strategy<Value = Av> {
    btree_set("[a-c]{1,2}", 1..4).prop_map(|set| Av::Ss(set.into_iter().rev().collect()))
}

/// Returns the value with its sets in order, because a store may return them in any order.
fn sorted(value: &Av) -> Av {
    let mut value = value.clone();
    match &mut value {
        Av::Ss(set) | Av::Ns(set) => set.sort(),
        Av::Bs(set) => set.sort_by(|one, other| one.as_ref().cmp(other.as_ref())),
        Av::L(all) => all.iter_mut().for_each(|one| *one = sorted(one)),
        Av::M(all) => all.values_mut().for_each(|one| *one = sorted(one)),
        _ => {}
    }
    value
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn an_unchanged_item_passes_its_condition_and_a_changed_one_does_not() {
    // Names with reserved words, dots and the marks of placeholders.
    let name = "status|size|a\\.b|#key|:r0|[a-zé _-]{1,4}";
    let attributes = hash_map(name, any_value(), 1..6);
    let property = async |subject: Arc<Subject>, (mut stored, other): (Item, Av)| {
        stored.remove("id");
        subject.store(stored.clone()).await;
        let names: Vec<&str> = stored
            .keys()
            .map(String::as_str)
            .chain(["absent"])
            .collect();
        let (read, snapshot) = Snapshot::read_map(subject.get(), &names).await.unwrap();
        let read = read.unwrap();
        for write in [
            snapshot.check(),
            snapshot.save(&read),
            snapshot.replace(&read),
        ] {
            prop_assert!(subject.commit(write).await);
        }
        let name = names.iter().max().unwrap();
        let is_same = stored.get(*name).map(sorted) == Some(sorted(&other));
        subject.set(name, other).await;
        prop_assert_eq!(subject.commit(snapshot.delete()).await, is_same);
        Ok(())
    };
    check(60, &(attributes, any_value()), Subject::missing(), property);
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
struct Line {
    quantity: u64,
}

#[derive(Debug, PartialEq, Deserialize, Serialize)]
struct Tags {
    #[serde(default, with = "serde_dynamo::string_set")]
    tags: BTreeSet<String>,
}

/// A type of which the handler changes one field, and leaves the other.
#[derive(Debug, PartialEq, Deserialize, Serialize)]
struct Pair<T> {
    changed: T,
    left: T,
}

/// Generates a line that may have a member which `Line` lacks.
fn line() -> impl Strategy<Value = Av> {
    ("[1-9]", prop::option::weighted(0.3, any_value())).prop_map(|(quantity, price)| {
        let quantity = ("quantity".to_owned(), Av::N(quantity));
        let price = price.map(|price| ("price".to_owned(), price));
        Av::M([quantity].into_iter().chain(price).collect())
    })
}

/// Returns whether `new` has all of `old` in the same places. It need not have an empty value, and
/// may have more.
fn has_all(old: &Av, new: Option<&Av>) -> bool {
    let is_empty = [Av::Null(true), Av::S(String::new())].contains(old)
        || [Av::L(Vec::new()), Av::M(HashMap::new())].contains(old);
    match (old, new) {
        (Av::M(old), Some(Av::M(new))) => {
            (old.iter()).all(|(name, old)| has_all(old, new.get(name)))
        }
        (Av::L(old), Some(Av::L(new))) => {
            (old.iter().enumerate()).all(|(at, old)| has_all(old, new.get(at)))
        }
        (Av::Ss(old), Some(Av::Ss(new))) => old.iter().all(|one| new.contains(one)),
        (_, Some(new)) => sorted(old) == sorted(new),
        (_, None) => is_empty,
    }
}

/// Stores generated values, reads them as a `T`, lets `grow` add to one without touching what it
/// has, and saves it. Returns how many saves were stored, and how many were refused.
fn saves<T>(values: impl Strategy<Value = Av>, grow: impl Fn(&mut T)) -> (u32, u32)
where
    T: Debug + PartialEq + Serialize + DeserializeOwned,
{
    let (stored, refused) = (AtomicU32::new(0), AtomicU32::new(0));
    let property = async |subject: Arc<Subject>, (changed, foreign): (Av, Av)| {
        let attributes = [
            ("left", &changed),
            ("changed", &changed),
            ("foreign", &foreign),
        ];
        let old = Item::from(attributes.map(|(name, value)| (name.to_owned(), sorted(value))));
        subject.store(old.clone()).await;
        // A value that the type can't hold at all is an error of the read.
        let Ok((Some(mut pair), snapshot)) = Snapshot::<Pair<T>>::read(subject.get()).await else {
            return Ok(());
        };
        grow(&mut pair.changed);
        let save = snapshot.save(&pair);
        if let Err(error) = Transaction::new().write(save.clone()).validate() {
            prop_assert!(error.to_string().contains("\"changed\""), "{error}");
            refused.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        prop_assert!(subject.commit(save).await);
        stored.fetch_add(1, Ordering::Relaxed);
        let (read, _) = Snapshot::<Pair<T>>::read(subject.get()).await.unwrap();
        prop_assert_eq!(read, Some(pair));
        let new = subject.stored().await.unwrap();
        prop_assert_eq!(new.len(), old.len());
        prop_assert_eq!(&sorted(&new["left"]), &old["left"]);
        prop_assert_eq!(&sorted(&new["foreign"]), &old["foreign"]);
        prop_assert!(has_all(&old["changed"], new.get("changed")), "{new:?}");
        Ok(())
    };
    check(40, &(values, any_value()), Subject::missing(), property);
    (stored.into_inner(), refused.into_inner())
}

fn lists(elements: impl Strategy<Value = Av>) -> impl Strategy<Value = Av> {
    vec(elements, 0..3).prop_map(Av::L)
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_type_that_can_hold_the_change_is_never_refused() {
    let tagged = texts().prop_map(|tags| Av::M([("tags".to_owned(), tags)].into()));
    for (stored, refused) in [
        saves(tagged, |tagged: &mut Tags| {
            tagged.tags.insert("new".to_owned());
        }),
        saves(lists(NUMBER.prop_map(Av::N)), |all: &mut Vec<_>| {
            all.push(Number(BigDecimal::from(1)));
        }),
    ] {
        assert_eq!((stored, refused), (40, 0));
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_type_that_holds_less_loses_nothing_or_is_refused() {
    let text = || prop_oneof!["[a-c]".prop_map(Av::S), NUMBER.prop_map(Av::N)];
    let of_texts = prop_oneof![lists(text()), texts()];
    let by_name = btree_map("[a-c]", line(), 0..3).prop_map(|all| Av::M(all.into_iter().collect()));
    for (stored, refused) in [
        saves(by_name, |lines: &mut BTreeMap<String, Line>| {
            lines.insert("new".to_owned(), Line::default());
        }),
        saves(lists(line()), |all: &mut Vec<_>| all.push(Line::default())),
        saves(lists(NUMBER.prop_map(Av::N)), |all: &mut Vec<_>| {
            all.push(0.5);
        }),
        saves(of_texts, |all: &mut Vec<_>| all.push("new".to_owned())),
        saves(lists(any_value()), |all: &mut Vec<_>| all.push(Value::Null)),
    ] {
        assert!(stored > 0 && refused > 0, "{stored}, {refused}");
    }
}
