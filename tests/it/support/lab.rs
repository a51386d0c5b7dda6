//! One test's own tables, wire, clock and reports.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_lambda_events::sqs::SqsBatchResponse;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Clock as _, Done, DynamoDbStore, Error, HandlerError, Idempotency, IdempotencyBuilder,
    SqsBatch, SqsService, Transaction,
};
use lambda_idempotency_testing::{Reported, Reports};

use super::tables::OwnTables;
use super::{ManualClock, Mode, Payment, Wire, context, logs, mode, pay, server};

pub type Item = HashMap<String, AttributeValue>;

/// The key of [`Lab::run`].
pub const KEY: &str = "k";

/// The id of the record under that key: calls have their own namespace.
pub const CALL: &str = "%run#k";

/// Returns the id of a call's record.
pub fn called(key: &str) -> String {
    format!("%run#{key}")
}

/// The result of [`Lab::run`].
pub type Paid = Result<Done<String>, Error>;

pub const CONSUMER: &str = "tests";

#[derive(Clone, Debug)]
pub struct Tables {
    pub records: String,
    pub payments: String,
    pub accounts: String,
    /// Set if each payment adds to its own item of its account, so that payments into one account
    /// can share a transaction.
    pub spreads_accounts: bool,
}

pub struct Lab {
    pub mode: Mode,
    pub tables: Tables,
    pub wire: Wire,
    pub clock: ManualClock,
    /// A client that bypasses the wire, to look at the store.
    pub direct: Client,
    /// A client over the wire.
    pub client: Client,
    own_tables: OwnTables,
    reports: Reports,
}

impl Lab {
    /// Creates a lab in the mode of this run.
    pub async fn new() -> Self {
        Self::in_mode(mode::of_this_run()).await
    }

    pub async fn with_clock(clock: ManualClock) -> Self {
        Self::with(mode::of_this_run(), clock).await
    }

    /// Creates a lab that claims first, for tests of that mode alone.
    pub async fn claiming_first() -> Self {
        Self::in_mode(Mode::ClaimFirst).await
    }

    pub async fn claiming_first_with_clock(clock: ManualClock) -> Self {
        Self::with(Mode::ClaimFirst, clock).await
    }

    /// Creates a lab that groups claims and commits, for tests of that mode alone.
    pub async fn claiming_in_groups() -> Self {
        Self::in_mode(Mode::ClaimFirstGrouped).await
    }

    /// Creates a lab that claims at the commit, for tests of that mode alone.
    pub async fn claiming_at_commit() -> Self {
        Self::in_mode(Mode::AtCommit).await
    }

    async fn in_mode(mode: Mode) -> Self {
        Self::with(mode, ManualClock::new()).await
    }

    pub async fn with(mode: Mode, clock: ManualClock) -> Self {
        logs::install();
        let dynamodb = server::of_this_test();
        let wire = Wire::new(dynamodb.http(), clock.clone());
        let client = dynamodb.client(wire.clone()).await;
        let direct = dynamodb.client(dynamodb.http()).await;
        let own_tables = OwnTables::default();
        let tables = Tables {
            records: own_tables.create(&direct, "records", &["id"]).await,
            payments: own_tables.create(&direct, "payments", &["id"]).await,
            accounts: own_tables.create(&direct, "accounts", &["id"]).await,
            spreads_accounts: mode.groups(),
        };
        Self {
            mode,
            tables,
            wire,
            clock,
            direct,
            client,
            own_tables,
            reports: Reports::default(),
        }
    }

    /// Creates another table of this test, with these attributes as its key.
    pub async fn create_table(&self, what: &str, key: &[&str]) -> String {
        self.own_tables.create(&self.direct, what, key).await
    }

    /// Returns the store over the wire, with one SDK attempt per request, so that each fault is
    /// seen. The SDK measures real time, and gets enough of it that a loaded machine causes no
    /// faults.
    pub fn store(&self) -> DynamoDbStore {
        DynamoDbStore::new(self.client.clone(), &self.tables.records)
            .attempt_timeout(Duration::from_mins(1))
    }

    pub fn builder(&self) -> IdempotencyBuilder {
        self.builder_on(self.store())
    }

    pub fn builder_on(
        &self,
        store: impl lambda_idempotency::internal::Store,
    ) -> IdempotencyBuilder {
        let mut builder = Idempotency::builder(store);
        if self.mode.groups() {
            // Without it each payment would commit alone.
            builder = builder.key_attributes(&self.tables.payments, ["id"]);
        }
        builder
            .consumer(CONSUMER)
            .claim(self.mode.claim())
            .clock(self.clock.clone())
            .observer(self.reports.clone())
    }

    pub fn idempotency(&self) -> Idempotency {
        self.builder().build().unwrap()
    }

    /// Returns a builder with the explicit retention that a Powertools key needs.
    #[cfg(feature = "powertools")]
    pub fn builder_for_powertools(&self) -> IdempotencyBuilder {
        self.builder()
            .retention(lambda_idempotency::Retention::days(60))
    }

    #[cfg(feature = "powertools")]
    pub fn for_powertools(&self) -> Idempotency {
        self.builder_for_powertools().build().unwrap()
    }

    /// Calls under the key `k`, pays 10 into the account `a` and returns "paid".
    pub async fn pay(&self, idempotency: &Idempotency) -> Paid {
        self.pay_for(idempotency, &()).await
    }

    /// Pays like [`pay`](Self::pay), for this payload.
    pub async fn pay_for(
        &self,
        idempotency: &Idempotency,
        payload: &(impl serde::Serialize + Sync),
    ) -> Paid {
        self.run(idempotency, payload, async || {
            Ok(pay(&self.tables, &self.payment()).returning("paid".to_owned()))
        })
        .await
    }

    /// Calls under the key `k` with this work, in an invocation of 30 s.
    pub async fn run<Fut>(
        &self,
        idempotency: &Idempotency,
        payload: &(impl serde::Serialize + Sync),
        work: impl FnOnce() -> Fut + Send,
    ) -> Paid
    where
        Fut: Future<Output = Result<Transaction<String>, HandlerError>> + Send,
    {
        let deadline = self.clock.now() + Duration::from_secs(30);
        idempotency.run(KEY, payload, deadline, |_| work()).await
    }

    /// Calls under this key with this work, in an invocation of 30 s.
    pub async fn run_under<Fut>(
        &self,
        idempotency: &Idempotency,
        key: &str,
        work: impl FnOnce() -> Fut + Send,
    ) -> Paid
    where
        Fut: Future<Output = Result<Transaction<String>, HandlerError>> + Send,
    {
        let deadline = self.clock.now() + Duration::from_secs(30);
        idempotency.run(key, &(), deadline, |_| work()).await
    }

    /// Returns the payment `p` of 10 into the account `a`.
    pub fn payment(&self) -> Payment {
        Payment {
            id: "p".into(),
            account: "a".into(),
            amount: 10,
        }
    }

    /// Processes a batch in an invocation of 30 s.
    pub async fn process<B: Send + 'static>(
        &self,
        service: &SqsService<B>,
        batch: SqsBatch,
    ) -> Result<SqsBatchResponse, Error> {
        let deadline = self.clock.now() + Duration::from_secs(30);
        self.process_until(deadline, service, batch).await
    }

    /// Processes a batch in an invocation that ends at this time.
    pub async fn process_until<B: Send + 'static>(
        &self,
        deadline: SystemTime,
        service: &SqsService<B>,
        batch: impl Into<SqsBatch>,
    ) -> Result<SqsBatchResponse, Error> {
        let service = self.mode.apply(service.clone());
        service.process(batch, &context(deadline)).await
    }

    /// Processes a batch, and returns the reported ids.
    pub async fn failures<B: Send + 'static>(
        &self,
        service: &SqsService<B>,
        batch: SqsBatch,
    ) -> Vec<String> {
        let response = self.process(service, batch).await.unwrap();
        let failures = response.batch_item_failures.into_iter();
        failures.map(|failure| failure.item_identifier).collect()
    }

    /// Takes the reports since the last call.
    pub fn take_reports(&self) -> Vec<Reported> {
        self.reports.take()
    }

    /// Takes the only report since the last call.
    pub fn take_report(&self) -> Reported {
        let mut reports = self.take_reports();
        assert_eq!(reports.len(), 1, "{reports:?}");
        reports.remove(0)
    }

    pub async fn record(&self, key: &str) -> Option<Item> {
        self.item(&self.tables.records, &format!("{CONSUMER}#{key}"))
            .await
    }

    pub async fn put_record(&self, key: &str, attributes: &[(&str, AttributeValue)]) {
        let id = AttributeValue::S(format!("{CONSUMER}#{key}"));
        let mut put = self
            .direct
            .put_item()
            .table_name(&self.tables.records)
            .item("id", id);
        for (name, value) in attributes {
            put = put.item(*name, value.clone());
        }
        put.send().await.unwrap();
    }

    pub async fn delete_record(&self, key: &str) {
        self.direct
            .delete_item()
            .table_name(&self.tables.records)
            .key("id", AttributeValue::S(format!("{CONSUMER}#{key}")))
            .send()
            .await
            .unwrap();
    }

    pub async fn item(&self, table: &str, id: &str) -> Option<Item> {
        let answer = self
            .direct
            .get_item()
            .table_name(table)
            .key("id", AttributeValue::S(id.to_owned()))
            .consistent_read(true)
            .send()
            .await
            .unwrap();
        answer.item
    }

    /// Returns the account's balance, or 0 if it does not exist.
    pub async fn balance(&self, account: &str) -> u64 {
        let items = self.items(&self.tables.accounts).await;
        let of_account = items.iter().filter(|item| {
            let id = item["id"].as_s().unwrap();
            id.split('/').next() == Some(account)
        });
        of_account
            .map(|item| item["balance"].as_n().unwrap().parse::<u64>().unwrap())
            .sum()
    }

    /// Counts the items of a table.
    pub async fn count(&self, table: &str) -> usize {
        self.items(table).await.len()
    }

    /// Returns all items of a table.
    pub async fn items(&self, table: &str) -> Vec<Item> {
        let pages = self
            .direct
            .scan()
            .table_name(table)
            .consistent_read(true)
            .into_paginator()
            .items()
            .send();
        pages.collect::<Result<_, _>>().await.unwrap()
    }
}
