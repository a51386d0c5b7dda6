//! Values that depend on parameters, or that only a deployment knows.

use lambda_idempotency_rules::Settings;
use lambda_idempotency_rules::template::Template;

use crate::stack::{STREAM, Stack};
use crate::support::codes;

const HOME: &str = "conditions/Home: !Equals [!Ref AWS::Region, eu-west-1]";
const STORED: &str =
    "parameters/P: { Type: AWS::SSM::Parameter::Value<String>, Default: /app/level }";

#[test]
fn both_branches_of_an_open_condition_are_checked() {
    for condition in [
        HOME,
        "conditions/Home: !Equals [!Ref P, prod]",
        "conditions/Home: !Equals [!Ref P, prod] | parameters/P: { Type: String }",
        "conditions/Home: !Equals [!Ref P, prod] | parameters/P: { Default: dev }",
        "conditions/Home: !Equals [prod, !Ref P] | parameters/P: { Default: prod }",
        "conditions/Home: !Equals [!Sub '${P}', prod] | parameters/P: { Default: dev }",
        "conditions/Home: !Equals [!Ref P, !Ref Q] | parameters/P: { Default: dev } | parameters/Q: { Default: prod }",
        "conditions/Home: !Equals [!Select [0, !Split ['-', !Ref P]], prod] | parameters/P: { Default: dev }",
        "conditions/Home: !Equals [!Select [0, !Split ['-', !Ref AWS::StackName]], prod]",
    ] {
        Stack::good().with(STORED).with(condition).expect(&[
            ("queue/VisibilityTimeout: !If [Home, 30, 180]", "LI002"),
            ("queue/VisibilityTimeout: !If [Home, 180, 30]", "LI002"),
            ("queue/VisibilityTimeout: !If [Home, 60, 180] | function/Timeout: !If [Home, 10, 30]", ""),
        ]);
    }
}

#[test]
fn a_region_has_one_value_and_each_row_of_its_map_is_checked() {
    let stack = Stack::good().with(HOME).with("conditions/Away: !Equals [!Ref AWS::Region, us-east-1]
        top/Mappings: { By: { eu-west-1: { Good: 180, Bad: 180 }, us-east-1: { Good: 200, Bad: 30 } } }");
    stack.expect(&[
        ("queue/VisibilityTimeout: !If [Home, !If [Away, 30, 180], 180]", ""),
        ("queue/VisibilityTimeout: !FindInMap [By, !Ref AWS::Region, Good]", ""),
        ("queue/VisibilityTimeout: !FindInMap [By, !Ref AWS::Region, Good, { DefaultValue: 30 }]", "LI002"),
        ("parameters/P: { Default: Good } | queue/VisibilityTimeout: !FindInMap [By, us-east-1, !Ref P]", "LI002"),
    ]);
    let bad = stack.with("queue/VisibilityTimeout: !FindInMap [By, !Ref AWS::Region, Bad]");
    assert_eq!(
        bad.report().problems[0].parameters.as_deref(),
        Some("AWS::Region=us-east-1")
    );
    let settings = Settings {
        parameters: [("AWS::Region".to_owned(), "eu-west-1".to_owned())].into(),
        ..Settings::default()
    };
    assert_eq!(
        Template::parse(&bad.text("top"))
            .unwrap()
            .check(&settings)
            .unwrap()
            .problems,
        []
    );
}

#[test]
fn a_value_of_the_deployment_never_passes() {
    Stack::good().with(STORED).expect(&[
        ("log/ApplicationLogLevel: !Ref P", "LI023?"),
        ("log/ApplicationLogLevel: '{{resolve:ssm:level}}'", "LI023?"),
        ("log/ApplicationLogLevel: !GetAtt Custom.Level", "LI023?"),
        ("log/Fn::Transform: { Name: AWS::Include }", "LI023? LI024?"),
        (
            "event/FunctionResponseTypes: !Split [',', !ImportValue types]",
            "LI001?",
        ),
        ("top/Transform: [Count]", "all?"),
        ("resources/Fn::ForEach::More: [Name, !Ref P, {}]", "all?"),
    ]);
}

#[test]
fn an_unread_part_hides_only_what_depends_on_it() {
    Stack::good().expect(&[
        (
            "event/Queue: !ImportValue orders | event/FunctionResponseTypes | event/BatchSize: 11",
            "LI001 LI003 LI002? LI008? LI009? LI010? LI011? LI012? LI013? LI034?",
        ),
        (
            "redrive/deadLetterTargetArn: !ImportValue dead | redrive/maxReceiveCount: 1",
            "LI009 LI011? LI012? LI013? LI034?",
        ),
        (
            "variables/IDEMPOTENCY_TABLE",
            "LI014? LI015? LI016? LI017? LI018? LI019? LI021?",
        ),
    ]);
}

#[test]
fn records_outlive_the_data_of_a_stream() {
    Stack::good().with(STREAM).expect(&[
        ("stream/RetentionPeriodHours: 1440", ""),
        ("stream/RetentionPeriodHours: 1441", "LI013"),
        ("event/Stream: !ImportValue readings", "LI013?"),
        (
            "event/Stream: !ImportValue readings | variables/RETENTION_DAYS: 0",
            "LI013",
        ),
    ]);
}

#[test]
fn flags_that_do_not_meet_are_not_combined() {
    let mut stack = Stack::good().with("function/Events");
    let mut statements = String::new();
    for n in 0..40 {
        stack = stack.with(&format!("parameters/P{n}: {{ AllowedValues: [a, b] }} | conditions/C{n}: !Equals [!Ref P{n}, b]
            resources/F{n}: {{ Type: AWS::Serverless::Function, Condition: C{n}, Properties: @function@ }}"));
        statements += &format!(
            "!If [C{n}, {{ Effect: Allow, Action: sns:Publish, Resource: topic }}, !Ref AWS::NoValue], "
        );
    }
    let stack = stack.with(&format!(
        "function/Policies: [{{ Statement: [{statements} @statement@] }}]"
    ));
    stack.expect(&[
        ("", ""),
        ("function/Timeout: !If [C1, !If [C2, 3, 30], 30]", "LI020"),
    ]);
}

#[test]
fn optional_resources_of_one_statement_are_not_combined() {
    let (mut stack, mut tables) = (Stack::good(), String::new());
    for n in 0..15 {
        stack = stack.with(&format!(
            "parameters/P{n}: {{ AllowedValues: [a, b] }} | conditions/C{n}: !Equals [!Ref P{n}, b]"
        ));
        tables += &format!("!If [C{n}, table-{n}, !Ref AWS::NoValue], ");
    }
    let with = |records: &str| format!("statement/Resource: [{tables}{records}]");
    stack.expect(&[
        (&with("!GetAtt Records.Arn"), ""),
        (
            &with("!If [C1, !GetAtt Records.Arn, !Ref AWS::NoValue]"),
            "LI021",
        ),
    ]);
}

#[test]
fn the_alarms_of_other_queues_are_not_combined() {
    let mut stack = Stack::good();
    for n in 0..15 {
        stack = stack.with(&format!(
            "parameters/P{n}: {{ AllowedValues: [a{n}, b{n}] }}
            resources/Q{n}: {{ Type: AWS::SQS::Queue, Properties: {{ QueueName: !Ref P{n} }} }}
            resources/A{n}: {{ Type: AWS::CloudWatch::Alarm, Properties: @a{n}@ }}
            a{n}/MetricName: ApproximateAgeOfOldestMessage | a{n}/Namespace: AWS/SQS
            a{n}/Dimensions: [{{ Name: QueueName, Value: !GetAtt Q{n}.QueueName }}]"
        ));
    }
    stack.expect(&[
        ("", ""),
        (
            "dead/Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetterQueue.Arn }]",
            "LI034",
        ),
    ]);
}

#[test]
fn the_optional_names_of_other_resources_are_not_combined() {
    let (mut stack, mut policies) = (Stack::good(), String::new());
    for n in 0..15 {
        stack = stack.with(&format!(
            "parameters/P{n}: {{ Default: '' }} | conditions/C{n}: !Equals [!Ref P{n}, '']
            resources/Q{n}: {{ Type: AWS::SQS::Queue, Properties: @q{n}@ }}
            q{n}/QueueName: !If [C{n}, !Ref AWS::NoValue, name-{n}]
            resources/Of{n}: {{ Type: AWS::SQS::QueuePolicy, Properties: {{ Queues: [!Ref Q{n}] }} }}
            resources/A{n}: {{ Type: AWS::CloudWatch::Alarm, Properties: @a{n}@ }}
            a{n}/MetricName: ApproximateAgeOfOldestMessage | a{n}/Namespace: AWS/SQS
            a{n}/Dimensions: [{{ Name: QueueName, Value: !If [C{n}, one, other] }}]
            resources/A{n}Log: {{ Type: AWS::Logs::MetricFilter, Properties: {{ LogGroupName: !If [C{n}, a, b] }} }}"
        ));
        policies +=
            &format!("{{ SQSSendMessagePolicy: {{ QueueName: !GetAtt Q{n}.QueueName }} }}, ");
    }
    let policies = format!("function/Policies: [{policies}{{ Statement: @statement@ }}]");
    stack.with(&policies).expect(&[
        ("", ""),
        (
            "resources/Of7: { Type: AWS::SQS::QueuePolicy, Properties: @denial@ }
            denial/Queues: [!If [C7, !Ref Q7, !Ref Orders]]
            denial/PolicyDocument: { Statement: { Effect: Deny, Principal: '*', Action: 'sqs:*', Resource: '*' } }",
            "LI021",
        ),
    ]);
}

#[test]
fn a_condition_around_all_properties_hides_none() {
    let stack = Stack::good().with(HOME).with(
        "events/In: { Type: SQS, Properties: !If [Home, @event@, @one@] }
        one/Queue: !GetAtt Orders.Arn | one/FunctionResponseTypes: [ReportBatchItemFailures]
        events/Other: { Type: SQS, Properties: !If [Home, @event@, @event@] }",
    );
    stack.expect(&[
        ("", ""),
        ("one/FilterCriteria: { Filters: [{ Pattern: a }] }", "LI035"),
        (
            "resources/Of: { Type: AWS::SQS::QueuePolicy, Properties: !If [Home, @denial@, { Queues: [] }] }
            denial/Queues: [!Ref Orders]
            denial/PolicyDocument: { Statement: { Effect: Deny, Principal: '*', Action: 'sqs:*', Resource: '*' } }",
            "LI021",
        ),
    ]);
}

#[test]
fn an_assumed_retention_is_named() {
    let text = Stack::good().with("variables/TTL: 3600").text("top");
    for (variable, said, unchecked) in [
        ("RETENTION_DAYS", "60 days", 0),
        ("TLL", "60 days", 1),
        ("TTL", "3600 days", 1),
    ] {
        let settings = Settings {
            retention_variable: variable.to_owned(),
            ..Settings::default()
        };
        let report = Template::parse(&text).unwrap().check(&settings).unwrap();
        assert!(report.notes[0].contains(said), "{report:?}");
        assert_eq!(report.unchecked.len(), unchecked);
    }
}

#[test]
fn a_queue_of_another_account_is_not_the_one_of_the_same_name() {
    let stack = Stack::good().with("queue/QueueName: q | event/Queue: arn:aws:sqs:us-east-1:1:q");
    for (account, is_found) in [("1", true), ("2", false)] {
        let settings = Settings {
            parameters: [("AWS::AccountId".to_owned(), account.to_owned())].into(),
            ..Settings::default()
        };
        let report = Template::parse(&stack.text("top"))
            .unwrap()
            .check(&settings)
            .unwrap();
        assert_eq!(
            report.passed.iter().any(|one| one.code == "LI002"),
            is_found
        );
    }
}

#[test]
fn a_composite_key_depends_on_the_code() {
    let key = "[{ AttributeName: pk, AttributeType: S }, { AttributeName: sk, AttributeType: S }]";
    Stack::good().expect(&[(
        &format!("table/KeySchema: {key} | table/AttributeDefinitions: {key}"),
        "LI014?",
    )]);
}

#[test]
fn each_row_and_default_that_a_parameter_can_reach_is_checked() {
    let stack = Stack::good().with(
        "parameters/P: { Default: dev }
        top/Mappings: { By: { dev: { Good: 180, Bad: 180 }, prod: { Good: 200, Bad: 30 } } }",
    );
    let bad = "queue/VisibilityTimeout: !FindInMap [By, !Sub '${P}', Bad]";
    stack.expect(&[
        (bad, "LI002"),
        (&bad.replace("Bad", "Good"), ""),
        (
            &format!("{bad} | parameters/P: {{ AllowedValues: [dev] }}"),
            "",
        ),
        (
            "queue/VisibilityTimeout: !FindInMap [By, !Ref P, Good, { DefaultValue: 30 }]",
            "LI002",
        ),
    ]);
    assert_eq!(
        stack.with(bad).report().problems[0].parameters.as_deref(),
        Some("P=prod")
    );
}

#[test]
#[rustfmt::skip]
fn a_rule_that_rejects_a_default_hides_no_stage() {
    let stack = Stack::good().with("parameters/Stage: { AllowedValues: [dev, prod] } | parameters/P: { Default: 180 }
        conditions/Prod: !Equals [!Ref Stage, prod]
        top/Rules: { Live: { RuleCondition: !Equals [!Ref Stage, prod], Assertions: [@test@] } }");
    for test in [
        "!Not [!Equals [!Ref P, 180]]",
        "!Contains [[200, 300], !Ref P]",
        "!Not [!Equals [!Ref P, !Ref Q]] | parameters/Q: { Default: 180 }",
        "!Not [!Contains [!Ref P, a]] | parameters/P: { Type: CommaDelimitedList, Default: a }",
        "!Or [!Equals [!Ref Stage, dev], !Equals [200, !Ref P]]",
    ] {
        stack.with(&format!("test/Assert: {test}")).expect(&[
            ("queue/VisibilityTimeout: !If [Prod, 30, 180]", "LI002"),
            ("queue/VisibilityTimeout: !If [Prod, 200, 180]", ""),
        ]);
    }
    stack.expect(&[("test/Assert: !Or [!Equals [!Ref P, 1], !Equals [!Ref P, 180]] | queue/VisibilityTimeout: !Ref P", "")]);
}

#[test]
#[rustfmt::skip]
fn a_map_hides_no_stage_that_does_not_use_it() {
    let stack = Stack::good().with("parameters/P: { Default: dev } | conditions/Dev: !Equals [!Ref P, dev]
        top/Mappings: { By: { dev: { V: 180 } } } | queue/VisibilityTimeout: !If [Dev, 180, 30]");
    stack.expect(&[
        ("queue/VisibilityTimeout: !If [Dev, !FindInMap [By, !Ref P, V], 30]", "LI002"),
        ("resources/A: { Type: AWS::SNS::Topic, Condition: Dev, Properties: { TopicName: !FindInMap [By, !Ref P, V] } }", "LI002"),
        ("function/MemorySize: !FindInMap [By, !Ref P, V]", ""),
        ("parameters/P: { Type: String } | resources/A: { Type: AWS::CloudWatch::Alarm, Condition: Dev, Properties: @a@ }
            a/MetricName: !FindInMap [By, !Ref P, V]", "LI002"),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_loop_that_depends_on_the_stage_does_not_pass_by_its_default() {
    Stack::good().with("top/Mappings: { By: { dev: { All: [a] }, prod: { All: [a, b] } } }
        resources/Fn::ForEach::More: [Name, !FindInMap [By, !Ref P, All], {}]").expect(&[
        ("parameters/P: { Default: dev }", "all?"),
        ("parameters/P: { Default: dev, AllowedValues: [dev] }", ""),
    ]);
}

#[test]
fn a_deny_for_another_account_does_not_count() {
    let stack = Stack::good().with(
        "table/ResourcePolicy: { Statement: @deny@ } | deny/Effect: Deny
        deny/Action: '*' | deny/Resource: '*' | deny/Principal: { AWS: 'arn:aws:iam::1:root' }",
    );
    for (account, is_denied) in [("1", true), ("2", false)] {
        let settings = Settings {
            parameters: [("AWS::AccountId".to_owned(), account.to_owned())].into(),
            ..Settings::default()
        };
        let report = Template::parse(&stack.text("top"))
            .unwrap()
            .check(&settings)
            .unwrap();
        assert_eq!(
            report.problems.iter().any(|one| one.code == "LI021"),
            is_denied
        );
    }
}

#[test]
#[rustfmt::skip]
fn a_runtime_from_a_map_of_regions_tells_the_language() {
    let stack = Stack::good().with("top/Mappings: { By: { eu-west-1: { V: nodejs22.x } } }
        function/Runtime: !FindInMap [By, !Ref AWS::Region, V]");
    assert!(stack.report().notes.concat().contains("built for nodejs22.x"));
}

#[test]
#[rustfmt::skip]
fn no_form_of_a_rule_about_a_name_hides_a_stage() {
    let stack = Stack::good().with("parameters/Stage: { AllowedValues: [dev, prod] } | parameters/N: { Default: dev }
        conditions/Prod: !Equals [!Ref Stage, prod] | queue/QueueName: !Ref N
        top/Rules: { Live: @rule@ } | rule/Assertions: [@test@]");
    for rule in [
        "rule/RuleCondition: !Equals [!Ref N, dev] | test/Assert: !Equals [!Ref Stage, dev]",
        "rule/RuleCondition: !Equals [!Ref Stage, prod] | test/Assert: !Not [!Equals [!Ref N, dev]]",
        "test/Assert: !Equals [!Ref N, !Ref Stage]",
    ] {
        stack.with(rule).expect(&[
            ("queue/VisibilityTimeout: !If [Prod, 30, 180]", "LI002"),
            ("queue/VisibilityTimeout: !If [Prod, 200, 180]", ""),
        ]);
    }
}

#[test]
fn yes_may_equal_true() {
    let stack = Stack::good()
        .with("conditions/Old: !Equals [!Ref P, true]")
        .with("event/FunctionResponseTypes: !If [Old, [], [ReportBatchItemFailures]]");
    stack.expect(&[
        (
            "parameters/P: { Type: String, AllowedValues: [yes, no] }",
            "LI001",
        ),
        ("parameters/P: { Type: String, AllowedValues: [no] }", ""),
    ]);
}

#[test]
fn neither_a_default_of_a_map_nor_a_substituted_number_hides_a_branch() {
    let with_default =
        "parameters/P: { Type: String, Default: dev } | conditions/Safe: !Equals [!Ref P, dev]
        top/Mappings: { M: { dev: { url: a } } }
        top/Outputs: { Url: { Value: !FindInMap [M, !Ref P, url, { DefaultValue: b }] } }";
    let number = "parameters/P: { Type: Number, Default: 5 } | conditions/Safe: !Not [!Equals [!Sub '${P}', '0']]";
    Stack::good()
        .with("event/FunctionResponseTypes: !If [Safe, [ReportBatchItemFailures], []]")
        .expect(&[(with_default, "LI001"), (number, "LI001")]);
}

#[test]
fn a_filter_with_a_further_condition_may_miss_failures() {
    Stack::good().expect(&[(
        r#"metric filter/FilterPattern: '{$.fields.outcome="failed" && $.fields.reason="store"}'"#,
        "LI024?",
    )]);
}

#[test]
fn a_condition_that_others_share_is_read_once() {
    let chain = (1..=40).map(|level| {
        let below = format!("!Condition C{}", level - 1);
        format!("conditions/C{level}: !And [{below}, {below}]")
    });
    Stack::good()
        .with("conditions/C0: !Equals [!Ref AWS::Region, eu-west-1]")
        .with(&Vec::from_iter(chain).join(" | "))
        .expect(&[
            ("queue/VisibilityTimeout: !If [C40, 30, 180]", "LI002"),
            ("queue/VisibilityTimeout: !If [C40, 180, 30]", "LI002"),
        ]);
}

#[test]
fn a_function_may_run_for_half_an_hour() {
    Stack::good()
        .with("queue/VisibilityTimeout: 12000")
        .expect(&[
            ("function/Timeout: 1800", ""),
            ("function/Timeout: 1801", "LI003"),
        ]);
}

#[test]
fn a_batch_that_is_known_to_have_one_record_need_not_be_halved() {
    let stack = Stack::good()
        .with(STREAM)
        .with("event/BisectBatchOnFunctionError");
    for (size, is_reported) in [("1", false), ("2", true), ("!ImportValue size", true)] {
        let report = stack.with(&format!("event/BatchSize: {size}")).report();
        assert_eq!(codes(&report).contains(&"LI029"), is_reported, "{size}");
    }
}

#[test]
fn a_fixed_name_is_given_once_with_at_most_three_resources() {
    let topic = "{ Type: AWS::SNS::Topic, Properties: { KmsMasterKeyId: 'arn:aws:kms:eu-west-1:123456789012:key/k' } }";
    for (count, places) in [
        (1, "T00"),
        (3, "T00, T01, T02"),
        (50, "T00, T01, T02 and 47 more"),
    ] {
        let stack = (0..count).fold(Stack::good(), |stack, number| {
            stack.with(&format!("resources/T{number:02}: {topic}"))
        });
        let problem = &stack.report().problems[0].problem;
        let names = format!("123456789012 in {places}; arn:aws in {places}; eu-west-1 in {places}");
        assert_eq!(problem.split_once("is fixed: ").unwrap().1, names);
    }
}

#[test]
#[rustfmt::skip]
fn a_default_is_named_if_another_allowed_value_has_no_such_problem() {
    let stack = Stack::good().with("conditions/IsTest: !Equals [!Ref Stage, test] | conditions/IsSlow: !Equals [!Ref Pace, slow]
        parameters/Stage: { Default: test, AllowedValues: [test, staging, prod] }
        parameters/Pace: { Default: slow, AllowedValues: [slow, fast] }");
    for (change, parameters) in [
        ("queue/MessageRetentionPeriod: !If [IsTest, 300, 1209600]", Some("Stage=test")),
        ("queue/MessageRetentionPeriod: !If [IsTest, 1209600, 300]", Some("Stage=staging")),
        ("queue/MessageRetentionPeriod: !If [IsTest, 300, 300]", None),
        ("queue/VisibilityTimeout: !If [IsTest, !If [IsSlow, 30, 180], 180]", Some("Pace=slow, Stage=test")),
        ("queue/VisibilityTimeout: !If [IsTest, !If [IsSlow, 180, 30], 180]", Some("Pace=fast, Stage=test")),
        ("queue/VisibilityTimeout: !If [IsSlow, !If [IsTest, 30, 180], !If [IsTest, 30, 200]]", Some("Stage=test")),
        ("queue/VisibilityTimeout: !If [IsTest, !If [IsSlow, 30, 180], 30]", Some("Pace=slow")),
        // No other value is allowed, or the template lists none.
        ("parameters/Stage: { Default: test, AllowedValues: [test] } | queue/VisibilityTimeout: !If [IsTest, 30, 180]", None),
        ("parameters/Stage: { Default: test } | queue/VisibilityTimeout: !If [IsTest, 30, 180]", None),
    ] {
        let report = stack.with(change).report();
        assert_eq!(report.problems[0].parameters.as_deref(), parameters, "{change}");
    }
}
