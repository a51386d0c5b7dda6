//! Gaps: weaknesses of a test whose invariant holds, such as a fault that the kit could not try.
//!
//! All cases note their gaps in one shared set of bits. A gap fails each test that does not accept
//! it, so a new gap is a breaking change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use lambda_idempotency::{Outcome, Reason};
use serde_json::Value;

use super::cases::{Case, ObservedRequest};
use super::optimistic_locks;
use crate::Deliveries;
use crate::sandbox::invocation_error::InvocationErrorKind;
use crate::wire::Sent;

macro_rules! gaps {
    ($($(#[$doc:meta])* $name:ident: $text:literal,)*) => {
        /// A weakness that the test kit has detected in a test whose invariant holds, such as a
        /// fault that it could not try.
        ///
        /// A gap fails the test, and the error says what to change. If the gap is harmless in your
        /// function, pass it to [`EveryFault::accept`](crate::EveryFault::accept).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Gap { $($(#[$doc])* $name),* }

        const ALL: &[Gap] = &[$(Gap::$name),*];

        impl Gap {
            pub(super) fn text(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }
        }
    };
}

gaps! {
    /// A message was already done before the test, so its handler never ran.
    AlreadyDone: "a message was already done before the test, so it is a duplicate in every case and its handler was \
        not tested. Use a new sandbox, or give the message a new key",
    /// The function sent no request into which the test kit could inject a fault.
    NoRequest: "the function sent no request for any message, so the test kit could not inject a \
        fault into one. Check that your messages can be decoded and have a key",
    /// A message that its producer resends would get a new key, and take effect twice.
    NotSentAgain: "not tried: the producer sends a message again, because the copy would get a new key and take \
        effect twice. If your data has an id that no other message has, set `.key(…)` or `.key_by(…)` to it, but on a deployed \
        function only after the wait in docs/changing.md#change-the-key-or-the-consumer (and on a deployed stream \
        together with `.park_permanent(…)`). If your data has only the id of an order or the like, that key would drop later \
        messages, so keep your key and accept this gap: docs/testing.md#check-the-gaps",
    /// The key depends on a value that a redrive from the dead-letter queue replaces.
    NotMoved: "not tried: a redrive from the dead-letter queue. A redrive replaces the deduplication id and the \
        sender id, and your key depends on one of them. Send that value in the body, and take the key from there, but on a \
        deployed function only after the wait in docs/changing.md#change-the-key-or-the-consumer",
    /// Some messages fail even without a fault.
    NotDone: "in a run without a fault, some messages were not done either, so the test kit no \
        longer requires that each case finishes its messages. If those messages are meant to fail, \
        let the invariant assert that all other messages took effect",
    /// A request got a 4xx response, or a stream record was parked.
    Refused: "a request was answered with 4xx, or a stream record was parked, and the test kit \
        counted that as done. If you did not expect this, check the test's input",
    /// The function panicked.
    Panicked: "the function panicked, which fails only that delivery and not the test. If the panic came from an \
        assertion, move the assertion into the invariant",
    /// The invariant reads nothing from the sandbox that it receives.
    BlindInvariant: "the invariant reads nothing from the sandbox that it receives, so the work of one case can hide \
        that another case lost its work. Read tables and fakes from the invariant's argument",
    /// The cases share state outside their sandboxes, but the test does not call `one_at_a_time`.
    SharedState: "the cases ran one at a time, because they share state outside their sandboxes or \
        because the invariant fails when it is called twice. Keep such state in `sandbox.fake()`, \
        and do not change it in the invariant. If the state must stay outside, use \
        `every_fault().one_at_a_time()`",
    /// The test uses fakes of the sandbox on which it was started.
    OuterFakes: "the test uses fakes of the outer sandbox, on which you started the test, but each case has its own \
        sandbox with its own fakes. Take the fakes from the sandbox that `function` receives, and put their initial \
        state into `Default`",
    /// The sandbox on which the test was started has faults, which apply to no case.
    OuterFaults: "the faults of the outer sandbox, on which you started the test, have no effect, because each case \
        has its own sandbox and its own faults. Remove the calls that name them, such as `crash_before`",
    /// A case used a client of the sandbox on which the test was started.
    OuterClient: "a client of the outer sandbox, on which you started the test, was used during a case. That client \
        gets no faults and may see other tables, so take the client from the sandbox that `function` receives",
    /// The function is not built from `sandbox.idempotency()`.
    OwnBuilder: "the function does not use the sandbox's clock and mode: build it from `sandbox.idempotency()`",
    /// The function reads a table that it also writes, and that read can return stale data.
    StaleReads: "not tried: a read returns stale data. The function reads a table that it also writes, so add \
        `consistent_read(true)` to that read. A global index has no consistent reads, so read the table instead, or \
        see docs/contention.md#read-change-and-save for an optimistic lock on what was read",
    /// The function reads a table that it also writes, but no two messages overlap.
    NoRace: "not tried: two messages at once, although the function reads a table that it also writes. Send two \
        messages with different keys that change the same item, and let them overlap. \
        More: docs/testing.md#send-two-messages-that-change-the-same-item",
    /// The handler relies on a client token or a deduplication id, which AWS forgets within minutes.
    ShortMemory: "not tried: a late retry of a request that your handler sends itself. AWS forgets a client token \
        after 10 minutes and a deduplication id after 5 minutes, and then applies the request again. Return that \
        write or message in the handler's `Transaction` instead. If the order of your messages matters, see \
        docs/fifo.md#forward-to-a-fifo-queue",
    /// The handler's own retries last longer than the test kit's outages.
    LongPauses: "not tried: the end of your own retries, where your code gives up. The test kit's \
        outages last only a few real seconds, and your pauses between retries take longer. Shorten \
        the pauses in the test",
    /// A step used no fake of its sandbox.
    UnseenCalls: "a step used no fake of the case, so it may have called something outside its sandbox, where the \
        call of one case can hide that another case lost its call. Use `sandbox.provider()` or `sandbox.fake()`. If \
        your steps call no other service, or only a fake that keeps its state in a table of the sandbox, you can \
        accept this gap",
    /// A spawned task made a call or sent a request.
    SpawnedCalls: "not judged: a spawned task made a call or sent a request. Lambda can lose that \
        work when the invocation ends, and the test kit cannot imitate this loss. Make sure that \
        the handler awaits the task",
    /// Stream records with different ordering keys share a shard.
    OneShard: "not tried: records with different ordering keys run in separate Lambda environments, because some of \
        these keys share a shard. Give the stream more shards with `.shards(…)`",
    /// A stream record that always fails blocks its shard.
    BlockedShard: "not tried: the producer sends records again in one of the shards, because a record that always \
        fails blocks that shard. Set `max_retry_attempts` on the stream, or give the failing record a test of its \
        own",
    /// A stream can use up its retries while a crashed invocation holds its lease.
    FewRetries: "not tried: after a crash, the stream uses up `max_retry_attempts` while the crashed invocation \
        still holds its lease. Allow at least two retries. If `min_lease` is longer than the function's timeout, \
        allow one more retry for each further timeout in it",
    /// An asynchronous event can use up its retries while a crashed invocation holds its lease.
    LongLease: "not tried: both retries of an asynchronous event end while a crashed invocation still holds its \
        lease. Lambda retries only twice, so it would then drop the event. Lower `min_lease`, or put a queue in \
        front of the function, but in front of a deployed one only after the wait in \
        docs/changing.md#change-the-key-or-the-consumer",
    /// A crash at a call to a fake has poisoned a mutex.
    Poisoned: "not judged: the test kit crashed the function at a call while a mutex was locked. \
        That poisoned the mutex, which a real crash would not do. Release the lock before you \
        record the call",
    /// The function sent a request that the sandbox's SQS does not support.
    UnknownToSqs: "not judged: the function sent a request that the sandbox's SQS does not support. If it is \
        `DeleteMessage`, remove it and let Lambda delete the message. A message that you delete before the commit is \
        lost if the function then crashes",
    /// The relay could not send the messages in the outbox.
    RelayFailed: "the relay failed, so messages stayed in the outbox and the invariant did not see them in their \
        queues. Unless the test makes a queue fail on purpose, check the queues of `sandbox.outbox()`",
    /// The test sets the sandbox's clock to the past, so the invocations' deadlines are earlier
    /// than the real time.
    InThePast: "the deadlines of the invocations lay before the real time, because the test sets the sandbox's clock. \
        Use `Sandbox::builder().real_time()` instead, and compute the test's dates from `sandbox.now()`. More: \
        docs/testing.md#control-the-time",
    /// The test reads numbers that a `Value` or a float rounds.
    LongNumbers: "the test reads numbers that have too many digits for a `Value` or a float. The test rounds them, which \
        can hide a wrong balance. Read that table with `sandbox.client()`",
}

impl Gap {
    pub(super) fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// Returns the gaps with these bits.
pub(super) fn with_bits(bits: u32) -> impl Iterator<Item = Gap> {
    ALL.iter().copied().filter(move |gap| bits & gap.bit() != 0)
}

/// The gaps that the cases of a test have shown so far.
#[derive(Default)]
pub(super) struct Gaps(AtomicU32);

impl Gaps {
    pub(super) fn note(&self, gap: Gap, applies: bool) {
        self.0.fetch_or(u32::from(applies) << gap as u32, Relaxed);
    }

    pub(super) fn has(&self, gap: Gap) -> bool {
        self.bits() & gap.bit() != 0
    }

    pub(super) fn bits(&self) -> u32 {
        self.0.load(Relaxed)
    }

    /// Returns a hint for each noted gap that is a mistake in the test's setup. Such a mistake can
    /// make a correct function fail.
    pub(super) fn wiring_hints(&self) -> String {
        let all = [Gap::BlindInvariant, Gap::OuterFakes, Gap::OuterClient];
        let noted = all.into_iter().filter(|gap| self.has(*gap));
        noted
            .map(|gap| format!("\nThe cause may be the test: {}.", gap.text()))
            .collect()
    }

    /// Notes the gaps that show in a case's answers and outcomes.
    pub(super) fn note_answers(&self, case: &Case, history: &[Deliveries]) {
        let shows = |reason, kind| {
            history.iter().any(|end| {
                let mut reports = end.reports().iter().chain(end.overtaken());
                reports.any(|report| report.reason == Some(reason)) || end.answer.has_error(kind)
            })
        };
        self.note(
            Gap::Refused,
            shows(Reason::Parked, InvocationErrorKind::Rejected),
        );
        self.note(
            Gap::Panicked,
            case.crash_at_a_call().is_none() && shows(Reason::Panic, InvocationErrorKind::Panicked),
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

    /// Notes the gaps that show in a case's requests. `can_race` tells whether the test has
    /// messages that can run at the same time.
    pub(super) fn note_requests(&self, requests: &[ObservedRequest], can_race: bool) {
        let all: Vec<_> = requests.iter().flat_map(accesses).collect();
        let written: BTreeSet<_> = all
            .iter()
            .filter(|(_, read)| read.is_none())
            .map(|(table, _)| table)
            .collect();
        let is_locked =
            |table| optimistic_locks::cover(table, requests.iter().map(|request| &request.sent));
        for (table, read) in all.iter().filter(|(table, _)| written.contains(table)) {
            self.note(Gap::NoRace, read.is_some() && !can_race);
            self.note(Gap::StaleReads, *read == Some(false) && !is_locked(table));
        }
        let mut first_use = BTreeMap::new();
        for observed in requests.iter().filter(|observed| observed.sent.is_own()) {
            for token in tokens(&observed.sent) {
                let first = *first_use.entry(token).or_insert(observed.delivery);
                self.note(Gap::ShortMemory, first != observed.delivery);
            }
        }
    }
}

/// Returns the client token and the deduplication ids of a request. AWS uses them to drop repeated
/// requests, but only for some minutes.
fn tokens(sent: &Sent) -> impl Iterator<Item = &str> {
    let messages = sent.messages().into_iter().flatten().chain([&sent.body]);
    messages
        .map(|message| &message["MessageDeduplicationId"])
        .chain([&sent.body["ClientRequestToken"]])
        .filter_map(Value::as_str)
}

/// Returns each table that a request writes or that the handler reads. The second value is `None`
/// for a write. For a read, it tells whether the read is consistent.
fn accesses(observed: &ObservedRequest) -> Vec<(String, Option<bool>)> {
    let Sent {
        operation, body, ..
    } = &observed.sent;
    if observed.sent.is_read() && !observed.sent.is_own() {
        return Vec::new();
    }
    let is_consistent =
        |read: &Value| read["ConsistentRead"] == true || operation.contains("Transact");
    let is_read = observed.sent.is_read() || operation == "TransactGetItems";
    let tables = observed.sent.tables().into_iter().enumerate();
    let tables = tables.filter(|(at, _)| body["TransactItems"][at]["ConditionCheck"].is_null());
    let named = tables.map(|(_, table)| {
        let read = body["RequestItems"].get(&table).unwrap_or(body);
        (table, is_read.then(|| is_consistent(read)))
    });
    let in_statements = observed.sent.partiql().map(|(verb, table, statement)| {
        (
            table.to_owned(),
            (verb == "SELECT").then(|| is_consistent(statement)),
        )
    });
    named.chain(in_statements).collect()
}
