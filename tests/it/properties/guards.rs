//! No newer message is stale, unless a test of presence, a delete's missing item, or a guard without
//! a version drops it.

use std::cell::Cell;

use lambda_idempotency::{Done, ErrorKind, Transaction};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::check;
use crate::conditions::failed::{Action, Target};
use crate::support::Lab;

const OLDER: &str = "version < :v";
const PREVIOUS: &str = "version = :previous";
const EXISTS: &str = "attribute_exists(id)";
const HAS_FLAG: &str = "attribute_exists(active)";
const NO_VERSION: &str = "attribute_not_exists(version)";
const NOT_DELETED: &str = "attribute_not_exists(deleted)";

#[derive(Clone, Debug)]
enum Guard {
    Test(&'static str),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
}

impl Guard {
    fn text(&self) -> String {
        match self {
            Self::Test(test) => (*test).to_owned(),
            Self::And(parts) => format!("({} AND {})", parts[0].text(), parts[1].text()),
            Self::Or(parts) => format!("({} OR {})", parts[0].text(), parts[1].text()),
        }
    }

    /// Returns whether the tests of presence make the guard false, even if all other tests hold.
    fn drops_by_presence(&self, stored: &Value) -> bool {
        match self {
            Self::Test(EXISTS | HAS_FLAG) => stored.is_null(),
            Self::Test(NO_VERSION) => !stored["version"].is_null(),
            Self::Test(NOT_DELETED) => !stored["deleted"].is_null(),
            Self::Test(_) => false,
            Self::And(parts) => parts.iter().any(|part| part.drops_by_presence(stored)),
            Self::Or(parts) => parts.iter().all(|part| part.drops_by_presence(stored)),
        }
    }
}

fn guards() -> impl Strategy<Value = Guard> {
    let others = [
        PREVIOUS,
        EXISTS,
        NO_VERSION,
        NOT_DELETED,
        HAS_FLAG,
        "balance >= :amount",
        "active = :yes",
    ];
    let test = prop_oneof![Just(OLDER), select(others.to_vec())].prop_map(Guard::Test);
    test.prop_recursive(2, 4, 2, |part| {
        let parts = [part.clone(), part].prop_map(Box::new);
        prop_oneof![
            parts.clone().prop_map(Guard::And),
            parts.prop_map(Guard::Or)
        ]
    })
}

/// Spells a version in one of five formats, or as a number. `variant` chooses the zone of a time.
fn spell(rank: i32, format: u8, variant: usize) -> Value {
    let (zone, hours) = [("Z", 0), ("+00:00", 0), ("+02:00", 2), ("-05:00", -5)][variant];
    match format {
        0 => json!(rank.to_string()),
        1 => json!(format!("v{rank}")),
        2 => json!(format!("1.{rank}.0")),
        3 => json!(format!("2026-01-31T{:02}:00:00{zone}", rank + hours)),
        4 => json!(format!("{rank:04}")),
        _ => json!(rank),
    }
}

#[derive(Debug)]
struct Case {
    /// The guarded write, or `None` for `put_if_newer`.
    write: Option<(Action, Guard)>,
    rank: i32,
    version: Value,
    /// The rank of the stored version, if the item has one.
    stored_rank: Option<i32>,
    stored: Value,
}

fn cases() -> impl Strategy<Value = Case> {
    let actions = vec![
        Action::Update("SET version = :v"),
        Action::Put,
        Action::Delete,
        Action::Check,
    ];
    let write = prop::option::weighted(0.75, (select(actions), guards()));
    let version = || (8..12, 0..4_usize, prop::bool::weighted(0.1));
    let fields = select(vec![
        Value::Null,
        json!({}),
        json!({ "version": null, "balance": 50, "active": true }),
        json!({ "balance": 50, "active": true }),
        json!({ "balance": 5, "active": true, "deleted": null }),
        json!({ "balance": 50, "active": "true" }),
        json!({ "balance": "50", "active": false }),
        json!({ "deleted": true }),
    ]);
    let stored = (fields, prop::option::weighted(0.85, version()));
    (write, 0..8_u8, version(), stored).prop_map(|(write, format, ours, (mut stored, theirs))| {
        let spell = |(rank, variant, is_number)| match is_number {
            true => json!(rank),
            false => spell(rank, format, variant),
        };
        let theirs = theirs.filter(|_| !stored.is_null());
        if let Some(theirs) = theirs {
            stored["version"] = spell(theirs);
        }
        Case {
            write,
            rank: ours.0,
            version: spell(ours),
            stored_rank: theirs.map(|(rank, ..)| rank),
            stored,
        }
    })
}

impl Case {
    fn is_newer(&self) -> bool {
        self.stored_rank < Some(self.rank)
    }

    /// Returns whether the guard may drop this message even if it is newer.
    fn may_be_dropped(&self) -> bool {
        self.write.as_ref().is_some_and(|(action, guard)| {
            let stores_version = matches!(action, Action::Update(_) | Action::Put);
            let text = guard.text();
            let has_version = text.contains(OLDER) || (stores_version && text.contains(PREVIOUS));
            let is_gone = matches!(action, Action::Delete) && self.stored.is_null();
            !has_version || is_gone || guard.drops_by_presence(&self.stored)
        })
    }

    fn transaction(&self, target: &Target) -> Transaction {
        let Some((action, guard)) = &self.write else {
            return target.put_if_newer(Transaction::new(), &json!({ "version": self.version }));
        };
        let values =
            json!({ ":v": self.version, ":previous": self.rank - 1, ":amount": 10, ":yes": true });
        let write = target.write(*action, &guard.text(), &values);
        Transaction::new().write(write.stale_if_condition_fails())
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn no_newer_message_is_stale_and_no_older_one_wins_in_put_if_newer() {
    let (count, stale, saved) = (&Cell::new(0), &Cell::new(0), &Cell::new(0));
    check(400, &cases(), Lab::new(), async |lab, case| {
        count.set(count.get() + 1);
        let (table, id) = (lab.tables.payments.clone(), count.get().to_string());
        let target = Target { table, id };
        target.seed(&lab, &case.stored).await;
        let work = async || Ok(case.transaction(&target).returning(String::new()));
        match lab.run_under(&lab.idempotency(), &target.id, work).await {
            Ok(Done::Stale) => {
                stale.set(stale.get() + 1);
                prop_assert!(!case.is_newer() || case.may_be_dropped());
            }
            Ok(_) => prop_assert!(case.write.is_some() || case.stored_rank <= Some(case.rank)),
            Err(error) => {
                saved.set(saved.get() + u32::from(case.is_newer()));
                prop_assert_eq!(error.kind(), ErrorKind::Condition, "{}", error);
            }
        }
        Ok(())
    });
    assert!(stale.get() > 40 && saved.get() > 40, "{stale:?} {saved:?}");
}
