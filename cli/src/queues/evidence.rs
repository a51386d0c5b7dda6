//! Looks for signs that `--table`, `--consumer` or `--key` do not match the function.
//!
//! With wrong options, no message has a record, so every message looks new and no guard applies.
//! But a failed message often has no record anyway, so that alone proves nothing. This module
//! therefore makes three checks. It scans a sample of the table for the consumer, and for keys of
//! the same form. It tries other values of each message as its key. And it tries the message's key
//! with the other consumers in the sample. A find is an objection, which stops a redrive.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};

use aws_sdk_dynamodb::Client;
use aws_sdk_sqs::types::Message;
use futures_util::future::try_join_all;
use lambda_idempotency::internal::Status;
use lambda_idempotency::{Delivery, Forecast};
use serde_json::Value;

use super::identity;
use super::judge::Verdict;
use super::seen_work::SeenWork;
use super::traces::state_under;
use crate::args::Function;
use crate::failure::{Failure, cannot};
use crate::interrupt;
use crate::output::Progress;
use crate::record_id::RecordId;
use crate::records::{ID, NOTE, ORIGIN, State, TOKEN};

/// A page has up to 1 MB.
const MAX_SCAN_PAGES: usize = 20;
/// The initial budget of reads for other keys, and likewise for other consumers. Each message adds
/// `READS_PER_MESSAGE` to both.
const FIRST_READS: usize = 1_000;
const READS_PER_MESSAGE: usize = 16;
/// The most values of one message that are tried as its key, so that a large one leaves reads for
/// the others.
const MAX_GUESSES_PER_MESSAGE: usize = 200;
const MAX_REORDERED_PARTS: usize = 5;
const MAX_SHOWN_CONSUMERS: usize = 10;
const READS_AT_ONCE: usize = 20;
const MAX_ITEMS_PER_LIST: usize = 3;
/// The maximum length of a value that is tried as a key, and of the path to that value.
const MAX_GUESS_LEN: usize = 256;
/// A number with at least this many digits is unlikely to equal a key by chance.
const MIN_ID_DIGITS: usize = 8;
/// A JSON field name with more digits than this is treated as data, and is not printed.
const MAX_NAME_DIGITS: usize = 2;

const NO_KEYS: &str =
    "no message has what the options name: check --key, --envelope and --fingerprint-at";

/// The form of a key: for each of its parts, whether it is a UUID.
type Form = Vec<bool>;

/// Tells whether finding a record in this state suggests that the options are wrong.
type IsSuspect = fn(State) -> bool;

/// What a scan of the first pages of the table has found.
#[derive(Default)]
struct Sample {
    items: usize,
    consumers: BTreeSet<String>,
    /// The consumers that are safe to print, because one of their items has a claim token or
    /// origin. The ids of other items may be the user's data.
    shown: BTreeSet<String>,
    /// The forms of the keys that the consumer's messages have.
    forms: HashSet<Form>,
}

/// Collects the messages read so far, and compares them with the table to check the options.
pub(super) struct Evidence<'a> {
    client: &'a Client,
    function: &'a Function,
    has_record: bool,
    /// The number of completed records so far.
    pub(super) completions: usize,
    /// Whether a record has the fingerprint of its message, which proves that `--key` is right. A
    /// record without it could belong to other work to which the message refers, or have the same
    /// number by chance.
    is_key_confirmed: bool,
    /// Whether the options look wrong, or their check has failed.
    pub(super) has_objected: bool,
    found_ahead: Option<Result<String, Failure>>,
    forms: HashSet<Form>,
    /// The ids that are yet to be tried, each with the place in the message that gives its key.
    guesses: Vec<(RecordId, String, IsSuspect)>,
    /// The ids that need not be tried again. The flag says whether a record in any state would
    /// have counted as an objection.
    guessed: BTreeSet<(RecordId, bool)>,
    max_guesses: usize,
    /// The keys that are yet to be tried with other consumers. `reads_left` is the budget for that.
    keys: BTreeMap<RecordId, IsSuspect>,
    reads_left: usize,
    /// The other consumers, in the order in which they are tried next. The first list has the
    /// certain consumers, and the second the id prefixes that may be consumers.
    others: [VecDeque<String>; 2],
    /// The keys that were not completed when they were first read. If another consumer has work
    /// under such a key later, our own move may have caused it.
    not_done: HashSet<String>,
    /// The sample of the table, or the error if the role may not scan it.
    sample: Option<Result<Sample, Failure>>,
}

impl<'a> Evidence<'a> {
    pub(super) fn new(client: &'a Client, function: &'a Function) -> Self {
        Self {
            client,
            function,
            has_record: false,
            completions: 0,
            is_key_confirmed: false,
            has_objected: false,
            found_ahead: None,
            forms: HashSet::new(),
            guesses: Vec::new(),
            guessed: BTreeSet::new(),
            max_guesses: FIRST_READS,
            keys: BTreeMap::new(),
            reads_left: FIRST_READS,
            others: Default::default(),
            not_done: HashSet::new(),
            sample: None,
        }
    }

    pub(super) fn note(&mut self, message: &Message, verdict: &Verdict, seen_work: &SeenWork) {
        let assessment = &verdict.assessment;
        // Skip a message that does not fit the options. It is never moved, and its own record would
        // be mistaken for a record under a different key.
        if verdict.has_unread_key {
            return;
        }
        // A handler may pass any value of the message to `run`, so the record of such a `run` does
        // not confirm the options.
        self.has_record |= assessment.record.is_some() || seen_work.has(assessment);
        let record = assessment.record.as_ref();
        let is_completed = record.is_some_and(|record| record.status == Status::Completed);
        self.completions += usize::from(is_completed);
        let continues = matches!(assessment.forecast, Forecast::Run) && assessment.steps > 0;
        self.is_key_confirmed |= record.is_some_and(|record| {
            record.fingerprint.is_some()
                && assessment.uncompared.is_none()
                && (assessment.is_done || continues || assessment.has_same_fingerprint)
        });
        self.max_guesses += READS_PER_MESSAGE;
        self.reads_left += READS_PER_MESSAGE;
        let id = RecordId::parse(assessment.record_id.as_deref().unwrap_or_default());
        let key = id.stored_key();
        self.forms.extend(key.map(form));
        // Consumers in a chain or behind one SNS topic complete the same keys. So a completed
        // record does not confirm `--consumer`; only an unfinished one does.
        let is_open = record.is_none() || is_completed;
        let is_suspect: IsSuspect = if is_completed && assessment.repeats_work {
            |state| !matches!(state, State::Completed | State::DoneAndExpired)
        } else {
            |state| state != State::Completed
        };
        if key.is_some_and(|key| is_open && !self.not_done.contains(key)) {
            self.keys.insert(id.clone(), is_suspect);
        }
        if !is_completed {
            self.not_done.extend(key.map(str::to_owned));
        }
        // A record that appears under this key from now on may be that of our own move.
        if key.is_some() && record.is_none() {
            self.guessed
                .extend([true, false].map(|any| (id.clone(), any)));
            self.max_guesses += 2;
        }
        let is_suspect: IsSuspect = if is_completed { is_suspect } else { |_| true };
        if self.is_key_confirmed || !is_open {
            return;
        }
        let parts: Vec<&str> = key.unwrap_or_default().split('#').collect();
        let is_reordered = parts.len() == self.function.key.len()
            && (2..=MAX_REORDERED_PARTS).contains(&parts.len());
        let reordered = is_reordered
            .then(|| orders(&parts))
            .into_iter()
            .flatten()
            .map(|key| (key, "parts in another order".to_owned()));
        for (value, place) in reordered
            .chain(values(message))
            .take(MAX_GUESSES_PER_MESSAGE)
        {
            // The id of a key such as `sha256:1d` has only a hash of that key, so compare the ids.
            let guess = RecordId::for_message(&self.function.consumer, &value);
            if self.guessed.len() < self.max_guesses
                && guess != id
                && may_be_key(&value, &place)
                && self.guessed.insert((guess.clone(), !is_completed))
            {
                let id = message.message_id().unwrap_or_default();
                self.guesses
                    .push((guess, format!("{place} (message {id})"), is_suspect));
            }
        }
    }

    /// Returns the warning for options that no record confirms.
    pub(super) fn caveat(&self) -> Option<String> {
        let own = &self.function.consumer;
        let shown = self
            .sample
            .iter()
            .flatten()
            .flat_map(|sample| &sample.shown);
        let others = Vec::from_iter(
            shown
                .filter(|consumer| *consumer != own)
                .take(MAX_SHOWN_CONSUMERS),
        );
        if self.has_record && !others.is_empty() {
            return Some(format!(
                "warning: the table is shared with {others:?}. A message that is done for {own} may not be done for those consumers, so check --consumer before you delete a message"
            ));
        }
        (!self.has_record && !self.forms.is_empty()).then(|| format!(
            "warning: none of these messages has a record in {}. If some should have one, check --table, --consumer, --envelope and --key: \
             with wrong options, the guard for expired records did not apply. More: docs/redrive.md#if-the-options-look-wrong",
            self.function.table
        ))
    }

    /// Checks the messages so far, and keeps the result for [`objection`](Self::objection). That is
    /// slow for a long queue, so call it while no visibility timeout is running.
    pub(super) async fn read_ahead(&mut self) {
        if self.guesses.len() + self.keys.len() > READS_AT_ONCE {
            self.found_ahead = self.compare().await.transpose();
        }
    }

    /// Returns why the options look wrong, or `None` if nothing suggests that.
    pub(super) async fn objection(&mut self) -> Result<Option<String>, Failure> {
        let why = match self.found_ahead.take() {
            Some(found) => found.map(Some),
            None => self.compare().await,
        };
        self.has_objected = !matches!(why, Ok(None));
        Ok(why?
            .map(|why| format!("{why}. If the options are the function's, pass --trust-options")))
    }

    async fn compare(&mut self) -> Result<Option<String>, Failure> {
        if (self.has_record && self.keys.is_empty()) || self.function.trust_options {
            return Ok(None);
        }
        if self.sample.is_none() {
            self.sample = Some(match self.scan().await {
                Err(why) if !why.is_denial() => {
                    return Err(unchecked(why));
                }
                sample => sample,
            });
            if let Some(Ok(Sample {
                shown, consumers, ..
            })) = &self.sample
            {
                self.others = [shown, &(consumers - shown)].map(|all| {
                    let others = all
                        .iter()
                        .filter(|consumer| **consumer != self.function.consumer);
                    others.cloned().collect()
                });
            }
        }
        let Function {
            table, consumer, ..
        } = self.function;
        Ok(match &self.sample {
            Some(Ok(_)) if self.has_record => self.try_guesses().await?,
            _ if self.forms.is_empty() => Some(NO_KEYS.to_owned()),
            Some(Ok(sample)) if sample.items == 0 => {
                Some(format!("{table} has no records: check --table"))
            }
            Some(Ok(sample)) if !sample.consumers.contains(consumer) => Some(format!(
                "none of the {} items read from {table} belongs to {consumer} (consumers: {:?}): check --table and --consumer",
                sample.items,
                Vec::from_iter(sample.shown.iter().take(MAX_SHOWN_CONSUMERS))
            )),
            Some(Ok(sample))
                if !sample.forms.is_empty() && sample.forms.is_disjoint(&self.forms) =>
            {
                Some(format!(
                    "no message has a key like those that `list --consumer {consumer}` shows: check --key and --envelope"
                ))
            }
            Some(Err(denial)) => {
                let denial = denial.to_string();
                self.try_guesses().await?.or(Some(denial))
            }
            _ => self.try_guesses().await?,
        })
    }

    /// Looks for the records of the messages under other keys and consumers.
    async fn try_guesses(&mut self) -> Result<Option<String>, Failure> {
        if self.is_key_confirmed {
            self.guesses.clear();
        }
        let guesses = std::mem::take(&mut self.guesses);
        if let Some(place) = self.find(guesses).await? {
            return Ok(Some(format!(
                "a message has a record under its {place}, which may only refer to other work: check --key and --envelope"
            )));
        }
        self.try_consumers().await
    }

    /// Looks for work that another consumer has left under the keys of the messages.
    async fn try_consumers(&mut self) -> Result<Option<String>, Failure> {
        let own = &self.function.consumer;
        let keys = std::mem::take(&mut self.keys);
        let reads_per_key = self.reads_left / keys.len().max(1);
        let mut guesses = Vec::new();
        for (id, is_suspect) in keys {
            let mut reads = reads_per_key;
            // If the budget is too small to try all consumers, the next key continues with the next
            // consumers.
            for others in &mut self.others {
                let count = reads.min(others.len());
                let tried = others.iter().take(count);
                guesses.extend(tried.filter_map(|other| {
                    Some((id.with_consumer(other)?, other.clone(), is_suspect))
                }));
                others.rotate_left(count);
                reads -= count;
            }
        }
        self.reads_left -= guesses.len();
        let other = self.find(guesses).await?;
        Ok(other.map(|other| format!("a message has an unfinished or expired record of {other}, but no such record of {own}: check --consumer")))
    }

    /// Takes record ids with a label each. Returns the label of the first suspect record.
    async fn find(
        &self,
        guesses: Vec<(RecordId, String, IsSuspect)>,
    ) -> Result<Option<String>, Failure> {
        let table = &self.function.table;
        let progress = Progress::new("other keys tried", Some(guesses.len() as u64));
        for (done, guesses) in guesses.chunks(READS_AT_ONCE).enumerate() {
            progress.show(done * READS_AT_ONCE);
            if interrupt::is_asked() {
                return Err(Failure::new(
                    "stopped before the options were checked".to_owned(),
                ));
            }
            let states = try_join_all(
                guesses
                    .iter()
                    .map(|(id, ..)| state_under(self.client, table, id)),
            )
            .await
            .map_err(unchecked)?;
            if let Some(((_, label, _), _)) = guesses
                .iter()
                .zip(states)
                .find(|((.., is_suspect), state)| state.is_some_and(is_suspect))
            {
                return Ok(Some(label.clone()));
            }
        }
        Ok(None)
    }

    /// Reads the table until a key of the consumer has the form of a message's key.
    async fn scan(&self) -> Result<Sample, Failure> {
        let Function {
            table, consumer, ..
        } = self.function;
        let request = self.client.scan().table_name(table);
        let request = request
            .projection_expression("#id, #token, #origin")
            .expression_attribute_names("#token", TOKEN)
            .expression_attribute_names("#origin", ORIGIN)
            .expression_attribute_names("#id", ID);
        let mut pages = request.into_paginator().send();
        let mut sample = Sample::default();
        for _ in 0..MAX_SCAN_PAGES {
            let Some(page) = pages.next().await else {
                break;
            };
            let page = page.map_err(cannot(format!(
                "compare the options with {table} by dynamodb:Scan"
            )))?;
            let ids = page
                .items()
                .iter()
                .filter_map(|item| Some((item.get(ID)?.as_s().ok()?, item)));
            for (id, item) in ids.filter(|(id, _)| !id.starts_with(NOTE)) {
                sample.items += 1;
                let id = RecordId::parse(id);
                let Some((owner, key)) = id.consumer().zip(id.stored_key()) else {
                    continue;
                };
                sample.consumers.insert(owner.to_owned());
                if item.contains_key(TOKEN) || item.contains_key(ORIGIN) {
                    sample.shown.insert(owner.to_owned());
                }
                if owner == consumer && id.is_message() {
                    sample.forms.insert(form(key));
                }
            }
            if !sample.forms.is_disjoint(&self.forms) {
                break;
            }
        }
        Ok(sample)
    }
}

/// Adds advice to an error that has ended the check of the options.
fn unchecked(why: Failure) -> Failure {
    Failure::new(format!(
        "{why}; try again, or skip this check with --trust-options if the options are the function's"
    ))
}

fn form(key: &str) -> Form {
    let is_uuid = |part: &str| part.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
    key.split('#').map(is_uuid).collect()
}

/// Returns the keys that these parts give in every possible order.
fn orders(parts: &[&str]) -> Vec<String> {
    if parts.len() < 2 {
        return vec![parts.concat()];
    }
    let starting_at = |at| {
        let mut rest = parts.to_vec();
        let first = rest.remove(at);
        orders(&rest)
            .into_iter()
            .map(move |rest| format!("{first}#{rest}"))
    };
    (0..parts.len()).flat_map(starting_at).collect()
}

/// Returns whether a value is worth trying as a key. Long strings are not. Neither are small
/// numbers outside an id field: if keys are sequential numbers, almost any amount equals some key.
fn may_be_key(value: &str, place: &str) -> bool {
    let is_small_number =
        value.len() < MIN_ID_DIGITS && value.bytes().all(|byte| byte.is_ascii_digit());
    let ends_with = |word: &str| place.to_lowercase().ends_with(word);
    value.len() <= MAX_GUESS_LEN && (!is_small_number || (ends_with("id") && !ends_with("paid")))
}

/// Returns a JSON field name for printing, or `*` if the name looks like data, such as an email
/// address.
fn shown(name: &str) -> &str {
    let is_word = |character: char| character.is_alphanumeric() || "_-".contains(character);
    if name.chars().all(is_word) && name.matches(char::is_numeric).count() <= MAX_NAME_DIGITS {
        name
    } else {
        "*"
    }
}

/// Returns the values of a message, each with its place. The outer ones come first.
fn values(message: &Message) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let attributes = identity::marked(message, identity::unverified_id(message)).message_attributes;
    for (name, attribute) in attributes.into_iter().flatten() {
        let value = attribute.string_value.unwrap_or_default();
        found.push(match value.rsplit_once(':') {
            Some((id, _)) if name == Delivery::IDENTITY_ATTRIBUTE => {
                (id.to_owned(), "message-id".to_owned())
            }
            _ => (value, format!("attribute:{name}")),
        });
    }
    let mut open = VecDeque::from([(Value::from(message.body()), "body:".to_owned())]);
    while let Some((value, place)) = open.pop_front() {
        match value {
            // Skip everything below a very long path, because each nested field would get a copy of
            // it.
            _ if place.len() > MAX_GUESS_LEN => {}
            Value::Object(all) => open.extend(
                all.into_iter()
                    .map(|(name, member)| (member, format!("{place}/{}", shown(&name)))),
            ),
            Value::Array(all) => open.extend(
                all.into_iter()
                    .take(MAX_ITEMS_PER_LIST)
                    .enumerate()
                    .map(|(at, item)| (item, format!("{place}/{at}"))),
            ),
            Value::Number(number) => found.push((number.to_string(), place)),
            // A body, and the message in an envelope of SNS, are JSON text.
            Value::String(text) => match serde_json::from_str(&text) {
                Ok(inner @ (Value::Object(_) | Value::Array(_))) => open.push_back((inner, place)),
                _ => found.push((text, place)),
            },
            Value::Null | Value::Bool(_) => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_is_not_copied_for_each_member() {
        let body = serde_json::json!({"x".repeat(1_000): {"a": 1, "b": 2}, "id": "p"});
        let message = Message::builder().body(body.to_string()).build();
        assert_eq!(values(&message), [("p".to_owned(), "body:/id".to_owned())]);
    }

    #[test]
    fn only_names_that_look_like_data_are_hidden() {
        let names = ["line1_id", "ada@example.com", "DE89370400"];
        assert_eq!(names.map(shown), ["line1_id", "*", "*"]);
    }
}
