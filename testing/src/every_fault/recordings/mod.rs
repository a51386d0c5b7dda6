//! Tests that today's code continues the work that deployed code has left behind.
//!
//! `file` is the format of a recording, `inputs` and `tables` convert to and from it, `player` runs
//! the function, and `compare` judges the result. The standard is the recorded code itself: a
//! recording also stores how that code retries from each moment. So the test needs no invariant.

mod compare;
mod file;
mod inputs;
mod player;
mod tables;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use futures_util::FutureExt as _;
use http::{Request, Response};
use lambda_idempotency::SqsService;
use lambda_runtime::{LambdaEvent, Service, service_fn};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use self::file::{Recording, Source};
use self::inputs::RecordedRequest;
use self::player::{Function, Player, SetUp};
use super::sources::{invoke_each, invoke_with_batch, send_request};
use super::terminal;
use super::warm::Warm;
use crate::failure::Failure;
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
    /// file. For details, see `docs/changing.md`.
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
    /// - repeats a call whose outcome is unknown with a different key, or with different numbers in
    ///   its answer
    /// - writes again for finished inputs, if one of the two versions keeps no records
    ///
    /// Also if there is no recording, if one can't be read, or if the sandbox has
    /// [`real_time`](crate::SandboxBuilder::real_time).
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
        let function = |sandbox| {
            let service = Warm::new(function(sandbox)?);
            Ok(service_fn(move |event: LambdaEvent<RecordedRequest>| {
                let service = service.clone();
                async move {
                    let request = event.payload.into_request(requests)?;
                    send_request(service, request, event.context).await
                }
            }))
        };
        self.check_events(Source::Requests, function, inputs).await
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
    for (path, recording) in &recordings {
        if let Err(problem) = replay(player, recording).await {
            return Err(Failure::text(format!(
                "today's code can't continue {}{problem}\n\n{}",
                path.display(),
                way_out(recording.source, &command)
            )));
        }
    }
    if should_add {
        let today = player.record(inputs).await?;
        if !recordings.values().any(|recording| *recording == today) {
            let path = today.add_to(directory, recordings.keys())?;
            terminal::end(&format!("added {}, so commit it", path.display()));
        }
    } else if recordings.is_empty() {
        return Err(Failure::text(format!(
            "{} has no recording. Record the code that is deployed, or that you are about to deploy \
             for the first time, and commit the file: {command}",
            directory.display()
        )));
    } else {
        let known: BTreeSet<&str> = recordings.values().flat_map(Recording::names).collect();
        // Today's inputs need not succeed here, because other tests check that.
        let today = player.observe(&inputs).await.unwrap_or_default();
        let calls = today.calls.iter().map(|call| ("call", &call.name));
        let mut used = calls.chain(today.records.iter().map(|id| ("record", id)));
        if let Some((kind, name)) = used.find(|(_, name)| !known.contains(name.as_str())) {
            terminal::end(&format!(
                "no recording has the {kind} {name:?} yet. When you deploy this version, run {command}"
            ));
        }
    }
    Ok(())
}

/// Retries from each moment of a recording. The error continues a sentence that names its file.
async fn replay(player: &mut Player<'_>, recording: &Recording) -> Result<(), String> {
    if recording.source != player.source() {
        return Err(
            ", which was recorded with a different `run` method. If it belongs to another function, \
             give each function its own directory."
                .to_owned(),
        );
    }
    // The last moment comes first, because it shows a forgotten key most plainly.
    for (position, moment) in recording.moments.iter().enumerate().rev() {
        let name = &moment.name;
        let retry = player.retry(&recording.inputs, &recording.moments[..=position]);
        let today = Box::pin(retry)
            .await
            .map_err(|error| format!(" from the moment {name:?}:\n{error}"))?;
        if let Some(problem) = compare::find_problem(recording, position, &today) {
            let timeline = today.timeline;
            return Err(format!(" from the moment {name:?}:\n{problem}{timeline}"));
        }
    }
    Ok(())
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

fn way_out(source: Source, command: &str) -> String {
    let old_path = match source {
        Source::Requests => "If the old path is still served, keep the test's requests on it. ",
        Source::Sqs | Source::Events | Source::Stream => "",
    };
    format!(
        "{old_path}If docs/changing.md has a safe way to make your change, use that. Otherwise undo \
         the change, or delete the recording. Delete it only if that version was never deployed, or \
         once that page's procedure has made sure that none of its messages can return. After \
         deleting it, record anew: {command}"
    )
}
