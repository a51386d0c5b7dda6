//! The things that a green test could not judge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use lambda_idempotency::{Outcome, Reason};
use serde_json::Value;

use super::cases::{Case, Seen};
use crate::Deliveries;
use crate::wire::Sent;

/// Marks the answer of an invocation that has panicked.
pub(super) const PANICKED: &str = "the function panicked";

/// Marks the answer to a request that a client would not send again.
pub(super) const REFUSED: &str = "refused with status";

macro_rules! gaps {
    ($($name:ident: $text:literal,)*) => {
        #[derive(Clone, Copy)]
        #[cfg_attr(not(feature = "sqs-visibility"), allow(dead_code))]
        pub(super) enum Gap { $($name),* }

        const TEXTS: &[&str] = &[$($text),*];
    };
}

gaps! {
    AlreadyDone: "not tried: work that was done before the test, and so is a duplicate in each case. Use a new \
        sandbox or a new key",
    NoRequest: "no message got as far as a request, so no request met a fault",
    OneCase: "FAULT_CASE has left out all other cases. If the test tries several functions or messages, leave out \
        those before the one that has failed",
    NotSentAgain: "not tried: a producer's second sending, which has a new id and so would run again. To cover it, \
        set `.key(…)` or `.key_by(…)` to an id in your data, not that of the message or its envelope",
    NotMoved: "not tried: a redrive, which replaces the deduplication id and the sender id, and so your key. Send \
        these values in the body",
    NotDone: "without a fault, messages were not done either, so only the invariant notices others that are not",
    Refused: "a request that ended with 4xx, or a record that was parked, counted as done",
    Panicked: "the function panicked, which only fails a delivery: put assertions into the invariant",
    BlindInvariant: "the invariant reads nothing from the sandbox that it gets, so one case can hide a loss in another",
    SharedState: "the cases share state, or the invariant fails when it is called again, so they ran one at a time",
    OuterFakes: "the fakes of the outer sandbox are not those of the cases: take them in `wire`, and start them by their `Default`",
    OuterFaults: "the faults of the outer sandbox reach no case, which has its own: remove them",
    OuterClient: "a client of the outer sandbox was used, which meets no fault and may see other tables",
    OwnBuilder: "the function lacks the sandbox's clock and mode: build it from `lab.idempotency()`",
    StaleReads: "not tried: stale answers to reads without `consistent_read(true)`, of a table that the function writes. \
        A global index can't be read so: read the table, or give the write a condition",
    NoRace: "not tried: two messages at once, although the function reads a table that it writes. Send two with \
        different keys that change one item, in different groups or shards and without `in_order()`. If yours never overlap, expect \
        this gap",
    ShortMemory: "not tried: a retry after AWS has forgotten the client token (10 minutes) or deduplication id \
        (5 minutes) of your own request. Return that write or message in the handler's `Transaction`",
    LongPauses: "not tried: the end of your own retries, because their pauses outlast an overload, which takes \
        seconds. Shorten them in the test",
    UnseenCalls: "a step may have called something outside its sandbox, so one case can hide a loss in another: use `lab.fake()`. \
        If your steps call no one, expect this gap",
    SpawnedCalls: "not judged: calls or requests from a spawned task, which Lambda can lose unless the handler awaits it",
    OneShard: "not tried: separate environments for keys that share a shard. Give the stream more `.shards(…)`",
    BlockedShard: "not tried: second sendings in a shard that a failing record blocks. Give the stream `max_retry_attempts`, \
        or test that record apart",
    FewRetries: "not tried: a retry each second after a crash, which would use up `max_retry_attempts` while the \
        lease lasts. Allow one for each second of the timeout",
    LongLease: "not tried: Lambda's only two retries of an asynchronous event, which a crashed invocation's lease can \
        outlast. Keep the timeout below two minutes, or put a queue in front",
    Poisoned: "not judged: crashes at calls that are recorded while a mutex is locked",
    UnmetFaults: "some faults missed their request, because the function's requests or their order differ between \
        runs. A runtime with several threads can cause that, or the random pauses of `SqsRetries::backoff`",
    UnknownToSqs: "not judged: a request that the sandbox's SQS refuses as unknown. If it is `DeleteMessage`, leave that to Lambda: \
        before the commit, it loses the message in a crash",
    RelayFailed: "the relay has failed, so messages stayed in the outbox",
    InThePast: "deadlines were in the real past, because the test relies on the sandbox's time: \
        use `Sandbox::builder().real_time()`, and do not set its clock",
    LongNumbers: "the test reads items with numbers that a `Value` or a float rounds, which can hide a wrong balance: read \
        that table with `lab.client()`",
}

impl Gap {
    pub(super) fn text(self) -> &'static str {
        TEXTS[self as usize]
    }
}

/// Returns the texts of the gaps with these bits.
pub(super) fn texts(bits: u32) -> Vec<&'static str> {
    let found = (0..).zip(TEXTS).filter(|(at, _)| bits & (1 << at) != 0);
    found.map(|(_, text)| *text).collect()
}

/// The gaps that the cases of a test have shown so far.
#[derive(Default)]
pub(super) struct Gaps(AtomicU32);

impl Gaps {
    pub(super) fn note(&self, gap: Gap, applies: bool) {
        self.0.fetch_or(u32::from(applies) << gap as u32, Relaxed);
    }

    pub(super) fn bits(&self) -> u32 {
        self.0.load(Relaxed)
    }

    /// Returns a line for each gap that can make a correct function fail.
    pub(super) fn of_wiring(&self) -> String {
        let all = [Gap::BlindInvariant, Gap::OuterFakes, Gap::OuterClient];
        let noted = all
            .into_iter()
            .filter(|gap| self.bits() & (1 << *gap as u32) != 0);
        noted
            .map(|gap| format!("\nThe cause may be the test: {}.", gap.text()))
            .collect()
    }

    /// Notes what the answers of a case show.
    pub(super) fn of_answers(&self, case: &Case, history: &[Deliveries]) {
        let shows = |reason, mark| {
            history.iter().any(|end| {
                let mut reports = end.reports().iter().chain(end.overtaken());
                reports.any(|report| report.reason == Some(reason)) || end.answer.mentions(mark)
            })
        };
        self.note(Gap::Refused, shows(Reason::Parked, REFUSED));
        self.note(
            Gap::Panicked,
            case.crash_at_a_call().is_none() && shows(Reason::Panic, PANICKED),
        );
        let ids = |outcome| -> BTreeSet<_> {
            let reports = history.iter().flat_map(Deliveries::reports);
            reports
                .filter(|report| report.outcome == outcome)
                .map(|report| &report.record_id)
                .collect()
        };
        self.note(
            Gap::AlreadyDone,
            case.is_plain() && !ids(Outcome::Duplicate).is_subset(&ids(Outcome::Completed)),
        );
    }

    /// Notes what the requests of a case show.
    pub(super) fn of_requests(&self, requests: &[Seen], can_race: bool) {
        let all: Vec<_> = requests.iter().flat_map(accesses).collect();
        let written: BTreeSet<_> = all
            .iter()
            .filter(|(_, read)| read.is_none())
            .map(|(table, _)| table)
            .collect();
        for (_, read) in all.iter().filter(|(table, _)| written.contains(table)) {
            self.note(Gap::NoRace, read.is_some() && !can_race);
            self.note(Gap::StaleReads, *read == Some(false));
        }
        let mut first_use = BTreeMap::new();
        for seen in requests.iter().filter(|seen| seen.sent.is_own()) {
            for token in tokens(&seen.sent) {
                let first = *first_use.entry(token).or_insert(seen.delivery);
                self.note(Gap::ShortMemory, first != seen.delivery);
            }
        }
    }
}

/// Returns the values by which AWS drops the copies of a request for some minutes.
fn tokens(sent: &Sent) -> impl Iterator<Item = &str> {
    let messages = sent.messages().into_iter().flatten().chain([&sent.body]);
    messages
        .map(|message| &message["MessageDeduplicationId"])
        .chain([&sent.body["ClientRequestToken"]])
        .filter_map(Value::as_str)
}

/// Returns the tables that a request writes, or reads for the handler. A read comes with whether it is consistent.
fn accesses(seen: &Seen) -> Vec<(String, Option<bool>)> {
    let Sent {
        operation, body, ..
    } = &seen.sent;
    if seen.sent.is_read() && !seen.sent.is_own() {
        return Vec::new();
    }
    let is_consistent =
        |read: &Value| read["ConsistentRead"] == true || operation.contains("Transact");
    let is_read = seen.sent.is_read() || operation == "TransactGetItems";
    let tables = seen.sent.tables().into_iter().enumerate();
    let tables = tables.filter(|(at, _)| body["TransactItems"][at]["ConditionCheck"].is_null());
    let named = tables.map(|(_, table)| {
        let read = body["RequestItems"].get(&table).unwrap_or(body);
        (table, is_read.then(|| is_consistent(read)))
    });
    let of_statements = seen.sent.partiql().map(|(verb, table, statement)| {
        (
            table.to_owned(),
            (verb == "SELECT").then(|| is_consistent(statement)),
        )
    });
    named.chain(of_statements).collect()
}
