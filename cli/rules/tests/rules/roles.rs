//! Where a fix of permissions belongs if a function has a `Role`, so that SAM ignores its `Policies`.

use crate::stack::{OUTBOX, Stack};
use crate::support::codes;

const IN_THE_ROLE: &str = "statements of a policy document of that role";

/// A role that may read the queue, and that no function has yet.
const ROLE: &str = "
    resources/Own: { Type: AWS::IAM::Role, Properties: @role@ }
    role/Policies: [{ PolicyName: own, PolicyDocument: @document@ }]
    document/Statement: [@reading@]
    reading/Effect: Allow
    reading/Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]
    reading/Resource: !GetAtt Orders.Arn";

#[test]
fn a_printed_statement_ends_its_problem_in_the_role_and_not_in_the_policies() {
    for (code, holder) in [("LI021", "function"), ("LI039", "relay")] {
        let stack = match holder {
            "relay" => Stack::good().with(OUTBOX).with(ROLE),
            _ => Stack::good().with(ROLE),
        };
        let stack = stack.with(&format!("{holder}/Role: !GetAtt Own.Arn"));
        let report = stack.report();
        assert_eq!(codes(&report), [code]);
        let found = &report.problems[0];
        assert_eq!(found.place, IN_THE_ROLE);

        let in_policies = format!("{holder}/Policies: [{{ {} }}]", found.template);
        let in_role = found.template.replacen('[', "[@reading@, ", 1);
        stack.expect(&[(&in_policies, code), (&format!("document/{in_role}"), "")]);
    }
}

#[test]
fn only_the_role_of_the_function_that_lacks_an_action_decides_the_place() {
    let stack = Stack::good().with(OUTBOX).with(ROLE).with(
        "relay/Role: !GetAtt Own.Arn
        statement/Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem]",
    );
    let problems = stack.report().problems;
    let places = Vec::from_iter(problems.iter().map(|found| (found.code, found.place)));
    assert_eq!(
        places,
        [("LI021", "function's policies"), ("LI039", IN_THE_ROLE)]
    );
}

#[test]
fn a_permission_that_is_too_wide_is_narrowed_in_the_role() {
    let stack = Stack::good().with(ROLE).with(
        "function/Role: !GetAtt Own.Arn | reading/Action: 'sqs:*'
        document/Statement: [@reading@, @statement@]",
    );
    let report = stack.report();
    assert_eq!(codes(&report), ["LI022"]);
    assert_eq!(report.problems[0].place, IN_THE_ROLE);
}
