//! One event through the sample function, as Lambda would send it.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use lambda_idempotency::{Key, Outcome, Retention, SqsBatch, SqsService};
use lambda_idempotency_testing::wire::Wire;
use lambda_idempotency_testing::{Reported, Reports, sqs};
use payments::{Payment, Settings};

use crate::events::EventFile;
use crate::payment::{self, Payer, Payers, PaymentInBody};
use crate::store::Store;
use crate::tables;
use crate::wrap::wrap;

/// The time of an invocation: short, so that you can watch a handler that hangs being cut off.
const INVOCATION: Duration = Duration::from_secs(3);
/// The time that each message adds, so that a large batch is not cut off on a slow machine.
const PER_MESSAGE: Duration = Duration::from_millis(20);
/// Lambda's own limit, which is that of functions on Managed Instances.
const MAX_INVOCATION: Duration = Duration::from_mins(90);

/// Requests by operation, including the retries of the AWS SDK.
pub(crate) type Operations = BTreeMap<String, u64>;

/// The end of one event.
pub(crate) struct Ended {
    pub(crate) event: String,
    /// In the order of the event's records.
    pub(crate) messages: Vec<MessageEnded>,
    /// The answer of the function, or the reason why it failed or was not called.
    pub(crate) answer: Result<Response, String>,
    /// The event to run instead of a file that is none.
    pub(crate) wrapped: Option<serde_json::Value>,
    pub(crate) requests: Operations,
}

impl Ended {
    /// Returns true if the file is not an SQS event, so that no message has an outcome.
    pub(crate) fn is_refused(&self) -> bool {
        self.messages.is_empty()
    }
}

/// The answer to Lambda.
pub(crate) struct Response {
    pub(crate) json: serde_json::Value,
    /// The number of messages that come back.
    pub(crate) unfinished: usize,
}

/// The end of one message.
pub(crate) struct MessageEnded {
    pub(crate) report: Reported,
    pub(crate) payment: PaymentInBody,
    /// The message that paid the payment before this one ended.
    pub(crate) payer: Option<Payer>,
}

impl MessageEnded {
    /// Returns true if it took effect although its payment was paid already.
    pub(crate) fn is_paid_again(&self) -> bool {
        self.report.outcome == Outcome::Completed && self.payer.is_some()
    }
}

/// The sample function, ready for events.
pub(crate) struct Runner {
    service: SqsService<Payment>,
    reports: Reports,
    wire: Wire,
}

impl Runner {
    pub(crate) fn new(store: &Store, key: Option<Key>) -> anyhow::Result<Self> {
        let (client, wire) = store.watched();
        let settings = settings();
        let reports = Reports::default();
        let idempotency = payments::idempotency(client.clone(), &settings)
            .observer(reports.clone())
            .build()
            .context("the library can't be set up")?;
        let mut service = payments::service(&idempotency, &settings, &client)?;
        if let Some(key) = key {
            service = service.key(key);
        }
        Ok(Self {
            service,
            reports,
            wire,
        })
    }

    /// Sends one event and waits for its result.
    pub(crate) async fn run(&self, event: &EventFile, payers: &mut Payers) -> Ended {
        let answer = self.invoke(event).await;
        let payments = payment::in_event(&event.json);
        // In the order in which they ended: the first one to complete is the one that paid.
        let ended = self.reports.take().into_iter().map(|report| {
            let payment = report.position.and_then(|at| payments.get(at));
            let payment = payment.cloned().unwrap_or_default();
            let id = report.message_id.as_deref();
            let payer = payers.add(&payment, id, report.outcome);
            MessageEnded {
                report,
                payment,
                payer,
            }
        });
        let mut messages: Vec<MessageEnded> = ended.collect();
        messages.sort_by_key(|message| message.report.position);
        let mut requests = Operations::new();
        for operation in self.wire.take_operations() {
            *requests.entry(operation).or_default() += 1;
        }
        Ended {
            event: event.name.clone(),
            messages,
            answer,
            wrapped: wrap(&event.json),
            requests,
        }
    }

    async fn invoke(&self, event: &EventFile) -> Result<Response, String> {
        let batch: SqsBatch =
            serde_json::from_str(&event.json).map_err(|error| error.to_string())?;
        if batch.is_empty() {
            return Err("not an SQS event: its array `Records` is empty".to_owned());
        }
        let time = PER_MESSAGE.saturating_mul(u32::try_from(batch.len()).unwrap_or(u32::MAX));
        let time = (INVOCATION + time).min(MAX_INVOCATION);
        let context = sqs::context(SystemTime::now() + time);
        let response = self.service.process(batch, &context).await;
        let response = response.map_err(|error| format!("{error:#}"))?;
        Ok(Response {
            unfinished: response.batch_item_failures.len(),
            json: serde_json::to_value(&response).map_err(|error| error.to_string())?,
        })
    }
}

/// Returns the settings of the sample function, with the tables of the demo.
pub(crate) fn settings() -> Settings {
    Settings {
        idempotency_table: tables::IDEMPOTENCY.to_owned(),
        payments_table: tables::PAYMENTS.to_owned(),
        accounts_table: tables::ACCOUNTS.to_owned(),
        charges_table: None,
        retention: Retention::default(),
        group_linger: None,
        retry_control: false,
        metrics_namespace: "payments".to_owned(),
    }
}

/// Sums over all events.
#[derive(Default)]
pub(crate) struct Totals {
    pub(crate) messages: usize,
    pub(crate) operations: Operations,
    /// The number of files that are not SQS events.
    pub(crate) refused: usize,
}

impl Totals {
    pub(crate) fn add(&mut self, ended: &Ended) {
        self.messages += ended.messages.len();
        self.refused += usize::from(ended.is_refused());
        for (operation, requests) in &ended.requests {
            *self.operations.entry(operation.clone()).or_default() += requests;
        }
    }

    pub(crate) fn requests(&self) -> u64 {
        self.operations.values().sum()
    }
}
