//! A table and queues behind the real SDK whose answers take time. The clock moves when everyone waits.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_sqs::config::{
    BehaviorVersion, Credentials, IdentityCache, Region, SharedCredentialsProvider,
    StalledStreamProtectionConfig,
};
use aws_sdk_sqs::config::{retry::RetryConfig, timeout::TimeoutConfig};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpConnector, http_client_fn,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use lambda_idempotency::{Clock as _, DynamoDbStore, Error, Idempotency, Outbox, SqsService};
use lambda_idempotency_testing::{ManualClock, sqs};
use serde_json::{Value, json};

use crate::support::{FIFO, MAIL, REMOVE, SECOND, SEND, SHIPPING, SHRINK, id_of, orders};

/// A latency with which a request never lands.
pub const SILENT: u64 = 1_000_000;

/// A queue that answers, and accepts no entry.
pub const REFUSING: &str = "https://sqs.example/1/refusing";

const ROWS_PER_PAGE: usize = 100;

/// How a queue or the table answers one request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Answer {
    Usual,
    Silence,
    Denied,
    Throttled,
    /// One letter for each entry, by the entry's id. SQS blames `s` on the sender and `i` on an
    /// internal error, and throttles `t`. It accepts any other entry.
    Entries(&'static str),
}

/// A request to a queue or to the table.
#[derive(Clone, Debug)]
pub struct Asked {
    pub millis: u64,
    /// The Region for which the request is signed.
    pub region: String,
    pub body: Value,
}

#[derive(Clone, Debug)]
pub struct Timed {
    pub clock: ManualClock,
    start: u64,
    /// The milliseconds of an answer, by the URL of the queue or the operation on the table.
    latency: fn(&str) -> u64,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
pub struct State {
    /// The items by the hash of their ids.
    pub rows: BTreeMap<u64, Value>,
    /// URL, group, body and millisecond of each accepted message.
    pub accepted: Vec<(String, String, String, u64)>,
    pub rows_read: usize,
    /// The item with which the table answers a sender's check for a relay.
    pub sweep_note: Value,
    pub refused: usize,
    /// The table deletes one row in so many milliseconds.
    pub millis_per_delete: u64,
    deleted: u64,
    /// Each request to a queue holds a clone.
    sends: Arc<()>,
    pub most_sends: usize,
    /// The requests and the next answers, by the URL of the queue or the operation on the table.
    asked: BTreeMap<String, Vec<Asked>>,
    answers: BTreeMap<String, VecDeque<Answer>>,
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, SeqCst);
    }
}

fn hash(key: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    key["id"]["S"].as_str().hash(&mut hasher);
    hasher.finish()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl Timed {
    pub fn new(latency: fn(&str) -> u64) -> Self {
        crate::logs::install();
        let clock = ManualClock::driven();
        Self {
            start: clock.millis(),
            clock,
            latency,
            state: Arc::default(),
        }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn millis(&self) -> u64 {
        self.clock.millis() - self.start
    }

    /// Sets the answers of a queue or an operation. The last answer is repeated forever.
    pub fn answer(&self, name: &str, answers: &[Answer]) {
        let answers = answers.iter().copied().collect();
        self.state().answers.insert(name.to_owned(), answers);
    }

    /// Returns the requests to this queue, or those with this operation on the table.
    pub fn asked(&self, name: &str) -> Vec<Asked> {
        self.state().asked.get(name).cloned().unwrap_or_default()
    }

    /// Returns the number of messages in the table.
    pub fn stored(&self) -> usize {
        let count = |row: &Value| row["messages"]["M"].as_object().unwrap().len();
        self.state().rows.values().map(count).sum()
    }

    /// Adds rows that are due, each with a message for each URL and group. An empty group is none.
    pub fn add(&self, rows: usize, messages: &[(&str, &str)]) {
        self.add_padded(rows, messages, "");
    }

    /// Adds rows in which the body of each message ends with this padding.
    pub fn add_padded(&self, rows: usize, messages: &[(&str, &str)], padding: &str) {
        let mut state = self.state();
        for _ in 0..rows {
            let id = id_of(state.rows.len());
            let messages = messages.iter().enumerate().map(|(at, (url, group))| {
                let body = format!("{id} {at:02}{padding}");
                let mut message = json!({ "to": { "S": url }, "body": { "S": body } });
                if !group.is_empty() {
                    message["group"] = json!({ "S": group });
                }
                (format!("{at:02}"), json!({ "M": message }))
            });
            let due = (self.clock.millis() - 1).to_string();
            let messages = Value::from_iter(messages);
            let item =
                json!({ "id": { "S": id }, "due": { "N": due }, "messages": { "M": messages } });
            state.rows.insert(hash(&item), item);
        }
    }

    /// Returns the number of accepted messages with this URL or group, and the millisecond of the last.
    pub fn got(&self, name: &str) -> (usize, u64) {
        let state = self.state();
        let own = state
            .accepted
            .iter()
            .filter(|(url, group, ..)| url == name || group == name);
        own.fold((0, 0), |(count, _), (.., time)| (count + 1, *time))
    }

    pub fn repeats(&self) -> usize {
        let (state, mut seen) = (self.state(), HashSet::new());
        state
            .accepted
            .iter()
            .filter(|(_, _, body, _)| !seen.insert(body.clone()))
            .count()
    }

    fn config(&self) -> SdkConfig {
        let (credentials, timed) = (
            Credentials::new("test", "test", None, None, "test"),
            self.clone(),
        );
        SdkConfig::builder()
            .behavior_version(BehaviorVersion::latest())
            .region(Region::from_static("eu-west-1"))
            .endpoint_url("http://127.0.0.1")
            .credentials_provider(SharedCredentialsProvider::new(credentials))
            .identity_cache(IdentityCache::no_cache())
            .retry_config(RetryConfig::disabled())
            .timeout_config(TimeoutConfig::disabled())
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
            .http_client(http_client_fn(move |_, _| {
                SharedHttpConnector::new(timed.clone())
            }))
            .build()
    }

    /// Returns a client whose polls find no message.
    pub fn sqs(&self) -> aws_sdk_sqs::Client {
        aws_sdk_sqs::Client::new(&self.config())
    }

    /// Returns an outbox whose only `UpdateItem` is the one that shrinks a row.
    pub fn outbox(&self) -> Outbox {
        self.deployed_outbox().__without_relay_check()
    }

    pub fn deployed_outbox(&self) -> Outbox {
        let config = self.config();
        // DynamoDB's client ignores the number of attempts in an `SdkConfig` that was built by hand.
        let of_table =
            aws_sdk_dynamodb::config::Builder::from(&config).retry_config(RetryConfig::disabled());
        Outbox::new(
            aws_sdk_dynamodb::Client::from_conf(of_table.build()),
            self.sqs(),
            "outbox",
        )
        .clock(self.clock.clone())
    }

    /// Returns a function whose commits all succeed.
    pub fn function(&self) -> Idempotency {
        self.function_with(self.outbox())
    }

    pub fn function_with(&self, outbox: Outbox) -> Idempotency {
        let store = DynamoDbStore::new(aws_sdk_dynamodb::Client::new(&self.config()), "records");
        let outbox = outbox
            .queue("fifo", FIFO)
            .queue("mail", MAIL)
            .queue("shipping", SHIPPING);
        Idempotency::builder(store)
            .consumer("shop")
            .clock(self.clock.clone())
            .outbox(outbox)
            .build()
            .unwrap()
    }

    /// Processes orders in an invocation of this length, and returns how many are completed.
    pub fn process(&self, shop: &SqsService<u32>, count: u32, seconds: u32) -> usize {
        let batch = sqs::batch(orders(count).iter().map(|order| order.record(1)));
        let deadline = self.clock.now() + seconds * SECOND;
        let response = self.run(shop.process(batch, &sqs::context(deadline)));
        assert!(self.clock.now() < deadline);
        count as usize - response.unwrap().batch_item_failures.len()
    }

    /// Runs a relay in a new environment, and waits for the next minute.
    pub fn relay(&self, seconds: u32) -> Result<usize, Error> {
        let began = self.clock.now();
        let end = self.run(self.outbox().sweep(began + seconds * SECOND));
        assert!(self.clock.now() <= began + (seconds + 4) * SECOND);
        self.clock.set(began + Duration::from_mins(1));
        end
    }

    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        // The store creates timers of Tokio. They never fire, because nothing drives this runtime.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .unwrap();
        let _entered = runtime.enter();
        let woken = Arc::new(Woken(false.into()));
        let (waker, mut work) = (Waker::from(woken.clone()), pin!(work));
        loop {
            if let Poll::Ready(end) = work.as_mut().poll(&mut Context::from_waker(&waker)) {
                return end;
            }
            while !woken.0.swap(false, SeqCst) {
                assert!(self.clock.advance_to_next(), "it waits forever");
            }
        }
    }
}

impl State {
    fn next_answer(&mut self, name: &str) -> Answer {
        match self.answers.get_mut(name) {
            Some(answers) if answers.len() > 1 => answers.pop_front().unwrap(),
            Some(answers) => answers[0],
            None if name == REFUSING => Answer::Entries("ssssssssss"),
            None => Answer::Usual,
        }
    }

    fn send(&mut self, body: &Value, letters: &str, now: u64) -> Value {
        let (mut successful, mut failed) = (Vec::new(), Vec::new());
        for entry in body["Entries"].as_array().unwrap() {
            let id = text(&entry["Id"]);
            let (code, is_senders) = match letters.chars().nth(id.parse().unwrap()) {
                Some('s') => ("InvalidMessageContents", true),
                Some('i') => ("InternalError", false),
                Some('t') => ("RequestThrottled", true),
                _ => {
                    self.accepted.push((
                        text(&body["QueueUrl"]),
                        text(&entry["MessageGroupId"]),
                        text(&entry["MessageBody"]),
                        now,
                    ));
                    successful.push(json!({ "Id": id }));
                    continue;
                }
            };
            failed.push(json!({ "Id": id, "Code": code, "SenderFault": is_senders }));
        }
        self.refused += failed.len();
        json!({ "Successful": successful, "Failed": failed })
    }

    fn apply(&mut self, operation: &str, body: &Value, now: u64) -> Value {
        match operation {
            SEND => self.send(body, "", now),
            "Scan" => {
                let width = u64::MAX / body["TotalSegments"].as_u64().unwrap_or(1);
                let start = width * body["Segment"].as_u64().unwrap_or(0);
                let from = body
                    .get("ExclusiveStartKey")
                    .map_or(start, |key| hash(key) + 1);
                let items = self.rows.range(from..start + width).take(ROWS_PER_PAGE);
                let items = Vec::from_iter(items.map(|(_, item)| item));
                self.rows_read += items.len();
                let last = items
                    .get(ROWS_PER_PAGE - 1)
                    .map(|item| json!({ "id": item["id"] }));
                json!({ "Items": items, "LastEvaluatedKey": last })
            }
            REMOVE => {
                let mut left = body["RequestItems"]["outbox"].as_array().unwrap().clone();
                while self.deleted * self.millis_per_delete <= now
                    && let Some(delete) = left.pop()
                {
                    self.rows.remove(&hash(&delete["DeleteRequest"]["Key"]));
                    self.deleted += 1;
                }
                json!({ "UnprocessedItems": { "outbox": left } })
            }
            SHRINK if body["Key"]["id"]["S"] == "#relay" => {
                json!({ "Attributes": self.sweep_note })
            }
            SHRINK => {
                if let Some(row) = self.rows.get_mut(&hash(&body["Key"])) {
                    for position in body["ExpressionAttributeNames"]
                        .as_object()
                        .unwrap()
                        .values()
                    {
                        row["messages"]["M"]
                            .as_object_mut()
                            .unwrap()
                            .remove(&text(position));
                    }
                }
                json!({})
            }
            _ => json!({}),
        }
    }
}

impl HttpConnector for Timed {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let target = request.headers().get("x-amz-target").unwrap();
        let operation = target.rsplit('.').next().unwrap();
        let body: Value = serde_json::from_slice(request.body().bytes().unwrap()).unwrap();
        let name = body["QueueUrl"].as_str().unwrap_or(operation).to_owned();
        let (mut state, millis) = (self.state(), self.millis());
        let answer = state.next_answer(&name);
        let latency = match answer {
            Answer::Silence => SILENT,
            _ => (self.latency)(&name),
        };
        let counted = (operation == SEND).then(|| state.sends.clone());
        state.most_sends = state.most_sends.max(Arc::strong_count(&state.sends) - 1);
        let error = |code| (400, json!({ "__type": code, "message": "on purpose" }));
        let answer = (latency < SILENT).then(|| match answer {
            Answer::Denied => error("AccessDeniedException"),
            Answer::Throttled => error("ThrottlingException"),
            Answer::Entries(letters) => (200, state.send(&body, letters, millis)),
            Answer::Usual | Answer::Silence => (200, state.apply(operation, &body, millis)),
        });
        let signature = request.headers().get("authorization").unwrap();
        let region = signature.split('/').nth(2).unwrap().to_owned();
        state.asked.entry(name).or_default().push(Asked {
            millis,
            region,
            body,
        });
        let wait = self.clock.sleep(Duration::from_millis(latency));
        HttpConnectorFuture::new(async move {
            wait.await;
            drop(counted);
            let (status, body) = answer.unwrap();
            Ok(HttpResponse::new(
                status.try_into().unwrap(),
                body.to_string().into(),
            ))
        })
    }
}
