//! Creates the outbox table of a sandbox on demand.
//!
//! `Sandbox::outbox` is not async, so it only marks the table as needed. An HTTP layer then creates
//! the table before it passes on the next request.

use std::sync::{Arc, OnceLock, Weak};

use aws_sdk_dynamodb::config::{HttpClient, RuntimeComponents, SharedHttpClient};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use aws_smithy_runtime_api::client::result::ConnectorError;
use tokio::sync::OnceCell;

use super::builder::Table;
use super::{Inner, Sandbox};
use crate::TestError;
use crate::tables::{OUTBOX, create_table};

#[derive(Debug, Default)]
pub(super) struct OutboxTable {
    /// The sandbox that needs the table. It is unset until `Sandbox::outbox` is called.
    needed_by: OnceLock<Weak<Inner>>,
    created: OnceCell<()>,
}

impl OutboxTable {
    /// Returns the state of a table that is not needed yet, and wraps `inner` in an HTTP client
    /// that creates the table once it is needed.
    pub(super) fn behind(inner: SharedHttpClient) -> (Arc<Self>, SharedHttpClient) {
        let table = Arc::default();
        (
            Arc::clone(&table),
            SharedHttpClient::new(Creating { inner, table }),
        )
    }
}

impl Sandbox {
    pub(super) fn need_outbox(&self) {
        self.0
            .outbox
            .needed_by
            .get_or_init(|| Arc::downgrade(&self.0));
    }

    /// Marks the outbox table as needed and as created, in a sandbox that got the table from a
    /// snapshot.
    pub(super) fn inherit_outbox(&self) {
        self.need_outbox();
        let _ = self.0.outbox.created.set(());
    }

    pub(crate) fn outbox_table(&self) -> Option<Table> {
        self.0.outbox.needed_by.get().map(|_| Table {
            name: OUTBOX.to_owned(),
            key: vec!["id".to_owned()],
        })
    }

    /// Creates the table if it is needed, without the rows of an earlier test. On AWS, it fails if
    /// the table has rows.
    pub(super) async fn prepare_outbox(&self) -> Result<(), TestError> {
        let Some(table) = self.outbox_table() else {
            return Ok(());
        };
        let create = || {
            Box::pin(async {
                create_table(&self.0.direct, OUTBOX, &["id"]).await?;
                self.empty(&table).await
            })
        };
        self.0.outbox.created.get_or_try_init(create).await.copied()
    }
}

/// Wraps an HTTP client, or one of its connectors.
#[derive(Debug)]
struct Creating<T> {
    inner: T,
    table: Arc<OutboxTable>,
}

impl HttpClient for Creating<SharedHttpClient> {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        components: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(Creating {
            inner: self.inner.http_connector(settings, components),
            table: Arc::clone(&self.table),
        })
    }
}

impl HttpConnector for Creating<SharedHttpConnector> {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let Some(sandbox) = self.table.needed_by.get().and_then(Weak::upgrade) else {
            return self.inner.call(request);
        };
        if self.table.created.initialized() {
            return self.inner.call(request);
        }
        let inner = self.inner.clone();
        HttpConnectorFuture::new(async move {
            let created = Sandbox(sandbox).prepare_outbox().await;
            created.map_err(ConnectorError::user)?;
            inner.call(request).await
        })
    }
}

#[cfg(all(test, feature = "embedded"))]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{DynamoDb, ManualClock};

    #[tokio::test]
    async fn on_aws_an_outbox_table_with_rows_is_rejected_and_kept() -> Result<(), TestError> {
        let deployed = Sandbox::builder().start_embedded().await?;
        drop(deployed.outbox());
        deployed.seed(OUTBOX, [json!({ "id": "unsent" })]).await?;

        for (is_emulator, rows) in [(false, 1), (true, 0)] {
            let dynamodb = DynamoDb::at(deployed.endpoint())?;
            let mut sandbox = Sandbox::builder().open(dynamodb, ManualClock::new()).await;
            // The clients already exist, so they keep the emulator's address and credentials.
            let inner = Arc::get_mut(&mut sandbox.0).ok_or("the sandbox is shared")?;
            inner.dynamodb.is_emulator = is_emulator;

            drop(sandbox.outbox());
            let read = sandbox.items::<Value>(OUTBOX).await;
            let is_rejected = read.is_err_and(|error| error.to_string().contains("has items"));
            assert_eq!(is_rejected, !is_emulator);
            assert_eq!(sandbox.relay().await.is_ok(), is_emulator);
            assert_eq!(deployed.items::<Value>(OUTBOX).await?.len(), rows);
        }
        Ok(())
    }
}
