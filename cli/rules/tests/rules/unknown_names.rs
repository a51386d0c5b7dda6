//! The statement for a role whose grant on a name such as `${AWS::StackName}-accounts` may or may not
//! cover a resource with a generated name.

use lambda_idempotency_rules::Finding;

use crate::fixes::follow;
use crate::stack::{MAPPING, OUTBOX, Stack};
use crate::support::{expect_only, file, report_on};

/// The grant `@other@`, and the table and the queue that it can be about.
const OTHER: &str = "
    resources/Accounts: { Type: AWS::DynamoDB::Table, Properties: { TableName: !Sub '${AWS::StackName}-accounts' } }
    resources/Mail: { Type: AWS::SQS::Queue, Properties: { QueueName: !Sub '${AWS::StackName}-mail' } }
    other/Effect: Allow
    other/Action: [dynamodb:PutItem, dynamodb:UpdateItem]
    other/Resource: !GetAtt Accounts.Arn";

#[track_caller]
fn only_problem(stack: &Stack) -> Finding {
    let mut problems = stack.report().problems;
    assert_eq!(problems.len(), 1, "{problems:#?}");
    problems.remove(0)
}

#[test]
#[rustfmt::skip]
fn the_problem_names_what_is_certain_and_the_statement_is_whole() {
    for (form, change, certain, actions) in [
        ("", "function/Policies: [{ Statement: @other@ }]",
            "lacks dynamodb:DeleteItem, dynamodb:GetItem on Records",
            "[dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:PutItem, dynamodb:UpdateItem]"),
        (MAPPING, "function/Policies: [{ Statement: [@statement@, @other@] }]
            other/Action: sqs:GetQueueAttributes | other/Resource: !GetAtt Mail.Arn",
            "lacks sqs:DeleteMessage, sqs:ReceiveMessage on Orders",
            "[sqs:DeleteMessage, sqs:GetQueueAttributes, sqs:ReceiveMessage]"),
        (OUTBOX, "relay/Policies: [{ Statement: @other@ }] | other/Action: dynamodb:UpdateItem",
            "lacks dynamodb:Scan, dynamodb:BatchWriteItem on Outbox",
            "[dynamodb:Scan, dynamodb:BatchWriteItem, dynamodb:UpdateItem]"),
    ] {
        let stack = Stack::good().with(OTHER).with(form).with(change);
        let found = only_problem(&stack);
        assert!(found.problem.contains(certain) && found.template.contains(actions), "{found:?}");
        follow(stack, &found, 0).expect(&[("", "")]);
    }
}

#[test]
#[rustfmt::skip]
fn the_statement_lifts_no_condition_and_repeats_no_grant() {
    let stack = Stack::good().with(OTHER).with("
        function/Policies: [{ Statement: [@statement@, @other@] }]
        statement/Action: dynamodb:PutItem");
    for change in [
        "",
        "statement/Condition: { StringEquals: { aws:SourceVpc: v } }",
        "statement/Condition: { StringEquals: { aws:SourceVpc: v } } | statement/Resource: !ImportValue table",
        "statement/Condition: { Bool: { aws:SecureTransport: true } } | statement/Resource: !ImportValue table",
        "statement/Condition: { StringEquals: { aws:SourceVpc: v } } | statement/Principal: '*'
            table/ResourcePolicy: { PolicyDocument: { Statement: @statement@ } }
            function/Policies: [{ Statement: @other@ }]",
    ] {
        let fix = only_problem(&stack.with(change)).template;
        assert!(fix.contains("[dynamodb:DeleteItem, dynamodb:GetItem, dynamodb:UpdateItem]"), "{change}: {fix}");
    }
}

#[test]
fn without_an_action_that_is_certainly_missing_there_is_no_statement() {
    let stack = Stack::good().with(OTHER);
    let stack = stack.with("statement/Resource: !GetAtt Accounts.Arn");
    stack.expect(&[("", "LI021?")]);

    let stack = stack
        .with("function/Policies: [{ Statement: [@statement@, @deny@] }]")
        .with("deny/Effect: Deny | deny/Action: dynamodb:GetItem | deny/Resource: '*'");
    let fix = only_problem(&stack).template;
    assert!(
        fix.starts_with("remove the Deny of dynamodb:GetItem, or"),
        "{fix}"
    );
}

#[test]
fn the_project_template_without_its_grant_passes_after_one_paste() {
    let grant = "            - Effect: Allow
              Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
              Resource: !GetAtt IdempotencyTable.Arn\n";
    let original = file("templates/function/template.yaml");
    let changed = original.replace(grant, "");
    let before = expect_only("LI021", &original, &changed, &["IdempotencyTable"]);

    let policies = format!("Policies:\n        - {}\n", before.problems[0].template);
    let after = report_on(&changed.replace("Policies:\n", &policies));
    assert!(
        after.problems.is_empty() && after.unchecked.is_empty(),
        "{after:#?}"
    );
}
