//! Large backlogs, and bad neighbors (O5, O6). All times are virtual.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use lambda_idempotency::{Clock as _, ErrorKind, Message, Transaction};
use lambda_idempotency_testing::sqs;

use crate::support::*;
use crate::timed::{REFUSING, SILENT, Timed};

fn with_mail_after<const MILLIS: u64>() -> Timed {
    Timed::new(|name| if name.starts_with(MAIL) { MILLIS } else { 20 })
}

#[track_caller]
fn assert_got(timed: &Timed, name: &str, count: usize, within_millis: u64) {
    let got = timed.got(name);
    assert!(got.0 == count && got.1 < within_millis, "{got:?}");
    assert_eq!(timed.repeats(), 0);
}

#[test]
fn a_slow_queue_holds_up_no_other_of_its_rows_and_no_request_is_cut() -> Tested {
    let timed = with_mail_after::<3000>();
    timed.add(
        500,
        &[[(MAIL, ""); 5].as_slice(), &[(SHIPPING, "")]].concat(),
    );
    timed.relay(7)?;
    timed.relay(4)?;
    assert_got(&timed, SHIPPING, 500, 1000);
    Ok(())
}

#[test]
fn silent_queues_leave_requests_for_a_healthy_one() -> Tested {
    let timed = with_mail_after::<SILENT>();
    for number in 0..300 {
        timed.add(1, &[(&format!("{MAIL}{number}"), "")]);
    }
    timed.add(200, &[(SHIPPING, "")]);
    timed.relay(55)?;
    assert_got(&timed, SHIPPING, 200, 1000);
    assert!(timed.state().most_sends <= 256);
    Ok(())
}

#[test]
fn queues_that_have_failed_leave_requests_for_those_that_were_not_tried() -> Tested {
    let timed = with_mail_after::<SILENT>();
    for number in 0..400 {
        timed.add(1, &[(format!("{MAIL}{number}").as_str(), ""); 31]);
    }
    // The relay reads some of these rows only after the silent queues have taken all requests.
    for number in 0..20 {
        timed.add(1, &[(&format!("{SHIPPING}{number}"), "healthy")]);
    }
    timed.relay(12)?;
    assert_got(&timed, "healthy", 20, 11_000);
    Ok(())
}

#[test]
fn long_groups_hold_up_nothing_else_in_their_queue() -> Tested {
    let timed = with_mail_after::<200>();
    for group in 0..15 {
        timed.add(30, &[(MAIL, group.to_string().as_str()); 10]);
    }
    timed.add(40, &[(MAIL, "short")]);
    timed.add(300, &[(MAIL, "")]);
    timed.relay(3)?;
    assert_got(&timed, "short", 40, 2000);
    assert_got(&timed, "", 300, 2000);
    Ok(())
}

/// O4, O6.
#[test]
#[ignore = "long: `.ci/run` runs it"]
fn what_does_not_fit_into_memory_is_read_once_more_and_sent_once_in_order() -> Tested {
    let grouped = [(MAIL, "g"), (MAIL, "g"), (SHIPPING, "")];
    for messages in [grouped.as_slice(), &[(MAIL, ""); 10]] {
        let timed = with_mail_after::<120>();
        timed.add(400, messages);
        assert_eq!(timed.relay(55)?, 400 * messages.len());
        let (state, mut last) = (timed.state(), HashMap::new());
        assert!(state.rows.is_empty());
        assert!(
            (600..=1000).contains(&state.rows_read),
            "{}",
            state.rows_read
        );
        for (_, _, body, _) in state.accepted.iter().filter(|(_, group, ..)| group == "g") {
            let (row, position) = body.split_once(' ').unwrap();
            assert!(last.insert(row, position) < Some(position));
        }
    }
    Ok(())
}

#[test]
fn cold_relays_reach_every_part_of_a_table_that_none_can_read_in_its_time() {
    let timed = Timed::new(|name| match name {
        MAIL => SILENT,
        "Scan" => 900,
        _ => 20,
    });
    timed.add(500, &[(MAIL, "")]);
    timed.add(50, &[(SHIPPING, "")]);
    let ends = Vec::from_iter((0..17).map(|_| timed.relay(2)));
    assert_eq!(timed.got(SHIPPING).0, 50);
    assert_says(ends[16].as_ref().unwrap_err(), &["is behind"]);
}

#[test]
fn a_silent_table_stops_the_sending() {
    let timed = Timed::new(|name| if name == REMOVE { SILENT } else { 20 });
    timed.add(200, &[(MAIL, ""); 10]);
    assert_eq!(timed.relay(55).unwrap_err().kind(), ErrorKind::Store);
    assert_eq!(timed.got(MAIL).0, 200);
}

#[test]
fn a_throttled_table_sets_the_pace_and_nothing_is_repeated() -> Tested {
    let timed = Timed::new(|_| 20);
    timed.state().millis_per_delete = 100;
    timed.add(600, &[(MAIL, "")]);
    assert!(timed.relay(41)? >= 400);
    timed.relay(55)?;
    assert_got(&timed, MAIL, 600, 120_000);
    Ok(())
}

#[test]
fn a_silent_queue_with_many_messages_costs_two_seconds() {
    let timed = Timed::new(|name| if name == MAIL { SILENT } else { 0 });
    let shop = timed.function().sqs(async |order: Message<u32>| {
        Ok((0..50).fold(place(order.body), |all, n| all.send("mail", n)))
    });
    assert_eq!(timed.process(&shop, 10, 30), 10);
    assert_eq!((timed.millis(), timed.got(SHIPPING)), (2000, (10, 0)));
    assert_eq!(timed.state().most_sends, 10);
}

#[test]
fn a_function_goes_on_while_the_table_makes_progress() {
    let timed = Timed::new(|_| 0);
    timed.state().millis_per_delete = 500;
    let logs = crate::logs::Logs::listen();
    let shop = timed
        .function()
        .sqs(async |order: Message<u32>| Ok(place(order.body)));
    assert_eq!(timed.process(&shop, 10, 30), 10);
    assert!(timed.millis() >= 4500 && !logs.text().contains("can't be removed"));
}

#[test]
fn a_warm_relay_reaches_the_end_of_long_segments_despite_failed_runs() {
    static IS_DOWN: AtomicBool = AtomicBool::new(false);
    let timed = Timed::new(|name| match name {
        "Scan" if IS_DOWN.load(SeqCst) => SILENT,
        MAIL => SILENT,
        "Scan" => 900,
        _ => 20,
    });
    timed.add(1900, &[(MAIL, "")]);
    timed.add(100, &[(SHIPPING, "")]);
    let outbox = timed.outbox();
    for is_down in [false, true].repeat(34) {
        IS_DOWN.store(is_down, SeqCst);
        let end = timed.run(outbox.sweep(timed.clock.now() + 2 * SECOND));
        assert_eq!(end.is_err(), is_down);
    }
    assert_eq!(timed.got(SHIPPING).0, 100);
}

#[test]
fn one_long_group_keeps_no_other_message_from_starting() -> Tested {
    let timed = Timed::new(|_| 10);
    let shop = timed.function().sqs(async |order: Message<u32>| {
        let count = if order.body == 1 { 60 } else { 0 };
        Ok((0..count).fold(Transaction::new(), |all, n| {
            all.send_in_group("fifo", "g", n)
        }))
    });
    let batch = sqs::batch(orders(30).iter().map(|order| order.record(1)));
    let response = timed.run(shop.process(batch, &sqs::context(timed.clock.now() + 3 * SECOND)))?;
    assert_eq!(
        (response.batch_item_failures.len(), timed.got(FIFO).0),
        (0, 60)
    );
    Ok(())
}

#[test]
fn a_sweep_that_resumes_within_a_segment_also_reads_its_start() -> Tested {
    static IS_DOWN: AtomicBool = AtomicBool::new(true);
    let timed = Timed::new(|name| match name {
        MAIL if IS_DOWN.load(SeqCst) => SILENT,
        "Scan" => 900,
        _ => 20,
    });
    timed.add(2500, &[(MAIL, "")]);
    let outbox = timed.outbox();
    timed.run(outbox.sweep(timed.clock.now() + 2 * SECOND))?;
    IS_DOWN.store(false, SeqCst);
    timed.run(outbox.sweep(timed.clock.now() + 55 * SECOND))?;
    assert_got(&timed, MAIL, 2500, 60_000);
    Ok(())
}

#[test]
fn later_passes_leave_what_was_refused() -> Tested {
    let timed = Timed::new(|name| if name == REFUSING { 100 } else { 20 });
    for group in ["a", "b", "c"] {
        timed.add(100, &[(REFUSING, group); 20]);
    }
    timed.relay(55)?;
    let state = timed.state();
    assert_eq!(state.refused, 300);
    assert!(state.rows_read <= 1600, "{}", state.rows_read);
    Ok(())
}

#[test]
fn an_overdue_row_for_which_the_time_was_too_short_has_that_reason() {
    let timed = Timed::new(|_| 50);
    timed.add(1, &[(FIFO, "g"); 100]);
    timed.clock.advance(700 * SECOND);
    assert_says(timed.relay(2).unwrap_err(), &["is behind"]);
}

#[test]
fn calls_with_another_outbox_do_not_wait_in_their_handlers() -> Tested {
    let timed = Timed::new(|name| if name == SHIPPING { SILENT } else { 0 });
    let other = timed.function();
    let shop = timed.function().sqs(move |message: Message<u32>| {
        let (other, order) = (other.clone(), message.body);
        async move {
            let work = move |_| async move { Ok(place(order)) };
            other
                .run(order.to_string(), &(), message.deadline(), work)
                .await?;
            Ok(Transaction::new().send("mail", order))
        }
    });
    let batch = sqs::batch(orders(10).iter().map(|order| order.record(1)));
    let context = sqs::context(timed.clock.now() + 10 * SECOND);
    timed.run(shop.concurrency(1).process(batch, &context))?;
    assert_eq!((timed.millis(), timed.got(MAIL)), (2000, (10, 0)));
    Ok(())
}

#[test]
fn a_large_batch_near_its_deadline_removes_what_it_sent_next_to_a_silent_queue() {
    let timed = Timed::new(|name| if name == MAIL { SILENT } else { 25 });
    let logs = crate::logs::Logs::listen();
    let shop = timed
        .function()
        .sqs(async |order: Message<u32>| Ok(place(order.body).send("mail", 1)));
    assert_eq!(timed.process(&shop, 300, 3), 300);
    assert_eq!(timed.got(SHIPPING).0, 300);
    assert!(!logs.text().contains("can't be removed"));
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_batch_leaves_to_the_relay_what_follows_its_first_32_megabytes() -> Tested {
    let (timed, logs) = (with_mail_after::<SILENT>(), crate::logs::Logs::listen());
    let shop = timed
        .function()
        .sqs(async |order: Message<u32>| Ok(place(order.body).send("mail", "x".repeat(250_000))));
    let batch = sqs::batch(orders(140).iter().map(|order| order.record(1)));
    let response =
        timed.run(shop.process(batch, &sqs::context(timed.clock.now() + 30 * SECOND)))?;
    assert_eq!(response.batch_item_failures, []);
    assert_eq!(timed.got(SHIPPING).0, 134);
    assert_says(logs.text(), &["=12 messages", "more than 32 MB"]);
    Ok(())
}

#[test]
fn a_slow_queue_is_not_blamed_for_the_messages_of_another() -> Tested {
    let (timed, logs) = (with_mail_after::<600>(), crate::logs::Logs::listen());
    let (function, deadline) = (timed.function(), timed.clock.now() + 2 * SECOND);
    for (queue, count) in [("mail", 1), ("fifo", 100)] {
        let all = (0..count).fold(store(1), |all, n| all.send_in_group(queue, "g", n));
        timed.run(function.run(queue, &(), deadline, async |_| Ok(all)))?;
    }
    assert_says(logs.text(), &["the time for sending has ended"]);
    Ok(())
}

#[test]
fn the_alarm_about_a_silent_queue_names_the_network() {
    let timed = with_mail_after::<SILENT>();
    timed.add(1, &[(MAIL, "")]);
    timed.clock.advance(700 * SECOND);
    assert_says(timed.relay(55).unwrap_err(), &[MAIL, "no answer", "VPC"]);
}

#[test]
fn only_a_table_that_was_asked_is_blamed_for_its_silence() {
    let timed = Timed::new(|_| SILENT);
    assert_says(timed.relay(0).unwrap_err(), &["no time was left"]);
    assert_says(timed.relay(1).unwrap_err(), &["no answer came"]);
}
