//! What the relay tells its operator. All times are virtual.

use std::time::Duration;

use serde_json::json;
use tracing::Level;

use crate::logs::Logs;
use crate::support::*;
use crate::timed::Answer::{Denied, Silence, Usual};
use crate::timed::{REFUSING, Timed};

#[test]
fn the_relay_logs_what_it_has_sent_and_warns_of_a_row_that_has_waited_14_hours() -> Tested {
    for (minutes, hours) in [(0, None), (839, None), (840, Some(14)), (6030, Some(100))] {
        let (timed, logs) = (Timed::new(|_| 0), Logs::listen());
        timed.add(1, &[(MAIL, ""); 2]);
        timed.clock.advance(Duration::from_mins(minutes));
        assert_eq!([timed.relay(55)?, timed.relay(55)?], [2, 0]);
        assert_says(logs.text(), &["has sent 2 messages"]);
        if let Some(hours) = hours {
            assert_eq!(logs.levels(), [Level::WARN, Level::INFO]);
            assert_says(logs.text(), &[&id_of(0), &format!("hours={hours} ")]);
        } else {
            assert_eq!(logs.levels(), [Level::INFO], "{minutes}");
        }
    }
    Ok(())
}

#[test]
fn a_row_that_stays_fails_the_relay_after_10_minutes_and_is_held_after_14_days() {
    let (minutes_10, days_14) = (10 * 60_000, 14 * 24 * 60 * 60_000);
    for (url, millis, sent) in [
        (REFUSING, minutes_10, Some(0)),
        (REFUSING, minutes_10 + 1, None),
        (MAIL, days_14 - 1, Some(1)),
        (MAIL, days_14, None),
    ] {
        let timed = Timed::new(|_| 0);
        // The row has been due for a millisecond.
        timed.add(1, &[(url, "")]);
        timed.clock.advance(Duration::from_millis(millis - 1));
        assert_eq!(timed.relay(55).ok(), sent, "{millis}");
        assert_eq!(timed.stored(), 1 - sent.unwrap_or(0), "{millis}");
    }
}

#[test]
fn each_waiting_row_counts_once_in_several_passes_and_the_oldest_is_named() {
    let timed = Timed::new(|name| if name == FIFO { 20 } else { 0 });
    timed.add(1, &[(REFUSING, "")]);
    timed.clock.advance(700 * SECOND);
    timed.add(9, &[(REFUSING, "")]);
    // The relay can't read one of the younger rows.
    for row in timed.state().rows.values_mut() {
        if row["id"]["S"] == id_of(1) {
            row["messages"]["M"]["00"]["M"]["priority"] = json!({ "N": "1" });
        }
    }
    // This group does not fit into memory at once.
    timed.add_padded(10, &[(FIFO, "g")], &"x".repeat(40_000));
    let error = timed.relay(55).unwrap_err();
    assert!(timed.asked("Scan").len() > 1);
    assert_eq!((timed.got(FIFO).0, timed.stored()), (10, 10));
    let oldest = format!(", 10 rows wait, and the oldest, {:?}, is 700 s", id_of(0));
    assert_says(error, &[&oldest, REFUSING, &id_of(1)]);
}

#[test]
fn the_backlog_of_a_queue_that_is_down_is_read_once_and_blamed_on_that_queue() -> Tested {
    let (timed, logs) = (Timed::new(|_| 20), Logs::listen());
    timed.add(90, &[(FIFO, "g"); 10]);
    timed.answer(FIFO, &[Denied]);
    assert_eq!(timed.relay(55)?, 0);
    assert_eq!((timed.asked(FIFO).len(), timed.asked("Scan").len()), (3, 1));
    assert_eq!(logs.levels(), [Level::WARN]);
    assert_says(logs.text(), &[", 90 rows wait", FIFO, "AccessDenied"]);
    assert!(!logs.text().contains("is behind"), "{}", logs.text());
    Ok(())
}

#[test]
fn a_request_that_the_deadline_cuts_off_is_blamed_only_on_a_queue_that_never_answered() -> Tested {
    for (answers, sent) in [(&[Usual, Silence][..], 1), (&[Silence], 0)] {
        let (timed, logs) = (Timed::new(|_| 20), Logs::listen());
        timed.add(1, &[(FIFO, "g"); 3]);
        timed.answer(FIFO, answers);
        assert_eq!((timed.relay(2)?, timed.stored()), (sent, 3 - sent));
        let text = logs.text();
        assert_eq!(text.contains("is behind"), sent > 0, "{text}");
        assert_eq!(text.contains(FIFO), sent == 0, "{text}");
    }
    Ok(())
}
