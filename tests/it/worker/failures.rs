//! A worker whose client does not fit its queue, or whose requests fail.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Region;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use lambda_idempotency::{
    Clock as _, ErrorKind, HandlerError, Message, Snapshot, SqsRetries, Transaction,
};
use lambda_idempotency_testing::{Fault, ManualClock, Sandbox, TestError};
use serde_json::{Value, json};
use tracing::Level;

use super::{
    DEAD, FIFO, QUEUE, SECOND, append, appended, drain, let_others_run, numbers, requests, service,
    start,
};
use crate::store::connections::Seen;
use crate::support::Logs;

/// Returns a client of the sandbox's SQS for us-east-1, with timeouts of 2 seconds.
fn client(lab: &Sandbox, seen: &Seen) -> Client {
    let timeouts = TimeoutConfig::builder()
        .connect_timeout(2 * SECOND)
        .read_timeout(2 * SECOND)
        .operation_attempt_timeout(2 * SECOND)
        .operation_timeout(2 * SECOND);
    let config = lab.sqs().config().to_builder().interceptor(seen.clone());
    let config = config.region(Region::from_static("us-east-1"));
    Client::from_conf(config.timeout_config(timeouts.build()).build())
}

#[tokio::test]
async fn every_request_goes_to_the_region_of_the_queue() -> Result<(), TestError> {
    let (lab, seen) = (start().await, Seen::default());
    let url = "https://sqs.eu-west-1.amazonaws.com/123456789012/orders";
    let dead = "https://sqs.eu-west-1.amazonaws.com/123456789012/orders-dead";
    lab.redrive_policy(url, dead, 5);
    lab.send_to(url, &numbers(3));
    let handler = async |message: Message<u32>| match message.body {
        1 => Ok(append(1)),
        2 => Err(HandlerError::permanent("never")),
        _ => Err(HandlerError::retry_after(Duration::from_mins(1), "not now")),
    };
    let service = lab.idempotency().build()?.sqs(handler);
    let service = service.retries(SqsRetries::new(client(&lab, &seen)));
    let worker = service.worker(client(&lab, &seen), url);
    worker.run_until(lab.drained(url)).await?;
    assert_eq!((lab.left_in(url).len(), lab.left_in(dead).len()), (1, 1));
    let seen = seen.0.lock().unwrap();
    assert_eq!(seen.len(), 7, "{seen:?}");
    assert!(
        seen.iter().all(|(_, region, _)| region == "eu-west-1"),
        "{seen:?}"
    );
    Ok(())
}

#[tokio::test]
async fn only_a_poll_ignores_the_timeouts_of_the_client() -> Result<(), TestError> {
    let (lab, seen) = (start().await, Seen::default());
    lab.send_to(QUEUE, &numbers(1));
    let worker = service(&lab).worker(client(&lab, &seen), QUEUE);
    worker.run_until(lab.drained(QUEUE)).await?;
    let seen = seen.0.lock().unwrap();
    assert_eq!(seen.len(), 4, "{seen:?}");
    for (operation, _, timeouts) in &*seen {
        let expected = (operation != "ReceiveMessage").then_some(2 * SECOND);
        assert_eq!(timeouts.read_timeout(), expected, "{operation}");
        assert_eq!(
            timeouts.operation_attempt_timeout(),
            expected,
            "{operation}"
        );
        assert_eq!(timeouts.operation_timeout(), expected, "{operation}");
        assert_eq!(timeouts.connect_timeout(), Some(2 * SECOND), "{operation}");
    }
    Ok(())
}

/// Polls the FIFO queue under these faults, and returns the lengths of the runs of equal attempt ids.
async fn attempt_ids(faults: impl IntoIterator<Item = Fault>) -> Vec<usize> {
    let lab = start().await;
    for fault in faults {
        lab.fail("ReceiveMessage", fault);
    }
    drain(&lab, service(&lab), FIFO).await.unwrap();
    let polls = requests(&lab, "ReceiveMessage");
    let id = |poll: &Value| poll["ReceiveRequestAttemptId"].as_str().unwrap().to_owned();
    let runs = polls.chunk_by(|one, next| id(one) == id(next));
    runs.map(<[_]>::len).collect()
}

#[tokio::test]
async fn a_fifo_poll_keeps_its_attempt_id_until_sqs_refuses_it() {
    let throttled = Fault::code("RequestThrottled");
    let refused = Fault::code("InvalidParameterValue");
    let faults = [
        Fault::Reset,
        Fault::ServerError,
        throttled,
        refused,
        Fault::Reset,
    ];
    assert_eq!(attempt_ids(faults).await, [4, 2]);
}

#[tokio::test]
async fn a_fifo_poll_takes_a_new_attempt_id_after_five_minutes() {
    // The first five pauses take 31 seconds together, and each later one takes 30.
    assert_eq!(attempt_ids(vec![Fault::Reset; 16]).await, [14, 3]);
}

#[tokio::test]
async fn it_backs_off_while_the_store_refuses_everything() -> Result<(), TestError> {
    let lab = start().await;
    lab.redrive_policy(QUEUE, DEAD, 5);
    lab.send_to(QUEUE, &numbers(40));
    let (outage, started) = (Duration::from_mins(2), lab.clock().now());
    for operation in ["PutItem", "DeleteItem"] {
        let denied = Fault::code("AccessDeniedException");
        lab.wire().until(started + outage, operation, denied);
    }
    drain(&lab, service(&lab), QUEUE).await?;
    let polls = requests(&lab, "ReceiveMessage");
    let sizes: Vec<_> = polls
        .iter()
        .map(|poll| &poll["MaxNumberOfMessages"])
        .collect();
    // Eight pauses outlast the outage. The next message succeeds, and the batches are full again.
    assert_eq!(sizes[..10], [10, 1, 1, 1, 1, 1, 1, 1, 1, 10]);
    lab.advance(30 * SECOND);
    drain(&lab, service(&lab), QUEUE).await?;
    assert_eq!(
        (appended(&lab).await.len(), lab.left_in(DEAD).len()),
        (40, 0)
    );
    Ok(())
}

#[tokio::test]
async fn failed_polls_become_errors_after_a_minute() -> Result<(), TestError> {
    let (lab, logs) = (start().await, Logs::listen());
    for _ in 0..8 {
        lab.fail("ReceiveMessage", Fault::code("KMS.DisabledException"));
    }
    drain(&lab, service(&lab), QUEUE).await?;
    let mut problems = logs.levels();
    problems.retain(|level| *level < Level::INFO);
    // The polls fail after 0, 1, 3, 7, 15, 31, 61 and 91 seconds.
    assert_eq!(
        problems,
        [&[Level::WARN; 6][..], &[Level::ERROR; 2]].concat()
    );
    assert!(logs.text().contains("the queue's KMS key"));
    Ok(())
}

#[tokio::test]
async fn it_gives_up_only_after_its_time_without_a_good_poll() -> Result<(), TestError> {
    let lab = start().await;
    let revoked = || Fault::code("InvalidClientTokenId");
    let worker = || {
        service(&lab)
            .worker(lab.sqs(), QUEUE)
            .give_up_after(10 * SECOND)
    };
    // Each series of failures lasts for 7 seconds, and a good poll lies between them.
    lab.send_to(QUEUE, &numbers(1));
    for fault in [
        vec![revoked(); 4],
        vec![Fault::LateAnswer(SECOND)],
        vec![revoked(); 4],
    ]
    .concat()
    {
        lab.fail("ReceiveMessage", fault);
    }
    worker().run_until(lab.drained(QUEUE)).await?;

    lab.wire().always("ReceiveMessage", revoked());
    let error = worker()
        .run_until(std::future::pending())
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(
        error.to_string().contains("InvalidClientTokenId"),
        "{error}"
    );
    Ok(())
}

#[tokio::test]
async fn only_a_failure_of_the_store_slows_the_worker_down() -> Result<(), TestError> {
    for has_retries in [false, true] {
        for (is_store_down, next_size) in [(false, 10), (true, 1)] {
            let (lab, logs) = (start().await, Logs::listen());
            lab.send_to(QUEUE, &numbers(1));
            if is_store_down {
                lab.fail("PutItem", Fault::code("AccessDeniedException"));
            }
            let fail = async |_: Message<u32>| Err::<(), _>(HandlerError::from("not now"));
            let mut service = lab.idempotency().build()?.sqs(fail);
            if has_retries {
                service = service.retries(SqsRetries::new(lab.sqs()));
            }
            let started = lab.now();
            drain(&lab, service, QUEUE).await?;
            let polls = requests(&lab, "ReceiveMessage");
            assert_eq!(polls[1]["MaxNumberOfMessages"], next_size);
            assert_eq!(lab.now() > started, is_store_down);
            assert_eq!(logs.text().contains("the worker pauses"), is_store_down);
            assert_eq!(lab.left_in(QUEUE).len(), 1);
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_unusable_kms_key_slows_the_worker_down() -> Result<(), TestError> {
    use lambda_idempotency::{Claim, Transaction};
    for claim in [Claim::First, Claim::AtCommit, Claim::ByVersion] {
        for fault in crate::support::unusable_kms_key() {
            let (lab, logs) = (start().await, Logs::listen());
            lab.send_to(QUEUE, &numbers(1));
            for operation in ["PutItem", "TransactWriteItems"] {
                lab.wire().always(operation, fault.clone());
            }
            let store = async |message: Message<u32>| {
                let item = serde_json::json!({ "id": "a", "version": message.body });
                Ok(Transaction::new().put_if_newer("items", item, "version"))
            };
            let service = lab.idempotency().claim(claim).build()?.sqs(store);
            drain(&lab, service, QUEUE).await?;
            assert!(logs.text().contains("the worker pauses"), "{claim:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_failure_of_dynamodb_that_a_handler_returns_does_not_slow_the_worker_down()
-> Result<(), TestError> {
    for is_of_run in [false, true] {
        let (lab, logs) = (start().await, Logs::listen());
        lab.send_to(QUEUE, &numbers(1));
        let (idempotency, client) = (lab.idempotency().build()?, lab.client());
        let of_handler = idempotency.clone();
        let service = idempotency.sqs(move |message: Message<u32>| {
            let (idempotency, client) = (of_handler.clone(), client.clone());
            async move {
                if is_of_run {
                    let write = Transaction::new().put("missing", json!({ "id": "1" }));
                    idempotency
                        .run("k", &(), message.deadline(), async |_| Ok(write))
                        .await?;
                } else {
                    let get = client.get_item().table_name("missing");
                    Snapshot::read_map(get.key("id", AttributeValue::S("1".into())), &[]).await?;
                }
                Ok(())
            }
        });
        drain(&lab, service, QUEUE).await?;
        assert_eq!(lab.left_in(QUEUE).len(), 1);
        assert!(
            !logs.text().contains("the worker pauses"),
            "{}",
            logs.text()
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_pause_after_a_failed_poll_lasts_until_its_end_or_the_stop() -> Result<(), TestError> {
    let (lab, clock) = (start().await, ManualClock::driven());
    lab.wire().always("ReceiveMessage", Fault::ServerError);
    let idempotency = lab.idempotency().clock(clock.clone()).build()?;
    let service = idempotency.sqs(async |_: Message<u32>| Ok(()));
    let shutdown = async {
        for _ in 0..2 {
            clock.advance(SECOND);
            let mut polls = 0;
            while polls == 0 {
                let_others_run().await;
                polls += requests(&lab, "ReceiveMessage").len();
            }
            let_others_run().await;
            assert_eq!(polls + requests(&lab, "ReceiveMessage").len(), 1);
        }
    };
    // The clock stands still in the second pause, so only the stop can end it.
    service.worker(lab.sqs(), QUEUE).run_until(shutdown).await?;
    Ok(())
}

#[tokio::test]
async fn a_failed_message_without_an_id_is_logged_and_the_worker_goes_on() -> Result<(), TestError>
{
    let (lab, logs) = (start().await, Logs::listen());
    let nameless = json!({ "Messages": [{ "ReceiptHandle": "r-1", "Body": "poison" }] });
    lab.fail("ReceiveMessage", Fault::Answer(200, nameless));
    lab.send_to(QUEUE, &numbers(1));
    drain(&lab, service(&lab), QUEUE).await?;
    assert_eq!(requests(&lab, "DeleteMessageBatch").len(), 1);
    assert_eq!(appended(&lab).await, [1]);
    assert!(logs.text().contains("have no `messageId`"));
    Ok(())
}

#[tokio::test]
async fn a_fifo_group_does_not_wait_for_a_tie_or_a_partly_outdated_message() -> Result<(), TestError>
{
    use crate::conditions::failed::passing::{storing, story};

    let lab = start().await;
    let group = story().map(|body| lambda_idempotency_testing::sqs::json(&body).fifo("a"));
    lab.send_to(FIFO, &group);
    let service = lab.idempotency().build()?.sqs(storing("items"));
    let worker = service.worker(lab.sqs(), FIFO);
    worker.run_until(lab.drained(FIFO)).await?;
    assert_eq!(
        lab.items::<Value>("items").await?,
        [story()[3]["items"][0].clone()]
    );
    assert_eq!(lab.left_in(FIFO).len(), 2);
    Ok(())
}
