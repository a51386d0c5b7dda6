//! Each kind of record in `show`, `list`, `forget` and `replay-check`.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::queues::Queues;
use crate::redrive::{answer, message};
use crate::support::{Endpoint, FUNCTION, LOST, Told, error};

const ID: &str = "payments#p-1";

/// Starts an endpoint with a dead letter and its record, which is completed unless these attributes differ.
pub(crate) fn table(mut item: Value) -> Endpoint {
    for (name, text) in [("id", ID), ("status", "COMPLETED"), ("claim_token", "t")] {
        item.as_object_mut()
            .unwrap()
            .entry(name)
            .or_insert(json!({"S": text}));
    }
    Endpoint::reading(move |operation, number, request| match operation {
        "GetItem" => (200, json!({"Item": item}).to_string()),
        "Scan" => {
            let asked = request["ExpressionAttributeNames"].as_object().unwrap();
            let mut item = item.as_object().unwrap().clone();
            item.retain(|name, _| asked.values().any(|one| one == name));
            (200, json!({"Items": [item]}).to_string())
        }
        _ => answer(operation, number, &|_| message("p-1", &json!({}))),
    })
}

pub(crate) fn run_on(endpoint: &Endpoint, arguments: &[&str]) -> Told {
    endpoint.run(&[arguments, &FUNCTION[..2]].concat())
}

fn replay_check(endpoint: &Endpoint) -> Told {
    endpoint.run(&[&["replay-check", "dead"][..], &FUNCTION].concat())
}

/// Returns the end of a record that was written an hour ago.
pub(crate) fn end(retention_hours: u64) -> Value {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    json!({"N": (now.as_secs() + (retention_hours - 1) * 3600).to_string()})
}

pub(crate) fn given_up() -> Value {
    json!({
        "status": {"S": "INPROGRESS"},
        "claim_token": {"S": "t"},
        "in_progress_expiration": {"N": "1"},
        "steps": {"M": {"charge": {"S": "1"}}},
    })
}

pub(crate) fn parked() -> Value {
    let mark = json!({"parked_payload": "0", "has_called_others": false});
    json!({"status": {"S": "COMPLETED"}, "claim_token": {"S": "t"}, "data": {"S": mark.to_string()}})
}

#[test]
fn each_kind_of_record_has_its_own_age() {
    for (id, hours, options) in [
        ("shop#%http#k", 60 * 24, &[][..]),
        ("shop#%run#k", 60 * 24, &[]),
        ("shop#k#%http#", 60 * 24, &[]),
        ("shop#%http#k", 48, &["--retention", "2d"]),
        ("shop#%http#k", 2, &["--retention", "2h"]),
        ("shop#%run#k", 2, &["--retention", "2h"]),
        ("shop#k", 3650 * 24, &[]),
        ("shop#%run#k#redrive", 3650 * 24, &["--retention", "2h"]),
        ("shop#%run#k#redrive", 60 * 24, &[]),
        ("shop#k", 3000 * 24, &["--retention", "3000d"]),
        ("shop#k", 2, &["--retention", "2h"]),
    ] {
        let endpoint = table(json!({"id": {"S": id}, "expiration": end(hours)}));
        run_on(&endpoint, &[&["show", id], options].concat()).expect(0, &["written    1 h"]);
        let list = ["list", "--older-than", "59m", "--newer-than", "2h"];
        run_on(&endpoint, &[&list, options].concat()).expect(0, &["1 of 1"]);
    }
}

#[test]
fn the_age_of_a_record_of_powertools_is_not_guessed() {
    let endpoint = table(json!({"claim_token": {"NULL": true}, "expiration": end(2)}));
    run_on(&endpoint, &["show", ID, "--json"]).expect(0, &[r#""age_seconds": null"#]);
    run_on(&endpoint, &["list", "--older-than", "1d"]).expect(3, &["0 of 1", "--retention"]);
    run_on(&endpoint, &["show", ID, "--retention", "2h"]).expect(0, &["written    1 h"]);
}

#[test]
fn a_parked_key_is_not_called_done() {
    let text = json!({"parked_payload": "steps:1:body:0", "has_called_others": true});
    let map =
        json!({"parked_payload": {"S": "steps:1:body:0"}, "has_called_others": {"BOOL": true}});
    for data in [json!({"S": text.to_string()}), json!({"M": map})] {
        let endpoint = table(json!({"data": data}));
        run_on(&endpoint, &["show", ID]).expect(0, &["p-1: parked", "parking table"]);
        run_on(&endpoint, &["show", ID, "--json"]).expect(0, &[r#""result": null"#]);
        run_on(&endpoint, &["forget", ID, "--dry-run"]).expect(0, &["p-1: parked"]);
        run_on(&endpoint, &["list", "--status", "parked"]).expect(0, &["PARKED"]);
        run_on(&endpoint, &["list", "--status", "completed"]).expect(0, &["0 of 1"]);
        replay_check(&endpoint).expect(0, &["1 parked"]);
    }
}

#[test]
fn a_label_is_no_step() {
    let mut record = given_up();
    record["steps"]["M"]["%label#lambda-idempotency-session"] = json!({"S": "\"0\""});
    let endpoint = table(record);
    run_on(&endpoint, &["show", ID]).expect(0, &["step       charge\n"]);
    assert!(
        !run_on(&endpoint, &["show", ID, "--json"])
            .output
            .contains("%label#")
    );
    run_on(&endpoint, &["forget", ID, "--dry-run"]).expect(0, &["of 1 calls"]);
}

#[test]
fn steps_that_a_completion_has_kept_are_listed() {
    let endpoint = table(json!({"steps": given_up()["steps"]}));
    run_on(&endpoint, &["show", ID]).expect(0, &["completed", "charge"]);
    replay_check(&endpoint).expect(0, &["1 done"]);
}

#[test]
fn a_fingerprint_for_steps_rejects_a_different_body_only_until_the_completion() {
    let mut record = given_up();
    record["validation"] = json!({"S": "steps:1:body:0"});
    replay_check(&table(record.clone())).expect(0, &["1 fail"]);
    record["status"] = json!({"S": "COMPLETED"});
    replay_check(&table(record)).expect(0, &["1 done"]);
}

#[test]
fn steps_that_no_attempt_can_continue_are_pointed_out() {
    let mut record = given_up();
    record["steps"]["M"]["charge"] = json!({"S": "!too large"});
    run_on(&table(record.clone()), &["show", ID]).expect(0, &["charge (no readable result)"]);
    record["expiration"] = json!({"N": "1"});
    run_on(&table(record), &["show", ID]).expect(0, &["p-1: expired"]);
}

#[test]
fn a_key_that_is_named_twice_is_forgotten_once() {
    for keys in [&[ID, ID][..], &["p-1", "p-1", "--consumer", "payments"]] {
        let endpoint = table(json!({}));
        run_on(&endpoint, &[&["forget", "--yes"], keys].concat()).expect(0, &["1 deleted"]);
        assert_eq!(endpoint.count("DeleteItem"), 1);
    }
}

#[test]
fn forget_requires_the_steps_that_it_has_shown() {
    let endpoint = table(given_up());
    run_on(&endpoint, &["forget", "--yes", ID]).expect(0, &[]);
    let request = endpoint.request("DeleteItem");
    assert!(
        request["ConditionExpression"]
            .to_string()
            .contains("size(#steps) = :steps")
    );
    assert_eq!(request["ExpressionAttributeValues"][":steps"]["N"], "1");
}

#[test]
fn forget_warns_that_calls_keep_their_downstream_keys() {
    for record in [json!({}), given_up()] {
        run_on(&table(record), &["forget", "--yes", ID]).expect(0, &["same downstream keys"]);
    }
}

#[test]
fn a_deletion_without_a_reply_may_have_happened() {
    let record = json!({"Item": given_up()});
    let endpoint = Endpoint::new(move |operation, _| match operation {
        "DeleteItem" => LOST,
        _ => (200, record.to_string()),
    });
    run_on(&endpoint, &["forget", "--yes", ID]).expect(2, &["may have been deleted"]);
}

#[test]
fn a_record_that_is_kept_for_ten_years_may_be_parked() {
    let endpoint = table(json!({"expiration": end(3650 * 24)}));
    run_on(&endpoint, &["show", ID]).expect(0, &["may not be done"]);
    run_on(&endpoint, &["forget", ID, "--dry-run"]).expect(0, &["parking table"]);
    let endpoint = table(json!({"expiration": end(74 * 24)}));
    run_on(&endpoint, &["show", ID, "--json"])
        .expect(0, &[r#""age_seconds": null"#, r#""may_be_parked": false"#]);
}

#[test]
fn a_parked_key_is_shown_and_forgotten_with_its_redrive() {
    for (key, redrive) in [
        (&[ID][..], "payments#%run#p-1#redrive"),
        (&["p-1", "--consumer", "payments"], "p-1#redrive"),
    ] {
        let mut queues = Queues::default();
        queues.record("%run#p-1#redrive", "COMPLETED");
        queues.records.insert(ID.to_owned(), parked());
        let (endpoint, queues) = queues.serve();
        for verb in [&["show"][..], &["forget", "--dry-run"]] {
            run_on(&endpoint, &[verb, key].concat()).expect(0, &["p-1#redrive: completed"]);
        }
        let told = run_on(&endpoint, &[&["forget", "--yes", redrive], key].concat());
        told.expect(0, &["parking table", "2 deleted"]);
        assert!(!told.output.contains("kept"), "{told:?}");
        assert!(queues.lock().unwrap().records.is_empty());
    }
}

#[test]
fn the_list_of_parked_records_has_those_without_a_mark() {
    let endpoint = table(json!({"expiration": end(3650 * 24)}));
    run_on(&endpoint, &["list", "--status", "parked"]).expect(0, &["PARKED?", "1 of 1"]);
}

#[test]
fn a_business_item_with_an_expiration_is_no_record() {
    let endpoint =
        table(json!({"id": {"S": "o-1"}, "claim_token": {"NULL": true}, "expiration": end(2)}));
    run_on(&endpoint, &["forget", "o-1", "--yes"]).expect(2, &["not a record"]);
    run_on(&endpoint, &["list"]).expect(2, &["has no records"]);
}

#[test]
fn notes_of_moves_are_not_listed() {
    run_on(&table(json!({"id": {"S": "#moved:0"}})), &["list"]).expect(0, &["0 of 0"]);
}

#[test]
fn a_deletion_whose_repeat_is_rejected_may_have_happened() {
    let mut first = Some(LOST);
    let endpoint = Endpoint::reading(move |operation, _, _| match operation {
        "DeleteItem" => first.take().unwrap_or(error("ExpiredTokenException", "no")),
        _ => (200, json!({"Item": given_up()}).to_string()),
    });
    run_on(&endpoint, &["forget", "--yes", ID]).expect(2, &["may have been deleted"]);
}

#[test]
fn a_business_item_with_the_id_of_a_record_is_not_forgotten() {
    for (name, code, deletions) in [("amount", 2, 0), ("data", 0, 1)] {
        let item = json!({"status": {"S": "COMPLETED"}, "expiration": end(2), name: {"S": "4"}});
        let endpoint = Endpoint::new(move |_, _| (200, json!({"Item": item}).to_string()));
        run_on(&endpoint, &["forget", "ORDER#1", "--yes"]).expect(code, &[]);
        assert_eq!(endpoint.count("DeleteItem"), deletions);
    }
}

#[test]
fn the_redrive_of_a_hashed_key_is_named() {
    for key in ["sha256:ab", &"k".repeat(1024)] {
        let (endpoint, queues) = Queues::default().serve();
        let run = |verb, key: &str| run_on(&endpoint, &[verb, key, "--consumer", "payments"]);
        let told = run("show", &format!("{key}#redrive"));
        let (id, _) = told.output.split_once(": ").unwrap();
        let record = json!({"status": {"S": "COMPLETED"}});
        queues.lock().unwrap().records.insert(id.to_owned(), record);
        for verb in ["show", "forget"] {
            let told = run(verb, key);
            assert!(
                told.output.contains(&format!("{id}: completed")),
                "{told:?}"
            );
        }
    }
}

#[test]
fn a_business_item_is_shown_with_a_warning() {
    for (name, warns) in [("amount", true), ("data", false)] {
        let item = json!({"status": {"S": "COMPLETED"}, "expiration": end(2), name: {"S": "4"}});
        let endpoint = Endpoint::new(move |_, _| (200, json!({"Item": item}).to_string()));
        let told = run_on(&endpoint, &["show", "ORDER#1"]);
        assert_eq!(told.errors.contains("check --table"), warns, "{told:?}");
    }
}

#[test]
fn forget_warns_of_repeated_writes_without_its_question() {
    for option in ["--dry-run", "--yes"] {
        run_on(&table(json!({})), &["forget", option, ID]).expect(0, &["a second time"]);
    }
}

#[test]
fn a_list_says_when_it_assumes_the_retention() {
    let endpoint = table(json!({"expiration": end(7 * 24)}));
    run_on(&endpoint, &["list", "--older-than", "14d"]).expect(0, &["pass --retention"]);
    assert_eq!(run_on(&endpoint, &["list", "--retention", "7d"]).errors, "");
}

#[test]
fn a_record_that_has_changed_may_have_been_deleted_before() {
    let mut first = Some(LOST);
    let endpoint = Endpoint::reading(move |operation, _, _| match operation {
        "DeleteItem" => first
            .take()
            .unwrap_or(error("ConditionalCheckFailedException", "no")),
        _ => (200, json!({"Item": given_up()}).to_string()),
    });
    run_on(&endpoint, &["forget", "--yes", ID]).expect(1, &["may have been deleted"]);
}

#[test]
fn a_record_whose_retention_begins_after_its_lease_is_new() {
    let mut record = given_up();
    record["expiration"] = end(60 * 24 + 2);
    run_on(&table(record), &["list", "--newer-than", "15m"]).expect(0, &[ID]);
}

#[test]
fn an_unreadable_item_hides_no_other_record() {
    let mut queues = Queues::default();
    queues.record("p-1", "SHIPPED");
    queues.record("p-2", "COMPLETED");
    let told = run_on(&queues.serve().0, &["show", ID, "payments#p-2"]);
    told.expect(2, &["p-1 is not a record", "payments#p-2: completed"]);
}

#[test]
fn a_denied_read_blames_the_caller_and_not_the_function() {
    for (code, advice) in [
        (
            "AccessDeniedException",
            "allow your own role dynamodb:GetItem",
        ),
        ("ExpiredTokenException", "your own credentials"),
    ] {
        let endpoint = Endpoint::new(move |operation, number| match operation {
            "GetItem" => error(code, "no"),
            _ => answer(operation, number, &|_| message("p-1", &json!({}))),
        });
        run_on(&endpoint, &["show", ID]).expect(2, &[advice]);
        replay_check(&endpoint).expect(2, &[advice]);
    }
}

#[test]
fn a_denied_read_is_not_repeated() {
    let endpoint = Endpoint::new(|_, _| error("AccessDeniedException", "no"));
    run_on(&endpoint, &["show", ID]).expect(2, &["GetItem"]);
    assert_eq!(endpoint.count("GetItem"), 1);
}

#[test]
fn settings_from_the_shell_are_named() {
    let mut queues = Queues::default();
    queues.record("p-1", "COMPLETED");
    queues.records.get_mut(ID).unwrap()["expiration"] = end(24);
    let (endpoint, _) = queues.serve();
    let show = |arguments| endpoint.run_with("IDEMPOTENCY_TABLE", "staging", arguments);
    show(&["show", ID]).expect(0, &["the table staging, from IDEMPOTENCY_TABLE"]);
    assert_eq!(show(&["show", ID, "--table", "records"]).errors, "");
    let listed = endpoint.run_with("RETENTION_DAYS", "28", &["list", "--table", "records"]);
    listed.expect(0, &["RETENTION_DAYS of your shell"]);
    let listed = endpoint.run_with("RETENTION_DAYS", "", &["list", "--table", "records"]);
    listed.expect(0, &["the default retention"]);
}

#[test]
fn no_record_of_a_key_is_forgotten_while_another_is_held() {
    for (id, held) in [("payments#p", "%run#p#redrive"), ("payments#%run#p", "p")] {
        let mut queues = crate::queues::Queues::default();
        queues.records.insert(id.into(), parked());
        queues.record(held, "INPROGRESS");
        let (endpoint, _) = queues.serve();
        let told = endpoint.run(&["forget", id, "--table", "records", "--yes"]);
        told.expect(1, &["a running attempt holds it"]);
        assert_eq!(endpoint.count("DeleteItem"), 0);
    }
}

#[test]
fn a_run_stays_if_its_message_is_claimed_before_the_deletion() {
    let mut table = Queues::default();
    table.record("%run#p", "COMPLETED");
    let endpoint = Endpoint::reading(move |operation, _, request| {
        let answer = table.answer(operation, request);
        if request["Key"]["id"]["S"] == "payments#p" {
            table.record("p", "INPROGRESS");
        }
        answer
    });
    let told = endpoint.run(&["forget", "--yes", "--table", "records", "payments#%run#p"]);
    told.expect(1, &["a delivery has written the record of its message"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
}

#[test]
fn a_message_and_its_run_are_kept_together_if_one_has_changed() {
    let mut table = Queues::default();
    table.record("p %run#p", "COMPLETED");
    let canceled = json!({
        "__type": "TransactionCanceledException",
        "CancellationReasons": [{"Code": "ConditionalCheckFailed"}, {"Code": "None"}],
    });
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "TransactWriteItems" => (400, canceled.to_string()),
        _ => table.answer(operation, request),
    });
    let command = "forget --yes --table records payments#%run#p payments#p";
    let told = endpoint.run(&Vec::from_iter(command.split(' ')));
    told.expect(1, &["payments#p with payments#%run#p: kept", "0 deleted"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
}

#[test]
fn forget_unfinished_keeps_a_record_that_was_completed_meanwhile() {
    let mut queues = Queues::default();
    for (key, status) in [("a", "COMPLETED"), ("b", "INPROGRESS")] {
        queues.record(key, status);
        queues.records.get_mut(&format!("payments#{key}")).unwrap()["in_progress_expiration"] =
            json!({"N": "1"});
    }
    let (endpoint, queues) = queues.serve();
    let command = "forget payments#a payments#b --table records --yes --unfinished";
    endpoint
        .run(&Vec::from_iter(command.split(' ')))
        .expect(1, &["payments#a: kept", "1 deleted"]);
    assert_eq!(
        Vec::from_iter(queues.lock().unwrap().records.keys()),
        ["payments#a"]
    );
}

#[test]
fn forget_unfinished_keeps_and_names_steps_with_and_without_a_result() {
    let mut queues = Queues::default();
    let ended = r#"{"charge":"undecided","mail":"refused","reserve":"cut_off"}"#;
    let steps = json!({"reserve": {"S": "1"}, "%label#ended#t": {"S": ended}});
    let mut record = json!({
        "status": {"S": "INPROGRESS"}, "claim_origin": {"S": "t"}, "in_progress_expiration": {"N": "1"},
        "expiration": {"N": "4000000000"}, "steps": {"M": steps},
    });
    queues.records.insert("payments#a".into(), record.clone());
    queues
        .records
        .insert("payments#%run#a".into(), record.clone());
    queues.records.insert("payments#b".into(), parked());
    record["in_progress_expiration"] = json!({"N": "4000000000000"});
    queues.records.insert("payments#c".into(), record);
    let (endpoint, _) = queues.serve();
    let run = |command: &str| {
        let words = command.split(' ').chain(["--table", "records"]);
        endpoint.run(&Vec::from_iter(words))
    };
    let steps = "reserve, charge (begun, without a result: it may have taken effect)";
    run("show payments#a").expect(0, &Vec::from_iter(steps.splitn(2, ", ")));
    let listed = run("list --status in-progress --consumer payments --json");
    listed.expect(0, &[r#""record_id":"payments#a""#]);
    let shown: Value = serde_json::from_str(&run("show payments#a --json").output).unwrap();
    assert_eq!(shown[0]["unsettled_steps"], json!(["charge"]));
    run("forget payments#a --yes --unfinished").expect(1, &["a: kept, because it has", steps]);
    run("forget payments#b --yes --unfinished").expect(1, &["is or may be parked"]);
    run("forget payments#c --yes --unfinished").expect(1, &["explain forget-running"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
    let of_run = "the kept `run` call answers with its old results";
    run("forget payments#a --yes").expect(0, &[steps, "explain forget", of_run, "1 deleted"]);
}

#[test]
fn forget_unfinished_keeps_the_run_of_a_message_that_completes_before_the_deletion() {
    let mut queues = Queues::default();
    let record = json!({"status": {"S": "INPROGRESS"}, "claim_origin": {"S": "t"}, "in_progress_expiration": {"N": "1"}, "expiration": {"N": "4000000000"}});
    queues.records.insert("payments#%run#p".into(), record);
    let mut reads = 0;
    let endpoint = Endpoint::reading(move |operation, _, request| {
        reads += u32::from(request["Key"]["id"]["S"] == "payments#p");
        if reads == 2 {
            queues.record("p", "COMPLETED");
        }
        queues.answer(operation, request)
    });
    let command = "forget payments#%run#p --table records --yes --unfinished";
    let told = endpoint.run(&Vec::from_iter(command.split(' ')));
    told.expect(1, &["a delivery has written the record of its message"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
}

#[test]
fn forget_counts_a_run_as_work_of_its_message_and_tells_of_its_end() {
    for (end, text) in [
        ("4000000000", "answers with its old results"),
        ("1000", "its work is repeated"),
    ] {
        let mut queues = Queues::default();
        let given_up = json!({"status": {"S": "INPROGRESS"}, "claim_origin": {"S": "t"}, "in_progress_expiration": {"N": "1"}, "expiration": {"N": "4000000000"}});
        let run = json!({"status": {"S": "COMPLETED"}, "claim_token": {"S": "t"}, "expiration": {"N": end}});
        queues.records.insert("payments#a".into(), given_up);
        queues.records.insert("payments#%run#a".into(), run);
        let (endpoint, _) = queues.serve();
        let forget = ["forget", "payments#a", "--table", "records", "--yes"];
        let told = endpoint.run(&[&forget[..], &["--unfinished"]].concat());
        told.expect(1, &["kept, because its `run` call payments#%run#a"]);
        assert_eq!(endpoint.count("DeleteItem"), 0);
        endpoint.run(&forget).expect(0, &[text, "is not listed"]);
    }
}

#[test]
fn forget_deletes_the_run_of_a_completed_message_only_with_it() {
    let mut queues = Queues::default();
    queues.record("p %run#p", "COMPLETED");
    let (endpoint, queues) = queues.serve();
    let forget = ["forget", "--table", "records", "--yes", "payments#%run#p"];
    endpoint
        .run(&forget)
        .expect(1, &["payments#p is completed", "explain forget-run"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
    endpoint
        .run(&[&forget[..], &["payments#p"]].concat())
        .expect(0, &["2 deleted"]);
    let requests = ["TransactWriteItems", "DeleteItem"].map(|name| endpoint.count(name));
    assert_eq!(requests, [1, 0]);
    assert!(queues.lock().unwrap().records.is_empty());
}

#[test]
fn forget_keeps_a_parked_record_whose_redrive_begins_before_the_deletion() {
    for (status, had_step) in [
        ("INPROGRESS", false),
        ("COMPLETED", false),
        ("COMPLETED", true),
    ] {
        let mut queues = Queues::default();
        queues.records.insert("payments#p".into(), parked());
        if had_step {
            let given_up = json!({"status": {"S": "INPROGRESS"}, "in_progress_expiration": {"N": "1"}, "steps": {"M": {"charge": {"S": "1"}}}});
            queues
                .records
                .insert("payments#%run#p#redrive".into(), given_up);
        }
        let endpoint = Endpoint::reading(move |operation, _, request| {
            let answer = queues.answer(operation, request);
            if request["Key"]["id"]["S"] == "payments#%run#p#redrive" {
                queues.record("%run#p#redrive", status);
            }
            answer
        });
        let told = endpoint.run(&["forget", "--table", "records", "--yes", "payments#p"]);
        told.expect(1, &["continued meanwhile"]);
        assert_eq!(endpoint.count("DeleteItem"), 0);
    }
}

#[test]
fn forget_keeps_a_redrive_with_the_parked_record_that_it_keeps() {
    let mut queues = Queues::default();
    queues.records.insert("payments#p".into(), parked());
    queues.record("%run#p", "INPROGRESS");
    queues.record("%run#p#redrive", "COMPLETED");
    let (endpoint, queues) = queues.serve();
    let command = "forget --table records --consumer payments --yes p p#redrive";
    endpoint
        .run(&Vec::from_iter(command.split(' ')))
        .expect(1, &["its parked record stays"]);
    assert_eq!(queues.lock().unwrap().records.len(), 3);
}

#[test]
fn forget_knows_the_parked_record_of_a_redrive_also_under_a_hashed_key() {
    let hash = |key: &str| lambda_idempotency::Delivery::identity_value("sha256", key);
    for (key, of_key, of_redrive) in [
        ("p", "p".to_owned(), "p#redrive".to_owned()),
        ("sha256:p", hash("sha256:p"), hash("sha256:p#redrive")),
    ] {
        let forget = |keys: &str| {
            let mut queues = Queues::default();
            queues
                .records
                .insert(format!("payments#{of_key}"), parked());
            queues.record(&format!("%run#{of_redrive}"), "COMPLETED");
            let (endpoint, queues) = queues.serve();
            let command =
                format!("forget --table records --consumer payments --yes {keys} {key}#redrive");
            let told = endpoint.run(&Vec::from_iter(command.split_whitespace()));
            let left = queues.lock().unwrap().records.len();
            (told, left, endpoint.count("DeleteItem"))
        };
        assert!(matches!(forget(key), (_, 0, 0)));
        assert!(matches!(forget("misspelled"), (_, 2, 0)));
        forget("")
            .0
            .expect(0, &["its parked item can take effect again"]);
    }
}

#[test]
fn a_misspelled_half_of_a_parked_record_and_its_redrive_keeps_both() {
    for ids in [
        "p payments#%run#p#redrive --consumer payments",
        "p p#redirve --consumer payments",
        "q p#redrive --consumer payments",
        "payments#p p#redrive",
        "p payments#%run#p#redrive",
    ] {
        let mut queues = Queues::default();
        queues.record("%run#p#redrive", "COMPLETED");
        queues.records.insert("payments#p".into(), parked());
        let (endpoint, _) = queues.serve();
        let command = format!("forget --table records --yes {ids}");
        let told = endpoint.run(&Vec::from_iter(command.split(' ')));
        assert!(told.errors.contains("of one key would stay"), "{told:?}");
        assert_eq!(endpoint.count("DeleteItem"), 0);
    }
}

#[test]
fn a_misspelled_run_keeps_the_record_of_its_message() {
    for ids in [
        "p %run#p --consumer payments",
        "p payments#%run#p --consumer payments",
        "payments#p payments#run#p",
    ] {
        let mut queues = Queues::default();
        queues.record("p %run#p", "COMPLETED");
        let (endpoint, queues) = queues.serve();
        let command = format!("forget --table records --yes {ids}");
        let told = endpoint.run(&Vec::from_iter(command.split(' ')));
        assert_eq!(told.code, 2);
        assert!(told.errors.contains("of one key would stay"), "{told:?}");
        assert_eq!(queues.lock().unwrap().records.len(), 2);
        assert_eq!(endpoint.count("DeleteItem"), 0);
    }
}

#[test]
fn forget_keeps_the_run_of_an_unreadable_message() {
    let mut queues = Queues::default();
    queues.record("p %run#p", "COMPLETED");
    queues.records.get_mut("payments#p").unwrap()["expiration"] = json!({"N": "1.25"});
    let (endpoint, _) = queues.serve();
    let told = endpoint.run(&["forget", "--table", "records", "--yes", "payments#%run#p"]);
    told.expect(2, &["payments#p"]);
    assert_eq!(endpoint.count("DeleteItem"), 0);
}

#[test]
fn forget_step_removes_only_that_step_from_a_record_that_waits() {
    let named = |name: &str| json!({"S": json!({name: "open"}).to_string()});
    let kept = json!({"card": {"S": "1"}, "%label#ended#begun#1": named("card")});
    let mut steps = kept.clone();
    steps["%label#ended#begun#2"] = named("lookup");
    let with_lease = |lease: &str| {
        let record = json!({"status": {"S": "INPROGRESS"}, "in_progress_expiration": {"N": lease}, "steps": {"M": steps}});
        Endpoint::new(move |operation, _| match operation {
            "GetItem" => (200, json!({"Item": record}).to_string()),
            _ => (200, "{}".to_owned()),
        })
    };
    let forget = |endpoint: &Endpoint, step: &str, flag: &str| {
        endpoint.run(&["forget", ID, "--table", "records", "--step", step, flag])
    };
    let (waiting, running) = (with_lease("1"), with_lease("4000000000000"));
    forget(&running, "lookup", "--yes").expect(1, &["kept, because it is in progress"]);
    forget(&waiting, "mail", "--yes").expect(1, &["has no step mail"]);
    forget(&waiting, "lookup", "--dry-run").expect(0, &["loses lookup"]);
    assert_eq!(waiting.count("UpdateItem") + running.count("UpdateItem"), 0);

    forget(&waiting, "lookup", "--yes").expect(0, &["removed lookup"]);
    let request = waiting.request("UpdateItem");
    assert_eq!(request["ExpressionAttributeValues"][":new"]["M"], kept);
    assert!(
        request["ConditionExpression"]
            .as_str()
            .unwrap()
            .contains("size(#steps) = :steps")
    );
    assert_eq!(waiting.count("DeleteItem"), 0);
}
