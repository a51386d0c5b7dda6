//! The function sends when its batch has ended: its requests, and each answer to them.

use std::pin::pin;
use std::time::Duration;

use aws_sdk_sqs::config::interceptors::BeforeSerializationInterceptorContextRef as Before;
use aws_sdk_sqs::config::{ConfigBag, Intercept};
use lambda_idempotency::{Message, Outbox, Outcome, Transaction};
use lambda_idempotency_testing::{Fault, Mode, Request, Sandbox, sqs};
use serde_json::json;
use tracing::Level;

use crate::logs::Logs;
use crate::support::*;

fn three_mails(order: u32) -> Transaction {
    (1..=3).fold(store(order), |all, mail| all.send("mail", mail))
}

#[tokio::test]
async fn ten_messages_cost_two_requests_after_the_batch_in_each_mode() {
    for mode in Mode::ALL {
        let lab = start_in(mode).await;
        let without = complete(&lab, &mode.apply(shop(&lab, store)), 10).await;
        let with = complete(&lab, &mode.apply(shop(&lab, place)), 10).await;
        assert!(operations(&without).is_empty());
        assert_eq!(with.len(), without.len() + 2, "{mode}");
        assert_eq!(operations(&with[without.len()..]), [SEND, REMOVE], "{mode}");
        assert_eq!(lab.sent_to(SHIPPING).len(), 10);
    }
}

#[tokio::test]
async fn ten_messages_to_one_group_share_a_request_in_the_order_of_their_commits() {
    let lab = start().await;
    let shop = shop(&lab, |n| store(n).send_in_group("fifo", "g", n)).concurrency(1);
    assert_eq!(operations(&complete(&lab, &shop, 10).await), [SEND, REMOVE]);
    assert_eq!(copies(&lab, FIFO), "1 2 3 4 5 6 7 8 9 10");
}

/// O2.
#[tokio::test]
async fn silent_queues_cost_two_seconds_and_a_silent_table_two_more() -> Tested {
    for silent in [SEND, REMOVE] {
        let lab = start().await;
        let shop = shop(&lab, |order| place(order).send("mail", order));
        lab.wire().always(silent, Fault::Silence(Duration::ZERO));
        let (began, mut work) = (lab.now(), pin!(complete(&lab, &shop, 1)));
        let mut waits = false;
        while futures_util::future::poll_immediate(&mut work)
            .await
            .is_none()
        {
            waits |= operations(&lab.wire().take_sent()).contains(&silent);
            match waits {
                true => lab.advance(SECOND / 100),
                false => tokio::task::yield_now().await,
            }
        }
        assert_eq!(lab.now(), began + 2 * SECOND);
        lab.wire().heal();
        assert_eq!(lab.relay().await?, 2);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn near_the_deadline_a_silent_queue_leaves_time_to_remove_the_rest() -> Tested {
    let lab = start().await;
    let shop = shop(&lab, |order| place(order).send("mail", order));
    lab.fail(SEND, Fault::LateAnswer(Duration::ZERO));
    lab.fail(SEND, Fault::Silence(SECOND / 2));
    let batch = sqs::batch([orders(1)[0].record(1)]);
    shop.process(batch, &sqs::context(lab.now() + SECOND))
        .await?;
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

#[tokio::test]
async fn an_entry_that_fails_or_is_not_named_is_sent_once_more() {
    for fault in [Fault::PartlyProcessed, Fault::Answer(200, json!({}))] {
        let lab = start().await;
        lab.fail(SEND, fault);
        let requests = complete(&lab, &shop(&lab, three_mails), 1).await;
        assert_eq!(operations(&requests), [SEND, SEND, REMOVE]);
        assert_eq!(copies(&lab, MAIL), "1 2 3");
    }
}

/// O2.
#[tokio::test]
async fn an_entry_that_fails_twice_stays_in_its_row() -> Tested {
    let lab = start().await;
    lab.wire().always(SEND, Fault::PartlyProcessed);
    let requests = complete(&lab, &shop(&lab, three_mails), 1).await;
    assert_eq!(operations(&requests), [SEND, SEND, SHRINK]);
    assert_eq!(
        rows(&lab).await[0]["messages"],
        json!({ "02": { "to": MAIL, "body": "3" } })
    );
    lab.relay().await?;
    assert_eq!(copies(&lab, MAIL), "1 2 3");
    Ok(())
}

/// O4.
#[tokio::test]
async fn nothing_overtakes_a_failed_message_of_its_group() -> Tested {
    let lab = start().await;
    let shop = shop(&lab, |order| {
        let messages = [("a", 1), ("a", 2), ("b", 3), ("b", 4)].into_iter();
        messages.fold(store(order), |all, (group, body)| {
            all.send_in_group("fifo", group, body)
        })
    });
    lab.fail(SEND, Fault::PartlyProcessed);
    lab.fail(SEND, Fault::Unprocessed);
    complete(&lab, &shop, 1).await;
    assert_eq!(copies(&lab, FIFO), "1 2");
    lab.relay().await?;
    assert_eq!(copies(&lab, FIFO), "1 2 3 4");
    Ok(())
}

/// O5, O6.
#[tokio::test]
async fn a_queue_that_is_down_gets_one_request_and_holds_up_no_other() -> Tested {
    let lab = start().await;
    let shop = shop(&lab, |order| {
        let mails = (0..30).fold(store(order), |all, mail| {
            all.send_in_group("mail", "g", mail)
        });
        mails.send("shipping", order)
    });
    lab.fail(SEND, denied_by_sqs());
    assert_eq!(
        operations(&complete(&lab, &shop, 1).await),
        [SEND, SEND, SHRINK]
    );
    assert_eq!([copies(&lab, MAIL), copies(&lab, SHIPPING)], ["", "1"]);
    assert_eq!(lab.relay().await?, 30);
    assert_eq!(copies(&lab, SHIPPING), "1");
    Ok(())
}

/// O3.
#[tokio::test]
async fn copies_share_their_identity_and_a_fifo_queue_drops_them_for_five_minutes() -> Tested {
    let lab = start().await;
    lab.wire().always(SEND, Fault::LostReply);
    complete(
        &lab,
        &shop(&lab, |order| place(order).send("fifo", order)),
        1,
    )
    .await;
    lab.advance(238 * SECOND);
    lab.relay().await?;
    assert_eq!([copies(&lab, SHIPPING), copies(&lab, FIFO)], ["1 1", "1"]);
    lab.relay().await?;
    assert_eq!(copies(&lab, FIFO), "1 1");
    assert_eq!([lab.sent::<u32>(SHIPPING)?, lab.sent(FIFO)?], [[1], [1]]);
    let alone = &lab.sent_to(FIFO)[0];
    assert_eq!(alone.group(), Some(alone.identity()));
    Ok(())
}

/// O6.
#[tokio::test]
async fn a_long_batch_leaves_to_the_relay_what_is_almost_due() -> Tested {
    crate::logs::install();
    let lab = Sandbox::builder()
        .timeout(Duration::from_mins(5))
        .start()
        .await?;
    let (clock, logs) = (lab.clock().clone(), Logs::listen());
    let shop = builder(&lab).build()?.sqs(move |order: Message<u32>| {
        clock.advance(57 * SECOND);
        async move { Ok(Transaction::new().send("shipping", order.body)) }
    });
    lab.deliver(&shop.concurrency(1), &orders(2))
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(copies(&lab, SHIPPING), "2");
    assert_says(logs.text(), &["=1 messages", "the end of their batch"]);
    assert!(!logs.text().contains("the table is behind"));
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

#[tokio::test]
async fn unprocessed_deletes_are_sent_again() {
    let lab = start().await;
    lab.fail(REMOVE, Fault::Unprocessed);
    lab.fail(REMOVE, Fault::PartlyProcessed);
    let requests = complete(&lab, &shop(&lab, place), 2).await;
    assert_eq!(operations(&requests), [SEND, REMOVE, REMOVE, REMOVE]);
    assert!(rows(&lab).await.is_empty());
}

#[tokio::test]
async fn a_failure_changes_no_outcome_and_is_logged_without_the_message() {
    let failures = [
        (
            SEND,
            Fault::Answer(503, json!({})),
            Level::WARN,
            [FIFO, "HTTP status 503"],
        ),
        (SEND, denied_by_sqs(), Level::WARN, [FIFO, "AccessDenied"]),
        (SEND, Fault::Reset, Level::WARN, [FIFO, "left to the relay"]),
        (
            SEND,
            Fault::Unprocessed,
            Level::WARN,
            [FIFO, "InternalError"],
        ),
        (
            REMOVE,
            denied(),
            Level::ERROR,
            ["AccessDenied", "dynamodb:BatchWriteItem"],
        ),
        (
            REMOVE,
            Fault::Unprocessed,
            Level::ERROR,
            ["can't be removed", "capacity"],
        ),
    ];
    let lab = start().await;
    let shop = shop(&lab, |order| {
        store(order).send_in_group("fifo", "secret", "secret")
    });
    for (operation, fault, level, words) in failures {
        let logs = Logs::listen();
        lab.wire().heal();
        lab.wire().always(operation, fault);
        complete(&lab, &shop, 1).await;
        assert!(logs.levels().contains(&level));
        assert_says(logs.text(), &words);
        assert!(!logs.text().contains("secret"));
    }
}

#[derive(Debug)]
struct Panics;

impl Intercept for Panics {
    fn name(&self) -> &'static str {
        "panics"
    }

    fn read_before_execution(&self, _: &Before<'_>, _: &mut ConfigBag) -> Tested {
        panic!("on purpose")
    }
}

#[tokio::test]
async fn a_client_that_panics_changes_no_outcome() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    let sqs =
        aws_sdk_sqs::Client::from_conf(lab.sqs().config().to_builder().interceptor(Panics).build());
    let outbox = Outbox::new(lab.client(), sqs, Sandbox::OUTBOX_TABLE).queue("shipping", SHIPPING);
    complete(&lab, &service(builder(&lab).outbox(outbox), place), 1).await;
    assert_says(logs.text(), &["a client of the outbox panicked"]);
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

/// O5.
#[tokio::test]
async fn a_crash_before_the_send_is_made_up_for_by_the_relay() -> Tested {
    let lab = start().await;
    lab.crash_before(Request::Outbox);
    assert!(
        lab.deliver(&shop(&lab, place), &orders(1))
            .await
            .has_crashed()
    );
    // A service that is called directly can't be stopped.
    lab.crash_before(Request::Outbox);
    complete(&lab, &shop(&lab, place), 1).await;
    assert_eq!(lab.relay().await?, 2);
    Ok(())
}

#[tokio::test]
async fn the_calls_of_one_invocation_wait_once_for_a_silent_queue() -> Tested {
    let lab = start().await;
    let (idempotency, began) = (builder(&lab).build()?, lab.now());
    lab.wire().always(SEND, Fault::Silence(2 * SECOND));
    let call = async |order: u32, deadline| {
        idempotency
            .run(order.to_string(), &(), deadline, async move |_| {
                Ok(place(order))
            })
            .await
    };
    for order in 1..4 {
        call(order, began + 30 * SECOND).await?;
    }
    assert_eq!(lab.now(), began + 2 * SECOND);
    lab.wire().heal();
    call(4, began + Duration::from_mins(1)).await?;
    assert_eq!(copies(&lab, SHIPPING), "4");
    Ok(())
}

/// O6.
#[tokio::test]
async fn a_function_goes_on_while_a_queue_answers_and_cuts_no_request() -> Tested {
    let lab = start().await;
    lab.wire().always(SEND, Fault::LateAnswer(SECOND));
    let shop = shop(&lab, |n| {
        (0..9).fold(store(n), |all, n| all.send_in_group("mail", "g", n))
    });
    complete(&lab, &shop, 1).await;
    assert_eq!(copies(&lab, MAIL), "0 1 2 3 4 5 6 7");
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_batch_that_uses_up_its_time_keeps_some_to_send() -> Tested {
    let lab = start().await;
    let clock = lab.clock().clone();
    let shop = builder(&lab).build()?.sqs(move |message: Message<u32>| {
        clock.advance(SECOND / 50);
        async move { Ok(place(message.body)) }
    });
    let batch = sqs::batch(orders(30).iter().map(|order| order.record(1)));
    let deadline = lab.now() + SECOND / 2;
    let response = shop
        .concurrency(1)
        .process(batch, &sqs::context(deadline))
        .await?;
    assert!(lab.now() + SECOND / 5 < deadline);
    assert_eq!(
        lab.sent_to(SHIPPING).len() + response.batch_item_failures.len(),
        30
    );
    Ok(())
}

#[tokio::test]
async fn values_that_an_error_quotes_are_not_logged() {
    for (code, message) in [
        ("InvalidSignatureException", "x-amz-security-token:secret"),
        (
            "InvalidParameterValue",
            "Value secret for parameter MessageGroupId is invalid.",
        ),
    ] {
        let (lab, logs) = (start().await, Logs::listen());
        lab.fail(
            SEND,
            Fault::Answer(400, json!({ "__type": code, "message": message })),
        );
        complete(&lab, &shop(&lab, place), 1).await;
        assert!(logs.text().contains(code) && !logs.text().contains("secret"));
    }
}

#[tokio::test]
async fn a_batch_and_the_calls_of_its_handlers_wait_once() -> Tested {
    for silent in [SEND, REMOVE] {
        let lab = start().await;
        let (idempotency, began) = (builder(&lab).build()?, lab.now());
        lab.wire().always(silent, Fault::Silence(2 * SECOND));
        let shop = idempotency.clone().sqs(move |message: Message<u32>| {
            let (idempotency, order) = (idempotency.clone(), message.body);
            async move {
                let work = move |_| async move { Ok(place(order)) };
                idempotency
                    .run(order.to_string(), &(), message.deadline(), work)
                    .await?;
                Ok(place(order))
            }
        });
        let sent = complete(&lab, &shop.concurrency(1), 3).await;
        let send = sent.iter().find(|sent| sent.operation == SEND).unwrap();
        assert_eq!(send.body["Entries"].as_array().unwrap().len(), 6);
        assert_eq!(lab.now(), began + 2 * SECOND);
    }
    Ok(())
}
