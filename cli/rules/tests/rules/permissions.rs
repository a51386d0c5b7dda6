//! Policies, as IAM and SAM read them.

use crate::stack::{MAPPING, Stack};

#[test]
fn a_statement_covers_what_iam_takes_it_to_cover() {
    Stack::good().with("table/TableName: app-records").expect(&[
        ("statement/Action | statement/NotAction: iam:*", "LI022"),
        (
            "statement/Action | statement/NotAction: 'DynamoDB:Pu?Item'",
            "LI021 LI022",
        ),
        (
            "statement/Resource | statement/NotResource: !GetAtt Orders.Arn",
            "LI022",
        ),
        (
            "statement/Resource: [!GetAtt Records.Arn, !Ref AWS::NoValue]",
            "",
        ),
        ("statement/Resource: arn:*:dynamodb:*:*:table/app-*", ""),
        (
            "statement/Resource: arn:*:dynamodb:*:*:table/other-*",
            "LI021",
        ),
        (
            "statement/Resource: arn:*:dynamodb:eu-west-1:*:table/app-*",
            "LI026 LI021?",
        ),
        ("statement/Resource: !Sub '${Records.Arn}/index/*'", "LI021"),
        (
            "statement/Condition: { StringEquals: { aws:SourceVpc: v } }",
            "LI021?",
        ),
    ]);
}

#[test]
fn a_deny_or_a_boundary_beats_an_allow() {
    let stack = Stack::good()
        .with("deny/Effect: Deny | deny/Action: dynamodb:Delete* | deny/Resource: '*'");
    stack
        .with("function/Policies: [{ Statement: [@statement@, @deny@] }]")
        .expect(&[
            ("", "LI021"),
            ("deny/Action: dynamodb:DeleteTable", ""),
            (
                "deny/Condition: { Bool: { aws:SecureTransport: false } }",
                "",
            ),
        ]);
    stack.expect(&[
        ("deny/Principal: { AWS: !Ref 'AWS::AccountId' } | table/ResourcePolicy: { PolicyDocument: { Statement: @deny@ } }", "LI021"),
        ("deny/Principal: '*' | table/ResourcePolicy: { PolicyDocument: { Statement: @deny@ } }", "LI021"),
        ("function/PermissionsBoundary: !ImportValue boundary", "LI021?"),
        ("function/PermissionsBoundary: !Sub 'arn:${AWS::Partition}:iam::aws:policy/AmazonSQSFullAccess'", "LI021"),
    ]);
}

#[test]
fn connectors_and_the_policies_of_aws_and_sam_count() {
    let connector = "resources/Link: { Type: AWS::Serverless::Connector, Properties: @link@ }
        link/Source: { Id: Worker } | link/Destination: [{ Id: Records }, { Id: Orders }]
        link/Permissions: [Read, Write] | function/Policies";
    let stack = Stack::good().with(MAPPING);
    stack
        .with(connector)
        .expect(&[("", ""), ("link/Permissions: [Write]", "LI021")]);
    stack.expect(&[
        ("", "LI021"),
        ("resources/Orders: { Type: AWS::SQS::Queue, Properties: @queue@, Connectors: { To: { Properties: @link@ } } }
            link/Destination: { Id: Worker } | link/Permissions: [Read, Write]", ""),
        ("resources/Open: { Type: AWS::SQS::QueuePolicy, Properties: @open@ } | open/Queues: [!Ref Orders]
            open/PolicyDocument: { Statement: @allow@ } | allow/Principal: { AWS: !GetAtt WorkerRole.Arn }
            allow/Effect: Allow | allow/Action: sqs:* | allow/Resource: '*'", ""),
    ]);
    for (policy, expected) in [
        (
            "!Sub 'arn:${AWS::Partition}:iam::aws:policy/service-role/AWSLambdaSQSQueueExecutionRole'",
            "",
        ),
        (
            "!Join ['', ['arn:', !Ref AWS::Partition, ':iam::aws:policy/AmazonSQSFullAccess']]",
            "LI022",
        ),
        (
            "{ SQSPollerPolicy: { QueueName: !GetAtt Orders.QueueName } }",
            "",
        ),
        ("{ SQSPollerPolicy: { QueueName: !Ref Orders } }", "LI021"),
        (
            "{ SQSPollerPolicy: { QueueName: !GetAtt Orders.Arn } }",
            "LI021",
        ),
        ("{ S3ReadPolicy: { BucketName: b } }", "LI021"),
        ("AmazonSomethingNew", "LI021? LI022?"),
    ] {
        stack.expect(&[(
            &format!("function/Policies: [{{ Statement: @statement@ }}, {policy}]"),
            expected,
        )]);
    }
}

#[test]
fn a_note_names_the_tables_to_which_the_role_may_not_write() {
    let stack = Stack::good()
        .with("resources/Payments: { Type: AWS::DynamoDB::Table } | variables/RETENTION_DAYS: 28");
    assert!(stack.report().notes[0].contains("may not write to Payments"));
    let allowed = stack.with("statement/Resource: [!GetAtt Records.Arn, !GetAtt Payments.Arn]");
    assert!(allowed.report().notes.is_empty());
}

#[test]
fn a_policy_template_takes_a_name_and_no_arn() {
    Stack::good()
        .with("function/Policies: [{ DynamoDBCrudPolicy: @crud@ }]")
        .expect(&[
            ("crud/TableName: !Ref Records", ""),
            ("crud/TableName: !GetAtt Records.Arn", "LI021"),
            (
                "crud/TableName: !GetAtt Records.Arn | table/TableName: app",
                "LI021",
            ),
        ]);
}

#[test]
fn only_the_actions_that_a_vpc_demands_may_be_on_everything() {
    Stack::good()
        .with("function/Policies: [{ Statement: [@statement@, @vpc@] }]")
        .with("vpc/Effect: Allow | vpc/Resource: '*'")
        .expect(&[
            (
                "vpc/Action: [ec2:CreateNetworkInterface, ec2:DeleteNetworkInterface]",
                "",
            ),
            (
                "vpc/Action: [ec2:AssignPrivateIpAddresses, ec2:UnassignPrivateIpAddresses]",
                "",
            ),
            ("vpc/Action: ec2:CreateNetworkInterfacePermission", "LI022"),
            ("vpc/Action: ec2:DeleteNetworkInterface*", "LI022"),
            ("vpc/Action: ec2:AttachNetworkInterface", "LI022"),
        ]);
}

#[test]
fn a_wide_permission_of_two_statements_is_named_once() {
    let report = Stack::good()
        .with("function/Policies: [{ Statement: [@statement@, @in@, @topics@, @out@] }]")
        .with("in/Effect: Allow | in/Action: s3:* | in/Resource: arn:*:s3:::in")
        .with("topics/Effect: Allow | topics/Action: sns:* | topics/Resource: '*'")
        .with("out/Effect: Allow | out/Action: s3:* | out/Resource: arn:*:s3:::out")
        .report();
    assert_eq!(
        report.problems[0].problem,
        "the function's role may do s3:*, and may do sns:*"
    );
}
