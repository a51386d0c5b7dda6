//! `check` and `explain` as a user runs them: their output, and their exit codes.

mod account;
mod outbox;

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::{REPOSITORY, run};

/// A variable of all functions in the template that no rule reads. Tests put another variable in
/// its place.
const SPARE_VARIABLE: &str = "SIMULATE_FAILURES: !Ref SimulateFailures";

/// Writes a file for this test, with the template after the change.
fn changed(name: &str, change: impl Fn(&str) -> String) -> String {
    let template = Path::new(REPOSITORY).join("template.yaml");
    let template = fs::read_to_string(template).expect("the template");
    let file: PathBuf = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::write(&file, change(&template)).expect("a file");
    file.to_str().expect("UTF-8").to_owned()
}

#[test]
fn a_good_template_says_what_was_checked() {
    let told = run(&["check", "template.yaml"]);
    assert_eq!(told.code, 0, "{}", told.output);
    for part in [
        "pass  PaymentsFunction from Queue: partial batch response, visibility timeout",
        "not looked at  settings in your code; permissions for your handler's own writes",
        "0 failed, 0 warned, 0 not checked",
    ] {
        assert!(told.output.contains(part), "{part:?} is not in {told:?}");
    }
}

#[test]
fn problems_warnings_and_unread_parts_have_their_own_exit_codes() {
    let wrong = changed("wrong.yaml", |template| {
        template.replace(SPARE_VARIABLE, "RETENTION_DAYS: \"27\"")
    });
    let told = run(&["check", &wrong, "template.yaml"]);
    assert_eq!(told.code, 1);
    assert!(told.output.contains("fail  LI013"), "{told:?}");
    assert!(told.output.contains("explain LI013"), "{told:?}");

    let warned = changed("warned.yaml", |template| {
        template.replace("maxReceiveCount: 5", "maxReceiveCount: 3")
    });
    assert_eq!(run(&["check", &warned]).code, 0);
    assert_eq!(run(&["check", &warned, "--fail-on", "warn"]).code, 1);

    let unread = changed("unread.yaml", |template| {
        let import = "RETENTION_DAYS: !ImportValue days";
        template.replace(SPARE_VARIABLE, import)
    });
    let told = run(&["check", &unread]);
    assert_eq!(told.code, 3);
    assert!(told.output.contains("not checked"), "{told:?}");
    assert!(told.output.contains("Fn::ImportValue"), "{told:?}");
}

#[test]
fn json_has_the_code_the_weight_and_the_fix() {
    let wrong = changed("json.yaml", |template| {
        template.replace(SPARE_VARIABLE, "RETENTION_DAYS: \"27\"")
    });
    let told = run(&["check", "--json", &wrong]);
    let reports: serde_json::Value = serde_json::from_str(&told.output).expect("JSON");
    let problem = &reports[0]["problems"][0];
    assert_eq!((told.code, &problem["code"]), (1, &"LI013".into()));
    assert_eq!(problem["severity"], "fail");
    assert!(problem["template"].as_str().expect("a fix").contains("42"));
}

#[test]
fn a_file_that_is_not_a_template_is_rejected_by_its_name() {
    for (arguments, why) in [
        (&["check"][..], "<TEMPLATE>"),
        (&["check", "missing.yaml"], "can't read missing.yaml: "),
        (&["check", "Cargo.toml"], "Cargo.toml: "),
        (
            &["check", "template.yaml", "--parameter", "X=1"],
            "no parameter X",
        ),
        (
            &["check", "template.yaml", "--parameter", "X"],
            "NAME=VALUE",
        ),
        (&["explain", "LI999"], "there is no code LI999"),
        (&["doctor"], "--stack <NAME>"),
    ] {
        let told = run(arguments);
        assert_eq!((told.code, &*told.output), (2, ""), "{told:?}");
        assert!(told.errors.contains(why), "{why:?} is not in {told:?}");
    }
}

#[test]
fn each_file_is_checked_by_itself() {
    let network = changed("network.yaml", |_| {
        "Resources: { Topic: { Type: AWS::SNS::Topic } }".to_owned()
    });
    for (other, code, said) in [
        (&*network, 0, "found no Lambda function"),
        ("Cargo.toml", 2, "Cargo.toml: "),
    ] {
        let told = run(&[
            "check",
            other,
            "template.yaml",
            "--parameter",
            "BatchSize=5",
        ]);
        assert_eq!(told.code, code, "{told:?}");
        assert!(told.output.contains("pass  PaymentsFunction"), "{told:?}");
        assert!(format!("{told:?}").contains(said), "{told:?}");
    }
    assert_eq!(run(&["check", &network]).code, 3);
}

#[test]
fn every_code_is_explained() {
    for rule in lambda_idempotency_rules::RULES {
        let told = run(&["explain", &rule.code.to_lowercase()]);
        assert_eq!(told.code, 0, "{told:?}");
        assert!(told.output.starts_with(rule.code), "{told:?}");
        assert!(told.output.lines().count() > 2, "{told:?}");
        for markup in ["\n#", "](", "**"] {
            assert!(!told.output.contains(markup), "{told:?}");
        }
    }
}

#[test]
fn completions_and_the_manual_know_every_command() {
    let help = run(&["--help"]).output;
    let commands = help.lines().filter_map(|line| {
        let name = line.strip_prefix("  ")?.split("  ").next()?;
        name.starts_with(|letter: char| letter.is_ascii_lowercase())
            .then(|| name.to_owned())
    });
    let commands: Vec<String> = commands.filter(|name| name != "help").collect();
    assert!(commands.len() >= 10, "{commands:?}");
    let completions = run(&["generate", "completions", "bash"]).output;
    let manual = run(&["generate", "man"]).output.replace('\\', "");
    for command in commands {
        assert!(completions.contains(&command), "{command}");
        assert!(
            manual.contains(&format!("lambda-idempotency-{command}")),
            "{command}"
        );
    }
}

#[test]
fn the_variable_of_a_function_counts_before_the_table_option() {
    run(&["check", "template.yaml", "--table", "other"]).expect(0, &["pass  IdempotencyTable"]);
}

#[test]
fn a_mistyped_value_of_a_parameter_does_not_hide_a_branch() {
    run(&[
        "check",
        "template.yaml",
        "--parameter",
        "WithFifoQueue=True",
    ])
    .expect(2, &["WithFifoQueue", "AllowedValues"]);
    run(&[
        "check",
        "template.yaml",
        "--parameter",
        "WithFifoQueue=true",
    ])
    .expect(0, &["Fifo"]);
}

#[test]
fn a_mistyped_variable_of_the_outbox_does_not_pass() {
    for (variable, code) in [("OUTBOX", 3), ("OUTBOX_TABLE", 0), ("NONE", 0)] {
        run(&[
            "check",
            "template.yaml",
            "examples/orders/template.yaml",
            "--outbox-variable",
            variable,
        ])
        .expect(code, &[]);
    }
}

#[test]
fn the_policy_of_a_replica_counts_in_its_region() {
    let file = changed("replicas.yaml", |template| {
        let deny = "{ Statement: [{ Effect: Deny, Principal: '*', Action: 'dynamodb:PutItem', Resource: '*' }] }";
        let replicas = format!(
            "Replicas: [{{ Region: a }}, {{ Region: b, ResourcePolicy: {{ PolicyDocument: {deny} }} }}]"
        );
        template
            .replace("DynamoDB::Table", "DynamoDB::GlobalTable")
            .replace("BillingMode:", &format!("{replicas}\n      BillingMode:"))
    });
    for (region, code, said) in [
        ("AWS::Region=a", 0, "0 failed"),
        ("AWS::Region=b", 1, "is denied dynamodb:PutItem"),
    ] {
        run(&["check", &file, "--parameter", region]).expect(code, &[said]);
    }
}

#[test]
fn overrides_in_the_spelling_of_sam_are_not_taken_for_one_value() {
    for value in ["a BatchSize=1", "a,BatchSize=1", "\"a\""] {
        run(&[
            "check",
            "template.yaml",
            "--parameter",
            &format!("AlarmTopicArn={value}"),
        ])
        .expect(2, &["one --parameter"]);
    }
}
