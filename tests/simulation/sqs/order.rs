//! The requests in messages, and the writes that they lead to.

use aws_sdk_dynamodb::types::builders::{PutBuilder, UpdateBuilder};
use aws_sdk_dynamodb::types::{AttributeValue, ConditionCheck, Put, Update};
use lambda_idempotency::{Transaction, Write};
use memory_store::Item;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::profiles::Profile;
use super::{carts, quota};

/// A message's body.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    /// The idempotency key.
    pub key: String,
    /// The content that the fingerprint covers.
    pub payload: String,
    pub work: Work,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    /// Counts, without a condition.
    Count,
    /// Adds to an account. An even amount is an increment, which a group can sum.
    Deposit { account: String, amount: u64 },
    /// Takes from an account. If there is not enough, borrows from a bank that lends once; after
    /// that, is declined.
    Withdraw { account: String, amount: u64 },
    /// Takes a seat, or is declined.
    Seat { seat: String },
    /// Replaces a profile with a newer version. Otherwise it is stale, commits its `if_stale`, or
    /// fails on a tie.
    Profile { profile: Profile, if_stale: bool },
    /// Uses one unit of the quota, or is rejected.
    Quota,
    /// Reads a cart, adds to its total, and saves it. Its alternative is never right.
    Buy {
        cart: String,
        amount: u64,
        /// What the handler has read.
        #[serde(skip)]
        read: Option<Item>,
    },
    /// Reads a cart, notes its total in the entry, and deletes it. Its alternative is never right.
    CheckOut {
        cart: String,
        #[serde(skip)]
        read: Option<Item>,
    },
    /// Fails until a gate is open.
    Gate { gate: String },
    /// Writes nothing.
    Nothing,
}

/// The tables' names.
#[derive(Clone, Debug)]
pub struct Tables {
    prefix: String,
}

impl Tables {
    pub fn new(prefix: impl Into<String>) -> Self {
        Self {
            prefix: prefix.into(),
        }
    }

    fn named(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns the table that counts how often the work of a key was applied.
    pub fn ledger(&self) -> String {
        self.named("ledger")
    }

    /// Returns the table of the work that was applied.
    pub fn entries(&self) -> String {
        self.named("entries")
    }

    pub fn accounts(&self) -> String {
        self.named("accounts")
    }

    pub fn loans(&self) -> String {
        self.named("loans")
    }

    pub fn seats(&self) -> String {
        self.named("seats")
    }

    pub fn profiles(&self) -> String {
        self.named("profiles")
    }

    pub fn gates(&self) -> String {
        self.named("gates")
    }

    pub fn carts(&self) -> String {
        self.named("carts")
    }

    pub fn quotas(&self) -> String {
        self.named("quotas")
    }

    pub fn all(&self) -> [String; 9] {
        [
            self.quotas(),
            self.carts(),
            self.ledger(),
            self.entries(),
            self.accounts(),
            self.loans(),
            self.seats(),
            self.profiles(),
            self.gates(),
        ]
    }
}

impl Tables {
    /// Returns the tables whose key attributes are declared to a service.
    pub fn known_keys(&self, all: bool) -> Vec<String> {
        match all {
            true => self.all().into(),
            false => vec![self.entries()],
        }
    }
}

impl Order {
    /// Returns an order without a key and without work, which runs unprotected.
    pub fn without_key() -> Self {
        Self {
            key: String::new(),
            payload: "first".to_owned(),
            work: Work::Nothing,
        }
    }

    pub fn deposit(number: u64, account: &str, amount: u64) -> Self {
        Self {
            key: format!("k{number}"),
            payload: "first".to_owned(),
            work: Work::Deposit {
                account: account.to_owned(),
                amount,
            },
        }
    }

    pub fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    /// Returns the transaction and its alternatives. Each names its work in its entry and in its
    /// result, which also names the run of the handler.
    pub fn transaction(&self, tables: &Tables, run: u64) -> Transaction<String> {
        self.chain(tables, |write_set| {
            self.one_transaction(tables, run, write_set)
        })
    }

    /// Returns the same transaction without results.
    pub fn silent_transaction(&self, tables: &Tables, run: u64) -> Transaction {
        self.chain(tables, |write_set| {
            let full = self.one_transaction(tables, run, write_set);
            let writes = full.writes().iter().cloned();
            writes.fold(Transaction::new(), Transaction::write)
        })
    }

    fn chain<R>(
        &self,
        tables: &Tables,
        complete: impl Fn((&'static str, Transaction)) -> Transaction<R>,
    ) -> Transaction<R> {
        let write_sets = self.write_sets(tables).into_iter().map(&complete);
        let chain = write_sets.reduce(Transaction::or_else).unwrap();
        match self.work {
            Work::Profile { if_stale: true, .. } => {
                chain.if_stale(complete(("outdated", Transaction::new())))
            }
            _ => chain,
        }
    }

    fn one_transaction(
        &self,
        tables: &Tables,
        run: u64,
        (name, write_set): (&str, Transaction),
    ) -> Transaction<String> {
        let result = format!("{name} by run {run}");
        if self.work == Work::Nothing {
            return write_set.returning(result);
        }
        let mut entry = json!({
            "id": self.key, "payload": self.payload, "body": name, "result": result,
        });
        if let Work::CheckOut { cart, read } = &self.work {
            entry["total"] = json!(carts::snapshot(tables.carts(), cart, read.clone()).0.total);
        }
        write_set
            .write(add(&tables.ledger(), &self.key, "count", 1))
            .put(tables.entries(), entry)
            .returning(result)
    }

    fn write_sets(&self, tables: &Tables) -> Vec<(&'static str, Transaction)> {
        let new = Transaction::new;
        match &self.work {
            Work::Count => vec![("counted", new())],
            Work::Nothing => vec![("nothing", new())],
            Work::Deposit { account, amount } if amount % 2 == 0 => {
                let update = lambda_idempotency::Update::of(tables.accounts());
                let deposit = update.key("id", account).increment("balance", amount);
                vec![("deposited", new().write(deposit))]
            }
            Work::Deposit { account, amount } => {
                let deposit = add(&tables.accounts(), account, "balance", signed(*amount));
                vec![("deposited", new().write(deposit))]
            }
            Work::Withdraw { account, amount } => vec![
                (
                    "paid",
                    new().write(take(&tables.accounts(), account, *amount)),
                ),
                (
                    "lent",
                    new().write(put_if_absent(&tables.loans(), account, &self.key)),
                ),
                ("declined", new()),
            ],
            Work::Seat { seat } => vec![
                (
                    "seated",
                    new().write(put_if_absent(&tables.seats(), seat, &self.key)),
                ),
                ("declined", new()),
            ],
            Work::Quota => quota::write_sets(tables),
            Work::Profile { profile, .. } => {
                let put = new().put_if_newer(tables.profiles(), profile, "version");
                vec![("saved", put)]
            }
            Work::Buy { cart, amount, read } => {
                let (mut cart, snapshot) = carts::snapshot(tables.carts(), cart, read.clone());
                cart.total += signed(*amount);
                let save = new().write(snapshot.save(&cart));
                vec![("bought", save), ("declined", new())]
            }
            Work::CheckOut { cart, read } => {
                let (_, snapshot) = carts::snapshot(tables.carts(), cart, read.clone());
                let delete = new().write(snapshot.delete());
                vec![("checked out", delete), ("declined", new())]
            }
            Work::Gate { gate } => {
                let check = ConditionCheck::builder()
                    .table_name(tables.gates())
                    .key("id", text(gate))
                    .condition_expression("attribute_exists(#id)")
                    .expression_attribute_names("#id", "id")
                    .build()
                    .unwrap();
                vec![("passed", new().write(check))]
            }
        }
    }
}

fn add(table: &str, id: &str, attribute: &str, amount: i64) -> Write {
    adding(table, id, attribute, amount).build().unwrap().into()
}

fn adding(table: &str, id: &str, attribute: &str, amount: i64) -> UpdateBuilder {
    Update::builder()
        .table_name(table)
        .key("id", text(id))
        .update_expression("ADD #attribute :amount")
        .expression_attribute_names("#attribute", attribute)
        .expression_attribute_values(":amount", AttributeValue::N(amount.to_string()))
}

fn take(table: &str, account: &str, amount: u64) -> Write {
    adding(table, account, "balance", -signed(amount))
        .condition_expression("#attribute >= :needed")
        .expression_attribute_values(":needed", AttributeValue::N(amount.to_string()))
        .build()
        .unwrap()
        .into()
}

fn put_if_absent(table: &str, id: &str, key: &str) -> Write {
    let put: PutBuilder = Put::builder()
        .table_name(table)
        .item("id", text(id))
        .item("of", text(key));
    put.condition_expression("attribute_not_exists(#id)")
        .expression_attribute_names("#id", "id")
        .build()
        .unwrap()
        .into()
}

fn signed(amount: u64) -> i64 {
    i64::try_from(amount).unwrap()
}

pub fn text(text: &str) -> AttributeValue {
    AttributeValue::S(text.to_owned())
}
