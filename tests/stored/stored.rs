//! Tables that released versions have written, opened by today's crates.
//!
//! Each stored format has a folder. Its stories deliver pieces of work, and its tests continue that work on a restored
//! table. The tables are in folders that are named after the commit whose crates have written them. They are never
//! edited, and never written by hand.
//!
//! To add a format, write stories that leave each new kind of item, and a test that ends with [`write_if_asked`]. Commit
//! them, and let that commit write its table and the notes of `redrive`:
//!
//! ```sh
//! folder=tests/stored/format_<number>/<commit>
//! mkdir -p $folder
//! WRITE_TABLES=$PWD/$folder/items.json cargo test --test stored <the name of that test>
//! tests/stored/run.sh --write $folder
//! ```

#![allow(unreachable_pub, reason = "a test binary has no public interface")]

mod format_1;
mod format_2;
mod format_3;
mod format_4;
mod parked_changes;

use std::collections::{BTreeMap, HashMap};
use std::io::Write as _;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{Moment, Record, Status};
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

/// Makes the change of `resolve --call-again` in every record. Formats 1 to 3 do not store when a step began, so
/// their steps without a result call only after this change. `command.py` runs the command itself on these tables.
async fn allow_calls_again(lab: &Sandbox) -> Result<(), TestError> {
    allow_calls_again_in(lab, |_| true).await
}

/// Makes the change of `resolve --call-again` in the records whose ids are chosen.
async fn allow_calls_again_in(lab: &Sandbox, is_chosen: fn(&str) -> bool) -> Result<(), TestError> {
    for mut item in lab.records().await? {
        let is_chosen = item["id"].as_s().is_ok_and(|id| is_chosen(id));
        let Some(steps) = item.get_mut("steps").filter(|_| is_chosen) else {
            continue;
        };
        let mut record = Record::new(Status::InProgress);
        record.steps = serde_dynamo::from_attribute_value(steps.clone())?;
        record.allow_calls_again(Moment::at(lab.now()));
        *steps = serde_dynamo::to_attribute_value(&record.steps)?;
        let put = lab.client().put_item().table_name("idempotency");
        put.set_item(Some(item)).send().await?;
    }
    Ok(())
}

/// Writes these tables into the file that `WRITE_TABLES` names, if that variable is set.
async fn write_if_asked(lab: &Sandbox, names: &[&str]) -> Result<(), TestError> {
    let Some(file) = std::env::var_os("WRITE_TABLES") else {
        return Ok(());
    };
    let mut tables = Tables::new();
    for &table in names {
        let scan = lab.client().scan().table_name(table).into_paginator();
        let items: Vec<_> = scan.items().send().collect::<Result<_, _>>().await?;
        let items = items.into_iter().map(Into::into).collect();
        tables.insert(table.to_owned(), items);
    }
    // A table that exists already is never replaced.
    let mut file = std::fs::File::create_new(file)?;
    Ok(writeln!(
        file,
        "{}",
        serde_json::to_string_pretty(&tables)?
    )?)
}
