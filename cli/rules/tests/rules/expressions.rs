//! The statement that LI021 prints can be pasted, whatever expression gives the queue or the table.

use lambda_idempotency_rules::{Finding, Report};

use crate::fixes::follow;
use crate::stack::{MAPPING, Stack};

/// The things to which the expressions refer.
const AROUND: &str = "
    parameters/Open: { Type: String }
    parameters/Stage: { Type: String, Default: dev }
    parameters/Stored: { Type: 'AWS::SSM::Parameter::Value<String>', Default: /shop/name }
    conditions/IsLive: !Equals [!Ref Stage, live]
    top/Mappings: { Names: { dev: { Name: one }, live: { Name: two } } }
    resources/Storage: { Type: AWS::CloudFormation::Stack, Properties: { TemplateURL: storage.yaml } }";

/// `check` does not validate ARNs, so each of these can stand for a name, an account or a whole ARN.
const EXPRESSIONS: &[&str] = &[
    "{ Fn::GetStackOutput: { StackName: storage, OutputName: TopUpsArn } }",
    "{ Fn::GetStackOutput: { StackName: !Ref Open, OutputName: 'On', Region: !Ref 'AWS::Region' } }",
    "!ImportValue top-ups",
    "{ Fn::ImportValue: !Sub '${Stage}-top-ups' }",
    "{ Fn::ImportValue: !Join [':', [!Ref Open, !Ref Stored]] }",
    "!Select [1, !Split [',', !ImportValue both]]",
    "!Join ['-', !Split [':', !ImportValue parts]]",
    "!Sub ['${Table}-copy', { Table: { Fn::GetStackOutput: { StackName: storage, OutputName: Name } } }]",
    "!Sub 'shop-${Stage}-${Orders.QueueName}'",
    "!GetAtt Storage.Outputs.TopUps",
    "{ Fn::GetAtt: [Storage, Outputs.TopUps] }",
    "!FindInMap [Names, !Ref Stage, Name]",
    "!If [IsLive, !ImportValue live, !Ref Open]",
    "!Ref Open",
    "!Ref Stage",
    "!Ref Stored",
    "'{{resolve:ssm:/shop/name}}'",
    "!Sub '{{resolve:ssm:/${Stage}/name}}'",
    "{ Fn::Transform: { Name: AWS::Include, Parameters: { Location: 's3://shop/name.yaml' } } }",
    "top-ups",
];

/// The changes that put an expression, `%`, at each place from which a fix can take it.
#[rustfmt::skip]
const PLACES: &[(&str, &str)] = &[
    (MAPPING, "event/EventSourceArn: %"),
    (MAPPING, "event/EventSourceArn: !Sub ['arn:${AWS::Partition}:sqs:${AWS::Region}:${AWS::AccountId}:${Name}', { Name: % }]"),
    (MAPPING, "event/EventSourceArn: !Join [':', [arn, !Ref 'AWS::Partition', sqs, !Ref 'AWS::Region', %, top-ups]]"),
    ("", "variables/IDEMPOTENCY_TABLE: %"),
    ("", "variables/IDEMPOTENCY_TABLE: !Sub ['arn:${AWS::Partition}:dynamodb:${AWS::Region}:${Account}:table/records', { Account: % }]"),
    ("", "variables/OUTBOX_TABLE: % | function/Policies: [{ Statement: [@statement@, @rows@] }]
        rows/Effect: Allow | rows/Action: dynamodb:BatchWriteItem
        rows/Resource: !Sub ['arn:${AWS::Partition}:dynamodb:${AWS::Region}:${AWS::AccountId}:table/${Name}', { Name: % }]"),
];

fn lacks(report: &Report) -> Vec<&Finding> {
    let problems = report.problems.iter();
    problems.filter(|found| found.code == "LI021").collect()
}

/// Pastes the first fix of LI021, and expects that this is enough. Returns that fix.
#[track_caller]
fn paste(stack: &Stack) -> String {
    let (before, text) = (stack.report(), stack.text("top"));
    let found = *lacks(&before).first().expect(&text);
    assert!(found.template.starts_with("Statement: "), "{found:?}");
    let after = follow(stack.clone(), found, 0).report();
    let has_passed = after.passed.iter().any(|one| one.code == "LI021");
    assert!(has_passed, "{found:?}\n{after:?}");
    found.template.clone()
}

/// Expects that the report names each thing, and not the reason why it is unknown.
#[track_caller]
fn expect_names(report: &Report) {
    let problems = report.problems.iter();
    let texts = problems.flat_map(|one| [&one.subject, &one.problem, &one.template]);
    let unchecked = report.unchecked.iter().map(|one| &one.subject);
    let passed = report.passed.iter().map(|one| &one.subject);
    for text in texts.chain(unchecked).chain(passed) {
        let is_a_reason = text.contains("can't be read") || text.contains("at deployment");
        assert!(text.is_ascii() && !is_a_reason, "{text}");
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn one_pasted_statement_fits_each_expression_at_each_place() {
    for (form, place) in PLACES {
        for expression in EXPRESSIONS {
            let stack = Stack::good().with(AROUND).with(form);
            let stack = stack.with(&place.replace('%', expression));
            expect_names(&stack.report());
            paste(&stack);
        }
    }
}

#[test]
#[rustfmt::skip]
fn a_statement_has_the_expression_of_the_template_and_not_one_of_its_values() {
    let table = "!Sub \"arn:${AWS::Partition}:dynamodb:${AWS::Region}:${AWS::AccountId}:table/${Stage}\"";
    for (form, change, resource) in [
        (MAPPING, "event/EventSourceArn: { Fn::GetStackOutput: { StackName: storage, OutputName: TopUpsArn } }",
            "{ Fn::GetStackOutput: { OutputName: TopUpsArn, StackName: storage } }"),
        (MAPPING, "event/EventSourceArn: { Fn::ImportValue: !Sub '${Stage}: \"#1\"' }",
            r##"{ Fn::ImportValue: !Sub "${Stage}: \"#1\"" }"##),
        (MAPPING, "event/EventSourceArn: !ImportValue 'no'", "!ImportValue \"no\""),
        (MAPPING, "", "!GetAtt Orders.Arn"),
        (MAPPING, "resources/Own: { Type: AWS::SQS::Queue, Condition: IsLive }
            event/EventSourceArn: !If [IsLive, !GetAtt Own.Arn, !Ref Open]",
            "!If [IsLive, !GetAtt Own.Arn, !Ref Open]"),
        ("", "variables/IDEMPOTENCY_TABLE: !Ref Stage", table),
    ] {
        let stack = Stack::good().with(AROUND).with(form).with(change);
        paste(&stack);
        for found in lacks(&stack.report()) {
            assert!(found.template.ends_with(&format!("Resource: {resource} }}]")), "{found:?}");
        }
    }
}

#[test]
#[rustfmt::skip]
fn a_fix_is_in_words_if_a_statement_could_not_repeat_the_expression() {
    for (form, change, end) in [
        (MAPPING, "resources/Reader: { Type: AWS::Lambda::EventSourceMapping, Condition: IsLive, Properties: @event@ }
            event/EventSourceArn: !If [IsLive, !ImportValue live, !Ref 'AWS::NoValue']", "on Fn::ImportValue live"),
        ("", "function/Environment: { Variables: { Fn::Transform: { Name: Wiring } } }", "on { Fn::Transform: { Name: Wiring } }"),
        ("", "variables/IDEMPOTENCY_TABLE | variables/Fn::Transform: { Name: Wiring } | variables/MODE: live",
            "on a resource that the template does not show"),
        ("", "variables/IDEMPOTENCY_TABLE: !If [IsLive, !ImportValue live, !Ref 'AWS::NoValue']", "on Fn::ImportValue live"),
    ] {
        let report = Stack::good().with(AROUND).with(form).with(change).report();
        expect_names(&report);
        let fix = &lacks(&report).first().expect(change).template;
        assert!(fix.starts_with("allow ") && fix.ends_with(end), "{fix}");
    }
}
