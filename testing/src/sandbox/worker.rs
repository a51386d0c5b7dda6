//! The queues of a sandbox that a worker can poll.

use super::Sandbox;
use crate::SqsMessage;
use crate::sqs_api::RedrivePolicy;

impl Sandbox {
    /// Puts messages into the queue at this URL, where a [worker](lambda_idempotency::Worker) with
    /// the client from [`sqs`](Self::sqs) finds them. The worker also finds the messages that an
    /// outbox has sent there. A URL that ends in `.fifo` denotes a FIFO queue.
    ///
    /// ```
    /// # use lambda_idempotency::{HandlerError, Message};
    /// # use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    /// const QUEUE: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/payments";
    ///
    /// # async fn pay(_: Message<u32>) -> Result<(), HandlerError> { Ok(()) }
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
    /// let sandbox = Sandbox::builder().start().await?;
    /// sandbox.send_to(QUEUE, [&sqs::json(&7)]);
    /// let worker = sandbox.idempotency().build()?.sqs(pay).worker(sandbox.sqs(), QUEUE);
    /// worker.run_until(sandbox.drained(QUEUE)).await?;
    /// assert!(sandbox.left_in(QUEUE).is_empty());
    /// # Ok(()) }
    /// ```
    ///
    /// A message that has failed stays hidden until you [`advance`](Self::advance) the clock past
    /// its visibility timeout. That is 30 seconds, or the worker's `timeout` plus 5 seconds if that
    /// is longer. The message is redelivered indefinitely, unless the queue has a
    /// [`redrive_policy`](Self::redrive_policy).
    pub fn send_to<'m>(&self, url: &str, messages: impl IntoIterator<Item = &'m SqsMessage>) {
        for message in messages {
            self.sqs_api().enqueue(url, message);
        }
    }

    /// Gives the queue at `url` a dead-letter queue. A message that has been received
    /// `max_receive_count` times moves there, instead of being received again.
    /// [`left_in`](Self::left_in) with `dead_letter_url` returns those messages.
    ///
    /// By default, a queue that a worker polls has no dead-letter queue.
    ///
    /// `SqsRetries` derives the URL of the dead-letter queue from its ARN. To find its permanent
    /// failures there, too, use a URL that begins with
    /// `https://sqs.eu-west-1.amazonaws.com/123456789012/`.
    pub fn redrive_policy(&self, url: &str, dead_letter_url: &str, max_receive_count: u32) {
        let policy = RedrivePolicy {
            dead_letter_url: dead_letter_url.to_owned(),
            max_receive_count,
        };
        self.sqs_api().set_redrive_policy(url, policy);
    }

    /// Returns a future that completes when the next poll of this queue finds no message. Pass it
    /// to [`Worker::run_until`](lambda_idempotency::Worker::run_until). A poll of the sandbox never
    /// waits for messages.
    ///
    /// # Edge cases
    ///
    /// Use one poller for a FIFO queue. A second poller can find nothing just because the first one
    /// holds all message groups, and the worker would then stop too early.
    pub fn drained(&self, url: &str) -> impl Future<Output = ()> + use<> {
        let mut empty_receives = self.sqs_api().empty_receives(url);
        async move {
            // An error means that the sandbox is gone, and with it all messages.
            let _ = empty_receives.changed().await;
        }
    }

    /// Returns the messages of this queue that no worker has deleted.
    pub fn left_in(&self, url: &str) -> Vec<SqsMessage> {
        self.count_access();
        self.sqs_api().undeleted(url)
    }
}
