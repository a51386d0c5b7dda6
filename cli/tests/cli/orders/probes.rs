//! Ways to watch and to disturb what the command does to the records of a scene.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::{Scene, arguments};
use crate::queues::Queues;
use crate::support::{Endpoint, REPOSITORY, Told, told};

impl Scene {
    pub(super) async fn expect_no_change(&self, line: &str, code: i32, parts: &[&str]) {
        let before = self.sandbox.records().await.unwrap();
        self.run(line).expect(code, parts);
        assert_eq!(self.sandbox.records().await.unwrap(), before);
    }

    /// Sends a request to the sandbox's DynamoDB, and returns the status and the body of its answer.
    pub(super) fn forward(&self, operation: &str, request: &Value) -> (u16, String) {
        let (host, body) = (
            self.sandbox.endpoint().trim_start_matches("http://"),
            request.to_string(),
        );
        let mut stream = TcpStream::connect(host).unwrap();
        write!(
            stream,
            "POST / HTTP/1.0\r\nx-amz-target: DynamoDB_20120810.{operation}\r\nx-amz-date: 20270101T000000Z\r\n\
             authorization: AWS4-HMAC-SHA256 Credential=test, SignedHeaders=host, Signature=test\r\n\
             content-type: application/x-amz-json-1.0\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (
            head.split(' ').nth(1).unwrap().parse().unwrap(),
            body.to_owned(),
        )
    }

    /// Runs the command, and calls `before_write` before each of its writes arrives. If that
    /// returns an answer, the command gets it instead of DynamoDB's.
    pub(super) fn run_disturbed(
        &self,
        line: &str,
        mut before_write: impl FnMut(&Self) -> Option<(u16, String)> + Send + 'static,
    ) -> Told {
        let scene = self.clone();
        let proxy = Endpoint::reading(move |operation, _, request| {
            let instead = matches!(operation, "UpdateItem" | "TransactWriteItems")
                .then(|| before_write(&scene));
            let answer = scene.forward(operation, request);
            instead.flatten().unwrap_or(answer)
        });
        proxy.run(&arguments(line))
    }

    pub(super) fn stored(&self, id: &str) -> Value {
        let request = json!({ "TableName": "records", "Key": { "id": { "S": id } } });
        let (_, answer) = self.forward("GetItem", &request);
        serde_json::from_str::<Value>(&answer).unwrap()["Item"].take()
    }

    /// Runs step 1 of "Finish a stuck order", and returns the first line of each record.
    pub(super) fn step_1(&self) -> Vec<String> {
        let told = self.run_block("**1. Show the unfinished", "");
        told.expect(0, &[]);
        let heads = told.output.lines().filter(|line| !line.starts_with(' '));
        let mut heads = Vec::from_iter(heads.map(str::to_owned));
        heads.sort();
        heads
    }

    /// Runs the runbook's first block after these words in a shell, with further options.
    pub(super) fn run_block(&self, words: &str, options: &str) -> Told {
        let script = format!("{} {options}", block(words));
        told(self.shell(&Queues::default().serve().0, &script))
    }

    /// Returns a shell for this script, which is set up as the runbook says.
    pub(super) fn shell(&self, sqs: &Endpoint, script: &str) -> Command {
        let command = sqs.command(&[]);
        let mut shell = Command::new("bash");
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        let folder = Path::new(command.get_program()).parent().unwrap();
        shell
            .args(["-o", "pipefail", "-c", script])
            .env(
                "PATH",
                format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()),
            )
            .env("AWS_ENDPOINT_URL_DYNAMODB", self.sandbox.endpoint())
            .envs([("table", "records"), ("consumer", "orders")])
            .envs([("key", "body:/order_id"), ("envelope", "none")]);
        shell
    }
}

/// Returns the runbook's first block after these words.
pub(super) fn block(words: &str) -> String {
    let read = |page: &str| std::fs::read_to_string(format!("{REPOSITORY}/docs/{page}")).unwrap();
    let runbook = [read("charges.md"), read("operating.md")].concat();
    let (_, rest) = runbook.split_once(words).unwrap();
    let block = rest.split("```").nth(1).unwrap().trim_start_matches("sh");
    block.trim_end().to_owned()
}
