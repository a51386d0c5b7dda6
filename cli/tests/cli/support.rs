//! Runs the command, and an endpoint that gives the answers of a test.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

pub(crate) const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

pub(crate) const MINUTE: Duration = Duration::from_mins(1);
pub(crate) const HOUR: Duration = Duration::from_hours(1);
pub(crate) const DAY: Duration = Duration::from_hours(24);

/// The settings of a function, for commands that read its queue.
pub(crate) const FUNCTION: [&str; 6] = [
    "--table",
    "records",
    "--consumer",
    "payments",
    "--key",
    "message-id",
];

/// The answer whose connection is closed without a reply.
pub(crate) const LOST: (u16, String) = (0, String::new());

/// Returns the answer that rejects a request.
pub(crate) fn error(code: &str, message: &str) -> (u16, String) {
    (400, json!({"__type": code, "message": message}).to_string())
}

/// What a command said.
#[derive(Debug)]
pub(crate) struct Told {
    pub(crate) code: i32,
    pub(crate) output: String,
    pub(crate) errors: String,
}

impl Told {
    /// Expects this exit code, and these parts in the output or the errors.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, code, "{self:?}");
        for part in parts {
            let is_told = self.output.contains(part) || self.errors.contains(part);
            assert!(is_told, "{part:?} is not in {self:?}");
        }
    }
}

/// Runs the command from the root of the repository, without an endpoint.
pub(crate) fn run(arguments: &[&str]) -> Told {
    told(command(arguments))
}

fn command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lambda-idempotency"));
    command
        .args(arguments)
        .current_dir(REPOSITORY)
        .stdin(Stdio::null())
        .env_remove("IDEMPOTENCY_TABLE")
        .env_remove("RETENTION_DAYS");
    command
}

pub(crate) fn told(mut command: Command) -> Told {
    said(command.output().expect("the program starts"))
}

fn said(ended: Output) -> Told {
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
    Told {
        code: ended.status.code().expect("no signal"),
        output: text(ended.stdout),
        errors: text(ended.stderr),
    }
}

/// An endpoint of AWS that answers each operation as the test says.
pub(crate) struct Endpoint {
    pub(crate) address: String,
    /// The operation and the body of each request.
    requests: Arc<Mutex<Vec<(String, Value)>>>,
}

impl Endpoint {
    /// Starts to answer. The function gets an operation, such as `GetItem` or `GET /2015-03-31/functions/f`, and
    /// its number from 0, and returns a status and a JSON body.
    pub(crate) fn new(answer: impl Fn(&str, usize) -> (u16, String) + Send + 'static) -> Self {
        Self::reading(move |operation, number, _| answer(operation, number))
    }

    /// Starts to answer by a function that gets the body of the request, too.
    pub(crate) fn reading(
        mut answer: impl FnMut(&str, usize, &Value) -> (u16, String) + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = format!("http://{}", listener.local_addr().expect("an address"));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let (operation, request) = read(&stream);
                let mut seen = seen.lock().unwrap();
                let (status, body) = answer(&operation, seen.len(), &request);
                seen.push((operation, request));
                drop(seen);
                if status != LOST.0 {
                    write(stream, status, &body);
                }
            }
        });
        Self { address, requests }
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Told {
        told(self.command(arguments))
    }

    /// Runs the command with one more variable in its environment.
    pub(crate) fn run_with(&self, name: &str, value: &str, arguments: &[&str]) -> Told {
        let mut command = self.command(arguments);
        command.env(name, value);
        told(command)
    }

    /// Runs the command as in `2>&1 | true`, and returns its exit code.
    pub(crate) fn run_without_reader(&self, arguments: &[&str]) -> i32 {
        let (reader, mut writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        // A process that another test is starting may hold the reader for a moment.
        while writer.write_all(b"\n").is_ok() {}
        let mut command = self.command(arguments);
        command
            .stdout(writer.try_clone().expect("a pipe"))
            .stderr(writer);
        told(command).code
    }

    /// Sends a signal, such as `-INT` for Ctrl-C, after this many requests.
    pub(crate) fn interrupt(&self, signal: &str, arguments: &[&str], requests: usize) -> Told {
        let mut command = self.command(arguments);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut program = command.spawn().expect("the program starts");
        while self.operations().len() < requests {
            let ended = program.try_wait().expect("its state");
            assert_eq!(ended, None, "it ended before request {requests}");
            thread::yield_now();
        }
        let process = program.id().to_string();
        let sent = Command::new("kill").args([signal, &process]).status();
        assert!(sent.expect("kill starts").success());
        said(program.wait_with_output().expect("the program ends"))
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = command(arguments);
        command
            .env("AWS_ENDPOINT_URL", &self.address)
            .env("AWS_REGION", "us-east-1")
            .env("AWS_ACCESS_KEY_ID", "test")
            .env("AWS_SECRET_ACCESS_KEY", "test")
            .env_remove("AWS_MAX_ATTEMPTS")
            .env_remove("AWS_PROFILE");
        for proxy in ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"] {
            command.env_remove(proxy);
        }
        command
    }

    /// Returns the operations that the command has sent.
    pub(crate) fn operations(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        requests.iter().map(|(name, _)| name.clone()).collect()
    }

    /// Returns the number of requests of this operation.
    pub(crate) fn count(&self, operation: &str) -> usize {
        self.operations()
            .iter()
            .filter(|name| *name == operation)
            .count()
    }

    /// Returns the body of the first request of this operation, or null.
    pub(crate) fn request(&self, operation: &str) -> Value {
        let requests = self.requests.lock().unwrap();
        let first = requests.iter().find(|(name, _)| name == operation);
        first.map_or(Value::Null, |(_, body)| body.clone())
    }
}

fn read(stream: &TcpStream) -> (String, Value) {
    let mut reader = BufReader::new(stream);
    let mut first = String::new();
    reader.read_line(&mut first).expect("a request");
    let path = first.split(" HTTP").next().unwrap_or_default();
    let (mut length, mut operation) = (0, None);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).expect("a header");
        let Some((name, value)) = line.trim_end().split_once(": ") else {
            break;
        };
        match name.to_lowercase().as_str() {
            "content-length" => length = value.parse().expect("a length"),
            "x-amz-target" => operation = value.rsplit('.').next().map(str::to_owned),
            "x-amz-durable-execution-name" => operation = Some(format!("{path} as {value}")),
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).expect("a body");
    let body =
        serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into());
    (operation.unwrap_or_else(|| path.to_owned()), body)
}

fn write(mut stream: TcpStream, status: u16, body: &str) {
    let length = body.len();
    let answer = format!(
        "HTTP/1.1 {status} Status\r\ncontent-type: application/x-amz-json-1.0\r\n\
         content-length: {length}\r\nconnection: close\r\n\r\n{body}"
    );
    // The command may have ended already.
    let _ = stream.write_all(answer.as_bytes());
}
