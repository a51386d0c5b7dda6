//! `redrive` when replies are lost, entries are rejected, or too many messages are in flight.

use serde_json::{Value, json};

use crate::conflicts::{FIRST, letters, run_at, run_on};
use crate::identity::letter;
use crate::queues::{POLICY, Queues};
use crate::redrive::{answer, counts, message};
use crate::support::{Endpoint, FUNCTION, LOST, Told, error};

const SEND: &str = "SendMessageBatch";

fn redrive(endpoint: &Endpoint, to: &str, options: &[&str]) -> Told {
    endpoint.run(&[&["redrive", "dead", "--to", to][..], &FUNCTION, options].concat())
}

#[test]
fn an_uncertain_sending_is_named_and_not_repeated() {
    let internal = (500, error("InternalError", "sorry").1);
    for answer in [
        LOST,
        internal,
        (200, "{".to_owned()),
        (200, "{}".to_owned()),
    ] {
        let mut queues = Queues::with("a b c");
        queues.faults.insert(SEND, answer);
        let (endpoint, queues) = queues.serve();
        let told = redrive(&endpoint, "payments", &["--json"]);
        assert_eq!(queues.lock().unwrap().arrived, ["a", "b", "c"]);
        told.expect(2, &["3 messages may be in both queues: a, b, c"]);
        assert_eq!(counts(&told)["uncertain"], json!(["a", "b", "c"]));

        queues.lock().unwrap().record("a b c", "COMPLETED");
        redrive(&endpoint, "payments", &[]).expect(0, &["moved 0", "3 done"]);
    }
}

#[test]
fn an_uncertain_message_without_its_identity_is_not_called_a_duplicate() {
    let mut queues = Queues::with("a");
    queues.dead.push_back(letter(10, &[]));
    queues.faults.insert(SEND, LOST);
    redrive(&queues.serve().0, "payments", &[]).expect(2, &["may run twice: dead-1"]);
}

#[test]
fn a_request_is_repeated_where_that_makes_no_copy() {
    for (operation, answer) in [
        (SEND, error("RequestThrottled", "slow down")),
        ("DeleteMessageBatch", LOST),
    ] {
        let mut queues = Queues::with("a b");
        queues.faults.insert(operation, answer);
        let (endpoint, queues) = queues.serve();
        redrive(&endpoint, "payments", &[]).expect(0, &["moved 2"]);
        assert_eq!(queues.lock().unwrap().arrived, ["a", "b"]);
    }
}

#[test]
fn a_rejected_request_leaves_nothing_uncertain_or_hidden() {
    let mut queues = Queues::with("a1 a2");
    queues.faults.insert(SEND, error("AccessDenied", "no"));
    let (endpoint, queues) = queues.serve();
    let told = redrive(&endpoint, "payments.fifo", &["--json"]);
    told.expect(2, &["AccessDenied"]);
    assert!(!told.errors.contains("both"), "{told:?}");
    assert_eq!(counts(&told)["unread"], 2);
    assert_eq!(queues.lock().unwrap().dead.len(), 2);
}

#[test]
fn a_fifo_group_waits_behind_a_rejected_message() {
    let ids = "a1 a2 a3 b1 b2 a4 a5 a6 a7 a8 a9 b3";
    for options in [&[][..], &["--all"]] {
        let (endpoint, queues) = Queues {
            rejected: "a2",
            ..Queues::with(ids)
        }
        .serve();
        let told = redrive(&endpoint, "payments.fifo", options);
        assert_eq!(queues.lock().unwrap().arrived, ["a1", "b1", "b2", "b3"]);
        assert_eq!(queues.lock().unwrap().dead.len(), 8);
        told.expect(
            1,
            &[
                "held  a2  rejected  InvalidParameterValue",
                "8 held",
                "held  a3  waiting",
            ],
        );
        // The groups of a standard queue have no order.
        redrive(&endpoint, "payments", options).expect(1, &["moved 7"]);
    }
}

#[test]
fn a_fifo_group_waits_behind_a_message_that_stays_undone() {
    let mut queues = Queues::with("a1 a2 a3 b1 b2");
    queues.record("a2", "INPROGRESS");
    queues.record("b1", "COMPLETED");
    let (endpoint, queues) = queues.serve();
    let told = redrive(&endpoint, "payments.fifo", &[]);
    assert_eq!(queues.lock().unwrap().arrived, ["a1", "b2"]);
    told.expect(1, &["held  a3  waiting"]);
}

#[test]
fn a_message_is_not_moved_away_from_the_record_that_keeps_it_from_running() {
    for (status, code, part) in [("COMPLETED", 0, "1 done"), ("INPROGRESS", 1, "1 held")] {
        let mut queues = Queues::with("a");
        queues.dead.push_back(letter(10, &[]));
        queues.record("a dead-1", status);
        let (endpoint, queues) = queues.serve();
        redrive(&endpoint, "payments", &["--all"]).expect(code, &[part]);
        assert_eq!(queues.lock().unwrap().arrived, ["a"]);
    }
}

fn crowded(is_oldest_first: bool) -> Endpoint {
    let mut queues = Queues {
        most_in_flight: Some(2),
        is_oldest_first,
        ..Queues::with("a b c d e")
    };
    queues.record("a b c d", "COMPLETED");
    queues.serve().0
}

#[test]
fn messages_behind_the_in_flight_limit_are_reached() {
    redrive(&crowded(false), "payments", &[]).expect(0, &["moved 1", "4 done"]);
    let told = crowded(false).run(&[&["replay-check", "dead"][..], &FUNCTION].concat());
    told.expect(0, &["4 done, 1 run"]);
}

#[test]
fn an_in_flight_limit_that_cannot_be_passed_is_named_with_a_way_out() {
    let endpoint = crowded(true);
    redrive(&endpoint, "payments", &[]).expect(3, &["3 more", "in flight", "--all"]);
    redrive(&endpoint, "payments", &["--all"]).expect(0, &["moved 5"]);
}

#[test]
fn an_uncertain_message_without_a_key_is_not_called_a_duplicate() {
    let mut queues = Queues::with("a");
    queues.faults.insert(SEND, LOST);
    queues.expect(
        "redrive dead --to q --all --key body:/id --trust-options",
        2,
        &["may run twice: a"],
        "a",
    );
}

#[test]
fn a_message_with_an_outdated_receipt_is_not_left_hidden() {
    let mut queues = Queues::with("a");
    queues.record("a", "COMPLETED");
    let rejection = json!({"Id": "0", "Code": "ReceiptHandleIsInvalid", "SenderFault": true});
    let answer = json!({"Successful": [], "Failed": [rejection]}).to_string();
    queues
        .faults
        .insert("ChangeMessageVisibilityBatch", (200, answer));
    queues.expect("replay-check dead", 0, &["1 done"], "");
}

#[test]
fn giving_back_ends_after_three_failed_requests() {
    const GIVE_BACK: &str = "ChangeMessageVisibilityBatch";
    let letters: Vec<_> = (0..45)
        .map(|at| message(&at.to_string(), &json!({})))
        .collect();
    let mut letters = letters.into_iter();
    let endpoint = Endpoint::reading(move |operation, number, _| match operation {
        GIVE_BACK => error("AccessDenied", "no"),
        "ReceiveMessage" => {
            let next: Vec<_> = letters.by_ref().take(10).collect();
            (200, json!({"Messages": next}).to_string())
        }
        _ => answer(operation, number, &|_| json!({})),
    });
    redrive(&endpoint, "http://127.0.0.1/1/payments", &["--dry-run"])
        .expect(3, &["45 may stay hidden"]);
    // The first request tests the permission.
    assert_eq!(endpoint.count(GIVE_BACK), 1 + 3);
}

#[test]
fn a_message_that_fails_its_whole_request_holds_up_only_its_group() {
    let queues = Queues {
        rejected: "b1",
        rejects_all: true,
        ..Queues::with("a1 b1 c1 b2 c2")
    };
    queues.expect(
        "redrive dead --to q.fifo",
        1,
        &["held  b1  rejected", "held  b2  waiting"],
        "a1 c1 c2",
    );
}

#[test]
fn a_message_with_an_unanswered_call_keeps_its_downstream_key() {
    let mut queues = Queues::with("a");
    queues.dead.push_back(letter(10, &[]));
    let mut record = crate::records::given_up();
    record["steps"]["M"] = json!({});
    queues.records.insert("payments#dead-1".to_owned(), record);
    queues.expect("redrive dead --to q", 1, &["held  dead-1  "], "a");
}

#[test]
fn a_queue_with_delayed_messages_is_not_called_empty() {
    let mut queues = Queues::default();
    let counts = json!({"Attributes": {"ApproximateNumberOfMessagesDelayed": "2"}});
    queues
        .faults
        .insert("GetQueueAttributes", (200, counts.to_string()));
    queues.expect("redrive dead --to q", 2, &["about 2", "delayed"], "");
}

#[test]
fn a_move_that_loses_the_order_says_so() {
    Queues::with("a").expect(
        "redrive dead.fifo --to q --dry-run --yes",
        0,
        &["lose their order"],
        "",
    );
}

#[test]
fn a_fifo_group_waits_behind_a_message_that_has_failed_again() {
    // `new` is the id of each moved message.
    Queues::with("a b c d e f g h i n0 new n1 z").expect(
        "redrive dead --to q.fifo",
        1,
        &[
            "1 of the moved messages failed again",
            "overtake",
            "held  n1  waiting",
        ],
        "a b c d e f g h i n0 z",
    );
}

#[test]
fn a_new_message_with_ten_attributes_has_not_failed_again() {
    let mut queues = Queues::with("0 1 2 3 4 5 6 7 8 9");
    let mut late = letter(10, &[]);
    late["Attributes"]["SentTimestamp"] = json!(format!("{}000", u32::MAX));
    queues.dead.push_back(late);
    queues.run("redrive dead --to q").0.expect(0, &["moved 11"]);
}

#[test]
fn a_move_is_no_duplicate_of_an_earlier_one_by_sqs_or_a_redrive() {
    let [first, second] = [(); 2].map(|()| {
        let (endpoint, _) = Queues::with("a").serve();
        redrive(&endpoint, "retries.fifo", &[]).expect(0, &["moved 1"]);
        endpoint.request(SEND)["Entries"][0]["MessageDeduplicationId"].take()
    });
    assert!(
        first.is_string() && first != "a" && first != second,
        "{first} {second}"
    );
}

#[cfg(unix)]
#[test]
fn sigterm_keeps_messages_that_are_received_and_not_yet_sent() {
    signal_keeps_messages("-TERM");
}

#[cfg(target_os = "linux")]
#[test]
fn a_closed_terminal_ends_a_redrive_between_two_moves() {
    // A child inherits an ignored signal, as under `nohup`, but not a handler.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build();
    let _runtime = runtime.as_ref().unwrap().enter();
    let _handler = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::hangup());
    signal_keeps_messages("-HUP");
}

#[cfg(unix)]
fn signal_keeps_messages(signal: &str) {
    let ids: Vec<_> = (0..300).map(|at| format!("a{at}")).collect();
    let group = json!({"Messages": Queues::with(&ids.join(" ")).dead});
    let endpoint = Endpoint::new(move |operation, number| match operation {
        "ReceiveMessage" => (200, group.to_string()),
        "ListDeadLetterSourceQueues" => (200, "{}".to_owned()),
        // With a redrive policy, the moves begin at once.
        "GetQueueAttributes" => (
            200,
            json!({"Attributes": {"RedrivePolicy": POLICY}}).to_string(),
        ),
        _ => answer(operation, number, &|_| json!({})),
    });
    let command = [
        "redrive",
        "dead",
        "--to",
        "http://127.0.0.1/1/q.fifo",
        "--yes",
    ];
    let told = endpoint.interrupt(signal, &[&command[..], &FUNCTION].concat(), 12);
    assert!(endpoint.count(SEND) < ids.len(), "{told:?}");
    told.expect(3, &["the other messages stay"]);
}

#[test]
fn a_redrive_that_is_cut_off_still_tells_what_it_has_not_checked() {
    let mut queues = Queues::with("a");
    queues.faults.insert(SEND, LOST);
    queues.expect(
        "redrive dead --to q",
        2,
        &["none of these messages has a record"],
        "a",
    );
}

#[test]
fn accept_restricts_a_move_from_a_standard_queue() {
    let mut queues = Queues::with("a b");
    queues.record("a b", "COMPLETED");
    for record in queues.records.values_mut() {
        record["expiration"] = json!({"N": "1"});
    }
    queues.expect(
        "redrive dead --to q --repeat-expired --accept a",
        1,
        &["held  b  needs-accept"],
        "a",
    );
}

#[test]
fn a_dry_run_names_a_message_that_may_run_twice() {
    let (told, _) = run_on(
        letters(&[FIRST, "{}"]),
        "redrive dead --to q --all --dry-run",
    );
    told.expect(3, &["m1 has no readable key"]);
}

#[test]
fn a_message_that_survives_its_deletion_is_named() {
    let mut queues = letters(&[FIRST]);
    let endpoint = Endpoint::reading(move |operation, _, request| {
        if operation == "DeleteMessageBatch" {
            queues.dead.extend(queues.in_flight.clone());
        }
        queues.answer(operation, request)
    });
    run_at(&endpoint, "redrive dead --to q").expect(3, &["m0 was moved, but"]);
}

#[test]
fn a_fault_of_sqs_in_one_entry_is_uncertain_and_holds_only_its_group() {
    let fault = |code| {
        let failed = json!([{"Id": "0", "Code": code, "SenderFault": false}]);
        let answer = json!({"Successful": [{"Id": "1", "MessageId": "new"}], "Failed": failed});
        let mut queues = Queues::with("a1 b1 a2 b2");
        queues.faults.insert(SEND, (200, answer.to_string()));
        queues
    };
    let parts = [
        "moved 2",
        "held  a2  waiting",
        "1 may be in both queues: a1",
        "redrive again",
    ];
    fault("InternalError").expect("redrive dead --to q.fifo", 1, &parts, "a1 b1 b2");
    let (told, _) = fault("ThrottlingException").run("redrive dead --to q.fifo");
    told.expect(1, &["moved 2", "  rejected  "]);
}

#[test]
fn each_risk_of_a_move_is_named() {
    let mut queues = letters(&[FIRST]);
    queues.dead[0]["MessageAttributes"] = letter(10, &[])["MessageAttributes"].clone();
    queues.record("%run#p", "COMPLETED");
    let (told, _) = run_on(queues, "redrive dead --to q --dry-run");
    told.expect(0, &["has a `run` with results", "it also has no room"]);
    assert!(told.output.contains("m0 has a `run`"), "{told:?}");
}

#[test]
fn a_queue_that_outlasts_its_hiding_is_compared_to_its_end() {
    let keys = (0..100).map(|at| format!(r#"{{"id":"k{at}"}}"#));
    let mut bodies: Vec<String> = keys.collect();
    bodies[0] = FIRST.to_owned();
    bodies.push(r#"{"id":"p","amount":40}"#.to_owned());
    let mut queues = letters(&Vec::from_iter(bodies.iter().map(String::as_str)));
    // Each receive takes a second, and brings the oldest messages that are visible.
    let mut all = Vec::from_iter(queues.dead.iter().map(|one| (one.clone(), 0)));
    let mut now = 0;
    let endpoint = Endpoint::reading(move |operation, _, request| {
        if operation == "ReceiveMessage" {
            now += 1;
            let visible = all.iter_mut().filter(|(_, until)| *until <= now).take(10);
            let taken = visible.map(|(one, until)| {
                *until = now + request["VisibilityTimeout"].as_u64().unwrap();
                one.clone()
            });
            return (200, json!({"Messages": Vec::from_iter(taken)}).to_string());
        }
        for entry in request["Entries"].as_array().into_iter().flatten() {
            let is_meant =
                |one: &&mut (Value, u64)| one.0["ReceiptHandle"] == entry["ReceiptHandle"];
            if let Some((_, until)) = all.iter_mut().find(is_meant) {
                *until = entry["VisibilityTimeout"]
                    .as_u64()
                    .map_or(u64::MAX, |time| now + time);
            }
        }
        queues.answer(operation, request)
    });
    let told = run_at(&endpoint, "redrive dead --to q --hide 2");
    told.expect(
        1,
        &[
            "moved 99",
            "held  m0  conflict  m100",
            "now hidden for 8 seconds",
        ],
    );
}

#[test]
fn a_message_that_waits_is_not_named_as_repeated() {
    let mut queues = Queues::with("a1 a2");
    queues.record("a1", "INPROGRESS");
    queues.record("a2", "COMPLETED");
    queues.records.get_mut("payments#a2").unwrap()["expiration"] = json!({"N": "1"});
    let command = "redrive dead --to q.fifo --repeat-expired --json";
    queues.expect(
        command,
        1,
        &[r#""reason_code": "waiting""#, r#""repeated": []"#],
        "",
    );
}

#[test]
fn a_rejection_names_the_note_that_it_leaves() {
    let mut queues = letters(&[FIRST]);
    queues.rejected = FIRST;
    run_on(queues, "redrive dead --to q")
        .0
        .expect(1, &["  rejected  ", "--instead-of"]);
}

#[test]
fn a_message_behind_a_rejection_is_not_named_as_repeated() {
    let mut queues = Queues::with("a1 a2");
    queues.rejected = "a1";
    queues.record("a2", "COMPLETED");
    queues.records.get_mut("payments#a2").unwrap()["expiration"] = json!({"N": "1"});
    let command = "redrive dead --to q.fifo --repeat-expired --json";
    queues.expect(command, 1, &[r#""repeated": []"#, r#""risks": {}"#], "");
}

#[test]
fn a_message_is_not_sent_once_it_is_visible_again() {
    for kind in ["", ".fifo"] {
        let mut queues = Queues::with("a");
        let endpoint = Endpoint::reading(move |operation, _, request| {
            if operation == "Scan" {
                std::thread::sleep(std::time::Duration::from_secs(1));
            }
            let (status, answer) = queues.answer(operation, request);
            (status, answer.replace(":1:dead", &format!(":1:dead{kind}")))
        });
        redrive(&endpoint, &format!("q{kind}"), &["--hide", "1"]).expect(2, &["increase --hide"]);
        assert_eq!(endpoint.count(SEND), 0);
    }
}

#[test]
fn a_message_that_comes_twice_in_one_answer_is_deleted_by_its_last_receipt() {
    let mut queues = Queues::with("a");
    let (mut first, last) = (queues.dead[0].clone(), queues.dead[0].clone());
    first["ReceiptHandle"] = "outdated".into();
    let twice = json!({"Messages": [first, last]}).to_string();
    queues.faults.insert("ReceiveMessage", (200, twice));
    let (endpoint, _) = queues.serve();
    redrive(&endpoint, "payments", &[]).expect(0, &["moved 1"]);
    let deleted = &endpoint.request("DeleteMessageBatch")["Entries"][0];
    assert_eq!(deleted["ReceiptHandle"], "a");
}

#[test]
fn messages_whose_records_cannot_be_read_count_as_unread() {
    let mut queues = Queues::with("a b");
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "GetItem" => error("AccessDeniedException", "no"),
        _ => queues.answer(operation, request),
    });
    let told = redrive(&endpoint, "payments", &["--json"]);
    assert_eq!(counts(&told)["unread"], 2, "{told:?}");
}
