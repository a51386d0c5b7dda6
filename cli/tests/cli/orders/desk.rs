//! An operator's shell, next to a dead-letter queue that lasts between commands.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use lambda_idempotency::Outcome;
use serde_json::{Value, json};

use super::Scene;
use super::probes::block;
use crate::queues::Queues;
use crate::redrive::message;
use crate::support::{DAY, Endpoint, Told, told};

const SET_UP: &str = r#"output() { echo "$AWS_ENDPOINT_URL/1/dead"; }"#;

pub(super) struct Desk {
    pub(super) scene: Scene,
    pub(super) queues: Arc<Mutex<Queues>>,
    pub(super) sqs: Endpoint,
    folder: PathBuf,
}

impl Desk {
    /// Starts with these dead letters, each a name and a body.
    pub(super) fn new(scene: &Scene, letters: impl IntoIterator<Item = (String, String)>) -> Self {
        let letters = letters.into_iter().map(|(name, body)| {
            let mut letter = message(&format!("m-{name}"), &json!({}));
            letter["Body"] = body.into();
            letter
        });
        let queues = Queues {
            dead: letters.collect(),
            sources: vec!["http://127.0.0.1/1/orders"],
            ..Queues::default()
        };
        let (sqs, queues) = queues.serve();
        let name = format!("desk-{}", fastrand::u64(..));
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&folder).unwrap();
        let scene = scene.clone();
        Self {
            scene,
            queues,
            sqs,
            folder,
        }
    }

    /// Runs a line in a shell that is set up as the runbook says.
    pub(super) fn run(&self, line: &str) -> Told {
        let mut shell = self.scene.shell(&self.sqs, &format!("{SET_UP}\n{line}"));
        shell.current_dir(&self.folder);
        told(shell)
    }

    /// Deletes a dead letter as the runbook says.
    pub(super) fn delete(&self, id: &str) -> Told {
        let line = block("With `--delete`, it asks").replace("MESSAGE_ID", id);
        self.run(&format!("{line} --yes"))
    }

    /// Runs the runbook's dry run, with further options.
    pub(super) fn dry_run(&self, options: &str) -> Told {
        self.run(&format!(
            "{} {options}",
            block("### Redrive with the CLI\n")
        ))
    }

    /// Redrives as the runbook says. Returns what the command has said, and the bodies that it has moved.
    pub(super) fn redrive(&self, options: &str) -> (Told, Vec<String>) {
        let line = block("### Redrive with the CLI\n").replace("--dry-run", options);
        let told = self.run(&line);
        (
            told,
            std::mem::take(&mut self.queues.lock().unwrap().arrived),
        )
    }

    /// Redrives, completes each moved order, and lets the producer send it again two days later.
    pub(super) async fn finish(&self, exit_code: i32) -> Value {
        let (told, moved) = self.redrive("");
        told.expect(exit_code, &[]);
        self.scene.go_to_days_ago(0);
        for outcome in [Outcome::Completed, Outcome::Duplicate] {
            for body in &moved {
                assert_eq!(self.scene.deliver(body).await.outcome, outcome, "{body}");
            }
            self.scene.sandbox.advance(2 * DAY);
        }
        self.scene.counts().await
    }

    /// Returns the sorted ids of the dead letters, none of which may be hidden.
    pub(super) fn visible(&self) -> Vec<String> {
        let queues = self.queues.lock().unwrap();
        assert_eq!(queues.in_flight, [Value::Null; 0]);
        let id = |letter: &Value| letter["MessageId"].as_str().unwrap().to_owned();
        let mut ids = Vec::from_iter(queues.dead.iter().map(id));
        ids.sort();
        ids
    }

    pub(super) fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}
