//! Each fix that a rule prints ends its problem.

use std::collections::BTreeSet;

use lambda_idempotency_rules::Finding;
use lambda_idempotency_rules::template::Template;

use crate::stack::{FIFO, MAPPING, OUTBOX, STREAM, Stack};
use crate::support::{codes, template_codes};

const GLOBAL: &str = "resources/Records: { Type: AWS::DynamoDB::GlobalTable, Properties: @table@ }
    table/Replicas: [@table's replicas@]";

/// The code, the form of the template, and the mistake.
#[rustfmt::skip]
const MISTAKES: &[(&str, &str, &str)] = &[
    ("LI001", "", "event/FunctionResponseTypes"),
    ("LI002", "", "parameters/T: { AllowedValues: [200, 900, 300] } | function/Timeout: !Ref T"),
    ("LI003", "", "function/Timeout: 60 | queue/VisibilityTimeout"),
    ("LI003", "", "function/Timeout: 1801 | event/BatchSize: 10001"),
    ("LI003", "", "queue/VisibilityTimeout: 43201 | event/BatchSize: 0"),
    ("LI003", "", "queue/MessageRetentionPeriod: 14 | dead-letter queue/MessageRetentionPeriod: 14"),
    ("LI003", "", "event/MaximumBatchingWindowInSeconds: 301"),
    ("LI003", "", "scaling/MaximumConcurrency: 1001"),
    ("LI003", "", "scaling/MaximumConcurrency: 5 | pollers/MaximumPollers: 5"),
    ("LI003", "", "pollers/MinimumPollers: 9 | pollers/MaximumPollers: 1"),
    ("LI003", FIFO, "event/BatchSize: 11 | event/MaximumBatchingWindowInSeconds: 1"),
    ("LI003", STREAM, "event/MaximumRetryAttempts: 10001 | event/MaximumRecordAgeInSeconds: 59"),
    ("LI004", "", "event/BatchSize: 5000 | event/MaximumBatchingWindowInSeconds: 1"),
    ("LI005", "", "event/Enabled: false"),
    ("LI005", "", "event/Enabled: false | resources/Other: { Type: AWS::Lambda::EventSourceMapping, Properties: @other@ }
        other/EventSourceArn: !GetAtt Orders.Arn | other/FilterCriteria: { Filters: [{ Pattern: a }] }"),
    ("LI038", "", "function/ReservedConcurrentExecutions: 0"),
    ("LI006", "", "function/ReservedConcurrentExecutions: 1"),
    ("LI006", "", "function/ReservedConcurrentExecutions: 5"),
    ("LI006", "", "function/ReservedConcurrentExecutions: 1100"),
    ("LI007", "", "function/ReservedConcurrentExecutions: 19 | pollers/MaximumPollers: 2"),
    ("LI007", "", "function/ReservedConcurrentExecutions: 1999 | pollers/MinimumPollers: 2"),
    ("LI008", "", "queue/RedrivePolicy"),
    ("LI008", "", "redrive/maxReceiveCount: 576"),
    ("LI008", "", "queue/MessageRetentionPeriod: 3000"),
    ("LI008", FIFO, "queue/MessageRetentionPeriod: 30000 | redrive/maxReceiveCount: 50"),
    ("LI009", "", "redrive/maxReceiveCount: 1"),
    ("LI009", "", "redrive/maxReceiveCount: 3 | queue/MessageRetentionPeriod: 3000"),
    ("LI010", FIFO, ""),
    ("LI010", FIFO, "redrive/maxReceiveCount: 50"),
    ("LI011", "", "dead-letter queue/MessageRetentionPeriod: 60"),
    ("LI011", FIFO, "dead-letter queue/MessageRetentionPeriod: 60"),
    ("LI011", "", "queue/MessageRetentionPeriod: 3600 | dead-letter queue/MessageRetentionPeriod: 3600"),
    ("LI012", "", "dead-letter queue/FifoQueue: true"),
    ("LI013", "", "variables/RETENTION_DAYS: 1"),
    ("LI013", STREAM, "variables/RETENTION_DAYS: 1 | stream/RetentionPeriodHours: 25"),
    ("LI014", "", "table/KeySchema: [{ AttributeName: pk }] | table/AttributeDefinitions"),
    ("LI015", "", "table/TimeToLiveSpecification"),
    ("LI016", "", "table/PointInTimeRecoverySpecification"),
    ("LI016", GLOBAL, ""),
    ("LI017", "", "table/DeletionProtectionEnabled"),
    ("LI017", GLOBAL, ""),
    ("LI018", GLOBAL, "table/MultiRegionConsistency: STRONG"),
    ("LI019", STREAM, "table/ProvisionedThroughput: { WriteCapacityUnits: 499 }"),
    ("LI020", "", "function/Timeout"),
    ("LI021", MAPPING, "statement/Action: dynamodb:GetItem"),
    ("LI021", MAPPING, "event/EventSourceArn: !ImportValue orders"),
    ("LI021", "", "parameters/T: { Type: String } | variables/IDEMPOTENCY_TABLE: !Ref T"),
    ("LI021", "", "resources/Deny: { Type: AWS::IAM::Policy, Properties: @policy@ } | policy/Roles: [!Ref WorkerRole]
        policy/PolicyDocument: { Statement: { Effect: Deny, Action: dynamodb:PutItem, Resource: '*' } }"),
    ("LI022", "", "statement/Action: [dynamodb:*]"),
    ("LI022", "", "statement/Action: [logs:*, dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]"),
    ("LI023", "", "log/ApplicationLogLevel: WARN"),
    ("LI024", "", "log/LogFormat: Text | metric filter/FilterPattern: ERROR"),
    ("LI025", "", "alarm/Threshold: 60"),
    ("LI026", "", "variables/PLACE: mx-central-1"),
    ("LI026", "", "table/TableName: t | statement/Resource: arn:aws-cn:dynamodb:cn-north-1:123456789012:table/t"),
    ("LI026", "", "function/Policies: arn:aws:iam::aws:policy/AmazonDynamoDBFullAccess"),
    ("LI027", STREAM, "event/MaximumRetryAttempts"),
    ("LI027", STREAM, "event/MaximumRetryAttempts | event/DestinationConfig"),
    ("LI027", STREAM, "event/MaximumRetryAttempts | event/MaximumRecordAgeInSeconds: 86400"),
    ("LI027", STREAM, "event/MaximumRetryAttempts: 10000"),
    ("LI028", STREAM, "events/In: { Type: MSK, Properties: @event@ } | event/DestinationConfig"),
    ("LI028", STREAM, "event/DestinationConfig: { OnFailure: { Type: SQS } }"),
    ("LI028", STREAM, "event/DestinationConfig: { OnFailure: {} }"),
    ("LI029", STREAM, "event/BisectBatchOnFunctionError"),
    ("LI029", STREAM, "events/In: { Type: MSK, Properties: @event@ } | event/BisectBatchOnFunctionError"),
    ("LI030", STREAM, "event/TumblingWindowInSeconds: 5"),
    ("LI029", STREAM, "events/In: { Type: MSK, Properties: @event@ } | event/BisectBatchOnFunctionError | event/MaximumRetryAttempts"),
    ("LI031", STREAM, "events/In: { Type: SelfManagedKafka, Properties: @event@ }
        event/SelfManagedKafkaEventSourceConfig: @kafka@ | kafka/ConsumptionMode: Queue"),
    ("LI032", STREAM, "event/MaximumRetryAttempts: 1"),
    ("LI032", STREAM, "function/Timeout: 60 | event/MaximumRecordAgeInSeconds: 60"),
    ("LI033", STREAM, "table/KinesisStreamSpecification: { StreamArn: !GetAtt Readings.Arn }"),
    ("LI034", "", "resources/Dead"),
    ("LI035", "", "resources/Other: { Type: AWS::Lambda::EventSourceMapping, Properties: @other@ }
        other/EventSourceArn: !GetAtt Orders.Arn | other/FilterCriteria: { Filters: [{ Pattern: a }] }"),
    ("LI036", "", "function/FunctionName: pay | variables/IDEMPOTENCY_DISABLED: pay"),
    ("LI039", OUTBOX, "resources/Relay"),
    ("LI039", OUTBOX, "schedule/State: DISABLED"),
    ("LI039", OUTBOX, "variables/URL: !Ref Orders"),
    ("LI039", OUTBOX, "relay/Policies: [AmazonDynamoDBReadOnlyAccess]"),
    ("LI021", OUTBOX, "rows/Action: [dynamodb:UpdateItem, dynamodb:BatchWriteItem]"),
    ("LI040", OUTBOX, "outbox/TimeToLiveSpecification: { AttributeName: due, Enabled: true }"),
    ("LI041", OUTBOX, "outbox/KeySchema: [{ AttributeName: id, KeyType: HASH }, { AttributeName: due, KeyType: RANGE }]"),
    ("LI042", STREAM, "resources/Items: { Type: AWS::DynamoDB::Table, Properties: @stream's table@ }
        stream's table/StreamSpecification: @view@ | view/StreamViewType: NEW_IMAGE | event/Stream: !GetAtt Items.StreamArn"),
    ("LI043", "", "variables/QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES"),
    ("LI043", MAPPING, "variables/QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !Ref Orders"),
];

/// Returns the place, or the block within it, that has this key.
fn holder(stack: &Stack, place: &str, key: &str) -> Option<String> {
    let members = stack.0.get(place)?;
    let mut blocks = members
        .values()
        .flat_map(|value| value.split('@').skip(1).step_by(2));
    members
        .contains_key(key)
        .then(|| place.to_owned())
        .or_else(|| blocks.find_map(|block| holder(stack, block, key)))
}

/// Follows a printed fix. Of several ways, it takes the one with this number.
pub(crate) fn follow(mut stack: Stack, found: &Finding, way: usize) -> Stack {
    let fix = found.template.split(" # ").next().unwrap();
    if fix.starts_with("remove the Deny") {
        return stack.with("resources/Deny");
    }
    if fix.starts_with("narrow the actions that the problem names") {
        let named = found.problem.split_once("may do ").unwrap().1;
        let used = match named {
            "logs:*" => "logs:PutLogEvents",
            _ => fix.split_once("the crate needs ").unwrap().1,
        };
        let actions = stack.0["statement"]["Action"].replace(named, used);
        return stack.with(&format!("statement/Action: {actions}"));
    }
    let fix = fix.split(", or ").take(way + 1).last().unwrap();
    let place = found
        .place
        .split(" or ")
        .take(way + 1)
        .last()
        .unwrap()
        .trim_end_matches("'s policies")
        .trim_start_matches("function's ");
    for step in fix.split("; ") {
        if let Some((old, new)) = step
            .strip_prefix("replace ")
            .and_then(|rest| rest.split_once(" with "))
        {
            for value in stack
                .0
                .values_mut()
                .flat_map(|place| place.values_mut())
                .filter(|value| value.contains(old))
            {
                *value = format!(
                    "!Sub '{}'",
                    value
                        .trim_start_matches("!Sub ")
                        .trim_matches('\'')
                        .replace(old, new)
                );
            }
        } else if step.starts_with("Statement: ") {
            let policies = stack.0[place]["Policies"].replacen('[', &format!("[{{ {step} }}, "), 1);
            stack = stack.with(&format!("{place}/Policies: {policies}"));
        } else if let Some(key) = step.strip_prefix("remove ") {
            stack = stack.with(&format!(
                "{}/{key}",
                holder(&stack, "top", key).expect(step)
            ));
        } else {
            let key = step.split(": ").next().unwrap();
            let place = holder(&stack, place, key).unwrap_or_else(|| place.to_owned());
            stack = stack.with(&format!("{place}/{}", step.replace(", with ", " | log/")));
        }
    }
    stack
}

#[test]
fn each_printed_fix_ends_its_problem_and_brings_no_other() {
    for (code, form, mistake) in MISTAKES {
        let stack = Stack::good().with(form).with(mistake);
        let before = stack.report();
        assert!(
            codes(&before).contains(code),
            "{code}, {mistake}: {before:?}"
        );
        for way in [0, 1] {
            let problems = before.problems.iter().filter(|found| found.code == *code);
            let after = problems
                .fold(stack.clone(), |stack, found| follow(stack, found, way))
                .report();
            let is_old = |other: &&str| other != code && codes(&before).contains(other);
            assert!(
                codes(&after).iter().all(is_old),
                "{code}, {mistake}: {:?}",
                after.problems
            );
            assert!(
                after
                    .unchecked
                    .iter()
                    .all(|one| before.unchecked.contains(one)),
                "{code}, {mistake}: {:?}",
                after.unchecked
            );
        }
    }
    let tested: BTreeSet<_> = MISTAKES.iter().map(|(code, ..)| *code).collect();
    assert_eq!(tested, template_codes());
}

#[test]
fn a_parameter_is_fixed_if_only_its_minimum_is_too_low() {
    let stack = Stack::good().with(
        "parameters/Pollers: @parameter@ | pollers/MaximumPollers: !Ref Pollers
        parameter/Type: Number | parameter/Default: 5 | parameter/MinValue: 1 | parameter/MaxValue: 9",
    );
    for (change, fix) in [
        ("", "MinValue: 2"),
        ("parameter/Default", "MinValue: 2"),
        ("parameter/Default: 1", "MaximumPollers: 2"),
        (
            "parameter/Default | pollers/MaximumPollers: 1 | event/BatchSize: !Ref Pollers",
            "MaximumPollers: 2",
        ),
    ] {
        let stack = stack.with(change);
        let report = stack.report();
        let found = report.problems.iter().find(|found| found.code == "LI003");
        let found = found.expect(change);
        assert_eq!(found.template, fix, "{change}");
        let names_parameter = found.problem.contains("the parameter Pollers");
        assert_eq!(names_parameter, fix.starts_with("MinValue"), "{found:?}");
        let after = follow(stack, found, 0).report();
        assert!(!codes(&after).contains(&"LI003"), "{change}: {after:?}");
    }
}

#[test]
fn no_value_is_asked_for_where_it_would_change_nothing() {
    let report = Stack::good()
        .with("parameters/Arn: { Type: String } | event/Queue: !Ref Arn")
        .report();
    assert_ne!(report.unchecked, []);
    for one in report.unchecked {
        assert!(one.reason.ends_with("run `doctor` on the stack"), "{one:?}");
    }
}

#[test]
#[rustfmt::skip]
fn a_fix_that_can_let_messages_run_again_says_so() {
    for (mistake, said) in [
        ("function/Timeout", "LI002"),
        ("event/Enabled: false", "no other reader replaces it"),
        ("queue/RedrivePolicy", "LI013"),
        ("queue/MessageRetentionPeriod: 3000", "LI013"),
        ("dead-letter queue/MessageRetentionPeriod: 60", "LI013"),
        ("table/KeySchema: [{ AttributeName: pk }]", "replaces the table"),
    ] {
        assert!(Stack::good().with(mistake).report().problems[0].problem.contains(said), "{mistake}");
    }
}

#[test]
fn a_fix_that_changes_the_table_or_the_reader_names_the_wait() {
    let other_table = "resources/Other: { Type: AWS::Serverless::Function, Properties: @node@ }
        resources/Second: { Type: AWS::DynamoDB::Table, Properties: @table@ }
        node/Runtime: nodejs22.x | node/Events: { In: { Type: SQS, Properties: @other@ } }
        node/Environment: { Variables: { IDEMPOTENCY_TABLE: !Ref Second } }
        other/FunctionResponseTypes: [ReportBatchItemFailures] | other/Queue: !GetAtt Orders.Arn";
    let other_ttl = "table/TimeToLiveSpecification: { AttributeName: ttl, Enabled: true }";
    let more = [("LI035", "", other_table), ("LI015", "", other_ttl)];
    let listed = MISTAKES
        .iter()
        .filter(|(code, ..)| ["LI014", "LI018", "LI033", "LI035"].contains(code));
    for (code, form, mistake) in listed.chain(&more) {
        let report = Stack::good().with(form).with(mistake).report();
        let found = report.problems.iter().find(|found| found.code == *code);
        let text = format!("{:?}", found.expect(code));
        assert!(
            text.contains("docs/changing.md#change-the-key-or-the-consumer"),
            "{text}"
        );
    }
}

#[test]
fn more_receives_and_a_longer_visibility_together_fit_the_retention() {
    let stack = Stack::good().with("queue/MessageRetentionPeriod: 3000 | function/Timeout: 150 | queue/VisibilityTimeout: 180 | redrive/maxReceiveCount: 3");
    let before = stack.report();
    assert_eq!(codes(&before), ["LI002", "LI009"]);
    let fixed = before
        .problems
        .iter()
        .fold(stack, |stack, found| follow(stack, found, 0));
    assert_eq!(codes(&fixed.report()), [""; 0]);
}

#[test]
fn a_table_whose_own_items_expire_is_first_offered_another_attribute() {
    let report = Stack::good()
        .with("table/TimeToLiveSpecification: { AttributeName: ttl, Enabled: true }")
        .report();
    assert!(
        report.problems[0]
            .problem
            .contains(r#"`AttributeNames::expiration("ttl")`"#),
        "{report:?}"
    );
}

#[test]
fn unused_actions_stand_in_one_list() {
    let actions = "statement/Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:Query, dynamodb:Scan]";
    assert_eq!(
        Stack::good().with(actions).report().problems[0].problem,
        "the function's role may do dynamodb:Query, dynamodb:Scan on the idempotency table, and the crate never does"
    );
}

#[test]
fn the_fix_of_a_wildcard_does_not_replace_it_with_actions_of_another_service() {
    let report = Stack::good()
        .with("function/Policies: [{ Statement: [@statement@, { Effect: Allow, Action: 'logs:*', Resource: '*' }] }]")
        .report();
    let found = &report.problems[0];
    assert_eq!(found.problem, "the function's role may do logs:*");
    assert!(!found.template.contains("Action:"), "{found:?}");
}

#[test]
fn the_fix_of_an_action_on_everything_allows_for_actions_without_a_resource() {
    let report = Stack::good()
        .with("function/Policies: [{ Statement: [@statement@, @ocr@] }]")
        .with("ocr/Effect: Allow | ocr/Action: textract:DetectDocumentText | ocr/Resource: '*'")
        .report();
    assert_eq!(codes(&report), ["LI022"]);
    let fix = &report.problems[0].template;
    assert!(fix.contains("Keep `*` where an action takes no resource"));
}

#[test]
fn the_note_on_an_sqs_subscription_says_what_has_to_stay() {
    for subscription in [
        "true",
        "{ QueueArn: !GetAtt Orders.Arn, QueueUrl: !Ref Orders }",
    ] {
        let event = format!(
            "events/In: {{ Type: SNS, Properties: {{ SqsSubscription: {subscription} }} }}"
        );
        let notes = Stack::good().with(&event).report().notes.concat();
        for part in [
            "the subscription, the queue's policy and any queue of its own",
            "must stay",
            "cli/explain.md#sns-events-with-a-queue",
        ] {
            assert!(notes.contains(part), "{notes}");
        }
    }
}

#[test]
fn a_table_of_another_stack_is_the_first_reason_why_permissions_are_not_checked() {
    let imported =
        "variables/IDEMPOTENCY_TABLE: !ImportValue name | statement/Resource: !ImportValue arn";
    let report = Stack::good().with(imported).report();
    assert!(report.unchecked.iter().any(|one| one.code == "LI021"));
    for one in report.unchecked {
        assert!(one.reason.ends_with("run `doctor` on the stack"), "{one:?}");
    }
}

#[test]
fn a_file_of_the_serverless_framework_is_told_how_to_get_its_template() {
    let rejection =
        Template::parse("service: shop\nprovider: { name: aws }\nresources: { Resources: {} }")
            .unwrap_err();
    assert!(rejection.contains("`serverless package`"), "{rejection}");
}

#[test]
fn a_layer_gets_no_warning_and_the_fix_of_an_account_asks_whose_it_is() {
    let layer = "arn:${AWS::Partition}:lambda:${AWS::Region}:111122223333:layer:Monitor:7";
    let joined = "!Join [':', [arn, aws, lambda, eu-west-1, '111122223333', layer, Monitor, '7']]";
    Stack::good().expect(&[
        (&format!("function/Layers: [!Sub '{layer}']"), ""),
        (&format!("function/Layers: [{joined}]"), ""),
        (&format!("variables/LAYER: !Sub '{layer}'"), ""),
    ]);
    for (fixed, asks) in [("'111122223333'", true), ("eu-west-1", false)] {
        let stack = Stack::good().with(&format!("variables/PEER: {fixed}"));
        let fix = &stack.report().problems[0].template;
        assert_eq!(fix.ends_with("only if it is your own"), asks, "{fix}");
    }
}
