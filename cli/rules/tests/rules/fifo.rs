//! The batches of a FIFO queue, whose limits depend on provisioned mode.

use lambda_idempotency_rules::Finding;

use crate::fixes::follow;
use crate::stack::{FIFO, Stack};
use crate::support::codes;

const PROVISIONED: &str = "pollers/MinimumPollers: 2";

/// Returns a function with a timeout of 60 seconds behind a FIFO queue, in batches of 500.
fn large_batches(mode: &str) -> Stack {
    Stack::good().with(FIFO).with(mode).with(
        "function/Timeout: 60 | queue/VisibilityTimeout: 380 | event/BatchSize: 500
        event/MaximumBatchingWindowInSeconds: 20",
    )
}

fn problems(stack: &Stack, code: &str) -> Vec<Finding> {
    let mut problems = stack.report().problems;
    problems.retain(|found| found.code == code);
    problems
}

#[test]
fn in_provisioned_mode_a_large_batch_gets_only_the_warning_about_healthy_messages() {
    let stack = large_batches(PROVISIONED);
    stack.expect(&[
        ("", "LI010"),
        ("event/BatchSize: 10001", "LI003 LI004 LI010"),
        ("queue/VisibilityTimeout: 379", "LI002 LI010"),
        (
            "event/MaximumBatchingWindowInSeconds: 301 | queue/VisibilityTimeout: 661",
            "LI003 LI010",
        ),
    ]);
    let passed = stack.report().passed;
    for code in ["LI002", "LI003"] {
        assert!(passed.iter().any(|one| one.code == code), "{code}");
    }
}

#[test]
fn in_provisioned_mode_each_fix_adds_the_window_to_the_visibility_timeout() {
    let stack = large_batches(PROVISIONED).with("event/MaximumBatchingWindowInSeconds: 300");
    for (visibility, code) in [(360, "LI002"), (30, "LI003")] {
        let stack = stack.with(&format!("queue/VisibilityTimeout: {visibility}"));
        assert_eq!(problems(&stack, code)[0].template, "VisibilityTimeout: 660");
    }
}

#[test]
fn in_provisioned_mode_a_large_batch_needs_a_window() {
    let stack = large_batches(PROVISIONED).with("event/MaximumBatchingWindowInSeconds");
    let [found] = &problems(&stack, "LI003")[..] else {
        panic!("{:?}", stack.report());
    };
    assert_eq!(found.template, "MaximumBatchingWindowInSeconds: 1");
    assert_eq!(codes(&follow(stack, found, 0).report()), ["LI010"]);
}

#[test]
fn without_provisioned_mode_the_limits_stay_and_name_that_mode() {
    let stack = large_batches("").with("queue/VisibilityTimeout: 360");
    stack.expect(&[("", "LI003 LI010")]);
    let problems = problems(&stack, "LI003");
    let fixes = Vec::from_iter(problems.iter().map(|found| &*found.template));
    assert_eq!(
        fixes,
        ["BatchSize: 10", "remove MaximumBatchingWindowInSeconds"]
    );
    for found in problems {
        assert!(found.problem.contains("provisioned mode"), "{found:?}");
    }
}

#[test]
fn in_an_unknown_mode_only_what_neither_mode_accepts_fails() {
    let stack = large_batches("event/ProvisionedPollerConfig: !ImportValue pollers");
    for (change, fails) in [
        ("", false),
        ("queue/VisibilityTimeout: 360", false),
        ("event/BatchSize: 10001", true),
        ("event/MaximumBatchingWindowInSeconds: 301", true),
        ("event/MaximumBatchingWindowInSeconds", true),
    ] {
        let report = stack.with(change).report();
        let is_unchecked = |code| report.unchecked.iter().any(|rule| rule.code == code);
        assert_eq!(codes(&report).contains(&"LI003"), fails, "{report:?}");
        assert_eq!(is_unchecked("LI003"), !fails, "{report:?}");
        assert!(fails || is_unchecked("LI002"), "{report:?}");
    }
}

#[test]
fn a_condition_that_can_turn_provisioned_mode_off_is_tried_both_ways() {
    let stack = large_batches(
        "parameters/Mode: { Type: String, Default: fast, AllowedValues: [fast, cheap] }
        conditions/IsFast: !Equals [!Ref Mode, fast]
        event/ProvisionedPollerConfig: !If [IsFast, { MinimumPollers: 2 }, !Ref AWS::NoValue]",
    );
    let found = &problems(&stack, "LI003")[0];
    assert_eq!(found.parameters.as_deref(), Some("Mode=cheap"));
}
