//! Tables of a test: creating them, and waiting until they can be used.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::error::BuildError;
use aws_sdk_dynamodb::operation::create_table::builders::CreateTableFluentBuilder;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, GlobalSecondaryIndex, KeySchemaElement, KeyType,
    LocalSecondaryIndex, Projection, ProjectionType, ScalarAttributeType, TableDescription,
    TableStatus,
};

use crate::TestError;
use crate::failure::Failure;

/// The pause between two checks of whether a new table is ready. An emulator's table is ready at
/// once, but DynamoDB needs some seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_POLLS: usize = 240;

const MAX_PARTITION_KEY_BYTES: usize = 2048;
const MAX_SORT_KEY_BYTES: usize = 1024;

/// The name of a sandbox's outbox table. It is this long because a test may have its own table
/// named `outbox`.
pub(crate) const OUTBOX: &str = "lambda-idempotency-test-outbox";

/// The schemas, by the names of their tables.
pub(crate) type Schemas = BTreeMap<String, Schema>;

/// The indexes of a table, and the types of its key attributes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Schema {
    /// The names and keys of the global secondary indexes.
    pub(crate) global: Vec<(String, Vec<String>)>,
    /// The names and sort keys of the local secondary indexes.
    pub(crate) local: Vec<(String, String)>,
    /// The key attributes that are numbers.
    pub(crate) numbers: BTreeSet<String>,
}

impl Schema {
    /// Returns the key attributes of the indexes, each with its limit in bytes.
    pub(crate) fn index_keys(&self) -> impl Iterator<Item = (&String, usize)> {
        let limits = [MAX_PARTITION_KEY_BYTES, MAX_SORT_KEY_BYTES];
        let global = self
            .global
            .iter()
            .flat_map(move |(_, key)| key.iter().zip(limits));
        global.chain(self.local.iter().map(|(_, key)| (key, MAX_SORT_KEY_BYTES)))
    }

    fn request(
        &self,
        client: &Client,
        name: &str,
        key: &[&str],
    ) -> Result<CreateTableFluentBuilder, TestError> {
        let mut attributes: BTreeSet<&str> = key.iter().copied().take(2).collect();
        let all = Projection::builder()
            .projection_type(ProjectionType::All)
            .build();
        let mut request = client
            .create_table()
            .table_name(name)
            .billing_mode(BillingMode::PayPerRequest)
            .set_key_schema(Some(key_schema(key.iter().copied())?));
        for (index, key) in &self.global {
            if !(1..=2).contains(&key.len()) {
                return Err(Failure::text(format!(
                    "the index {index:?} of {name:?} has {} key attributes, but the test kit takes \
                     a partition key and at most one sort key. If your index has more, add one \
                     index for each attribute. That catches null, empty and mistyped values, but \
                     you can't test a query of your index",
                    key.len()
                )));
            }
            let key = key.iter().map(String::as_str);
            attributes.extend(key.clone());
            let index = GlobalSecondaryIndex::builder()
                .index_name(index)
                .set_key_schema(Some(key_schema(key)?))
                .projection(all.clone());
            request = request.global_secondary_indexes(index.build()?);
        }
        for (index, sort_key) in &self.local {
            attributes.insert(sort_key);
            let key = key.iter().copied().take(1).chain([sort_key.as_str()]);
            let index = LocalSecondaryIndex::builder()
                .index_name(index)
                .set_key_schema(Some(key_schema(key)?))
                .projection(all.clone());
            request = request.local_secondary_indexes(index.build()?);
        }
        if let Some(unused) = self
            .numbers
            .iter()
            .find(|number| !attributes.contains(number.as_str()))
        {
            return Err(Failure::text(format!(
                "{unused:?} is in no key of {name:?} or its indexes: correct the name in `number_key`"
            )));
        }
        for attribute in attributes {
            let kind = if self.numbers.contains(attribute) {
                ScalarAttributeType::N
            } else {
                ScalarAttributeType::S
            };
            let definition = AttributeDefinition::builder()
                .attribute_name(attribute)
                .attribute_type(kind);
            request = request.attribute_definitions(definition.build()?);
        }
        Ok(request)
    }

    /// Describes an index or a numeric key that this schema has but an existing table lacks.
    fn missing_in(&self, table: &TableDescription) -> Option<String> {
        let global = table.global_secondary_indexes().iter();
        let local = table.local_secondary_indexes().iter();
        let present = Vec::from_iter(
            global
                .map(|index| (index.index_name(), index.key_schema()))
                .chain(local.map(|index| {
                    (
                        index.index_name(),
                        index.key_schema().get(1..).unwrap_or_default(),
                    )
                })),
        );
        let has = |name: &str, key: &[String]| {
            present.iter().any(|(other, parts)| {
                *other == Some(name)
                    && parts
                        .iter()
                        .map(|part| &part.attribute_name)
                        .eq(key.iter().take(2))
            })
        };
        let global = self.global.iter().map(|(name, key)| (name, &key[..]));
        let local = self
            .local
            .iter()
            .map(|(name, key)| (name, std::slice::from_ref(key)));
        if let Some((name, key)) = global.chain(local).find(|(name, key)| !has(name, key)) {
            return Some(format!("the index {name:?} on {key:?}"));
        }
        let mut attributes = table.attribute_definitions().iter();
        let other = attributes.find(|attribute| {
            self.numbers.contains(&attribute.attribute_name)
                && attribute.attribute_type != ScalarAttributeType::N
        });
        other.map(|attribute| format!("a number as {:?}", attribute.attribute_name))
    }
}

fn key_schema<'a>(key: impl Iterator<Item = &'a str>) -> Result<Vec<KeySchemaElement>, BuildError> {
    let element = |(name, kind)| {
        KeySchemaElement::builder()
            .attribute_name(name)
            .key_type(kind)
            .build()
    };
    key.zip([KeyType::Hash, KeyType::Range])
        .map(element)
        .collect()
}

/// Creates a table, unless it exists, and waits until it can be used. Its key consists of these
/// attributes, the partition key first; all are strings.
///
/// # Errors
///
/// If the table can't be created, or is not ready after a minute.
pub async fn create_table(client: &Client, name: &str, key: &[&str]) -> Result<(), TestError> {
    create_with(client, name, key, &Schema::default())
        .await
        .map(drop)
}

/// Creates a table, unless it exists, and returns the attributes of the key that it has.
pub(crate) async fn create_with(
    client: &Client,
    name: &str,
    key: &[&str],
    schema: &Schema,
) -> Result<Vec<String>, TestError> {
    let request = schema.request(client, name, key)?;
    if let Err(error) = request.send().await {
        let exists = error
            .as_service_error()
            .is_some_and(|error| error.is_resource_in_use_exception());
        if !exists {
            let message = format!("the table {name:?} can't be created");
            return Err(Failure::rejected(message, &error));
        }
    }
    for _ in 0..MAX_POLLS {
        let table = match client.describe_table().table_name(name).send().await {
            Ok(described) => described.table,
            // `DescribeTable` is eventually consistent, so it may not find a new table yet.
            Err(error)
                if error
                    .as_service_error()
                    .is_some_and(|error| error.is_resource_not_found_exception()) =>
            {
                None
            }
            Err(error) => {
                let message = format!("the table {name:?} can't be looked at");
                return Err(Failure::rejected(message, &error));
            }
        };
        if let Some(part) = table.as_ref().and_then(|table| schema.missing_in(table)) {
            return Err(Failure::text(format!(
                "the table {name:?} exists without {part}: delete the table, or name another"
            )));
        }
        if let Some(table) = table.filter(|table| table.table_status == Some(TableStatus::Active)) {
            let key = table.key_schema.into_iter().flatten();
            return Ok(key.map(|part| part.attribute_name).collect());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::text(format!(
        "the table {name:?} is not ready after a minute"
    )))
}
