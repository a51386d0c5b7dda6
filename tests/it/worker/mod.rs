//! A worker that polls the queues of a sandbox. `tests/chaos` kills workers on an emulator's queue.

mod failures;
mod receives;
mod rounds;
mod settings;
mod stops;

use std::sync::Arc;
use std::time::Duration;

use lambda_idempotency::{ErrorKind, HandlerError, Message, SqsService, Transaction, Update};
use lambda_idempotency_testing::{Fault, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tracing::Level;

use crate::support::{Logs, install_logs};

const QUEUE: &str = "https://sqs.example/1/orders";
const FIFO: &str = "https://sqs.example/1/orders.fifo";
const DEAD: &str = "https://sqs.example/1/dead";
const HIDE: &str = "ChangeMessageVisibilityBatch";
const DELETE: &str = "DeleteMessageBatch";
const SECOND: Duration = Duration::from_secs(1);

async fn start() -> Sandbox {
    install_logs();
    let lab = Sandbox::builder().table("items", ["id"]);
    lab.start_embedded().await.unwrap()
}

/// Appends the number to a list, which shows how often and in which order it took effect.
fn append(number: u32) -> Transaction {
    let list = Update::of("items").key("id", "list");
    let list = list.set("numbers = list_append(if_not_exists(numbers, :none), :new)");
    Transaction::new().write(list.value(":none", json!([])).value(":new", [number]))
}

fn service(lab: &Sandbox) -> SqsService<u32> {
    let handler = async |message: Message<u32>| Ok(append(message.body));
    lab.idempotency().build().unwrap().sqs(handler)
}

async fn appended(lab: &Sandbox) -> Vec<u32> {
    let items: Vec<Value> = lab.items("items").await.unwrap();
    let list = items.first().map(|item| item["numbers"].clone());
    serde_json::from_value(list.unwrap_or(json!([]))).unwrap()
}

async fn drain(lab: &Sandbox, service: SqsService<u32>, url: &str) -> Result<(), TestError> {
    Ok(service
        .worker(lab.sqs(), url)
        .run_until(lab.drained(url))
        .await?)
}

fn left_in(lab: &Sandbox, url: &str) -> Vec<String> {
    lab.left_in(url)
        .iter()
        .map(|message| message.body().to_owned())
        .collect()
}

fn numbers(count: u32) -> Vec<SqsMessage> {
    (1..=count).map(|number| sqs::json(&number)).collect()
}

fn requests(lab: &Sandbox, operation: &str) -> Vec<Value> {
    let sent = lab.wire().take_sent().into_iter();
    sent.filter(|sent| sent.operation == operation)
        .map(|sent| sent.body)
        .collect()
}

/// Gives the worker's tasks more turns than a request to the sandbox's SQS takes.
async fn let_others_run() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn only_the_messages_that_are_done_are_deleted() -> Result<(), TestError> {
    let lab = start().await;
    lab.send_to(QUEUE, numbers(12).iter().chain([&sqs::text("poison")]));
    drain(&lab, service(&lab), QUEUE).await?;
    assert_eq!(left_in(&lab, QUEUE), ["poison"]);
    assert_eq!(appended(&lab).await.len(), 12);
    Ok(())
}

#[tokio::test]
async fn it_receives_no_more_than_it_starts_and_hides_it_past_the_deadline() -> Result<(), TestError>
{
    let lab = start().await;
    let worker = service(&lab).concurrency(3).worker(lab.sqs(), QUEUE);
    worker
        .timeout(Duration::from_secs(100))
        .run_until(lab.drained(QUEUE))
        .await?;
    let receive = &requests(&lab, "ReceiveMessage")[0];
    assert_eq!(
        [
            &receive["MaxNumberOfMessages"],
            &receive["VisibilityTimeout"]
        ],
        [3, 105]
    );
    Ok(())
}

#[tokio::test]
async fn a_fifo_group_waits_for_its_failed_message() -> Result<(), TestError> {
    let lab = start().await;
    let service = || {
        lab.idempotency()
            .build()
            .unwrap()
            .sqs(async |message: Message<u32>| {
                if message.body == 2 && message.delivery().receive_count() == Some(1) {
                    return Err(HandlerError::from("not yet"));
                }
                Ok(append(message.body))
            })
    };
    let group: Vec<_> = numbers(12)
        .into_iter()
        .map(|message| message.fifo("a"))
        .collect();
    lab.send_to(FIFO, &group);
    drain(&lab, service(), FIFO).await?;
    assert_eq!(appended(&lab).await, [1]);
    lab.advance(Duration::from_secs(31));
    drain(&lab, service(), FIFO).await?;
    assert_eq!(appended(&lab).await, Vec::from_iter(1..=12));
    assert!(lab.left_in(FIFO).is_empty());
    Ok(())
}

#[tokio::test]
async fn a_shutdown_finishes_the_running_batch_and_starts_no_other() -> Result<(), TestError> {
    let (lab, started) = (start().await, Arc::new(Notify::new()));
    lab.send_to(QUEUE, &numbers(2));
    let of_handler = Arc::clone(&started);
    let service = lab
        .idempotency()
        .build()?
        .sqs(move |message: Message<u32>| {
            of_handler.notify_one();
            async move { Ok(append(message.body)) }
        });
    let worker = service.concurrency(1).worker(lab.sqs(), QUEUE);
    worker.run_until(started.notified()).await?;
    assert_eq!(appended(&lab).await, [1]);
    assert_eq!(left_in(&lab, QUEUE), ["2"]);
    Ok(())
}

#[tokio::test]
async fn a_failed_receive_or_deletion_is_a_warning_and_doubles_nothing() -> Result<(), TestError> {
    let (lab, logs) = (start().await, Logs::listen());
    lab.send_to(QUEUE, &numbers(1));
    lab.fail("ReceiveMessage", Fault::ServerError);
    lab.fail("DeleteMessageBatch", Fault::ServerError);
    drain(&lab, service(&lab), QUEUE).await?;
    assert_eq!(left_in(&lab, QUEUE), ["1"]);

    lab.advance(Duration::from_secs(31));
    drain(&lab, service(&lab), QUEUE).await?;
    assert!(lab.left_in(QUEUE).is_empty());
    assert_eq!(appended(&lab).await, [1]);
    let problems = logs
        .levels()
        .into_iter()
        .filter(|level| *level < Level::INFO);
    assert_eq!(Vec::from_iter(problems), [Level::WARN; 2]);
    Ok(())
}

#[tokio::test]
async fn a_missing_queue_or_permission_ends_the_worker() {
    for (operation, code, advice) in [
        (
            "GetQueueAttributes",
            "QueueDoesNotExist",
            "Create the queue",
        ),
        (
            "ReceiveMessage",
            "AWS.SimpleQueueService.NonExistentQueue",
            "Create the queue",
        ),
        (
            "ReceiveMessage",
            "KMS.AccessDeniedException",
            "Allow kms:Decrypt",
        ),
        ("ReceiveMessage", "AccessDenied", "Allow sqs:ReceiveMessage"),
        (
            "DeleteMessageBatch",
            "AccessDenied",
            "Allow sqs:DeleteMessage",
        ),
    ] {
        let lab = start().await;
        lab.send_to(QUEUE, &numbers(1));
        lab.fail(operation, Fault::code(code));
        let worker = service(&lab).worker(lab.sqs(), QUEUE);
        let error = worker.run_until(std::future::pending()).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(error.to_string().contains(advice), "{error}");
    }
}
