//! What the sender makes of each answer of SQS (O2, O5). All times are virtual.

use lambda_idempotency::{Message, Transaction};

use crate::logs::Logs;
use crate::support::*;
use crate::timed::Answer::{Denied, Entries, Silence, Throttled, Usual};
use crate::timed::Timed;

/// Lets a function commit orders that each send one message to the same message group.
fn send_to_one_group(timed: &Timed, orders: u32) {
    let shop = timed.function().sqs(async |order: Message<u32>| {
        Ok(Transaction::new().send_in_group("fifo", "g", order.body))
    });
    let completed = timed.process(&shop.concurrency(1), orders, 30);
    assert_eq!(completed, orders as usize);
}

/// Returns the number of entries in each request to a queue.
fn entries(timed: &Timed, url: &str) -> Vec<usize> {
    let requests = timed.asked(url).into_iter();
    Vec::from_iter(requests.map(|request| request.body["Entries"].as_array().unwrap().len()))
}

/// O2.
#[test]
fn exactly_the_messages_that_sqs_has_accepted_leave_the_table() -> Tested {
    // The answers, the entries of each request, and the messages that stay.
    let cases: [(&[_], &[usize], &[&str]); 10] = [
        (&[Entries("s..")], &[3], &["00"]),
        (&[Entries("si."), Usual], &[3, 1], &["00"]),
        (&[Entries("si."), Silence], &[3, 1], &["00", "01"]),
        (&[Entries("si."), Denied], &[3, 1], &["00", "01"]),
        (&[Entries("si.")], &[3, 1], &["00", "01"]),
        (&[Entries(".ii"), Entries("..s")], &[3, 2], &["02"]),
        (&[Entries("st."), Entries("s")], &[3, 2], &["00"]),
        (
            &[Entries(".tt"), Entries("..t"), Silence],
            &[3, 2, 1],
            &["02"],
        ),
        (&[Entries("si."), Throttled, Usual], &[3, 1, 1], &["00"]),
        (&[Throttled, Entries(".i.")], &[3, 3], &["01"]),
    ];
    for (answers, requests, staying) in cases {
        let timed = Timed::new(|_| 20);
        timed.add(1, &[(MAIL, ""); 3]);
        timed.answer(MAIL, answers);
        assert_eq!(timed.relay(55)?, 3 - staying.len(), "{answers:?}");
        assert_eq!(entries(&timed, MAIL), requests, "{answers:?}");
        let row = timed.state().rows.values().next().unwrap().clone();
        let stored = row["messages"]["M"].as_object().unwrap().keys();
        assert_eq!(Vec::from_iter(stored), staying, "{answers:?}");

        timed.answer(MAIL, &[Usual]);
        assert_eq!(timed.relay(55)?, staying.len());
        assert_eq!((timed.got(MAIL).0, timed.repeats()), (3, 0));
        assert!(timed.state().rows.is_empty());
    }
    Ok(())
}

#[test]
fn a_function_gives_up_on_a_queue_that_stops_working_and_says_why() {
    for (answer, reason) in [
        (Denied, "AccessDeniedException: on purpose"),
        (Silence, "no answer came in time"),
    ] {
        let (timed, logs) = (Timed::new(|_| 20), Logs::listen());
        timed.answer(FIFO, &[Usual, answer, Usual]);
        send_to_one_group(&timed, 25);
        assert_eq!(entries(&timed, FIFO), [10, 10]);
        assert_says(logs.text(), &["=15 messages", FIFO, reason]);
    }
}

#[test]
fn a_function_goes_on_with_a_throttled_queue_only_if_it_accepts_some_messages() {
    for (letters, accepted, goes_on) in [(".....ttttt", 10, true), ("tttttttttt", 0, false)] {
        let timed = Timed::new(|_| 0);
        timed.answer(FIFO, &[Entries(letters)]);
        send_to_one_group(&timed, 15);
        let requests = timed.asked(FIFO);
        let last = &requests.last().unwrap().body["Entries"][0]["MessageBody"];
        assert_eq!(last == "11", goes_on, "{letters}");
        assert_eq!(timed.got(FIFO).0, accepted);
    }
}

#[test]
fn a_function_goes_on_after_a_failed_request_if_one_that_overlaps_it_succeeds() {
    for failure in [Denied, Silence] {
        let timed = Timed::new(|_| 20);
        timed.answer(MAIL, &[failure, Usual]);
        let shop = timed.function().sqs(async |order: Message<u32>| {
            Ok((0..60).fold(store(order.body), |all, n| all.send("mail", n)))
        });
        assert_eq!(timed.process(&shop, 2, 30), 2);
        assert_eq!(timed.got(MAIL).0, 110, "{failure:?}");
    }
}

/// O2. A queue of the same name in the client's own Region must not get the message.
#[test]
fn a_message_goes_to_the_region_in_the_url_of_its_queue() -> Tested {
    let timed = Timed::new(|_| 0);
    let queues = [
        ("sqs.eu-west-1.amazonaws.com", "eu-west-1"),
        ("sqs.us-east-2.amazonaws.com", "us-east-2"),
        ("sqs.us-east-2.api.aws", "us-east-2"),
        ("sqs.cn-north-1.amazonaws.com.cn", "cn-north-1"),
        ("sqs-fips.us-west-2.amazonaws.com", "us-west-2"),
        ("vpce-1a-2b.sqs.ap-south-1.vpce.amazonaws.com", "ap-south-1"),
        ("us-west-1.queue.amazonaws.com", "us-west-1"),
        ("queue.amazonaws.com", "us-east-1"),
        ("localhost:4566", "eu-west-1"),
    ]
    .map(|(host, region)| (format!("https://{host}/1/mail"), region));
    for (url, _) in &queues {
        timed.add(1, &[(url, "")]);
    }
    assert_eq!(timed.relay(55)?, queues.len());
    for (url, region) in queues {
        assert_eq!(timed.asked(&url)[0].region, region, "{url}");
    }
    Ok(())
}
