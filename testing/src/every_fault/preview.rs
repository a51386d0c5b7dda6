//! Finds out which SQS messages keep their key when the producer sends them again, or when they are
//! redriven.
//!
//! A copy with a new key would take effect twice even in a correct function, so the kit must not
//! send it. `SqsService::preview` shows the keys without running the handler. With
//! `Claim::ByVersion` the key does not matter, so every copy is sent.

use lambda_idempotency::{Forecast, SqsService};

use super::copies;
use crate::{Sandbox, SqsMessage, sqs};

#[derive(Default)]
pub(super) struct Previewed {
    /// The producer's copies that keep their key, each with the id of its original.
    pub(super) copies: Vec<(String, SqsMessage)>,
    /// The number of messages whose copy would get another key, or would be rejected.
    pub(super) not_sent_again: usize,
    /// The ids of the messages that get no copy, because the preview says that their handler would
    /// not run.
    pub(super) not_running: Vec<String>,
    /// The ids of the FIFO messages that keep their key in a redrive.
    pub(super) movable: Vec<String>,
    /// Whether some message keeps its key when the producer sends it again, but not in a redrive.
    pub(super) loses_key_in_a_move: bool,
}

impl Previewed {
    pub(super) async fn new<B: Send + 'static>(
        sandbox: &Sandbox,
        service: &SqsService<B>,
        messages: &[SqsMessage],
    ) -> Self {
        sandbox.wire().heal();
        // A decoder may reject old messages, so the preview uses the same timestamps as the cases.
        let record = |message: &SqsMessage| {
            sandbox
                .timestamps()
                .record(message, 1, sandbox.clock().time())
        };
        let mut found = Self::default();
        for message in messages {
            let mut is_covered = true;
            // The first copy has a new envelope id. If that changes the key, try a copy with the
            // same envelope, as when a topic or a bus delivers one notification twice.
            for copy in [copies::resend_message(message), message.queued_again()] {
                let both = sqs::batch([record(message), record(&copy)]);
                // Errors of the preview are not reported here. If the batch or the store is broken,
                // the first case reports it.
                match service.preview(both).await.as_deref() {
                    Ok([first, second])
                        if matches!(
                            (first.is_by_version, &first.forecast),
                            (true, Forecast::Run)
                        ) || (first.record_id.is_some()
                            && first.record_id == second.record_id) =>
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
