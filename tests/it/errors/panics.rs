//! Panics of the user's code affect only their own message, wherever they come from.

use std::fmt;
use std::time::Duration;

use lambda_idempotency::internal::{
    ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, GroupAnswer, GroupRequest, RecordView,
    ReleaseAnswer, ReleaseRequest, Store, StoreError,
};
use lambda_idempotency::{
    Clock as _, HandlerError, Key, Message, Outcome, Reason, Report, Transaction,
};
use tracing::Level;

use crate::support::{Lab, Logs, Record, batch, context};

#[derive(Debug)]
struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            panic!("dropped");
        }
    }
}

#[tokio::test]
async fn in_a_destructor_of_a_handler_that_is_cut_off() {
    let (lab, logs) = (Lab::new().await, Logs::listen());
    let clock = lab.clock.clone();
    let service = lab
        .idempotency()
        .sqs(move |message: Message<u32>| {
            let clock = clock.clone();
            async move {
                if message.body == 1 {
                    let _guard = PanicsWhenDropped;
                    clock.advance(Duration::from_secs(29));
                    std::future::pending::<()>().await;
                }
                Ok(())
            }
        })
        .concurrency(1);
    let records = [Record::new("m-0", 0), Record::new("m-1", 1)];
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-1"]);
    assert_eq!(lab.take_reports()[1].reason, Some(Reason::Deadline));
    assert_eq!(lab.record("m-1").await, None, "given back all the same");
    let log = logs.text();
    let line = "a destructor of the handler panicked: dropped";
    assert_eq!(log.matches(line).count(), 1, "{log}");
    // It follows the line about the first message.
    assert_eq!(logs.levels()[..2], [Level::INFO, Level::ERROR], "{log}");
}

#[derive(serde::Deserialize)]
#[serde(from = "u32")]
struct Body {
    _guard: PanicsWhenDropped,
}

impl From<u32> for Body {
    fn from(_: u32) -> Self {
        Self {
            _guard: PanicsWhenDropped,
        }
    }
}

#[tokio::test]
async fn in_a_destructor_of_the_body_of_a_duplicate() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |message: Message<Body>| {
        std::mem::forget(message);
        Ok(())
    });
    let first = [Record::new("m-0", 0), Record::new("m-1", 1)];
    assert!(lab.failures(&service, batch(first)).await.is_empty());
    // A message that was received before is known to be done before its handler runs.
    let again = [Record::new("m-0", 0), Record::new("m-2", 2)]
        .map(|record| record.attribute("ApproximateReceiveCount", "2"));
    lab.take_reports();
    assert!(lab.failures(&service, batch(again)).await.is_empty());
    // The two run concurrently, so either may be reported first.
    for told in lab.take_reports() {
        let expected = match told.message_id.as_deref() {
            Some("m-0") => Outcome::Duplicate,
            _ => Outcome::Completed,
        };
        assert_eq!(told.outcome, expected, "{told:?}");
    }
}

#[tokio::test]
async fn in_a_destructor_of_a_body_that_no_handler_gets() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(async |message: Message<Body>| {
            std::mem::forget(message);
            Ok(())
        })
        .key(Key::attribute("key"));
    let keyless = batch([Record::new("m-0", 0)]);
    assert_eq!(lab.failures(&service, keyless).await, ["m-0"]);
    assert_eq!(lab.take_report().reason, Some(Reason::Key));
    // With a store that refuses the claim, the body is dropped unused.
    let key = serde_json::json!({ "dataType": "String", "stringValue": "k" });
    let late = batch([Record::new("m-0", 0).message_attribute("key", key)]);
    lab.store_fails(&crate::support::Fault::code("AccessDeniedException"));
    assert_eq!(lab.failures(&service, late).await, ["m-0"]);
    assert_eq!(lab.take_report().reason, Some(Reason::Store));
}

/// A store that panics when it commits a group with this message in it.
struct PanicsInGroups<S>(S, &'static str);

impl<S: Store> Store for PanicsInGroups<S> {
    async fn claim(&self, request: &ClaimRequest) -> ClaimAnswer {
        self.0.claim(request).await
    }

    async fn commit(&self, request: &CommitRequest) -> CommitAnswer {
        self.0.commit(request).await
    }

    async fn commit_group(&self, request: &GroupRequest) -> GroupAnswer {
        let mut records = request.commits.iter().flat_map(|commit| &commit.completion);
        if records.any(|record| record.record_id.ends_with(self.1)) {
            panic!("in a group");
        }
        self.0.commit_group(request).await
    }

    async fn release(&self, request: &ReleaseRequest) -> ReleaseAnswer {
        self.0.release(request).await
    }

    async fn read(&self, record_id: &str) -> Result<RecordView, StoreError> {
        self.0.read(record_id).await
    }
}

/// A store that panics in the same way, but before it returns the future.
struct PanicsAtOnce<S>(PanicsInGroups<S>);

impl<S: Store> Store for PanicsAtOnce<S> {
    async fn claim(&self, request: &ClaimRequest) -> ClaimAnswer {
        self.0.claim(request).await
    }

    async fn commit(&self, request: &CommitRequest) -> CommitAnswer {
        self.0.commit(request).await
    }

    fn commit_group(&self, request: &GroupRequest) -> impl Future<Output = GroupAnswer> + Send {
        let mut records = request.commits.iter().flat_map(|commit| &commit.completion);
        if records.any(|record| record.record_id.ends_with(self.0.1)) {
            panic!("at once");
        }
        self.0.commit_group(request)
    }

    async fn release(&self, request: &ReleaseRequest) -> ReleaseAnswer {
        self.0.release(request).await
    }

    async fn read(&self, record_id: &str) -> Result<RecordView, StoreError> {
        self.0.read(record_id).await
    }
}

#[tokio::test]
async fn in_a_store_that_commits_a_group_fails_that_group_only() {
    let lab = Lab::claiming_at_commit().await;
    fails_its_group_only(&lab, PanicsInGroups(lab.store(), "m-0")).await;
    let lab = Lab::claiming_at_commit().await;
    let store = PanicsInGroups(lab.store(), "m-0");
    fails_its_group_only(&lab, PanicsAtOnce(store)).await;
}

async fn fails_its_group_only(lab: &Lab, store: impl Store) {
    let idempotency = lab.builder_on(store).build().unwrap();
    let service = idempotency
        .sqs(async |_: Message<u32>| Ok(()))
        .concurrency(2)
        .group(Duration::from_millis(20));
    let records = (0..6).map(|n| Record::new(&format!("m-{n}"), n));
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-0", "m-1"]);
    for told in lab.take_reports() {
        let is_of_the_group = matches!(told.message_id.as_deref(), Some("m-0" | "m-1"));
        let expected = if is_of_the_group {
            Outcome::Failed
        } else {
            Outcome::Completed
        };
        assert_eq!(told.outcome, expected, "{told:?}");
        assert!(!is_of_the_group || told.error.unwrap().contains("the store panicked"));
    }
}

/// An error whose text can't be formatted.
#[derive(Debug)]
struct Unspeakable {
    panics: bool,
}

impl fmt::Display for Unspeakable {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.panics {
            panic!("display");
        }
        Err(fmt::Error)
    }
}

impl std::error::Error for Unspeakable {}

#[tokio::test]
async fn in_the_text_of_the_handler_s_own_error() {
    for panics in [true, false] {
        let lab = Lab::new().await;
        let idempotency = lambda_idempotency::Idempotency::builder(lab.store())
            .consumer("tests")
            .claim(lab.mode.claim())
            .clock(lab.clock.clone())
            .build()
            .unwrap();
        let service = idempotency.sqs(move |message: Message<u32>| async move {
            if message.body == 0 {
                return Err(HandlerError::from(Unspeakable { panics }));
            }
            Ok(())
        });
        let records = [Record::new("m-0", 0), Record::new("m-1", 1)];
        assert_eq!(lab.failures(&service, batch(records)).await, ["m-0"]);
        assert_eq!(lab.record("m-0").await, None);
    }
}

struct PanicsWhenWritten;

impl serde::Serialize for PanicsWhenWritten {
    fn serialize<S: serde::Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        panic!("written")
    }
}

#[tokio::test]
async fn in_everything_that_is_called_for_a_message() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let fine = async |_: Message<u32>| Ok(());
    let record = || batch([Record::new("m", 0)]);

    let result = async |_: Message<u32>| Ok(Transaction::new().returning(PanicsWhenWritten));
    assert_eq!(
        lab.failures(&idempotency.sqs(result), record()).await,
        ["m"]
    );
    let skip = idempotency.sqs(fine).skip_if(|_| panic!("skip"));
    assert_eq!(lab.failures(&skip, record()).await, ["m"]);
    let key = idempotency
        .sqs(fine)
        .key_by(|_: &u32| -> String { panic!("key") });
    assert_eq!(lab.failures(&key, record()).await, ["m"]);
    let decode = idempotency.sqs_with(|_| panic!("decode"), fine);
    assert_eq!(lab.failures(&decode, record()).await, ["m"]);
    let at_once =
        |_: Message<u32>| -> std::future::Ready<Result<(), HandlerError>> { panic!("go") };
    assert_eq!(
        lab.failures(&idempotency.sqs(at_once), record()).await,
        ["m"]
    );

    for report in lab.take_reports() {
        assert_eq!(
            (report.outcome, report.reason),
            (Outcome::Failed, Some(Reason::Panic))
        );
    }
    assert_eq!(lab.record("m").await, None);
}

/// An error that panics when it is dropped.
#[derive(Debug)]
struct Dropped {
    _guard: PanicsWhenDropped,
}

impl fmt::Display for Dropped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("refused")
    }
}

impl std::error::Error for Dropped {}

#[tokio::test]
async fn in_a_destructor_of_the_handler_s_error_or_of_a_panic_s_payload() {
    let lab = Lab::new().await;
    let observer = |report: &Report| {
        if report.message_id.as_deref() == Some("m-0") {
            std::panic::panic_any(PanicsWhenDropped);
        }
    };
    let observed = lab.builder().observer(observer).build().unwrap();
    let one = batch([Record::new("m-0", 0)]);
    let service = observed.sqs(async |_: Message<u32>| Ok(()));
    assert!(lab.failures(&service, one).await.is_empty());
    let told = lab.take_report();
    assert_eq!(told.outcome, Outcome::Completed, "the other observer's");

    let service = lab
        .idempotency()
        .sqs(async |message: Message<u32>| match message.body {
            1 => Err(HandlerError::from(Dropped {
                _guard: PanicsWhenDropped,
            })),
            2 => std::panic::panic_any(PanicsWhenDropped),
            _ => Ok(()),
        })
        .concurrency(1);
    let records = (1..4).map(|n| Record::new(&format!("m-{n}"), n));
    assert_eq!(lab.failures(&service, batch(records)).await, ["m-1", "m-2"]);
    let reasons: Vec<_> = lab.take_reports().iter().map(|told| told.reason).collect();
    let expected = [Some(Reason::Handler), Some(Reason::Panic), None];
    assert_eq!(reasons, expected);
}

#[tokio::test]
async fn in_a_destructor_of_the_result() {
    #[derive(serde::Serialize)]
    struct Result {
        #[serde(skip)]
        _guard: PanicsWhenDropped,
    }
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |_: Message<u32>| {
        let result = Result {
            _guard: PanicsWhenDropped,
        };
        Ok(Transaction::new().returning(result))
    });
    let one = batch([Record::new("m-0", 0)]);
    assert!(lab.failures(&service, one).await.is_empty());
    assert_eq!(lab.take_report().outcome, Outcome::Completed);
}

#[tokio::test]
async fn in_a_destructor_of_an_error_that_another_attempt_made_pointless() {
    let lab = Lab::claiming_first().await;
    let clock = lab.clock.skewed(3_600);
    let deadline = clock.now() + Duration::from_secs(30);
    let other = lab.builder().clock(clock).build().unwrap();
    let other = other.sqs(async |_: Message<u32>| Ok(()));
    let service = lab.idempotency().sqs(move |_: Message<u32>| {
        let other = other.clone();
        async move {
            // Its lease has ended by the other one's clock, so that one takes over and completes.
            let again = batch([Record::new("m-0", 0)]);
            other.process(again, &context(deadline)).await?;
            let error = Dropped {
                _guard: PanicsWhenDropped,
            };
            Err::<(), _>(HandlerError::from(error))
        }
    });
    let one = batch([Record::new("m-0", 0)]);
    assert!(lab.failures(&service, one).await.is_empty());
    let outcomes: Vec<_> = lab.take_reports().iter().map(|told| told.outcome).collect();
    assert_eq!(outcomes, [Outcome::Completed, Outcome::Duplicate]);
}

#[tokio::test]
async fn the_value_that_serde_quotes_in_a_panic_is_left_out() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let work = async || {
        let number: u64 = serde_json::from_str(r#""4111-1111""#).unwrap();
        Ok(Transaction::new().returning(number.to_string()))
    };
    let error = lab
        .run_under(&idempotency, "k", work)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("expected u64") && !error.contains("4111"),
        "{error}"
    );
}

#[tokio::test]
async fn the_text_that_a_slice_quotes_in_a_panic_is_left_out() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    for (start, end) in [(0, 2), (0, 99), (99, 100), (4, 3)] {
        let work = async move || Ok(Transaction::new().returning("Jürgen"[start..end].to_owned()));
        let error = lab.run_under(&idempotency, "k", work).await.unwrap_err();
        let told = error.to_string();
        assert!(told.contains("panicked") && !told.contains('ü'), "{told}");
    }
}
