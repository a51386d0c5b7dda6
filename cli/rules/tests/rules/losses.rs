//! Settings that look right one by one, and lose or double messages together.

use lambda_idempotency_rules::template::Template;
use lambda_idempotency_rules::{Report, Settings};

use crate::stack::{STREAM, Stack};
use crate::support::{codes, report_on};

#[test]
fn a_message_reaches_the_dead_letter_queue_before_it_expires() {
    Stack::good().expect(&[
        ("queue/MessageRetentionPeriod: 3001", ""),
        ("queue/MessageRetentionPeriod: 3000", "LI008"),
        ("redrive/deadLetterTargetArn: ''", "LI008"),
    ]);
    let slow = Stack::good().with("queue/MessageRetentionPeriod: 3001 | function/Timeout: 200");
    assert!(slow.report().problems[0].problem.contains("exceed 6000 s"));
}

#[test]
fn a_url_is_no_dead_letter_target() {
    let stack = Stack::good().with("redrive/deadLetterTargetArn: !Ref DeadLetterQueue");
    let report = format!("{:?}", stack.report());
    assert!(report.contains("is a URL, which SQS refuses"), "{report}");
}

#[test]
fn no_queue_is_advised_as_its_own_dead_letter_queue() {
    let report = Stack::good()
        .with("event/Queue: !GetAtt DeadLetterQueue.Arn")
        .report();
    let found = report.problems.iter().find(|one| one.code == "LI008");
    assert!(!found.unwrap().template.contains("!GetAtt DeadLetterQueue"));
}

#[test]
fn the_readers_of_one_queue_have_the_same_filter() {
    let filtered = Stack::good().with("event/FilterCriteria: { Filters: [{ Pattern: a }] }");
    assert!(filtered.report().notes[0].contains("has a filter"));
    let other = "resources/Other: { Type: AWS::Serverless::Function, Properties: @node@ }
        node/Runtime: nodejs22.x | node/Events: { In: { Type: SQS, Properties: @other@ } }
        node/Policies: [AmazonDynamoDBFullAccess]
        node/Environment: { Variables: { IDEMPOTENCY_TABLE: !Ref Records } }
        other/FunctionResponseTypes: [ReportBatchItemFailures]
        other/Queue: !GetAtt Orders.Arn | other/FilterCriteria: { Filters: [{ Pattern: b }] }";
    filtered.with(other).expect(&[
        ("", "LI035"),
        ("other/FilterCriteria", "LI035"),
        ("event/FilterCriteria", "LI035"),
        ("other/Queue: !Sub '${Orders.Arn}'", "LI035"),
        ("other/Enabled: !ImportValue reads", "LI035?"),
        ("other/FilterCriteria | event/FilterCriteria", ""),
        (
            "other/FilterCriteria | event/FilterCriteria | other/FunctionResponseTypes",
            "LI035?",
        ),
        ("other/Enabled: false", ""),
        ("other/Queue: !GetAtt DeadLetterQueue.Arn", "LI008?"),
        (
            "other/FilterCriteria: { Filters: [{ Pattern: !Sub a }] }",
            "",
        ),
    ]);
}

#[test]
fn only_its_own_name_turns_the_protection_of_a_function_off() {
    Stack::good()
        .with("function/FunctionName: !Ref AWS::StackName")
        .expect(&[
            (
                "variables/IDEMPOTENCY_DISABLED: !Ref AWS::StackName",
                "LI036",
            ),
            ("variables/IDEMPOTENCY_DISABLED: pay", "LI036?"),
            ("variables/IDEMPOTENCY_DISABLED: true", ""),
            (
                "variables/IDEMPOTENCY_DISABLED: pay | function/FunctionName: other",
                "",
            ),
        ]);
}

#[test]
fn two_unknown_values_turn_the_protection_off_only_if_they_are_one_expression() {
    let part = |at| format!("!Select [{at}, !Split [',', !ImportValue names]]");
    let switch = |at| format!("variables/IDEMPOTENCY_DISABLED: {}", part(at));
    Stack::good()
        .with(&format!("function/FunctionName: {}", part(0)))
        .expect(&[(&switch(0), "LI036"), (&switch(1), "LI036?")]);

    let hidden = "function/Environment | function/Fn::Transform: { Name: Wiring }";
    let report = Stack::good().with(hidden).report();
    assert_eq!(report.problems, []);
    assert!(report.unchecked.iter().any(|one| one.code == "LI036"));
}

#[test]
fn an_event_under_a_condition_is_checked_where_it_exists() {
    let report = |events: &str| {
        let events = events
            .replace(
                "BAD",
                "{ Type: SQS, Properties: { Queue: !ImportValue q } }",
            )
            .replace("NONE", "{ Ref: 'AWS::NoValue' }");
        report_on(&format!(
            "Conditions: {{ Maybe: !Equals [!Ref 'AWS::Region', a], Never: !Equals [a, b] }}\n\
             Resources: {{ F: {{ Type: 'AWS::Serverless::Function', Properties: {{ Events: {events} }} }} }}"
        ))
    };
    for (events, fails) in [
        ("{ In: !If [Maybe, BAD, NONE] }", true),
        ("!If [Maybe, { In: BAD }, NONE]", true),
        ("{ In: !If [Maybe, { Type: Api }, BAD] }", true),
        // SAM ignores this condition.
        ("{ In: { Type: SQS, Condition: Never } }", true),
        ("{ In: !If [Never, BAD, NONE] }", false),
        ("!If [Maybe, { In: !If [Maybe, NONE, BAD] }, NONE]", false),
    ] {
        assert_eq!(codes(&report(events)).contains(&"LI001"), fails, "{events}");
    }
    let unread = report("!FindInMap [a, b, c]").unchecked;
    assert!(unread.iter().any(|one| one.reason.contains("of an event")));
}

#[test]
fn the_readers_of_one_queue_have_the_same_table_of_records() {
    let other = "resources/Other: { Type: AWS::Serverless::Function, Properties: @node@ }
        resources/Second: { Type: AWS::DynamoDB::Table, Properties: @table@ }
        node/Runtime: nodejs22.x | node/Events: { In: { Type: SQS, Properties: @other@ } }
        node/Environment: { Variables: @theirs@ } | theirs/IDEMPOTENCY_TABLE: !Ref Second
        other/FunctionResponseTypes: [ReportBatchItemFailures]
        other/Queue: !GetAtt Orders.Arn";
    let resource = "node/Events | other/Queue | other/EventSourceArn: !GetAtt Orders.Arn
        resources/Reader: { Type: AWS::Lambda::EventSourceMapping, Properties: @other@ }
        other/FunctionName: !Ref Other";
    let shared_role = "theirs/IDEMPOTENCY_TABLE: !Ref Records
        resources/Shared: { Type: AWS::IAM::Role, Properties: @shared@ }
        shared/ManagedPolicyArns: [!Sub 'arn:${AWS::Partition}:iam::aws:policy/AdministratorAccess']
        node/Role: !GetAtt Shared.Arn | function/Role: !GetAtt Shared.Arn";
    Stack::good().with(other).expect(&[
        ("", "LI035"),
        (resource, "LI035"),
        ("node/Environment", "LI035?"),
        ("theirs/IDEMPOTENCY_TABLE: !Ref Records", "LI035?"),
        (shared_role, "LI022 LI035?"),
        ("theirs/IDEMPOTENCY_TABLE: !Ref Records | node/Role: !GetAtt WorkerRole.Arn", "LI035?"),
        ("theirs/IDEMPOTENCY_TABLE: !GetAtt Records.Arn | node/Policies: [AmazonDynamoDBFullAccess]", ""),
        (
            "theirs/IDEMPOTENCY_TABLE: !ImportValue t | table/TableName: records",
            "LI035?",
        ),
        ("other/Enabled: false", ""),
        ("other/Queue: !GetAtt DeadLetterQueue.Arn", "LI008?"),
    ]);

    let both = Stack::good().with(other).with(shared_role);
    let is_unchecked = |report: Report| report.unchecked.iter().any(|rule| rule.code == "LI035");
    let rust = both.with("node/Runtime: provided.al2023");
    assert!(!is_unchecked(rust.report()));
    let stages = "parameters/R: { Type: String, AllowedValues: [provided.al2023, python3.13] }";
    assert!(is_unchecked(
        both.with(stages).with("node/Runtime: !Ref R").report()
    ));
    let settings = Settings {
        table: Some("Records".to_owned()),
        ..Settings::default()
    };
    let unnamed = Template::parse(&rust.with("node/Environment").text("top")).unwrap();
    assert!(is_unchecked(unnamed.check(&settings).unwrap()));
}

#[test]
fn a_function_without_any_concurrency_has_one_problem() {
    Stack::good()
        .with("function/ReservedConcurrentExecutions: 0")
        .expect(&[("", "LI038"), ("pollers/MaximumPollers: 2", "LI038")]);
}

#[test]
fn a_reservation_that_may_be_a_lock_is_removed_only_on_a_condition() {
    for (reserved, code, has_condition) in [
        ("1", "LI006", true),
        ("1 | pollers/MaximumPollers: 2", "LI007", true),
        ("5", "LI006", false),
        ("0", "LI038", false),
    ] {
        let change = format!("function/ReservedConcurrentExecutions: {reserved}");
        let report = Stack::good().with(&change).report();
        assert_eq!(codes(&report), [code]);
        let text = &report.problems[0].problem;
        assert_eq!(
            text.contains("only if two invocations may run at once"),
            has_condition,
            "{text}"
        );
    }
}

#[test]
fn lambda_gives_up_while_the_stream_still_has_the_records() {
    Stack::good()
        .with(STREAM)
        .with("event/MaximumRetryAttempts | event/MaximumRecordAgeInSeconds: 86400")
        .expect(&[
            ("", "LI027"),
            ("stream/RetentionPeriodHours: 48", ""),
            ("event/MaximumRetryAttempts: 30", ""),
            (
                "stream/RetentionPeriodHours: !ImportValue hours",
                "LI013? LI027?",
            ),
        ]);
}

#[test]
fn two_retries_outlast_a_crash_with_any_timeout() {
    let slow = Stack::good().with(STREAM).with("function/Timeout: 900");
    slow.expect(&[
        ("event/MaximumRetryAttempts: 2", ""),
        ("event/MaximumRetryAttempts: 1", "LI032"),
        ("event/MaximumRecordAgeInSeconds: 1800", ""),
        ("event/MaximumRecordAgeInSeconds: 1799", "LI032"),
    ]);
}

#[test]
#[rustfmt::skip]
fn kafka_gives_up_records_without_a_limit_in_queue_mode_or_with_a_destination() {
    let topic = Stack::good().with(STREAM).with(
        "events/In: { Type: SelfManagedKafka, Properties: @event@ } | event/MaximumRetryAttempts",
    );
    topic.expect(&[
        ("", ""),
        ("event/BisectBatchOnFunctionError", "LI029"),
        ("event/BisectBatchOnFunctionError | event/DestinationConfig", ""),
    ]);
    let queue = topic.with("event/SelfManagedKafkaEventSourceConfig: { ConsumptionMode: Queue }");
    queue.expect(&[("", "LI031"), ("event/DestinationConfig", "LI028 LI031")]);
}

#[test]
fn queue_mode_is_found_on_amazon_msk() {
    let topic = Stack::good()
        .with(STREAM)
        .with("events/In: { Type: MSK, Properties: @event@ }");
    assert!(!codes(&topic.report()).contains(&"LI031"));
    let queue = topic.with("event/AmazonManagedKafkaEventSourceConfig: { ConsumptionMode: Queue }");
    assert!(codes(&queue.report()).contains(&"LI031"));
}

#[test]
#[rustfmt::skip]
fn an_alarm_on_a_metric_that_sqs_does_not_write_shows_nothing() {
    Stack::good().expect(&[
        ("dead/Namespace: SQS", "LI034"),
        ("dead/Dimensions: [{ Name: Queue, Value: !GetAtt DeadLetterQueue.QueueName }]", "LI034"),
        ("dead/Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetterQueue.QueueName }, { Name: Stage, Value: a }]", "LI034"),
    ]);
}

#[test]
fn dead_letters_that_another_language_reads_are_not_called_safe() {
    let reader = "resources/Notify: { Type: AWS::Serverless::Function, Properties: @notify@ }
        notify/Runtime: python3.13 | notify/Events: { In: { Type: SQS, Properties: @dead event@ } }
        dead event/Queue: !GetAtt DeadLetterQueue.Arn";
    Stack::good()
        .with(reader)
        .expect(&[("", "LI008?"), ("dead event/Enabled: false", "")]);
}

#[test]
fn a_retention_that_the_library_rejects_does_not_pass() {
    Stack::good().expect(&[
        ("variables/RETENTION_DAYS: 3650", ""),
        ("variables/RETENTION_DAYS: 2419200", "LI013?"),
    ]);
}
