//! The rules for the table of an outbox.

use lambda_idempotency::internal::SweepNote;

use super::function::{lacking, policy_place};
use super::quoting::{for_shell, for_yaml, in_quotes, is_plain};
use super::verdict::{Problem, Ruling, Verdict, problem};
use crate::model::{Deployment, Outbox};

/// Without `OmitName`, SAM names the schedule by its logical id, and a second stack of the template
/// fails to create.
const SCHEDULE: &str = "EachMinute: { Type: ScheduleV2, Properties: { ScheduleExpression: rate(1 minute), OmitName: true } }";
const HARM: &str = "after a crash or an outage, its messages are never sent";

pub(super) fn relay(outbox: &Outbox, deployment: &Deployment) -> Verdict {
    let Outbox { name, variable, .. } = outbox;
    // If the stack shows what the relay lacks, the fixes below are more useful than the symptom.
    if outbox.is_swept != Ok(false)
        && let Some(description) = outbox.sweep_note.and_then(describe_missing_sweeps)
    {
        let fix = format!("{SCHEDULE} # or enable its schedule, and read its log (docs/outbox.md)");
        return Problem::new(description, fix, "")
            .in_the("relay's events")
            .into();
    }
    if outbox.is_swept.clone()? {
        return Ok(Ruling::Pass);
    }
    if let Some((relay, _)) = outbox.relay_lacks.first() {
        let lacks = outbox.relay_lacks.iter().map(|(_, lack)| lack);
        let place = policy_place(deployment, relay, "relay's policies");
        let mut problems = lacking(&format!("the role of its relay {relay}"), place, lacks);
        for problem in &mut problems {
            problem.description += &format!(": {HARM}");
        }
        return Ok(Ruling::Problems(problems));
    }
    if outbox.has_relay == Ok(true) {
        let description = format!("no enabled schedule starts the relay of this outbox: {HARM}");
        return Problem::new(
            description,
            format!("{SCHEDULE} # or enable its schedule"),
            "",
        )
        .in_the("relay's events")
        .into();
    }
    let sends = outbox.queues.iter().map(|queue| {
        let name = for_yaml(&format!("{queue}.QueueName"));
        format!(", {{ SQSSendMessagePolicy: {{ QueueName: !GetAtt {name} }} }}")
    });
    let sends: String = sends.collect();
    let relay = for_yaml(&format!("{name}Relay"));
    let name = for_yaml(name);
    let variable = for_yaml(variable);
    problem(
        format!(
            "no scheduled function has this outbox in {variable}, runs Rust, and has Scan, UpdateItem and BatchWriteItem on it and sqs:SendMessage on its queues: {HARM}"
        ),
        format!(
            "{relay}: {{ Type: AWS::Serverless::Function, Properties: {{ Timeout: 60, Environment: {{ Variables: \
             {{ {variable}: !Ref {name} }} }}, Policies: [{{ DynamoDBCrudPolicy: {{ TableName: !Ref {name} }} }}{sends}], \
             Events: {{ {SCHEDULE} }} }} }} # add its code, and sqs:SendMessage on any other queue (docs/outbox.md)"
        ),
        "",
    )
}

/// Describes the problem, if the table shows that no relay runs.
fn describe_missing_sweeps(note: SweepNote) -> Option<String> {
    match note {
        SweepNote::Swept(_) | SweepNote::Awaited(_) => None,
        SweepNote::Stopped(age) => Some(format!(
            "no relay has run on this outbox for {} hours: {HARM}",
            age.as_secs() / 3600
        )),
        SweepNote::Missing => Some(
            "no relay has ever run on this outbox, or the relay has an older version of the crate \
             than the sender: each transaction that sends fails"
                .to_owned(),
        ),
    }
}

pub(super) fn time_to_live(outbox: &Outbox) -> Verdict {
    let Some(attribute) = outbox.ttl.clone()? else {
        return Ok(Ruling::Pass);
    };
    // The shorthand of the AWS CLI would take a comma or a bracket in the name for its own syntax.
    let specification = if is_plain(&attribute) {
        format!("Enabled=false,AttributeName={attribute}")
    } else {
        let name = in_quotes(&attribute);
        for_shell(&format!(r#"{{"Enabled":false,"AttributeName":{name}}}"#)).into_owned()
    };
    let attribute = for_yaml(&attribute);
    problem(
        format!(
            "the outbox has a time to live on {attribute}: a row that expires loses messages that were never sent"
        ),
        format!("TimeToLiveSpecification: {{ AttributeName: {attribute}, Enabled: false }}"),
        format!(
            "aws dynamodb update-time-to-live --table-name {} --time-to-live-specification \
             {specification}",
            for_shell(&outbox.name)
        ),
    )
}

pub(super) fn key(outbox: &Outbox) -> Verdict {
    if matches!(&outbox.key.clone()?[..], [(name, kind)] if name == "id" && kind == "S") {
        return Ok(Ruling::Pass);
    }
    problem("the key of the outbox is not the string id alone: commits that send fail, or their rows are never removed".to_owned(),
"KeySchema: [{ AttributeName: id, KeyType: HASH }]; AttributeDefinitions: [{ AttributeName: id, AttributeType: S }] # this replaces the table and loses its items, so first check that it is the outbox", "")
}
