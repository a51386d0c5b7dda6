//! The main loop of `redrive`, which chooses the messages to move.
//!
//! If it can, it first reads the whole queue without moving anything, to find conflicts and wrong
//! options. It then reads the queue again in batches, calls [`decide`] for each of the function's
//! messages, and passes the chosen ones to `send`.

mod send;

use std::collections::{HashMap, HashSet};

use aws_sdk_sqs::types::Message;

use super::address::{is_fifo, is_same};
use super::conflicts::Conflicts;
use super::counts::Counts;
use super::decision::{Action, Facts, Overrides, blocks_group, decide};
use super::entries::ordered_group;
use super::evidence::Evidence;
use super::forecast::{LOSES_KEY, is_key_only};
use super::holds::Reason;
use super::identity;
use super::judge::{Judge, Verdict};
use super::notes::Note;
use super::queue::Queue;
use super::requests::Requests;
use super::risks::{REUSES_RUN, Risks};
use super::sources::{Origin, Source};
use super::unsettled::Unsettled;
use crate::args::Redrive;
use crate::clients::Clients;
use crate::explain::Topic;
use crate::failure::Failure;
use crate::interrupt;
use crate::output::{Progress, tell};

/// The state of one run of `redrive`.
pub(super) struct Mover<'a> {
    requests: Requests,
    judge: &'a Judge,
    source: &'a Source,
    target: &'a str,
    arguments: &'a Redrive,
    /// The FIFO message groups whose remaining messages must wait, because an earlier message of
    /// the group stays and is not done.
    stopped: HashSet<String>,
    conflicts: Conflicts,
    /// Whether a message was held for the past of its key, or for another message with that key.
    has_blamed_a_key: bool,
    /// The ids of the messages whose key was not read.
    keyless: HashSet<String>,
    /// The note to store before each message is sent, by message id. Next to it is the id of the
    /// conflicting moved message whose note it may replace.
    notes: HashMap<String, (Note, Option<String>)>,
    /// The risks of the messages that may be moved, by their ids.
    risks: HashMap<String, Risks>,
    pub(super) evidence: Evidence<'a>,
    pub(super) counts: Counts,
}

impl<'a> Mover<'a> {
    pub(super) fn new(
        clients: &'a Clients,
        judge: &'a Judge,
        source: &'a Source,
        target: &'a str,
        arguments: &'a Redrive,
    ) -> Self {
        Self {
            requests: Requests::new(&clients.sqs),
            notes: HashMap::new(),
            risks: HashMap::new(),
            evidence: Evidence::new(&clients.dynamodb, &arguments.function),
            judge,
            source,
            target,
            arguments,
            stopped: HashSet::new(),
            conflicts: Conflicts::new(arguments.all),
            has_blamed_a_key: false,
            keyless: HashSet::new(),
            counts: Counts::default(),
        }
    }

    /// Reads the queue to its end, or to the first request that fails.
    pub(super) async fn run(&mut self, queue: &mut Queue<'_>) -> Result<(), Failure> {
        let mut held = self.look_ahead(queue).await?;
        let progress = Progress::new("messages", Some(queue.size));
        loop {
            let messages = match held.take() {
                Some(messages) => messages,
                None => queue.next().await?,
            };
            if messages.is_empty() {
                return Ok(());
            }
            self.stopped.extend(queue.failed_groups.drain(..));
            self.counts.read += messages.len();
            let received = messages.len() as u64;
            let chosen = self.choose(queue, messages).await;
            let mut chosen = chosen.inspect_err(|_| self.counts.unread += received)?;
            // Check the options before acting on a result or reporting it. With a wrong `--key`,
            // unrelated messages seem to conflict, and with a wrong `--consumer` they seem done.
            if (!chosen.is_empty() || self.evidence.completions > 0 || self.has_blamed_a_key)
                && let Some(why) = self.evidence.objection().await?
            {
                return Err(Failure::new(why));
            }
            if self.arguments.dry_run {
                self.counts.moved += chosen.len();
            } else {
                let all = self.counts.decided() + chosen.len();
                let mut end = Ok(());
                while end.is_ok() && !chosen.is_empty() && !interrupt::is_asked() {
                    end = self.move_next(queue, &mut chosen).await;
                }
                self.counts.unread += all.saturating_sub(self.counts.decided()) as u64;
                end?;
            }
            progress.show(self.counts.read);
        }
    }

    /// Reads the whole queue without moving anything, and then makes its messages visible again.
    /// The last message may conflict with the first, come from another queue, or show that an
    /// option is wrong.
    ///
    /// Returns the first batch instead if the look ahead is needless, or if the role may not make
    /// messages visible again. The caller continues with that batch.
    async fn look_ahead(&mut self, queue: &mut Queue<'_>) -> Result<Option<Vec<Message>>, Failure> {
        // If the key is the message id, two different bodies never share a key.
        let can_conflict = !self.judge.uses_identity;
        let mut has_unread = true;
        if !queue.counts_receives {
            let progress = Progress::new("messages compared", Some(queue.size));
            let mut read = 0;
            while let messages @ [_, ..] = &queue.next().await?[..] {
                if read == 0 && !can_conflict && queue.holds_only(messages) {
                    return Ok(Some(messages.to_vec()));
                }
                if read == 0
                    && let Some(why) = queue.denial_to_give_back().await?
                {
                    tell(&format!(
                        "warning: {why}. Without sqs:ChangeMessageVisibility, messages are not compared beforehand, so a conflict may show only after a move"
                    ));
                    return Ok(Some(messages.to_vec()));
                }
                self.judge_own(messages, &queue.arn).await?;
                read += messages.len();
                progress.show(read);
            }
            if read == 0 {
                return Err(queue.nothing_received());
            }
            has_unread = queue.may_have_more();
            // Report the unread messages now, because `rewind` forgets why this pass has ended.
            if has_unread && can_conflict && !interrupt::is_asked() {
                queue.tell_rest("compared");
            }
            queue.rewind().await;
            self.evidence.read_ahead().await;
        }
        if has_unread && can_conflict {
            tell(
                "warning: messages that were not compared beforehand may remain, so a conflict may show only after a move",
            );
        }
        Ok(None)
    }

    /// Returns the verdicts for the function's own messages. It also remembers the key and payload
    /// of every message that may be the function's, to find conflicts.
    async fn judge_own(
        &mut self,
        messages: &[Message],
        arn: &str,
    ) -> Result<Vec<Verdict>, Failure> {
        self.source.note(messages);
        if let Some(why) = self.source.why_ambiguous() {
            return Err(Failure::new(why));
        }
        let mut messages = messages.to_vec();
        // The function that reads the target queue uses the same records, so its dead letters can
        // conflict with ours. Only those of third queues are left out.
        messages.retain(|message| !matches!(self.source.origin(message), Origin::Other(name) if !is_same(name, self.target)));
        let verdicts = self.judge.judge(&messages, arn).await?;
        let mut own = Vec::new();
        for (message, verdict) in messages.iter().zip(verdicts) {
            let assessment = &verdict.assessment;
            verdict.note_payloads(message, &mut self.conflicts);
            if assessment.record_id.is_none() {
                self.keyless.insert(id(message));
            }
            if self.source.origin(message) == Origin::Own {
                self.evidence.note(message, &verdict, &self.judge.seen_work);
                own.push(verdict);
            }
        }
        Ok(own)
    }

    /// Returns the messages to move. Each carries its original message id in an attribute, if it
    /// has room for that.
    async fn choose(
        &mut self,
        queue: &Queue<'_>,
        messages: Vec<Message>,
    ) -> Result<Vec<Message>, Failure> {
        let verdicts = self.judge_own(&messages, &queue.arn).await?;
        self.counts.judged += verdicts.len();
        let mut verdicts = verdicts.into_iter();
        let mut chosen = Vec::new();
        self.notes.clear();
        self.risks.clear();
        for message in messages {
            if self.leaves(&message)
                || verdicts
                    .next()
                    .is_none_or(|verdict| self.keeps(&message, verdict, is_fifo(&queue.arn)))
            {
                continue;
            }
            if self
                .group(&message)
                .is_some_and(|group| self.stopped.contains(&group))
            {
                self.counts.hold(id(&message), Reason::Waiting);
            } else {
                if let Some(risks) = self.risks.get(&id(&message)) {
                    let Counts {
                        risks: texts,
                        repeated,
                        ..
                    } = &mut self.counts;
                    texts.extend(risks.text().map(|text| (id(&message), text)));
                    repeated.extend(risks.repeats.then(|| id(&message)));
                }
                if self.source.is_presumed(&message) {
                    self.counts.doubtful_source.push(id(&message));
                }
                chosen.push(self.mark(message));
            }
        }
        Ok(chosen)
    }

    /// Returns whether a message stays because of its origin, and counts it if so.
    fn leaves(&mut self, message: &Message) -> bool {
        match self.source.origin(message) {
            Origin::Own => return false,
            Origin::Other(queue) => self
                .counts
                .hold(id(message), Reason::OtherQueue(queue.to_owned())),
            Origin::Unknown => {
                self.counts.hold(id(message), Reason::UnknownSource);
                self.stopped.extend(self.group(message));
            }
        }
        true
    }

    /// Returns whether a message stays because of [`decide`], and counts it if so.
    fn keeps(&mut self, message: &Message, verdict: Verdict, is_fifo_queue: bool) -> bool {
        let assessment = &verdict.assessment;
        let risks = Risks::new(message, assessment, verdict.run.is_some(), self.judge);
        let mut facts = Facts::new(&verdict, &risks, self.judge, is_fifo_queue);
        if !verdict.has_unread_key {
            facts.rival = self.conflicts.rival(verdict.payload.as_ref());
        }
        let overrides = Overrides::new(self.arguments, message);
        let action = decide(&facts, &overrides);

        if is_key_only(assessment) && !assessment.repeats_work {
            self.counts.key_only.push(id(message));
        }
        self.counts.unreadable += usize::from(assessment.record_id.is_none());
        let unsettled = Unsettled::from_verdict(&verdict);
        if !unsettled.is_empty() {
            self.counts
                .steps_without_result
                .insert(id(message), unsettled);
        }
        if let Some(note) = verdict.note {
            self.notes.insert(id(message), (note, verdict.moved_rival));
        }
        if blocks_group(&action, &facts, &overrides) {
            self.stopped.extend(self.group(message));
        }
        match action {
            Action::Move => {
                self.risks.insert(id(message), risks);
                return false;
            }
            Action::Done => self.counts.kept += 1,
            Action::Hold(reason) => {
                self.has_blamed_a_key |= matches!(
                    reason,
                    Reason::Expired | Reason::Conflict(_) | Reason::EarlierRedrive(_)
                );
                self.counts.hold(id(message), reason);
            }
        }
        true
    }

    /// Prints the risks of a move before the move, because the command may be killed before it
    /// prints its report.
    fn tell_risks(&self, message: &Message) {
        let id = id(message);
        if let Some(risk) = self.counts.risks.get(&id)
            && risk != REUSES_RUN
        {
            tell(&format!("sending {id}, which {risk}"));
        }
        if let Some(steps) = self.counts.steps_without_result.get(&id)
            && !steps.are_allowed_again()
        {
            tell(&format!(
                "sending {id}, which repeats a call without a result ({steps})"
            ));
        }
    }

    fn group(&self, message: &Message) -> Option<String> {
        ordered_group(message, is_fifo(self.target))
    }

    /// Adds the attribute with the original message id. A message without room for it is counted,
    /// and returned unchanged.
    fn mark(&mut self, message: Message) -> Message {
        if let Some(marked) = self.judge.marked(&message).filter(identity::fits) {
            return marked;
        }
        if self.judge.uses_identity && self.counts.unmarked.is_empty() {
            tell(&format!("warning: {}", Topic::NoRoom.after(LOSES_KEY)));
        }
        self.counts.unmarked.push(id(&message));
        message
    }
}

fn id(message: &Message) -> String {
    message.message_id.clone().unwrap_or_default()
}
