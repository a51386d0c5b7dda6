//! Starting a sandbox: its store, its wire and its tables.

use std::any::{Any, TypeId};
use std::sync::{Arc, Mutex};

use super::builder::{SandboxBuilder, Table};
use super::data::no_table;
use super::{Inner, Sandbox};
use crate::failure::Failure;
use crate::tables::create_with;
use crate::wire::Wire;
use crate::{Calls, DynamoDb, ManualClock, Reports, TestError, open_files};

impl SandboxBuilder {
    /// Starts the sandbox and creates its tables.
    ///
    /// DynamoDB runs inside this process, unless `LAMBDA_IDEMPOTENCY_TEST_ENDPOINT` holds the
    /// address of another one. If that address belongs to an emulator, the sandbox deletes all
    /// items from its tables there, so run one test at a time.
    ///
    /// # Errors
    ///
    /// If DynamoDB cannot be started or reached, or if it rejects a table. On AWS, it is also an
    /// error if one of the tables has items.
    pub async fn start(self) -> Result<Sandbox, TestError> {
        self.start_empty(DynamoDb::start()?).await
    }

    /// Starts the sandbox on a DynamoDB inside this process, regardless of the environment
    /// variables.
    ///
    /// # Errors
    ///
    /// If the DynamoDB can't be started, or rejects a table.
    ///
    /// # Differences from DynamoDB
    ///
    /// The sandbox rejects invalid items and expressions as DynamoDB does, even if you send them
    /// with `sandbox.client()`. Examples are a list in `ADD`, an update of a key attribute, and an
    /// empty index key. A client that you create yourself for `sandbox.endpoint()` bypasses the
    /// test kit's checks, so only the emulator itself checks that client's requests.
    ///
    /// | Topic | Difference from DynamoDB |
    /// | --- | --- |
    /// | Errors | Error messages can differ. |
    /// | Sizes | It may accept an attribute name over 64 KB, or expression values over 2 MB. It may accept an index key that is too long if the value comes from PartiQL, `if_not_exists` or another attribute. |
    /// | Missing items | An `UpdateItem` with only `REMOVE` or `DELETE` creates its item. DynamoDB creates none. |
    /// | Number sets | It compares the numbers in a set as strings. |
    /// | PartiQL | There is no `EXISTS`. `SET a = b` stores the string `"b"`. |
    /// | Reads | Every read is consistent, even that of an index, and no page of results ends early. |
    /// | Keys and indexes | Only the indexes that you add exist, and they hold all attributes. A key has at most two attributes, which are strings or numbers. |
    /// | Load | Partitions have no size or throughput limits. Conflicts and throttling occur only as injected faults. |
    /// | Pauses | When the crate pauses after a conflict or throttling, the sandbox advances its clock instead of waiting. Another handler that is waiting for anything but DynamoDB at that moment can therefore time out. |
    /// | Expiry | Expired items are never deleted. Client request tokens expire by real time, not by the sandbox's clock. |
    /// | Missing features | There are no IAM policies and no DynamoDB streams. |
    pub async fn start_embedded(self) -> Result<Sandbox, TestError> {
        self.start_on(DynamoDb::embedded()?).await
    }

    async fn start_empty(self, dynamodb: DynamoDb) -> Result<Sandbox, TestError> {
        let sandbox = self.start_on(dynamodb).await?;
        if !sandbox.dynamodb().is_embedded() {
            for table in sandbox.tables() {
                sandbox.empty(&table).await?;
            }
        }
        Ok(sandbox)
    }

    async fn start_on(self, dynamodb: DynamoDb) -> Result<Sandbox, TestError> {
        open_files::raise();
        let clock = if self.has_real_time {
            ManualClock::new().at_real_time()
        } else {
            ManualClock::new()
        };
        let sandbox = self.clone().open(dynamodb, clock).await;
        let records = Table {
            name: self.records.clone(),
            key: vec!["id".to_owned()],
        };
        let tables = || self.tables.iter().chain([&records]);
        if let Some(name) = self
            .schemas
            .keys()
            .find(|name| tables().all(|table| table.name != **name))
        {
            return Err(no_table(name));
        }
        for table in tables() {
            let schema = self.schemas.get(&table.name).cloned().unwrap_or_default();
            let key: Vec<&str> = table.key.iter().map(String::as_str).collect();
            let found = create_with(&sandbox.0.direct, &table.name, &key, &schema)
                .await
                .map_err(|error| {
                    let store = format!("the DynamoDB at {}", sandbox.endpoint());
                    Failure::because(store, error.as_ref())
                })?;
            // The test may have added the idempotency table itself, with another key. So only the
            // tables that it added are checked.
            if found != key && self.tables.contains(table) {
                return Err(Failure::text(format!(
                    "the table {:?} has the key {found:?}, not {key:?}: add it once, with one or two attributes, or \
                     delete the old table",
                    table.name
                )));
            }
        }
        Ok(sandbox)
    }

    /// Creates the sandbox, but not its tables.
    pub(super) async fn open(self, dynamodb: DynamoDb, clock: ManualClock) -> Sandbox {
        let http = dynamodb.strict_http(&self.schemas);
        #[cfg(feature = "outbox")]
        let (outbox, http) = super::outbox_table::OutboxTable::behind(http);
        let wire = Wire::new(http, clock.clone());
        wire.records_in(&self.records);
        for table in &self.tables {
            wire.key_attributes(&table.name, &table.key);
        }
        let direct = dynamodb.client(dynamodb.strict_http(&self.schemas)).await;
        let client = dynamodb.quick_client(wire.clone()).await;
        let calls: Arc<dyn Any + Send + Sync> = Arc::new(Calls::on(wire.clone()));
        Sandbox(Arc::new(Inner {
            settings: self,
            dynamodb,
            wire,
            client,
            direct,
            reports: Reports::default(),
            #[cfg(feature = "sqs-visibility")]
            sqs: crate::sqs_api::SqsApi::new(clock.clone()),
            #[cfg(feature = "outbox")]
            outbox,
            clock,
            receives: Mutex::default(),
            timestamps: Mutex::default(),
            accesses: 0.into(),
            may_have_rounded: false.into(),
            shows_step_names: false.into(),
            fakes: Mutex::new([(TypeId::of::<Calls>(), calls)].into()),
        }))
    }
}

#[cfg(all(test, feature = "embedded"))]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[tokio::test]
    async fn a_table_that_exists_with_another_schema_is_rejected() -> Result<(), TestError> {
        let emulator = DynamoDb::embedded()?;
        let builder = || Sandbox::builder().table("stock", ["sku"]);
        builder()
            .index("stock", "by-place", ["room"])
            .start_on(emulator.clone())
            .await?;
        for (other, lacking) in [
            (
                builder().index("stock", "by-shelf", ["room"]),
                "without the index",
            ),
            (
                builder().index("stock", "by-place", ["shelf"]),
                "without the index",
            ),
            (builder().number_key("stock", "sku"), "without a number"),
        ] {
            let started = other.start_on(emulator.clone()).await;
            assert!(started.is_err_and(|error| error.to_string().contains(lacking)));
        }
        Ok(())
    }

    #[tokio::test]
    async fn an_emulator_of_its_own_is_empty_for_each_test() -> Result<(), TestError> {
        let emulator = DynamoDb::embedded()?;
        for _ in 0..2 {
            let at_its_address = DynamoDb::at(emulator.endpoint())?;
            let builder = Sandbox::builder().table("stock", ["sku"]);
            let sandbox = builder.start_empty(at_its_address).await?;
            assert!(sandbox.items::<Value>("stock").await?.is_empty());
            sandbox.seed("stock", [json!({ "sku": "s-1" })]).await?;
        }
        Ok(())
    }
}
