//! Reads all records of one consumer.

use std::collections::BTreeMap;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::record_id::check_consumer;
use lambda_idempotency::internal::{Record, RecordView, Status, read_record};

use super::ID;
use crate::failure::{Failure, cannot};
use crate::output::{Progress, tell};
use crate::record_id::RecordId;

/// The records of a consumer, in the order of their ids.
pub(crate) struct Scan(BTreeMap<RecordId, Record>);

impl Scan {
    /// Scans the table with consistent reads. Fails if the consumer has no record, because a
    /// misspelled name would otherwise look as if all were well.
    pub(crate) async fn read(
        client: &Client,
        table: &str,
        consumer: &str,
    ) -> Result<Self, Failure> {
        check_consumer(consumer).map_err(|error| Failure::new(error.to_string()))?;
        let mut pages = client
            .scan()
            .table_name(table)
            .consistent_read(true)
            .filter_expression("begins_with(#id, :prefix)")
            .expression_attribute_names("#id", ID)
            .expression_attribute_values(":prefix", AttributeValue::S(format!("{consumer}#")))
            .into_paginator()
            .send();
        let progress = Progress::new("records read", None);
        let mut records = BTreeMap::new();
        let mut foreign = 0_usize;
        while let Some(page) = pages.next().await {
            let action = format!("read {table} to its end, after {} records", records.len());
            for item in page.map_err(cannot(action))?.items() {
                match (item.get(ID), read_record(item)) {
                    (Some(AttributeValue::S(id)), RecordView::Record(record)) => {
                        records.insert(RecordId::parse(id), record);
                    }
                    _ => foreign += 1,
                }
            }
            progress.show(records.len());
        }
        drop(progress);
        if foreign > 0 {
            tell(&format!(
                "{foreign} items of {table} are not records of this crate"
            ));
        }
        if records.is_empty() {
            return Err(Failure::new(format!(
                "{table} has no record of the consumer {consumer}: check --table and --consumer"
            )));
        }
        Ok(Self(records))
    }

    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = (&RecordId, &Record)> {
        self.0.iter()
    }

    pub(crate) fn get(&self, id: &RecordId) -> Option<&Record> {
        self.0.get(id)
    }

    /// Returns the record of the `run` that reprocesses this parked record, if there is one.
    pub(crate) fn reprocessing(&self, id: &RecordId) -> Option<&Record> {
        self.get(&id.reprocessing()?)
    }

    /// Returns whether a record is not completed, or is parked and not reprocessed.
    pub(crate) fn is_unfinished(&self, id: &RecordId, record: &Record) -> bool {
        let is_completed = |record: &Record| record.status == Status::Completed;
        if record.is_parked() {
            !self.reprocessing(id).is_some_and(is_completed)
        } else {
            !is_completed(record)
        }
    }
}
