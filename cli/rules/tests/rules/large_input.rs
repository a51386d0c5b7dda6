//! A template that would overflow the stack, fill the memory or take minutes is rejected.

use lambda_idempotency_rules::Settings;
use lambda_idempotency_rules::template::Template;
use serde_json::json;

use crate::stack::Stack;
use crate::support::report_on;

const TOO_LARGE: &str = "more than 250000 keys and values, or 4 MiB of text";
const TOO_LONG: &str = "a chain of more than 256";

#[track_caller]
fn is_rejected(text: &str, why: &str) {
    let report = Template::parse(text).and_then(|template| template.check(&Settings::default()));
    let told = report.map(drop).unwrap_err();
    assert!(told.contains(why), "{told}");
}

fn list(item: &str, length: usize) -> String {
    format!("[{}]", vec![item; length].join(","))
}

/// Returns a good stack whose function's timeout depends on a chain of conditions.
fn with_conditions(links: usize) -> Stack {
    let chain = (1..=links).map(|n| format!("C{n}: !Not [!Condition C{}], ", n - 1));
    Stack::good().with(&format!(
        "top/Conditions: {{ {} C0: !Equals [a, a] }} | function/Timeout: !If [C{links}, 30, 3]",
        chain.collect::<String>()
    ))
}

/// Returns a good stack whose queue's name is made from a chain of other names. In `name`, `#` is
/// the previous link.
fn with_names(links: usize, name: &str) -> String {
    let chain = (1..=links).map(|n| {
        let name = name.replace('#', &format!("${{Q{}.QueueName}}", n - 1));
        format!("resources/Q{n}: {{ Type: AWS::SQS::Queue, Properties: {{ QueueName: !Sub '{name}' }} }}\n")
    });
    let last = format!("queue/QueueName: !GetAtt Q{links}.QueueName");
    let stack = Stack::good().with(&chain.collect::<String>());
    stack.with(&last).text("top")
}

#[test]
fn a_long_chain_of_conditions_or_names_is_rejected() {
    with_conditions(80).expect(&[("", "")]);
    is_rejected(&with_conditions(1_000).text("top"), TOO_LONG);
    is_rejected(&with_names(1_000, "#"), TOO_LONG);
}

#[test]
fn a_lookup_that_contains_itself_is_rejected() {
    let join = "!Join ['', !FindInMap [M, a, b]]";
    let changes = format!(
        "top/Mappings: {{ M: {{ a: {{ b: [{join}, {join}] }} }} }} | function/Timeout: {join}"
    );
    is_rejected(&Stack::good().with(&changes).text("top"), TOO_LONG);
}

#[test]
fn a_name_that_multiplies_with_each_link_is_rejected() {
    let name = format!("##{}", "x".repeat(1_000));
    is_rejected(&with_names(60, &name), TOO_LARGE);
}

#[test]
fn aliases_that_repeat_too_much_are_rejected() {
    let repeated =
        |value: &str, times| format!("Resources: {{}}\na: &a {value}\nb: {}", list("*a", times));
    report_on(&repeated(&list("x", 100), 100));
    is_rejected(&repeated(&list("x", 5_000), 5_000), TOO_LARGE);
    is_rejected(&repeated(&"x".repeat(100_000), 5_000), TOO_LARGE);
    // Each of these keys is the text of the next one, with its quotes escaped.
    is_rejected(&format!("{}a", "? ".repeat(100)), TOO_LARGE);
}

#[test]
fn loops_and_globals_that_repeat_too_much_are_rejected_in_json_too() {
    let many = vec!["x"; 5_000];
    for (items, body) in [
        (json!(many), json!(many)),
        (json!(["x".repeat(100_000)]), json!("${N}".repeat(100_000))),
    ] {
        let template = json!({"Resources": {"Fn::ForEach::All": ["N", items, {"A": body}]}});
        is_rejected(&template.to_string(), TOO_LARGE);
    }
    let mut template = json!({"Globals": {"Function": {"Layers": many}}});
    for n in 0..5_000 {
        template["Resources"][format!("F{n}")] = json!({"Type": "AWS::Serverless::Function"});
    }
    is_rejected(&template.to_string(), TOO_LARGE);
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn deep_nesting_is_rejected_in_each_notation() {
    let nested = |open: &str, close: &str, levels| {
        let (open, close) = (open.repeat(levels), close.repeat(levels));
        format!(r#"{{"Resources": {{}}, "a": {open}1{close}}}"#)
    };
    report_on(&nested("[", "]", 127));
    for text in [
        nested("[", "]", 128),
        nested("[", "]", 100_000),
        nested(r#"{"a":"#, "}", 100_000),
        nested("[']',", "]", 100_000),
        "- ".repeat(100_000),
    ] {
        is_rejected(&text, "more than 128 levels");
    }
}

#[test]
fn many_brackets_that_are_not_nested_are_read() {
    let many = format!("top/Metadata: {}", list("['[ü', {a: b}]", 4_000));
    Stack::good().expect(&[(&many, "")]);
}

#[test]
fn a_file_that_is_far_too_large_for_cloudformation_is_rejected() {
    is_rejected(&" ".repeat((2 << 20) + 1), "more than 2 MiB");
}
