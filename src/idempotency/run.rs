//! [`Idempotency::run`], which protects work that does not arrive as a message.
//!
//! `run` makes a record id from its key and a fingerprint from its payload, lets the engine make
//! one attempt, and turns the report into a [`Done`] or an error. HTTP requests use the middle
//! part, `run_once`, too.

use std::any::{type_name, type_name_of_val};
use std::future::poll_fn;
use std::time::SystemTime;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::{Instrument as _, Span};

use super::parked::Redrive;
use super::parked_duplicate::fail_if_parked;
use super::{CallKey, Enclosing, Hints, Idempotency, KeyOrUnprotected, Shared};
use crate::engine::{Deadlines, Sibling, Surroundings, WorkError};
use crate::error::{Error, ErrorKind};
use crate::json;
use crate::message::steps::{Lineage, OpenRun, RunId, reject_key_of_outer_run};
use crate::message::{Attempt, HandlerError, SourceKind};
use crate::protocol::fingerprint::{Fingerprint, Fingerprints};
use crate::protocol::record_id::{Namespace, RecordKey, given_key};
use crate::protocol::retention::Retention;
use crate::protocol::verdict::Redelivery;
use crate::report::{self, Outcome, Reason, Report, SpanFields};
use crate::runtime::panic;
use crate::sending::outbox::Rows;
use crate::transaction::{IntoTransaction, Prepared, Transaction};

/// The closure of a `run` or of an HTTP request. It is boxed, so that the code that runs it is
/// compiled only once.
type BoxedWork<'w> =
    Box<dyn FnOnce(Attempt) -> BoxFuture<'w, Result<Prepared, WorkError>> + Send + 'w>;

/// How the attempt of a `run` has ended.
pub(crate) struct RunEnd {
    pub(crate) report: Report,
    /// Whether a lost race has ended the `run` inside a message's handler. The message then reports
    /// for the `run` (R11).
    pub(crate) has_lost_in_handler: bool,
}

impl Idempotency {
    /// Runs the closure `work` and commits its writes, unless that was already done for this key.
    /// Use it for work that does not arrive as a message, such as a scheduled job. The manual has
    /// more in `docs/run.md`.
    ///
    /// ```
    /// use lambda_idempotency::{Attempt, Done, Error, Idempotency, Transaction};
    /// # use std::time::SystemTime;
    /// # async fn call(idempotency: Idempotency, deadline: SystemTime) -> Result<(), Error> {
    /// let order = serde_json::json!({ "id": "o-1", "amount": 4000 });
    /// let done = idempotency
    ///     .run("o-1", &order, deadline, |_attempt: Attempt| async {
    ///         Ok(Transaction::new().put("orders", &order).returning("accepted".to_owned()))
    ///     })
    ///     .await?;
    /// match done {
    ///     Done::Completed(result) => println!("{result}"),
    ///     Done::Duplicate(result) => println!("again {result:?}"),
    ///     Done::Stale => println!("outdated"),
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// - `key` names the operation. It is a string or another [`CallKey`]. Each consumer has its
    ///   own keys, and a string never refers to the record of a message with the same key. The key
    ///   protects the work only for the [retention](crate::IdempotencyBuilder::retention). A key
    ///   that ends in `#redrive` reprocesses a parked stream record: see
    ///   `docs/parking.md#reprocess-a-parked-item`.
    /// - `payload` is the input of the work. It is compared, as canonical JSON, with the payload of
    ///   the call that completed this key or started a step under it. So the same input must
    ///   serialize to the same JSON. Pass `&()` if the work has no input. The crate then compares
    ///   nothing.
    /// - `deadline` is the time until which this call claims the key. The crate drops the closure's
    ///   future shortly before the deadline, so that there is time left to commit or to release the
    ///   claim. A deadline that is more than 24 hours in the future or more than 15 minutes in the
    ///   past can't have come from Lambda, so the crate uses
    ///   [`fallback_deadline`](crate::IdempotencyBuilder::fallback_deadline) instead.
    ///
    /// Before you call `run` inside the handler of a message or of an HTTP request, read
    /// `docs/run.md#use-run-inside-a-handler`. It says which key to choose, and who owns the
    /// record.
    ///
    /// # Errors
    ///
    /// The error's [`kind`](Error::kind) says what went wrong. Steps may have taken effect after
    /// any error. This call has applied none of its writes, with one possible exception: after
    /// [`is_unknown`](Error::is_unknown), call again with the same key to find out. Three other
    /// errors often need their own handling:
    ///
    /// - [`is_in_progress`](Error::is_in_progress): another call has claimed the key, so call again
    ///   later. You also get this error inside a `run` call with the same key, if both calls use one
    ///   `Idempotency` or its clones. Calling again does not help there.
    /// - [`is_payload_mismatch`](Error::is_payload_mismatch): the key was used with a different
    ///   payload.
    /// - [`is_unreadable_result`](Error::is_unreadable_result): the work *is* done, but its stored
    ///   result can't be read as your type.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If you drop its future, the writes may or may not be
    /// committed, and the key stays claimed until the deadline. So await each `run` call to
    /// completion: use `join!` or `join_all`, and check the errors afterward. `try_join!` drops the
    /// other calls at the first error.
    ///
    /// Inside a message's handler, a `run` call whose optimistic lock has failed delays its error
    /// for up to five seconds, until the concurrent `run` calls have finished or failed in the same
    /// way. Any other error is returned immediately.
    pub async fn run<T, F, Fut>(
        &self,
        key: impl Into<CallKey>,
        payload: &(impl Serialize + Sync + ?Sized),
        deadline: SystemTime,
        work: F,
    ) -> Result<Done<T::Result>, Error>
    where
        F: FnOnce(Attempt) -> Fut + Send,
        Fut: Future<Output = Result<T, HandlerError>> + Send,
        T: IntoTransaction,
        T::Result: DeserializeOwned,
    {
        let keys = &self.shared.engine.key_attributes;
        let work = |attempt| async move {
            let transaction = work(attempt).await?.into_transaction();
            check_readable(&transaction)?;
            Ok(transaction.prepare(keys)?)
        };
        let key = prepare_run_key(key.into(), payload, &self.shared);
        // Boxing hides the type of this large future. Otherwise the compiler would analyze it again
        // for each caller, which slows down the user's build.
        let run = self.run_boxed(key, deadline, Box::new(|attempt| work(attempt).boxed()));
        yield_if_failed_at_once(run.boxed()).await
    }

    /// Does the part of [`run`](Self::run) that need not be compiled for each closure: it links the
    /// `run` to a surrounding handler, makes the attempt, and converts the report. `key` is the
    /// result of `prepare_run_key`.
    async fn run_boxed<R: DeserializeOwned>(
        &self,
        key: Result<RunKey, Error>,
        deadline: SystemTime,
        work: BoxedWork<'_>,
    ) -> Result<Done<R>, Error> {
        let RunKey {
            subject,
            record_id,
            retention,
            redrive,
            is_shared_by_clients,
        } = match key {
            Ok(found) => found,
            Err(error) => return done(self.report_early_failure(None, error)),
        };
        let id = RunId {
            instance: self.shared.instance,
            record_id,
        };
        if let Err(error) = reject_key_of_outer_run(&id) {
            return done(self.report_early_failure(None, error));
        }
        let enclosing = Enclosing::current();
        let sibling = enclosing.races.clone().map(Sibling::begin);
        let engine = &self.shared.engine;
        let open = match OpenRun::begin(id, engine.store.table(), engine.steps).await {
            Ok(open) => open,
            Err(blocked) => return done(self.report_early_failure(None, blocked.into())),
        };
        let deadlines = self.shared.deadlines(deadline);
        let checked = async {
            if let KeyOrUnprotected::Key {
                key: RecordKey::Own(key),
                ..
            } = &subject
            {
                open.require_stable_key(key)?;
            }
            self.shared
                .block_if_forgotten(&open, retention, deadlines)
                .await
        };
        if let Err(error) = checked.await {
            open.end(Some(&error));
            return done(self.report_early_failure(None, error));
        }
        let run = &open;
        let mut lineage = run.lineage();
        if is_shared_by_clients {
            lineage.client = None;
        }
        let work = |mut attempt: Attempt| async move {
            run.attach(&attempt.step_context);
            if let Some(redrive) = redrive {
                let continued = self.shared.continue_parked(&mut attempt, redrive);
                continued.await.map_err(WorkError::NotRun)?;
            }
            work(attempt).await
        };
        let work = Box::new(|attempt| work(attempt).boxed());
        let (ended, _) = self
            .run_once(None, subject, enclosing, lineage, deadlines, work)
            .await;
        if ended.has_lost_in_handler
            && let Some(loser) = sibling
        {
            // R13. The error of another loser may cancel this wait, and that cuts nothing short.
            open.end(ended.report.error.as_ref());
            let clock = engine.clock.as_ref();
            loser.wait_for_others(deadlines.deadline, clock).await;
            return done(ended.report);
        }
        let result = done(ended.report);
        open.end(result.as_ref().err());
        result
    }

    /// Makes one attempt at the work, publishes its report, and sends the outbox messages that it
    /// has committed. `source` is `None` for a `run`. Also returns the span of the work.
    pub(crate) async fn run_once(
        &self,
        source: Option<SourceKind>,
        subject: KeyOrUnprotected,
        enclosing: Enclosing,
        lineage: Lineage,
        deadlines: Deadlines,
        work: BoxedWork<'_>,
    ) -> (RunEnd, Span) {
        let shared = &self.shared;
        let feature = source.map_or("`Idempotency::run`", |_| "`Idempotency::http`");
        if let Err(error) = shared.require_records(feature) {
            panic::drop_contained(work, "the handler");
            let ended = RunEnd {
                report: self.report_early_failure(source, error),
                has_lost_in_handler: false,
            };
            return (ended, Span::none());
        }
        let span = self.span();
        let started = shared.engine.clock.now();
        let mut hints = Hints::default();
        // I10. The id of a request's record already has its client.
        if source.is_none() {
            hints.client = lineage.client.as_deref();
        }
        let (protection, why_unprotected) = shared.protect(subject, hints, &span);
        let surroundings = Surroundings {
            locks: enclosing.locks,
            x_ray: enclosing.x_ray.clone(),
            host: enclosing.host,
            lineage,
            ..Surroundings::default()
        };
        let races = enclosing.races.map(|races| races.inside(&protection.id));
        let rows = Rows::default();
        let inner = Enclosing {
            locks: surroundings.locks_to_lend(),
            races: races.clone(),
            rows: Some(rows.clone()),
            x_ray: enclosing.x_ray,
            host: enclosing.host,
        };
        let work = |attempt| inner.around(work(attempt));
        let engine = &shared.engine;
        let attempt = span.in_scope(|| {
            engine.attempt(protection.clone(), deadlines, started, surroundings, work)
        });
        let mut attempt = attempt.instrument(span.clone()).await;
        let has_lost_in_handler =
            races.is_some_and(|races| races.note_end(&protection.id, &mut attempt));
        shared.keep_row(&mut attempt, &rows);
        let mut report = shared.report(attempt, &protection, why_unprotected, started);
        if source.is_none() {
            report.error.iter_mut().for_each(Error::advise_run_caller);
        }
        fail_if_parked(&mut report, Redelivery::Caller);
        // R11. The message's report counts this lost race. Alarms would count it as a failure.
        if !has_lost_in_handler {
            report = self.publish(source, report, &span);
        }
        let sending = rows.flush(enclosing.rows.as_ref(), deadlines, engine.clock.as_ref());
        sending.instrument(span.clone()).await;
        let ended = RunEnd {
            report,
            has_lost_in_handler,
        };
        (ended, span)
    }

    /// Reads the record of an HTTP request that can't run. If the request is a duplicate, publishes
    /// its report, and returns the report with its span.
    #[cfg(feature = "http")]
    pub(crate) async fn find_completed_request(
        &self,
        subject: KeyOrUnprotected,
        deadlines: Deadlines,
    ) -> Option<(Report, Span)> {
        let shared = &self.shared;
        let span = self.span();
        let started = shared.engine.clock.now();
        let (protection, _) = shared.protect(subject, Hints::default(), &span);
        let read = shared.engine.read_duplicate(&protection, deadlines);
        let duplicate = read.instrument(span.clone()).await?;
        let mut attempt = crate::engine::AttemptReport::without_requests(Ok(duplicate));
        attempt.totals.requests = 1;
        let report = shared.report(attempt, &protection, None, started);
        Some((self.publish(Some(SourceKind::Http), report, &span), span))
    }

    /// Publishes and returns the report for work that fails before its attempt, for example because
    /// its key is invalid.
    pub(crate) fn report_early_failure(&self, source: Option<SourceKind>, error: Error) -> Report {
        let started = self.shared.engine.clock.now();
        let report = self.shared.report_error(error, started);
        self.publish(source, report, &self.span())
    }

    fn span(&self) -> Span {
        report::span(&SpanFields {
            consumer: &self.shared.consumer,
            source: None,
            message_id: None,
            receive_count: None,
            trace_header: None,
        })
    }

    /// Logs a report and passes it to the observers.
    fn publish(&self, source: Option<SourceKind>, mut report: Report, span: &Span) -> Report {
        report.source = source;
        report::log(span, &report, self.shared.engine.log_keys);
        report::tell(span, &self.shared.observers, &report);
        report::flush(&self.shared.observers);
        report
    }
}

/// What the key and the payload of a `run` say about its record.
struct RunKey {
    subject: KeyOrUnprotected,
    record_id: String,
    retention: Retention,
    /// What the `run` needs to reprocess a parked stream record, if the key ends in `#redrive`.
    redrive: Option<Redrive>,
    /// Whether the record has no HTTP client as its owner.
    is_shared_by_clients: bool,
}

/// Checks the key of a `run`, and computes the fingerprint of its payload.
fn prepare_run_key(
    key: CallKey,
    payload: &(impl Serialize + ?Sized),
    shared: &Shared,
) -> Result<RunKey, Error> {
    let CallKey {
        mut key,
        namespace,
        is_shared_by_clients,
    } = key;
    let redrive = Redrive::take_from_key(&mut key, &shared.consumer);
    let is_redrive = redrive.is_some();
    // P1. A user reprocesses a parked item with its redrive key, or with the key of its message. The
    // item stays in the parking table, so the same script may run again in a year. Only this record
    // then keeps the work from being repeated, so it is kept as long as possible.
    let retention = if namespace == Namespace::Messages || is_redrive {
        Retention::LONGEST
    } else {
        shared.retention
    };
    // A redrive key leads to the same record whether it is given as a string or through
    // `CallKey::of_message`.
    let namespace = if is_redrive {
        Namespace::Runs
    } else {
        namespace
    };
    let key = match key {
        RecordKey::Own(key) => RecordKey::Own(given_key(key, "the key of a `run` call")?),
        powertools_key => {
            shared.require_retention()?;
            powertools_key
        }
    };
    let json = serde_json::to_string(payload).map_err(no_fingerprint)?;
    let fingerprint = if type_name_of_val(payload).trim_start_matches('&') == type_name::<()>() {
        // S13. A `run` without a payload usually stores no fingerprint. But another attempt may bring
        // a payload to the key of a message, or to a redrive key. A fixed fingerprint then keeps
        // that payload from getting the results of this attempt's steps.
        let may_differ = namespace == Namespace::Messages || is_redrive;
        (shared.engine.steps && may_differ).then(Fingerprint::no_payload)
    } else {
        Some(Fingerprint::from_run(&json).map_err(no_fingerprint)?)
    };
    let record_id = key.record_id(namespace, &shared.consumer);
    let subject = KeyOrUnprotected::Key {
        namespace,
        key,
        fingerprints: Fingerprints::only(fingerprint),
        retention,
    };
    Ok(RunKey {
        subject,
        record_id,
        retention,
        redrive: redrive.map(|redrive| redrive.with_payload(&json)),
        is_shared_by_clients: is_shared_by_clients || is_redrive,
    })
}

/// The result of [`Idempotency::run`]: the work is done, either by this call or by an earlier call
/// with the same key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done<R> {
    /// This call ran the closure and committed its writes. The value is the closure's result.
    Completed(R),
    /// An earlier call completed the key, and this is the result that it stored.
    ///
    /// The value is `None` if no result was stored, as after [`Stale`](Self::Stale). For the result
    /// type `()`, the value is always `Some`, so return a different type if you need to know
    /// whether the earlier call was stale.
    Duplicate(Option<R>),
    /// A version guard has shown that the work is outdated, so the key is completed, and nothing
    /// was written.
    ///
    /// Usually the table already has a newer version, or the same version with the same contents:
    /// see `docs/outcomes.md#stale`.
    Stale,
}

impl<R> Done<R> {
    /// Returns the result, whether this call or an earlier call produced it.
    ///
    /// ```
    /// use lambda_idempotency::Done;
    ///
    /// assert_eq!(Done::Duplicate(Some(7)).into_result(), Some(7));
    /// assert_eq!(Done::<u32>::Stale.into_result(), None);
    /// ```
    pub fn into_result(self) -> Option<R> {
        match self {
            Self::Completed(result) => Some(result),
            Self::Duplicate(result) => result,
            Self::Stale => None,
        }
    }
}

/// Awaits a `run`, and yields to the runtime if it has failed without ever waiting. A handler that
/// retries such a `run` in a loop would otherwise block the other messages of its batch (I6).
///
/// A `run` that has waited does not yield. The order of the batch's next requests would then depend
/// on which answers arrive during the yield, and the test kit could not repeat a case.
async fn yield_if_failed_at_once<R>(mut run: BoxFuture<'_, Result<R, Error>>) -> Result<R, Error> {
    let mut has_waited = false;
    let result = poll_fn(|context| {
        let polled = run.poll_unpin(context);
        has_waited |= polled.is_pending();
        polled
    });
    let error = match result.await {
        Ok(done) => return Ok(done),
        Err(error) => error,
    };
    if !has_waited {
        tokio::task::yield_now().await;
    }
    Err(error)
}

/// Converts the report of a `run` into its return value.
fn done<R: DeserializeOwned>(report: Report) -> Result<Done<R>, Error> {
    if let Some(error) = report.error {
        return Err(error);
    }
    if report.reason == Some(Reason::Stale) {
        return Ok(Done::Stale);
    }
    let result = match &report.result {
        Some(json) => read_result(json).map(Some).map_err(|error| {
            Error::new(
                ErrorKind::UnreadableResult,
                format!(
                    "the work is done, but its stored result is of another type ({}); change your result \
                     type so that it can also read the results that are already stored",
                    json::describe(&error)
                ),
            )
        })?,
        // The result `()` is never stored, so it is created here. For any other type, a missing
        // result means that the earlier `run` was stale, and no value may be made up.
        None if type_name::<R>() == type_name::<()>() => serde_json::from_str("null").ok(),
        None => None,
    };
    match (report.outcome, result) {
        (Outcome::Completed | Outcome::Unprotected, Some(result)) => Ok(Done::Completed(result)),
        (_, result) => Ok(Done::Duplicate(result)),
    }
}

/// Deserializes a stored result. Powertools may have stored a string without quotes, so text such
/// as `4711` is also tried as a string if `R` does not accept it as JSON.
fn read_result<R: DeserializeOwned>(stored: &str) -> Result<R, serde_json::Error> {
    json::from_str(stored).or_else(|error| {
        let is_other = stored.trim() == "null" || stored.trim_start().starts_with(['{', '[', '"']);
        let text = (!is_other).then(|| json::from_str(&serde_json::to_string(stored)?));
        // A native map of DynamoDB loses the order of its members, but some enums can only be read
        // with their tag first.
        let reordered = || json::from_str(&json::with_tags_first(stored)?);
        text.unwrap_or_else(reordered).map_err(|_| error)
    })
}

/// Checks that the result of the transaction, and of each alternative, can be read back from its
/// JSON. Otherwise the commit would succeed, and every duplicate would fail.
fn check_readable<R: Serialize + DeserializeOwned>(
    transaction: &Transaction<R>,
) -> Result<(), HandlerError> {
    // `prepare` rejects a result that can't be written.
    if let Ok(json) = serde_json::to_string(transaction.result()) {
        let read = json::from_str::<R>(&json).map_err(|error| {
            format!(
                "the result can't be read back from the JSON that it is stored as: {}",
                json::describe(&error)
            )
        })?;
        if !json::reads_back(transaction.result(), &json, &read) {
            return Err(format!("the result {}", json::CHANGES_WHEN_READ).into());
        }
    }
    transaction.alternative().map_or(Ok(()), check_readable)
}

fn no_fingerprint(error: serde_json::Error) -> Error {
    Error::new(
        ErrorKind::InvalidKey,
        "the payload can't be serialized as JSON, so it has no fingerprint. Pass the same input \
         as a type that can be serialized, and `&()` only if the work has no input. More: \
         docs/run.md#if-the-payload-changes",
    )
    .with_source(json::describe(&error))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;
    use crate::store::{
        ClaimAnswer, ClaimRequest, CommitAnswer, CommitRequest, RecordView, ReleaseAnswer,
        ReleaseRequest, Store, StoreError,
    };

    /// Preparing a key sends no request.
    struct SilentStore;

    impl Store for SilentStore {
        async fn claim(&self, _: &ClaimRequest) -> ClaimAnswer {
            pending().await
        }

        async fn commit(&self, _: &CommitRequest) -> CommitAnswer {
            pending().await
        }

        async fn release(&self, _: &ReleaseRequest) -> ReleaseAnswer {
            pending().await
        }

        async fn read(&self, _: &str) -> Result<RecordView, StoreError> {
            pending().await
        }
    }

    /// Returns the fingerprints that a `run` with steps stores under a key of its own, under the key
    /// of a message, and under a redrive key.
    fn stored_fingerprints(payload: &impl Serialize) -> [Option<String>; 3] {
        let builder = Idempotency::builder(SilentStore).consumer("payments");
        let idempotency = builder.strict_steps().build().unwrap();
        let keys = [
            CallKey::from("o-1"),
            CallKey::of_message("o-1"),
            CallKey::from("o-1#redrive"),
        ];
        keys.map(|key| {
            let key = prepare_run_key(key, payload, &idempotency.shared).unwrap();
            let KeyOrUnprotected::Key { fingerprints, .. } = key.subject else {
                panic!("a `run` always has a key");
            };
            let stored = fingerprints.to_store;
            stored.map(|fingerprint| fingerprint.as_str().to_owned())
        })
    }

    /// `type_name` recognizes the unit type, and its output may change with the compiler.
    #[test]
    fn a_unit_is_no_payload_behind_any_number_of_references() {
        let fixed = Some("steps:none".to_owned());
        let expected = [None, fixed.clone(), fixed];
        assert_eq!(stored_fingerprints(&()), expected);
        assert_eq!(stored_fingerprints(&&()), expected);
    }

    #[test]
    fn none_is_a_payload_although_its_json_is_that_of_a_unit() {
        let expected = "1:call:a534e16a00271d9f84e9ecea5f0aab0ea52d02916f3e1af4839b45f516405638";
        for stored in stored_fingerprints(&None::<u8>) {
            assert_eq!(stored.as_deref(), Some(expected));
        }
    }
}
