//! The handlers of the benchmark `contention`. Every message pays into the same account, whichever
//! account its body names.

use std::str::FromStr;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, bail};
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Handler, HandlerError, Message, Snapshot, Transaction, Update};
use serde::{Deserialize, Serialize};

use crate::work::{ACCOUNTS, Payment, Receipt};

/// The id of the account.
pub const ACCOUNT: &str = "shared";
/// The condition that no one has changed the account since its version was read.
pub const UNCHANGED: &str = "attribute_not_exists(version) OR version = :read";

/// How often the handlers of this benchmark have run. Those of other benchmarks do not count.
pub static HANDLER_RUNS: AtomicUsize = AtomicUsize::new(0);

/// The account as it is stored.
#[derive(Debug, Serialize)]
pub struct Account {
    id: &'static str,
    /// The sum of the payments.
    pub balance: u64,
    /// The number of changes.
    pub version: u64,
}

impl Account {
    /// Reads the account and adds the amount to its balance. The version stays as it was read.
    ///
    /// # Errors
    ///
    /// If the account can't be read.
    pub async fn read_and_add(client: &Client, amount: u64) -> anyhow::Result<Self> {
        let read = get(client).consistent_read(true).send().await?;
        let number = |name: &str| -> anyhow::Result<u64> {
            match read.item().and_then(|item| item.get(name)) {
                Some(value) => Ok(value.as_n().ok().context("not a number")?.parse()?),
                None => Ok(0),
            }
        };
        Ok(Self {
            id: ACCOUNT,
            balance: number("balance")? + amount,
            version: number("version")?,
        })
    }
}

/// The account for a snapshot, which needs no version.
#[derive(Deserialize, Serialize)]
struct Balance {
    balance: u64,
}

fn get(client: &Client) -> GetItemFluentBuilder {
    let get = client.get_item().table_name(ACCOUNTS);
    get.key("id", AttributeValue::S(ACCOUNT.to_owned()))
}

/// The way in which a handler of the library changes the account.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// Reads the account, and saves it with a `Snapshot`.
    Snapshot,
    /// Reads the account, and updates it on a condition that is not marked for a rerun.
    UnmarkedCondition,
    /// Reads the account, and writes it back with `put_if_newer`. This mistake loses changes.
    PutIfNewer,
    /// `Update::add`, without a read.
    Add,
    /// `Update::increment`, without a read.
    Increment,
}

impl FromStr for Change {
    type Err = anyhow::Error;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Ok(match name {
            "snapshot" => Self::Snapshot,
            "unmarked-condition" => Self::UnmarkedCondition,
            "put-if-newer" => Self::PutIfNewer,
            "add" => Self::Add,
            "increment" => Self::Increment,
            _ => bail!("unknown change {name:?}"),
        })
    }
}

/// The handler of the library.
#[derive(Debug)]
pub struct OneItem {
    /// The client for the handler's own read.
    pub client: Client,
    /// The way in which it changes the account.
    pub change: Change,
}

impl Handler<Payment> for OneItem {
    type Output = Transaction<Receipt>;

    async fn handle(&self, message: Message<Payment>) -> Result<Self::Output, HandlerError> {
        HANDLER_RUNS.fetch_add(1, Ordering::Relaxed);
        let amount = message.body.amount;
        let read = || Account::read_and_add(&self.client, amount);
        let update = || Update::of(ACCOUNTS).key("id", ACCOUNT);
        let transaction = match self.change {
            Change::Snapshot => {
                let (read, snapshot) = Snapshot::<Balance>::read(get(&self.client)).await?;
                let balance = read.map_or(0, |read| read.balance) + amount;
                Transaction::new().write(snapshot.save(&Balance { balance }))
            }
            Change::UnmarkedCondition => {
                let account = read().await?;
                let update = update()
                    .set("balance = :balance, version = :next")
                    .when(UNCHANGED)
                    .value(":balance", account.balance)
                    .value(":next", account.version + 1)
                    .value(":read", account.version);
                Transaction::new().write(update)
            }
            Change::PutIfNewer => {
                let mut account = read().await?;
                account.version += 1;
                Transaction::new().put_if_newer(ACCOUNTS, &account, "version")
            }
            Change::Add => {
                Transaction::new().write(update().add("balance :amount").value(":amount", amount))
            }
            Change::Increment => Transaction::new().write(update().increment("balance", amount)),
        };
        Ok(transaction.returning(Receipt {
            payment_id: message.body.payment_id,
            note: String::new(),
        }))
    }
}
