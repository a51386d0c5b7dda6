//! An SQS queue and its event source mapping. It delivers each message until the message is done,
//! or has been received so often that it moves to the dead-letter queue.

use std::collections::HashSet;
use std::time::{Duration, SystemTime};

use lambda_idempotency::SqsService;
use serde_json::Value;

use crate::sandbox::deliveries::Answer;
use crate::{Deliveries, Sandbox, SqsMessage};

/// An SQS queue, together with the event source mapping that delivers its messages to your
/// function.
///
/// A message that is not done is redelivered after its visibility timeout. After too many receives,
/// it moves to the dead-letter queue (DLQ). The messages of a [FIFO](SqsMessage::fifo) message
/// group keep their order. With the `sqs-visibility` feature, your function can use the client from
/// `Sandbox::sqs` to change a message's visibility timeout, or to send it to the DLQ.
///
/// ```
/// # use lambda_idempotency::{HandlerError, Message, Outcome};
/// use lambda_idempotency_testing::{Queue, Sandbox, TestError, sqs};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
/// let sandbox = Sandbox::builder().start().await?;
/// let service = sandbox.idempotency().build()?.sqs(async |message: Message<u32>| {
///     match message.delivery().receive_count() {
///         Some(3..) => Ok(()),
///         _ => Err(HandlerError::from("not yet")),
///     }
/// });
/// let mut queue = Queue::new().max_receive_count(5);
/// queue.send([&sqs::json(&1), &sqs::json("not a number")]);
/// let deliveries = queue.drain(&sandbox, &service).await;
/// assert_eq!(deliveries.len(), 5);
/// assert_eq!(queue.dead_letters()[0].body(), "\"not a number\"");
/// # Ok(()) }
/// ```
///
/// # Edge cases
///
/// - All queues of a sandbox share one clock. When one queue advances the clock to wait for a
///   retry, handlers that are running for another queue time out. So drain one queue at a time.
/// - The test kit's queues and streams accept your function's response even if it comes after the
///   function's timeout.
/// - A message normally moves to the DLQ right after its last failure, without waiting for its
///   visibility timeout. The DLQ message does not name its source queue.
/// - Messages in a queue never expire.
#[derive(Clone, Debug)]
#[must_use]
pub struct Queue {
    messages: Vec<Queued>,
    /// Whether some messages have no `SentTimestamp` yet.
    has_new: bool,
    dead: Vec<SqsMessage>,
    max_receive_count: u32,
    batch_size: usize,
    visibility_timeout: Option<Duration>,
}

#[derive(Clone, Debug)]
struct Queued {
    message: SqsMessage,
    receives: u32,
    /// The number of extra receives that this message gets on top of `max_receive_count`.
    spare: u32,
    /// The end of its visibility timeout; `None` before its first receive.
    hidden_until: Option<SystemTime>,
    /// Whether the message's last invocation crashed, and so may still hold its key.
    has_crashed: bool,
}

impl Queue {
    /// Creates an empty queue whose messages may be received 5 times, in batches of 10.
    pub fn new() -> Self {
        Self {
            messages: Vec::new(),
            has_new: false,
            dead: Vec::new(),
            max_receive_count: 5,
            batch_size: 10,
            visibility_timeout: None,
        }
    }

    /// Sets the number of receives after which a message goes to the dead-letter queue. Default 5.
    pub fn max_receive_count(mut self, receives: u32) -> Self {
        self.max_receive_count = receives.max(1);
        self
    }

    /// Sets the maximum number of messages in a batch. Default 10.
    pub fn batch_size(mut self, messages: usize) -> Self {
        self.batch_size = messages.max(1);
        self
    }

    /// Sets how long a received message is hidden. Default: six times the function's timeout.
    pub fn visibility_timeout(mut self, timeout: Duration) -> Self {
        self.visibility_timeout = Some(timeout);
        self
    }

    /// Sends these messages, in this order. They get their `SentTimestamp` at the next poll.
    ///
    /// If you pass a message from this queue's [`dead_letters`](Self::dead_letters), it is redriven
    /// as by SQS: it gets a new message id and leaves the dead-letter queue. All other messages
    /// keep their ids. To simulate a producer that resends a message, use
    /// [`sent_again`](SqsMessage::sent_again).
    pub fn send<'m>(&mut self, messages: impl IntoIterator<Item = &'m SqsMessage>) {
        let mut dead: HashSet<String> = self
            .dead
            .iter()
            .map(|message| message.id().to_owned())
            .collect();
        let queued = messages.into_iter().map(|message| Queued {
            message: if dead.remove(message.id()) {
                message.moved()
            } else {
                message.clone()
            },
            receives: 0,
            spare: 0,
            hidden_until: None,
            has_crashed: false,
        });
        self.messages.extend(queued);
        self.dead.retain(|message| dead.contains(message.id()));
        self.has_new = true;
    }

    /// Returns whether every message is done or in the dead-letter queue.
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the messages in the dead-letter queue. For a redrive, [`send`](Self::send) them to
    /// this queue.
    pub fn dead_letters(&self) -> &[SqsMessage] {
        &self.dead
    }

    /// Delivers the next batch, and deletes the messages that are done. If all messages are hidden,
    /// the clock first advances until a message is visible. Returns `None` if the queue is empty.
    pub async fn poll<B>(
        &mut self,
        sandbox: &Sandbox,
        service: &SqsService<B>,
    ) -> Option<Deliveries>
    where
        B: Send + 'static,
    {
        let mut end = self.deliver_next(sandbox, service).await?;
        end.read_records(sandbox).await;
        Some(end)
    }

    async fn deliver_next<B>(
        &mut self,
        sandbox: &Sandbox,
        service: &SqsService<B>,
    ) -> Option<Deliveries>
    where
        B: Send + 'static,
    {
        let (batch, records) = self.receive(sandbox)?;
        let hidden = self.time_hidden(sandbox);
        let deliveries = sandbox.deliver_records(service, records, hidden).await;
        for at in &batch {
            let queued = &mut self.messages[*at];
            queued.receives += deliveries.takeovers;
            queued.has_crashed = deliveries.has_crashed();
            // Each takeover was another receive, which started the visibility timeout again.
            let later = hidden * deliveries.takeovers;
            queued.hidden_until = queued.hidden_until.map(|until| until + later);
        }
        self.finish(sandbox, &batch, &deliveries.answer);
        self.move_to_dead_letters(sandbox.clock().time());
        Some(deliveries)
    }

    fn time_hidden(&self, sandbox: &Sandbox) -> Duration {
        self.visibility_timeout
            .unwrap_or_else(|| sandbox.visibility_timeout())
    }

    /// Delivers batches until the queue is empty.
    pub async fn drain<B>(&mut self, sandbox: &Sandbox, service: &SqsService<B>) -> Vec<Deliveries>
    where
        B: Send + 'static,
    {
        let mut all = Vec::new();
        while let Some(deliveries) = self.deliver_next(sandbox, service).await {
            all.push(deliveries);
        }
        // Read the records only at the end, because reading them after each delivery would take
        // quadratic time.
        if let Some(last) = all.last_mut() {
            last.read_records(sandbox).await;
        }
        all
    }

    /// Receives the next batch, and hides its messages. Returns their positions in the queue, and
    /// their JSON for the event.
    pub(crate) fn receive(&mut self, sandbox: &Sandbox) -> Option<(Vec<usize>, Vec<Value>)> {
        if std::mem::take(&mut self.has_new) {
            let messages = self.messages.iter().map(|queued| &queued.message);
            sandbox.timestamps().send(messages, sandbox.clock().time());
        }
        let batch = loop {
            let now = sandbox.clock().time();
            self.move_to_dead_letters(now);
            let batch = self.visible(now);
            if !batch.is_empty() {
                break batch;
            }
            let next = self
                .messages
                .iter()
                .filter_map(|queued| queued.hidden_until)
                .filter(|until| *until > now)
                .min()?;
            sandbox.clock().move_to(next);
        };
        let timeout = self.time_hidden(sandbox);
        let now = sandbox.clock().time();
        let mut records = Vec::new();
        for at in &batch {
            if let Some(queued) = self.messages.get_mut(*at) {
                queued.receives += 1;
                queued.hidden_until = Some(now + timeout);
                records.push(
                    sandbox
                        .timestamps()
                        .record(&queued.message, queued.receives, now),
                );
            }
        }
        #[cfg(feature = "sqs-visibility")]
        sandbox.sqs_api().take();
        Some((batch, records))
    }

    /// Deletes the messages of a batch that are done.
    #[cfg_attr(not(feature = "sqs-visibility"), allow(unused_variables))]
    pub(crate) fn finish(&mut self, sandbox: &Sandbox, batch: &[usize], answer: &Answer) {
        let source = batch
            .first()
            .map(|at| self.messages[*at].message.source_arn().clone());
        for at in batch.iter().rev() {
            if !answer.redelivers(self.messages[*at].message.id()) {
                self.messages.remove(*at);
            }
        }
        #[cfg(feature = "sqs-visibility")]
        self.apply(sandbox.sqs_api().take(), source, sandbox.clock().time());
    }

    /// Returns the FIFO group of the message at this position.
    pub(crate) fn group_at(&self, at: usize) -> Option<(&str, &str)> {
        self.messages.get(at)?.message.fifo_group()
    }

    /// Adds one receive to each message without invoking the function, as happens when Lambda
    /// throttles. The limit of receives rises by one, too.
    pub(crate) fn spend_a_receive(&mut self) {
        self.max_receive_count += 1;
        for queued in &mut self.messages {
            queued.receives += 1;
        }
    }

    /// Gives each message as many more receives as `spare_for` returns for its id.
    pub(crate) fn add_receives(&mut self, spare_for: impl Fn(&str) -> u32) {
        for queued in &mut self.messages {
            queued.spare = spare_for(queued.message.id());
        }
    }

    /// Replaces the body of a message, if `change` returns one.
    pub(crate) fn change_body(&mut self, id: &str, change: impl Fn(&str) -> Option<String>) {
        for Queued { message, .. } in &mut self.messages {
            if message.id() == id
                && let Some(body) = change(message.body())
            {
                *message = message.clone().field("body", body);
            }
        }
    }

    /// Makes all messages visible.
    pub(crate) fn show(&mut self) {
        for queued in &mut self.messages {
            queued.hidden_until = None;
        }
    }

    /// Lets the producer's copies overtake their originals. Each copy takes the position of the
    /// message with the given id, and that message moves to the end of the queue.
    pub(crate) fn let_overtake(&mut self, copies: &[&(String, SqsMessage)]) {
        for (id, copy) in copies {
            if let Some(at) = self
                .messages
                .iter()
                .position(|queued| queued.message.id() == id)
            {
                // With `in_order`, all events share one FIFO group. A hidden original would block
                // that group, and so its own copy.
                let first = &mut self.messages[at];
                first
                    .hidden_until
                    .take_if(|_| first.message.fifo_group().is_some());
                let end = self.messages.len();
                self.send([copy]);
                self.messages[end].spare = self.messages[at].spare;
                self.messages.swap(at, end);
            }
        }
    }

    /// Imitates a redrive by SQS for the messages that `is_moved` selects. They keep their order,
    /// but get new ids and a receive count of 0.
    pub(crate) fn redrive(&mut self, is_moved: impl Fn(&str) -> bool) {
        for queued in &mut self.messages {
            if is_moved(queued.message.id()) {
                (queued.message, queued.receives) = (queued.message.moved(), 0);
            }
        }
        self.has_new = true;
    }

    /// Applies the visibility changes and the dead letters that the function has sent to SQS.
    #[cfg(feature = "sqs-visibility")]
    fn apply(
        &mut self,
        asked: crate::sqs_api::RequestedChanges,
        source: Option<Value>,
        now: SystemTime,
    ) {
        let with_source = |dead_letter: SqsMessage| match &source {
            Some(arn) => dead_letter.field("eventSourceARN", arn.clone()),
            None => dead_letter,
        };
        self.dead
            .extend(asked.dead_letters.into_iter().map(with_source));
        if asked.visibility.is_empty() {
            return;
        }
        for queued in &mut self.messages {
            if let Some(timeout) = asked.visibility.get(&queued.message.receipt()) {
                queued.hidden_until = Some(now + *timeout);
            }
        }
    }

    /// Moves the messages that were received too often to the dead-letter queue. A message whose
    /// invocation crashed moves only after its visibility timeout.
    fn move_to_dead_letters(&mut self, now: SystemTime) {
        let most = self.max_receive_count;
        let dead = self.messages.extract_if(.., |queued| {
            let is_held = queued.has_crashed && queued.hidden_until > Some(now);
            queued.receives.saturating_sub(queued.spare) >= most && !is_held
        });
        self.dead
            .extend(dead.map(|queued| queued.message.dead_lettered()));
    }

    /// Returns the positions of the messages for the next batch. A group waits while any of its
    /// messages is hidden.
    fn visible(&self, now: SystemTime) -> Vec<usize> {
        let is_hidden = |queued: &Queued| queued.hidden_until.is_some_and(|until| until > now);
        let hidden = self.messages.iter().filter(|queued| is_hidden(queued));
        let held: HashSet<_> = hidden
            .filter_map(|queued| queued.message.fifo_group())
            .collect();
        let waits = |queued: &Queued| {
            queued
                .message
                .fifo_group()
                .is_some_and(|group| held.contains(&group))
        };
        let all = self.messages.iter().enumerate();
        all.filter(|(_, queued)| !is_hidden(queued) && !waits(queued))
            .map(|(at, _)| at)
            .take(self.batch_size)
            .collect()
    }
}

impl Default for Queue {
    fn default() -> Self {
        Self::new()
    }
}
