//! `doctor` on a stack with an outbox.

use std::time::UNIX_EPOCH;

use serde_json::json;

use crate::support::{Endpoint, Told, error};

const TABLE: (&str, &str) = ("DynamoDB::Table", "outbox");
const RELAY: (&str, &str) = ("Lambda::Function", "relay");
const SCHEDULE: (&str, &str) = ("Scheduler::Schedule", "minute");

fn xml(operation: &str, list: &str, members: &str) -> String {
    format!(
        "<{operation}Response><{operation}Result><{list}>{members}</{list}></{operation}Result></{operation}Response>"
    )
}

/// Checks the function `shop`, which may do this on an outbox with a time to live, next to these resources.
fn doctor(resources: &[(&str, &str)], action: &'static str, options: &[&str]) -> Told {
    doctor_with(resources, action, options, None)
}

/// Gives this answer to the calls with this text in their operation.
fn doctor_with(
    resources: &[(&str, &str)],
    action: &'static str,
    options: &[&str],
    other: Option<(&'static str, (u16, String))>,
) -> Told {
    let members = resources.iter().chain(&[("Lambda::Function", "shop")]).map(|(kind, id)| {
        format!("<member><ResourceType>AWS::{kind}</ResourceType><PhysicalResourceId>{id}</PhysicalResourceId></member>")
    });
    let stack = xml(
        "ListStackResources",
        "StackResourceSummaries",
        &members.collect::<String>(),
    );
    let endpoint = Endpoint::reading(move |operation, number, request| {
        if let Some((_, answer)) = other.as_ref().filter(|(call, _)| operation.contains(call)) {
            return answer.clone();
        }
        let form = request.as_str().unwrap_or_default();
        let answer = if number == 0 {
            stack.clone()
        } else if form.contains("Simulate") {
            let actions = if form.contains("relay") {
                "Scan UpdateItem Batch Send"
            } else if form.contains("mute") {
                "Scan UpdateItem Batch"
            } else if form.contains("reader") {
                "Scan"
            } else {
                action
            };
            let is_allowed = actions.split(' ').any(|one| form.contains(one));
            let decision = if is_allowed {
                "allowed"
            } else {
                "implicitDeny"
            };
            let result = format!(
                "<member><EvalActionName>a</EvalActionName><EvalDecision>{decision}</EvalDecision></member>"
            );
            xml("SimulatePrincipalPolicy", "EvaluationResults", &result)
        } else {
            let name = operation.split('/').nth(3);
            json!({
                "FunctionName": name, "Role": name, "Table": {},
                "Environment": {"Variables": {"OUTBOX_TABLE": "outbox", "URL": "http://sqs.localhost/1/q"}},
                "TimeToLiveDescription": {"TimeToLiveStatus": "ENABLED", "AttributeName": "due"},
            }).to_string()
        };
        (200, answer)
    });
    endpoint.run(&[&["doctor", "--stack", "s"], options].concat())
}

#[test]
fn a_deployed_outbox_needs_a_relay_a_schedule_and_no_time_to_live() {
    for (resources, said) in [
        (&[TABLE, RELAY, SCHEDULE][..], "not whether that starts it"),
        (&[TABLE, RELAY], "LI039  outbox: no enabled schedule"),
        (&[TABLE, SCHEDULE], "LI039  outbox: no scheduled function"),
        (&[], "not checked  outbox: relay"),
    ] {
        doctor(resources, "BatchWriteItem", &[]).expect(
            1,
            &[said, "fail  LI040", "fail  LI041", "states of schedules"],
        );
    }
}

#[test]
fn the_table_says_whether_the_relay_runs() {
    let with = |resources: &[_], attribute: &str, minutes: u128| {
        let time = UNIX_EPOCH.elapsed().unwrap().as_millis() - minutes * 60_000;
        let item = json!({"Item": {"id": {"S": "#relay"}, attribute: {"N": time.to_string()}}});
        let answer = Some(("GetItem", (200, item.to_string())));
        doctor_with(resources, "Batch", &[], answer)
    };
    let (whole, unseen) = (&[TABLE, RELAY, SCHEDULE][..], "not whether that starts it");
    for (resources, attribute, minutes, said) in [
        (whole, "swept_at", 30, unseen),
        (
            whole,
            "swept_at",
            25 * 60,
            "LI039  outbox: no relay has run on this outbox for 25 hours",
        ),
        (whole, "first_checked_at", 1, unseen),
        (
            whole,
            "first_checked_at",
            16,
            "LI039  outbox: no relay has ever run",
        ),
        (
            &[],
            "first_checked_at",
            16,
            "LI039  outbox: no relay has ever run",
        ),
        (
            &[TABLE, RELAY],
            "first_checked_at",
            16,
            "LI039  outbox: no enabled schedule",
        ),
        // Someone has invoked the relay by hand.
        (
            &[TABLE, RELAY],
            "swept_at",
            0,
            "LI039  outbox: no enabled schedule",
        ),
    ] {
        with(resources, attribute, minutes).expect(1, &[said]);
    }
    let told = with(whole, "swept_at", 0);
    for problem in ["fail  LI039", "not checked  outbox: relay"] {
        assert!(!told.output.contains(problem), "{told:?}");
    }
    let denied = Some(("GetItem", error("AccessDeniedException", "no")));
    doctor_with(whole, "Batch", &[], denied).expect(
        1,
        &["not checked  outbox: relay", "read the relay's last run"],
    );
}

#[test]
fn the_attribute_of_a_time_to_live_stays_text_in_the_fixes() {
    let (start, end) = ("--time-to-live-specification", "\n");
    for (attribute, argument) in [
        ("due", "Enabled=false,AttributeName=due"),
        (
            "a b,$(c)",
            r#"'{"Enabled":false,"AttributeName":"a b,$(c)"}'"#,
        ),
        (
            "it's; #\n",
            r#""{\"Enabled\":false,\"AttributeName\":\"it\\u0027s\\u003b \\u0023\\u000a\"}""#,
        ),
    ] {
        let ttl = json!({"TimeToLiveStatus": "ENABLED", "AttributeName": attribute});
        let answer = (200, json!({"TimeToLiveDescription": ttl}).to_string());
        doctor_with(&[TABLE], "Batch", &[], Some(("DescribeTimeToLive", answer))).expect(
            1,
            &[&format!("--table-name outbox {start} {argument}{end}")],
        );
    }
}

#[test]
fn a_deployed_outbox_that_may_be_hand_made_is_checked_only_on_request() {
    for action in ["PutItem", "dynamodb"] {
        doctor(&[TABLE], action, &[]).expect(3, &["outbox of shop may be hand-made"]);
    }
    doctor(&[TABLE], "PutItem", &["--outbox-variable", "OUTBOX_TABLE"]).expect(1, &["fail  LI039"]);
}

#[test]
fn a_deployed_function_that_may_scan_is_not_yet_a_relay() {
    let function = |role: &str, runtime: &str| {
        let variables = json!({"Variables": {"OUTBOX_TABLE": "outbox"}});
        (
            200,
            json!({"FunctionName": "job", "Role": role, "Runtime": runtime, "Environment": variables}).to_string(),
        )
    };
    let stopped = json!({"ReservedConcurrentExecutions": 0}).to_string();
    let (fails, unchecked) = ("fail  LI039", "not checked  outbox: relay");
    for (call, answer, said) in [
        ("relay/conf", function("relay", "nodejs22.x"), fails),
        ("relay/conf", function("reader", "provided"), fails),
        ("relay/conf", function("mute", "provided"), fails),
        ("relay/conf", function("relay", "provided"), "only the code"),
        ("relay/concurrency", (200, stopped), fails),
        ("relay/conf", error("AccessDenied", "no"), unchecked),
    ] {
        doctor_with(
            &[TABLE, RELAY, SCHEDULE],
            "Batch",
            &[],
            Some((call, answer)),
        )
        .expect(1, &[said]);
    }
    for options in [&[][..], &["--table", "records"]] {
        doctor(&[TABLE, SCHEDULE], "Batch Put Update Scan Send", options)
            .expect(1, &[unchecked, "looks like a sender"]);
    }
}

#[test]
fn an_outbox_that_is_missing_or_unreadable_does_not_pass() {
    for (rejection, code, said) in [
        (
            "ResourceNotFoundException",
            1,
            "table outbox does not exist",
        ),
        (
            "AccessDeniedException",
            3,
            "not checked  the outbox of shop",
        ),
    ] {
        let answer = Some(("DescribeTable", error(rejection, "no")));
        doctor_with(&[TABLE], "Batch", &[], answer).expect(code, &[said]);
    }
}

#[test]
fn a_deployed_sender_with_a_broad_role_is_not_checked() {
    doctor(&[TABLE], "dynamodb", &[]).expect(3, &["not checked  the outbox of shop"]);
}

#[test]
fn a_deployed_function_that_is_called_a_relay_is_one_only_if_it_keeps_no_records() {
    for (role, is_relay) in [("relay", true), ("shop", false)] {
        let variables = json!({"Variables": {"OUTBOX_TABLE": "outbox"}});
        let function = json!({"FunctionName": "relay", "Role": role, "Environment": variables});
        let answer = Some(("relay/conf", (200, function.to_string())));
        let told = doctor_with(
            &[TABLE, RELAY, SCHEDULE],
            "Batch Put",
            &["--table", "records"],
            answer,
        );
        assert_eq!(
            told.output.contains("relay is the relay of an outbox"),
            is_relay,
            "{told:?}"
        );
    }
}
