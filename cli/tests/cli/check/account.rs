//! `doctor` with answers that no emulator gives.

use serde_json::{Value, json};

use crate::support::{Endpoint, Told, error};

const NAMED: &str = "QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES";
const ORDERS: &str = "arn:aws:sqs:us-east-1:0:orders";

#[test]
fn the_mappings_of_an_alias_are_checked_with_the_settings_of_its_version() {
    let endpoint = Endpoint::new(|operation, _| {
        let arn =
            |service: &str, name: &str| format!("arn:aws:{service}:us-east-1:000000000000:{name}");
        let mapping = |function, source: String| json!({"FunctionArn": arn("lambda", function), "EventSourceArn": source});
        let answer = match operation.trim_end_matches(['/', '?']) {
            "GET /2015-03-31/event-source-mappings" => json!({"EventSourceMappings": [
                mapping("function:pay:live", arn("sqs", "orders")),
                mapping("function:pay:live", arn("dynamodb", "table/records/stream/2026")),
                mapping("function:payouts", arn("sqs", "other")),
            ]}),
            path if path.ends_with("/configuration") => {
                json!({"FunctionName": "pay", "Timeout": if path.contains("live") { 3 } else { 30 }})
            }
            _ => return (403, json!({"__type": "AccessDeniedException"}).to_string()),
        };
        (200, answer.to_string())
    });
    let told = endpoint.run(&[
        "doctor",
        "--function",
        "pay",
        "--table",
        "records",
        "--json",
    ]);
    let reports: Value = serde_json::from_str(&told.output).expect("JSON");
    let problems = reports[0]["problems"].as_array().expect("a list");
    for (code, subject) in [
        ("LI001", "pay from orders"),
        ("LI020", "pay"),
        ("LI033", "pay from records"),
    ] {
        assert!(
            problems
                .iter()
                .any(|one| one["code"] == code && one["subject"] == subject),
            "{code}: {told:?}"
        );
    }
    assert!(!told.output.contains("from other"), "{told:?}");
}

/// Runs `doctor` on a function whose queue has the dead-letter queue `dead`. One call gets this answer.
fn doctor_with(call: &'static str, answer: (u16, String)) -> Told {
    account_with(call, answer).run(&["doctor", "--function", "pay", "--table", "records"])
}

fn account_with(call: &'static str, answer: (u16, String)) -> Endpoint {
    Endpoint::reading(move |operation, _, request| {
        if operation.trim_end_matches('?').ends_with(call) || request["QueueName"] == call {
            return answer.clone();
        }
        any_answer()
    })
}

fn any_answer() -> (u16, String) {
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:us-east-1:0:dead"});
    // Each operation finds its own members.
    let all = json!({
        "FunctionName": "pay", "Timeout": 30, "Role": "worker", "QueueUrl": "url",
        "Environment": {"Variables": {NAMED: ORDERS}},
        "EventSourceMappings": [reader("pay")],
        "Attributes": {"VisibilityTimeout": "180", "RedrivePolicy": policy.to_string()},
        "Table": {
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        },
    });
    (200, all.to_string())
}

fn reader(function: &str) -> Value {
    json!({
        "FunctionArn": function, "EventSourceArn": ORDERS,
        "FunctionResponseTypes": ["ReportBatchItemFailures"],
    })
}

#[test]
fn a_resource_that_is_certainly_missing_fails() {
    let no_role = "<ErrorResponse><Error><Code>NoSuchEntity</Code></Error></ErrorResponse>";
    for (call, answer, thing) in [
        ("dead", error("QueueDoesNotExist", ""), "queue dead"),
        (
            "orders",
            error("AWS.SimpleQueueService.NonExistentQueue", ""),
            "queue orders",
        ),
        (
            "DescribeTable",
            error("ResourceNotFoundException", ""),
            "table records",
        ),
        ("POST /", (404, no_role.to_owned()), "role worker"),
    ] {
        doctor_with(call, answer).expect(1, &["fail  LI037", &format!("{thing} does not exist")]);
    }
    let hidden = error(
        "AWS.SimpleQueueService.NonExistentQueue",
        "or you do not have access to it",
    );
    doctor_with("dead", hidden).expect(3, &["not checked  pay from orders: dead-letter queue"]);
}

#[test]
fn the_filter_of_another_function_on_the_queue_fails() {
    for (state, code, said) in [
        ("Enabled", 1, "LI035  pay from orders: refund"),
        ("Disabled", 3, "0 failed"),
    ] {
        let mut other = reader("refund");
        other["FilterCriteria"] = json!({"Filters": [{"Pattern": "{}"}]});
        other["State"] = state.into();
        let list = json!({"EventSourceMappings": [reader("pay"), other]});
        doctor_with("event-source-mappings", (200, list.to_string())).expect(code, &[said]);
    }
}

/// The function's timeout is 30 seconds, and the queue hides its messages for 180.
#[test]
fn a_fifo_mapping_in_provisioned_mode_may_have_a_large_batch_and_a_window() {
    let mut mapping = reader("pay");
    mapping["EventSourceArn"] = "arn:aws:sqs:us-east-1:0:orders.fifo".into();
    mapping["BatchSize"] = 500.into();
    mapping["MaximumBatchingWindowInSeconds"] = 300.into();
    mapping["ProvisionedPollerConfig"] = json!({"MinimumPollers": 2, "MaximumPollers": 10});
    let list = json!({"EventSourceMappings": [mapping]});
    let told = doctor_with("event-source-mappings", (200, list.to_string()));
    told.expect(1, &["fail  LI002", "VisibilityTimeout=480", "warn  LI010"]);
    assert!(!told.output.contains("fail  LI003"), "{told:?}");
}

#[test]
fn a_queue_that_the_function_does_not_name_fails_with_the_value_that_names_it() {
    let doctor = |environment: Value| {
        let function = json!({"Timeout": 30, "Environment": environment});
        doctor_with("/configuration", (200, function.to_string()))
    };
    let refunds = "arn:aws:sqs:us-east-1:0:refunds";
    for (named, fixed) in [
        ("", ORDERS.to_owned()),
        ("orders", ORDERS.to_owned()),
        (refunds, format!("{refunds},{ORDERS}")),
    ] {
        let fix = format!("{NAMED}: {fixed} ");
        doctor(json!({"Variables": {NAMED: named}})).expect(1, &["fail  LI043", &fix]);
        doctor(json!({"Variables": {NAMED: fixed.replace(',', " , ")}})).expect(3, &["0 failed"]);
    }
    let hidden = doctor(json!({"Error": {"ErrorCode": "KMSAccessDenied"}}));
    hidden.expect(3, &["named queue: Lambda does not show its variables"]);
}

#[test]
fn a_mapping_without_the_setting_is_told_only_of_the_setting() {
    let queue = "arn:aws:sqs:us-east-1:0:refunds";
    let list = json!({"EventSourceMappings": [{"FunctionArn": "pay", "EventSourceArn": queue}]});
    let told = doctor_with("event-source-mappings", (200, list.to_string()));
    told.expect(1, &["fail  LI001"]);
    assert!(!told.output.contains(NAMED), "{told:?}");
}

#[test]
fn a_deployed_function_without_protection_fails() {
    let function = json!({"Environment": {"Variables": {"IDEMPOTENCY_DISABLED": "pay"}}});
    doctor_with("/configuration", (200, function.to_string())).expect(1, &["fail  LI036"]);
}

#[test]
fn the_command_for_the_log_level_keeps_the_log_group() {
    let function = json!({
        "LoggingConfig": {"ApplicationLogLevel": "WARN", "LogGroup": "mine"},
        "Environment": {"Variables": {NAMED: ORDERS}},
    });
    doctor_with("/configuration", (200, function.to_string())).expect(
        3,
        &["LogFormat=JSON,LogGroup=mine,ApplicationLogLevel=INFO"],
    );
}

fn simulated(decision: &str, detail: &str) -> Told {
    doctor_with("POST /", (200, simulation(decision, detail)))
}

#[test]
fn a_simulation_is_read_to_its_last_page() {
    let endpoint = Endpoint::reading(|operation, _, request| match operation {
        "POST /" if request.to_string().contains("Marker=next") => {
            (200, simulation("implicitDeny", ""))
        }
        "POST /" => {
            let end = "</EvaluationResults><IsTruncated>true</IsTruncated><Marker>next</Marker>";
            (
                200,
                simulation("allowed", "").replace("</EvaluationResults>", end),
            )
        }
        _ => any_answer(),
    });
    let told = endpoint.run(&["doctor", "--function", "pay", "--table", "records"]);
    told.expect(1, &["the function's role lacks a, a, a, a on records"]);
}

fn simulation(decision: &str, detail: &str) -> String {
    let results = format!("<member><EvalActionName>a</EvalActionName><EvalDecision>{decision}</EvalDecision>{detail}</member>").repeat(4);
    format!(
        "<SimulatePrincipalPolicyResponse><SimulatePrincipalPolicyResult><EvaluationResults>{results}\
         </EvaluationResults></SimulatePrincipalPolicyResult></SimulatePrincipalPolicyResponse>"
    )
}

#[test]
fn a_simulation_that_lacks_a_value_decides_nothing() {
    let detail = "<MissingContextValues><member>aws:SourceVpce</member></MissingContextValues>";
    simulated("allowed", detail).expect(3, &["lacks aws:SourceVpce"]);
}

#[test]
fn an_implicit_denial_does_not_blame_the_keys_of_other_statements() {
    let detail = "<MissingContextValues><member>ecs:cluster</member><member>iam:PassedToService</member></MissingContextValues>";
    let said = "denies a on records, which is wrong only if a statement about that action has a Condition on ecs:cluster or iam:PassedToService";
    simulated("implicitDeny", detail).expect(3, &[said]);
}

#[test]
fn the_fix_of_a_deployed_role_fits_a_template_with_or_without_a_role() {
    let place = "in the policies of that function, or in a policy document of its Role";
    simulated("implicitDeny", "").expect(1, &["fail  LI021", place]);
}

const BY_THE_ORGANIZATION: &str = "<OrganizationsDecisionDetail><AllowedByOrganizations>false</AllowedByOrganizations></OrganizationsDecisionDetail>";

#[test]
fn a_denial_by_the_organization_alone_is_not_checked() {
    for decision in ["implicitDeny", "explicitDeny"] {
        simulated(decision, BY_THE_ORGANIZATION).expect(3, &["0 failed", "organization's policy"]);
    }
}

const BY_THE_BOUNDARY: &str = "<PermissionsBoundaryDecisionDetail><AllowedByPermissionsBoundary>false</AllowedByPermissionsBoundary></PermissionsBoundaryDecisionDetail>";

#[test]
fn an_implicit_denial_by_the_boundary_fails_whatever_the_organization_says() {
    for organization in ["", BY_THE_ORGANIZATION] {
        simulated("implicitDeny", &format!("{organization}{BY_THE_BOUNDARY}"))
            .expect(1, &["fail  LI021", "is denied"]);
    }
}

/// IAM gives this answer for a `Deny` unless `aws:SourceVpce` matches, and names no missing key.
#[test]
fn an_explicit_denial_is_not_checked() {
    let statement = "<MatchedStatements><member><SourcePolicyId>own</SourcePolicyId></member></MatchedStatements>";
    for boundary in ["", BY_THE_BOUNDARY] {
        let told = simulated("explicitDeny", &format!("{statement}{boundary}"));
        told.expect(3, &["0 failed", "a Deny matches a on records"]);
        assert!(!told.output.contains("remove the Deny"), "{told:?}");
    }
}

#[test]
fn an_outbox_that_the_simulation_can_t_recognize_is_told_the_option() {
    let endpoint = Endpoint::new(|operation, _| {
        if operation.trim_end_matches('?') == "POST /" {
            let key = "<MissingContextValues><member>ecs:cluster</member></MissingContextValues>";
            return (200, simulation("implicitDeny", key));
        }
        let queue = "https://sqs.us-east-1.amazonaws.com/123456789012/mail";
        let variables = json!({"OUTBOX_TABLE": "outbox", "MAIL_QUEUE": queue});
        let all = json!({
            "FunctionName": "pay", "EventSourceMappings": [], "Environment": {"Variables": variables}, "Table": {},
        });
        (200, all.to_string())
    });
    let told = endpoint.run(&["doctor", "--function", "pay", "--table", "records"]);
    let mut lines = told.output.lines();
    let line = lines.find(|line| line.contains("not checked  the outbox of pay"));
    let is_told = |line: &str| line.contains("ecs:cluster") && line.contains("--outbox-variable");
    assert!(line.is_some_and(is_told), "{told:?}");
}

#[test]
fn the_consumption_mode_of_each_kind_of_kafka_is_read() {
    for config in ["AmazonManagedKafka", "SelfManagedKafka"] {
        for (mode, is_shared) in [("Queue", true), ("Stream", false)] {
            let mut mapping = reader("pay");
            mapping["EventSourceArn"] = "arn:aws:kafka:us-east-1:0:cluster/c/1".into();
            mapping["Topics"] = json!(["orders"]);
            mapping[format!("{config}EventSourceConfig")] = json!({"ConsumptionMode": mode});
            let list = json!({"EventSourceMappings": [mapping]});
            let told = doctor_with("event-source-mappings", (200, list.to_string()));
            let is_told = told.output.contains("only before the first deployment");
            assert_eq!(is_told, is_shared, "{told:?}");
        }
    }
}

#[test]
fn the_simulation_gets_the_region_and_the_role() {
    let endpoint = account_with("POST /", (200, simulation("allowed", "")));
    endpoint.run(&["doctor", "--function", "pay"]);
    let form = endpoint.request("POST /").to_string();
    for (number, name, value) in [
        (1, "PrincipalArn", "worker"),
        (2, "RequestedRegion", "us-east-1"),
    ] {
        let entry = format!("ContextEntries.member.{number}");
        for part in [
            format!("{entry}.ContextKeyName=aws%3A{name}"),
            format!("{entry}.ContextKeyValues.member.1={value}"),
        ] {
            assert!(form.contains(&part), "{part} is not in {form}");
        }
    }
}

#[test]
fn a_deployed_variable_counts_before_the_table_option() {
    let function =
        json!({"Environment": {"Variables": {"IDEMPOTENCY_TABLE": "mine", NAMED: ORDERS}}});
    doctor_with("/configuration", (200, function.to_string())).expect(3, &["pass  mine"]);
}

#[test]
fn a_mapping_of_the_stack_is_checked_with_its_function_from_elsewhere() {
    for (id, code, said) in [("m", 1, "LI001  pay"), ("gone", 3, "the mapping gone")] {
        let stack = format!(
            "<ListStackResourcesResponse><ListStackResourcesResult><StackResourceSummaries><member>\
             <ResourceType>AWS::Lambda::EventSourceMapping</ResourceType><PhysicalResourceId>{id}</PhysicalResourceId>\
             </member></StackResourceSummaries></ListStackResourcesResult></ListStackResourcesResponse>"
        );
        let mut mapping = reader("pay:live");
        (mapping["UUID"], mapping["FunctionResponseTypes"]) = (json!("m"), json!([]));
        let endpoint = Endpoint::new(move |_, number| match number {
            0 => (200, stack.clone()),
            _ => (200, json!({"EventSourceMappings": [mapping]}).to_string()),
        });
        endpoint
            .run(&["doctor", "--stack", "s"])
            .expect(code, &[said]);
    }
}

#[test]
fn a_function_of_another_region_is_rejected() {
    let arn = "arn:aws:lambda:eu-west-1:1:function:pay";
    Endpoint::new(|_, _| error("AccessDenied", "no"))
        .run(&["doctor", "--function", arn])
        .expect(2, &["AWS_REGION=eu-west-1"]);
}

#[test]
fn a_function_of_another_account_is_rejected() {
    let [own, other] =
        [1, 2].map(|account| format!("arn:aws:lambda:us-east-1:{account}:function:pay"));
    let all = json!({"EventSourceMappings": [reader(&own)]});
    Endpoint::new(move |_, _| (200, all.to_string()))
        .run(&["doctor", "--function", &other])
        .expect(2, &["not in the account 1"]);
}

#[test]
fn a_deployed_function_without_any_concurrency_fails() {
    let none = json!({"ReservedConcurrentExecutions": 0});
    doctor_with("/concurrency", (200, none.to_string()))
        .expect(1, &["fail  LI038", "delete-function-concurrency"]);
}

#[test]
fn a_deployed_reader_with_another_table_fails() {
    let endpoint = Endpoint::new(|operation, _| {
        let variables = json!({"IDEMPOTENCY_TABLE": operation.split('/').nth(3).unwrap_or("")});
        let all = json!({"EventSourceMappings": [reader("pay"), reader("green")], "Environment": {"Variables": variables}});
        (200, all.to_string())
    });
    endpoint.run(&["doctor", "--function", "pay"]).expect(
        1,
        &[
            "green reads the same queue with another idempotency table",
            "the same table",
        ],
    );
}

#[test]
fn a_deployed_reader_that_deletes_its_failures_is_named() {
    let mut green = reader("green");
    green["FunctionResponseTypes"] = json!([]);
    let both = json!({"EventSourceMappings": [reader("pay"), green]});
    let told = doctor_with("event-source-mappings", (200, both.to_string()));
    assert!(
        told.output.contains("green reads the same queue without"),
        "{told:?}"
    );
}

#[test]
fn a_deployed_reader_of_the_dead_letters_is_named() {
    let mut notify = reader("notify");
    notify["EventSourceArn"] = json!("arn:aws:sqs:us-east-1:0:dead");
    let both = json!({"EventSourceMappings": [reader("pay"), notify]});
    let told = doctor_with("event-source-mappings", (200, both.to_string()));
    assert!(
        told.output.contains("notify reads the dead-letter queue"),
        "{told:?}"
    );
}

#[test]
fn the_age_of_a_deployed_mapping_is_compared_with_its_stream() {
    for (service, said) in [
        ("dynamodb", "fail  LI027"),
        ("kinesis", "not checked  pay from s: limit of attempts"),
    ] {
        let mut mapping = reader("pay");
        mapping["EventSourceArn"] = format!("arn:aws:{service}:us-east-1:0:stream/s").into();
        mapping["MaximumRecordAgeInSeconds"] = 86_400.into();
        let list = json!({"EventSourceMappings": [mapping]});
        doctor_with("event-source-mappings", (200, list.to_string())).expect(1, &[said]);
    }
}

#[test]
fn the_command_for_a_queue_does_not_change_its_namesake() {
    doctor_with("GetQueueAttributes", (200, "{}".to_owned()))
        .expect(1, &["--queue-name orders --queue-owner-aws-account-id 0 "]);
}

#[test]
fn an_alias_that_no_mapping_invokes_does_not_hide_those_of_its_function() {
    Endpoint::new(|_, _| {
        (
            200,
            json!({"EventSourceMappings": [reader("pay")]}).to_string(),
        )
    })
    .run(&["doctor", "--function", "pay:live"])
    .expect(
        3,
        &[
            "not checked  the queues and streams of pay",
            "pass --function pay",
        ],
    );
}

#[test]
fn a_table_is_not_taken_for_its_namesake_in_another_account() {
    let endpoint = Endpoint::new(|operation, _| {
        let account = u8::from(operation.contains("green"));
        let variables = json!({"IDEMPOTENCY_TABLE": format!("arn:aws:dynamodb:us-east-1:{account}:table/records")});
        let all = json!({"EventSourceMappings": [reader("pay"), reader("green")], "Environment": {"Variables": variables}});
        (200, all.to_string())
    });
    endpoint
        .run(&["doctor", "--function", "pay"])
        .expect(1, &["fail  LI035"]);
}

#[test]
fn the_outbox_of_an_alias_is_read_by_its_arn() {
    let arn = "arn:aws:dynamodb:us-east-1:2:table/outbox";
    let endpoint = Endpoint::new(move |operation, _| {
        let variables = json!({"BOX": if operation.contains("live") { arn } else { "" }});
        let all = json!({"EventSourceMappings": [reader("pay:live")], "Environment": {"Variables": variables}, "Table": {}});
        (200, all.to_string())
    });
    endpoint
        .run(&["doctor", "--function", "pay", "--outbox-variable", "BOX"])
        .expect(1, &["fail  LI041"]);
    assert_eq!(endpoint.request("DescribeTable")["TableName"], arn);
}

#[test]
fn the_table_of_another_reader_is_not_assumed_to_be_the_same() {
    let hidden = json!({"Error": {"ErrorCode": "AccessDeniedException"}});
    let namesake =
        json!({"Variables": {"IDEMPOTENCY_TABLE": "arn:aws:dynamodb:us-east-1:2:table/records"}});
    for (state, theirs, said) in [
        ("Enabled", hidden, "does not show its variables"),
        ("Enabled", namesake.clone(), "fail  LI035"),
        ("Disabled", namesake, "disable the other reader first"),
    ] {
        let mut readers = ["pay", "arn:aws:lambda:us-east-1:0:function:green"].map(reader);
        readers[0]["State"] = state.into();
        Endpoint::new(move |operation, _| {
            let environment = operation.contains("green").then_some(&theirs);
            (
                200,
                json!({"EventSourceMappings": readers, "Environment": environment}).to_string(),
            )
        })
        .run(&["doctor", "--function", "pay", "--table", "records"])
        .expect(1, &[said]);
    }
}

#[test]
fn a_reader_in_another_language_does_not_pass_by_its_variables() {
    for (python, said) in [
        ("/pay/", "pass --function pay:live"),
        ("live", "does not protect"),
        ("old", "old reads the same queue without the crate"),
    ] {
        Endpoint::new(move |operation, _| {
            if operation.trim_end_matches('?') == "POST /" {
                return (200, simulation("implicitDeny", ""));
            }
            let runtime = if operation.contains(python) {
                "python3.13"
            } else {
                "provided.al2023"
            };
            let all = json!({
                "Runtime": runtime,
                "EventSourceMappings": [reader("pay:live"), reader("old")],
                "Environment": {"Variables": {"IDEMPOTENCY_TABLE": "records"}}, "Table": {},
            });
            (200, all.to_string())
        })
        .run(&["doctor", "--function", "pay"])
        .expect(1, &[said]);
    }
}

#[test]
fn one_alias_does_not_hide_the_mapping_of_another() {
    let readers = ["blue", "green"].map(|alias| {
        let mut mapping = reader(&format!("pay:{alias}"));
        (mapping["UUID"], mapping["FunctionResponseTypes"]) = (json!(alias), json!([]));
        mapping
    });
    let list = json!({"EventSourceMappings": readers}).to_string();
    let endpoint = Endpoint::new(move |_, _| (200, list.clone()));
    endpoint
        .run(&["doctor", "--function", "pay"])
        .expect(1, &["--uuid blue", "--uuid green"]);
    endpoint
        .run(&["doctor", "--function", "pay:blue"])
        .expect(1, &["--function pay checks all"]);
}

/// Runs `doctor` on `pay`. All functions share their table and a role that may do anything.
fn doctor_next_to(other: Value) -> Told {
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:us-east-1:0:dead"}).to_string();
    let endpoint = Endpoint::new(move |operation, _| {
        let runtime = if operation.contains("python") {
            "python3.13"
        } else {
            "provided.al2023"
        };
        let all = json!({
            "Runtime": runtime, "Role": "shared", "QueueUrl": "url", "Table": {},
            "EventSourceMappings": [reader("pay"), other],
            "Environment": {"Variables": {"IDEMPOTENCY_TABLE": "records"}},
            "Attributes": {"RedrivePolicy": policy},
        });
        match operation.trim_end_matches('?') {
            "POST /" => (200, simulation("allowed", "")),
            _ => (200, all.to_string()),
        }
    });
    endpoint.run(&["doctor", "--function", "pay"])
}

#[test]
fn a_shared_role_does_not_vouch_for_a_reader_in_another_language() {
    let is_unchecked = |name| {
        doctor_next_to(reader(name))
            .output
            .contains("without the crate")
    };
    assert_eq!(["rust", "python"].map(is_unchecked), [false, true]);
}

#[test]
fn a_reader_of_dead_letters_has_to_take_all_and_list_its_failures() {
    let is_unchecked = |mapping| {
        doctor_next_to(mapping)
            .output
            .contains("reads the dead-letter queue")
    };
    let mut retry = reader("retry");
    retry["EventSourceArn"] = json!("arn:aws:sqs:us-east-1:0:dead");
    assert!(!is_unchecked(retry.clone()));
    let mut choosy = retry.clone();
    choosy["FilterCriteria"] = json!({"Filters": [{"Pattern": "{}"}]});
    assert!(is_unchecked(choosy));
    retry["FunctionResponseTypes"] = json!([]);
    assert!(is_unchecked(retry));
}

#[test]
fn the_table_option_does_not_vouch_for_another_reader_with_the_same_role() {
    let is_unchecked = |name| {
        let both = json!({"EventSourceMappings": [reader("pay"), reader(name)]});
        let told = doctor_with("event-source-mappings", (200, both.to_string()));
        told.output.contains("names no table")
    };
    assert_eq!(["pay:live", "legacy"].map(is_unchecked), [false, true]);
}

#[test]
fn a_function_on_managed_instances_is_checked_as_it_was_published() {
    let endpoint = Endpoint::new(|operation, _| {
        let is_published = operation.contains("PUBLISHED");
        let answer = if operation.contains("event-source-mappings") {
            json!({"EventSourceMappings": [{
                "FunctionArn": "arn:aws:lambda:us-east-1:0:function:pay",
                "EventSourceArn": "arn:aws:sqs:us-east-1:0:orders",
            }]})
        } else if operation.contains("/configuration") {
            let variables = if is_published {
                json!({"IDEMPOTENCY_DISABLED": "pay"})
            } else {
                json!({})
            };
            json!({"FunctionName": "pay", "Environment": {"Variables": variables}, "CapacityProviderConfig": {}})
        } else {
            return (403, json!({"__type": "AccessDeniedException"}).to_string());
        };
        (200, answer.to_string())
    });
    let told = endpoint.run(&["doctor", "--function", "pay", "--table", "records"]);
    told.expect(
        1,
        &["LI036", "source mapping invokes pay:$LATEST.PUBLISHED"],
    );
}

/// `refund` runs on Managed Instances. Its variable was corrected, but no version was published since.
#[test]
fn another_reader_on_managed_instances_is_checked_as_it_was_published() {
    for is_alias in [true, false] {
        let endpoint = Endpoint::new(move |operation, _| {
            let reader = |name: &str| {
                json!({"UUID": name,
                "FunctionArn": format!("arn:aws:lambda:us-east-1:0:function:{name}"),
                "EventSourceArn": "arn:aws:sqs:us-east-1:0:orders",
                "FunctionResponseTypes": ["ReportBatchItemFailures"]})
            };
            let function = |name: &str, table: &str| {
                json!({"FunctionName": name, "Timeout": 30, "Role": name,
                "Environment": {"Variables": {"IDEMPOTENCY_TABLE": table}}})
            };
            let answer = if operation.contains("event-source-mappings") {
                json!({"EventSourceMappings": [reader("pay"), reader(if is_alias { "refund:live" } else { "refund" })]})
            } else if operation.contains("refund") {
                let is_published = operation.contains("PUBLISHED") || operation.contains("live");
                let mut found = function(
                    "refund",
                    if is_published {
                        "old-records"
                    } else {
                        "records"
                    },
                );
                found["CapacityProviderConfig"] = json!({});
                found
            } else if operation.contains("/configuration") {
                function("pay", "records")
            } else if operation == "DescribeTable" {
                json!({"Table": {"TableArn": "arn:aws:dynamodb:us-east-1:0:table/records",
                    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
                    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}})
            } else if operation == "POST /" {
                let results = "<member><EvalActionName>a</EvalActionName><EvalDecision>allowed</EvalDecision></member>".repeat(9);
                return (
                    200,
                    format!(
                        "<SimulatePrincipalPolicyResponse><SimulatePrincipalPolicyResult><EvaluationResults>{results}</EvaluationResults></SimulatePrincipalPolicyResult></SimulatePrincipalPolicyResponse>"
                    ),
                );
            } else {
                return error("AccessDeniedException", "no");
            };
            (200, answer.to_string())
        });
        let told = endpoint.run(&["doctor", "--function", "pay"]);
        told.expect(1, &["fail  LI035"]);
    }
}
