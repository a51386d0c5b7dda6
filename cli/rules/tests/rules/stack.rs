//! A good template, which tests change line by line.

use std::collections::{BTreeMap, BTreeSet};

use lambda_idempotency_rules::Report;

use crate::support::{codes, report_on};

/// Each line is `place/Key: value`. `@place@` stands for the map of that place.
const GOOD: &str = r#"
    top/Resources: @resources@
    top/Parameters: @parameters@
    top/Conditions: @conditions@
    resources/Orders: { Type: AWS::SQS::Queue, Properties: @queue@ }
    resources/DeadLetterQueue: { Type: AWS::SQS::Queue, Properties: @dead-letter queue@ }
    resources/Worker: { Type: AWS::Serverless::Function, Properties: @function@ }
    resources/Records: { Type: AWS::DynamoDB::Table, Properties: @table@ }
    resources/Failures: { Type: AWS::Logs::MetricFilter, Properties: @metric filter@ }
    resources/Age: { Type: AWS::CloudWatch::Alarm, Properties: @alarm@ }
    resources/Dead: { Type: AWS::CloudWatch::Alarm, Properties: @dead@ }
    queue/VisibilityTimeout: 600
    queue/RedrivePolicy: @redrive@
    redrive/deadLetterTargetArn: !GetAtt DeadLetterQueue.Arn
    redrive/maxReceiveCount: 5
    function/Timeout: 30
    function/Environment: { Variables: @variables@ }
    function/LoggingConfig: @log@
    function/Policies: [{ Statement: @statement@ }]
    function/Events: @events@
    events/In: { Type: SQS, Properties: @event@ }
    event/Queue: !GetAtt Orders.Arn
    event/FunctionResponseTypes: [ReportBatchItemFailures]
    event/ScalingConfig: @scaling@
    event/ProvisionedPollerConfig: @pollers@
    variables/IDEMPOTENCY_TABLE: !Ref Records
    variables/QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES: !GetAtt Orders.Arn
    log/LogFormat: JSON
    statement/Effect: Allow
    statement/Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:DeleteItem, dynamodb:GetItem]
    statement/Resource: !GetAtt Records.Arn
    table/AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
    table/KeySchema: [{ AttributeName: id, KeyType: HASH }]
    table/TimeToLiveSpecification: { AttributeName: expiration, Enabled: true }
    table/PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true }
    table/DeletionProtectionEnabled: true
    metric filter/LogGroupName: !Sub "/aws/lambda/${Worker}"
    metric filter/FilterPattern: '{$.fields.outcome="failed"}'
    alarm/Namespace: AWS/SQS
    alarm/MetricName: ApproximateAgeOfOldestMessage
    alarm/Dimensions: [{ Name: QueueName, Value: !GetAtt Orders.QueueName }]
    alarm/Threshold: 100000
    dead/Namespace: AWS/SQS
    dead/MetricName: ApproximateNumberOfMessagesVisible
    dead/Dimensions: [{ Name: QueueName, Value: !GetAtt DeadLetterQueue.QueueName }]"#;

/// The changes that make both queues FIFO queues.
pub(crate) const FIFO: &str = "queue/FifoQueue: true | dead-letter queue/FifoQueue: true";

/// The changes that put a stream in place of the queue.
pub(crate) const STREAM: &str = "
    resources/Readings: { Type: AWS::Kinesis::Stream, Properties: @stream@ }
    events/In: { Type: Kinesis, Properties: @event@ }
    event/Queue
    event/Stream: !GetAtt Readings.Arn
    event/MaximumRetryAttempts: 30
    event/BisectBatchOnFunctionError: true
    event/DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt DeadLetterQueue.Arn } }";

/// The changes that put a resource in place of the event. SAM then adds no permission.
pub(crate) const MAPPING: &str = "
    events/In
    event/Queue
    resources/Reader: { Type: AWS::Lambda::EventSourceMapping, Properties: @event@ }
    event/EventSourceArn: !GetAtt Orders.Arn
    event/FunctionName: !Ref Worker";

/// The changes that add an outbox and its relay.
pub(crate) const OUTBOX: &str = "
    resources/Outbox: { Type: AWS::DynamoDB::Table, Properties: @outbox@ }
    resources/Relay: { Type: AWS::Serverless::Function, Properties: @relay@ }
    outbox/KeySchema: [{ KeyType: HASH, AttributeName: id }]
    outbox/AttributeDefinitions: [{ AttributeType: S, AttributeName: id }]
    variables/OUTBOX_TABLE: !Ref Outbox
    function/Policies: [{ Statement: @statement@ }, @sender@]
    sender/Statement: @rows@
    rows/Effect: Allow
    rows/Action: [dynamodb:PutItem, dynamodb:UpdateItem, dynamodb:BatchWriteItem]
    rows/Resource: !GetAtt Outbox.Arn
    relay/Timeout: 60
    relay/Environment: { Variables: { OUTBOX_TABLE: !Ref Outbox } }
    relay/Policies: [{ DynamoDBCrudPolicy: { TableName: !Ref Outbox } }]
    relay/Events: @relay's events@
    relay's events/Tick: { Type: ScheduleV2, Properties: @schedule@ }
    schedule/ScheduleExpression: rate(1 minute)";

#[derive(Clone, Default)]
pub(crate) struct Stack(pub(crate) BTreeMap<String, BTreeMap<String, String>>);

impl Stack {
    pub(crate) fn good() -> Self {
        Self::default().with(GOOD)
    }

    /// Applies changes, which line breaks or `|` separate. A key without a value is removed.
    pub(crate) fn with(&self, changes: &str) -> Self {
        let mut stack = self.clone();
        for change in changes.split(['\n', '|']).filter(|one| !one.is_empty()) {
            let (place, line) = change.trim().split_once('/').expect(change);
            let place = stack.0.entry(place.to_owned()).or_default();
            match line.split_once(": ") {
                Some((key, value)) => drop(place.insert(key.to_owned(), value.to_owned())),
                None => drop(place.remove(line).expect(change)),
            }
        }
        stack
    }

    pub(crate) fn text(&self, place: &str) -> String {
        let members = self.0.get(place).into_iter().flatten();
        let members: String = members
            .map(|(key, value)| format!("{key}: {value} ,\n "))
            .collect();
        let parts = members
            .split('@')
            .enumerate()
            .map(|(number, part)| match number % 2 {
                0 => part.to_owned(),
                _ => self.text(part),
            });
        format!("{{ {} }}", parts.collect::<String>())
    }

    pub(crate) fn report(&self) -> Report {
        report_on(&self.text("top"))
    }

    /// Expects after each change the codes of its problems, and then, with a `?`, those that are not checked.
    #[track_caller]
    pub(crate) fn expect(&self, cases: &[(&str, &str)]) {
        let mut wrong = String::new();
        for (changes, expected) in cases {
            let report = self.with(changes).report();
            let unchecked: BTreeSet<_> = report
                .unchecked
                .iter()
                .map(|one| format!("{}?", one.code))
                .collect();
            let found = [
                codes(&report),
                unchecked.iter().map(String::as_str).collect(),
            ]
            .concat()
            .join(" ");
            if found != *expected || report.passed.is_empty() {
                wrong += &format!(
                    "{changes}: {found:?} in place of {expected:?}\n{:?} {:?}\n",
                    report.problems, report.unchecked
                );
            }
        }
        assert!(wrong.is_empty(), "{wrong}");
    }
}
