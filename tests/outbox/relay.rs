//! The relay sends what functions have left (O5).

use std::pin::pin;
use std::time::Duration;

use lambda_idempotency::{Error, ErrorKind};
use lambda_idempotency_testing::{Fault, Sandbox, sqs};
use lambda_runtime::{Context, LambdaEvent, Service as _};
use serde_json::{Value, json};
use tracing::Level;

use crate::logs::Logs;
use crate::support::*;

async fn sweep(lab: &Sandbox) -> Result<usize, Error> {
    lab.outbox().sweep(lab.now() + 55 * SECOND).await
}

fn due_row(lab: &Sandbox, id: usize, to: &str) -> Value {
    let messages = json!({ "00": { "to": to, "body": id.to_string() } });
    json!({ "id": id_of(id), "due": lab.clock().millis() - 1, "messages": messages })
}

async fn seed(lab: &Sandbox, rows: impl IntoIterator<Item = Value>) -> Tested {
    lab.outbox();
    lab.seed(Sandbox::OUTBOX_TABLE, rows).await
}

/// Returns a sandbox with five rows, which are more than the 1 MB of a page.
async fn with_two_pages() -> Sandbox {
    let lab = start().await;
    let rows = (0..5).map(|id| {
        let mut row = due_row(&lab, id, MAIL);
        row["padding"] = "x".repeat(270_000).into();
        row
    });
    seed(&lab, rows).await.unwrap();
    lab
}

/// O6.
#[tokio::test]
async fn a_row_belongs_to_its_function_for_a_minute() -> Tested {
    let lab = start().await;
    leave(&lab, place).await;
    lab.advance(Duration::from_mins(1));
    assert_eq!(sweep(&lab).await?, 0);
    lab.advance(SECOND / 1000);
    assert_eq!([sweep(&lab).await?, sweep(&lab).await?], [1, 0]);
    Ok(())
}

#[tokio::test]
async fn the_oldest_rows_go_first_in_full_requests() -> Tested {
    let lab = start().await;
    let rows = (0..26).map(|id| {
        lab.advance(SECOND);
        due_row(&lab, id, MAIL)
    });
    seed(&lab, rows).await?;
    sweep(&lab).await?;
    assert_eq!(
        lab.wire().take_operations(),
        ["Scan", SEND, SEND, SEND, REMOVE, REMOVE]
    );
    assert_eq!(lab.sent::<u32>(MAIL)?, Vec::from_iter(0..26));
    Ok(())
}

#[tokio::test]
async fn the_service_stops_five_seconds_before_its_end() -> Tested {
    let lab = with_two_pages().await;
    let mut relay = lab.outbox().relay();
    let mut invoke = || {
        relay.call(LambdaEvent::new(
            json!({}),
            sqs::context(lab.now() + Duration::from_mins(1)),
        ))
    };
    lab.fail(SEND, Fault::Silence(55 * SECOND));
    assert_eq!(invoke().await?, 0);
    assert_eq!(lab.wire().take_operations(), ["Scan", SEND]);
    assert_eq!(invoke().await?, 5);
    Ok(())
}

#[tokio::test]
async fn the_service_sends_with_a_short_timeout_and_without_a_deadline() -> Tested {
    let lab = start().await;
    for context in [sqs::context(lab.now() + 3 * SECOND), Context::default()] {
        seed(&lab, [due_row(&lab, 1, MAIL)]).await?;
        assert_eq!(
            lab.outbox()
                .relay()
                .call(LambdaEvent::new(Value::Null, context))
                .await?,
            1
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_refused_removal_stops_the_sending_and_fails_the_run() {
    let lab = start().await;
    for _ in 0..5 {
        leave(&lab, |n| {
            (0..100).fold(store(n), |all, n| all.send("mail", n))
        })
        .await;
    }
    lab.advance(61 * SECOND);
    lab.wire().always(REMOVE, denied());
    let error = sweep(&lab).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
    assert_says(error, &["AccessDenied", "dynamodb:BatchWriteItem"]);
    assert!(lab.sent_to(MAIL).len() <= 300);
}

#[tokio::test]
async fn a_table_that_cannot_be_read_fails_the_run() {
    let lab = start().await;
    for fault in [denied(), Fault::Silence(55 * SECOND)] {
        lab.fail("Scan", fault);
        let error = sweep(&lab).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Store);
        assert_says(error, &[Sandbox::OUTBOX_TABLE, "dynamodb:Scan"]);
    }
}

#[tokio::test]
async fn a_row_that_another_relay_has_deleted_is_not_created_again() -> Tested {
    let lab = start().await;
    leave(&lab, |order| place(order).send("mail", order)).await;
    lab.advance(61 * SECOND);
    lab.fail(SEND, denied_by_sqs());
    lab.fail(SHRINK, Fault::Stall);
    let mut first = pin!(sweep(&lab));
    assert!(lab.wire().run(first.as_mut()).await.is_err());
    assert_eq!(sweep(&lab).await?, 2);
    lab.wire().resume();
    assert_eq!(first.await?, 1);
    assert!(rows(&lab).await.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_row_that_two_relays_have_emptied_is_deleted() -> Tested {
    let lab = start().await;
    seed(&lab, [json!({ "id": id_of(1), "due": 1, "messages": {} })]).await?;
    assert_eq!(sweep(&lab).await?, 0);
    assert!(rows(&lab).await.is_empty());
    Ok(())
}

/// O2.
#[tokio::test]
async fn a_waiting_row_is_a_warning_and_after_ten_minutes_an_error() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    seed(&lab, [due_row(&lab, 1, MAIL)]).await?;
    lab.advance(599 * SECOND);
    lab.fail(SEND, denied_by_sqs());
    assert_eq!(sweep(&lab).await?, 0);
    assert_eq!(logs.levels(), [Level::WARN]);
    for (id, time) in [(2, SECOND), (3, Duration::from_hours(13 * 24))] {
        lab.advance(time);
        seed(&lab, [due_row(&lab, id, SHIPPING)]).await?;
        lab.fail(SEND, denied_by_sqs());
        let error = sweep(&lab).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Undone);
        assert_says(error, &[&id_of(1), MAIL, "AccessDenied", "sqs:SendMessage"]);
    }
    assert_eq!(copies(&lab, SHIPPING), "2 3");
    assert_eq!(sweep(&lab).await?, 1);
    assert_says(logs.text(), &["has sent an old row"]);
    Ok(())
}

#[tokio::test]
async fn a_row_with_an_unknown_member_waits_for_a_newer_relay() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    let mut newer = due_row(&lab, 1, MAIL);
    newer["messages"]["01"] = json!({ "to": MAIL, "body": "secret", "delay": 5 });
    seed(&lab, [newer.clone(), due_row(&lab, 2, MAIL)]).await?;
    assert_eq!(sweep(&lab).await?, 1);
    assert_eq!(rows(&lab).await, [newer]);
    lab.advance(Duration::from_mins(10));
    for text in [logs.text(), sweep(&lab).await.unwrap_err().to_string()] {
        assert_says(&text, &[&id_of(1), "update the relay"]);
        assert!(!text.contains("secret") && !text.contains("is behind"));
    }
    Ok(())
}

#[tokio::test]
async fn foreign_items_are_left_alone() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    let items = [
        json!({ "id": "4711-2" }),
        json!({ "id": "5759e988bd862e3fe1be46a994272793-order" }),
        json!({ "id": "a", "messages": {} }),
        json!({ "id": "alice-7" }),
        json!({ "id": "b", "due": "1", "messages": {} }),
        json!({ "id": "c", "due": -1, "messages": {} }),
        json!({ "id": "d", "due": 1, "messages": {} }),
        json!({ "id": "e", "due": 1 }),
        json!({ "id": "f", "due": 1, "messages": { "00": { "to": "ann", "body": "hello" } } }),
        json!({ "id": format!("{}-7", "z".repeat(32)) }),
    ];
    seed(&lab, items.clone()).await?;
    assert_eq!(sweep(&lab).await?, 0);
    assert_eq!(rows(&lab).await, items);
    assert!(logs.levels().is_empty());
    Ok(())
}

#[tokio::test]
async fn two_functions_share_a_relay_and_use_one_name_for_two_queues() -> Tested {
    let lab = start().await;
    for url in [MAIL, SHIPPING] {
        let builder = lab
            .idempotency()
            .outbox(lab.outbox().queue("shipping", url));
        lab.fail(SEND, denied_by_sqs());
        complete(&lab, &service(builder, place), 1).await;
    }
    lab.relay().await?;
    assert_eq!([copies(&lab, MAIL), copies(&lab, SHIPPING)], ["1", "1"]);
    Ok(())
}

#[tokio::test]
async fn a_throttled_or_unanswered_removal_is_repeated() -> Tested {
    let lab = start().await;
    leave(&lab, place).await;
    lab.fail(REMOVE, Fault::Throttled);
    lab.fail(REMOVE, Fault::Silence(5 * SECOND));
    assert_eq!([lab.relay().await?, lab.relay().await?], [1, 0]);
    Ok(())
}

#[tokio::test]
async fn a_later_page_that_fails_ends_the_run_after_the_removals() {
    for fault in [denied(), Fault::Silence(54 * SECOND)] {
        let lab = with_two_pages().await;
        lab.fail("Scan", Fault::LateAnswer(SECOND));
        lab.fail("Scan", fault);
        assert_eq!(sweep(&lab).await.unwrap_err().kind(), ErrorKind::Store);
        sweep(&lab).await.unwrap();
        assert_eq!(lab.sent_to(MAIL).len(), 5);
    }
}

#[tokio::test]
async fn an_overloaded_table_or_queue_is_asked_again() -> Tested {
    let lab = start().await;
    let entry =
        json!({ "Failed": [{ "Id": "0", "Code": "RequestThrottled", "SenderFault": true }] });
    for (operation, fault) in [
        ("Scan", Fault::Throttled),
        ("Scan", Fault::OverCapacity),
        ("Scan", Fault::Silence(5 * SECOND)),
        (SEND, Fault::code("KMS.ThrottlingException")),
        (SEND, Fault::ServerError),
        (SEND, Fault::Answer(200, entry)),
        (REMOVE, Fault::ServerError),
    ] {
        seed(&lab, [due_row(&lab, 1, MAIL)]).await?;
        (0..4).for_each(|_| lab.fail(operation, fault.clone()));
        assert_eq!(sweep(&lab).await?, 1, "{fault:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_queue_is_down_after_three_failures_in_a_row() -> Tested {
    for (failures, sent) in [(2, 20), (3, 0)] {
        let lab = start().await;
        let rows = (0..40).map(|id| {
            let mut row = due_row(&lab, id, FIFO);
            row["messages"]["00"]["group"] = "g".into();
            row
        });
        seed(&lab, rows).await?;
        (0..failures).for_each(|_| lab.fail(SEND, Fault::Reset));
        assert_eq!(sweep(&lab).await?, sent);
    }
    Ok(())
}

/// O6.
#[tokio::test]
async fn only_a_later_pass_reads_consistently() -> Tested {
    let lab = start().await;
    let rows = (0..3).map(|id| {
        let mut row = due_row(&lab, id, FIFO);
        row["messages"]["00"] = json!({ "to": FIFO, "group": "g", "body": "1".repeat(140_000) });
        row
    });
    seed(&lab, rows).await?;
    assert_eq!(sweep(&lab).await?, 3);
    let scans = lab
        .wire()
        .take_sent()
        .into_iter()
        .filter(|sent| sent.operation == "Scan");
    assert!(
        scans
            .map(|scan| scan.body["ConsistentRead"] == true)
            .eq([false, true])
    );
    Ok(())
}

/// O2.
#[tokio::test]
async fn a_row_that_its_receiver_may_have_forgotten_is_held_until_it_is_renewed() -> Tested {
    let lab = start().await;
    lab.fail(REMOVE, denied());
    complete(&lab, &shop(&lab, place), 1).await;
    lab.advance(Duration::from_hours(14 * 24));
    let error = lab.relay().await.unwrap_err();
    let (mut row, now) = (rows(&lab).await.remove(0), lab.clock().millis());
    assert!(!error.to_string().contains("is behind"), "{error}");
    assert_says(
        error,
        &[row["id"].as_str().unwrap(), &format!("set `due` to {now}")],
    );
    assert_eq!(copies(&lab, SHIPPING), "1");
    row["due"] = now.into();
    seed(&lab, [row]).await?;
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_row_whose_due_is_text_or_missing_fails_the_run() -> Tested {
    let lab = start().await;
    let (mut text, mut missing) = (due_row(&lab, 1, MAIL), due_row(&lab, 1, MAIL));
    text["due"] = text["due"].to_string().into();
    missing.as_object_mut().unwrap().remove("due");
    for row in [text, missing] {
        seed(&lab, [row]).await?;
        assert_says(
            sweep(&lab).await.unwrap_err(),
            &[&id_of(1), "has no valid `due`", "`due` is a number"],
        );
    }
    Ok(())
}
