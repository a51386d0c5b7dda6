//! Queues and message groups share the sender's requests and memory (O5). All times are virtual.

use std::collections::HashSet;
use std::ops::Range;

use crate::support::*;
use crate::timed::{SILENT, Timed};

/// Adds rows that have one message for each of these numbered queues.
fn add_for_mail_queues(timed: &Timed, rows: usize, numbers: Range<usize>) {
    let urls = Vec::from_iter(numbers.map(|number| format!("{MAIL}{number}")));
    let messages = Vec::from_iter(urls.iter().map(|url| (url.as_str(), "")));
    timed.add(rows, &messages);
}

#[test]
fn busy_message_groups_are_served_in_turn() -> Tested {
    // There are more groups than ten requests can serve at once.
    for (groups, rows, messages) in [(12, 21, 1), (104, 3, 2)] {
        let timed = Timed::new(|name| if name == FIFO { 100 } else { 0 });
        for group in 0..groups {
            timed.add(rows, &vec![(FIFO, group.to_string().as_str()); messages]);
        }
        assert_eq!(timed.relay(55)?, groups * rows * messages);
        let state = timed.state();
        let early = state.accepted.iter().filter(|(.., millis)| *millis <= 200);
        let served: HashSet<_> = early.map(|(_, group, ..)| group).collect();
        assert_eq!(served.len(), groups);
    }
    Ok(())
}

#[test]
fn rows_that_are_begun_are_finished_first_and_need_no_update() -> Tested {
    let timed = Timed::new(|name| if name == FIFO { 100 } else { 0 });
    for group in 0..420 {
        timed.add(1, &[(FIFO, group.to_string().as_str()); 2]);
    }
    assert_eq!(timed.relay(55)?, 840);
    assert_eq!((timed.asked(SHRINK).len(), timed.stored()), (0, 0));
    Ok(())
}

#[test]
fn silent_queues_delay_neither_the_first_request_to_another_nor_its_removals() -> Tested {
    let timed = Timed::new(|name| if name.starts_with(MAIL) { SILENT } else { 20 });
    for numbers in [0..80, 80..160, 160..240] {
        add_for_mail_queues(&timed, 1, numbers);
    }
    // These are more messages than may stay in the table after they are sent.
    timed.add(25, &[(SHIPPING, ""); 10]);
    assert_eq!(timed.relay(4)?, 250);
    assert_eq!(timed.stored(), 240);
    Ok(())
}

#[test]
fn silent_queues_with_many_messages_leave_requests_for_a_queue_that_is_found_later() -> Tested {
    let timed = Timed::new(|name| match name {
        "Scan" => 20,
        _ if name.starts_with(MAIL) => SILENT,
        _ => 0,
    });
    add_for_mail_queues(&timed, 100, 0..26);
    for number in 0..20 {
        timed.add(1, &[(&format!("{SHIPPING}{number}"), "healthy")]);
    }
    assert_eq!(timed.relay(2)?, 20);
    Ok(())
}
