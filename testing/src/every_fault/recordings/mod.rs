//! Tests that today's code continues the work that deployed code has left behind.
//!
//! `file` is the format of a recording, `inputs` and `tables` convert to and from it, `player` runs
//! the function, `compare` judges the result, and `problem` explains it. The standard is the recorded
//! code itself: a recording also stores how that code retries from each moment. So the test needs no
//! invariant. `coverage` checks that today's code is recorded, too.

mod compare;
mod coverage;
mod file;
mod inputs;
mod player;
mod problem;
mod tables;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use futures_util::FutureExt as _;
use http::{Request, Response};
use lambda_idempotency::SqsService;
use lambda_runtime::{LambdaEvent, Service};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::file::{Recording, Source};
use self::inputs::RecordedRequest;
use self::player::{Function, Player, SetUp};
use self::problem::{Finding, Problem};
use super::sources::{
    decode_event, invoke_each, invoke_per_message, invoke_with_batch, send_request,
};
use super::terminal;
use super::warm::Warm;
use crate::failure::Failure;
use crate::sandbox::invocation_error::InvocationError;
use crate::{Mode, Sandbox, SqsMessage, Stream, TestError};

const ADD_RECORDING: &str = "ADD_RECORDING";

/// A test that fails if a deployment would make your function repeat its work or leave it
/// unfinished. Get it from [`Sandbox::recordings`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Recordings {
    sandbox: Sandbox,
    directory: PathBuf,
}

impl Sandbox {
    /// Tests that your function continues the work of each recording in this directory. Give each
    /// function its own directory. `cargo test` resolves a relative path from your package's folder.
    ///
    /// A *recording* is a file that you commit. It holds the inputs of a test, and the tables as
    /// one version of your code leaves them: after a crash before each write, and at the end. The
    /// test kit loads each of these snapshots over this sandbox's items, lets the leases expire,
    /// and delivers the *recorded* inputs to the current code.
    ///
    /// `ADD_RECORDING=1 cargo test` checks all recordings, and then records the current code with
    /// the current inputs, unless an identical recording exists. It never changes or deletes a
    /// file. The file holds the test's inputs, so put no real secret into them. For details, see
    /// `docs/changing.md#test-each-change-against-recordings`.
    ///
    /// ```no_run
    /// # use lambda_idempotency::{HandlerError, Key, Message};
    /// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    /// use serde_json::{Value, json};
    ///
    /// # async fn pay(_: Message<Value>) -> Result<(), HandlerError> { Ok(()) }
    /// # async fn example(sandbox: Sandbox) -> Result<(), TestError> {
    /// let function = |sandbox: Sandbox| {
    ///     Ok(sandbox.idempotency().build()?.sqs(pay).key(Key::body("/id")?))
    /// };
    /// let payments = [sqs::json(&json!({ "id": "p-1", "amount": 4000 }))];
    /// sandbox.recordings("recordings").run(function, &payments).await
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// - An attribute that only the current seed of an item has is kept, as after a backfill.
    ///   Recorded items of a table that the sandbox no longer has are ignored.
    /// - If your handler stores a random value or the real time, no two recordings are identical,
    ///   so `ADD_RECORDING=1` always adds one.
    /// - A new file is named `<UTC date>-<8 digits of its hash>.json`. You can rename it.
    /// - Final values are compared only if the file has the key `varying`, which lists the attributes
    ///   whose value differs among the recorded code's own retries.
    pub fn recordings(&self, directory: impl Into<PathBuf>) -> Recordings {
        Recordings {
            sandbox: self.clone(),
            directory: directory.into(),
        }
    }
}

impl Recordings {
    /// Tests an SQS function.
    ///
    /// # Errors
    ///
    /// If, compared with the recorded code, the current code:
    ///
    /// - does not reach a recorded idempotency record
    /// - fails, parks, skips or rejects an input that the recorded code did not
    /// - repeats a call whose outcome is unknown with a different key, or with different numbers or
    ///   strings in its answer, or makes a new call instead
    /// - finishes interrupted work with a different value in an attribute than each version stores
    ///   alone
    /// - writes again for finished inputs, if one of the two versions keeps no records
    ///
    /// Also if the current inputs reach a record, a step or a call that no recording has, if a
    /// recording can't be read, or if the sandbox has [`real_time`](crate::SandboxBuilder::real_time).
    pub async fn run<'m, B: Send + 'static>(
        self,
        function: impl Fn(Sandbox) -> Result<SqsService<B>, TestError>,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
    ) -> Result<(), TestError> {
        let inputs = inputs::from_messages(&self.sandbox, messages);
        let set_up = |sandbox, mode: Mode| -> Result<Function<'_>, TestError> {
            let service = mode.apply(function(sandbox)?);
            Ok(Box::new(move |batch, context| {
                invoke_with_batch(service.clone(), batch, context).boxed_local()
            }))
        };
        self.check(Source::Sqs, inputs, Box::new(set_up)).await
    }

    /// Tests a function that gets one event per invocation.
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run).
    pub async fn run_events<S, E>(
        self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        events: impl IntoIterator<Item = impl Serialize>,
    ) -> Result<(), TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
    {
        let events = events.into_iter().map(serde_json::to_value);
        let events = events.collect::<Result<_, _>>()?;
        self.check_events(Source::Events, function, events).await
    }

    /// Tests a function that reads a stream. Each record arrives in a batch of its own.
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run).
    pub async fn run_stream<S, E>(
        self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        stream: &Stream,
    ) -> Result<(), TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
    {
        let events = stream.single_record_events();
        self.check_events(Source::Stream, function, events).await
    }

    /// Tests an HTTP service or a router.
    ///
    /// Each recorded request gets the URI and the extensions of the current request at the same
    /// position, because the sender of a webhook retries at the address that you gave it last. So
    /// add new requests at the end. If the current list is shorter, the remaining requests keep
    /// their recorded URIs, and have no extensions.
    ///
    /// # Errors
    ///
    /// The same as for [`run`](Self::run). It also fails if a header or a body is not UTF-8.
    pub async fn run_requests<S, B, R>(
        self,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        requests: impl IntoIterator<Item = Request<B>>,
    ) -> Result<(), TestError>
    where
        S: Service<Request<B>, Response = Response<R>, Error: Display> + Clone,
        B: AsRef<[u8]> + From<String>,
    {
        let requests = &Vec::from_iter(requests);
        let inputs = inputs::from_requests(requests)?;
        let set_up = |sandbox: Sandbox, _| -> Result<Function<'_>, TestError> {
            let service = Warm::new(function(sandbox)?);
            let send = move |event: String, context| {
                let service = service.clone();
                async move {
                    let recorded: RecordedRequest = decode_event(&event)?;
                    let request = recorded
                        .into_request(requests)
                        .map_err(InvocationError::other)?;
                    send_request(service, request, context).await
                }
            };
            Ok(Box::new(move |batch, context| {
                invoke_per_message(batch, context, send.clone()).boxed_local()
            }))
        };
        self.check(Source::Requests, inputs, Box::new(set_up)).await
    }

    async fn check_events<S, E>(
        self,
        source: Source,
        function: impl Fn(Sandbox) -> Result<S, TestError>,
        events: Vec<Value>,
    ) -> Result<(), TestError>
    where
        S: Service<LambdaEvent<E>, Response: Serialize, Error: Display> + Clone,
        E: DeserializeOwned,
    {
        let set_up = |sandbox: Sandbox, _| -> Result<Function<'_>, TestError> {
            let service = Warm::new(function(sandbox.clone())?);
            Ok(Box::new(move |batch, context| {
                invoke_each(&sandbox, &service, batch, context).boxed_local()
            }))
        };
        self.check(source, events, Box::new(set_up)).await
    }

    async fn check(
        self,
        source: Source,
        inputs: Vec<Value>,
        set_up: SetUp<'_>,
    ) -> Result<(), TestError> {
        if self.sandbox.has_real_time() {
            return Err(Failure::text(
                "a recording holds fixed times, so its sandbox can't have `real_time()`. Start this \
                 test's sandbox without that setting",
            ));
        }
        if inputs.is_empty() {
            return Err(Failure::text(
                "the test has no inputs. Pass at least one message, event, record or request",
            ));
        }
        let mut player = Player::new(&self.sandbox, source, set_up).await?;
        let checked = Box::pin(check_directory(&mut player, &self.directory, inputs)).await;
        let restored = player.put_back().await;
        checked.and(restored)
    }
}

/// Checks each recording of the directory, and then adds one if the environment asks for it.
async fn check_directory(
    player: &mut Player<'_>,
    directory: &Path,
    inputs: Vec<Value>,
) -> Result<(), TestError> {
    let should_add = should_add()?;
    let command = format!(
        "{ADD_RECORDING}=1 cargo test {}",
        terminal::test_name().unwrap_or_default()
    );
    let recordings = file::read_directory(directory).map_err(|error| {
        Failure::text(format!(
            "{error}. Restore the file from version control. If it has no good version, delete it, \
             and record the code that is deployed: {command}"
        ))
    })?;
    let mut findings = BTreeMap::new();
    for (path, recording) in &recordings {
        if let Some(finding) = replay(player, recording).await {
            findings.insert(path.as_path(), finding);
        }
    }
    if !findings.is_empty() {
        return Err(Failure::text(problem::describe(&findings)));
    }
    if should_add {
        let today = player.record(inputs).await?;
        if !recordings.values().any(|recording| *recording == today) {
            let path = today.add_to(directory)?;
            terminal::end(&format!("added {}, so commit it", path.display()));
        }
    } else if recordings.is_empty() {
        return Err(Failure::text(format!(
            "{} has no recording. Record the code that is deployed, or that you are about to deploy \
             for the first time, and commit the file: {command}",
            directory.display()
        )));
    } else {
        // Today's inputs need not succeed here, because other tests check that.
        let first = player.observe(&inputs).await.unwrap_or_default();
        let second = player.observe(&inputs).await.unwrap_or_default();
        if let Some(name) = coverage::find_unrecorded(recordings.values(), &first, &second) {
            return Err(Failure::text(name.describe_unrecorded(&command)));
        }
    }
    Ok(())
}

/// Retries from each moment of a recording, until one shows a problem.
async fn replay<'r>(player: &mut Player<'_>, recording: &'r Recording) -> Option<Finding<'r>> {
    if recording.source != player.source() {
        return Some(Finding {
            problem: Problem::OtherSource,
            moment: None,
            timeline: String::new(),
        });
    }
    let mut retries = Vec::new();
    let mut moments = recording.moments.as_slice();
    // The last moment comes first, because it shows a forgotten key most plainly.
    while let Some((moment, earlier)) = moments.split_last() {
        let finding = |problem, timeline| Finding {
            problem,
            moment: Some(moment),
            timeline,
        };
        let today = match Box::pin(player.retry(&recording.inputs, moments)).await {
            Ok(today) => today,
            Err(error) => return Some(finding(Problem::Aborted(error), String::new())),
        };
        if let Some(problem) = compare::find_problem(recording, earlier.len(), &today) {
            return Some(finding(problem, today.timeline));
        }
        retries.push(today);
        moments = earlier;
    }
    retries.reverse();
    compare::find_other_final_value(recording, &retries)
}

fn should_add() -> Result<bool, TestError> {
    let value = std::env::var_os(ADD_RECORDING).unwrap_or_default();
    match value.to_str() {
        Some("1") => Ok(true),
        Some("" | "0") => Ok(false),
        _ => Err(Failure::text(format!(
            "{ADD_RECORDING} is {value:?}. Set it to 1 to add a recording, or unset it"
        ))),
    }
}
