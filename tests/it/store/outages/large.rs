//! Events at Lambda's limit, and batches beyond it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, GroupAnswer, GroupRequest, RecordView,
    ReleaseAnswer, ReleaseRequest, Status, Store, StoreError,
};
use lambda_idempotency::{
    Clock as _, HandlerError, Idempotency, Message, Outcome, Reason, Report, SqsBatch, SqsService,
    Transaction,
};
use memory_store::MemoryStore;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use tracing::Level;

use super::messages;
use crate::support::{COMMIT, Fault, Lab, Logs, Record, Step, batch, drive};

/// The size limit of an invocation's event.
const MOST_BYTES: usize = 6 * 1024 * 1024;

/// The number of living bodies, now and at most.
#[derive(Default)]
struct Alive {
    now: AtomicUsize,
    most: AtomicUsize,
}

impl Alive {
    fn begin(&self) {
        let now = self.now.fetch_add(1, Ordering::Relaxed) + 1;
        self.most.fetch_max(now, Ordering::Relaxed);
    }
}

thread_local! {
    static ALIVE: Arc<Alive> = Arc::default();
}

/// A decoded body that is counted while it lives. (A test's runtime has one thread.)
struct Counted {
    bytes: usize,
    alive: Arc<Alive>,
}

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let alive = ALIVE.with(Arc::clone);
        alive.begin();
        Ok(Self {
            bytes: text.len(),
            alive,
        })
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.alive.now.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns a service that completes each message without writes and adds up the bytes of the
/// bodies.
fn counting(idempotency: &Idempotency, bytes: &Arc<AtomicUsize>) -> SqsService<Counted> {
    let bytes = Arc::clone(bytes);
    idempotency.sqs(move |message: Message<Counted>| {
        bytes.fetch_add(message.body.bytes, Ordering::Relaxed);
        async move {
            tokio::task::yield_now().await;
            // It lives as long as its handler.
            drop(message);
            Ok::<Transaction, HandlerError>(Transaction::new())
        }
    })
}

fn most_alive() -> usize {
    ALIVE.with(|alive| {
        assert_eq!(alive.now.load(Ordering::Relaxed), 0);
        alive.most.load(Ordering::Relaxed)
    })
}

/// Returns the event as Lambda sends it: texts of this length, in as many records as fit.
fn event(body_bytes: usize) -> (String, usize) {
    let record = |n: usize| Record::new(&format!("m-{n:05}"), json!("x".repeat(body_bytes))).0;
    let each = record(0).to_string().len() + 1;
    let count = (MOST_BYTES - 20) / each;
    let records: Vec<Value> = (0..count).map(record).collect();
    let event = json!({ "Records": records }).to_string();
    assert!((MOST_BYTES - each - 20..=MOST_BYTES).contains(&event.len()));
    (event, count)
}

/// A store in memory, for more messages than a test can wait for. Each request yields to the others
/// first.
#[derive(Clone, Default)]
struct Rows {
    store: MemoryStore,
    requests: Arc<AtomicUsize>,
    alive: Arc<Alive>,
}

impl Rows {
    async fn after_others<T>(&self, answer: impl Future<Output = T>) -> T {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.alive.begin();
        tokio::task::yield_now().await;
        let answer = answer.await;
        self.alive.now.fetch_sub(1, Ordering::Relaxed);
        answer
    }

    fn completed(&self) -> usize {
        let contents = self.store.contents();
        let records = contents.records().values();
        let completed = records.filter(|record| record.status == Status::Completed);
        completed.count()
    }
}

impl Store for Rows {
    async fn claim(&self, request: &ClaimRequest) -> ClaimAnswer {
        self.after_others(self.store.claim(request)).await
    }

    async fn claim_group(&self, requests: &[ClaimRequest]) -> Result<Vec<ClaimAnswer>, StoreError> {
        self.after_others(self.store.claim_group(requests)).await
    }

    async fn commit(&self, request: &CommitRequest) -> CommitAnswer {
        self.after_others(self.store.commit(request)).await
    }

    async fn commit_group(&self, request: &GroupRequest) -> GroupAnswer {
        self.after_others(self.store.commit_group(request)).await
    }

    async fn release(&self, request: &ReleaseRequest) -> ReleaseAnswer {
        self.after_others(self.store.release(request)).await
    }

    async fn read(&self, _: &str) -> Result<RecordView, StoreError> {
        unreachable!("no answer leaves a record out")
    }
}

/// Delivers an event of these texts on this store, in as many records as fit.
async fn deliver_whole(idempotency: &Idempotency, lab: &Lab, body_bytes: usize) -> usize {
    let bytes = Arc::new(AtomicUsize::new(0));
    let service = counting(idempotency, &bytes);
    let (event, count) = event(body_bytes);
    let batch: SqsBatch = serde_json::from_str(&event).unwrap();
    assert!(lab.failures(&service, batch).await.is_empty());
    assert_eq!(bytes.load(Ordering::Relaxed), count * body_bytes);
    assert!(most_alive() <= 10);
    count
}

#[tokio::test]
async fn an_event_of_six_megabytes_of_large_messages_is_done() {
    let lab = Lab::new().await;
    let count = deliver_whole(&lab.idempotency(), &lab, 100_000).await;
    assert!(count > 60, "{count}");
    assert_eq!(lab.records().await, count);
    let at_once = [Step::Claim, Step::Complete].map(|step| lab.requests_of(10, &[step]));
    assert_eq!(lab.wire.most_in_flight(), at_once[0].max(at_once[1]));
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_event_of_six_megabytes_of_small_messages_is_done() {
    let lab = Lab::new().await;
    let rows = Rows::default();
    let idempotency = lab.builder_on(rows.clone()).build().unwrap();
    let count = deliver_whole(&idempotency, &lab, 10).await;
    assert!(count > 9_000, "{count}");
    assert_eq!(rows.completed(), count);
}

fn ten_thousand() -> SqsBatch {
    let ids = messages(10_000);
    batch(ids.iter().map(|id| Record::new(id, json!("x"))))
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn ten_thousand_messages_complete_with_ten_running_at_once() {
    let lab = Lab::new().await;
    let rows = Rows::default();
    let bytes = Arc::default();
    let service = counting(&lab.builder_on(rows.clone()).build().unwrap(), &bytes);
    assert!(lab.failures(&service, ten_thousand()).await.is_empty());
    assert_eq!(bytes.load(Ordering::Relaxed), 10_000);
    assert_eq!(rows.completed(), 10_000);
    // The claim and the completion of each, and nothing else.
    let of_ten = lab.requests_of(10, &[Step::Claim, Step::Complete]);
    assert_eq!(rows.requests.load(Ordering::Relaxed), 1_000 * of_ten);
    let at_once = [Step::Claim, Step::Complete].map(|step| lab.requests_of(10, &[step]));
    let most = rows.alive.most.load(Ordering::Relaxed);
    assert_eq!(most, at_once[0].max(at_once[1]));
    assert!(most_alive() <= 10);
}

/// The time it takes to report one message, including the user's observer.
const REPORT_TIME: Duration = Duration::from_micros(20);

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn ten_thousand_messages_that_never_start_are_reported_in_time_on_one_line() {
    let lab = super::lab().await;
    let logs = Logs::listen();
    let told = Arc::new(AtomicUsize::new(0));
    let (clock, observed) = (lab.clock.clone(), Arc::clone(&told));
    let observer = move |report: &Report| {
        if report.outcome == Outcome::Unprocessed {
            assert_eq!(report.reason, Some(Reason::Deadline));
            observed.fetch_add(1, Ordering::Relaxed);
        }
        clock.advance(REPORT_TIME);
    };
    let idempotency = lab.builder().observer(observer).build().unwrap();
    let table = lab.tables.payments.clone();
    let service = idempotency.sqs(move |message: Message<String>| {
        let put = Transaction::new().put(&table, json!({ "id": message.downstream_key("p") }));
        async { Ok::<_, HandlerError>(put) }
    });
    // The first ten wait for the store until no time is left for anything else.
    for operation in [COMMIT, lab.settles()] {
        lab.wire.always(operation, Fault::Silence(Duration::ZERO));
    }
    let deadline = lab.clock.now() + Duration::from_secs(5);
    let response = lab.process_until(deadline, &service, ten_thousand());
    let response = drive(&lab, response).await.unwrap();
    assert!(lab.clock.now() < deadline, "the invocation is over");
    assert_eq!(response.batch_item_failures.len(), 10_000);
    assert_eq!(told.load(Ordering::Relaxed), 10_000 - 10);
    let warnings = logs
        .levels()
        .into_iter()
        .filter(|level| *level == Level::WARN);
    assert_eq!(warnings.count(), 1);
    assert!(logs.text().contains("9990 messages were not started"));
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn ten_thousand_messages_are_reported_after_few_requests_to_a_dead_store() {
    let lab = Lab::new().await;
    let bytes = Arc::default();
    let service = counting(&lab.idempotency(), &bytes);
    lab.store_fails(&Fault::code("AccessDeniedException"));
    for _ in 0..3 {
        assert_eq!(
            lab.failures(&service, ten_thousand()).await,
            messages(10_000)
        );
        // A claim and its release, or a commit and the read that settles it: of the first ten and
        // at most two more.
        assert!(lab.wire.take_operations().len() <= 24);
        assert!(most_alive() <= 10);
    }
    // Each received one byte.
    let ran = bytes.load(Ordering::Relaxed);
    assert!(ran <= 3 * lab.handlers_without_a_key(12), "{ran} ran");
}
