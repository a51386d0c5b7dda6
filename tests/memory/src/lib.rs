//! A store in memory, for this repository's own tests. It answers at once, and can be inspected.
//!
//! `Memory` holds the records and items, and applies each request atomically. It uses the library's
//! own conditions on records, and its evaluator for the conditions of writes. `likeness` in `tests/simulation` compares every answer with
//! DynamoDB's.

#![allow(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a write that it does not know is a mistake in our tests"
)]

mod exchange;
mod expressions;
mod items;
mod request;
mod store;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_dynamodb::types::{AttributeValue, TransactWriteItem};
use lambda_idempotency::Write;
use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, ClaimedSteps, CommitAnswer, CommitRequest, Completion,
    CompletionCondition, Failure, GroupAnswer, GroupRequest, Lease, Record, RecordView,
    ReleaseAnswer, ReleaseRequest, Status, StepAnswer, StepRequest, StoreError, WriteResult,
    condition_holds,
};

pub use self::exchange::{Exchange, ExchangeStore};
use self::expressions::Placeholders;
pub use self::expressions::{Item, number};
use self::items::{asks_for_the_item, has_condition};
pub use self::items::{has_an_item_twice, target};
pub use self::request::{Answer, Busy, Request};
use self::request::{busy_result, canceled};
pub use self::store::MemoryStore;

/// The time for which DynamoDB remembers a client token.
const TOKEN_WINDOW: Duration = Duration::from_mins(10);

/// The records, and the items of all other tables.
#[derive(Debug, Default)]
pub struct Memory {
    records: BTreeMap<String, Record>,
    /// The items by their attribute `id`.
    tables: BTreeMap<String, BTreeMap<String, Item>>,
    /// The number of handlers' writes that were applied.
    writes: usize,
    /// The earlier transactions, by their client token.
    transactions: HashMap<String, Transacted>,
}

#[derive(Debug)]
struct Transacted {
    commits: Vec<CommitRequest>,
    is_applied: bool,
    since: Duration,
}

/// The reason why nothing of a transaction was applied.
enum NotApplied {
    TokenReused(StoreError),
    /// For each commit, the answer that refuses it, or `None` if its conditions hold.
    Canceled(Vec<Option<CommitAnswer>>),
}

impl Memory {
    /// Returns all records by their ids.
    pub fn records(&self) -> &BTreeMap<String, Record> {
        &self.records
    }

    /// Returns the record of this id.
    pub fn record(&self, record_id: &str) -> Option<&Record> {
        self.records.get(record_id)
    }

    /// Stores a record, and replaces any record with the same id.
    pub fn put_record(&mut self, record_id: String, record: Record) {
        self.records.insert(record_id, record);
    }

    /// Returns the number of items in a table.
    pub fn count(&self, table: &str) -> usize {
        self.tables.get(table).map_or(0, BTreeMap::len)
    }

    /// Returns the number of handlers' writes that were applied. A write that was applied twice
    /// counts twice.
    pub fn writes(&self) -> usize {
        self.writes
    }

    /// Returns the item with this `id`.
    pub fn item(&self, table: &str, id: &str) -> Option<&Item> {
        self.tables.get(table)?.get(id)
    }

    /// Stores an item, and replaces any item with the same `id`.
    pub fn put(&mut self, table: &str, item: Item) {
        let id = item["id"].as_s().unwrap().clone();
        let table = self.tables.entry(table.to_owned()).or_default();
        table.insert(id, item);
    }

    /// Applies a request atomically. `now` decides whether a client token is still remembered.
    pub fn apply(&mut self, request: &Request, now: Duration) -> Answer {
        self.apply_if_not_busy(request, now, &|_| None)
    }

    /// Like `apply`, but a transaction is canceled if one of its writes is busy. The conditions of
    /// its other writes are still evaluated.
    pub fn apply_if_not_busy(
        &mut self,
        request: &Request,
        now: Duration,
        busy: Busy<'_>,
    ) -> Answer {
        match request {
            Request::Claim(claim) => Answer::Claim(self.claim(claim)),
            Request::ClaimGroup(claims) => Answer::ClaimGroup(Ok(self.claim_group(claims))),
            Request::Commit(commit) => Answer::Commit(self.commit(commit, now, busy)),
            Request::Group(group) => Answer::Group(self.commit_group(group, now, busy)),
            Request::Step(step) => Answer::Step(self.record_step(step)),
            Request::Release(release) => Answer::Release(self.release(release)),
            Request::Read(record_id) => Answer::Read(Ok(self.view(record_id))),
            Request::ReadGroup(record_ids) => Answer::ReadGroup(Ok(self.read_group(record_ids))),
        }
    }

    /// Inserts a record for each claim. If the record exists, even an expired one, the claim is
    /// refused without returning the record, as with a PartiQL `INSERT`.
    fn claim_group(&mut self, claims: &[ClaimRequest]) -> Vec<ClaimAnswer> {
        let insert = |claim: &ClaimRequest| match self.record(&claim.record_id) {
            Some(_) => ClaimAnswer::Refused(RecordView::Nothing),
            None => {
                self.claim(claim);
                ClaimAnswer::Claimed
            }
        };
        claims.iter().map(insert).collect()
    }

    fn read_group(&self, record_ids: &[impl AsRef<str>]) -> Vec<RecordView> {
        let read = |record_id: &_| self.view(AsRef::as_ref(record_id));
        record_ids.iter().map(read).collect()
    }

    fn claim(&mut self, claim: &ClaimRequest) -> ClaimAnswer {
        if !claim.applies_to(self.record(&claim.record_id)) {
            return ClaimAnswer::Refused(self.view(&claim.record_id));
        }
        let mut record = Record::new(Status::InProgress);
        if let (ClaimedSteps::Continue, Some(stored)) = (claim.steps, self.record(&claim.record_id))
        {
            // An update keeps the attributes that it does not name.
            record = stored.clone();
        }
        record.token = Some(claim.token.clone());
        record.lease = Some(claim.lease);
        record.expiration = Some(claim.expiration);
        record.fingerprint = match claim.fingerprint.clone() {
            Some(own) if own.replaces_stored() => Some(own),
            own => record.fingerprint.or(own),
        };
        if claim.steps != ClaimedSteps::None {
            record.origin.get_or_insert_with(|| claim.origin());
        }
        let replaced = (self.records).insert(claim.record_id.clone(), record.clone());
        match claim.steps {
            ClaimedSteps::Continue => ClaimAnswer::Continued(record),
            _ if replaced.is_some_and(|replaced| replaced.status == Status::InProgress) => {
                ClaimAnswer::TookOver
            }
            _ => ClaimAnswer::Claimed,
        }
    }

    fn record_step(&mut self, step: &StepRequest) -> StepAnswer {
        let record = self.records.get_mut(&step.record_id);
        let Some(record) = record.filter(|record| step.applies_to(Some(record))) else {
            return StepAnswer::Refused(self.view(&step.record_id));
        };
        let result = record.steps.entry(step.name.clone());
        result.or_insert_with(|| step.result.clone());
        (record.steps).retain(|entry, _| !step.outdated.contains(entry));
        StepAnswer::Recorded(record.clone())
    }

    fn release(&mut self, release: &ReleaseRequest) -> ReleaseAnswer {
        if !release.applies_to(self.record(&release.record_id)) {
            return ReleaseAnswer::Refused(self.view(&release.record_id));
        }
        match self.records.get_mut(&release.record_id) {
            Some(record) if release.keeps_record => {
                record.lease = Some(Lease::until_millis(1));
                record.token = None;
            }
            _ => {
                self.records.remove(&release.record_id);
            }
        }
        ReleaseAnswer::Released
    }

    fn commit(&mut self, commit: &CommitRequest, now: Duration, busy: Busy<'_>) -> CommitAnswer {
        // A commit without writes of the handler is a single request, and not a transaction. So it
        // has no client token.
        if commit.writes.is_empty() {
            return match &commit.completion {
                Some(completion) => self.complete(completion),
                None => CommitAnswer::Committed,
            };
        }
        if commit.is_plain_write {
            return self.refusal(commit, &|_| None).unwrap_or_else(|| {
                commit
                    .writes
                    .iter()
                    .for_each(|write| self.write(write.action()));
                CommitAnswer::Committed
            });
        }
        match self.transact(&commit.client_token, &[commit], now, busy) {
            Ok(()) => CommitAnswer::Committed,
            Err(NotApplied::TokenReused(error)) => CommitAnswer::TokenReused(error),
            Err(NotApplied::Canceled(answers)) => answers.into_iter().flatten().next().unwrap(),
        }
    }

    fn commit_group(&mut self, group: &GroupRequest, now: Duration, busy: Busy<'_>) -> GroupAnswer {
        let commits: Vec<&CommitRequest> = group.commits.iter().map(Arc::as_ref).collect();
        if has_an_item_twice(&commits) {
            let message = "a transaction can't have an item twice";
            return GroupAnswer::Undecided(StoreError::new(Failure::Rejected, message));
        }
        match self.transact(&group.client_token, &commits, now, busy) {
            Ok(()) => GroupAnswer::Committed,
            Err(NotApplied::TokenReused(error)) => GroupAnswer::Undecided(error),
            Err(NotApplied::Canceled(answers)) => GroupAnswer::Canceled(answers),
        }
    }

    /// Applies all of these commits or none, and only once under one client token.
    fn transact(
        &mut self,
        client_token: &str,
        commits: &[&CommitRequest],
        now: Duration,
        busy: Busy<'_>,
    ) -> Result<(), NotApplied> {
        let known = self.transactions.get(client_token);
        if let Some(known) = known.filter(|known| now <= known.since + TOKEN_WINDOW) {
            let is_same = known.commits.len() == commits.len()
                && known
                    .commits
                    .iter()
                    .zip(commits)
                    .all(|(k, c)| is_same(k, c));
            if !is_same {
                let message = "the client token stands for another transaction";
                let error = StoreError::new(Failure::Rejected, message);
                return Err(NotApplied::TokenReused(error));
            }
            if known.is_applied {
                return Ok(());
            }
        }
        let refusals: Vec<_> = commits
            .iter()
            .map(|commit| self.refusal(commit, busy))
            .collect();
        let is_applied = refusals.iter().all(Option::is_none);
        let transacted = Transacted {
            commits: commits.iter().copied().cloned().collect(),
            is_applied,
            since: now,
        };
        self.transactions
            .insert(client_token.to_owned(), transacted);
        if !is_applied {
            return Err(NotApplied::Canceled(refusals));
        }
        for commit in commits {
            if let Some(completion) = &commit.completion {
                self.complete(completion);
            }
            for write in &commit.writes {
                self.write(write.action());
            }
        }
        Ok(())
    }

    /// Returns the answer that refuses this commit, or `None` if all its writes pass.
    fn refusal(&self, commit: &CommitRequest, busy: Busy<'_>) -> Option<CommitAnswer> {
        if let Some(completion) = &commit.completion
            && !completion.applies_to(self.record(&completion.record_id))
        {
            let view = self.view(&completion.record_id);
            return Some(CommitAnswer::RecordRefused(view));
        }
        let result = |write| busy(write).map_or_else(|| self.evaluate(write), busy_result);
        canceled(commit.writes.iter().map(result).collect())
    }

    fn evaluate(&self, write: &Write) -> WriteResult {
        let (table, id) = target(write);
        let stored = self.item(table, id);
        if !has_condition(write) || condition_holds(write, stored) {
            WriteResult::Passed
        } else if asks_for_the_item(write) {
            WriteResult::False(stored.cloned())
        } else {
            WriteResult::False(None)
        }
    }

    fn complete(&mut self, completion: &Completion) -> CommitAnswer {
        let stored = self.records.get(&completion.record_id);
        if !completion.applies_to(stored) {
            return CommitAnswer::RecordRefused(self.view(&completion.record_id));
        }
        let mut record = Record::new(Status::Completed);
        match completion.condition {
            CompletionCondition::Free { .. } => {
                record.token = Some(completion.token.clone());
                record.fingerprint = completion.fingerprint.clone();
                record.data = completion.data.clone();
            }
            // An update keeps the attributes that it does not name.
            _ => {
                let stored = stored.unwrap();
                record.token = stored.token.clone();
                record.fingerprint = stored.fingerprint.clone();
                record.data = completion.data.clone().or_else(|| stored.data.clone());
                if completion.keeps_steps {
                    record.steps = stored.steps.clone();
                } else if let Some(known) = &completion.known_steps {
                    record.steps = stored.steps.clone();
                    record.steps.retain(|name, _| !known.contains(name));
                }
            }
        }
        record.expiration = Some(completion.expiration);
        self.records.insert(completion.record_id.clone(), record);
        CommitAnswer::Committed
    }

    fn view(&self, record_id: &str) -> RecordView {
        match self.record(record_id) {
            Some(record) => RecordView::Record(record.clone()),
            None => RecordView::Nothing,
        }
    }

    fn write(&mut self, action: &TransactWriteItem) {
        self.writes += 1;
        if let Some(put) = &action.put {
            self.put(&put.table_name, put.item.clone());
        } else if let Some(update) = &action.update {
            let id = update.key["id"].as_s().unwrap();
            let table = self.tables.entry(update.table_name.clone()).or_default();
            let item = table
                .entry(id.clone())
                .or_insert_with(|| Item::from([("id".to_owned(), AttributeValue::S(id.clone()))]));
            let placeholders = Placeholders {
                names: update.expression_attribute_names.as_ref(),
                values: update.expression_attribute_values.as_ref(),
            };
            placeholders.update(&update.update_expression, item);
        } else if let Some(delete) = &action.delete
            && let Some(table) = self.tables.get_mut(&delete.table_name)
        {
            table.remove(delete.key["id"].as_s().unwrap());
        }
    }
}

fn is_same(one: &CommitRequest, other: &CommitRequest) -> bool {
    let completions = match (&one.completion, &other.completion) {
        (Some(one), Some(other)) => {
            one.record_id == other.record_id
                && one.token == other.token
                && one.expiration == other.expiration
                && one.data == other.data
                && one.fingerprint == other.fingerprint
                && one.condition == other.condition
        }
        (None, None) => true,
        _ => false,
    };
    let writes = |commit: &CommitRequest| -> Vec<TransactWriteItem> {
        let writes = commit.writes.iter();
        writes.map(|write| write.action().clone()).collect()
    };
    completions && writes(one) == writes(other)
}
