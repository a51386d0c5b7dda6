//! Looks up records and their notes in a scan, and sends a request only for what it does not cover.

use aws_sdk_dynamodb::Client;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::internal::Record;

use super::{EndNote, Scan, into_record, is_foreign, read};
use crate::clients::store;
use crate::failure::Failure;
use crate::record_id::RecordId;

/// A source of records.
pub(super) trait ReadRecord {
    /// Returns the record with this id, if there is one.
    async fn read_record(&self, id: &RecordId) -> Result<Option<Record>, Failure>;
}

impl ReadRecord for DynamoDbStore {
    async fn read_record(&self, id: &RecordId) -> Result<Option<Record>, Failure> {
        read(self, id).await
    }
}

/// A table, of which one consumer's records may have been scanned.
pub(super) struct Lookup<'a> {
    client: &'a Client,
    table: &'a str,
    store: DynamoDbStore,
    scan: Option<&'a Scan>,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(client: &'a Client, table: &'a str, scan: Option<&'a Scan>) -> Self {
        Self {
            client,
            table,
            store: store(client.clone(), table),
            scan,
        }
    }

    /// Returns whether an item that was read as a record seems to be something else.
    pub(super) async fn is_foreign(&self, id: &RecordId, record: &Record) -> Result<bool, Failure> {
        match self.scan_with(id) {
            Some(scan) => Ok(scan.is_foreign(id)),
            None => is_foreign(self.client, self.table, id, record).await,
        }
    }

    /// Returns the note that a redrive has left of the record with this id.
    pub(super) async fn end_note(&self, id: &RecordId) -> Result<Option<EndNote>, Failure> {
        match self.scan_with(id) {
            Some(scan) => Ok(scan.end_note(id).cloned()),
            None => EndNote::read(self.client, self.table, id).await,
        }
    }

    fn scan_with(&self, id: &RecordId) -> Option<&'a Scan> {
        self.scan.filter(|scan| scan.covers(id))
    }
}

impl ReadRecord for Lookup<'_> {
    async fn read_record(&self, id: &RecordId) -> Result<Option<Record>, Failure> {
        match self.scan_with(id) {
            Some(scan) => into_record(id, scan.view(id)),
            None => read(&self.store, id).await,
        }
    }
}
