//! Sends the messages of rows to their queues, and removes the sent messages from the table.
//!
//! Both the function and the relay use it. They add rows with `Sender::take`, and call
//! `Sender::step` until it returns `false`. Each step starts every request that may start, and then
//! waits for whichever answer comes first. So sending and removing overlap, and a slow queue does
//! not delay the other queues (O5).

use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher as _;
use std::time::{Duration, SystemTime};

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::pending::PendingMessage;
use super::queue::Queue;
use super::request::{self, QueueReply};
use super::sent_rows::SentRows;
use super::table::{Removal, Removed, Table, TableFailure};
use crate::error::Error;
use crate::runtime::clock::epoch_millis;
use crate::sending::regions::Clients;
use crate::transaction::row::{Outgoing, Row};

const MAX_REMOVALS_IN_FLIGHT: usize = 25;

/// The most queues that a log line or an error names.
const MAX_NAMED_QUEUES: usize = 10;

/// Sends outbox messages to their queues, and removes the sent ones from the table. A sender lives
/// for one *run*: a function's sending after its batch, or one invocation of the relay.
pub(super) struct Sender<'a> {
    clients: &'a Clients,
    table: Table<'a>,
    /// The queues by their URLs.
    pub(super) queues: BTreeMap<String, Queue>,
    pub(super) sent_rows: SentRows,
    /// The result of [`Self::hash`] for each message that has failed. If the relay's scan reads
    /// such a message again, the message is skipped, so that it does not take up memory again.
    failed: HashSet<u64>,
    /// The total size of the messages that wait in memory or are in requests. The relay uses it to
    /// limit its memory.
    pub(super) bytes: usize,
    /// The requests in flight, both to queues and to the table.
    requests: FuturesUnordered<BoxFuture<'a, Answer>>,
    /// The number of requests in flight that go to queues.
    sends: usize,
    /// The number of requests to queues that have been started in this run.
    sends_started: usize,
    /// When a removal from the table last succeeded.
    last_removal: Option<SystemTime>,
    /// Whether a removal has timed out while no other removal succeeded. The sender then starts no
    /// more requests, because any message that it sent would stay in the table and be sent again.
    is_table_down: bool,
    pub(super) slowest_removal: Duration,
    /// The error of the first removal that has failed.
    pub(super) failed_removal: Option<Error>,
}

/// The result of a finished request to a queue or to the table.
enum Answer {
    Queue {
        url: String,
        reply: QueueReply,
    },
    Table {
        removal: Removal,
        began: SystemTime,
        result: Result<Removed, TableFailure>,
    },
}

impl<'a> Sender<'a> {
    pub(super) fn new(clients: &'a Clients, table: Table<'a>) -> Self {
        Self {
            clients,
            table,
            queues: BTreeMap::new(),
            sent_rows: SentRows::new(),
            failed: HashSet::new(),
            bytes: 0,
            requests: FuturesUnordered::new(),
            sends: 0,
            sends_started: 0,
            last_removal: None,
            is_table_down: false,
            slowest_removal: Duration::ZERO,
            failed_removal: None,
        }
    }

    pub(super) fn queue(&mut self, url: &str) -> &mut Queue {
        self.queues
            .entry(url.to_owned())
            .or_insert_with(|| Queue::after(self.sends_started))
    }

    pub(super) fn is_down(&self, url: &str) -> bool {
        self.queues.get(url).is_some_and(Queue::is_down)
    }

    /// Hashes a message's row, queue and message group. Once a message has failed, this run skips
    /// all messages with the same hash, so that none overtakes it (O4). A hash collision only
    /// leaves an unrelated message to the next run.
    fn hash(&self, PendingMessage { row, outgoing, .. }: &PendingMessage) -> u64 {
        self.failed
            .hasher()
            .hash_one((row, &outgoing.to, &outgoing.group))
    }

    /// Lines up the messages of a row (one transaction's item in the table) for sending. It skips a
    /// message if `fits` returns `false` for it, if its queue is down, or if the message was
    /// already taken or has failed.
    pub(super) fn take(&mut self, row: Row, mut fits: impl FnMut(&Self, &Outgoing) -> bool) {
        let mut messages = self.sent_rows.open(row);
        messages.retain(|message| !self.failed.contains(&self.hash(message)));
        // O4. `fits` is asked about all messages before any is added. Otherwise a backlog could
        // become full in the middle of the row, and split the messages of one message group.
        messages.retain(|PendingMessage { outgoing, .. }| {
            !self.is_down(&outgoing.to) && fits(self, outgoing)
        });
        for message in messages {
            self.sent_rows.take(&message);
            self.bytes += message.bytes();
            self.queue(&message.outgoing.to).backlog.push(message);
        }
    }

    /// Starts all requests that may start, and handles the next answer. Returns `false` if no
    /// request is in flight and none can start. The future is safe to cancel.
    pub(super) async fn step(&mut self) -> bool {
        if !self.is_table_down {
            // O6. Suppose that rows have messages for two queues, and one queue does not answer.
            // The rows then stay partly sent until the wait for that queue ends. Keep only as many
            // such rows as can still be shrunk in the time that is left after that.
            self.sent_rows
                .keep_half_sent(MAX_REMOVALS_IN_FLIGHT * self.table.limits.last_rounds());
            while self.start_send() {}
            self.start_removals();
            if self.requests.is_empty() || (self.sends == 0 && self.table.limits.is_over()) {
                self.sent_rows.keep_half_sent(0);
                self.start_removals();
            }
        }
        match self.requests.next().await {
            Some(Answer::Queue { url, reply }) => self.on_queue_reply(&url, reply),
            Some(Answer::Table {
                removal,
                began,
                result,
            }) => self.on_removal_result(&removal, began, result),
            None => return false,
        }
        true
    }

    /// Starts one request to SQS. Among the queues that may get a request now, it picks the one
    /// whose last request is the oldest. Returns `false` if no request may start.
    fn start_send(&mut self) -> bool {
        let limits = self.table.limits;
        let now = limits.clock.now();
        let ready = self.queues.iter_mut().filter(|(_, queue)| {
            queue.can_send(self.sends, now, &limits) && self.sent_rows.allows(queue.requests)
        });
        let next = ready.min_by_key(|(_, queue)| queue.last_request);
        let Some((url, queue)) = next else {
            return false;
        };
        if now >= limits.last_start {
            return false;
        }
        self.sends += 1;
        self.sends_started += 1;
        queue.requests += 1;
        queue.last_request = self.sends_started;
        let client = self.clients.for_url(url);
        let url = url.clone();
        let messages = queue.backlog.next_request();
        self.requests.push(Box::pin(async move {
            let reply = request::send(client, &url, messages, limits).await;
            Answer::Queue { url, reply }
        }));
        true
    }

    fn start_removals(&mut self) {
        let table = self.table;
        while self.requests.len() - self.sends < MAX_REMOVALS_IN_FLIGHT
            && let Some(removal) = self.sent_rows.next_removal(self.sends > 0)
        {
            self.requests.push(Box::pin(async move {
                let began = table.limits.clock.now();
                let result = table.remove(&removal).await;
                Answer::Table {
                    removal,
                    began,
                    result,
                }
            }));
        }
    }

    fn on_queue_reply(&mut self, url: &str, reply: QueueReply) {
        self.sends -= 1;
        let limits = self.table.limits;
        let blocked = self.queue(url).on_reply(&reply, &limits);
        for message in reply.failed.keys().filter_map(|at| reply.messages.get(*at)) {
            self.failed.insert(self.hash(message));
        }
        let now = epoch_millis(limits.clock.now());
        let mut finish = |message: PendingMessage, is_accepted| {
            self.bytes -= message.bytes();
            self.sent_rows.finish(message, is_accepted, now);
        };
        for (number, message) in reply.messages.into_iter().enumerate() {
            finish(message, !reply.failed.contains_key(&number));
        }
        blocked
            .into_iter()
            .for_each(|message| finish(message, false));
    }

    /// Notes the result of a request that removes sent messages from the table. If it has timed out
    /// and no other removal has succeeded since it `began`, the table counts as down.
    fn on_removal_result(
        &mut self,
        removal: &Removal,
        began: SystemTime,
        result: Result<Removed, TableFailure>,
    ) {
        self.slowest_removal = self.slowest_removal.max(self.table.limits.since(began));
        match result {
            Ok(removed) => {
                self.sent_rows.removed(removal, removed);
                self.last_removal = Some(self.table.limits.clock.now());
            }
            // The messages of a failed removal count as unremoved for the rest of the run, so
            // sending soon pauses. Otherwise a relay without the permission to delete would send
            // the whole table again in every run.
            Err(failure) => {
                self.is_table_down |= failure.is_timeout && self.last_removal <= Some(began);
                self.failed_removal
                    .get_or_insert_with(|| self.table.removal_error(&failure.reason));
            }
        }
    }

    /// Returns a string that lists each queue for which a message has failed, with the reason of
    /// its first failure. Returns `None` if no queue has such a failure.
    pub(super) fn reasons(&self) -> Option<String> {
        let mut reasons = self
            .queues
            .iter()
            .filter_map(|(url, queue)| Some(format!("{url:?}: {}", queue.first_failure.as_ref()?)));
        let named = reasons
            .by_ref()
            .take(MAX_NAMED_QUEUES)
            .reduce(|all, next| format!("{all}; {next}"))?;
        Some(match reasons.count() {
            0 => named,
            more => format!("{named}; and {more} more queues"),
        })
    }
}
