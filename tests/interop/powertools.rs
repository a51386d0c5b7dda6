//! Functions with Powertools in another process: `worker.py` and `worker.mjs`.

use std::process::Stdio;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    Python,
    TypeScript,
}

/// A call of an idempotent function.
#[derive(Clone, Debug, Serialize)]
pub struct Call {
    /// The function's `key_prefix`.
    prefix: &'static str,
    /// Its argument, digit by digit.
    data: Box<RawValue>,
    /// The JMESPath expression that selects the key; without one it is the whole argument.
    selector: Option<&'static str>,
    /// The time left by Lambda's context, which becomes the lease.
    remaining_millis: u64,
    /// The function waits for [`Worker::go_on`].
    waits: bool,
    fails: bool,
    result: Value,
}

impl Call {
    pub fn new(prefix: &'static str, data: &(impl Serialize + ?Sized)) -> Self {
        Self {
            prefix,
            data: to_raw_value(data).unwrap(),
            selector: None,
            remaining_millis: 30_000,
            waits: false,
            fails: false,
            result: Value::Null,
        }
    }

    pub fn selecting(mut self, selector: &'static str) -> Self {
        self.selector = Some(selector);
        self
    }

    pub fn lasting(mut self, remaining: Duration) -> Self {
        self.remaining_millis = u64::try_from(remaining.as_millis()).unwrap();
        self
    }

    pub fn returning(mut self, result: impl Into<Value>) -> Self {
        self.result = result.into();
        self
    }

    pub fn failing(mut self) -> Self {
        self.fails = true;
        self
    }
}

/// The end of a call.
#[derive(Clone, Debug, PartialEq)]
pub enum End {
    /// The function ran and returned this.
    Ran(Value),
    /// The function did not run, and its stored result was returned.
    Replayed(Value),
    /// The function ran, and this error was raised.
    Failed(String),
    /// The function did not run, and this error was raised.
    Refused(String),
}

#[derive(Debug, Deserialize)]
#[serde(tag = "event", rename_all = "lowercase")]
enum Event {
    Started,
    Returned {
        /// Absent for `undefined`.
        #[serde(default)]
        result: Value,
    },
    Raised {
        error: String,
    },
}

/// A process that runs calls one after the other.
pub struct Worker {
    process: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Worker {
    pub fn start(language: Language, endpoint: &str) -> Self {
        let variable = |name: &str| {
            std::env::var(name).unwrap_or_else(|_| {
                panic!("{name} is not set: these tests need packages that tests/interop/run.sh installs")
            })
        };
        let (program, worker) = match language {
            Language::Python => (variable("INTEROP_PYTHON"), "worker.py"),
            Language::TypeScript => (variable("INTEROP_NODE"), "worker.mjs"),
        };
        let mut process = Command::new(program)
            .arg(format!("{FOLDER}/{worker}"))
            .env("AWS_ENDPOINT_URL_DYNAMODB", endpoint)
            .env("AWS_REGION", "eu-west-1")
            .env("AWS_DEFAULT_REGION", "eu-west-1")
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .env("AWS_LAMBDA_FUNCTION_NAME", "interop")
            .env_remove("AWS_PROFILE")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        Self {
            input: process.stdin.take().unwrap(),
            output: BufReader::new(process.stdout.take().unwrap()).lines(),
            process,
        }
    }

    /// Makes a call, from its beginning to its end.
    pub async fn call(&mut self, call: &Call) -> End {
        self.send(&serde_json::to_string(call).unwrap()).await;
        self.end(false).await
    }

    /// Makes a call whose function begins and then waits.
    pub async fn begin(&mut self, call: &Call) {
        let mut call = call.clone();
        call.waits = true;
        self.send(&serde_json::to_string(&call).unwrap()).await;
        assert!(matches!(self.event().await, Event::Started));
    }

    /// Lets the function that waits go on to its end.
    pub async fn go_on(&mut self) -> End {
        self.send("").await;
        self.end(true).await
    }

    /// Kills the process, as a crash does.
    pub async fn crash(mut self) {
        self.process.kill().await.unwrap();
    }

    async fn send(&mut self, line: &str) {
        let line = format!("{line}\n");
        self.input.write_all(line.as_bytes()).await.unwrap();
    }

    async fn end(&mut self, mut has_run: bool) -> End {
        loop {
            return match (self.event().await, has_run) {
                (Event::Started, _) => {
                    has_run = true;
                    continue;
                }
                (Event::Returned { result }, true) => End::Ran(result),
                (Event::Returned { result }, false) => End::Replayed(result),
                (Event::Raised { error }, true) => End::Failed(error),
                (Event::Raised { error }, false) => End::Refused(error),
            };
        }
    }

    async fn event(&mut self) -> Event {
        let line = self.output.next_line().await.unwrap();
        let line = line.expect("the worker ended; run it by hand to see why");
        serde_json::from_str(&line).unwrap()
    }
}
