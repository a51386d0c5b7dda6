//! Dead letters with one key and different payloads.

use serde_json::json;

use crate::queues::{POLICY, Queues};
use crate::support::{Endpoint, FUNCTION, LOST, Told, error};

pub(crate) const FIRST: &str = r#"{"id":"p","amount":4000}"#;
const OTHER: &str = r#"{"id":"p","amount":40}"#;
const WAIT: &str = "until the moved messages are done";

/// Runs a command on the messages `m0`, `m1` and so on. Returns what it said, and the number that it moved.
fn run(command: &str, bodies: &[&str]) -> (Told, usize) {
    run_on(letters(bodies), command)
}

pub(crate) fn letters(bodies: &[&str]) -> Queues {
    let ids: Vec<String> = (0..bodies.len()).map(|at| format!("m{at}")).collect();
    let mut queues = Queues::with(&ids.join(" "));
    for (letter, body) in queues.dead.iter_mut().zip(bodies) {
        letter["Body"] = json!(body);
    }
    queues
}

pub(crate) fn run_on(queues: Queues, command: &str) -> (Told, usize) {
    let (endpoint, queues) = queues.serve();
    let told = run_at(&endpoint, command);
    let moved = queues.lock().unwrap().arrived.len();
    (told, moved)
}

pub(crate) fn run_at(endpoint: &Endpoint, command: &str) -> Told {
    let command: Vec<&str> = command.split(' ').collect();
    endpoint.run(&[&command[..], &FUNCTION[..5], &["body:/id"]].concat())
}

#[test]
fn two_payloads_of_one_key_both_stay() {
    for options in ["q", "q --all", "q --dry-run", "q --fingerprint-at /amount"] {
        let (told, moved) = run(&format!("redrive dead --to {options}"), &[FIRST, OTHER]);
        told.expect(
            1,
            &[
                "held  m0  conflict  m1 has the same key",
                "held  m1  conflict  m0",
            ],
        );
        assert_eq!(moved, 0);
    }
    let (told, _) = run("redrive dead --to q.fifo", &[FIRST, OTHER, r#"{"id":"q"}"#]);
    told.expect(1, &["moved 0", "  waiting  "]);
}

#[test]
fn a_conflict_is_found_across_receives() {
    let bodies = [&[FIRST; 10][..], &[OTHER]].concat();
    let (told, _) = run("replay-check dead", &bodies);
    told.expect(0, &["11 conflict", "m10 has the same key"]);
    let bodies = [&bodies[..], &[r#"{"id":"q"}"#]].concat();
    for (options, count) in [("q", 1), ("q --all", 1), ("q --dry-run", 0)] {
        let (told, moved) = run(&format!("redrive dead --to {options}"), &bodies);
        told.expect(
            1,
            &[
                " 1 messages to",
                "held  m0  conflict  m10",
                "held  m10  conflict  m0",
            ],
        );
        assert_eq!(moved, count);
    }
}

#[test]
fn a_conflict_that_cannot_be_found_beforehand_names_the_moved_message() {
    let bodies = [&[FIRST; 10][..], &[OTHER]].concat();
    let crowded = Queues {
        most_in_flight: Some(10),
        is_oldest_first: true,
        ..letters(&bodies)
    };
    let mut chained = letters(&bodies);
    let policy =
        json!({"Attributes": {"RedrivePolicy": POLICY, "ApproximateNumberOfMessages": "11"}});
    chained
        .faults
        .insert("GetQueueAttributes", (200, policy.to_string()));
    for queues in [crowded, chained] {
        let (told, _) = run_on(queues, "redrive dead --to q --yes");
        told.expect(1, &["not compared beforehand", "m0 was moved before m10"]);
    }
}

#[test]
fn messages_that_stay_hidden_after_their_comparison_are_told() {
    let mut queues = letters(&[FIRST]);
    queues.keeps_hidden = true;
    let (told, _) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["AccessDenied", "nothing was moved"]);
}

#[test]
fn a_role_that_may_not_give_messages_back_moves_them_with_a_warning() {
    for (last, code, count) in [(FIRST, 0, 11), (OTHER, 1, 10)] {
        let mut queues = letters(&[&[FIRST; 10][..], &[last]].concat());
        queues.keeps_hidden = true;
        queues
            .faults
            .insert("ChangeMessageVisibilityBatch", error("AccessDenied", "no"));
        let (told, moved) = run_on(queues, "redrive dead --to q");
        told.expect(code, &["warning", "sqs:ChangeMessageVisibility"]);
        assert_eq!(moved, count);
    }
}

#[test]
fn numbers_are_compared_exactly() {
    for (numbers, count) in [
        (["100000000000000000001", "100000000000000000002"], 0),
        (["1.000000000000000001", "1.000000000000000002"], 0),
        (["40", "4.0e1"], 2),
    ] {
        let [one, other] = numbers.map(|number| OTHER.replace("40", number));
        for options in ["q", "q --fingerprint-at /amount"] {
            let (told, moved) = run(&format!("redrive dead --to {options}"), &[&one, &other]);
            assert_eq!(moved, count, "{told:?}");
        }
    }
}

#[test]
fn copies_of_one_payload_are_no_conflict() {
    let topic = "arn:aws:sns:us-east-1:1:t";
    let wrapped =
        json!({"Type": "Notification", "MessageId": "n", "TopicArn": topic, "Message": FIRST});
    for (options, copy) in [
        ("q", r#"{"amount": 4000, "id": "p"}"#),
        (
            "q --fingerprint-at /amount",
            r#"{"id":"p","amount":4000,"at":1}"#,
        ),
        ("q --envelope detect", &wrapped.to_string()),
    ] {
        let (told, moved) = run(&format!("redrive dead --to {options}"), &[FIRST, copy]);
        assert_eq!((told.code, moved), (0, 2), "{told:?}");
    }
}

#[test]
fn two_payloads_stay_while_their_key_is_in_progress() {
    for fingerprint in [json!({"NULL": true}), json!({"S": "1:body:0"})] {
        let mut queues = Queues::with("m0 m1");
        queues.dead[0]["Body"] = json!(FIRST);
        queues.dead[1]["Body"] = json!(OTHER);
        let record = json!({"status": {"S": "INPROGRESS"}, "validation": fingerprint});
        queues.records.insert("payments#p".to_owned(), record);
        let redrive = ["redrive", "dead", "--to", "q", "--all"];
        let told = queues
            .serve()
            .0
            .run(&[&redrive[..], &FUNCTION[..5], &["body:/id"]].concat());
        told.expect(
            1,
            &[
                "moved 0",
                "held  m0  conflict  m1",
                "held  m1  conflict  m0",
            ],
        );
    }
}

#[test]
fn a_message_with_a_key_and_no_value_for_its_fingerprint_stays() {
    let command = "redrive dead --to q --all --fingerprint-at /typo --trust-options";
    let (told, moved) = run(command, &[FIRST, OTHER, "{}"]);
    told.expect(1, &["2 held", "--fingerprint-at"]);
    assert_eq!(moved, 1);
}

/// Returns two payloads of one key in a shared queue. The first ones name these sources.
fn shared(sources: &[&str]) -> Queues {
    let mut queues = letters(&[FIRST, OTHER]);
    queues.sources = vec!["q", "other"];
    for (letter, name) in queues.dead.iter_mut().zip(sources) {
        letter["Attributes"]["DeadLetterQueueSourceArn"] =
            format!("arn:aws:sqs:us-east-1:1:{name}").into();
    }
    queues
}

#[test]
fn a_message_without_a_source_can_conflict() {
    let (told, _) = run_on(shared(&["q"]), "replay-check dead --from q");
    told.expect(3, &["1 conflict, 1 unchecked"]);
    let (told, moved) = run_on(shared(&["q"]), "redrive dead --from q");
    told.expect(1, &["held  m0  conflict  m1"]);
    assert_eq!(moved, 0);
}

#[test]
fn a_message_of_another_queue_causes_only_a_warning() {
    let (told, _) = run_on(
        without_notes(shared(&["q", "other"])),
        "redrive dead --from q",
    );
    told.expect(3, &["moved 1", WAIT]);
}

#[test]
fn only_a_denial_turns_the_comparison_off() {
    let mut queues = letters(&[FIRST]);
    queues.faults.insert(
        "ChangeMessageVisibilityBatch",
        error("InvalidSecurity", "no"),
    );
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["InvalidSecurity", "nothing was moved"]);
    assert_eq!(moved, 0);
}

#[test]
fn a_new_message_or_a_lagging_count_masks_no_unread_rival() {
    for (letters_now, hidden) in [(2, "1"), (210, "0")] {
        let mut queues = without_notes(letters(&vec![FIRST; letters_now]));
        let counts = json!({"Attributes": {"ApproximateNumberOfMessages": "1", "ApproximateNumberOfMessagesNotVisible": hidden}});
        queues
            .faults
            .insert("GetQueueAttributes", (200, counts.to_string()));
        let (told, _) = run_on(queues, "redrive dead --to q");
        told.expect(3, &["not compared beforehand", WAIT]);
    }
}

#[test]
fn the_comparison_finds_a_former_source() {
    let mut queues = letters(&[FIRST; 11]);
    queues.dead[10]["Attributes"]["DeadLetterQueueSourceArn"] =
        "arn:aws:sqs:us-east-1:1:old".into();
    let (told, _) = run_on(queues, "redrive dead --to q");
    told.expect(3, &["moved 0", "10 held", "  unknown-source  "]);
}

fn without_notes(mut queues: Queues) -> Queues {
    queues
        .faults
        .insert("PutItem", error("AccessDeniedException", "no"));
    queues
}

/// Returns a dead letter with this body, after a redrive has moved `m0` with the first one.
fn after_a_move(body: &str) -> Queues {
    let (endpoint, before) = letters(&[FIRST]).serve();
    endpoint.run(
        &[
            &["redrive", "dead", "--to", "q"],
            &FUNCTION[..5],
            &["body:/id"],
        ]
        .concat(),
    );
    let mut queues = letters(&[FIRST, body]);
    queues.dead.pop_front();
    queues.records = before.lock().unwrap().records.clone();
    queues
}

#[test]
#[rustfmt::skip]
fn a_second_redrive_keeps_the_rival_of_a_moved_message() {
    for (body, command, code, part, count) in [
        (OTHER, "redrive dead --to q", 1, "held  m1  earlier-redrive  another redrive has moved or tried to move m0", 0),
        (OTHER, "replay-check dead", 0, "1 conflict", 0),
        (OTHER, "replay-check dead", 0, "move m0, with the same key and a different body (explain earlier-redrive)", 0),
        (OTHER, "redrive dead --to q --instead-of m0", 0, "moved 1", 1),
        (FIRST, "redrive dead --to q --fingerprint-at /amount", 0, "moved 1", 1),
    ] {
        let (told, moved) = run_on(after_a_move(body), command);
        told.expect(code, &[part]);
        assert_eq!(moved, count);
    }
}

#[test]
fn a_correction_stays_until_the_record_of_its_rival_is_forgotten() {
    for options in ["--all", "--instead-of m0", "--instead-of m0 --all"] {
        let mut done = after_a_move(OTHER);
        done.record("p", "COMPLETED");
        let (told, moved) = run_on(done, &format!("redrive dead --to q {options}"));
        told.expect(1, &["explain earlier-redrive"]);
        assert_eq!(moved, 0);
    }
}

#[test]
fn of_two_concurrent_redrives_only_one_moves_a_key() {
    let mut queues = after_a_move(OTHER);
    queues
        .dead
        .extend(letters(&["", "", r#"{"id":"q"}"#]).dead.pop_back());
    queues.late_notes = std::mem::take(&mut queues.records);
    let (told, moved) = run_on(queues, "redrive dead --to q.fifo");
    told.expect(1, &["has moved or tried to move m0", "  waiting  "]);
    assert_eq!(moved, 0);
}

#[test]
fn two_payloads_of_a_key_are_not_both_called_done() {
    let mut queues = letters(&[FIRST, OTHER]);
    queues.record("p", "COMPLETED");
    run_on(queues, "redrive dead --to q")
        .0
        .expect(1, &["held  m0  conflict  m1"]);
}

#[test]
fn a_lagging_count_masks_no_lost_reply() {
    for (command, count, code) in [
        ("redrive dead --to q", 11, 3),
        ("replay-check dead", 11, 3),
        ("replay-check dead", 1, 2),
    ] {
        let mut queues = letters(&vec![FIRST; count]);
        queues.faults.extend([
            ("GetQueueAttributes", (200, "{}".to_owned())),
            ("ReceiveMessage", LOST),
        ]);
        run_on(queues, command)
            .0
            .expect(code, &["a reply was lost"]);
    }
}

#[test]
fn an_original_with_steps_stays_next_to_its_correction() {
    let note = after_a_move(FIRST).records.into_values().next().unwrap();
    let fingerprint = note["fingerprint"]["S"].as_str().unwrap();
    let mut queues = letters(&[FIRST, OTHER]);
    let record = json!({
        "status": {"S": "INPROGRESS"},
        "in_progress_expiration": {"N": "1"},
        "expiration": {"N": u32::MAX.to_string()},
        "validation": {"S": fingerprint},
        "steps": {"M": {"charge": {"S": "1"}}},
    });
    queues.records.insert("payments#p".to_owned(), record);
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(1, &["held  m0  conflict  m1 has the same key"]);
    assert_eq!(moved, 0);
}

#[test]
fn an_envelope_that_changes_the_key_is_not_assumed() {
    let event = |id, detail| {
        format!(r#"{{"id":"{id}","detail-type":"paid","source":"shop","detail":{detail}}}"#)
    };
    let bodies = [event("e-1", FIRST), event("e-2", OTHER)];
    for (option, code, part, count) in [
        ("", 3, "pass the function's --envelope", 0),
        (" --envelope detect", 1, "the same key", 0),
        (" --envelope none", 0, "moved 2", 2),
    ] {
        let (told, moved) = run(
            &format!("redrive dead --to q{option}"),
            &[&bodies[0], &bodies[1]],
        );
        told.expect(code, &[part]);
        assert_eq!(moved, count);
    }
}

#[test]
fn a_correction_that_does_not_fit_the_options_holds_its_original_back() {
    let command = "redrive dead --to q --fingerprint-at /amount";
    let wrapped =
        json!({"Type": "Notification", "TopicArn": "t", "MessageId": "n", "Message": OTHER});
    for correction in [r#"{"id":"p"}"#, &wrapped.to_string()] {
        let (told, moved) = run(command, &[FIRST, correction]);
        told.expect(1, &["held  m0  conflict  m1"]);
        assert_eq!(moved, 0);
    }
}

#[test]
fn a_rival_without_a_source_may_belong_to_another_function() {
    for (command, code) in [
        ("redrive dead --from q", 1),
        ("replay-check dead --from q", 3),
    ] {
        let mut queues = letters(&[FIRST, OTHER]);
        queues.sources = vec!["q", "shipping"];
        queues.dead[0]["Attributes"]["DeadLetterQueueSourceArn"] =
            "arn:aws:sqs:us-east-1:1:q".into();
        run_on(queues, command).0.expect(code, &["delete neither"]);
    }
}

#[test]
fn a_moved_duplicate_holds_a_correction_back_after_its_record_is_forgotten() {
    let mut queues = letters(&[FIRST]);
    queues.record("p", "COMPLETED");
    let (endpoint, queues) = queues.serve();
    let redrive = [
        &["redrive", "dead", "--to", "q", "--all"],
        &FUNCTION[..5],
        &["body:/id"],
    ]
    .concat();
    endpoint.run(&redrive).expect(0, &["moved 1"]);
    queues.lock().unwrap().records.remove("payments#p");
    queues
        .lock()
        .unwrap()
        .dead
        .extend(letters(&["", OTHER]).dead.pop_back());
    endpoint
        .run(&redrive)
        .expect(1, &["moved 0", "earlier-redrive", "move m0"]);
}

#[test]
fn a_record_that_is_deleted_during_the_redrive_still_counts_for_each_copy() {
    for end in ["1", "99999999999"] {
        let mut queues = letters(&[FIRST; 11]);
        queues.record("p", "COMPLETED");
        queues.records.get_mut("payments#p").unwrap()["expiration"] = json!({"N": end});
        let endpoint = Endpoint::reading(move |operation, _, request| {
            if operation == "ReceiveMessage" && !queues.in_flight.is_empty() {
                queues.records.remove("payments#p");
            }
            queues.answer(operation, request)
        });
        run_at(&endpoint, "redrive dead --to q")
            .expect(1, &["moved 0", "held  m0  expired  its record has expired"]);
    }
}

#[test]
fn a_fingerprint_of_no_payload_confirms_none() {
    for command in ["replay-check dead", "redrive dead --to q --all"] {
        let mut queues = letters(&[FIRST]);
        queues.record("p", "COMPLETED");
        queues.records.get_mut("payments#p").unwrap()["validation"] = json!({"S": "steps:none"});
        let (told, moved) = run_on(queues, command);
        told.expect(3, &["compare by hand"]);
        assert_eq!(moved, 0);
    }
}

#[test]
fn a_note_that_fails_does_not_hide_those_of_its_batch() {
    let mut queues = letters(&[FIRST, r#"{"id":"q"}"#]);
    let endpoint = Endpoint::reading(move |operation, _, request| {
        match request["Item"]["message_id"]["S"] == "m1" {
            true => error("ValidationException", "no"),
            false => queues.answer(operation, request),
        }
    });
    run_at(&endpoint, "redrive dead --to q").expect(2, &["stays noted"]);
}

#[test]
fn a_completed_correction_is_no_rival_of_the_moved_original() {
    let redrive = [
        &["redrive", "dead", "--to", "q", "--all"],
        &FUNCTION[..5],
        &["body:/id"],
    ]
    .concat();
    let [(endpoint, queues), (of_correction, _)] =
        [FIRST, OTHER].map(|body| letters(&[body]).serve());
    for endpoint in [&endpoint, &of_correction] {
        endpoint.run(&redrive).expect(0, &["moved 1"]);
    }
    let record = json!({"status": {"S": "COMPLETED"}, "validation": of_correction.request("PutItem")["Item"]["fingerprint"]});
    queues
        .lock()
        .unwrap()
        .records
        .insert("payments#p".into(), record);
    queues
        .lock()
        .unwrap()
        .dead
        .extend(letters(&["", OTHER]).dead.pop_back());
    endpoint.run(&redrive).expect(0, &["moved 1"]);
}

fn given_up() -> serde_json::Value {
    json!({
        "status": {"S": "INPROGRESS"}, "in_progress_expiration": {"N": "1"}, "claim_origin": {"S": "t"},
        "expiration": {"N": "99999999999"}, "steps": {"M": {"reserve": {"S": "1"}}},
    })
}

#[test]
fn a_deleted_run_is_remembered_next_to_living_steps() {
    let mut queues = letters(&[FIRST]);
    queues.record("%run#p", "COMPLETED");
    queues.records.insert("payments#p".into(), given_up());
    let endpoint = Endpoint::reading(move |operation, _, request| {
        if request["Entries"][0]["VisibilityTimeout"] == 0 {
            queues.records.remove("payments#%run#p");
        }
        queues.answer(operation, request)
    });
    run_at(&endpoint, "redrive dead --to q").expect(1, &["moved 0", "has expired"]);
}

#[test]
fn an_original_stays_next_to_a_correction_whose_envelope_is_suspect() {
    let event = format!(r#"{{"id":"e-1","detail-type":"paid","source":"shop","detail":{OTHER}}}"#);
    run("redrive dead --to q", &[FIRST, &event])
        .0
        .expect(1, &["moved 0", "held  m0  conflict  m1"]);
    run("replay-check dead", &[FIRST, &event])
        .0
        .expect(3, &["1 conflict"]);
}

#[test]
fn a_correction_from_the_target_holds_its_original_back() {
    for (source, expected) in [("new", 0), ("another", 1)] {
        let mut queues = letters(&[FIRST, OTHER]);
        for (letter, name) in queues.dead.iter_mut().zip(["old", source]) {
            letter["Attributes"]["DeadLetterQueueSourceArn"] =
                format!("arn:aws:sqs:us-east-1:1:{name}").into();
        }
        let (told, moved) = run_on(queues, "redrive dead --from old --to new");
        assert_eq!(moved, expected, "{told:?}");
    }
}

#[test]
fn the_run_of_a_moved_original_holds_its_replacement_back() {
    let mut queues = letters(&[FIRST]);
    queues.record("%run#p", "COMPLETED");
    let (endpoint, queues) = queues.serve();
    run_at(&endpoint, "redrive dead --to q")
        .expect(0, &["moved 1", "1 may reuse the results of a `run`"]);
    queues
        .lock()
        .unwrap()
        .dead
        .extend(letters(&["", OTHER]).dead.pop_back());
    let replace = || run_at(&endpoint, "redrive dead --to q --instead-of m0");
    replace().expect(1, &["moved 0", "held  m1  earlier-redrive"]);
    run_at(
        &endpoint,
        "redrive dead --to q --instead-of m0 --accept m1 --dry-run",
    )
    .expect(0, &["would move 1"]);
    queues.lock().unwrap().records.remove("payments#%run#p");
    replace().expect(0, &["moved 1"]);
}

#[test]
fn under_other_settings_only_an_accepted_message_without_a_rival_continues() {
    let (endpoint, _) = letters(&[FIRST]).serve();
    run_at(&endpoint, "redrive dead --to q");
    let note = endpoint.request("PutItem");
    let origin = format!(
        "t@steps:{}",
        note["Item"]["fingerprint"]["S"].as_str().unwrap()
    );
    for (bodies, has_steps, accepted, expected) in [
        (&[FIRST][..], true, "m0", 1),
        (&[FIRST], true, "all", 0),
        (&[OTHER], false, "m0", 0),
        (&[FIRST, OTHER], true, "m0", 0),
    ] {
        let (mut queues, mut record) = (letters(bodies), given_up());
        record["validation"] = json!({"S": "1:at:/amount:00"});
        record["claim_origin"] = json!({"S": origin});
        if !has_steps {
            record["steps"] = json!({"M": {}});
        }
        queues.records.insert("payments#p".into(), record);
        let (told, moved) = run_on(queues, &format!("redrive dead --to q --accept {accepted}"));
        assert_eq!(moved, expected, "{told:?}");
    }
}

#[test]
fn the_next_consumer_of_a_moved_message_does_not_stop_the_redrive() {
    for is_begun in [false, true] {
        let mut bodies = Vec::from_iter((0..10).map(|at| format!(r#"{{"id":"p{at}"}}"#)));
        bodies.extend([
            r#"{"id":"p0"}"#.to_owned(),
            r#"{"id":"healthy"}"#.to_owned(),
        ]);
        let mut queues = letters(&Vec::from_iter(bodies.iter().map(String::as_str)));
        queues.record("old", "COMPLETED");
        let given_up = json!({"status": {"S": "INPROGRESS"}, "claim_origin": {"S": "t"}, "in_progress_expiration": {"N": "1"}, "expiration": {"N": "4000000000"}});
        queues
            .records
            .extend(is_begun.then(|| ("payments#p0".to_owned(), given_up)));
        let done = queues.records["payments#old"].clone();
        queues.records.insert("shipping#old".into(), done);
        let endpoint = Endpoint::reading(move |operation, _, request| {
            if operation == "DeleteMessageBatch" {
                // The function completes p0, and the next consumer of the chain is at work on it.
                queues.record("p0", "COMPLETED");
                let record = json!({"status": {"S": "INPROGRESS"}, "claim_token": {"S": "t"}, "in_progress_expiration": {"N": "4000000000000"}});
                queues.records.insert("shipping#p0".into(), record);
            }
            let answer = queues.answer(operation, request);
            queues.dead.make_contiguous().sort_by_key(|one| {
                one["MessageId"].as_str().unwrap()[1..]
                    .parse::<u32>()
                    .unwrap()
            });
            answer
        });
        run_at(&endpoint, "redrive dead --to q").expect(0, &["moved 11"]);
    }
}

#[test]
fn a_rival_that_the_first_reading_saw_counts_after_its_release_or_timeout() {
    let (endpoint, _) = letters(&[r#"{"id":"p","amount":40}"#]).serve();
    run_at(&endpoint, "redrive dead --to q");
    let other = endpoint.request("PutItem")["Item"]["fingerprint"].clone();
    for (fingerprint, times_out) in [
        (Some(other), false),
        (Some(json!({"S": "1:at:/amount:ab"})), false),
        (None, false),
        (None, true),
    ] {
        let mut queues = letters(&[FIRST]);
        queues.record("p", "INPROGRESS");
        if let Some(fingerprint) = fingerprint {
            queues.records.get_mut("payments#p").unwrap()["validation"] = fingerprint;
        }
        let endpoint = Endpoint::reading(move |operation, _, request| {
            if request["Entries"][0]["VisibilityTimeout"] == 0 {
                match times_out {
                    true => {
                        queues.records.get_mut("payments#p").unwrap()["in_progress_expiration"] =
                            json!({"N": "1"})
                    }
                    false => queues.records.clear(),
                }
            }
            queues.answer(operation, request)
        });
        let told = run_at(&endpoint, "redrive dead --to q");
        assert!(told.output.contains("moved 0"), "{told:?}");
        assert_eq!(endpoint.count("SendMessageBatch"), 0);
    }
}

#[test]
fn a_message_whose_record_is_unreadable_stays_also_with_all() {
    let mut queues = letters(&[FIRST]);
    queues.record("p", "COMPLETED");
    queues.records.get_mut("payments#p").unwrap()["expiration"] = json!({"N": "1.25"});
    assert_eq!(
        run_on(queues, "redrive dead --to q --all --trust-options").1,
        0
    );
}

#[test]
fn a_message_stays_for_a_run_that_is_held_or_unreadable() {
    for (status, end, why) in [
        ("INPROGRESS", "4000000000", "is in progress"),
        ("COMPLETED", "1.25", "can't be read"),
    ] {
        let mut queues = letters(&[FIRST]);
        queues.record("%run#p", status);
        queues.records.get_mut("payments#%run#p").unwrap()["expiration"] = json!({"N": end});
        let (told, moved) = run_on(queues, "redrive dead --to q --all --trust-options");
        assert!(moved == 0 && told.output.contains(why), "{told:?}");
    }
}

#[test]
fn a_suspicion_of_the_first_reading_counts_after_its_record_is_gone() {
    for id in ["%run#p", "p"] {
        let mut queues = letters(&[FIRST]);
        queues.record(id, "INPROGRESS");
        let record = queues.records.values_mut().next().unwrap();
        record["validation"] = json!({"S": "1:at:/amount:ab"});
        if id == "p" {
            record["in_progress_expiration"] = json!({"N": "1"});
        }
        let endpoint = Endpoint::reading(move |operation, _, request| {
            if request["Entries"][0]["VisibilityTimeout"] == 0 {
                queues.records.clear();
            }
            queues.answer(operation, request)
        });
        run_at(&endpoint, "redrive dead --to q --trust-options").expect(3, &["1 held"]);
        assert_eq!(endpoint.count("SendMessageBatch"), 0);
    }
}
