//! Different messages that meet on one item.
//!
//! The wire cancels a transaction that meets a running one, as DynamoDB does. The builder is plain:
//! it knows the key attributes of no table.

mod alternatives;
mod counters;
mod locks;
mod marks;
mod reports;
mod reruns;
mod runs;
mod siblings;
#[cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "kafka",
    feature = "kinesis"
))]
mod sources;
mod waits;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Handler, HandlerError, Message, Snapshot, SqsBatch, Transaction};
use serde::{Deserialize, Serialize};

use crate::support::{Lab, ManualClock, Record, Reported, batch, number, text};

/// The id of the item on which the messages meet.
const TEAM: &str = "t-1";

async fn lab() -> Lab {
    lab_with(ManualClock::new()).await
}

async fn lab_with(clock: ManualClock) -> Lab {
    let lab = Lab::with_clock(clock).await;
    lab.wire.show_conflicts();
    lab
}

/// Returns a batch with a message for each number, which is also its body.
fn numbers(numbers: impl IntoIterator<Item = u32>) -> SqsBatch {
    let record = |number| Record::new(&format!("m-{number}"), number);
    batch(numbers.into_iter().map(record))
}

fn requests(reports: &[Reported]) -> u32 {
    reports.iter().map(|report| report.requests).sum()
}

#[derive(Default, Deserialize, Serialize)]
struct Team {
    members: Vec<u32>,
    version: u64,
}

/// Reads and writes the team. As a handler, it adds the message's number to the members.
#[derive(Clone)]
struct Teams {
    client: Client,
    table: String,
    reads: Arc<AtomicUsize>,
}

impl Teams {
    fn of(lab: &Lab) -> Self {
        Self {
            client: lab.client.clone(),
            table: lab.tables.accounts.clone(),
            reads: Arc::default(),
        }
    }

    async fn read(&self) -> (Team, Snapshot<Team>) {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let get = self.client.get_item().table_name(&self.table);
        let read = Box::pin(Snapshot::read(get.key("id", text(TEAM))));
        let (team, snapshot) = read.await.unwrap();
        (team.unwrap_or_default(), snapshot)
    }

    fn reads(&self) -> usize {
        self.reads.load(Ordering::Relaxed)
    }

    async fn members(&self) -> Vec<u32> {
        let mut members = self.read().await.0.members;
        members.sort_unstable();
        members
    }

    async fn join(&self, member: u32) -> Transaction {
        let (mut team, snapshot) = self.read().await;
        team.members.push(member);
        team.version += 1;
        Transaction::new().write(snapshot.save(&team))
    }

    /// Returns the transaction of `join`, after another writer has changed the team behind its back.
    async fn join_and_lose(&self, member: u32) -> Transaction {
        let outdated = self.join(member).await;
        let raise = self.client.update_item().table_name(&self.table);
        let raise = raise
            .key("id", text(TEAM))
            .update_expression("SET members = if_not_exists(members, :none) ADD version :one")
            .expression_attribute_values(":none", AttributeValue::L(Vec::new()))
            .expression_attribute_values(":one", number(1));
        Box::pin(raise.send()).await.unwrap();
        outdated
    }

    /// Like `join`, but the first call loses its race.
    async fn join_at_second_run(&self, member: u32) -> Transaction {
        match self.reads() {
            0 => self.join_and_lose(member).await,
            _ => self.join(member).await,
        }
    }
}

impl<S: Send> Handler<u32, S> for Teams {
    type Output = Transaction;

    async fn handle(&self, message: Message<u32, S>) -> Result<Transaction, HandlerError> {
        Ok(self.join(message.body).await)
    }
}

/// Returns a handler that gets the teams next to its message.
fn handler<S, Fut>(
    teams: &Teams,
    handle: impl Fn(Teams, Message<u32, S>) -> Fut + Send + Sync + 'static,
) -> impl Fn(Message<u32, S>) -> Fut + Send + Sync + 'static {
    let teams = teams.clone();
    move |message| handle(teams.clone(), message)
}
