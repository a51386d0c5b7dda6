//! Snapshots, from which each case gets a new sandbox with the same tables and items.
//!
//! With the embedded DynamoDB, each copy gets its own database. With an external one, the shared
//! tables are emptied and filled again. A copy's clock starts at the real time, unless the test
//! depends on the original sandbox's time.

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
    /// Whether copies start at the original sandbox's time instead of the real time. It may be
    /// unset until the first run shows whether the test uses the clock.
    keeps_time: OnceLock<bool>,
}

enum Content {
    /// The requests that fill a new embedded DynamoDB, each as its operation and its body.
    Requests(Vec<(&'static str, Value)>),
    /// The items in an external DynamoDB, whose tables all copies share.
    Items(Vec<(Table, Vec<Item>)>),
}

impl Snapshot {
    pub(crate) async fn capture(sandbox: &Sandbox) -> Result<Self, TestError> {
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

    /// Makes later copies start at the original sandbox's time if the test has read or set the
    /// clock, because it may compare that time with dates in its data. Returns whether this changed
    /// the setting, so that `copy` had the wrong time and its run has to be repeated.
    pub(crate) fn keep_time_if_used(&self, copy: &Sandbox) -> bool {
        let is_used = |sandbox: &Sandbox| sandbox.clock().was_read() || sandbox.clock().was_set();
        (is_used(copy) || is_used(&self.sandbox)) && self.keeps_time.set(true).is_ok()
    }

    /// Makes copies start at the original sandbox's time, unless the test has asked for the real time.
    pub(crate) fn keep_time(&self) {
        self.keeps_time.get_or_init(|| true);
    }

    /// Fixes the start time of all later copies after the first case. Returns whether that case ran
    /// with the wrong time, and has to be repeated.
    pub(crate) fn decide_time(&self, copy: &Sandbox) -> bool {
        let was_wrong = self.keep_time_if_used(copy);
        self.keeps_time.get_or_init(|| false);
        was_wrong
    }

    /// Returns whether copies start so far in the past that their first deadline lies before the
    /// real time.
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
                // Creating the database blocks, so do it on another thread while the other cases
                // continue.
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
