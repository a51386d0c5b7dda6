//! Options that are not the function's.

use std::collections::BTreeMap;

use serde_json::json;

use crate::conflicts::{FIRST, letters, run_at, run_on};
use crate::queues::Queues;
use crate::support::{FUNCTION, error};

fn next_to(record_id: &str) -> Queues {
    let mut queues = letters(&[r#"{"id":"p","payment":"pay-1","amount":40}"#]);
    let expired =
        json!({"status": {"S": "COMPLETED"}, "claim_token": {"S": "t"}, "expiration": {"N": "1"}});
    queues.records.insert(record_id.to_owned(), expired);
    queues
}

#[test]
fn nothing_is_moved_if_the_table_speaks_against_the_options() {
    for (id, advice) in [
        ("billing#p", "billing"),
        ("order-1", "check --table"),
        ("payments#pay-1", "body:/payment"),
        ("payments#m0", "message-id"),
        ("payments#tenant#p", "check --key"),
        (
            "payments#059f36b4-87a3-44ab-83d2-661975830a7d",
            "check --key",
        ),
    ] {
        let (told, moved) = run_on(next_to(id), "redrive dead --to q");
        told.expect(2, &[advice]);
        assert_eq!(moved, 0);
    }
    run_on(next_to("billing#p"), "replay-check dead")
        .0
        .expect(3, &["1 unchecked", "billing"]);
    assert_eq!(
        run_on(next_to("billing#p"), "redrive dead --to q --trust-options").1,
        1
    );
}

#[test]
fn a_mistyped_key_does_not_move_all_unguarded() {
    let (told, moved) = run_on(
        next_to("payments#x"),
        "redrive dead --to q --all --key body:/typo",
    );
    assert_eq!((told.code, moved), (2, 0), "{told:?}");
}

#[test]
fn failed_messages_without_records_are_moved() {
    for id in ["payments#other", "payments#40", "payments#%run#a#b"] {
        assert_eq!(run_on(next_to(id), "redrive dead --to q").1, 1);
    }
}

#[test]
fn without_a_scan_only_trusted_options_move_and_note_a_message() {
    for (options, code, said, notes) in [
        (&["--dry-run"][..], 2, "dynamodb:Scan", 0),
        (&["--all"], 2, "dynamodb:Scan", 0),
        (
            &["--dry-run", "--trust-options"],
            0,
            r#""dry_run": true"#,
            0,
        ),
        (&["--trust-options"], 0, r#""moved": 1"#, 1),
    ] {
        let mut queues = letters(&[FIRST]);
        queues
            .faults
            .insert("Scan", error("AccessDeniedException", "no"));
        let (endpoint, _) = queues.serve();
        endpoint
            .run(
                &[
                    &["redrive", "dead", "--to", "q", "--json"],
                    options,
                    &FUNCTION[..5],
                    &["body:/id"],
                ]
                .concat(),
            )
            .expect(code, &[said]);
        assert_eq!(endpoint.count("PutItem"), notes);
    }
}

#[test]
fn the_name_of_a_neighbor_in_the_table_does_not_hide_an_expired_record() {
    for (end, count) in [(1, 0), (u32::MAX, 1)] {
        let mut queues = next_to("payments#other");
        let record = json!({"status": {"S": "COMPLETED"}, "expiration": {"N": end.to_string()}});
        queues.records.insert("billing#p".to_owned(), record);
        assert_eq!(run_on(queues, "redrive dead --to q").1, count);
    }
}

#[test]
fn a_message_with_a_key_under_another_envelope_is_not_moved_unguarded() {
    let (new, topic) = (r#"{"id":"new"}"#, "arn:aws:sns:us-east-1:1:t");
    let wrap = |body| {
        json!({"Type": "Notification", "MessageId": "n", "TopicArn": topic, "Message": body})
            .to_string()
    };
    for (envelope, bodies) in [("none", [new, &wrap(FIRST)]), ("sns", [&wrap(new), FIRST])] {
        let (told, moved) = run_on(
            letters(&bodies),
            &format!("redrive dead --to q --all --envelope {envelope}"),
        );
        told.expect(1, &["1 held", "--envelope"]);
        assert_eq!(moved, 1);
    }
}

#[test]
fn a_large_message_does_not_hide_a_wrong_key() {
    let lines: serde_json::Value = (0..1_000)
        .map(|at| (at.to_string(), format!("v{at}")))
        .collect();
    let large = json!({"id": "q", "lines": lines}).to_string();
    let mut queues = letters(&[&large, r#"{"id":"p","payment":"pay-1"}"#]);
    queues.record("pay-1", "COMPLETED");
    run_on(queues, "redrive dead --to q")
        .0
        .expect(2, &["body:/payment"]);
}

#[test]
fn the_last_message_shows_a_wrong_message_id_key_before_the_first_is_moved() {
    let uuid = "059f36b4-87a3-44ab-83d2-661975830a7d";
    let last = json!({"id": uuid}).to_string();
    let mut queues = letters(&[&[FIRST; 10][..], &[&last]].concat());
    // Messages are given back in the order of their ids.
    queues.dead[10]["MessageId"] = json!("z");
    queues.record(&format!("other {uuid}"), "COMPLETED");
    queues.expect("redrive dead --to q", 2, &["body:/id"], "");
}

#[test]
fn a_move_without_a_key_is_unchecked_and_rejected_if_none_has_one() {
    for option in ["--json", "--dry-run"] {
        let command = format!("redrive dead --to q --all {option}");
        run_on(letters(&["{}", FIRST]), &command)
            .0
            .expect(3, &["--key"]);
        let (told, moved) = run_on(letters(&["{}"]), &command);
        told.expect(2, &["--key", "--trust-options"]);
        assert_eq!(moved, 0);
    }
}

#[test]
fn a_denied_sample_of_the_table_is_told() {
    for (command, code) in [("replay-check dead", 3), ("redrive dead --to q", 2)] {
        let mut queues = Queues::with("a");
        queues
            .faults
            .insert("Scan", error("AccessDeniedException", "no"));
        queues.expect(command, code, &["dynamodb:Scan"], "");
    }
}

#[test]
fn parts_of_a_key_in_another_order_stop_the_redrive() {
    let command = "redrive dead --to q --key body:/amount --key body:/payment";
    for id in ["payments#p#pay-1#40", "payments#40#p#pay-1"] {
        let (told, moved) = run_on(next_to(id), command);
        told.expect(2, &["another order"]);
        assert_eq!(moved, 0);
    }
    assert_eq!(run_on(next_to("payments#a#b#c"), command).1, 1);
}

#[test]
fn the_id_of_an_event_is_not_taken_for_that_of_its_detail() {
    let event = json!({"version": "0", "id": "e", "detail-type": "t", "source": "s", "detail": {"id": "p"}}).to_string();
    for (keys, to, code, count) in [
        ("x p", "q", 2, 0),
        ("x e", "q --envelope detect", 2, 0),
        ("x p", "q --trust-options", 3, 0),
        ("x p", "q --envelope none --trust-options", 0, 1),
        ("x", "q --envelope none", 0, 1),
    ] {
        let mut queues = letters(&[r#"{"id":"x"}"#, &event]);
        queues.record(keys, "COMPLETED");
        let (told, moved) = run_on(queues, &format!("redrive dead --to {to}"));
        assert_eq!((told.code, moved), (code, count), "{told:?}");
    }
}

#[test]
fn a_forgotten_part_of_the_key_is_not_taken_for_a_conflict() {
    for (command, code, part) in [
        ("replay-check dead", 3, "2 unchecked"),
        ("redrive dead --to q", 2, "moved 0"),
    ] {
        let mut queues = letters(&[r#"{"shop":"a","id":1}"#, r#"{"shop":"b","id":1}"#]);
        queues.record("c#7", "COMPLETED");
        run_on(queues, command)
            .0
            .expect(code, &[part, "no message has a key like"]);
    }
}

#[test]
fn an_empty_table_is_suspect() {
    for (command, code, part, moved) in [
        ("replay-check dead", 3, "records has no records", ""),
        ("redrive dead --to q", 2, "records has no records", ""),
        ("redrive dead --to q --trust-options", 0, "moved 1", "a"),
    ] {
        let mut queues = Queues::with("a");
        let empty = json!({"Items": []}).to_string();
        queues.faults.insert("Scan", (200, empty));
        queues.expect(command, code, &[part], moved);
    }
}

#[test]
fn the_id_of_a_business_item_is_not_shown_as_a_consumer() {
    let mut queues = letters(&[FIRST]);
    let order = json!({"status": {"S": "COMPLETED"}});
    queues
        .records
        .insert("ada@example.com#o-1".to_owned(), order);
    run_on(queues, "redrive dead --to q")
        .0
        .expect(2, &["(consumers: [])"]);
}

#[test]
fn a_check_names_the_steps_of_a_run_under_the_key() {
    let mut queues = Queues::with("a");
    queues.record("%run#a", "INPROGRESS");
    queues.records.get_mut("payments#%run#a").unwrap()["steps"] =
        json!({"M": {"charge": {"S": "1"}}});
    queues.expect(
        "replay-check dead",
        0,
        &["`run` has its key", "after the steps charge"],
        "",
    );
}

#[test]
fn a_table_with_another_key_is_named() {
    let rejection = "The provided key element does not match the schema";
    let mut queues = Queues::with("a");
    queues
        .faults
        .insert("GetItem", error("ValidationException", rejection));
    let told = queues
        .serve()
        .0
        .run(&["show", "payments#a", "--table", "orders"]);
    told.expect(2, &["check --table"]);
}

#[test]
fn a_completed_record_does_not_confirm_the_consumer() {
    for (theirs, command, code, part) in [
        ("INPROGRESS", "replay-check dead", 3, "2 unchecked"),
        ("INPROGRESS", "redrive dead --to q", 2, "check --consumer"),
        (
            "COMPLETED",
            "replay-check dead",
            0,
            r#"shared with ["receipts"]"#,
        ),
    ] {
        let mut queues = Queues::with("a b");
        queues.record("a", "COMPLETED");
        let record = json!({"status": {"S": theirs}, "claim_token": {"S": "t"}});
        queues.records.insert("receipts#a".to_owned(), record);
        queues.expect(command, code, &[part], "");
    }
}

#[test]
fn a_free_record_with_another_kind_of_fingerprint_is_not_overtaken() {
    let mut queues = letters(&[FIRST]);
    let record = json!({
        "status": {"S": "INPROGRESS"},
        "in_progress_expiration": {"N": "1"},
        "expiration": {"N": u32::MAX.to_string()},
        "validation": {"S": "1:at:/the amount:00"},
    });
    queues.records.insert("payments#p".to_owned(), record);
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(3, &["--fingerprint-at '/the amount'"]);
    assert_eq!(moved, 0);
}

#[test]
fn an_amount_that_is_paid_is_no_id() {
    let mut queues = letters(&[r#"{"id":9001,"amount_paid":40}"#]);
    queues.record("40", "COMPLETED");
    run_on(queues, "redrive dead --to q")
        .0
        .expect(0, &["moved 1"]);
}

#[test]
fn the_record_of_a_run_confirms_no_key() {
    let mut queues = next_to("payments#pay-1");
    queues.record("%run#p", "COMPLETED");
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["body:/payment"]);
    assert_eq!((moved, &*told.output), (0, "moved 0 messages\n"));
}

#[test]
fn the_completed_record_of_a_neighbor_confirms_no_key() {
    let mut queues = next_to("payments#pay-1");
    queues
        .dead
        .extend(letters(&["", r#"{"id":"earlier"}"#]).dead.pop_back());
    queues.record("earlier", "COMPLETED");
    run_on(queues, "redrive dead --to q")
        .0
        .expect(2, &["body:/payment", "moved 0"]);
}

#[test]
fn no_completion_confirms_a_consumer() {
    let expired = next_to("p").records["p"].clone();
    let of_a_different_body =
        json!({"status": {"S": "COMPLETED"}, "validation": {"S": format!("1:body:{:064}", 0)}});
    for (record, command, code) in [
        (&expired, "replay-check dead", 3),
        (&expired, "redrive dead --to q", 2),
        (&of_a_different_body, "replay-check dead", 3),
        (&of_a_different_body, "redrive dead --to q", 2),
    ] {
        let mut queues = letters(&[FIRST]);
        queues.records.insert("payments#p".into(), record.clone());
        queues
            .records
            .insert("shipping#p".into(), json!({"status": {"S": "INPROGRESS"}}));
        run_on(queues, command)
            .0
            .expect(code, &["record of shipping"]);
    }
}

#[test]
fn the_completion_that_a_message_refers_to_hides_no_wrong_key() {
    let mut queues = next_to("payments#pay-1");
    queues.record("p", "COMPLETED");
    run_on(queues, "redrive dead --to q --all")
        .0
        .expect(2, &["body:/payment", "moved 0"]);
}

#[test]
fn json_has_no_verdicts_under_options_that_are_rejected() {
    let mut queues = letters(&[r#"{"id":"p","ref":"p-1"}"#, r#"{"id":"p","ref":"p-2"}"#]);
    queues.record("p-1", "INPROGRESS");
    let (told, _) = run_on(queues, "redrive dead --to q --json");
    told.expect(2, &["check --key", r#""held": []"#]);
}

#[test]
fn the_last_message_of_a_long_queue_shows_a_wrong_key() {
    let body = |at| {
        let names = "id a b c d e f g payment".split(' ');
        json!(
            names
                .map(|name| (name, format!("{name}-{at}")))
                .collect::<BTreeMap<_, _>>()
        )
        .to_string()
    };
    let bodies = Vec::from_iter((0..150).map(body));
    let mut queues = letters(&Vec::from_iter(bodies.iter().map(String::as_str)));
    queues.record("payment-149", "COMPLETED");
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["body:/payment"]);
    assert_eq!(moved, 0);
}

#[test]
fn the_unfinished_record_of_a_neighbor_confirms_no_key() {
    let mut queues = next_to("payments#pay-1");
    queues
        .dead
        .extend(letters(&["", r#"{"id":"8"}"#]).dead.pop_back());
    queues.record("8", "INPROGRESS");
    run_on(queues, "redrive dead --to q")
        .0
        .expect(2, &["body:/payment", "moved 0"]);
}

#[test]
fn other_keys_of_a_long_queue_are_tried_while_no_message_is_held() {
    let bodies = Vec::from_iter(
        (0..30).map(|at| json!({"id": format!("p{at}"), "order": format!("o{at}")}).to_string()),
    );
    let (endpoint, _) = letters(&Vec::from_iter(bodies.iter().map(String::as_str))).serve();
    run_at(&endpoint, "redrive dead --to q").expect(0, &["moved 30"]);
    let operations = endpoint.operations();
    let before_the_move = operations
        .split(|one| one == "SendMessageBatch")
        .next()
        .unwrap();
    let held = before_the_move
        .rsplit(|one| one == "ReceiveMessage")
        .next()
        .unwrap();
    // Each of ten messages has a record, a `run` and a note to read, and a note to write.
    assert_eq!(held.len(), 40, "{held:?}");
}

#[test]
fn each_of_many_consumers_is_tried() {
    let bodies = Vec::from_iter((0..100).map(|at| format!(r#"{{"id":"k{at}"}}"#)));
    let mut queues = letters(&Vec::from_iter(bodies.iter().map(String::as_str)));
    let expired = next_to("x").records["x"].clone();
    let neighbors = (0..30).map(|at| format!("c{at}#x"));
    let of_the_last = (0..100).map(|at| format!("z#k{at}"));
    let ids = neighbors.chain(of_the_last).chain(["payments#x".into()]);
    queues.records.extend(ids.map(|id| (id, expired.clone())));
    let (told, moved) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["record of z", "check --consumer"]);
    assert_eq!(moved, 0);
}

#[test]
fn a_failed_check_of_the_options_gives_no_verdicts() {
    let mut queues = next_to("payments#p");
    queues
        .faults
        .insert("Scan", error("ValidationException", "no"));
    let (told, _) = run_on(queues, "redrive dead --to q");
    told.expect(2, &["--trust-options"]);
    assert_eq!(told.output, "moved 0 messages\n");
}

#[test]
fn an_expired_run_shows_wrong_options_and_a_living_one_does_not() {
    for (id, advice) in [
        ("payments#%run#pay-1", "check --key"),
        ("refunds#%run#p", "check --consumer"),
    ] {
        let with_run = || {
            let mut queues = next_to(id);
            queues.record("earlier", "COMPLETED");
            queues
        };
        run_on(with_run(), "redrive dead --to q")
            .0
            .expect(2, &[advice]);
        let mut living = with_run();
        living.records.get_mut(id).unwrap()["expiration"]["N"] = u32::MAX.to_string().into();
        assert_eq!(run_on(living, "redrive dead --to q").1, 1);
    }
}

#[test]
fn a_run_does_not_settle_the_envelope() {
    let event =
        json!({"id": "e-1", "detail-type": "Paid", "source": "shop", "detail": {"id": "p"}});
    let mut queues = letters(&[&event.to_string()]);
    queues.record("%run#e-1 earlier", "COMPLETED");
    let (told, _) = run_on(queues, "redrive dead --to q");
    told.expect(3, &["moved 0", "pass the function's --envelope"]);
}

#[test]
fn a_corrected_message_that_lacks_a_value_does_not_stop_the_others() {
    let mut queues = letters(&[r#"{"id":"p"}"#, r#"{"id":"q","currency":"EUR"}"#]);
    queues.record("p", "COMPLETED");
    let (told, _) = run_on(queues, "redrive dead --to q --fingerprint-at /currency");
    told.expect(1, &["moved 1", "1 messages lack"]);
}
