//! The six scenes.

use serde_json::{Value, json};

use crate::runs::{LINES, Lines, PLAIN, demo, event, stderr, stdout};

/// Returns the balance before and after each step, in cents.
fn balances(scene: &Value) -> Vec<[&Value; 2]> {
    steps(scene)
        .map(|step| [&step["balance_before"], &step["balance_after"]])
        .collect()
}

/// Returns `outcome`, or `outcome reason`, of the messages that ended in each step.
fn outcomes(scene: &Value) -> Vec<Vec<String>> {
    let text = |outcome: &Value| {
        let reason = outcome["reason"].as_str().unwrap_or_default();
        let outcome = outcome["outcome"].as_str().expect("an outcome");
        format!("{outcome} {reason}").trim_end().to_owned()
    };
    let step_outcomes = |step: &Value| {
        let outcomes = step["outcomes"].as_array().expect("outcomes");
        outcomes.iter().map(text).collect()
    };
    steps(scene).map(step_outcomes).collect()
}

/// Returns the requests that DynamoDB answered in each step; refused ones with a `!`.
fn requests(scene: &Value) -> Vec<Vec<String>> {
    let text = |request: &Value| {
        let mark = if request["accepted"] == true { "" } else { "!" };
        let operation = request["operation"].as_str().expect("an operation");
        format!("{mark}{operation}")
    };
    let step_requests = |step: &Value| {
        let requests = step["requests"].as_array().expect("requests");
        requests.iter().map(text).collect()
    };
    steps(scene).map(step_requests).collect()
}

fn steps(scene: &Value) -> impl Iterator<Item = &Value> {
    scene["steps"].as_array().expect("steps").iter()
}

/// Returns the only scene of this name.
fn scene(name: &str) -> &'static Value {
    let [scene] = LINES.scene(name)[..] else {
        panic!("not one scene {name}");
    };
    scene
}

#[test]
fn a_duplicate_delivery_charges_once() {
    let scene = scene("duplicate");
    assert_eq!(balances(scene), [[0, 4_000], [4_000, 4_000]]);
    assert_eq!(outcomes(scene), [["completed"], ["duplicate"]]);
    assert_eq!(requests(scene)[1], ["!PutItem"]);
}

#[test]
fn the_same_crash_charges_twice_with_a_marker_apart_and_once_in_one_transaction() {
    let [apart, together] = LINES.scene("crash")[..] else {
        panic!("not two scenes");
    };

    assert_eq!(apart["marker"], "apart");
    assert_eq!(balances(apart), [[0, 4_000], [4_000, 8_000]]);
    assert_eq!(apart["charges"], 2);
    assert_eq!(
        requests(apart),
        [
            vec!["GetItem", "UpdateItem"],
            vec!["GetItem", "UpdateItem", "PutItem"]
        ]
    );

    assert_eq!(together["marker"], "one_transaction");
    assert_eq!(balances(together), [[0, 4_000], [4_000, 4_000]]);
    assert_eq!(together["charges"], 1);
    assert_eq!(
        requests(together),
        [vec!["PutItem", "TransactWriteItems"], vec!["!PutItem"]]
    );
    assert_eq!(outcomes(together)[1], ["duplicate"]);

    for scene in [apart, together] {
        // The process dies with the charge applied, and reports nothing.
        let crash = &scene["steps"][0];
        assert_eq!(crash["crash"], true);
        assert_eq!(crash["outcomes"], json!([]));
        assert_eq!(crash["comes_back"], Value::Null);
    }
}

#[test]
fn the_late_commit_of_an_overtaken_attempt_writes_nothing() {
    let scene = scene("overtaken");
    assert_eq!(balances(scene), [[0, 0], [0, 0], [0, 0], [0, 4_000]]);
    assert_eq!(
        requests(scene),
        [
            ["PutItem"],
            ["PutItem"],
            ["!TransactWriteItems"],
            ["TransactWriteItems"]
        ]
    );
    let ended = outcomes(scene);
    assert_eq!(ended[2], ["failed lease_lost"]);
    assert_eq!(ended[3], ["completed"]);
    assert_eq!(scene["charges"], 1);
}

#[test]
fn only_the_failed_message_of_a_batch_comes_back() {
    let scene = scene("partial");
    assert_eq!(balances(scene), [[0, 8_000], [8_000, 12_000]]);
    assert_eq!(
        outcomes(scene),
        [
            vec!["completed", "failed handler", "completed"],
            vec!["completed"]
        ]
    );
    let come_back: Vec<&Value> = steps(scene).map(|step| &step["comes_back"]).collect();
    assert_eq!(come_back, [1, 0]);
}

#[test]
fn a_crash_after_the_call_to_a_provider_does_not_call_it_again() {
    let scene = scene("provider");
    let calls: Vec<&Value> = steps(scene).map(|step| &step["provider_calls"]).collect();
    assert_eq!(calls, [1, 0]);
    assert_eq!(balances(scene), [[0, 0], [0, 4_000]]);
    assert_eq!(scene["steps"][0]["crash"], true);
    assert_eq!(outcomes(scene)[1], ["completed"]);
    // A claim, the name of the step and its result; then a claim and the commit.
    assert_eq!(
        requests(scene),
        [
            &["UpdateItem", "UpdateItem", "UpdateItem"][..],
            &["UpdateItem", "TransactWriteItems"]
        ]
    );
}

#[test]
fn a_payment_that_loses_a_race_reads_the_balance_again() {
    let scene = scene("race");
    assert_eq!(balances(scene), [[0, 0], [0, 4_000], [4_000, 8_000]]);
    assert_eq!(outcomes(scene)[2], ["completed"]);
    let rerun = ["PutItem", "GetItem", "TransactWriteItems"];
    assert_eq!(
        requests(scene)[2],
        [&["!TransactWriteItems", "DeleteItem"][..], &rerun].concat()
    );
}

#[test]
fn the_whole_output_has_fewer_than_60_lines() {
    assert!(PLAIN.status.success(), "{}", stderr(&PLAIN));
    assert_eq!(stderr(&PLAIN), "");
    let printed = stdout(&PLAIN);
    assert!(printed.lines().count() < 60, "{printed}");
    for part in [
        "$40 -> $80   completed, PAID TWICE",
        "$40 -> $40   duplicate, paid once",
        "failed (lease lost)",
        "2 completed, 1 failed; 1 of 3 back",
        "completed, 0 calls, paid once",
    ] {
        assert!(printed.contains(part), "{part:?} is not in {printed}");
    }
}

#[test]
fn named_events_run_without_the_scenes() {
    let lines = Lines::run(demo([event("01")]));
    assert!(lines.scene("crash").is_empty());
}
