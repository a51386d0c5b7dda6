//! The history of a sandbox's requests, with its tables after each.

use std::sync::{Arc, Weak};

use super::{Inner, Sandbox};
use crate::wire::Tables;

impl Sandbox {
    /// Keeps a [history](crate::wire::Wire::history) from now on: who sent each request, whether it
    /// arrived, its response, and all tables after it. Each request copies the tables, so use it
    /// for a few messages.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message};
    /// # use lambda_idempotency_testing::{Request, Sandbox, TestError, sqs};
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// # let sandbox = Sandbox::builder().start().await?;
    /// # let handler = async |_: Message<u32>| Ok::<_, HandlerError>(());
    /// # let service = sandbox.idempotency().build()?.sqs(handler);
    /// sandbox.keep_history();
    /// sandbox.crash_after(Request::Claim);
    /// assert!(sandbox.deliver(&service, [&sqs::json(&1)]).await.has_crashed());
    ///
    /// let claim = &sandbox.wire().history()[0];
    /// assert_eq!(claim.to_string(), "invocation 1: PutItem (claim, CrashAfter): ok, no answer");
    /// # Ok(()) }
    /// ```
    pub fn keep_history(&self) {
        // Use a weak reference to avoid a cycle, because the sandbox owns the wire.
        let sandbox = Arc::downgrade(&self.0);
        self.wire()
            .keep_history_with(Arc::new(move || Box::pin(read_tables(sandbox.clone()))));
    }
}

async fn read_tables(sandbox: Weak<Inner>) -> Tables {
    let mut tables = Tables::new();
    if let Some(sandbox) = sandbox.upgrade().map(Sandbox) {
        for table in sandbox.tables() {
            if let Ok(items) = sandbox.scan(&table).await {
                tables.insert(table.name, items);
            }
        }
    }
    tables
}
