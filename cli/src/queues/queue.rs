//! Reads a dead-letter queue to its end, and then makes the remaining messages visible again.
//!
//! SQS can't list messages, so the command receives them and keeps them hidden until it is
//! finished. SQS also does not say when a queue is read completely. The command stops after a few
//! empty receives, and compares what it has seen with the queue's approximate size to report unread
//! messages. "Giving back" a message means setting its visibility timeout to zero.

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::time::{SystemTime, UNIX_EPOCH};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::operation::receive_message::ReceiveMessageError;
use aws_sdk_sqs::types::{
    BatchResultErrorEntry, ChangeMessageVisibilityBatchRequestEntry, Message,
    MessageSystemAttributeName,
};

use super::address::{check_account, is_fifo, url};
use super::attributes::Attributes;
use super::entries::ordered_group;
use super::hidden::Hidden;
use super::identity::{ORIGINAL_ID, attribute, is_full};
use super::receive::receive;
use crate::args::{DEFAULT_HIDE_SECONDS, QueueOptions};
use crate::arn::Arn;
use crate::failure::{Failure, cannot};
use crate::interrupt;
use crate::output::{Exit, tell};

/// The maximum number of messages in one SQS request.
pub(super) const BATCH: usize = 10;
/// A queue counts as read after three empty receives, which wait this many seconds. One is not
/// enough, because SQS asks only some of its servers. The last does not wait, because SQS reports
/// its limit of messages in flight only to such a receive.
const WAITS: [i32; 3] = [1, 1, 0];
/// How many receives may still bring new messages after the queue's initial size is reached. That
/// size is only approximate, but without a limit the command would never finish a queue that keeps
/// filling.
const SPARE_RECEIVES: usize = 10;
/// The number of consecutive failed requests after which the command stops giving messages back.
const MAX_FAILURES: usize = 3;
/// Follows each remark about unread messages that rests on the approximate counts of SQS.
const COUNTS_LAG: &str = "SQS's counts lag for about a minute after another command";

/// A queue that is read from its start to its end.
pub(super) struct Queue<'a> {
    client: &'a Client,
    pub(super) url: String,
    pub(super) arn: String,
    /// The approximate number of messages that can be received.
    pub(super) size: u64,
    /// The approximate number of messages that others have received, or that are delayed.
    hidden: u64,
    /// The approximate number of messages that wait in FIFO groups behind those that stay.
    behind: u64,
    /// Whether a receive has returned ten messages, so that a FIFO message group may have more
    /// behind them.
    has_had_full_batch: bool,
    /// Whether the queue has a redrive policy of its own, so that each receive counts toward
    /// `maxReceiveCount`.
    pub(super) counts_receives: bool,
    seen: HashSet<String>,
    kept: Hidden,
    has_hide_option: bool,
    /// Whether SQS has reported its limit of messages in flight, and no new message has come since.
    is_at_limit: bool,
    /// The number of consecutive received messages that were seen before. Messages reappear when
    /// their visibility timeout ends.
    seen_again: usize,
    spare_receives: usize,
    /// The new ids that moved messages have in the target queue.
    moved: HashSet<String>,
    /// The hashes of the bodies of moved messages.
    moved_bodies: HashSet<u64>,
    /// The ids that moved and deleted messages had in this queue.
    deleted: HashSet<String>,
    /// Whether a message was received again after its deletion, which a standard queue allows.
    has_survivor: bool,
    /// The start of the command, in milliseconds since the epoch.
    started: u128,
    /// The number of moved messages that have failed again, and are back.
    pub(super) failed_again: usize,
    /// The message groups of the messages that have failed again. The caller drains this list.
    pub(super) failed_groups: Vec<String>,
    /// Whether some messages could not be given back.
    has_left_hidden: bool,
    /// Whether the reply to a receive may have been lost, which leaves its messages hidden and
    /// unread.
    may_lack_reply: bool,
}

impl<'a> Queue<'a> {
    /// Finds the queue of a function that has this table.
    pub(super) async fn open(
        client: &'a Client,
        options: &QueueOptions,
        table: &str,
    ) -> Result<Self, Failure> {
        check_account(client, &options.name, table).await?;
        Self::open_by_name(client, &options.name, Some(options.hide), options.yes).await
    }

    /// Finds a queue by its name, URL or ARN. `hide` is the value of `--hide`, if the subcommand has
    /// that option.
    ///
    /// If the queue has a redrive policy, it asks whether to read the queue, unless `yes` is set.
    pub(super) async fn open_by_name(
        client: &'a Client,
        queue: &str,
        hide: Option<i32>,
        yes: bool,
    ) -> Result<Self, Failure> {
        let url = url(client, queue, None).await?;
        let Attributes {
            arn,
            size,
            hidden,
            counts_receives,
        } = Attributes::read(client, &url, queue).await?;
        if counts_receives {
            tell(&format!(
                "warning: {queue} has a dead-letter queue of its own. Each time the CLI reads a message, even in a dry run, that counts toward `maxReceiveCount`, so healthy messages can move to that dead-letter queue"
            ));
            if !yes {
                interrupt::confirm("Read this queue?".to_owned(), "no message was read").await?;
            }
        }
        interrupt::listen();
        Ok(Self {
            client,
            url,
            arn,
            size,
            hidden,
            counts_receives,
            behind: 0,
            has_had_full_batch: false,
            seen: HashSet::new(),
            kept: Hidden::new(hide.unwrap_or(DEFAULT_HIDE_SECONDS)),
            has_hide_option: hide.is_some(),
            is_at_limit: false,
            seen_again: 0,
            spare_receives: SPARE_RECEIVES,
            moved: HashSet::new(),
            deleted: HashSet::new(),
            has_survivor: false,
            moved_bodies: HashSet::new(),
            started: SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .map_or(0, |now| now.as_millis()),
            failed_again: 0,
            failed_groups: Vec::new(),
            has_left_hidden: false,
            may_lack_reply: false,
        })
    }

    pub(super) fn name(&self) -> &str {
        Arn::parse(&self.arn).map_or(&self.url, |arn| arn.resource)
    }

    /// Receives messages that were not seen yet. Returns none at the end of the queue, and after
    /// Ctrl-C.
    pub(super) async fn next(&mut self) -> Result<Vec<Message>, Failure> {
        let mut empty_answers = 0;
        // A message that was seen before does not show that the queue is read. Keep receiving until
        // more such messages have come in a row than were seen in total.
        while let Some(&wait) = WAITS.get(empty_answers)
            && self.seen_again <= self.seen.len()
            && self.spare_receives > 0
            && !interrupt::is_asked()
        {
            let asked_at = SystemTime::now();
            let (received, is_repeated) =
                receive(self.client, &self.url, self.kept.seconds, wait).await;
            self.may_lack_reply |= is_repeated;
            let rejection = received
                .as_ref()
                .err()
                .and_then(|error| error.as_service_error());
            if rejection.is_some_and(ReceiveMessageError::is_over_limit) {
                if std::mem::replace(&mut self.is_at_limit, true) {
                    break;
                }
                // Give the messages that stay back, to make room for unread ones below the limit.
                self.give_back().await;
                empty_answers = 0;
                self.seen_again = 0;
                continue;
            }
            let received = received.map_err(cannot(format!("receive from {}", self.name())))?;
            let mut messages = received.messages.unwrap_or_default();
            if messages.is_empty() {
                empty_answers += 1;
            }
            self.has_had_full_batch |= messages.len() == BATCH;
            let before = self.count_seen();
            let has_grown = self.kept.add(&messages, asked_at);
            messages.retain_mut(|message| {
                // One reply can contain a message twice, and only its last receipt handle deletes
                // it.
                message.receipt_handle = self.kept.latest_receipt(message);
                let is_new = self.is_new(message);
                if !is_new {
                    self.seen_again += 1;
                }
                is_new
            });
            if has_grown {
                self.seen_again = 0;
            }
            if self.count_seen() > before.max(self.size + self.hidden) {
                self.spare_receives -= 1;
            }
            if !messages.is_empty() {
                self.seen_again = 0;
                self.is_at_limit = false;
                return Ok(messages);
            }
        }
        self.behind = self.count_behind().await?;
        Ok(Vec::new())
    }

    /// Returns how many messages of a FIFO queue wait behind those that stay. It asks SQS again,
    /// because messages that arrived meanwhile can make the first count look fully read.
    async fn count_behind(&self) -> Result<u64, Failure> {
        // The count of SQS lags behind deletions. After a move, ask only if a full batch suggests
        // that a group was cut off.
        let is_worth_it = self.moved.is_empty() || self.has_had_full_batch;
        if !is_fifo(self.name()) || self.kept.len() == 0 || !is_worth_it || interrupt::is_asked() {
            return Ok(0);
        }
        let now = Attributes::read(self.client, &self.url, self.name()).await?;
        Ok((now.size + now.hidden).saturating_sub(self.kept.len() as u64))
    }

    /// Returns the error if the role may not give messages back. It tests the permission
    /// harmlessly, by hiding a message that is already hidden.
    pub(super) async fn denial_to_give_back(&self) -> Result<Option<Failure>, Failure> {
        let receipt: Vec<String> = self.kept.receipts().take(1).collect();
        match self.hide_for(&receipt, self.kept.seconds).await {
            Ok(_) => Ok(None),
            Err(why) if why.is_denial() => Ok(Some(why)),
            Err(why) => Err(Failure::new(format!("{why}; nothing was moved, try again"))),
        }
    }

    /// Sets the seconds for which messages stay hidden, and returns the rejections.
    async fn hide_for(
        &self,
        receipts: &[String],
        seconds: i32,
    ) -> Result<Vec<BatchResultErrorEntry>, Failure> {
        let entries = receipts.iter().enumerate().filter_map(|(at, receipt)| {
            ChangeMessageVisibilityBatchRequestEntry::builder()
                .id(at.to_string())
                .receipt_handle(receipt)
                .visibility_timeout(seconds)
                .build()
                .ok()
        });
        let request = self
            .client
            .change_message_visibility_batch()
            .queue_url(&self.url);
        let answer = request.set_entries(Some(entries.collect())).send().await;
        Ok(answer
            .map_err(cannot(format!("give messages back to {}", self.name())))?
            .failed)
    }

    /// Gives all messages back, so that they are read again. Call it only before any message is
    /// moved.
    pub(super) async fn rewind(&mut self) {
        self.give_back().await;
        self.size = self.size.max(self.count_seen().saturating_sub(self.hidden));
        self.seen.clear();
        self.seen_again = 0;
        self.is_at_limit = false;
        self.spare_receives = SPARE_RECEIVES;
    }

    /// Returns the number of messages seen, not counting moved messages that have failed again and
    /// returned to this queue.
    fn count_seen(&self) -> u64 {
        u64::try_from(self.seen.len() - self.failed_again.min(self.moved.len())).unwrap_or(u64::MAX)
    }

    /// Returns whether the message still has to be looked at. That is not so for a moved message
    /// that has failed again, which would otherwise be moved in an endless loop.
    fn is_new(&mut self, message: &Message) -> bool {
        let id = message.message_id.clone().unwrap_or_default();
        let is_back = self.moved.contains(&id) || self.is_sent_back(message);
        if self.deleted.remove(&id) {
            self.has_survivor = true;
            tell(&format!(
                "warning: {id} was moved, but SQS has delivered it after its deletion: delete it from {}",
                self.name()
            ));
        }
        let is_unseen = self.seen.insert(id);
        if is_back && is_unseen {
            self.failed_again += 1;
            self.failed_groups.extend(ordered_group(message, true));
        }
        is_unseen && !is_back
    }

    /// Returns whether the function has sent a moved message back, under a new id.
    fn is_sent_back(&self, message: &Message) -> bool {
        match attribute(message, ORIGINAL_ID) {
            Some(id) => self.moved.contains(id),
            // A message with ten attributes has no room for its former id. It is recognized by its
            // body, and by having been sent after the command started.
            None if is_full(message) => {
                let sent = message.attributes.as_ref();
                let sent = sent.and_then(|all| all.get(&MessageSystemAttributeName::SentTimestamp));
                let sent = sent.and_then(|time| time.parse::<u128>().ok());
                let body = self.moved_bodies.hasher().hash_one(&message.body);
                self.moved_bodies.contains(&body) && sent.is_some_and(|sent| sent >= self.started)
            }
            None => false,
        }
    }

    /// Fails if the visibility timeout of the last batch is over or nearly over. Someone else may
    /// then have moved or deleted those messages.
    pub(super) fn check_receipts(&self) -> Result<(), Failure> {
        if self.kept.is_last_batch_expiring() {
            Err(Failure::new(format!(
                "messages were hidden for {} seconds, which have passed before their move: try \
                 again, or increase --hide",
                self.kept.seconds
            )))
        } else {
            Ok(())
        }
    }

    /// Fails unless each of these messages is still hidden for long enough to delete it.
    pub(super) fn check_deletable(
        &self,
        messages: &[Message],
        now: SystemTime,
    ) -> Result<(), Failure> {
        self.kept.check_deletable(messages, now)
    }

    /// Notes the id that a message has got in another queue.
    pub(super) fn note_moved(&mut self, message: &Message, new_id: String) {
        let body = self.moved_bodies.hasher().hash_one(&message.body);
        self.moved_bodies.insert(body);
        self.moved.insert(new_id);
    }

    /// Deletes a message that was received.
    pub(super) async fn delete(&mut self, message: &Message) -> Result<(), Failure> {
        let id = message.message_id().unwrap_or_default();
        // Only the latest receipt handle of a message deletes it.
        let request = self.client.delete_message().queue_url(&self.url);
        let deleted = request
            .set_receipt_handle(self.kept.latest_receipt(message))
            .send()
            .await;
        deleted
            .map_err(cannot(format!("delete {id}")))
            .map_err(|why| {
                if why.is_denial() {
                    why
                } else {
                    Failure::new(format!("{why}; it may have been deleted"))
                }
            })?;
        self.note_deleted(message);
        Ok(())
    }

    /// Notes that a message has left the queue.
    pub(super) fn note_deleted(&mut self, message: &Message) {
        self.kept.remove(message);
        self.deleted.extend(message.message_id.clone());
    }

    /// Returns the error for a queue without a message.
    pub(super) fn nothing_received(&self) -> Failure {
        let name = self.name();
        match self.hidden {
            _ if interrupt::is_asked() => {
                Failure::new(format!("interrupted; all messages stay in {name}"))
            }
            _ if self.has_left_hidden => Failure::new(format!(
                "nothing was moved, because the messages of {name} are still hidden after their comparison"
            )),
            0 if self.size > 0 || self.may_lack_reply => Failure::new(format!(
                "no message of {name} was received (SQS counted about {}): a reply was lost, or they were taken meanwhile; try again in {} seconds. {COUNTS_LAG}",
                self.size, self.kept.seconds
            )),
            0 => Failure::new(format!("the queue {name} is empty")),
            hidden => Failure::new(format!(
                "no message of {name} can be received now: about {hidden} are hidden, because they are delayed, or someone else \
                 or a command that was killed has received them; try again when their time is over. {COUNTS_LAG}"
            )),
        }
    }

    /// Returns the approximate number of messages that were not seen.
    pub(super) fn unread(&self) -> u64 {
        let seen = u64::try_from(self.seen.len() - self.failed_again).unwrap_or(u64::MAX);
        (self.size + self.hidden)
            .saturating_sub(seen)
            .max(self.behind)
    }

    /// Returns whether the first receive seems to have brought the whole queue. The size that SQS
    /// reports lags, so it is trusted only if it matches exactly.
    pub(super) fn holds_only(&self, first: &[Message]) -> bool {
        first.len() < BATCH && self.count_seen() == self.size && !self.may_have_more()
    }

    /// Returns whether any message may not have been seen. `unread` is not enough for that, because
    /// a newly arrived message can offset a hidden one in its count.
    pub(super) fn may_have_more(&self) -> bool {
        self.unread() > 0
            || self.hidden > 0
            || self.may_lack_reply
            || self.spare_receives == 0
            || interrupt::is_asked()
    }

    /// Tells the user about messages that were not seen, and why. `done` is the verb for what did
    /// not happen to them, such as "read" or "compared".
    pub(super) fn tell_rest(&self, done: &str) {
        if self.spare_receives == 0 {
            tell(
                "the queue keeps filling, so it was not read to its end: fix the cause, then try again",
            );
        }
        let left = self.unread();
        if interrupt::is_asked() {
            return tell(&format!(
                "interrupted: the other messages stay in {}, and about {left} were not read",
                self.name()
            ));
        }
        if left == 0 {
            if self.hidden > 0 || self.may_lack_reply {
                tell(&format!(
                    "some messages may not have been {done}: they were hidden at the start, or a reply was lost. {COUNTS_LAG}"
                ));
            }
            return;
        }
        let why = if self.is_at_limit {
            "SQS limits the messages in flight, and hands out those that stay again; `redrive --all` moves them out of the way, but first read `explain done`"
        } else if is_fifo(self.name()) {
            "a FIFO queue shows the first messages of a group only, until they are gone"
        } else if self.seen_again > self.seen.len() {
            if self.has_hide_option {
                "those that stay were redelivered too soon; increase --hide"
            } else {
                "those that stay were redelivered too soon"
            }
        } else {
            "others have received them, or a reply was lost; try again when they are no longer hidden"
        };
        tell(&format!(
            "about {left} more messages were not {done}: {why}. {COUNTS_LAG}"
        ));
    }

    /// Returns the exit code for a queue that was read without a fault, or in part.
    pub(super) fn exit(&self) -> Exit {
        if self.may_have_more() || self.has_left_hidden || self.has_survivor {
            Exit::Unchecked
        } else {
            Exit::Clean
        }
    }

    /// Returns the exit code for whether all messages were given back.
    pub(super) fn release_exit(&self) -> Exit {
        if self.has_left_hidden {
            Exit::Unchecked
        } else {
            Exit::Clean
        }
    }

    /// Makes the messages that stay visible again. If that fails, they become visible when their
    /// visibility timeout ends.
    pub(super) async fn give_back(&mut self) {
        let kept = self.kept.take();
        let mut hidden = 0;
        let mut why = String::new();
        let mut failures = 0;
        for receipts in kept.chunks(BATCH) {
            if failures == MAX_FAILURES {
                hidden += receipts.len();
                continue;
            }
            match self.hide_for(receipts, 0).await {
                Ok(rejections) => {
                    failures = 0;
                    for rejection in rejections
                        .iter()
                        .filter(|rejection| !is_no_longer_ours(rejection))
                    {
                        hidden += 1;
                        why = format!(
                            "can't give messages back to {}: {}",
                            self.name(),
                            rejection.code
                        );
                    }
                }
                Err(failure) => {
                    hidden += receipts.len();
                    failures += 1;
                    why = failure.sentence;
                }
            }
        }
        if hidden > 0 {
            self.has_left_hidden = true;
            tell(&format!(
                "{why}; {hidden} may stay hidden for {} seconds",
                self.kept.seconds
            ));
        }
    }
}

/// Returns whether SQS rejects a receipt because its message is visible again, deleted, or received
/// by someone else.
fn is_no_longer_ours(rejection: &BatchResultErrorEntry) -> bool {
    let codes = [
        "NotInflight",
        "ReceiptHandleIsInvalid",
        "InvalidParameterValue",
    ];
    codes.iter().any(|code| rejection.code.contains(code))
}
