//! When sent messages leave the table, and what happens if they can't (O6). All times are virtual.

use lambda_idempotency::{ErrorKind, Message};

use crate::logs::Logs;
use crate::support::*;
use crate::timed::Answer::{Denied, Silence, Throttled, Usual};
use crate::timed::{REFUSING, Timed};

#[test]
fn rows_are_deleted_as_soon_as_they_fill_a_request() -> Tested {
    let timed = Timed::new(|name| if name == FIFO { 100 } else { 0 });
    timed.add(60, &[(FIFO, "g")]);
    assert_eq!(timed.relay(55)?, 60);
    let deletes = timed.asked(REMOVE).into_iter().map(|request| {
        let rows = request.body["RequestItems"]["outbox"].as_array().unwrap();
        (request.millis, rows.len())
    });
    // The queue accepts ten rows every 100 ms.
    assert_eq!(Vec::from_iter(deletes), [(300, 25), (500, 25), (600, 10)]);
    Ok(())
}

#[test]
fn up_to_400_partly_sent_rows_wait_for_their_slow_queue_without_an_update() -> Tested {
    let timed = Timed::new(|name| if name == MAIL { 1000 } else { 1 });
    timed.add(410, &[(SHIPPING, ""), (MAIL, "")]);
    assert_eq!(timed.relay(55)?, 820);
    assert_eq!(timed.asked(SHRINK).len(), 10);
    assert_eq!((timed.stored(), timed.repeats()), (0, 0));
    Ok(())
}

#[test]
fn a_row_whose_last_answer_comes_after_the_time_for_sending_needs_no_update() -> Tested {
    let timed = Timed::new(|name| match name {
        SHIPPING => 4100,
        MAIL => 4200,
        _ => 0,
    });
    timed.add(3, &[(FIFO, ""), (SHIPPING, ""), (MAIL, "")]);
    assert_eq!(timed.relay(4)?, 9);
    assert_eq!((timed.asked(REMOVE).len(), timed.stored()), (1, 0));
    assert!(timed.asked(SHRINK).is_empty());
    Ok(())
}

#[test]
fn sending_pauses_at_200_unremoved_messages_and_earlier_after_throttling() {
    for (answers, expected) in [
        (&[Usual, Usual, Denied][..], 200..210),
        // One retry neither stops the sending, nor is it forgotten at the next success.
        (&[Throttled, Usual, Usual, Denied], 70..170),
    ] {
        let timed = Timed::new(|name| if name == FIFO { 500 } else { 0 });
        timed.add(1, &[(SHIPPING, ""), (REFUSING, "")]);
        timed.add(280, &[(FIFO, "g")]);
        timed.answer(REMOVE, answers);
        assert_eq!(timed.relay(55).unwrap_err().kind(), ErrorKind::Store);
        assert_eq!(timed.asked(SHRINK).len(), 1);
        let unsent = 281 - timed.got(FIFO).0;
        let unremoved = timed.stored() - unsent;
        assert!(expected.contains(&unremoved), "{answers:?}: {unremoved}");
    }
}

#[test]
fn a_function_stops_sending_if_the_table_is_silent_but_not_for_one_failed_removal() {
    for (answers, goes_on) in [
        (&[Silence][..], false),
        (&[Silence, Usual], true),
        (&[Denied, Usual], true),
    ] {
        let timed = Timed::new(|name| if name == FIFO { 800 } else { 0 });
        let logs = Logs::listen();
        timed.answer(REMOVE, answers);
        let shop = timed.function().sqs(async |order: Message<u32>| {
            Ok(store(order.body).send_in_group("fifo", "g", order.body))
        });
        assert_eq!(timed.process(&shop, 61, 30), 61);
        assert_eq!(timed.got(FIFO).0 == 61, goes_on, "{answers:?}");
        assert_eq!(logs.text().contains("left to the relay"), !goes_on);
        assert_says(logs.text(), &["can't be removed"]);
    }
}

#[test]
fn a_function_waits_two_seconds_for_a_table_that_deletes_nothing_more() {
    let (timed, logs) = (Timed::new(|_| 0), Logs::listen());
    timed.state().millis_per_delete = 60_000;
    let shop = timed
        .function()
        .sqs(async |order: Message<u32>| Ok(place(order.body)));
    assert_eq!(timed.process(&shop, 3, 30), 3);
    assert!(timed.millis() <= 2000, "{}", timed.millis());
    assert_says(logs.text(), &["can't be removed", "unprocessed"]);
}

#[test]
fn a_removal_that_fails_fails_the_relay_with_the_answer_of_dynamodb() {
    for (operation, other_queue) in [(REMOVE, SHIPPING), (SHRINK, REFUSING)] {
        for (answers, reason) in [
            (&[Denied][..], "AccessDeniedException"),
            (&[Silence], "no answer came"),
            (&[Throttled, Silence], "ThrottlingException"),
        ] {
            let timed = Timed::new(|_| 20);
            timed.add(1, &[(MAIL, ""), (other_queue, "")]);
            timed.answer(operation, answers);
            let error = timed.relay(10).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Store);
            assert_says(error, &["can't be removed", reason, operation]);
            assert_eq!((timed.got(MAIL).0, timed.stored()), (1, 2));
        }
    }
}
