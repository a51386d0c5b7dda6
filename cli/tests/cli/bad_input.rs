//! Answers that stop a command: a sentence each, a non-zero exit code, and nothing changed.

use crate::support::{Endpoint, FUNCTION, Told, error};
use serde_json::json;

const TABLE: [&str; 2] = ["--table", "records"];

/// Expects one sentence with these parts, and requests that only read.
#[track_caller]
fn expect_rejection(endpoint: &Endpoint, told: &Told, parts: &[&str]) {
    assert_ne!(told.code, 0, "{told:?}");
    assert!(told.errors.starts_with("error: "), "{told:?}");
    assert_eq!(told.errors.trim_end().lines().count(), 1, "{told:?}");
    for part in parts {
        assert!(told.errors.contains(part), "{part:?} is not in {told:?}");
    }
    for operation in endpoint.operations() {
        let reads = [
            "GET ", "Get", "Scan", "List", "Describe", "Receive", "POST /",
        ];
        assert!(
            reads.iter().any(|verb| operation.starts_with(verb)),
            "{operation}"
        );
    }
}

#[test]
fn expired_credentials_are_named() {
    let endpoint = Endpoint::new(|_, _| {
        let message = "The security token included in the request is expired";
        error("ExpiredTokenException", message)
    });
    for arguments in [
        &["doctor", "--function", "payments"][..],
        &["list", "--table", "records"],
        &[&["replay-check", "dead"][..], &FUNCTION].concat(),
    ] {
        let told = endpoint.run(arguments);
        expect_rejection(&endpoint, &told, &["ExpiredToken", "sign in again"]);
    }
}

#[test]
fn an_item_of_another_shape_is_named_and_kept() {
    let item = json!({"Item": {"id": {"S": "order-1"}, "total": {"N": "5"}}});
    let endpoint = Endpoint::new(move |_, _| (200, item.to_string()));
    for verb in [&["show"][..], &["forget", "--yes", "--force"]] {
        let told = endpoint.run(&[verb, &["order-1"], &TABLE].concat());
        expect_rejection(&endpoint, &told, &["order-1", "not a record", "status"]);
    }
}

#[test]
fn a_table_with_another_key_is_named() {
    let endpoint = Endpoint::new(|_, _| {
        let message = "The provided key element does not match the schema";
        error("ValidationException", message)
    });
    let told = endpoint.run(&[&["show", "payments#p-1"][..], &TABLE].concat());
    expect_rejection(&endpoint, &told, &["payments#p-1", "key"]);
}

#[test]
fn a_scan_that_is_cut_off_says_how_far_it_came() {
    let endpoint = Endpoint::new(|_, number| match number {
        0 => {
            let record = json!({"id": {"S": "payments#p-1"}, "status": {"S": "COMPLETED"}});
            let next = json!({"id": {"S": "payments#p-1"}});
            let page = json!({"Items": [record], "Count": 1, "LastEvaluatedKey": next});
            (200, page.to_string())
        }
        _ => error("AccessDeniedException", "no more"),
    });
    let told = endpoint.run(&[&["list"][..], &TABLE].concat());
    expect_rejection(&endpoint, &told, &["after 1 records", "AccessDenied"]);
    assert!(told.output.contains("payments#p-1"), "{told:?}");
}

#[test]
fn a_table_of_other_items_is_not_a_table_of_records() {
    let page = json!({"Items": [{"id": {"S": "order-1"}}], "Count": 1});
    let endpoint = Endpoint::new(move |_, _| (200, page.to_string()));
    let told = endpoint.run(&[&["list"][..], &TABLE].concat());
    assert_eq!(told.code, 2, "{told:?}");
    assert!(told.errors.contains("records has no records"), "{told:?}");
}

#[test]
fn a_business_item_with_a_status_is_not_forgotten() {
    let item = json!({"Item": {"id": {"S": "o-1"}, "status": {"S": "COMPLETED"}}});
    let endpoint = Endpoint::new(move |_, _| (200, item.to_string()));
    let told = endpoint.run(&[&["forget", "o-1", "--yes", "--force"][..], &TABLE].concat());
    expect_rejection(&endpoint, &told, &["not a record", "--table"]);
}

#[test]
fn nothing_is_deleted_without_a_question() {
    let endpoint = Endpoint::new(|_, _| (200, abandoned()));
    let told = endpoint.run(&[&["forget", "payments#p-1"][..], &TABLE].concat());
    expect_rejection(&endpoint, &told, &["nothing was deleted", "--yes"]);
}

#[test]
fn a_redrive_asks_which_queue_if_several_share_the_dead_letters() {
    let endpoint = Endpoint::new(|operation, _| {
        let answer = match operation {
            "GetQueueUrl" => json!({"QueueUrl": "http://127.0.0.1/1/dead"}),
            "GetQueueAttributes" => json!({"Attributes": {"QueueArn": "arn:aws:sqs:r:1:dead"}}),
            _ => json!({"queueUrls": ["http://127.0.0.1/1/a", "http://127.0.0.1/1/b"]}),
        };
        (200, answer.to_string())
    });
    let told = endpoint.run(&[&["redrive", "dead"][..], &FUNCTION].concat());
    expect_rejection(&endpoint, &told, &["a, b", "dead", "--from"]);
}

/// Returns the record of an attempt that gave up after a call.
fn abandoned() -> String {
    let item = json!({"Item": {
        "id": {"S": "payments#p-1"},
        "status": {"S": "INPROGRESS"},
        "in_progress_expiration": {"N": "1"},
        "expiration": {"N": u32::MAX.to_string()},
        "claim_origin": {"S": "o"},
        "steps": {"M": {"charge": {"S": "1"}}},
    }});
    item.to_string()
}

#[test]
fn a_record_with_results_of_steps_is_given_up_once_its_lease_has_ended() {
    let endpoint = Endpoint::new(|_, _| (200, abandoned()));
    let told = endpoint.run(&[&["show", "payments#p-1"][..], &TABLE].concat());
    assert!(told.output.contains("payments#p-1: given up"), "{told:?}");
    let forget = [&["forget", "--dry-run", "payments#p-1"][..], &TABLE].concat();
    let told = endpoint.run(&forget);
    assert!(
        told.output.contains("results of 1 calls are lost"),
        "{told:?}"
    );
}

#[test]
fn forget_says_what_was_deleted_before_an_error() {
    let endpoint = Endpoint::reading(|operation, _, request| match operation {
        "DeleteItem" if request["Key"]["id"]["S"] == "payments#p-2" => {
            error("AccessDeniedException", "no more")
        }
        "DeleteItem" => (200, "{}".to_owned()),
        _ => (200, abandoned()),
    });
    let forget = ["forget", "--yes", "payments#p-1", "payments#p-2"];
    let told = endpoint.run(&[&forget[..], &TABLE].concat());
    assert_eq!(told.code, 2, "{told:?}");
    assert!(
        told.errors.contains("1 records were deleted before")
            && told.errors.contains("is deleted: leave it out"),
        "{told:?}"
    );
}

#[test]
fn an_answer_without_an_error_code_is_shown_with_its_http_status() {
    let list = [&["list"][..], &TABLE].concat();
    let redrive = [&["redrive", "dead"][..], &FUNCTION].concat();
    for (status, body) in [
        (503, "<html><body>Service Unavailable</body></html>"),
        (503, ""),
        (200, "<html><body>Please sign in</body></html>"),
    ] {
        for arguments in [&list, &redrive] {
            let endpoint = Endpoint::new(move |_, _| (status, body.to_owned()));
            let told = endpoint.run_with("AWS_MAX_ATTEMPTS", "1", arguments);
            expect_rejection(&endpoint, &told, &[&format!("HTTP status {status}")]);
        }
    }
}
