//! Copies of a sandbox, with its tables and items.

use std::sync::OnceLock;
use std::time::SystemTime;

use serde_json::Value;

use super::Sandbox;
use super::builder::Table;
use super::data::Item;
use crate::{DynamoDb, Mode, TestError};

/// The tables and items that a sandbox had at one time.
pub(crate) struct Snapshot {
    sandbox: Sandbox,
    content: Content,
    #[cfg(feature = "outbox")]
    has_outbox: bool,
    /// Copies start at the sandbox's time instead of the real one. Empty until the first run shows it.
    keeps_time: OnceLock<bool>,
}

enum Content {
    /// The requests that fill a new embedded DynamoDB, by their operation.
    Requests(Vec<(&'static str, Value)>),
    /// The items of another DynamoDB, whose tables all copies share.
    Items(Vec<(Table, Vec<Item>)>),
}

impl Snapshot {
    pub(crate) async fn of(sandbox: &Sandbox) -> Result<Self, TestError> {
        #[cfg(feature = "outbox")]
        sandbox.prepare_outbox().await?;
        let content = if sandbox.dynamodb().is_embedded() {
            let store = sandbox.dynamodb().raw();
            let mut requests = Vec::new();
            for table in sandbox.tables() {
                requests.extend(store.dump(&table.name).await?);
            }
            Content::Requests(requests)
        } else {
            let mut tables = Vec::new();
            for table in sandbox.tables() {
                let items = sandbox.scan(&table).await?;
                tables.push((table, items));
            }
            Content::Items(tables)
        };
        let keeps_time = if sandbox.clock().was_set() {
            true.into()
        } else if sandbox.0.settings.has_real_time {
            false.into()
        } else if sandbox.clock().was_read() || !sandbox.records().await?.is_empty() {
            true.into()
        } else {
            OnceLock::new()
        };
        Ok(Self {
            sandbox: sandbox.clone(),
            content,
            #[cfg(feature = "outbox")]
            has_outbox: sandbox.outbox_table().is_some(),
            keeps_time,
        })
    }

    /// Creates a sandbox with these tables and items, and without fakes.
    pub(crate) async fn restore(&self, mode: Mode) -> Result<Sandbox, TestError> {
        let dynamodb = self.fill().await?;
        let settings = self.sandbox.0.settings.clone().mode(mode);
        let clock = match self.keeps_time.get() {
            Some(true) => self.sandbox.clock().copy(),
            _ => self.sandbox.clock().at_real_time(),
        };
        let sandbox = settings.open(dynamodb, clock).await;
        #[cfg(feature = "outbox")]
        if self.has_outbox {
            sandbox.inherit_outbox();
        }
        Ok(sandbox)
    }

    /// Gives all later copies the sandbox's time if this one has used it, because a test may compare it with dates in
    /// its data. Returns whether this one had the wrong time.
    pub(crate) fn keep_time_if_used(&self, copy: &Sandbox) -> bool {
        let is_used = |sandbox: &Sandbox| sandbox.clock().was_read() || sandbox.clock().was_set();
        (is_used(copy) || is_used(&self.sandbox)) && self.keeps_time.set(true).is_ok()
    }

    /// Decides the time of all copies after the first case. Returns whether that case had the wrong one.
    pub(crate) fn decide_time(&self, copy: &Sandbox) -> bool {
        let was_wrong = self.keep_time_if_used(copy);
        self.keeps_time.get_or_init(|| false);
        was_wrong
    }

    /// Returns whether the first deadline in each copy has really passed.
    pub(crate) fn is_in_the_past(&self) -> bool {
        self.keeps_time.get() == Some(&true)
            && self.sandbox.context().deadline() < SystemTime::now()
    }

    pub(crate) fn original(&self) -> &Sandbox {
        &self.sandbox
    }

    /// Gives the original sandbox its items again, if the copies have used its tables.
    pub(crate) async fn put_back(&self) -> Result<(), TestError> {
        if matches!(self.content, Content::Items(_)) {
            self.fill().await?;
        }
        Ok(())
    }

    async fn fill(&self) -> Result<DynamoDb, TestError> {
        match &self.content {
            Content::Requests(requests) => {
                // Another core creates the database.
                let dynamodb = tokio::task::spawn_blocking(DynamoDb::embedded).await??;
                let store = dynamodb.raw();
                for (operation, body) in requests {
                    store.ask(operation, body).await?;
                }
                Ok(dynamodb)
            }
            Content::Items(tables) => {
                for (table, items) in tables {
                    self.sandbox.clear(table).await?;
                    for item in items {
                        self.sandbox.put(&table.name, item.clone()).await?;
                    }
                }
                Ok(self.sandbox.dynamodb().clone())
            }
        }
    }
}
