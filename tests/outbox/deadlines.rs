//! Functions and relays plan their time, so that no message is sent twice (O6). Times are virtual.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Message, OutgoingMessage, Transaction};
use lambda_idempotency_testing::sqs;
use lambda_runtime::{LambdaEvent, Service as _};
use serde_json::Value;

use crate::logs::Logs;
use crate::support::*;
use crate::timed::Answer::{Entries, Silence, Usual};
use crate::timed::{SILENT, Timed};

/// Lets a batch send to one message group until its time is up. It has to send all that it commits.
#[track_caller]
fn assert_all_is_sent(timed: &Timed, orders: u32, seconds: u32, messages: usize, bytes: usize) {
    let shop = timed.function().sqs(move |_: Message<u32>| async move {
        Ok((0..messages).fold(Transaction::new(), |all, _| {
            all.send_in_group("fifo", "g", OutgoingMessage::text("x".repeat(bytes)))
        }))
    });
    let completed = timed.process(&shop.concurrency(1), orders, seconds);
    let some = orders as usize / 10..orders as usize;
    assert!(some.contains(&completed), "{completed}");
    assert_eq!(timed.got(FIFO).0, messages * completed);
}

#[test]
fn a_batch_that_uses_up_its_time_keeps_enough_for_a_long_group() {
    let timed = Timed::new(|name| if name == FIFO { 30 } else { 25 });
    assert_all_is_sent(&timed, 200, 5, 3, 1);
}

#[test]
fn a_batch_that_uses_up_its_time_keeps_enough_for_a_group_that_all_its_messages_share() {
    let timed = Timed::new(|name| if name == FIFO { 35 } else { 5 });
    assert_all_is_sent(&timed, 300, 2, 1, 1);
}

#[test]
fn a_batch_that_uses_up_its_time_keeps_enough_for_messages_that_each_fill_a_request() {
    let timed = Timed::new(|name| if name == FIFO { 40 } else { 50 });
    assert_all_is_sent(&timed, 40, 2, 1, 140_000);
}

#[test]
fn a_message_that_has_waited_48_seconds_for_its_batch_is_left_to_the_relay() {
    for (millis, sent) in [(47_900, 1), (48_100, 0)] {
        let timed = Timed::new(|_| 0);
        let clock = timed.clock.clone();
        let shop = timed.function().sqs(move |order: Message<u32>| {
            let transaction = if order.body == 1 {
                place(1)
            } else {
                clock.advance(millis * SECOND / 1000);
                store(2)
            };
            async { Ok(transaction) }
        });
        assert_eq!(timed.process(&shop.concurrency(1), 2, 300), 2);
        assert_eq!(timed.got(SHIPPING).0, sent);
    }
}

#[test]
fn an_old_row_takes_no_time_from_a_fresh_one_and_is_gone_or_untouched_when_it_is_due() {
    for seconds in [30, 47, 49, 52, 55, 59, 70] {
        let timed = Timed::new(|name| if name == FIFO { 70 } else { 0 });
        let clock = timed.clock.clone();
        let shop = timed.function().sqs(move |order: Message<u32>| {
            let group = if order.body == 1 {
                "old"
            } else {
                clock.advance(seconds * SECOND);
                "fresh"
            };
            let send = |all: Transaction, at| all.send_in_group("fifo", group, at);
            let transaction = (0..100).fold(Transaction::new(), send);
            async { Ok(transaction) }
        });
        assert_eq!(timed.process(&shop.concurrency(1), 2, 300), 2);
        assert_eq!(timed.got("fresh").0, 100, "{seconds} s");
        let old = timed.got("old").0;
        assert_eq!(old, if seconds < 48 { 100 } else { 0 }, "{seconds} s");
        assert!(old == 0 || timed.millis() < 60_000, "{seconds} s");
    }
}

#[test]
fn calls_with_one_deadline_send_again_ten_seconds_after_a_slow_answer() -> Tested {
    let slow_table: fn(&str) -> u64 = |name| if name == REMOVE { 600 } else { 0 };
    let slow_queue: fn(&str) -> u64 = |name| if name == SHIPPING { 600 } else { 0 };
    for latency in [slow_table, slow_queue] {
        let timed = Timed::new(latency);
        let (function, deadline) = (
            timed.function(),
            timed.clock.now() + Duration::from_mins(15),
        );
        let mut sent = Vec::new();
        for (order, millis) in (1..).zip([0, 0, 9_999, 1, 0]) {
            timed.clock.advance(millis * SECOND / 1000);
            let work = async |_| Ok(place(order));
            timed.run(function.run(order.to_string(), &(), deadline, work))?;
            sent.push(timed.got(SHIPPING).0);
        }
        assert_eq!(sent, [1, 1, 1, 2, 2]);
    }
    Ok(())
}

#[test]
fn the_calls_of_one_invocation_wait_once_for_each_silent_queue() -> Tested {
    let timed = Timed::new(|name| if name.starts_with("https") { SILENT } else { 0 });
    let (function, deadline) = (timed.function(), timed.clock.now() + 30 * SECOND);
    let logs = Logs::listen();
    for (order, queue) in (1..).zip(["mail", "shipping", "mail", "shipping"]) {
        let work = async |_| Ok(store(order).send(queue, order));
        timed.run(function.run(order.to_string(), &(), deadline, work))?;
    }
    assert_eq!(timed.millis(), 4000);
    assert_eq!(logs.text().matches("the queue was not tried").count(), 2);
    Ok(())
}

/// Invokes the relay, which has to respond before its timeout.
fn invoke_relay(timed: &Timed, seconds: u32) -> Option<usize> {
    let deadline = timed.clock.now() + seconds * SECOND;
    let event = LambdaEvent::new(Value::Null, sqs::context(deadline));
    let response = timed.run(timed.outbox().relay().call(event));
    assert!(timed.clock.now() < deadline, "{seconds} s");
    response.ok()
}

#[test]
fn a_relay_responds_before_any_timeout_whichever_request_gets_no_answer() {
    for seconds in [1, 3, 10, 60] {
        for (silent, response) in [("Scan", None), (MAIL, Some(0)), (REMOVE, None)] {
            let timed = Timed::new(|_| 20);
            timed.add(1, &[(MAIL, "")]);
            timed.answer(silent, &[Silence]);
            assert_eq!(invoke_relay(&timed, seconds), response, "{silent}");
            assert_eq!(timed.stored(), 1);
        }
    }
}

#[test]
fn a_relay_with_a_short_timeout_removes_all_that_it_has_sent() {
    let timed = Timed::new(|_| 200);
    timed.add(1, &[(FIFO, "g"); 20]);
    let sent = invoke_relay(&timed, 3).unwrap();
    assert!((1..20).contains(&sent));
    assert_eq!((timed.got(FIFO).0, timed.stored()), (sent, 20 - sent));
}

#[test]
fn a_relay_starts_no_retry_after_its_time_for_sending() -> Tested {
    let timed = Timed::new(|name| if name == MAIL { 4100 } else { 0 });
    timed.add(1, &[(MAIL, ""); 2]);
    timed.answer(MAIL, &[Entries(".i"), Usual]);
    assert_eq!([timed.relay(4)?, timed.relay(55)?], [1, 1]);
    assert_eq!((timed.stored(), timed.repeats()), (0, 0));
    Ok(())
}
