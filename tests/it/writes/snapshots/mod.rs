//! `Snapshot`: what it writes, what it refuses, and which races it notices.
//! `contention` tests the reruns themselves, and `properties::snapshots` tests generated items.

mod constructors;
mod empty_values;
mod locks;
mod programs;
mod reads;
mod refusals;
mod saves;

use std::time::Duration;

use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Clock as _, ErrorKind, Snapshot, Transaction, Write};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use crate::support::{Item, Lab, text};

const ID: &str = "i-1";
const CAPITALS: &str = "67E55044-10B1";

/// A type that spells a stored string in its own way, as a `Uuid` or a time does.
#[derive(Deserialize, Serialize)]
#[serde(from = "String")]
struct Lowercase(String);

impl From<String> for Lowercase {
    fn from(stored: String) -> Self {
        Self(stored.to_lowercase())
    }
}

/// One item of a real table, which a test reads, writes, and changes behind the crate's back.
pub struct Subject(pub Lab);

impl Subject {
    pub async fn missing() -> Self {
        Self(Lab::new().await)
    }

    async fn with(attributes: Item) -> Self {
        let subject = Self::missing().await;
        subject.store(attributes).await;
        subject
    }

    pub fn get(&self) -> GetItemFluentBuilder {
        let get = self.0.client.get_item().table_name(&self.0.tables.accounts);
        get.key("id", text(ID))
    }

    async fn read<T: Serialize + DeserializeOwned>(&self) -> (T, Snapshot<T>) {
        let (item, snapshot) = Snapshot::read(self.get()).await.unwrap();
        (item.unwrap(), snapshot)
    }

    /// Replaces the item, as a writer without any lock does.
    pub async fn store(&self, attributes: Item) {
        let put = self.0.direct.put_item().table_name(&self.0.tables.accounts);
        let put = put.set_item(Some(attributes)).item("id", text(ID));
        put.send().await.unwrap();
    }

    /// Sets one attribute, as a writer without any lock does.
    pub async fn set(&self, name: &str, value: AttributeValue) {
        let update = self.0.direct.update_item();
        let update = update
            .table_name(&self.0.tables.accounts)
            .key("id", text(ID))
            .update_expression("SET #name = :value")
            .expression_attribute_names("#name", name)
            .expression_attribute_values(":value", value);
        update.send().await.unwrap();
    }

    async fn remove(&self) {
        let delete = self.0.direct.delete_item();
        let delete = delete.table_name(&self.0.tables.accounts);
        delete.key("id", text(ID)).send().await.unwrap();
    }

    /// Returns the item without its key.
    pub async fn stored(&self) -> Option<Item> {
        let mut item = self.0.item(&self.0.tables.accounts, ID).await?;
        item.remove("id");
        Some(item)
    }

    /// Commits the write, and returns `false` if it has lost a race.
    pub async fn commit(&self, write: Write) -> bool {
        let key = Uuid::new_v4().to_string();
        let deadline = self.0.clock.now() + Duration::from_secs(30);
        let work = async |_| Ok(Transaction::new().write(write));
        match self.0.idempotency().run(key, &(), deadline, work).await {
            Ok(_) => true,
            Err(error) if error.kind() == ErrorKind::Condition => {
                assert!(error.to_string().contains("can run again"), "{error}");
                false
            }
            Err(error) => panic!("{error}"),
        }
    }
}

fn item(attributes: Value) -> Item {
    serde_dynamo::to_item(attributes).unwrap()
}

/// Returns the item that this JSON describes with DynamoDB's types, such as `{"a": {"SS": ["x"]}}`.
fn typed(attributes: Value) -> Item {
    let item: serde_dynamo::Item = serde_json::from_str(&attributes.to_string()).unwrap();
    item.into()
}

/// Returns the value and the snapshot of an item with these attributes, without a request.
fn of<T: Serialize + DeserializeOwned>(mut attributes: Item) -> (T, Snapshot<T>) {
    attributes.insert("id".to_owned(), text(ID));
    let (item, snapshot) = Snapshot::of("items", [("id", text(ID))], Some(attributes)).unwrap();
    (item.unwrap(), snapshot)
}

/// Returns the error for a write that is refused, which must not quote the item.
#[track_caller]
fn refusal(write: Write) -> String {
    let error = Transaction::new().write(write).validate().unwrap_err();
    assert!(!error.to_string().contains("secret"), "{error}");
    error.to_string()
}
