//! Tables that released versions have written, opened by today's crates.

mod format_1;
mod format_2;
mod format_3;
mod parked_changes;

use std::collections::{BTreeMap, HashMap};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency_testing::{Sandbox, TestError};

/// Items by their tables, with DynamoDB's types.
type Tables = BTreeMap<String, Vec<serde_dynamo::Item>>;

async fn restore(lab: &Sandbox, tables: &str) -> Result<(), TestError> {
    for (table, items) in serde_json::from_str::<Tables>(tables)? {
        for item in items {
            let item: HashMap<String, AttributeValue> = item.into();
            let put = lab.client().put_item().table_name(&table);
            put.set_item(Some(item)).send().await?;
        }
    }
    Ok(())
}

async fn dump(lab: &Sandbox, names: &[&str]) -> Result<Tables, TestError> {
    let mut tables = Tables::new();
    for &table in names {
        let items = lab
            .client()
            .scan()
            .table_name(table)
            .into_paginator()
            .items();
        let items: Vec<_> = items.send().collect::<Result<_, _>>().await?;
        tables.insert(
            table.to_owned(),
            items.into_iter().map(Into::into).collect(),
        );
    }
    Ok(tables)
}
