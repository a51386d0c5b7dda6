//! The second sendings that a service for SQS takes for copies. It shows its keys without running.

use lambda_idempotency::{Forecast, SqsService};

use super::copies;
use crate::{Sandbox, SqsMessage, sqs};

#[derive(Default)]
pub(super) struct Previewed {
    /// The second sendings that keep their key, by the id of the first.
    pub(super) copies: Vec<(String, SqsMessage)>,
    /// The number of messages whose second sending gets another key, or is refused.
    pub(super) not_sent_again: usize,
    /// The ids of the messages that seem to need no copy, because they would not run.
    pub(super) not_running: Vec<String>,
    /// The ids of the FIFO messages that keep their key in a redrive.
    pub(super) movable: Vec<String>,
    /// A message keeps its key in a second sending, but not in a redrive.
    pub(super) loses_key_in_a_move: bool,
}

impl Previewed {
    pub(super) async fn of<B: Send + 'static>(
        sandbox: &Sandbox,
        service: &SqsService<B>,
        messages: &[SqsMessage],
    ) -> Self {
        sandbox.wire().heal();
        // A decoder may refuse old messages, so these have the times that the cases give them.
        let record = |message: &SqsMessage| {
            sandbox
                .timestamps()
                .record(message, 1, sandbox.clock().time())
        };
        let mut found = Self::default();
        for message in messages {
            let mut is_covered = true;
            // A key of the envelope's id still covers a topic or a bus that delivers twice.
            for copy in [copies::of_message(message), message.queued_again()] {
                let both = sqs::batch([record(message), record(&copy)]);
                // The first case reports what is wrong with a batch or a store.
                match service.preview(both).await.as_deref() {
                    Ok([first, second])
                        if first.record_id.is_some() && first.record_id == second.record_id =>
                    {
                        found.copies.push((message.id().to_owned(), copy));
                        let moved = service
                            .preview(sqs::batch([record(&message.moved())]))
                            .await;
                        let keeps_key = matches!(moved.as_deref(), Ok([moved]) if moved.record_id == first.record_id);
                        found.loses_key_in_a_move |= !keeps_key;
                        if keeps_key && message.fifo_group().is_some() {
                            found.movable.push(message.id().to_owned());
                        }
                        break;
                    }
                    Ok([first, _]) if !matches!(first.forecast, Forecast::Run) => {
                        found.not_running.push(message.id().to_owned());
                        break;
                    }
                    _ => is_covered = false,
                }
            }
            found.not_sent_again += usize::from(!is_covered);
        }
        found
    }
}
