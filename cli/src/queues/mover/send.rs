//! Moves the chosen messages. For each batch, it stores a note of each move, sends the messages,
//! and only then deletes them from the dead-letter queue. An interruption can therefore leave a
//! message in both queues, but never loses one.

use aws_sdk_sqs::operation::send_message_batch::SendMessageBatchOutput;
use aws_sdk_sqs::types::Message;
use futures_util::future::try_join_all;

use super::{Mover, id};
use crate::failure::Failure;
use crate::output::tell;
use crate::queues::address::is_fifo;
use crate::queues::entries::{next_batch, ordered_group};
use crate::queues::holds::Reason;
use crate::queues::queue::Queue;
use crate::queues::requests::{Failed, INCOMPLETE, may_be_applied, reason};

impl Mover<'_> {
    /// Sends the messages of one request, then deletes those that were accepted.
    pub(super) async fn move_next(
        &mut self,
        queue: &mut Queue<'_>,
        chosen: &mut Vec<Message>,
    ) -> Result<(), Failure> {
        queue.check_receipts()?;
        let batch = next_batch(chosen, is_fifo(self.target));
        let mut heads: Vec<_> = batch
            .iter()
            .filter_map(|message| Some((id(message), self.group(message)?)))
            .collect();
        let rivals = batch
            .iter()
            .map(async |message| match self.notes.get(&id(message)) {
                Some((note, replaced)) => self.judge.notes.leave(note, replaced.as_deref()).await,
                None => Ok(None),
            });
        let rivals = try_join_all(rivals)
            .await
            .map_err(|why| self.after_notes(why, &batch))?;
        let mut noted = Vec::new();
        for (message, rival) in batch.into_iter().zip(rivals) {
            match rival {
                Some(rival) => self
                    .counts
                    .hold(id(&message), Reason::EarlierRedrive(rival)),
                None => {
                    self.tell_risks(&message);
                    noted.push(message);
                }
            }
        }
        let mut batches = vec![noted];
        while let Some(batch) = batches.pop().filter(|batch| !batch.is_empty()) {
            queue
                .check_receipts()
                .map_err(|why| self.after_notes(why, &batch))?;
            match (self.requests.send(self.target, &batch).await, &batch[..]) {
                (Ok(sent), _) => self.finish(queue, batch, sent).await?,
                (Err(failed), _) if failed.may_be_applied => {
                    return Err(self.in_both(failed, &batch));
                }
                (Err(failed), _) if !failed.blames_a_message => {
                    return Err(self.after_notes(failed.why, &batch));
                }
                (Err(failed), [only]) => self.hold_rejected(only, &failed.why.sentence),
                (Err(_), _) => batches.extend(batch.into_iter().rev().map(|message| vec![message])),
            }
        }
        heads.retain(|(id, _)| !self.counts.sent.contains(id));
        for (_, group) in heads {
            let behind = chosen.extract_if(.., |message| {
                ordered_group(message, true).as_ref() == Some(&group)
            });
            for message in behind {
                self.counts.hold(id(&message), Reason::Waiting);
            }
            self.stopped.insert(group);
        }
        Ok(())
    }

    /// Extends an error with the hint that notes of these moves may already be in the table.
    fn after_notes(&self, why: Failure, batch: &[Message]) -> Failure {
        let has_notes = batch
            .iter()
            .any(|message| self.notes.contains_key(&id(message)));
        if !has_notes || !self.judge.notes.are_complete() {
            return why;
        }
        Failure::new(format!(
            "{why}; if the attempt stays noted in the table, a correction of these messages needs --instead-of"
        ))
    }

    fn hold_rejected(&mut self, message: &Message, why: &str) {
        let why = self.after_notes(Failure::new(why.to_owned()), std::slice::from_ref(message));
        self.counts
            .hold(id(message), Reason::Rejected(why.sentence));
    }

    /// Deletes the messages that the other queue has accepted.
    async fn finish(
        &mut self,
        queue: &mut Queue<'_>,
        batch: Vec<Message>,
        sent: SendMessageBatchOutput,
    ) -> Result<(), Failure> {
        let action = format!("send to {}", self.target);
        if sent.successful.len() + sent.failed.len() < batch.len() {
            return Err(self.in_both(Failed::uncertain(&action, INCOMPLETE), &batch));
        }
        let mut accepted = Vec::new();
        for (at, message) in batch.into_iter().enumerate() {
            let entry = at.to_string();
            if let Some(copy) = sent.successful.iter().find(|accepted| accepted.id == entry) {
                queue.note_moved(&message, copy.message_id.clone());
                self.counts.sent.insert(id(&message));
                accepted.push(message);
                continue;
            }
            match sent.failed.iter().find(|failed| failed.id == entry) {
                Some(rejection) if !may_be_applied(rejection) => {
                    self.hold_rejected(&message, reason(rejection))
                }
                // SQS has an internal error for about one entry in several thousand. That is no
                // reason to stop, so the message is reported and the redrive continues.
                fault => {
                    let failed = Failed::uncertain(&action, fault.map_or("no reason", reason));
                    tell(&self.in_both(failed, &[message]).sentence);
                }
            }
        }
        let sent = accepted.len();
        let deleted = self.requests.delete(queue, &mut accepted).await;
        self.counts.moved += sent - accepted.len();
        // Stop if the deletion fails. Otherwise every remaining message could end up in both
        // queues.
        deleted.map_err(|failed| self.in_both(failed, &accepted))
    }

    /// Counts messages that may now be in both queues, and returns an error that names them and
    /// says whether another redrive is safe.
    fn in_both(&mut self, failed: Failed, messages: &[Message]) -> Failure {
        let ids: Vec<String> = messages.iter().map(id).collect();
        self.counts.uncertain.extend(ids.iter().cloned());
        let unprotected = messages
            .iter()
            .filter(|message| self.keyless.contains(&id(message)) || self.judge.loses_key(message));
        let unprotected: Vec<String> = unprotected.map(id).collect();
        let advice = if unprotected.is_empty() {
            "You can redrive again, because a copy has the key of its original".to_owned()
        } else {
            format!(
                "Before you redrive again, check those without a readable key or room for their original message id, which may run twice: {}",
                unprotected.join(", ")
            )
        };
        let are = if failed.may_be_applied {
            "may be"
        } else {
            "are"
        };
        Failure::new(format!(
            "{}; {} messages {are} in both queues: {}. {advice}",
            failed.why,
            messages.len(),
            ids.join(", ")
        ))
    }
}
