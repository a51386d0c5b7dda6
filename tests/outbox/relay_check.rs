//! Senders refuse an outbox that no relay has ever swept, and no other (O7).

use std::time::Duration;

use lambda_idempotency::{
    Claim, Clock as _, Error, ErrorKind, Idempotency, IdempotencyBuilder, Message, Outbox, Outcome,
    Transaction, Update,
};
use lambda_idempotency_testing::{Mode, Sandbox};
use serde_json::{Value, json};
use tracing::Level;

use crate::logs::Logs;
use crate::support::*;
use crate::timed::{Answer, Timed};

const GRACE: Duration = Duration::from_mins(15);
const HOUR: Duration = Duration::from_hours(1);
const MILLI: Duration = Duration::from_millis(1);
const ADVICE: [&str; 2] = ["no relay has ever run", "Deploy the relay"];

/// Returns the outbox of a new process. Unlike the kit's outbox, it has the check.
fn deployed(lab: &Sandbox) -> Outbox {
    drop(lab.outbox());
    Outbox::new(lab.client(), lab.sqs(), Sandbox::OUTBOX_TABLE)
        .clock(lab.clock().clone())
        .queue("mail", MAIL)
        .queue("shipping", SHIPPING)
}

fn process(lab: &Sandbox) -> IdempotencyBuilder {
    lab.idempotency().outbox(deployed(lab))
}

async fn sweep(lab: &Sandbox) -> Result<usize, Error> {
    deployed(lab).sweep(lab.now() + 55 * SECOND).await
}

/// Commits a transaction that sends the order.
async fn send(lab: &Sandbox, process: &Idempotency, order: u32) -> Result<(), Error> {
    let (deadline, work) = (lab.now() + 30 * SECOND, async |_| Ok(place(order)));
    let done = process.run(order.to_string(), &(), deadline, work).await;
    done.map(drop)
}

/// Returns the number of checks since the last call.
fn checks(lab: &Sandbox) -> usize {
    let sent = lab.wire().take_sent().into_iter();
    sent.filter(|sent| sent.body.to_string().contains("first_checked_at"))
        .count()
}

/// Returns a sandbox whose first sender has sent order 0 to `SHIPPING` 15 minutes ago.
async fn without_relay(mode: Mode) -> Result<Sandbox, Error> {
    let lab = start_in(mode).await;
    send(&lab, &process(&lab).build()?, 0).await?;
    lab.advance(GRACE);
    assert_eq!(checks(&lab), 1);
    Ok(lab)
}

async fn assert_only_the_first_order(lab: &Sandbox) -> Tested {
    assert_eq!(lab.items::<Value>("items").await?, [json!({ "id": "0" })]);
    assert_eq!([copies(lab, SHIPPING), copies(lab, MAIL)], ["0", ""]);
    assert_eq!(rows(lab).await.len(), 1);
    Ok(())
}

#[tokio::test]
async fn a_warm_process_sends_for_fifteen_minutes_and_again_once_a_relay_has_run() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    let shop = process(&lab).build()?;
    send(&lab, &shop, 1).await?;
    lab.advance(GRACE - MILLI);
    send(&lab, &shop, 2).await?;
    // A later process does not start the 15 minutes again.
    send(&lab, &process(&lab).build()?, 3).await?;
    assert_eq!(checks(&lab), 2);
    assert!(!logs.levels().contains(&Level::WARN), "{}", logs.text());

    lab.advance(MILLI);
    for _ in 0..2 {
        let error = send(&lab, &shop, 4).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Commit);
        assert_says(error, &ADVICE);
    }
    assert_eq!(copies(&lab, SHIPPING), "1 2 3");
    sweep(&lab).await?;
    send(&lab, &shop, 4).await?;
    assert_eq!(copies(&lab, SHIPPING), "1 2 3 4");
    Ok(())
}

#[tokio::test]
async fn each_mode_writes_nothing_without_a_relay_and_completes_the_redelivery() -> Tested {
    for mode in Mode::ALL {
        let (lab, orders) = (without_relay(mode).await?, orders(10));
        let shop = mode.apply(service(process(&lab), place));
        let refused = lab.deliver(&shop, &orders).await;
        refused.assert_all(Outcome::Failed);
        assert_only_the_first_order(&lab).await?;
        sweep(&lab).await?;
        let again = lab.deliver(&shop, &orders).await;
        again.assert_all(Outcome::Completed);
        assert_eq!(lab.sent_to(SHIPPING).len(), 11);
    }
    Ok(())
}

#[tokio::test]
async fn a_message_that_is_done_stays_a_duplicate_without_a_relay() -> Tested {
    for mode in Mode::ALL {
        let (lab, order) = (start_in(mode).await, orders(1));
        let shop = mode.apply(service(process(&lab), place));
        let first = lab.deliver(&shop, &order).await;
        first.assert_all(Outcome::Completed);
        lab.advance(GRACE);
        let again = lab.deliver(&shop, &order).await;
        again.assert_all(Outcome::Duplicate);
    }
    Ok(())
}

#[tokio::test]
async fn an_alternative_and_a_guarded_write_that_send_are_refused() -> Tested {
    let lab = without_relay(Mode::AtCommit).await?;
    let in_alternative: Handle = |order| {
        let take = Update::of("items").key("id", "stock").set("units = :none");
        let take = take.when("attribute_exists(id)").value(":none", 0);
        let sorry = Transaction::new().send("mail", order);
        Transaction::new().write(take).or_else(sorry)
    };
    let guarded: Handle = |order| {
        let item = json!({ "id": "state", "version": order });
        let put = Transaction::new().put_if_newer("items", item, "version");
        put.send("mail", order)
    };
    for (claim, handle) in [(Claim::First, in_alternative), (Claim::ByVersion, guarded)] {
        let (shop, logs) = (service(process(&lab).claim(claim), handle), Logs::listen());
        let refused = lab.deliver(&shop, &orders(1)).await;
        refused.assert_all(Outcome::Failed);
        assert_says(logs.text(), &ADVICE);
    }
    assert_only_the_first_order(&lab).await
}

#[tokio::test]
async fn a_nested_run_checks_the_outbox_of_its_own_idempotency() -> Tested {
    let (lab, logs) = (without_relay(Mode::AtCommit).await?, Logs::listen());
    let inner = process(&lab).consumer("inner").build()?;
    let handler = move |message: Message<u32>| {
        let inner = inner.clone();
        async move {
            let work = |_| async { Ok(place(1)) };
            inner.run("k", &(), message.deadline(), work).await?;
            Ok(())
        }
    };
    let shop = lab.idempotency().build()?.sqs(handler);
    let refused = lab.deliver(&shop, &orders(1)).await;
    refused.assert_all(Outcome::Failed);
    assert_says(logs.text(), &ADVICE);
    assert_only_the_first_order(&lab).await
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn a_record_of_a_stream_comes_back_and_is_not_parked() -> Tested {
    use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
    use lambda_idempotency_testing::{Stream, sqs};

    let lab = without_relay(Mode::AtCommit).await?;
    let handler = async |order: Message<u32, KinesisRecord>| Ok(place(order.body));
    let service = process(&lab).build()?.kinesis(handler);
    let service = service.park_permanent("items");
    let mut stream = Stream::kinesis("orders", lab.clock());
    stream.put("customer", &1);
    let event = stream.next_batch().unwrap().event().to_string();
    let deliver = async || {
        let event: StreamEvent = serde_json::from_str(&event).unwrap();
        let context = sqs::context(lab.now() + 30 * SECOND);
        service.process(event, &context).await
    };
    drop(deliver().await);
    assert_only_the_first_order(&lab).await?;
    sweep(&lab).await?;
    deliver().await?;
    assert_eq!(copies(&lab, SHIPPING), "0 1");
    Ok(())
}

#[cfg(feature = "event")]
#[tokio::test]
async fn an_event_fails_its_invocation() -> Tested {
    use lambda_idempotency::Event;
    use lambda_idempotency_testing::sqs;

    let lab = without_relay(Mode::AtCommit).await?;
    let handler = async |order: Message<u32, Event>| Ok(place(order.body));
    let service = process(&lab).build()?.event(handler);
    let event = serde_json::from_str(sqs::json(&1).event_bridge("e-1").body())?;
    let context = sqs::context(lab.now() + 30 * SECOND);
    assert_says(service.process(event, &context).await.unwrap_err(), &ADVICE);
    assert_only_the_first_order(&lab).await
}

#[cfg(feature = "http")]
#[tokio::test]
async fn an_http_request_gets_a_server_error_and_its_retry_succeeds() -> Tested {
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let lab = without_relay(Mode::AtCommit).await?;
    let handler = async |order: HttpRequest<u32>| {
        Ok(place(order.body).returning(Reply::new(201.try_into()?, "")))
    };
    let service = process(&lab).build()?.http(handler);
    let service = service.scope(Scope::anonymous());
    let post = async || {
        let key = "8e03978e-40d5-43e8-bc93-6894a57f9324";
        let request = http::Request::post("/").header("idempotency-key", key);
        let request = request.body("1".to_owned()).unwrap();
        service.process(request).await.status()
    };
    assert_eq!(post().await, 500);
    assert_only_the_first_order(&lab).await?;
    sweep(&lab).await?;
    assert_eq!(post().await, 201);
    Ok(())
}

#[tokio::test]
async fn a_transaction_that_does_not_send_makes_no_check() -> Tested {
    let lab = without_relay(Mode::AtCommit).await?;
    let requests = complete(&lab, &service(process(&lab), store), 3).await;
    assert_eq!(operations(&requests), [""; 0]);
    Ok(())
}

#[tokio::test]
async fn a_process_checks_once_an_hour_and_logs_an_error_after_a_day_without_a_sweep() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    sweep(&lab).await?;
    let shop = process(&lab).build()?;
    let pauses = [MILLI, HOUR - MILLI, MILLI, 23 * HOUR - MILLI, HOUR, MILLI];
    let mut seen = Vec::new();
    for (order, pause) in (0..).zip(pauses) {
        lab.advance(pause);
        send(&lab, &shop, order).await?;
        let levels = logs.levels().into_iter();
        let errors = levels.filter(|level| *level == Level::ERROR).count();
        seen.push((checks(&lab), errors));
    }
    assert_eq!(seen, [(1, 0), (0, 0), (1, 0), (1, 0), (1, 1), (0, 1)]);
    assert_says(logs.text(), &["no relay has run", "for 25 hours"]);
    Ok(())
}

#[tokio::test]
async fn a_check_that_fails_lets_the_commits_of_a_minute_go_on() -> Tested {
    let (lab, logs) = (without_relay(Mode::AtCommit).await?, Logs::listen());
    let shop = process(&lab).build()?;
    lab.fail(lambda_idempotency_testing::Request::Outbox, denied());
    send(&lab, &shop, 1).await?;
    lab.advance(Duration::from_mins(1) - MILLI);
    send(&lab, &shop, 2).await?;
    assert_eq!(checks(&lab), 1);
    assert_says(logs.text(), &["could not check", "dynamodb:UpdateItem"]);
    lab.advance(MILLI);
    assert_says(send(&lab, &shop, 3).await.unwrap_err(), &ADVICE);
    Ok(())
}

#[tokio::test]
async fn a_damaged_time_refuses_nothing() -> Tested {
    let (lab, logs) = (start().await, Logs::listen());
    let shop = process(&lab).build()?;
    let item = json!({ "id": "#relay", "first_checked_at": 1, "swept_at": "yesterday" });
    lab.seed(Sandbox::OUTBOX_TABLE, [item]).await?;
    send(&lab, &shop, 1).await?;
    assert_says(logs.text(), &["has no valid time"]);
    Ok(())
}

#[test]
fn messages_that_end_together_share_one_check_whatever_its_answer() {
    let refusal = json!({ "first_checked_at": { "N": "1" } });
    for (answer, is_swept, completed) in [
        (Answer::Usual, true, 10),
        (Answer::Usual, false, 0),
        (Answer::Denied, false, 10),
        (Answer::Silence, false, 10),
    ] {
        for seconds in [1, 30] {
            let timed = Timed::new(|_| 20);
            let swept = json!({ "swept_at": { "N": timed.clock.millis().to_string() } });
            timed.state().sweep_note = if is_swept { swept } else { refusal.clone() };
            timed.answer("UpdateItem", &[answer]);
            let function = timed.function_with(timed.deployed_outbox());
            let shop = function.sqs(async |order: Message<u32>| Ok(place(order.body)));
            assert_eq!(timed.process(&shop, 10, seconds), completed, "{answer:?}");
            let asked = timed.asked("UpdateItem").into_iter();
            let checks = asked.filter(|asked| asked.body["TableName"] == "outbox");
            assert_eq!((checks.count(), timed.got(SHIPPING).0), (1, completed));
            assert!(timed.millis() < 2_200, "{answer:?}");
        }
    }
}

#[test]
fn a_denied_note_fails_the_sweep_after_its_rows_are_sent() {
    for (scan, told) in [(Answer::Usual, "UpdateItem"), (Answer::Denied, "Scan")] {
        let timed = Timed::new(|_| 20);
        timed.add(3, &[(MAIL, "")]);
        timed.answer("UpdateItem", &[Answer::Denied]);
        timed.answer("Scan", &[scan]);
        let until = timed.clock.now() + SECOND;
        let error = timed.run(timed.deployed_outbox().sweep(until)).unwrap_err();
        assert_says(error, &["AccessDenied", told]);
        assert_eq!(timed.stored(), if told == "Scan" { 3 } else { 0 });
    }
}

#[test]
fn a_note_that_times_out_does_not_stop_the_sweep() -> Tested {
    for answer in [Answer::Throttled, Answer::Silence] {
        let (timed, logs) = (Timed::new(|_| 20), Logs::listen());
        timed.add(3, &[(MAIL, "")]);
        timed.answer("UpdateItem", &[answer]);
        let until = timed.clock.now() + SECOND;
        assert_eq!(timed.run(timed.deployed_outbox().sweep(until))?, 3);
        assert_eq!(timed.stored(), 0);
        assert_says(logs.text(), &["could not note its run"]);
    }
    Ok(())
}

#[tokio::test]
async fn no_relay_takes_the_item_for_a_row() -> Tested {
    let lab = without_relay(Mode::AtCommit).await?;
    let (first, logs) = (lab.clock().millis() - 15 * 60_000, Logs::listen());
    lab.advance(30 * 24 * HOUR);
    let swept = lab.clock().millis();
    assert_eq!(sweep(&lab).await?, 0);
    // The kit's relay notes nothing, like the relay of an earlier version.
    assert_eq!(lab.relay().await?, 0);
    assert_eq!(logs.text(), "");
    let item = json!({ "id": "#relay", "first_checked_at": first, "swept_at": swept });
    assert_eq!(rows(&lab).await, [item]);
    Ok(())
}

#[tokio::test]
async fn the_outbox_of_the_kit_has_no_check() -> Tested {
    let lab = start().await;
    let shop = builder(&lab).build()?;
    send(&lab, &shop, 1).await?;
    lab.advance(HOUR);
    send(&lab, &shop, 2).await?;
    lab.relay().await?;
    assert_eq!((checks(&lab), rows(&lab).await.len()), (0, 0));
    Ok(())
}

#[cfg(feature = "worker")]
#[tokio::test]
async fn a_worker_ends_its_first_sweep_before_it_polls() -> Tested {
    const ORDERS: &str = "https://sqs.example/1/orders";

    let lab = without_relay(Mode::AtCommit).await?;
    lab.send_to(ORDERS, &orders(1));
    let worker = service(process(&lab), place).worker(lab.sqs(), ORDERS);
    // The note and the scan are retried, so that a poll would have its turn in between.
    for operation in ["UpdateItem", "Scan"] {
        lab.fail(operation, lambda_idempotency_testing::Fault::Throttled);
    }
    worker.run_until(lab.drained(ORDERS)).await?;
    let operations = lab.wire().take_operations();
    let before_poll = operations.iter().take_while(|one| *one != "ReceiveMessage");
    let of_sweep = before_poll.filter(|one| ["UpdateItem", "Scan"].contains(&one.as_str()));
    assert_eq!(of_sweep.count(), 4, "{operations:?}");
    assert_eq!(copies(&lab, SHIPPING), "0 1");
    Ok(())
}

#[cfg(feature = "worker")]
#[tokio::test]
async fn a_worker_does_not_sweep_the_outbox_of_a_nested_run_which_is_therefore_refused() -> Tested {
    const ORDERS: &str = "https://sqs.example/1/orders";

    let (lab, logs) = (without_relay(Mode::AtCommit).await?, Logs::listen());
    let inner = process(&lab).consumer("inner").build()?;
    let work_off = async |outer: IdempotencyBuilder| -> Result<(), Error> {
        let inner = inner.clone();
        let service = outer.build()?.sqs(move |message: Message<u32>| {
            let inner = inner.clone();
            async move {
                let work = |_| async { Ok(place(1)) };
                inner.run("k", &(), message.deadline(), work).await?;
                Ok(())
            }
        });
        let worker = service.worker(lab.sqs(), ORDERS);
        worker.run_until(lab.drained(ORDERS)).await
    };
    lab.send_to(ORDERS, &orders(1));
    work_off(lab.idempotency()).await?;
    assert_says(logs.text(), &ADVICE);
    assert_eq!(lab.left_in(ORDERS).len(), 1);
    assert_only_the_first_order(&lab).await?;

    // The manual's advice: the service gets an outbox on the same table.
    lab.advance(HOUR);
    work_off(process(&lab)).await?;
    assert_eq!(copies(&lab, SHIPPING), "0 1");
    assert!(lab.left_in(ORDERS).is_empty());
    Ok(())
}
