//! The ways in which people and tools write the same deployment.

use lambda_idempotency_rules::Settings;
use lambda_idempotency_rules::template::Template;

use crate::stack::{MAPPING, Stack};
use crate::support::{file, report_on};

#[test]
fn a_file_is_read_as_sam_reads_it() {
    let text = file("starter.yaml");
    let changed = |old, new| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new).into_bytes()
    };
    let marked = format!("\u{feff}{text}");
    for bytes in [
        changed(
            "[ReportBatchItemFailures]",
            "[\n              ReportBatchItemFailures\n            ]",
        ),
        changed(
            "Timeout: 30",
            "Tags: &usual { Timeout: 30 }\n      <<: [*usual, { Timeout: 900 }]",
        ),
        changed("Timeout: 30", "Timeout: 30\n      <<: { Timeout: 900 }"),
        changed("Timeout: 30", "Timeout: 900\n      Timeout: !!str 30"),
        changed("1209600", "1_209_600"),
        changed("\n", "\r\n"),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.into_bytes(),
    ] {
        let report = Template::from_bytes(&bytes)
            .unwrap()
            .check(&Settings::default());
        assert_eq!(report.unwrap(), report_on(&text));
    }
}

#[test]
fn a_file_with_invalid_bytes_is_rejected() {
    let bytes = [b"# \xe9\n", file("starter.yaml").as_bytes()].concat();
    assert_eq!(
        Template::from_bytes(&bytes).unwrap_err(),
        "the file has bytes that are not valid UTF-8. Save it as UTF-8"
    );
}

#[test]
fn a_mapping_finds_its_function_by_any_name() {
    let stack = Stack::good().with(MAPPING).with(
        "event/FunctionResponseTypes
        function/FunctionName: !Sub '${AWS::StackName}-worker'
        resources/Live: { Type: AWS::Lambda::Alias, Properties: { FunctionName: !Ref Worker } }",
    );
    for name in [
        "!Ref Live",
        "!Ref Worker.Alias",
        "!Ref WorkerAliaslive",
        "!Sub '${Worker.Arn}:live'",
        "!Sub ['${F}:live', { F: !Ref Worker }]",
        "!Join ['-', [!Ref AWS::StackName, worker]]",
        "!Sub 'arn:${AWS::Partition}:lambda:${AWS::Region}:${AWS::AccountId}:function:${Worker}'",
        // The CDK writes this for an alias.
        "!Join ['', [!Select [6, !Split [':', !Ref Live]], ':live']]",
    ] {
        stack.expect(&[(&format!("event/FunctionName: {name}"), "LI001 LI021")]);
    }
    stack.expect(&[("event/FunctionName: other", "all?")]);
}

#[test]
fn queues_tables_and_alarms_are_found_in_their_other_forms() {
    Stack::good().expect(&[
        ("table/TableName: records | variables/IDEMPOTENCY_TABLE: records", ""),
        ("events/In: { Type: SNS, Properties: { SqsSubscription: true } }", "LI001 LI002 LI008"),
        ("events/In: { Type: SNS, Properties: { SqsSubscription: Yes } }", "LI001 LI002 LI008"),
        ("events/In: { Type: SNS, Properties: { SqsSubscription: !Ref P } }", "all?"),
        ("table/DeletionProtectionEnabled: Yes", ""),
        ("resources/Records: { Type: AWS::Serverless::SimpleTable }", "LI015 LI016 LI017"),
        ("queue/QueueName: q | event/Queue: !Sub 'arn:${AWS::Partition}:sqs:${AWS::Region}:${AWS::AccountId}:q'", ""),
        (r#"queue/RedrivePolicy: !Sub '{"deadLetterTargetArn": "${DeadLetterQueue.Arn}", "maxReceiveCount": 1}'"#, "LI009"),
        ("dead/MetricName: ApproximateAgeOfOldestMessage", ""),
        ("resources/Dead: { Type: AWS::CloudWatch::Alarm, Properties: { Metrics: [{ MetricStat: { Metric: @dead@ } }] } }", ""),
        ("queue/QueueName: !GetAtt Orders.QueueName", ""),
    ]);
}

#[test]
fn the_functions_of_a_loop_are_checked() {
    let stack = Stack::good().with(
        "resources/Worker | parameters/Kinds: { Type: CommaDelimitedList, Default: 'A, B' }
        resources/Fn::ForEach::All: [Kind, !Ref Kinds, @loop@]
        loop/'${Kind}Worker': { Type: AWS::Serverless::Function, Properties: @function@ }
        loop/'${Kind}Queue': { Type: AWS::SQS::Queue }
        event/Queue: !GetAtt [!Sub '${Kind}Queue', Arn]",
    );
    let problems = stack
        .report()
        .problems
        .into_iter()
        .filter(|found| found.code == "LI008");
    assert_eq!(
        problems.map(|found| found.subject).collect::<Vec<_>>(),
        ["AWorker from AQueue", "BWorker from BQueue"]
    );
}

#[test]
fn only_functions_that_use_the_library_are_checked() {
    let stack = Stack::good().with("resources/Login: { Type: AWS::Serverless::Function, Metadata: @marks@, Properties: @login@ }");
    assert!(stack.report().notes[0].starts_with("Login is left out"));
    stack.expect(&[("", ""), ("login/Events: @events@", "LI035? all?")]);
    stack
        .with("top/Globals: { Function: { Environment: { Variables: @variables@ } } }")
        .expect(&[
            ("", "LI020 LI021"),
            ("login/Runtime: nodejs22.x", ""),
            ("marks/BuildMethod: go1.x", ""),
            ("marks/LambdaIdempotency: false", ""),
            (
                "marks/LambdaIdempotency: true | login/Runtime: nodejs22.x",
                "LI020 LI021",
            ),
        ]);
}

#[test]
#[rustfmt::skip]
fn a_function_is_checked_if_any_of_its_runtimes_runs_rust() {
    Stack::good().with("function/Runtime: !Ref R | function/ReservedConcurrentExecutions: 0").expect(&[
        ("parameters/R: { Default: python3.12, AllowedValues: [python3.12, provided.al2023] }", "LI038"),
    ]);
}

#[test]
#[rustfmt::skip]
fn language_extensions_choose_a_branch_before_globals_are_merged() {
    let stack = Stack::good().with("conditions/C: !Equals [a, a] | short/RETENTION_DAYS: 1
        top/Globals: { Function: { Environment: @all@ } } | all/Variables: @short@");
    for form in ["function/Environment: { Variables: !If [C, @variables@, {}] }", "all/Variables: !If [C, @short@, {}]"] {
        stack.with(form).expect(&[("", ""), ("top/Transform: [AWS::LanguageExtensions]", "LI013")]);
    }
}

#[test]
fn a_resource_whose_properties_are_included_does_not_pass() {
    let other = "resources/Other: { Type: AWS::Serverless::Function, Fn::Transform: {} }";
    Stack::good().expect(&[(other, "all?")]);
}
