//! Events and stream records that meet the claim of another attempt (W1 to W4).

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use lambda_idempotency::stream::{KinesisRecord, StreamEvent, StreamService};
use lambda_idempotency::{
    Error, Event, EventService, HandlerError, IdempotencyBuilder, Message, Transaction, Update,
};
use lambda_idempotency_testing::{ManualClock, Request, Sandbox, Stream, TestError};
use serde_json::{Value, json};
use tokio::sync::Notify;

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUTS: [u32; 8] = [3, 5, 30, 60, 62, 120, 300, 900];

/// What the handler does, and when it has run.
#[derive(Default)]
struct Script {
    /// The function's timeout in seconds.
    timeout: AtomicU32,
    failures: AtomicU32,
    /// The number of runs that wait for `proceed`.
    holds: AtomicU32,
    is_held: Notify,
    proceed: Notify,
    runs: Mutex<Vec<SystemTime>>,
}

async fn sandbox(timeout: u32) -> Result<Sandbox, TestError> {
    let builder = Sandbox::builder().table("sums", ["id"]);
    let lab = builder.timeout(SECOND * timeout).start().await?;
    lab.fake::<Script>()
        .timeout
        .store(timeout, Ordering::SeqCst);
    Ok(lab)
}

fn context(lab: &Sandbox) -> lambda_runtime::Context {
    let timeout = lab.fake::<Script>().timeout.load(Ordering::SeqCst);
    lambda_idempotency_testing::sqs::context(lab.now() + SECOND * timeout)
}

async fn count(lab: Sandbox) -> Result<Transaction, HandlerError> {
    let script = lab.fake::<Script>();
    let take = |left: &AtomicU32| {
        let less = |left: u32| left.checked_sub(1);
        (left.try_update(Ordering::SeqCst, Ordering::SeqCst, less)).is_ok()
    };
    script.runs.lock().unwrap().push(lab.now());
    if take(&script.holds) {
        script.is_held.notify_one();
        script.proceed.notified().await;
    }
    if take(&script.failures) {
        return Err("later".into());
    }
    let update = Update::of("sums").key("id", "all").add("n :one");
    Ok(Transaction::new().write(update.value(":one", 1)))
}

async fn sum(lab: &Sandbox) -> Result<u64, TestError> {
    let items = lab.items::<Value>("sums").await?;
    Ok(items.iter().filter_map(|item| item["n"].as_u64()).sum())
}

fn events(lab: &Sandbox, builder: IdempotencyBuilder) -> EventService<Value> {
    let lab = lab.clone();
    let handler = move |_: Message<Value, Event>| count(lab.clone());
    builder.build().unwrap().event(handler)
}

fn records(lab: &Sandbox) -> StreamService<u32, KinesisRecord> {
    let (idempotency, lab) = (lab.idempotency().build().unwrap(), lab.clone());
    idempotency.kinesis(move |_: Message<u32, KinesisRecord>| count(lab.clone()))
}

/// Invokes the function with this file of the repository's events. Returns `None` after a crash.
async fn invoke(
    lab: &Sandbox,
    service: &EventService<Value>,
    name: &str,
) -> Option<Result<Value, Error>> {
    let file = format!(
        "{}/../events/single/{name}.json",
        env!("CARGO_MANIFEST_DIR")
    );
    let event = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    let response = lab.invoke(service.process(event, &context(lab))).await?;
    Some(response.map(|response| serde_json::to_value(response).unwrap()))
}

#[tokio::test]
async fn the_retry_that_follows_a_crash_saves_the_event() -> Result<(), TestError> {
    // Lambda pauses for one minute before its first retry, and for two before its last.
    for (timeout, (failures, pause)) in TIMEOUTS
        .into_iter()
        .flat_map(|timeout| [(0, 60), (1, 120)].map(|case| (timeout, case)))
    {
        let lab = sandbox(timeout).await?;
        let service = events(&lab, lab.idempotency());
        lab.fake::<Script>()
            .failures
            .store(failures, Ordering::SeqCst);
        for _ in 0..failures {
            invoke(&lab, &service, "sns").await.unwrap().unwrap_err();
            lab.advance(SECOND * 60);
        }
        lab.crash_before(Request::Commit);
        assert!(invoke(&lab, &service, "sns").await.is_none());
        lab.advance(SECOND * pause);
        invoke(&lab, &service, "sns").await.unwrap()?;
        assert_eq!(sum(&lab).await?, 1, "{timeout} s");
    }
    Ok(())
}

#[tokio::test]
async fn two_retries_save_the_records_of_a_stream_after_a_crash() -> Result<(), TestError> {
    for timeout in TIMEOUTS {
        let lab = sandbox(timeout).await?;
        let service = records(&lab);
        let stream = Stream::kinesis("numbers", lab.clock()).partial_responses();
        let mut stream = stream.max_retry_attempts(2);
        for number in 0..5 {
            stream.put(&(number % 3).to_string(), &number);
        }
        lab.crash_before(Request::Commit);
        let function = async |event, context| {
            let response = service.process(serde_json::from_value::<StreamEvent>(event)?, &context);
            Ok::<_, TestError>(serde_json::to_value(response.await?)?)
        };
        stream.drain(&lab, function).await;
        assert!(stream.discarded().is_empty(), "{timeout} s");
        assert_eq!(sum(&lab).await?, 5, "{timeout} s");
    }
    Ok(())
}

#[tokio::test]
async fn no_handler_starts_with_less_than_three_seconds() -> Result<(), TestError> {
    for (pause, runs) in [(2, 1), (4, 2)] {
        let lab = sandbox(30).await?;
        let service = events(&lab, lab.idempotency().max_commit_reserve(SECOND));
        lab.crash_before(Request::Commit);
        assert!(invoke(&lab, &service, "sns").await.is_none());
        lab.advance(SECOND * pause);
        let ended = invoke(&lab, &service, "sns").await.unwrap();
        assert_eq!(ended.is_err_and(|error| error.is_in_progress()), runs == 1);
        assert_eq!(lab.fake::<Script>().runs.lock().unwrap().len(), runs);
    }
    Ok(())
}

#[tokio::test]
async fn a_pipe_waits_unless_it_reads_a_queue() -> Result<(), TestError> {
    for (name, waits) in [("pipe-from-kinesis", true), ("pipe-from-sqs", false)] {
        let lab = sandbox(30).await?;
        let service = events(&lab, lab.idempotency()).pipe();
        lab.crash_after(Request::Claim);
        assert!(invoke(&lab, &service, name).await.is_none());
        lab.advance(SECOND * 10);
        let response = invoke(&lab, &service, name).await.unwrap()?;
        assert_eq!(response["batchItemFailures"] == json!([]), waits, "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn waiting_records_hold_up_no_other_record() -> Result<(), TestError> {
    let lab = sandbox(30).await?;
    let service = records(&lab).concurrency(2);
    let mut stream = Stream::kinesis("numbers", lab.clock());
    for number in 0..6 {
        stream.put(&number.to_string(), &number);
    }
    let event = stream.next_batch().unwrap().event().clone();
    let deliver = async |records: &[Value]| {
        let event: StreamEvent = serde_json::from_value(json!({ "Records": records })).unwrap();
        lab.invoke(service.process(event, &context(&lab))).await
    };
    let all = event["Records"].as_array().unwrap();
    for record in all[..2].chunks(1) {
        lab.crash_after(Request::Claim);
        assert!(deliver(record).await.is_none());
    }
    let lease_end = lab.now() + SECOND * 30;
    lab.advance(SECOND * 10);
    deliver(all).await.unwrap()?;
    let runs = lab.fake::<Script>().runs.lock().unwrap().clone();
    let has_waited = Vec::from_iter(runs.iter().map(|time| *time > lease_end));
    assert_eq!(has_waited, [false, false, false, false, true, true]);
    assert_eq!(sum(&lab).await?, 6);
    Ok(())
}

#[tokio::test]
async fn a_copy_ends_as_soon_as_the_running_attempt_has() -> Result<(), TestError> {
    for failures in [0, 1] {
        let lab = sandbox(30).await?;
        let (service, script) = (events(&lab, lab.idempotency()), lab.fake::<Script>());
        script.holds.store(1, Ordering::SeqCst);
        script.failures.store(failures, Ordering::SeqCst);
        let start = lab.now();
        let copy = async {
            script.is_held.notified().await;
            let requests = lab.wire().count();
            let let_go = async {
                while lab.wire().count() == requests {
                    tokio::task::yield_now().await;
                }
                lab.wire().settled().await;
                script.proceed.notify_one();
            };
            tokio::join!(invoke(&lab, &service, "sns"), let_go).0
        };
        let (first, copy) = tokio::join!(invoke(&lab, &service, "sns"), copy);
        assert_eq!(first.unwrap().is_err(), failures == 1);
        copy.unwrap()?;
        assert_eq!(sum(&lab).await?, 1);
        assert!(lab.now() < start + SECOND * 5);
    }
    Ok(())
}

#[tokio::test]
async fn a_copy_does_not_move_the_clock_while_the_test_holds_an_attempt_up() -> Result<(), TestError>
{
    let lab = sandbox(30).await?;
    let (service, script) = (events(&lab, lab.idempotency()), lab.fake::<Script>());
    script.holds.store(1, Ordering::SeqCst);
    let start = lab.now();
    let copy = async {
        script.is_held.notified().await;
        let ended = invoke(&lab, &service, "sns").await;
        script.proceed.notify_one();
        ended
    };
    let (first, copy) = tokio::join!(invoke(&lab, &service, "sns"), copy);
    first.unwrap()?;
    assert!(copy.unwrap().unwrap_err().is_in_progress());
    assert_eq!((lab.now(), sum(&lab).await?), (start, 1));
    Ok(())
}

#[tokio::test]
async fn a_wait_fails_on_a_clock_that_stands() -> Result<(), TestError> {
    let lab = sandbox(30).await?;
    let service = events(&lab, lab.idempotency());
    lab.crash_before(Request::Commit);
    assert!(invoke(&lab, &service, "sns").await.is_none());
    let clock = ManualClock::standing();
    clock.set(lab.now());
    let service = events(&lab, lab.idempotency().clock(clock));
    let ended = invoke(&lab, &service, "sns").await.unwrap();
    assert!(ended.unwrap_err().is_in_progress());
    Ok(())
}
