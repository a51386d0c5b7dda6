//! The outbox of a sandbox, its relay, and the messages that have left it.

use std::any::type_name;
use std::collections::HashSet;
use std::time::Duration;

use aws_sdk_dynamodb::config::retry::RetryConfig;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::Outbox;
use lambda_idempotency::internal::SweepNote;
use serde::de::DeserializeOwned;

use super::Sandbox;
use super::builder::Table;
use crate::failure::Failure;
use crate::{SqsMessage, TestError, tables};

/// The relay sends only messages that are older than a minute, so the clock advances by this much
/// first.
const OVER_A_MINUTE: Duration = Duration::from_secs(61);

const NO_URL: &str = "is not a URL: pass the second argument of `.queue(name, url)`";

impl Sandbox {
    /// The name of the table that [`outbox`](Self::outbox) adds. Its [`items`](Self::items) hold
    /// the messages that have not been sent yet.
    pub const OUTBOX_TABLE: &'static str = tables::OUTBOX;

    /// Returns an outbox that uses this sandbox's outbox table, clock and SQS. Add your queues to
    /// it, with any URLs. A URL that ends in `.fifo` denotes a FIFO queue.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message, Outcome, Transaction};
    /// # use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    /// const SHIPPING: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/shipping";
    ///
    /// async fn place(order: Message<u32>) -> Result<Transaction, HandlerError> {
    ///     Ok(Transaction::new().send("shipping", order.body))
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let sandbox = Sandbox::builder().start().await?;
    /// let outbox = sandbox.outbox().queue("shipping", SHIPPING);
    /// let shop = sandbox.idempotency().outbox(outbox).build()?.sqs(place);
    /// sandbox.deliver(&shop, [&sqs::json(&7)]).await.assert_all(Outcome::Completed);
    /// assert_eq!(sandbox.sent::<u32>(SHIPPING)?, [7]);
    /// # Ok(()) }
    /// ```
    pub fn outbox(&self) -> Outbox {
        self.need_outbox();
        // Turn off the SDK's retries, so that they hide no fault and no test waits for them.
        let dynamodb = self
            .client()
            .config()
            .to_builder()
            .retry_config(RetryConfig::disabled());
        let dynamodb = aws_sdk_dynamodb::Client::from_conf(dynamodb.build());
        Outbox::new(dynamodb, self.sqs(), Self::OUTBOX_TABLE)
            .clock(self.0.wire.process_clock())
            .__without_relay_check()
    }

    /// Returns every message that this queue has accepted so far, including duplicates. You can
    /// [`deliver`](Self::deliver) them to the function that reads this queue.
    ///
    /// As in SQS, a FIFO queue drops further copies of a message for five minutes. In a test under
    /// every fault, each case starts with empty queues.
    ///
    /// # Panics
    ///
    /// If you pass the name of a queue instead of its URL.
    #[track_caller]
    pub fn sent_to(&self, url: &str) -> Vec<SqsMessage> {
        assert!(url.contains("://"), "{url:?} {NO_URL}");
        self.count_access();
        self.0.sqs.accepted(url)
    }

    /// Returns the bodies of the messages that this queue has accepted, in the order of their
    /// arrival. Copies with the same [original message id](SqsMessage::identity) count once.
    ///
    /// # Errors
    ///
    /// If a body is not the JSON of a `T`, or if you pass the name of a queue instead of its URL.
    /// Read a body that is not JSON with [`sent_to`](Self::sent_to).
    pub fn sent<T: DeserializeOwned>(&self, url: &str) -> Result<Vec<T>, TestError> {
        if !url.contains("://") {
            return Err(Failure::text(format!("{url:?} {NO_URL}")));
        }
        let copies = self.sent_to(url);
        let mut seen = HashSet::new();
        let first = copies.iter().filter(|copy| seen.insert(copy.identity()));
        let bodies = first.map(|message| serde_json::from_str(message.body()));
        bodies.collect::<Result<_, _>>().map_err(|error| {
            Failure::because(
                format!(
                    "a message in {url:?} does not fit {} (if its body is not JSON, use `sent_to`)",
                    type_name::<T>()
                ),
                &error,
            )
        })
    }

    /// Advances the clock by a minute and runs the relay, which sends the messages that are left in
    /// the outbox. Returns the number of messages that it has sent. Faults that you have injected
    /// also apply to the relay's requests.
    ///
    /// # Errors
    ///
    /// The errors of [`Outbox::sweep`], or an error if a fault crashes the relay.
    pub async fn relay(&self) -> Result<usize, TestError> {
        self.advance(OVER_A_MINUTE);
        let until = self.clock().time() + OVER_A_MINUTE;
        match self.invoke(Box::pin(self.outbox().sweep(until))).await {
            Some(swept) => swept.map_err(|error| Failure::text(error.to_string())),
            None => Err(Failure::text("the relay has crashed")),
        }
    }

    /// Runs the relay if the outbox still has messages. If it has none, the clock does not move.
    pub(crate) async fn relay_what_is_left(&self) -> Result<(), TestError> {
        self.prepare_outbox().await?;
        if let Some(table) = self.outbox_table()
            && self.has_rows(&table).await?
        {
            // Wait out the five minutes in which a FIFO queue drops copies, because it would
            // otherwise hide a message that is sent twice.
            self.advance(Duration::from_mins(5));
            self.relay().await?;
            if self.has_rows(&table).await? {
                return Err(Failure::text("a queue has not taken its messages"));
            }
        }
        Ok(())
    }

    /// Returns whether messages wait in the outbox. If the test has made an outbox of its own with
    /// `Outbox::new`, the table also has the item that says whether a relay runs.
    async fn has_rows(&self, table: &Table) -> Result<bool, TestError> {
        let note = AttributeValue::S(SweepNote::ID.to_owned());
        let items = self.scan(table).await?;
        Ok(items.iter().any(|item| item.get("id") != Some(&note)))
    }
}
