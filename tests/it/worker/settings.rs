//! How a worker starts and ends: the settings that it refuses, and the signals that stop it.

use std::time::Duration;

use lambda_idempotency::{Claim, ErrorKind, Message};
use lambda_idempotency_testing::TestError;

use super::{QUEUE, SECOND, append, appended, drain, left_in, numbers, requests, service, start};
use crate::support::Logs;

#[tokio::test]
async fn a_message_gets_20_seconds_and_there_is_one_poller() -> Result<(), TestError> {
    let (lab, logs) = (start().await, Logs::listen());
    lab.send_to(QUEUE, &numbers(1));
    let end = lab.clock().millis() + 20_000;
    drain(&lab, service(&lab), QUEUE).await?;
    let claim = &requests(&lab, "PutItem")[0]["Item"];
    assert_eq!(claim["in_progress_expiration"]["N"], end.to_string());
    assert!(logs.text().contains("pollers=1 "), "{}", logs.text());
    Ok(())
}

#[tokio::test]
async fn a_poll_asks_for_ten_messages_at_most() -> Result<(), TestError> {
    for (concurrency, most) in [(9, 9), (10, 10), (11, 10)] {
        let lab = start().await;
        drain(&lab, service(&lab).concurrency(concurrency), QUEUE).await?;
        let poll = &requests(&lab, "ReceiveMessage")[0];
        assert_eq!(poll["MaxNumberOfMessages"], most);
    }
    Ok(())
}

#[tokio::test]
async fn a_timeout_is_above_zero_and_at_most_eleven_hours() -> Result<(), TestError> {
    let (lab, longest) = (start().await, Duration::from_hours(11));
    lab.send_to(QUEUE, &numbers(1));
    let run = async |timeout| {
        let worker = service(&lab).worker(lab.sqs(), QUEUE).timeout(timeout);
        worker.run_until(lab.drained(QUEUE)).await
    };
    for timeout in [Duration::ZERO, longest + SECOND / 1_000, Duration::MAX] {
        let error = run(timeout).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(error.to_string().contains("at most 11 hours"), "{error}");
        assert_eq!(lab.wire().take_operations(), [""; 0]);
    }
    run(longest).await?;
    assert_eq!(appended(&lab).await, [1]);
    assert!(left_in(&lab, QUEUE).is_empty());
    Ok(())
}

#[tokio::test]
async fn a_service_that_can_process_nothing_receives_nothing() -> Result<(), TestError> {
    let lab = start().await;
    lab.send_to(QUEUE, &numbers(1));
    let by_version = lab.idempotency().claim(Claim::ByVersion).build()?;
    let service = by_version.sqs(async |message: Message<u32>| Ok(append(message.body)));
    let worker = service.fingerprint_body().worker(lab.sqs(), QUEUE);
    let error = worker.run_until(lab.drained(QUEUE)).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert_eq!(lab.wire().take_operations(), [""; 0]);
    Ok(())
}

#[cfg(unix)]
#[tokio::test]
async fn a_signal_stops_the_worker_once_its_batch_is_done() -> Result<(), TestError> {
    for signal in ["TERM", "INT"] {
        // A signal goes to the whole process, so the worker gets one of its own.
        if !crate::support::is_child_with(&[("SIGNAL_OF_TEST", signal)]) {
            continue;
        }
        let lab = start().await;
        lab.send_to(QUEUE, &numbers(1));
        let handler = move |message: Message<u32>| async move {
            let kill = format!("kill -s {signal} {}", std::process::id());
            let sent = std::process::Command::new("sh")
                .args(["-c", &kill])
                .status();
            assert!(sent?.success());
            Ok(append(message.body))
        };
        let service = lab.idempotency().build()?.sqs(handler);
        service.worker(lab.sqs(), QUEUE).run().await?;
        assert_eq!(appended(&lab).await, [1]);
        assert!(left_in(&lab, QUEUE).is_empty());
    }
    Ok(())
}
