//! A dead-letter queue, the queue before it and a table, with faults that no emulator has.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::redrive::message;
use crate::support::{Endpoint, FUNCTION, Told, error};

pub(crate) const POLICY: &str = r#"{"deadLetterTargetArn": "arn:aws:sqs:us-east-1:1:dead"}"#;

/// Returns the sample of a table in which the function has worked. It says nothing about the keys of messages.
pub(crate) fn table_in_use() -> Value {
    json!({"Items": [{"id": {"S": "payments#%run#earlier"}, "status": {"S": "COMPLETED"}}]})
}

#[derive(Default)]
pub(crate) struct Queues {
    pub(crate) dead: VecDeque<Value>,
    /// The queues that send their failed messages here.
    pub(crate) sources: Vec<&'static str>,
    pub(crate) sources_of_sources: Vec<&'static str>,
    pub(crate) in_flight: Vec<Value>,
    pub(crate) most_in_flight: Option<usize>,
    /// A message that is given back is the next one to be received.
    pub(crate) is_oldest_first: bool,
    /// No message can be given back.
    pub(crate) keeps_hidden: bool,
    /// The bodies that the other queue has taken.
    pub(crate) arrived: Vec<String>,
    /// The body that it rejects.
    pub(crate) rejected: &'static str,
    /// Operations with their next answer. The request is applied, unless the status is 400.
    pub(crate) faults: HashMap<&'static str, (u16, String)>,
    pub(crate) records: HashMap<String, Value>,
    /// The notes that another redrive leaves just before our first.
    pub(crate) late_notes: HashMap<String, Value>,
    /// The rejected body fails its whole request.
    pub(crate) rejects_all: bool,
    /// A read is throttled if the number of its request is a multiple of this.
    pub(crate) throttles_each: Option<usize>,
}

impl Queues {
    /// Creates a dead letter for each word, which is its id and its body. The first letter is its group.
    pub(crate) fn with(ids: &str) -> Self {
        let letters = ids.split(' ').map(|id| {
            let mut letter = message(id, &json!({}));
            letter["Body"] = id.into();
            letter["Attributes"]["MessageGroupId"] = id[..1].into();
            letter
        });
        Self {
            dead: letters.collect(),
            ..Self::default()
        }
    }

    pub(crate) fn record(&mut self, keys: &str, status: &str) {
        for key in keys.split(' ') {
            self.records.insert(
                format!("payments#{key}"),
                json!({"status": {"S": status}, "claim_token": {"S": "t"}}),
            );
        }
    }

    /// Runs a command with the function's options. Returns what it said, and the bodies that it moved.
    pub(crate) fn run(self, command: &str) -> (Told, String) {
        let (endpoint, queues) = self.serve();
        let told = endpoint.run(
            &command
                .split_whitespace()
                .chain(FUNCTION)
                .collect::<Vec<_>>(),
        );
        let arrived = queues.lock().unwrap().arrived.join(" ");
        (told, arrived)
    }

    /// Expects this exit code and these parts from a command, and that it moves these bodies.
    #[track_caller]
    pub(crate) fn expect(self, command: &str, code: i32, parts: &[&str], moved: &str) {
        let (told, arrived) = self.run(command);
        told.expect(code, parts);
        assert_eq!(arrived, moved, "{told:?}");
    }

    pub(crate) fn serve(self) -> (Endpoint, Arc<Mutex<Self>>) {
        let shared = Arc::new(Mutex::new(self));
        let queues = Arc::clone(&shared);
        let endpoint = Endpoint::reading(move |operation, number, request| {
            let mut queues = queues.lock().unwrap();
            if operation == "GetItem"
                && queues.throttles_each.is_some_and(|each| number % each == 0)
            {
                return error("ThrottlingException", "slow down");
            }
            match queues.faults.remove(operation) {
                Some(rejection @ (400, _)) => rejection,
                fault => fault.unwrap_or(queues.answer(operation, request)),
            }
        });
        (endpoint, shared)
    }

    pub(crate) fn answer(&mut self, operation: &str, request: &Value) -> (u16, String) {
        let answer = match operation {
            "GetQueueUrl" => {
                json!({"QueueUrl": format!("http://127.0.0.1/1/{}", text(&request["QueueName"]))})
            }
            "GetQueueAttributes" if text(&request["QueueUrl"]).ends_with("dead") => {
                json!({"Attributes": {
                    "QueueArn": "arn:aws:sqs:us-east-1:1:dead",
                    "ApproximateNumberOfMessages": self.dead.len().to_string(),
                }})
            }
            "ListDeadLetterSourceQueues" if !text(&request["QueueUrl"]).contains("dead") => {
                json!({"queueUrls": self.sources_of_sources})
            }
            "ListDeadLetterSourceQueues" => json!({"queueUrls": self.sources}),
            "ListQueues" => json!({"QueueUrls": self.sources}),
            "GetQueueAttributes" => json!({"Attributes": {"RedrivePolicy": POLICY}}),
            "GetItem" => json!({"Item": self.records.get(text(&request["Key"]["id"]["S"]))}),
            "Scan" if self.records.keys().all(|id| id.starts_with('#')) => table_in_use(),
            "Scan" => {
                let mut items = self.records.clone();
                items
                    .iter_mut()
                    .for_each(|(id, item)| item["id"] = json!({"S": id}));
                json!({"Items": Vec::from_iter(items.values())})
            }
            "SendMessageBatch"
                if self.rejects_all
                    && request["Entries"]
                        .as_array()
                        .unwrap()
                        .iter()
                        .any(|entry| entry["MessageBody"] == self.rejected) =>
            {
                return error("InvalidParameterValue", "no");
            }
            "PutItem"
                if !self.late_notes.is_empty() && request["ConditionExpression"].is_string() =>
            {
                self.records.extend(self.late_notes.drain());
                return error("ConditionalCheckFailedException", "no");
            }
            "PutItem" => {
                let item = &request["Item"];
                self.records
                    .insert(text(&item["id"]["S"]).to_owned(), item.clone());
                json!({})
            }
            "TransactWriteItems" => {
                for action in request["TransactItems"].as_array().unwrap() {
                    self.records
                        .remove(text(&action["Delete"]["Key"]["id"]["S"]));
                }
                json!({})
            }
            "DeleteItem" => {
                self.records.remove(text(&request["Key"]["id"]["S"]));
                json!({})
            }
            "ChangeMessageVisibilityBatch" if request["Entries"][0]["VisibilityTimeout"] != 0 => {
                json!({"Successful": [{"Id": "0"}], "Failed": []})
            }
            "ChangeMessageVisibilityBatch" if self.keeps_hidden => {
                return error("AccessDenied", "no");
            }
            "DeleteMessage" => {
                self.apply("DeleteMessageBatch", request);
                json!({})
            }
            "ReceiveMessage" => {
                let room = self.most_in_flight.unwrap_or(usize::MAX) - self.in_flight.len();
                if room == 0 && request["WaitTimeSeconds"] == 0 {
                    return error("OverLimit", "too many messages are in flight");
                }
                let count = self.dead.len().min(room).min(10);
                let messages: Vec<Value> = self.dead.drain(..count).collect();
                self.in_flight.extend(messages.clone());
                json!({"Messages": messages})
            }
            _ => {
                let (mut successful, mut failed) = (Vec::new(), Vec::new());
                for entry in request["Entries"].as_array().unwrap() {
                    let id = &entry["Id"];
                    if entry["MessageBody"] == self.rejected {
                        failed.push(
                            json!({"Id": id, "Code": "InvalidParameterValue", "SenderFault": true}),
                        );
                    } else {
                        self.apply(operation, entry);
                        successful.push(json!({"Id": id, "MessageId": "new"}));
                    }
                }
                json!({"Successful": successful, "Failed": failed})
            }
        };
        (200, answer.to_string())
    }

    fn apply(&mut self, operation: &str, entry: &Value) {
        self.arrived
            .extend(entry["MessageBody"].as_str().map(str::to_owned));
        let is_meant = |letter: &mut Value| letter["ReceiptHandle"] == entry["ReceiptHandle"];
        for letter in self.in_flight.extract_if(.., is_meant) {
            match operation {
                "DeleteMessageBatch" => {}
                _ if self.is_oldest_first => self.dead.push_front(letter),
                _ => self.dead.push_back(letter),
            }
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}
