//! Random chains of alternatives keep G6, from several invocations and beside another writer.
//!
//! Each transaction also appends its name to a journal, which so has the order of all commits. The
//! test replays that order, and checks each committed alternative against the items as they were then.

use std::future::ready;
use std::time::Duration;

use aws_sdk_dynamodb::types::{ConditionCheck, Delete, Put};
use futures_util::future::{join, join_all};
use lambda_idempotency::{Message, Transaction, Update, Write};
use lambda_idempotency_testing::{Fault, Mode, Sandbox, sqs};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::check;
use crate::support::{COMMIT, install_logs, number, text};

/// The counters of the two items. `None` is a missing item.
type Counters = [Option<u64>; 2];

#[derive(Clone, Copy, Debug)]
enum Condition {
    Below(u64),
    AtLeast(u64),
    Missing,
}

impl Condition {
    fn holds(self, counter: Option<u64>) -> bool {
        match self {
            Self::Below(limit) => counter.is_some_and(|counter| counter < limit),
            Self::AtLeast(limit) => counter.is_some_and(|counter| counter >= limit),
            Self::Missing => counter.is_none(),
        }
    }

    fn expression(self) -> (&'static str, Option<u64>) {
        match self {
            Self::Below(limit) => ("n < :limit", Some(limit)),
            Self::AtLeast(limit) => ("n >= :limit", Some(limit)),
            Self::Missing => ("attribute_not_exists(n)", None),
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Add,
    Put(u64),
    Delete,
    Check,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    item: usize,
    action: Action,
    condition: Option<Condition>,
}

impl Change {
    fn holds(self, counters: &Counters) -> bool {
        let counter = counters[self.item];
        self.condition
            .is_none_or(|condition| condition.holds(counter))
    }

    fn apply(self, counters: &mut Counters) {
        let counter = &mut counters[self.item];
        *counter = match self.action {
            Action::Add => Some(counter.unwrap_or_default() + 1),
            Action::Put(value) => Some(value),
            Action::Delete => None,
            Action::Check => *counter,
        };
    }

    fn write(self) -> Write {
        let id = text(&self.item.to_string());
        let (condition, limit) = self.condition.map(Condition::expression).unzip();
        // The SDK's builders have the same methods, but share no trait.
        macro_rules! finish {
            ($builder:expr) => {{
                let mut builder = $builder.table_name("items");
                if let Some(limit) = limit.flatten() {
                    builder = builder.expression_attribute_values(":limit", number(limit));
                }
                let builder = builder.set_condition_expression(condition.map(str::to_owned));
                builder.build().unwrap().into()
            }};
        }
        match self.action {
            Action::Add => finish!(
                aws_sdk_dynamodb::types::Update::builder()
                    .key("id", id)
                    .update_expression("ADD n :one")
                    .expression_attribute_values(":one", number(1))
            ),
            Action::Put(value) => finish!(Put::builder().item("id", id).item("n", number(value))),
            Action::Delete => finish!(Delete::builder().key("id", id)),
            Action::Check => finish!(ConditionCheck::builder().key("id", id)),
        }
    }
}

fn changes(is_conditional: bool) -> impl Strategy<Value = Change> {
    let condition = prop_oneof![
        (1..4_u64).prop_map(Condition::Below),
        (1..4_u64).prop_map(Condition::AtLeast),
        Just(Condition::Missing),
    ];
    let mut actions = vec![Action::Add, Action::Put(0), Action::Put(3), Action::Delete];
    actions.extend(is_conditional.then_some(Action::Check));
    // Most changes meet on the first item.
    let item = select(vec![0, 0, 0, 1]);
    (item, select(actions), condition).prop_map(move |(item, action, condition)| Change {
        item,
        action,
        condition: is_conditional.then_some(condition),
    })
}

/// The last write set has no condition, so that each chain can commit.
fn chains() -> impl Strategy<Value = Vec<Change>> {
    let conditional = prop::collection::vec(changes(true), 1..4);
    (conditional, changes(false)).prop_map(|(first, last)| [first, vec![last]].concat())
}

fn journaled(chains: &[Vec<Change>], chain: usize, position: usize) -> Transaction {
    let journal = Update::of("journal")
        .key("id", "all")
        .set("entries = list_append(entries, :entry)")
        .value(":entry", [(chain, position)]);
    Transaction::new()
        .write(chains[chain][position].write())
        .write(journal)
}

/// Runs the first `messages` chains through the crate, and the others, which have no conditions,
/// through the SDK. Returns the journal.
async fn run(lab: &Sandbox, mode: Mode, chains: &[Vec<Change>], messages: usize) -> Vec<Value> {
    let journal = json!({ "id": "all", "entries": [] });
    lab.seed("journal", [journal]).await.unwrap();
    let invoke = async |chain: usize| {
        let write_sets = (0..chains[chain].len()).map(|at| journaled(chains, chain, at));
        let transaction = write_sets.reduce(Transaction::or_else).unwrap();
        let service = lab.idempotency().build().unwrap();
        let service = service.sqs(move |_: Message<usize>| ready(Ok(transaction.clone())));
        let batch = sqs::batch([sqs::json(&chain).record(1)]);
        let context = sqs::context(lab.now() + Duration::from_secs(30));
        let response = mode.apply(service).process(batch, &context).await.unwrap();
        assert_eq!(response.batch_item_failures, []);
    };
    let other_writer = async {
        for chain in messages..chains.len() {
            let transaction = journaled(chains, chain, 0);
            let actions = transaction.writes().iter().map(Write::action).cloned();
            let request = lab.client().transact_write_items();
            // A lost reply is retried under the same client token.
            let request = request.set_transact_items(Some(actions.collect()));
            let request = request.client_request_token(format!("other-{chain}"));
            while request.clone().send().await.is_err() {}
        }
    };
    join(join_all((0..messages).map(invoke)), other_writer).await;
    lab.items::<Value>("journal").await.unwrap()
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn an_alternative_is_committed_only_while_the_failed_conditions_on_its_item_are_false() {
    install_logs();
    let cases = (
        select(Mode::ALL.to_vec()),
        0..3_usize,
        prop::collection::vec(chains(), 5),
        prop::collection::vec(changes(false), 3),
    );
    let property = async |_, (mode, lost_replies, mut chains, others): (_, _, Vec<_>, Vec<_>)| {
        let tables = Sandbox::builder().table("items", ["id"]);
        let tables = tables.table("journal", ["id"]).mode(mode);
        let lab = tables.start_embedded().await.unwrap();
        (0..lost_replies).for_each(|_: usize| lab.fail(COMMIT, Fault::LostReply));
        let messages = chains.len();
        chains.extend(others.into_iter().map(|change| vec![change]));
        let journal = run(&lab, mode, &chains, messages).await;
        let entries: Vec<(usize, usize)> =
            serde_json::from_value(journal[0]["entries"].clone()).unwrap();

        let mut counters = Counters::default();
        for &(chain, position) in &entries {
            let committed = chains[chain][position];
            prop_assert!(committed.holds(&counters), "{entries:?}");
            for failed in &chains[chain][..position] {
                let is_excused = failed.item != committed.item;
                prop_assert!(is_excused || !failed.holds(&counters), "{entries:?}");
            }
            committed.apply(&mut counters);
        }
        let mut committed = Vec::from_iter(entries.iter().map(|(chain, _)| *chain));
        committed.sort_unstable();
        prop_assert_eq!(committed, Vec::from_iter(0..chains.len()));
        let mut stored = Counters::default();
        for item in lab.items::<Value>("items").await.unwrap() {
            stored[usize::from(item["id"] == "1")] = item["n"].as_u64();
        }
        prop_assert_eq!(stored, counters);
        Ok(())
    };
    check(40, &cases, async {}, property);
}
