//! A table and queues behind the real SDK whose answers take time. The clock moves when everyone waits.

use std::collections::{BTreeMap, HashSet};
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
use lambda_idempotency::{Clock as _, DynamoDbStore, Error, Idempotency, Outbox};
use lambda_idempotency_testing::ManualClock;
use serde_json::{Value, json};

use crate::support::{FIFO, MAIL, REMOVE, SECOND, SEND, SHIPPING, SHRINK};

/// A latency with which a request never lands.
pub const SILENT: u64 = 1_000_000;

/// A queue that answers, and accepts no entry.
pub const REFUSING: &str = "https://sqs.example/1/refusing";

const ROWS_PER_PAGE: usize = 100;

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
    pub refused: usize,
    /// The table deletes one row in so many milliseconds.
    pub millis_per_delete: u64,
    deleted: u64,
    /// Each request to a queue holds a clone.
    sends: Arc<()>,
    pub most_sends: usize,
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

    /// Adds rows that are due, each with a message for each URL and group. An empty group is none.
    pub fn add(&self, rows: usize, messages: &[(&str, &str)]) {
        let mut state = self.state();
        for _ in 0..rows {
            let id = format!("{:032x}-0", state.rows.len());
            let messages = messages.iter().enumerate().map(|(at, (url, group))| {
                let mut message =
                    json!({ "to": { "S": url }, "body": { "S": format!("{id} {at:02}") } });
                if !group.is_empty() {
                    message["group"] = json!({ "S": group });
                }
                (format!("{at:02}"), json!({ "M": message }))
            });
            let (due, messages) = ((self.start - 1).to_string(), Value::from_iter(messages));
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

    pub fn outbox(&self) -> Outbox {
        let config = self.config();
        // DynamoDB's client ignores the number of attempts in an `SdkConfig` that was built by hand.
        let of_table =
            aws_sdk_dynamodb::config::Builder::from(&config).retry_config(RetryConfig::disabled());
        Outbox::new(
            aws_sdk_dynamodb::Client::from_conf(of_table.build()),
            aws_sdk_sqs::Client::new(&config),
            "outbox",
        )
        .clock(self.clock.clone())
    }

    /// Returns a function whose commits all succeed.
    pub fn function(&self) -> Idempotency {
        let store = DynamoDbStore::new(aws_sdk_dynamodb::Client::new(&self.config()), "records");
        let outbox = self
            .outbox()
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

    /// Runs a relay in a new environment, and waits for the next minute.
    pub fn relay(&self, seconds: u32) -> Result<usize, Error> {
        let began = self.clock.now();
        let end = self.run(self.outbox().sweep(began + seconds * SECOND));
        assert!(self.clock.now() <= began + (seconds + 4) * SECOND);
        self.clock.set(began + 60 * SECOND);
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
    fn answer(&mut self, operation: &str, body: &Value, now: u64) -> Value {
        match operation {
            SEND if body["QueueUrl"] == REFUSING => {
                let entries = body["Entries"].as_array().unwrap();
                self.refused += entries.len();
                let refuse = |entry: &Value| json!({ "Id": entry["Id"], "SenderFault": true });
                json!({ "Failed": Value::from_iter(entries.iter().map(refuse)) })
            }
            SEND => {
                let entries = body["Entries"].as_array().unwrap().iter().map(|entry| {
                    self.accepted.push((
                        text(&body["QueueUrl"]),
                        text(&entry["MessageGroupId"]),
                        text(&entry["MessageBody"]),
                        now,
                    ));
                    json!({ "Id": entry["Id"] })
                });
                json!({ "Successful": Value::from_iter(entries) })
            }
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
        let latency = (self.latency)(body["QueueUrl"].as_str().unwrap_or(operation));
        let mut state = self.state();
        let counted = (operation == SEND).then(|| state.sends.clone());
        state.most_sends = state.most_sends.max(Arc::strong_count(&state.sends) - 1);
        let answer = (latency < SILENT).then(|| state.answer(operation, &body, self.millis()));
        let wait = self.clock.sleep(Duration::from_millis(latency));
        HttpConnectorFuture::new(async move {
            wait.await;
            drop(counted);
            Ok(HttpResponse::new(
                200.try_into().unwrap(),
                answer.unwrap().to_string().into(),
            ))
        })
    }
}
