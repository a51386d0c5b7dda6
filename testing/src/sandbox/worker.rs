//! The queues of a sandbox that a worker can poll.

use super::Sandbox;
use crate::SqsMessage;

impl Sandbox {
    /// Puts messages into the queue at this URL, where a [worker](lambda_idempotency::Worker) with
    /// the client from [`sqs`](Self::sqs) finds them. The worker also finds the messages that an
    /// outbox has sent there. A URL that ends in `.fifo` stands for a FIFO queue.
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
    /// its visibility timeout of 30 seconds. These queues have no dead-letter queue.
    pub fn send_to<'m>(&self, url: &str, messages: impl IntoIterator<Item = &'m SqsMessage>) {
        for message in messages {
            self.sqs_api().enqueue(url, message);
        }
    }

    /// Returns a future that completes when the next poll of this queue finds no message. Pass it
    /// to [`Worker::run_until`](lambda_idempotency::Worker::run_until).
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
