//! Reads all records of one consumer, and the notes that redrives have left of records.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::record_id::check_consumer;
use lambda_idempotency::internal::{Record, RecordView, Status, read_record};

use super::{EndNote, ID, NOTE, end_note, is_user_item, looks_foreign};
use crate::failure::{Failure, cannot};
use crate::output::{Progress, tell};
use crate::record_id::RecordId;

/// The records of a consumer, in the order of their ids.
#[derive(Default)]
pub(crate) struct Scan {
    consumer: String,
    records: BTreeMap<RecordId, Record>,
    /// The ids in `records` whose items seem to be the user's own.
    foreign: BTreeSet<RecordId>,
    /// The items with an id of the consumer that can't be read as records.
    unreadable: BTreeMap<RecordId, RecordView>,
    /// The notes by their own ids. Those are hashes, so the notes of other consumers are here, too.
    end_notes: HashMap<String, EndNote>,
}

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
            .filter_expression("begins_with(#id, :prefix) OR begins_with(#id, :note)")
            .expression_attribute_names("#id", ID)
            .expression_attribute_values(":prefix", AttributeValue::S(format!("{consumer}#")))
            .expression_attribute_values(":note", AttributeValue::S(NOTE.to_owned()))
            .into_paginator()
            .send();
        let progress = Progress::new("records read", None);
        let mut scan = Self {
            consumer: consumer.to_owned(),
            ..Self::default()
        };
        while let Some(page) = pages.next().await {
            let action = format!(
                "read {table} to its end, after {} records",
                scan.records.len()
            );
            for item in page.map_err(cannot(action))?.items() {
                scan.add(item);
            }
            progress.show(scan.records.len());
        }
        drop(progress);
        if !scan.unreadable.is_empty() {
            tell(&format!(
                "{} items of {table} are not records of this crate",
                scan.unreadable.len()
            ));
        }
        if scan.records.is_empty() {
            return Err(Failure::new(format!(
                "{table} has no record of the consumer {consumer}: check --table and --consumer"
            )));
        }
        Ok(scan)
    }

    fn add(&mut self, item: &HashMap<String, AttributeValue>) {
        // The filter matches only items whose id is a string.
        let Some(AttributeValue::S(id)) = item.get(ID) else {
            return;
        };
        if id.starts_with(NOTE) {
            if let Some(note) = EndNote::from_item(item) {
                self.end_notes.insert(id.clone(), note);
            }
            return;
        }
        let id = RecordId::parse(id);
        match read_record(item) {
            RecordView::Record(record) => {
                if looks_foreign(&id, &record).unwrap_or_else(|| is_user_item(item)) {
                    self.foreign.insert(id.clone());
                }
                self.records.insert(id, record);
            }
            view => {
                self.unreadable.insert(id, view);
            }
        }
    }

    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = (&RecordId, &Record)> {
        self.records.iter()
    }

    pub(crate) fn get(&self, id: &RecordId) -> Option<&Record> {
        self.records.get(id)
    }

    /// Returns whether the scan would have found an item with this id.
    pub(super) fn covers(&self, id: &RecordId) -> bool {
        id.consumer() == Some(self.consumer.as_str())
    }

    /// Returns what the table has under an id that the scan [covers](Self::covers).
    pub(super) fn view(&self, id: &RecordId) -> RecordView {
        match self.get(id) {
            Some(record) => RecordView::Record(record.clone()),
            None => self
                .unreadable
                .get(id)
                .cloned()
                .unwrap_or(RecordView::Nothing),
        }
    }

    /// Returns whether an item that was read as a record seems to be something else.
    pub(super) fn is_foreign(&self, id: &RecordId) -> bool {
        self.foreign.contains(id)
    }

    /// Returns the note that a redrive has left of the record with this id.
    pub(super) fn end_note(&self, id: &RecordId) -> Option<&EndNote> {
        self.end_notes.get(&end_note::id(id))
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
