//! The repository's templates have no problem, and their variants get the right report.

use std::collections::BTreeSet;

use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::store::AttributeNames;
use lambda_idempotency_rules::template::Template;
use lambda_idempotency_rules::{RULES, Settings, Severity};

use crate::support::{SPARE_VARIABLE, codes, expect_only, file, report_on};

#[test]
fn the_sample_passes_every_rule_about_queues_and_nothing_is_left_unchecked() {
    let report = report_on(&file("template.yaml"));
    assert_eq!(report.problems, []);
    assert_eq!(report.unchecked, []);
    let passed: BTreeSet<&str> = report.passed.iter().map(|one| one.code).collect();
    for rule in RULES.iter().filter(|rule| rule.code < "LI027") {
        // The sample has no provisioned pollers.
        let applies = !["LI007", "LI010"].contains(&rule.code);
        assert_eq!(passed.contains(rule.code), applies, "{}", rule.code);
    }
}

#[test]
fn the_template_for_a_start_has_no_failures_and_fits_on_a_page() {
    let text = file("starter.yaml");
    let settings = Settings {
        table: Some("idempotency".to_owned()),
        ..Settings::default()
    };
    let template = Template::parse(&text).expect("a template");
    let report = template.check(&settings).expect("a report");
    // It leaves out what protects tables from people.
    assert_eq!(codes(&report), ["LI016", "LI017"], "{report:#?}");
    assert!(report.worst() < Some(Severity::Fail), "{report:#?}");
    assert_eq!(report.unchecked, []);
    assert!(text.lines().count() < 95);
}

#[test]
fn the_other_samples_have_no_failures() {
    for name in ["orders", "shop", "totals"] {
        let report = report_on(&file(&format!("examples/{name}/template.yaml")));
        assert!(report.worst() < Some(Severity::Fail), "{report:#?}");
        assert_eq!(report.unchecked, []);
    }
}

#[test]
fn a_retention_is_compared_in_the_unit_that_its_variable_names() {
    for (name, enough) in [
        ("KEEP_SECONDS", 345_600),
        ("KEEP_MINUTES", 5_760),
        ("KEEP_HOURS", 96),
        ("KEEP", 4),
    ] {
        let settings = Settings {
            retention_variable: name.to_owned(),
            ..Settings::default()
        };
        for value in [enough - 1, enough] {
            let text = format!(
                "
Resources:
  Orders: {{ Type: AWS::SQS::Queue, Properties: {{ VisibilityTimeout: 5400 }} }}
  Handler:
    Type: AWS::Serverless::Function
    Properties:
      Environment: {{ Variables: {{ {name}: {value} }} }}
      Events: {{ Orders: {{ Type: SQS, Properties: {{ Queue: !GetAtt Orders.Arn }} }} }}
"
            );
            let report = Template::parse(&text).unwrap().check(&settings).unwrap();
            assert_eq!(codes(&report).contains(&"LI013"), value < enough, "{name}");
        }
    }
}

#[test]
fn every_code_has_a_section_and_every_section_a_code() {
    let page = file("cli/explain.md");
    let sections: Vec<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .filter(|heading| heading.starts_with("LI"))
        .collect();
    let codes: Vec<&str> = RULES.iter().map(|rule| rule.code).collect();
    assert_eq!(sections, codes);
}

#[test]
fn a_problem_names_numbers_and_the_parameters_with_which_it_shows() {
    let sample = file("template.yaml");
    let report = expect_only(
        "LI002",
        &sample,
        &sample.replacen("Visibility: 480,", "Visibility: 479,", 1),
        &["PaymentsFunction from Queue", "479 s where 480 s"],
    );
    let with = report.problems[0].parameters.as_deref();
    assert_eq!(with, Some("BatchingWindow=300, FunctionTimeout=30"));
}

#[test]
fn a_window_or_a_batch_that_lambda_rejects_is_named_next_to_its_other_problems() {
    let sample = file("template.yaml");
    let (batch, window) = ("BatchSize: !Ref BatchSize", "!Ref BatchingWindow");
    for (written, instead, said) in [
        (window, "301", "MaximumBatchingWindowInSeconds is 301"),
        (batch, "BatchSize: 10001", "BatchSize is 10001"),
    ] {
        let report = report_on(&sample.replace(written, instead));
        let mut problems = report.problems.iter();
        assert!(
            problems.any(|found| found.code == "LI003" && found.problem.contains(said)),
            "{report:#?}"
        );
    }
}

#[test]
fn a_rule_of_the_template_excludes_combinations() {
    let sample = file("template.yaml");
    let (start, rest) = sample.split_once("\nRules:").expect("rules");
    let (_, end) = rest.split_once("\nMappings:").expect("mappings");
    let without = format!("{start}\nMappings:{end}");
    expect_only("LI003", &sample, &without, &["more than 10 need a window"]);
}

#[test]
fn something_of_another_stack_is_named_and_hides_nothing_else() {
    let sample = file("template.yaml");
    let elsewhere = sample
        .replace("!GetAtt Queue.Arn", "!ImportValue payments-queue")
        .replace("ApplicationLogLevel: INFO", "ApplicationLogLevel: ERROR");
    let report = expect_only("LI023", &sample, &elsewhere, &[]);
    let unread: Vec<&str> = report.unchecked.iter().map(|one| one.code).collect();
    assert!(unread.contains(&"LI002"), "{unread:?}");
    assert!(!unread.contains(&"LI014"), "{unread:?}");
    let reason = &report.unchecked[0].reason;
    assert!(reason.contains("payments-queue"), "{reason}");
}

#[test]
fn a_part_that_is_not_in_the_template_is_named() {
    let sample = file("template.yaml");
    let nested = "\nResources:\n  More:\n    Type: AWS::CloudFormation::Stack\n  Reader:\n    \
                  Type: AWS::Lambda::EventSourceMapping\n    Properties: { FunctionName: other }\n";
    let report = report_on(&sample.replace("\nResources:\n", nested));
    assert_eq!(report.problems, []);
    let unread: BTreeSet<&str> = report.unchecked.iter().map(|one| &*one.subject).collect();
    assert_eq!(unread, BTreeSet::from(["More", "Reader"]));
}

#[test]
fn a_policy_elsewhere_is_named_and_nothing_is_reported_missing() {
    let sample = file("template.yaml");
    for (written, instead) in [
        (
            "ManagedPolicyArns: [!Ref PaymentsPolicy]",
            "ManagedPolicyArns: [!ImportValue payments-policy]",
        ),
        (
            "Resource: !GetAtt IdempotencyTable.Arn",
            "Resource: !ImportValue tables",
        ),
    ] {
        let changed = sample.replace(written, instead);
        assert_ne!(changed, sample);
        let report = report_on(&changed);
        assert_eq!(report.problems, [], "{instead}");
        let unread = report.unchecked.iter().find(|one| one.code == "LI021");
        assert!(unread.is_some(), "{instead}: {:?}", report.unchecked);
    }
}

/// Changes the sample in one place, and expects no problem and nothing unchecked.
#[track_caller]
fn expect_none(written: &str, instead: &str) {
    let sample = file("template.yaml");
    let changed = sample.replace(written, instead);
    assert_ne!(changed, sample, "{written:?} is not in the template");
    let report = report_on(&changed);
    assert_eq!(
        (report.problems, report.unchecked),
        (vec![], vec![]),
        "{instead}"
    );
}

#[test]
fn what_aws_takes_for_the_same_is_no_problem() {
    for (written, instead) in [
        // A policy that names its role, and actions that IAM matches without regard to case.
        (
            "ManagedPolicyArns: [!Ref PaymentsPolicy]",
            "ManagedPolicyArns: []",
        ),
        ("- dynamodb:PutItem # claim", "- DynamoDB:putItem"),
        // A value in a string, and a block under a condition.
        (
            "Queue: !GetAtt Queue.Arn\n",
            "Queue: !Sub \"${Queue.Arn}\"\n",
        ),
        (
            "            ScalingConfig:\n              MaximumConcurrency: !Ref MaximumConcurrency\n",
            "            ScalingConfig: !If [HasFifoQueue, { MaximumConcurrency: 5 }, { MaximumConcurrency: 5 }]\n",
        ),
    ] {
        let attached = "\n  PaymentsPolicy:\n    Type: AWS::IAM::ManagedPolicy\n    Properties:\n";
        if instead == "ManagedPolicyArns: []" {
            let sample = file("template.yaml").replace(written, instead);
            let roles =
                format!("{attached}      Roles: [!Ref PaymentsRole, !Ref FifoPaymentsRole]\n");
            let report = report_on(&sample.replace(attached, &roles));
            assert_eq!((report.problems, report.unchecked), (vec![], vec![]));
        } else {
            expect_none(written, instead);
        }
    }
}

#[test]
fn globals_are_merged_with_the_settings_of_sam_functions_only() {
    let template = |kind: &str| {
        format!(
            r#"
Globals: {{ Function: {{ Timeout: 60, LoggingConfig: {{ ApplicationLogLevel: ERROR }} }} }}
Resources:
  Handler:
    Type: {kind}
    Properties: {{ LoggingConfig: {{ LogGroup: handler }} }}
"#
        )
    };
    let sam = report_on(&template("AWS::Serverless::Function"));
    assert_eq!(codes(&sam), ["LI023"], "{sam:#?}");
    assert_eq!(sam.without_mapping, ["Handler"]);
    let plain = report_on(&template("AWS::Lambda::Function"));
    assert_eq!(codes(&plain), ["LI020"], "{plain:#?}");
}

#[test]
fn plain_functions_and_mappings_are_read_like_those_of_sam() {
    let template = r#"
Resources:
  Records:
    Type: AWS::DynamoDB::Table
    Properties:
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
  Orders:
    Type: AWS::SQS::Queue
  Handler:
    Type: AWS::Lambda::Function
    Properties:
      Timeout: 60
      Environment: { Variables: { IDEMPOTENCY_TABLE: !Ref Records } }
  Reader:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      EventSourceArn: !GetAtt Orders.Arn
      FunctionName: !Ref Handler
"#;
    let report = report_on(template);
    let codes = codes(&report);
    for code in ["LI001", "LI002", "LI008", "LI015"] {
        assert!(codes.contains(&code), "{code} is not in {codes:?}");
    }
}

#[test]
fn a_template_that_makes_no_sense_is_reported_and_never_stops_the_check() {
    let sample = file("template.yaml");
    for (written, instead) in [
        (
            "HasFifoQueue: !Equals [!Ref WithFifoQueue, \"true\"]",
            "HasFifoQueue: !Not [!Condition HasFifoQueue]",
        ),
        (SPARE_VARIABLE, "RETENTION_DAYS: 99999999999999999999"),
        ("maxReceiveCount: 5", "maxReceiveCount: [five]"),
        (r#"AllowedValues: ["2", "#, "AllowedValues: [soon, "),
    ] {
        let changed = sample.replace(written, instead);
        assert_ne!(changed, sample);
        assert_ne!(report_on(&changed).unchecked, [], "{instead}");
    }
}

#[test]
fn a_table_that_no_variable_names_can_be_given() {
    let sample = file("template.yaml");
    let variable = "        IDEMPOTENCY_TABLE: !Ref IdempotencyTable\n";
    let template = Template::parse(&sample.replace(variable, "")).expect("a template");
    let report = template.check(&Settings::default()).expect("a report");
    let reason = &report.unchecked.first().expect("an unchecked rule").reason;
    assert!(reason.contains("--table NAME"), "{reason}");
    let settings = Settings {
        table: Some("IdempotencyTable".to_owned()),
        ..Settings::default()
    };
    let report = template.check(&settings).expect("a report");
    assert_eq!((report.problems, report.unchecked), (vec![], vec![]));
}

#[test]
fn a_parameter_without_a_default_is_asked_for() {
    let sample = file("template.yaml");
    let changed = sample.replace(SPARE_VARIABLE, "RETENTION_DAYS: !Ref Days");
    let changed = changed.replace(
        "\nParameters:\n",
        "\nParameters:\n  Days: { Type: Number }\n",
    );
    let report = report_on(&changed);
    let reason = &report.unchecked.first().expect("an unchecked rule").reason;
    assert!(reason.contains("--parameter Days=VALUE"), "{reason}");

    let with = |name: &str, value: &str| Settings {
        parameters: [(name.to_owned(), value.to_owned())].into(),
        ..Settings::default()
    };
    let template = Template::parse(&changed).expect("a template");
    let report = template.check(&with("Days", "42")).expect("a report");
    assert_eq!((report.problems, report.unchecked), (vec![], vec![]));
    let report = template.check(&with("Days", "27")).expect("a report");
    assert_eq!(codes(&report), ["LI013"]);
    let unknown = template
        .check(&with("Weeks", "4"))
        .expect_err("no such parameter");
    assert!(unknown.contains("Weeks"), "{unknown}");
}

#[test]
fn the_attributes_and_actions_are_those_of_the_library() {
    let names = format!("{:?}", AttributeNames::default());
    assert!(names.contains("id: \"id\"") && names.contains("expiration: \"expiration\""));
    let sample = file("template.yaml");
    for action in DynamoDbStore::REQUIRED_IAM_ACTIONS {
        let line = format!("- {action} #");
        let kept = sample
            .split_inclusive('\n')
            .filter(|kept| !kept.trim_start().starts_with(&line));
        let changed: String = kept.collect();
        expect_only("LI021", &sample, &changed, &[action, "IdempotencyTable"]);
    }
}

#[test]
fn a_panic_unwinds_in_the_function_that_is_deployed() {
    // `cargo lambda build` uses "abort" if the profile says nothing.
    let manifest = file("Cargo.toml");
    let profile = manifest
        .split("[profile.release]")
        .nth(1)
        .expect("a release profile");
    let profile = profile.split("\n[").next().unwrap_or_default();
    assert!(profile.contains("panic = \"unwind\""), "{profile}");
}

#[test]
fn a_named_table_says_nothing_about_a_reader_in_another_language() {
    let old = "Resources:
  Old: { Type: AWS::Serverless::Function, Properties: { Runtime: nodejs22.x,
    Events: { In: { Type: SQS, Properties: { Queue: !GetAtt Queue.Arn } } } } }";
    let template = Template::parse(&file("starter.yaml").replace("Resources:", old)).unwrap();
    let settings = Settings {
        table: Some("idempotency".to_owned()),
        ..Settings::default()
    };
    let unchecked = template.check(&settings).unwrap().unchecked;
    assert!(
        matches!(&unchecked[..], [one] if one.code == "LI035"),
        "{unchecked:?}"
    );
}

#[test]
fn each_sample_names_a_stack_of_its_own() {
    for sample in ["orders", "shop", "totals"] {
        let settings = file(&format!("examples/{sample}/samconfig.toml"));
        let line = format!("stack_name = \"{sample}\"");
        assert!(settings.contains(&line), "{sample}: {settings}");
    }
}
