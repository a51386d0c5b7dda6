//! Records that say less, or more, than it seems.

use serde_json::{Value, json};

use crate::identity::letter;
use crate::queues::Queues;
use crate::records::{end, given_up, parked, run_on, table};
use crate::support::{Endpoint, FUNCTION, error, run};

const BODY: &str = r#"["EUR","a"]"#;
/// The hash in a fingerprint of that JSON.
const HASH: &str = "e301c0d0bc45ba12e9ba23a1e5bd4af4e94d400b0826b2a96c3bc8e31a72c4c8";
const CHECK: &str = "replay-check dead";

/// Returns a message with this body and record, and a new one behind it in its group.
fn letters(body: &str, record: &Value) -> Queues {
    let mut queues = Queues::with("a1 a2");
    queues.dead[0]["Body"] = body.into();
    queues
        .records
        .insert("payments#a1".to_owned(), record.clone());
    queues
}

fn completed(scheme: &str) -> Value {
    json!({"status": {"S": "COMPLETED"}, "validation": {"S": format!("{scheme}{HASH}")}})
}

#[test]
fn a_payload_that_was_not_compared_is_not_called_done() {
    for (scheme, options) in [
        ("1:at:/0:at:/1:", "--fingerprint-at /0 --fingerprint-at /1"),
        ("1:detect:body:", "--envelope detect"),
    ] {
        let (record, other) = (completed(scheme), r#"["USD","a"]"#);
        letters(other, &record).expect(CHECK, 3, &["1 unchecked", options], "");
        letters(other, &record).expect("redrive dead --to q", 3, &[options], "a2");
        letters(other, &record).expect("redrive dead --to q.fifo", 1, &["held  a2  waiting"], "");
        letters(other, &record).expect(
            &format!("{CHECK} {options}"),
            0,
            &["a different payload"],
            "",
        );
        letters(BODY, &record).expect(&format!("{CHECK} {options}"), 0, &["1 done"], "");
    }
    letters(BODY, &completed("")).expect(CHECK, 3, &["by hand"], "");
}

#[test]
fn steps_under_a_forgotten_envelope_are_no_mismatch() {
    let mut record = given_up();
    record["validation"] = json!({"S": format!("steps:1:body:{HASH}")});
    let topic = "arn:aws:sns:us-east-1:1:t";
    let body =
        json!({"Type": "Notification", "MessageId": "n", "TopicArn": topic, "Message": BODY})
            .to_string();
    letters(&body, &record).expect(CHECK, 3, &["1 unchecked", "--envelope sns"], "");
    letters(&body, &record).expect(&format!("{CHECK} --envelope sns"), 0, &["it continues"], "");
    letters(&body, &completed("steps:1:body:")).expect(CHECK, 3, &["--envelope sns"], "");
}

/// The command can't know the step's window. The function blocks the step if that is over.
#[test]
fn a_step_without_a_result_is_held_only_if_its_record_is_about_to_expire() {
    let mut record = given_up();
    let begun = "%label#ended#begun#97488fbab3282166738a47c2f6190372";
    record["steps"] = json!({"M": {begun: {"S": r#"{"charge":"open"}"#}}});
    let unknown = ["charge (began at an unknown time)"];
    letters(BODY, &record).expect("redrive dead --to q", 0, &unknown, &format!("{BODY} a2"));

    record["expiration"] = end(1);
    let end: u64 = record["expiration"]["N"].as_str().unwrap().parse().unwrap();
    record["expiration"]["N"] = (end + 30 * 60).to_string().into();
    letters(BODY, &record).expect("redrive dead --to q", 1, &["held  a1  expired"], "a2");
    letters(BODY, &record).expect(CHECK, 0, &["its steps expire within an hour"], "");
}

#[test]
fn work_whose_record_has_expired_is_repeated_only_on_demand() {
    for (body, mut record, word) in [
        (BODY, completed("1:body:"), "1 done, record expired"),
        ("other", completed("1:body:"), "1 expired"),
        (BODY, given_up(), "1 expired"),
    ] {
        record["expiration"] = json!({"N": "1"});
        letters(body, &record).expect(CHECK, 0, &[word], "");
        for command in ["redrive dead --to q", "redrive dead --to q --all"] {
            letters(body, &record).expect(command, 1, &["held  a1  expired"], "a2");
        }
        letters(body, &record).expect(
            "redrive dead --to q --repeat-expired",
            0,
            &["a1 can repeat"],
            &format!("{body} a2"),
        );
    }
    let endpoint = table(json!({"expiration": {"N": "1"}}));
    run_on(&endpoint, &["show", "payments#p-1"]).expect(0, &["done, record expired", "run again"]);
}

#[test]
fn the_check_says_hold_for_a_message_that_would_run_but_that_a_redrive_holds() {
    let mut expiring = given_up();
    expiring["expiration"] = end(1);
    let in_ten_minutes = expiring["expiration"]["N"]
        .as_str()
        .unwrap()
        .parse::<u64>()
        .unwrap()
        + 600;
    expiring["expiration"]["N"] = in_ten_minutes.to_string().into();
    let full = letter(10, &[])["MessageAttributes"].clone();
    for (record, attributes, code) in [
        (expiring, json!({}), "expired"),
        (given_up(), full, "no-room"),
    ] {
        let queues = || {
            let mut queues = letters(BODY, &record);
            queues.dead[0]["MessageAttributes"] = attributes.clone();
            queues
        };
        let held = format!("held  a1  {code}");
        queues().expect("redrive dead --to q", 1, &[&held], "a2");
        let explain = format!("(explain {code})");
        let parts = ["hold  a1", &explain, "move  a2", "2 run", "would move 1 of"];
        queues().expect(CHECK, 0, &parts, "");

        let (told, _) = queues().run(&format!("{CHECK} --json"));
        let lines: Value = serde_json::from_str(&told.output).unwrap();
        let fields =
            |at: usize| json!(["forecast", "action", "reason_code"].map(|name| &lines[at][name]));
        assert_eq!(fields(0), json!(["run", "hold", code]));
        assert_eq!(fields(1), json!(["run", "move", null]));
    }
}

#[test]
fn the_check_holds_the_rest_of_a_fifo_group_as_a_redrive_does() {
    for (command, code, parts) in [
        ("replay-check dead.fifo", 0, ["hold  a2", "move  b1"]),
        ("redrive dead.fifo --to q.fifo", 1, ["held  a2", "moved 1"]),
    ] {
        let mut queues = Queues::with("a1 a2 b1");
        queues.records.insert("payments#a1".to_owned(), parked());
        let endpoint = Endpoint::reading(move |operation, _, request| match operation {
            "GetQueueAttributes" => {
                let attributes = json!({
                    "QueueArn": "arn:aws:sqs:us-east-1:1:dead.fifo",
                    "ApproximateNumberOfMessages": queues.dead.len().to_string(),
                });
                (200, json!({ "Attributes": attributes }).to_string())
            }
            _ => queues.answer(operation, request),
        });
        let told = endpoint.run(&Vec::from_iter(command.split(' ').chain(FUNCTION)));
        told.expect(code, &parts);
        told.expect(code, &["(explain parked)", "(explain waiting)"]);
    }
}

#[test]
fn a_key_that_messages_lack_points_at_the_options() {
    for (command, code) in [(CHECK, 0), ("redrive dead --to q", 1)] {
        Queues::with("a").expect(
            &format!("{command} --key body:/id"),
            code,
            &["check --key"],
            "",
        );
    }
}

#[test]
fn a_name_of_the_wrong_form_is_not_said_to_run() {
    let (endpoint, _) = Queues::default().serve();
    for (name, advice) in [
        (&["pay#sha256:1d"][..], "hash"),
        (&["sha256:1d", "--consumer", "pay"], "hash"),
        (&["p-1"], "pass --consumer"),
        (&["pay#p-1", "--consumer", "pay"], "without --consumer"),
    ] {
        for (verb, code) in [
            (&["show"][..], 3),
            (&["show", "--json"], 3),
            (&["forget"], 1),
        ] {
            let told = run_on(&endpoint, &[verb, name].concat());
            told.expect(code, &[advice]);
            assert!(!told.output.contains("would run"), "{told:?}");
        }
    }
    for name in [
        &["show", "pay#p-1"][..],
        &["show", "pay#image#sha256:1d"],
        &["show", "image#sha256:1d", "--consumer", "pay"],
    ] {
        run_on(&endpoint, name).expect(1, &["would run"]);
    }
}

#[test]
fn the_record_of_a_call_under_the_same_key_is_named() {
    let mut queues = Queues::default();
    queues.record("p-1 %run#p-1 %run#job", "COMPLETED");
    let (endpoint, _) = queues.serve();
    for verb in [&["show"][..], &["forget", "--dry-run"]] {
        for (key, code) in [("p-1", 0), ("job", 1)] {
            let told = run_on(
                &endpoint,
                &[verb, &[key, "--consumer", "payments"]].concat(),
            );
            let by_id = run_on(&endpoint, &[verb, &[&format!("payments#{key}")]].concat());
            for told in [told, by_id] {
                told.expect(code, &[&format!("payments#%run#{key}: completed")]);
            }
        }
    }
}

#[test]
fn a_mismatch_says_what_was_done_under_its_key() {
    letters("other", &completed("1:body:")).expect(CHECK, 0, &["its record is completed"], "");
    let mut record = given_up();
    record["validation"] = json!({"S": format!("steps:1:body:{HASH}")});
    letters("other", &record).expect(CHECK, 0, &["given up, after the steps charge"], "");
}

#[test]
fn a_message_stays_while_another_payload_may_be_retried_under_its_key() {
    for scheme in ["steps:1:body:", "1:body:"] {
        let mut record = given_up();
        record["steps"] = json!({"M": {}});
        record["validation"] = json!({"S": format!("{scheme}{HASH}")});
        letters("other", &record).expect(CHECK, 0, &["1 conflict", "explain key-in-use"], "");
        for command in ["redrive dead --to q", "redrive dead --to q --all"] {
            letters("other", &record).expect(command, 1, &["held  a1  key-in-use"], "a2");
        }
        letters(BODY, &record).expect("redrive dead --to q", 0, &[], &format!("{BODY} a2"));
        record["expiration"] = json!({"N": "1"});
        letters("other", &record).expect("redrive dead --to q", 0, &[], "other a2");
    }
}

#[test]
fn a_correction_is_not_done_when_its_original_completes() {
    let record = completed("steps:1:body:");
    letters(BODY, &record).expect(CHECK, 0, &["1 done, "], "");
    letters("other", &record).expect(CHECK, 0, &["1 done with another payload"], "");
    letters("other", &record).expect(
        "redrive dead --to q",
        1,
        &["0 done, 1 held", "held  a1  body-differs"],
        "a2",
    );
}

#[test]
fn a_read_of_a_record_that_fails_is_repeated() {
    let queues = || {
        let mut queues = Queues::with("a");
        queues.record("a", "COMPLETED");
        queues.faults.insert("GetItem", (500, "{}".to_owned()));
        queues
    };
    queues().expect(CHECK, 0, &["1 done"], "");
    for command in [
        &["show", "payments#a"][..],
        &["show", "a", "--consumer", "payments"],
    ] {
        run_on(&queues().serve().0, command).expect(0, &["completed"]);
    }
}

#[test]
fn a_record_without_a_fingerprint_is_done_by_its_key_only() {
    let record = json!({"status": {"S": "COMPLETED"}});
    let why = "key only: the record has no fingerprint";
    letters(BODY, &record).expect(CHECK, 0, &["1 done", why], "");
    letters(BODY, &record).expect(
        &format!("{CHECK} --fingerprint-at /0"),
        3,
        &["1 unchecked", why],
        "",
    );
    let (told, _) = letters(BODY, &completed("1:body:")).run(CHECK);
    assert!(!told.output.contains(why), "{told:?}");
}

#[test]
fn a_missing_record_says_how_keys_are_written() {
    let (endpoint, _) = Queues::default().serve();
    for verb in ["show", "forget"] {
        run_on(&endpoint, &[verb, "T#1#p1", "--consumer", "pay"]).expect(1, &["explain no-record"]);
    }
    run(&["explain", "no-record"]).expect(0, &["T%231#p1", "first id", "not `7.0`"]);
    run_on(&endpoint, &["show", "--help"]).expect(0, &["T%231#p1"]);
}

#[test]
fn a_correction_stays_when_all_are_moved() {
    let record = completed("steps:1:body:");
    letters("other", &record).expect(
        "redrive dead --to q --all",
        1,
        &["0 done, 1 held", "held  a1  body-differs"],
        "a2",
    );
}

#[test]
fn a_redrive_names_what_is_done_by_its_key_only() {
    let record = json!({"status": {"S": "COMPLETED"}});
    for (command, moved) in [
        ("redrive dead --to q", "a2"),
        ("redrive dead --to q --all", "a1 a2"),
    ] {
        letters("a1", &record).expect(
            command,
            0,
            &["a1 is done by key only", "explain key-only"],
            moved,
        );
    }
}

#[test]
fn a_redrive_that_finds_no_record_warns_of_expired_ones() {
    let warning = ["the guard for expired records did not apply"];
    Queues::with("a").expect("redrive dead --to q --dry-run", 0, &warning, "");
    Queues::with("a").expect("redrive dead --to q", 0, &warning, "a");
}

#[test]
fn undone_work_that_the_function_may_delete_stays_and_holds_its_group() {
    let mut charged = given_up();
    charged["validation"] = json!({"S": format!("steps:1:body:{HASH}")});
    for record in [parked(), charged] {
        letters("other", &record).expect(
            "redrive dead --to q.fifo --all",
            1,
            &["held  a2  waiting"],
            "",
        );
    }
}

#[test]
fn a_done_message_stays_if_its_record_is_about_to_expire() {
    let in_an_hour: u64 = end(2)["N"].as_str().unwrap().parse().unwrap();
    for (end, moved) in [(in_an_hour - 600, "a2"), (in_an_hour + 3600, "a1 a2")] {
        let record = json!({"status": {"S": "COMPLETED"}, "expiration": {"N": end.to_string()}});
        letters("a1", &record).expect("redrive dead --to q --all", 0, &[], moved);
    }
}

#[test]
fn a_payload_that_may_not_be_that_of_its_record_stays_when_all_are_moved() {
    let all = "redrive dead --to q --all";
    for (record, options, code) in [
        (completed("1:body:"), "--fingerprint-at /0", 3),
        (completed("1:at:/0:"), "", 3),
        (
            json!({"status": {"S": "COMPLETED"}}),
            "--fingerprint-at /0",
            3,
        ),
        (completed("steps:1:body:"), "--fingerprint-at /0", 1),
        (completed("1:body:"), "", 1),
    ] {
        let mut queues = letters(r#"["USD","a"]"#, &record);
        queues.dead.pop_back();
        queues.expect(&format!("{all} {options}"), code, &["1 held"], "");
    }
    for (fingerprint, code, part) in [
        (json!({"NULL": true}), 1, "1 held"),
        (json!({"S": format!("1:body:{HASH}")}), 0, "moved 1"),
    ] {
        let mut queues = Queues::with(BODY);
        let record = json!({"status": {"S": "INPROGRESS"}, "validation": fingerprint});
        queues.records.insert("payments#a".to_owned(), record);
        let command = format!("{all} --consumer payments --key body:/1");
        run_on(&queues.serve().0, &command.split(' ').collect::<Vec<_>>()).expect(code, &[part]);
    }
}

#[test]
fn a_message_stays_if_the_results_of_its_steps_are_about_to_expire() {
    let now: u64 = end(1)["N"].as_str().unwrap().parse().unwrap();
    let mut record = given_up();
    record["expiration"] = json!({"N": (now + 600).to_string()});
    letters("a1", &record).expect("redrive dead --to q", 1, &["held  a1  expired"], "a2");
    letters("a1", &record).expect(
        "redrive dead --to q --repeat-expired",
        0,
        &["a1 can repeat"],
        "a1 a2",
    );
    letters("a1", &record).expect(CHECK, 0, &["within an hour"], "");
}

#[test]
fn a_step_without_a_result_is_not_said_to_continue() {
    let mut record = given_up();
    record["steps"]["M"]["charge"] = json!({"S": "!too large"});
    letters("a1", &record).expect(CHECK, 0, &["fails again"], "");
}

#[test]
fn a_done_message_that_stays_is_safe_only_while_it_has_its_record() {
    for (end, code, part) in [
        (end(3), 0, "can repeat their work"),
        (json!({"N": "1"}), 1, "can repeat its work"),
    ] {
        let record = json!({"status": {"S": "COMPLETED"}, "expiration": end});
        letters("a1", &record).expect("redrive dead --to q", code, &[part], "a2");
    }
}

#[test]
fn repeating_expired_work_lifts_no_other_guard() {
    for (mut record, attributes, option, code, part, moved) in [
        (
            completed("1:at:/0:"),
            0,
            "",
            3,
            "held  a1  fingerprint",
            "a2",
        ),
        (given_up(), 10, "", 1, "held  a1  no-room", "a2"),
        (given_up(), 10, "--repeat-steps", 0, "moved 2", "a1 a2"),
    ] {
        record["expiration"] = json!({"N": "1"});
        let mut queues = letters("a1", &record);
        queues.dead[0]["MessageAttributes"] = letter(attributes, &[])["MessageAttributes"].take();
        let command = format!("redrive dead --to q --repeat-expired {option}");
        queues.expect(&command, code, &[part], moved);
    }
}

#[test]
fn a_message_whose_run_has_expired_is_moved_only_on_demand() {
    let with = |expiration: Value| {
        let mut queues = letters(BODY, &given_up());
        let run = json!({"status": {"S": "COMPLETED"}, "expiration": expiration});
        queues.records.insert("payments#%run#a1".to_owned(), run);
        queues
    };
    let both = format!("{BODY} a2");
    with(end(1)).expect(CHECK, 0, &["1 expired"], "");
    with(end(1)).expect("redrive dead --to q", 1, &["held  a1  expired"], "a2");
    with(end(1)).expect("redrive dead --to q --repeat-expired", 0, &[], &both);
    with(end(24)).expect("redrive dead --to q", 0, &[], &both);
}

#[test]
fn a_message_without_room_for_its_identity_stays_with_the_record_of_its_run() {
    let with_run = || {
        let mut queues = Queues::default();
        queues.dead.push_back(letter(10, &[]));
        queues.record("%run#dead-1", "COMPLETED");
        queues
    };
    with_run().expect("redrive dead --to q", 1, &["held  dead-1  no-room"], "");
    let early = "sending dead-1, which can repeat its work";
    with_run().expect("redrive dead --to q --repeat-steps", 0, &[early], "{}");
}

#[test]
fn a_throttled_read_is_repeated_by_itself() {
    let mut queues = Queues::with("a b c d e f g h i j");
    queues.throttles_each = Some(5);
    queues.expect(CHECK, 0, &["10 run"], "");
}

#[test]
fn a_read_waits_longer_for_a_table_that_throttles() {
    for code in [
        "ProvisionedThroughputExceededException",
        "RequestLimitExceeded",
    ] {
        expect_a_seventh_read_after(code);
    }
}

fn expect_a_seventh_read_after(code: &'static str) {
    let (mut queues, mut rejections) = (Queues::with("a"), 0..6);
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "GetItem" if rejections.next().is_some() => error(code, "slow down"),
        _ => queues.answer(operation, request),
    });
    endpoint
        .run(&[&["replay-check", "dead"][..], &FUNCTION].concat())
        .expect(0, &["1 run"]);
}

#[test]
fn a_read_of_a_missing_table_is_not_repeated() {
    let mut queues = Queues::with("a");
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "GetItem" => error("ResourceNotFoundException", "no table"),
        _ => queues.answer(operation, request),
    });
    let told = endpoint.run(&[&["replay-check", "dead"][..], &FUNCTION].concat());
    assert_eq!((told.code, endpoint.count("GetItem")), (2, 1), "{told:?}");
}
