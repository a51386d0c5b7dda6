//! A deployed function takes batches only from the queues whose mappings report failures.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use lambda_idempotency::{ErrorKind, Message, SqsBatch, SqsService};
use lambda_idempotency_testing::sqs::QUEUE;
use lambda_runtime::{Context, LambdaEvent, Service as _, service_fn};
use serde_json::json;

use crate::support::{Lab, Payment, Record, batch, context, is_child_with, pay};

const NAMED: &str = "QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES";
const OTHER: &str = "arn:aws:sqs:eu-west-1:123456789012:refunds";

/// A function that counts the runs of its handler.
struct Function {
    lab: Lab,
    service: SqsService<Payment>,
    runs: Arc<AtomicUsize>,
}

impl Function {
    async fn new() -> Self {
        let (lab, runs) = (Lab::new().await, Arc::new(AtomicUsize::new(0)));
        let (tables, counter) = (lab.tables.clone(), runs.clone());
        let service = lab.idempotency().sqs(move |message: Message<Payment>| {
            counter.fetch_add(1, Ordering::Relaxed);
            std::future::ready(Ok(pay(&tables, &message.body)))
        });
        Self { lab, service, runs }
    }

    /// Returns the context that Lambda gives to a deployed function.
    fn deployed(&self) -> Context {
        let now = lambda_idempotency::Clock::now(&self.lab.clock);
        let mut context = context(now + Duration::from_secs(30));
        Arc::make_mut(&mut context.env_config).function_name = "pay".to_owned();
        context
    }

    /// Expects that the payment of `records` is booked, and that the poison message comes back.
    async fn expect_run(&self, records: [Record; 2], context: &Context) {
        let response = self.service.process(batch(records), context).await.unwrap();
        let failures = response.batch_item_failures.iter();
        let failures: Vec<_> = failures.map(|one| one.item_identifier.as_str()).collect();
        assert_eq!(failures, ["m-2"]);
        assert_eq!(self.runs.load(Ordering::Relaxed), 1);
        assert_eq!(self.lab.balance("a").await, 10);
    }

    /// Expects an error, no run and no request, and returns the error's text.
    async fn expect_refusal(&self, batch: SqsBatch, kind: ErrorKind) -> String {
        let processed = self.service.process(batch, &self.deployed()).await;
        let error = processed.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
        self.expect_nothing_done();
        error.to_string()
    }

    fn expect_nothing_done(&self) {
        assert_eq!(self.runs.load(Ordering::Relaxed), 0);
        assert!(self.lab.wire.take_operations().is_empty());
    }
}

/// Returns a payment and a poison message.
fn records() -> [Record; 2] {
    [Record::payment("m-1", "p-1"), Record::new("m-2", "poison")]
}

#[tokio::test]
async fn the_error_for_a_default_trigger_names_the_setting_first_and_then_the_arn() {
    if is_child_with(&[]) {
        let function = Function::new().await;
        let refusal = function.expect_refusal(batch(records()), ErrorKind::Configuration);
        let text = refusal.await;
        let (first, then) = text.split_once("Only then").unwrap();
        assert!(first.contains(NAMED), "{text}");
        assert!(
            first.contains("turn on `ReportBatchItemFailures`"),
            "{text}"
        );
        assert!(then.starts_with(&format!(" add {QUEUE} ")), "{text}");
    }
}

#[tokio::test]
async fn a_batch_of_a_named_queue_runs() {
    for named in [
        QUEUE.to_owned(),
        format!("{OTHER},{QUEUE}"),
        format!(" {OTHER} , {QUEUE} ,\n"),
    ] {
        if is_child_with(&[(NAMED, &named)]) {
            let function = Function::new().await;
            function.expect_run(records(), &function.deployed()).await;
        }
    }
}

#[tokio::test]
async fn only_the_whole_arn_names_a_queue() {
    let (longer, elsewhere) = (format!("{QUEUE}-dead"), QUEUE.replace("west", "north"));
    for named in ["", "*", "true", "payments", OTHER, &longer, &elsewhere] {
        if is_child_with(&[(NAMED, named)]) {
            let function = Function::new().await;
            let refusal = function.expect_refusal(batch(records()), ErrorKind::Configuration);
            refusal.await;
        }
    }
}

#[tokio::test]
async fn an_unreadable_first_record_does_not_hide_the_queue() {
    if is_child_with(&[]) {
        let function = Function::new().await;
        let records = batch([Record(json!(7)), Record::payment("m-1", "p-1")]);
        let refusal = function.expect_refusal(records, ErrorKind::Configuration);
        refusal.await;
    }
}

#[tokio::test]
async fn the_service_and_a_service_fn_around_it_refuse_alike() {
    if is_child_with(&[]) {
        let function = Function::new().await;
        let event = || LambdaEvent::new(batch(records()), function.deployed());
        let service = &function.service;
        let mut own = service_fn(|event: LambdaEvent<SqsBatch>| async move {
            service.process(event.payload, &event.context).await
        });
        for answer in [service.clone().call(event()).await, own.call(event()).await] {
            assert_eq!(answer.unwrap_err().kind(), ErrorKind::Configuration);
        }
        function.expect_nothing_done();
    }
}

#[tokio::test]
async fn a_context_without_a_function_name_needs_no_variable() {
    let function = Function::new().await;
    let mut context = function.deployed();
    context.env_config = Arc::default();
    function.expect_run(records(), &context).await;
}

#[tokio::test]
async fn a_deadline_in_1970_needs_no_variable() {
    let function = Function::new().await;
    let mut context = function.deployed();
    // `cargo lambda watch` sends the timeout in place of a time.
    context.deadline = 600_000;
    function.expect_run(records(), &context).await;
}

#[tokio::test]
async fn sam_local_invoke_needs_no_variable() {
    if is_child_with(&[("AWS_SAM_LOCAL", "true")]) {
        let function = Function::new().await;
        function.expect_run(records(), &function.deployed()).await;
    }
    if is_child_with(&[("AWS_SAM_LOCAL", "false")]) {
        let function = Function::new().await;
        let refusal = function.expect_refusal(batch(records()), ErrorKind::Configuration);
        refusal.await;
    }
}

#[tokio::test]
async fn a_test_event_without_an_arn_runs_in_a_deployed_function() {
    let function = Function::new().await;
    let records = records().map(|record| record.without("eventSourceARN"));
    function.expect_run(records, &function.deployed()).await;
}

#[tokio::test]
async fn a_batch_of_a_stream_keeps_its_own_error() {
    let function = Function::new().await;
    let event = include_str!("../../../events/streams/kinesis.json");
    let refusal = function.expect_refusal(serde_json::from_str(event).unwrap(), ErrorKind::Event);
    let text = refusal.await;
    assert!(text.contains("come from \"aws:kinesis\""), "{text}");
}
