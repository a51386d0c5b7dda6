//! The properties that hold whatever goes wrong. They are checked after every request that lands,
//! at every start of a handler, and at every report.
//!
//! The oracle counts the entries in the ledger and compares records with one another. It uses none
//! of the library's own conditions.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency::internal::{CompletionCondition, FencingToken, Moment, Record, Status};
use lambda_idempotency::{Claim, Outcome, Reason, Report};
use memory_store::{Request, number};

use super::conduct::{self, Sender};
use super::evidence;
use super::order::{Order, Work};
use super::scene::World;
use super::setup::Modes;
use super::{profiles, provider, quota};
use crate::clock::START;
use crate::world::MILLI;

pub const CONSUMER: &str = "sim";

/// The most requests that a message needs without faults: a claim or a look, three transactions,
/// a step with its name and its claim anew, and a release or a read.
const MOST_REQUESTS: u64 = 8;

/// The transactions that the quota's chain sends again after its one restart.
const RESTART_REQUESTS: u64 = 2;

/// The most groups that a message joins before it is committed alone. Groups of several messages
/// are counted on one of them.
const MOST_GROUPS: u64 = 3;

#[derive(Default)]
pub struct Oracle {
    running: Vec<Running>,
    runs: u64,
}

/// A handler that is running.
struct Running {
    run: u64,
    invocation: u64,
    key: String,
    /// The end of the lease under which it started, in true time.
    lease_ends: u64,
}

pub fn record_id(key: &str) -> String {
    format!("{CONSUMER}#{key}")
}

/// The state of a record past its retention, which counts as no record.
const PAST: &str = "past";

/// Notes that a record of this key was completed so long ago that its retention has ended.
pub fn had_another_life(world: &mut World, key: &str) {
    let mut record = Record::new(Status::Completed);
    record.token = Some(FencingToken::new(PAST));
    record.expiration = Some(START - 24 * 60 * 60);
    record.data = Some("\"another life's\"".to_owned());
    world.memory.put_record(record_id(key), record);
    world.counts.add("messages", "with a record of the past");
}

fn is_past(record: &Record) -> bool {
    record
        .token
        .as_ref()
        .is_some_and(|token| token.as_str() == PAST)
}

fn record_of<'w>(world: &'w World, key: &str) -> Option<&'w Record> {
    let record = world.memory.record(&record_id(key));
    record.filter(|record| !is_past(record))
}

fn is_completed(record: Option<&Record>) -> bool {
    record.is_some_and(|record| record.status == Status::Completed)
}

/// Returns whether the record shows this very order as done.
fn is_done(world: &World, order: &Order) -> bool {
    let record = record_of(world, &order.key);
    is_completed(record) && !contradicts(world, order)
}

/// Returns whether another payload has completed the key.
pub fn contradicts(world: &World, order: &Order) -> bool {
    let record = record_of(world, &order.key).filter(|record| record.status == Status::Completed);
    let stored = record.and_then(|record| record.fingerprint.as_ref());
    stored.is_some() && world.setup.comparison.differs(stored, order)
}

pub fn after_landing(world: &mut World, request: &Request, before: &[(String, Option<Record>)]) {
    let mut keys: Vec<String> = Vec::new();
    for (record_id, before) in before {
        let after = world.memory.record(record_id);
        let after = after.filter(|record| !is_past(record)).cloned();
        let before = before.as_ref().filter(|record| !is_past(record));
        // I4.
        if let Err(what) = transition(world, request, record_id, before, after.as_ref()) {
            world.violate(|| format!("{record_id}: {what}"));
        }
        let key = record_id
            .split_once('#')
            .map_or(record_id.as_str(), |(_, key)| key);
        if !is_completed(before) && is_completed(after.as_ref()) {
            let applied = world.memory.item(&world.tables.ledger(), key).is_some();
            let what = if applied {
                "effects"
            } else {
                "completed without writes"
            };
            world.counts.add("messages", what);
            let entry = world.memory.item(&world.tables.entries(), key);
            if entry.is_some_and(|entry| entry.contains_key("total")) {
                world.counts.add("carts", "checked out");
            }
            count_alternative(world, key);
            in_order(world, key);
        }
        keys.push(key.to_owned());
    }
    let entries = world.tables.entries();
    for write in request.writes() {
        if let Some(put) = write
            .action()
            .put
            .as_ref()
            .filter(|put| put.table_name == entries)
        {
            keys.push(put.item["id"].as_s().unwrap().clone());
        }
    }
    let mut commits = request.commits();
    // Only the sums of a group have no record. They come last, and add to accounts.
    let accounts = world.tables.accounts();
    commits.pop_if(|last| {
        matches!(request, Request::Group(_))
            && last.writes.iter().all(|one| one.table() == accounts)
    });
    if commits.iter().any(|commit| commit.completion.is_none()) {
        world.violate(|| "a commit goes without its record".to_owned());
    }
    for key in keys {
        // I1 and I3.
        if let Err(what) = effect(world, &key) {
            world.violate(|| format!("{key}: {what}"));
        }
    }
    // C2, R2, and no update is lost.
    if !request.commits().is_empty()
        && let Err(what) = totals(world).and_then(|()| quota::check(world))
    {
        world.violate(|| what);
    }
}

/// Counts a completed key that has not taken the handler's own transaction.
fn count_alternative(world: &mut World, key: &str) {
    let mut orders = world.queue.messages.iter().map(|message| &message.body);
    let work = orders
        .find(|order| order.key == key)
        .map(|order| &order.work);
    let (kind, what) = match (work, applied_body(world, key)) {
        (Some(Work::Profile { .. }), None) => ("profiles", "stale"),
        (_, Some("outdated")) => ("profiles", "outdated"),
        (_, Some("rejected")) => ("quota", "rejected"),
        _ => return,
    };
    world.counts.add(kind, what);
}

/// Returns the name of the write set that was applied for a key.
fn applied_body<'w>(world: &'w World, key: &str) -> Option<&'w str> {
    let entry = world.memory.item(&world.tables.entries(), key)?;
    Some(entry["body"].as_s().unwrap())
}

/// Describes a record in a violation, without tokens, which differ between runs.
fn now(record: Option<&Record>) -> &'static str {
    match record.map(|record| record.status) {
        None => "is gone",
        Some(Status::Completed) => "is completed by another",
        Some(_) => "is held by another",
    }
}

/// Checks whether this request may have changed a record in this way.
fn transition(
    world: &mut World,
    request: &Request,
    record_id: &str,
    before: Option<&Record>,
    after: Option<&Record>,
) -> Result<(), String> {
    if before == after {
        return Ok(());
    }
    let (token, claims_at) = match request {
        Request::Claim(_) | Request::ClaimGroup(_) => {
            let mut claims = request.claims().iter();
            let Some(claim) = claims.find(|claim| claim.record_id == record_id) else {
                return Err("changed by a claim that does not name it".to_owned());
            };
            (&claim.token, Some(claim.now))
        }
        Request::Release(release) => (&release.token, None),
        Request::Commit(_) | Request::Group(_) => {
            let commits = request.commits().into_iter();
            let mut completions = commits.flat_map(|commit| &commit.completion);
            let Some(completion) = completions.find(|c| c.record_id == record_id) else {
                return Err("changed by a commit that does not name it".to_owned());
            };
            let now = match completion.condition {
                CompletionCondition::Free { now } => Some(now),
                _ => None,
            };
            (&completion.token, now)
        }
        Request::Step(step) => {
            let is_of_this_life = before.is_some_and(|before| {
                before.status == Status::InProgress && before.origin.as_ref() == Some(&step.origin)
            });
            let is_held = before.is_some_and(|before| before.token.as_ref() == Some(&step.token));
            return match is_of_this_life {
                // S7.
                true if step.name.contains("#begun#") && !is_held => {
                    Err("a step was named by an attempt that has lost the key".to_owned())
                }
                true => Ok(()),
                false => Err("a result was recorded in another life".to_owned()),
            };
        }
        Request::Read(_) | Request::ReadGroup(_) => return Err("changed by a read".to_owned()),
    };
    let Some(before) = before else {
        return match claims_at {
            Some(_) => Ok(()),
            None => Err("made by a request that needs one".to_owned()),
        };
    };
    if before.status == Status::Completed {
        return Err(format!("it was completed, and {}", now(after)));
    }
    let is_holder = before.token.as_ref() == Some(token);
    match (is_holder, after) {
        (true, None) if matches!(request, Request::Release(_)) => Ok(()),
        (true, Some(_)) if matches!(request, Request::Release(release) if release.keeps_record) => {
            Ok(())
        }
        (true, Some(after)) if after.token == before.token => Ok(()),
        (false, Some(_)) => taken_over(world, before, claims_at),
        _ => Err(format!("another attempt held it, and {}", now(after))),
    }
}

fn taken_over(world: &mut World, before: &Record, at: Option<Moment>) -> Result<(), String> {
    world.counts.add("interruptions", "takeover");
    let lease = before.lease.map(|lease| lease.as_millis());
    let (Some(lease), Some(at)) = (lease, at) else {
        return Err("taken from its holder".to_owned());
    };
    let true_now = START * 1_000 + world.now / MILLI;
    if lease >= at.millis {
        return Err("taken from its holder while the lease lives".to_owned());
    }
    if world.setup.clocks_are_equal() && lease >= true_now {
        return Err("taken from its holder too early, and all clocks are equal".to_owned());
    }
    Ok(())
}

/// Checks that the ledger and the record agree about a key.
fn effect(world: &World, key: &str) -> Result<(), String> {
    let tables = &world.tables;
    let counted = world.memory.item(&tables.ledger(), key);
    let count = counted.map_or(0, |item| number(&item["count"]));
    let record = record_of(world, key);
    if count > 1 {
        return Err(format!("applied {count} times"));
    }
    let Some(record) = record.filter(|record| record.status == Status::Completed) else {
        return match count {
            0 => Ok(()),
            _ => Err("applied, and its record is not completed".to_owned()),
        };
    };
    let orders = world.queue.messages.iter().map(|message| &message.body);
    let Some(order) = orders.into_iter().find(|order| order.key == key) else {
        return Err("no one ordered it".to_owned());
    };
    if let Work::Profile { profile, if_stale } = &order.work {
        profiles::check(world, profile, *if_stale, applied_body(world, key))?;
    }
    if count == 0 {
        return match &order.work {
            Work::Nothing | Work::Profile { .. } => Ok(()),
            _ => Err("completed, and not applied".to_owned()),
        };
    }
    let Some(entry) = world.memory.item(&tables.entries(), key) else {
        return Err("applied without its entry".to_owned());
    };
    let text = |name: &str| entry[name].as_s().unwrap();
    let mut orders = world.queue.messages.iter().map(|message| &message.body);
    let applied = orders.find(|order| order.key == key && order.payload == *text("payload"));
    if world
        .setup
        .comparison
        .differs(record.fingerprint.as_ref(), applied.unwrap())
    {
        return Err("the record has the fingerprint of another payload".to_owned());
    }
    let run = text("result").rsplit(' ').next().unwrap().parse().unwrap();
    if !provider::may_commit(world, run) {
        return Err("applied by a handler that did not wait for its charge".to_owned());
    }
    let result = serde_json::to_string(text("result")).unwrap();
    let expected = world.setup.stores_results.then_some(&result);
    if record.data.as_ref() != expected {
        return Err("the stored result is another attempt's".to_owned());
    }
    Ok(())
}

/// Checks, in a FIFO queue, that everything before the message in its group is done, or can never
/// succeed (I6).
fn in_order(world: &mut World, key: &str) {
    if !world.setup.is_fifo {
        return;
    }
    let messages = &world.queue.messages;
    let done = messages
        .iter()
        .position(|message| message.body.key == key && is_done(world, &message.body));
    let Some(done) = done else {
        return;
    };
    let group = &messages[done].group;
    let overtaken = (0..done).find(|at| {
        messages[*at].group == *group
            && messages[*at].body.has_key()
            && !world.queue.is_dead(*at)
            && !is_done(world, &messages[*at].body)
            && !contradicts(world, &messages[*at].body)
            && !world.ties.has(&messages[*at].body)
    });
    if let Some(overtaken) = overtaken {
        let (done, overtaken) = (messages[done].id.clone(), messages[overtaken].id.clone());
        world.violate(|| format!("{done} was done before {overtaken} of its group"));
    }
}

/// Records that a handler starts for this key. The number names its run.
pub fn handler_starts(world: &mut World, by: Sender, key: &str) -> (u64, Option<FencingToken>) {
    let now = world.now;
    let holder = record_of(world, key).filter(|record| record.status == Status::InProgress);
    let token = holder.and_then(|record| record.token.clone());
    let lease = holder.and_then(|record| record.lease);
    let lease_ends = lease.map_or(0, |lease| {
        lease.as_millis().saturating_sub(START * 1_000) * MILLI
    });
    let has_key = !key.is_empty();
    if has_key {
        evidence::goes_on(world, by, &record_id(key));
    }
    let mut others = world.oracle.running.iter();
    if has_key && others.any(|other| other.key == key && other.invocation == by.invocation) {
        world.violate(|| format!("{key}: two handlers run at once in one batch"));
    }
    // I7.
    let claims_first =
        matches!(world.setup.modes, Modes::One(mode) if mode.claim() == Claim::First);
    if has_key && claims_first && world.setup.clocks_are_equal() {
        if lease_ends < now {
            world.violate(|| format!("{key}: a handler starts without a claim that lives"));
        }
        let mut others = world.oracle.running.iter();
        if others.any(|other| other.key == key && other.lease_ends > now) {
            world.violate(|| format!("{key}: two handlers run while the first one's lease lives"));
        }
    }
    world.oracle.runs += 1;
    let run = world.oracle.runs;
    world.oracle.running.push(Running {
        run,
        invocation: by.invocation,
        key: key.to_owned(),
        lease_ends,
    });
    (run, token)
}

pub fn handler_ended(world: &mut World, run: u64) {
    let mut running = world.oracle.running.iter();
    if let Some(at) = running.position(|running| running.run == run) {
        let ended = world.oracle.running.remove(at);
        evidence::handler_ended(world, ended.invocation, record_id(&ended.key));
    }
}

/// Checks the library's report about a message.
pub fn reported(
    world: &mut World,
    from: Sender,
    message: usize,
    started_in_peace: bool,
    report: &Report,
) {
    world.counts.add("outcomes", report.outcome.as_str());
    let order = world.queue.messages[message].body.clone();
    let id = world.queue.messages[message].id.clone();
    if report.message_id.as_deref() != Some(&id) {
        world.violate(|| format!("{id} is reported as {:?}", report.message_id));
    }
    if !order.has_key() {
        let expected = [Outcome::Unprotected, Outcome::Failed, Outcome::Unprocessed];
        if !expected.contains(&report.outcome) || report.requests > 0 {
            let outcome = report.outcome;
            world.violate(|| format!("{id} has no key and no writes, and is {outcome}"));
        }
        return;
    }
    if report.outcome.is_acknowledged() {
        // I2 and I8.
        if !is_done(world, &order) {
            world.violate(|| format!("{id} is {} and its record is not", report.outcome));
        }
        let stored = record_of(world, &order.key).and_then(|record| record.data.clone());
        if report.result != stored {
            world.violate(|| {
                format!(
                    "{id} has the result {:?}, stored is {stored:?}",
                    report.result
                )
            });
        }
        let holder = record_of(world, &order.key).and_then(|record| record.token.as_ref());
        if report.outcome == Outcome::Completed && !conduct::is_own(world, from, holder) {
            world.violate(|| format!("{id} is completed, by another invocation"));
        }
        let counted = world
            .memory
            .item(&world.tables.ledger(), &order.key)
            .is_some();
        let is_stale = report.reason == Some(Reason::Stale);
        if is_stale && counted && world.setup.stores_results {
            world.violate(|| format!("{id} is stale, and its work is applied"));
        }
    }
    if report.outcome == Outcome::Skipped || report.outcome == Outcome::Unprotected {
        world.violate(|| format!("{id} is {}: no one requested that", report.outcome));
    }
    let restart = RESTART_REQUESTS * u64::from(order.work == Work::Quota);
    let most = match started_in_peace {
        true if world.setup.may_group() => MOST_REQUESTS + MOST_GROUPS + restart,
        true => MOST_REQUESTS + restart,
        false => 40 + 4 * report.duration.as_secs(),
    };
    if report.reruns > 0 {
        world.counts.add("reruns", report.outcome.as_str());
    }
    if u64::from(report.requests) > most * u64::from(1 + report.reruns) {
        world.violate(|| format!("{id} took {} requests", report.requests));
    }
}

/// Checks the state at the end.
pub fn at_the_end(world: &mut World) {
    if !world.queue.is_done() {
        let left = world.queue.not_done().join(", ");
        world.violate(|| format!("not done, hours after the last fault: {left}"));
        return;
    }
    let is_open = |at: &usize| {
        let order = &world.queue.messages[*at].body;
        order.has_key()
            && !(world.ties.has(order) && world.queue.is_dead(*at))
            && (world.queue.is_dead(*at) != contradicts(world, order)
                || !is_completed(record_of(world, &order.key)))
    };
    if let Some(at) = (0..world.queue.messages.len()).find(is_open) {
        let id = world.queue.messages[at].id.clone();
        world.violate(|| format!("{id} has not come to its end"));
    }
}

/// Checks that each account and each cart holds exactly the amounts of the work that is applied.
fn totals(world: &World) -> Result<(), String> {
    let tables = &world.tables;
    let (accounts, carts, entries) = (tables.accounts(), tables.carts(), tables.entries());
    let mut totals: BTreeMap<(&str, &str, &str), i64> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    let orders = world.queue.messages.iter().map(|message| &message.body);
    for order in orders.filter(|order| seen.insert(&order.key)) {
        let entry = world.memory.item(&entries, &order.key);
        let body = applied_body(world, &order.key);
        let (total, amount) = match &order.work {
            Work::Deposit { account, amount } | Work::Withdraw { account, amount } => {
                ((&*accounts, &**account, "balance"), *amount)
            }
            Work::Buy { .. } | Work::CheckOut { .. } if body == Some("declined") => {
                return Err(format!("{} has lost a race, and is declined", order.key));
            }
            Work::Buy { cart, amount, .. } => ((&*carts, &**cart, "total"), *amount),
            Work::CheckOut { cart, .. } => ((&*carts, &**cart, "total"), 0),
            _ => continue,
        };
        let amount = i64::try_from(amount).unwrap();
        *totals.entry(total).or_default() += match (body, entry) {
            (Some("deposited" | "bought"), _) => amount,
            (Some("paid"), _) => -amount,
            (Some("checked out"), Some(entry)) => -number(&entry["total"]),
            _ => 0,
        };
    }
    for ((table, id, attribute), of_orders) in totals {
        let expected = of_orders + world.carts.gifts_to(id);
        let item = world.memory.item(table, id);
        let stored = item.map_or(0, |item| number(&item[attribute]));
        if stored != expected || stored < 0 {
            return Err(format!(
                "the {attribute} of {id} is {stored}, not {expected}"
            ));
        }
    }
    Ok(())
}
