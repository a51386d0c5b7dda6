//! How a message ends whose condition is false. It is stale only if the item proves that it is
//! outdated, and it takes its alternative only if the condition is false for a real reason. Otherwise
//! it fails, and its error names the cause.

mod amounts;
mod guards;
mod markers;
mod opposites;
mod own_conditions;
pub mod passing;
mod proof;
mod several;
mod ties;
mod units;
mod versions;

use std::collections::HashMap;
use std::future::ready;
use std::sync::Mutex;
use std::time::Duration;

use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::{self, AttributeValue};
use lambda_idempotency::{Clock as _, Message, Outcome, Reason, Transaction, Update, Write};
use serde_json::{Value, json};

use crate::support::{Item, Lab, Record, Reported, batch, text};

#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Applied,
    Stale,
    Alternative,
    /// An alternative without writes was committed.
    Dropped,
    /// The message has failed with the reason `condition`, and its error has this text.
    Failed(&'static str),
}

const AMOUNT_AS_TEXT: End = End::Failed("can't compare two amounts");
const OTHER_TYPE: End = End::Failed("their types differ");
const OTHER_ORDER: End = End::Failed("sorts strings byte by byte");
const COARSER_UNIT: End = End::Failed("is a later time than the stored version");
const NO_ITEM: End = End::Failed("the item does not exist");
const NO_VERSION: End = End::Failed("the stored version is missing or NULL");
const EARLY: End = End::Failed("a version that the item does not have yet");
const OTHER_PART: End = End::Failed("a part that tests no version");
const TIE: End = End::Failed("already has this version, but with other contents");
const OTHER_GUARD_HOLDS: End = End::Failed("the version guard of another write holds");

/// The guard that the manual recommends.
const OLDER: &str = "attribute_not_exists(version) OR version < :v";

/// Converts a JSON object into attributes. An array of bytes stands for a binary value,
/// `{ "N": "5.0" }` for a number in that spelling, and `{ "SS": ["a"] }` for a set.
fn attributes(object: &Value) -> Item {
    let convert = |value: &Value| {
        if let Ok(bytes) = serde_json::from_value::<Vec<u8>>(value.clone()) {
            AttributeValue::B(Blob::new(bytes))
        } else if let Some(number) = value["N"].as_str() {
            AttributeValue::N(number.to_owned())
        } else if let Ok(set) = serde_json::from_value(value["SS"].clone()) {
            AttributeValue::Ss(set)
        } else {
            serde_dynamo::to_attribute_value(value).unwrap()
        }
    };
    let members = object.as_object().unwrap().iter();
    members
        .map(|(name, value)| (name.clone(), convert(value)))
        .collect()
}

/// What a conditional write does to its item.
#[derive(Clone, Copy, Debug)]
pub enum Action {
    Update(&'static str),
    /// Puts an item that has `:v` as its `version`.
    Put,
    Delete,
    Check,
}

const SET_VERSION: Action = Action::Update("SET version = :v");

/// An item of a trial.
pub struct Target {
    pub table: String,
    pub id: String,
}

impl Target {
    /// Returns a write to this item, with those of `values` that its expressions use.
    pub fn write(&self, action: Action, condition: &str, values: &Value) -> Write {
        let update = match action {
            Action::Update(update) => update,
            _ => "",
        };
        let expressions = format!("{update} {condition}");
        let words = Vec::from_iter(expressions.split([' ', ',', '(', ')']));
        let mut used = attributes(values);
        used.retain(|name, _| words.contains(&name.as_str()));
        let used = (!used.is_empty()).then_some(used);
        // The SDK's builders have the same methods, but share no trait.
        macro_rules! finish {
            ($builder:expr) => {{
                let builder = $builder.table_name(&self.table);
                let builder = builder.condition_expression(condition);
                let builder = builder.set_expression_attribute_values(used);
                builder.build().unwrap().into()
            }};
        }
        let id = text(&self.id);
        match action {
            Action::Update(_) => {
                let builder = types::Update::builder().key("id", id);
                finish!(builder.update_expression(update))
            }
            Action::Put => {
                let item = self.item(&json!({ "version": values[":v"] }));
                finish!(types::Put::builder().set_item(item))
            }
            Action::Delete => finish!(types::Delete::builder().key("id", id)),
            Action::Check => finish!(types::ConditionCheck::builder().key("id", id)),
        }
    }

    fn guard(&self, action: Action, guard: &str, values: &Value) -> Write {
        self.write(action, guard, values).stale_if_condition_fails()
    }

    /// Adds a `put_if_newer` of this item with these fields.
    pub fn put_if_newer(&self, transaction: Transaction, fields: &Value) -> Transaction {
        let mut item = fields.clone();
        item["id"] = self.id.as_str().into();
        transaction.put_if_newer(&self.table, item, "version")
    }

    /// Returns this item with these fields. `null` stands for a missing item.
    fn item(&self, fields: &Value) -> Option<Item> {
        let mut item = attributes(Some(fields).filter(|fields| !fields.is_null())?);
        item.insert("id".to_owned(), text(&self.id));
        Some(item)
    }

    /// Stores this item with these fields. `null` stands for a missing item.
    pub async fn seed(&self, lab: &Lab, fields: &Value) {
        if let Some(item) = self.item(fields) {
            let put = lab.direct.put_item().table_name(&self.table);
            put.set_item(Some(item)).send().await.unwrap();
        }
    }
}

/// The items of one trial.
struct Scene<const N: usize> {
    items: [Target; N],
    /// An item that shows which write set was committed.
    witness: Target,
}

impl<const N: usize> Scene<N> {
    /// Returns the start of the handler's transaction.
    fn wanted(&self) -> Transaction {
        self.signed("wanted")
    }

    fn alternative(&self) -> Transaction {
        self.signed("alternative")
    }

    fn signed(&self, writer: &str) -> Transaction {
        let update = Update::of(&self.witness.table).key("id", &self.witness.id);
        Transaction::new().write(update.set("writer = :writer").value(":writer", writer))
    }
}

/// Commits conditional writes, each on items of its own.
struct Trials {
    lab: Lab,
    count: usize,
}

impl Trials {
    async fn new() -> Self {
        let lab = Lab::new().await;
        Self { lab, count: 0 }
    }

    /// Asserts how a guarded write ends on each stored item. Its transaction has an `or_else`, which a
    /// guard must never take.
    async fn guard(&mut self, action: Action, guard: &str, values: Value, rows: &[(Value, End)]) {
        for (stored, end) in rows {
            let row = format!("{action:?} if {guard} with {values}");
            self.assert(&row, [stored], *end, |scene| {
                let write = scene.items[0].guard(action, guard, &values);
                scene.wanted().write(write).or_else(scene.alternative())
            })
            .await;
        }
    }

    /// Asserts how an update ends on each stored item, if its condition is no version guard.
    async fn condition(&mut self, condition: &str, values: Value, rows: &[(Value, End)]) {
        for (stored, end) in rows {
            let row = format!("{condition} with {values}");
            self.assert(&row, [stored], *end, |scene| {
                let write = scene.items[0].write(Action::Update("REMOVE a"), condition, &values);
                scene.wanted().write(write).or_else(scene.alternative())
            })
            .await;
        }
    }

    /// Asserts how a transaction ends on these stored items, both inside a `run` and for a message in
    /// a batch, and that the tables have exactly the effects of that end. Returns the error's text.
    async fn assert<const N: usize>(
        &mut self,
        row: &str,
        stored: [&Value; N],
        expected: End,
        transaction: impl Fn(&Scene<N>) -> Transaction,
    ) -> String {
        let mut error = String::new();
        for is_run in [true, false] {
            let scene = self.scene(stored).await;
            let (key, transaction) = (&scene.witness.id, transaction(&scene));
            let report = match is_run {
                true => self.run(key, transaction).await,
                false => self.deliver(key, transaction).await,
            };
            let row = format!("{row} on {} (run: {is_run}): {report:?}", json!(stored[..]));
            error = report.error.unwrap_or_default();
            let witness = self.lab.item(&scene.witness.table, key).await;
            let writer = witness
                .as_ref()
                .map(|item| &**item["writer"].as_s().unwrap());
            let end = match (report.outcome, report.reason, writer, expected) {
                (Outcome::Completed, None, Some("wanted"), _) => End::Applied,
                (Outcome::Completed, _, Some("alternative"), _) => End::Alternative,
                (Outcome::Completed, Some(Reason::Alternative), None, _) => End::Dropped,
                (Outcome::Completed, Some(Reason::Stale), None, _) => End::Stale,
                (Outcome::Failed, Some(Reason::Condition), None, End::Failed(cause))
                    if error.contains(cause) =>
                {
                    expected
                }
                _ => panic!("{expected:?} is not the end of {row}"),
            };
            assert_eq!(end, expected, "{row}");
            if end != End::Applied {
                for (target, fields) in scene.items.iter().zip(stored) {
                    let item = self.lab.item(&target.table, &target.id).await;
                    assert_eq!(item, target.item(fields), "{row}");
                }
            }
        }
        error
    }

    async fn scene<const N: usize>(&mut self, stored: [&Value; N]) -> Scene<N> {
        self.count += 1;
        let target = |table: &String, at| Target {
            table: table.clone(),
            id: format!("{}-{at}", self.count),
        };
        let scene = Scene {
            items: std::array::from_fn(|at| target(&self.lab.tables.payments, at)),
            witness: target(&self.lab.tables.accounts, 0),
        };
        for (target, fields) in scene.items.iter().zip(stored) {
            target.seed(&self.lab, fields).await;
        }
        scene
    }

    async fn run(&self, key: &str, transaction: Transaction) -> Reported {
        let idempotency = self.lab.idempotency();
        let deadline = self.lab.clock.now() + Duration::from_secs(30);
        let done = (idempotency.run(key, &(), deadline, async |_| Ok(transaction))).await;
        let report = self.lab.take_report();
        assert_eq!(done.is_err(), report.outcome == Outcome::Failed);
        report
    }

    /// Delivers a message behind a healthy one, so that a mode with groups combines their commits.
    async fn deliver(&self, id: &str, transaction: Transaction) -> Reported {
        let (lab, neighbor) = (&self.lab, format!("{id}-neighbor"));
        let healthy = Transaction::new().put(&lab.tables.payments, json!({ "id": neighbor }));
        let transactions = Mutex::new(HashMap::from([(0, healthy), (1, transaction)]));
        let service = lab.idempotency().sqs(move |message: Message<u8>| {
            let transaction = transactions.lock().unwrap().remove(&message.body);
            ready(Ok(transaction.expect("each handler runs once")))
        });
        let records = batch([Record::new(&neighbor, 0), Record::new(id, 1)]);
        let failures = lab.failures(&service, records).await;
        let mut reports = lab.take_reports();
        reports.sort_by_key(|report| report.position);
        assert_eq!(reports[0].outcome, Outcome::Completed);
        assert_eq!(failures == [id], reports[1].outcome == Outcome::Failed);
        reports.remove(1)
    }
}
