//! The tables of one test: created before it, and deleted after it if they would outlive it.

use std::sync::Mutex;

use aws_sdk_dynamodb::Client;
use lambda_idempotency_testing::create_table;
use uuid::Uuid;

use super::server;

/// The prefix of all table names, by which the tables of a killed test can be found.
/// tests/second_store/run.sh names it.
const PREFIX: &str = "lambda-idempotency-test-";

/// The tables that end with their test.
#[derive(Default)]
pub struct OwnTables(Mutex<Vec<String>>);

impl OwnTables {
    /// Creates a table that is ready for use, and returns its name. Its key consists of these
    /// attributes, all strings.
    pub async fn create(&self, client: &Client, what: &str, key: &[&str]) -> String {
        let table = Self::unique(what);
        self.add(client, &table, key).await;
        table
    }

    /// Returns a table name that no other test has.
    pub fn unique(what: &str) -> String {
        format!("{PREFIX}{}-{what}", Uuid::new_v4().simple())
    }

    /// Creates a table of this name.
    pub async fn add(&self, client: &Client, table: &str, key: &[&str]) {
        self.0.lock().unwrap().push(table.to_owned());
        create_table(client, table, key).await.unwrap();
    }
}

impl Drop for OwnTables {
    fn drop(&mut self) {
        let tables = std::mem::take(self.0.get_mut().unwrap());
        let dynamodb = server::of_this_test();
        if dynamodb.is_embedded() || tables.is_empty() {
            return;
        }
        // A destructor can't wait in the test's runtime, which may be ending with it.
        let deleting = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                let client = dynamodb.client(dynamodb.http()).await;
                for table in tables {
                    if let Err(error) = client.delete_table().table_name(&table).send().await {
                        eprintln!("the table {table} is left: {error:?}");
                    }
                }
            });
        });
        deleting.join().unwrap();
    }
}
