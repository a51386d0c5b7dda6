//! Each mistake that is planted alone in a sample is found alone.

use std::collections::BTreeSet;

use crate::stack::{OUTBOX, Stack};
use crate::support::{SPARE_VARIABLE, codes, expect_only, file, report_on, template_codes};

/// Mistakes in the sample's template: the code, a line, and the line that replaces it wherever it is.
const MISTAKES: &[(&str, &str, &str)] = &[
    (
        "LI001",
        "            FunctionResponseTypes: [ReportBatchItemFailures]\n",
        "",
    ),
    (
        "LI043",
        "_FAILURES: !GetAtt Queue.Arn",
        "_FAILURES: !Ref Queue",
    ),
    ("LI002", "Visibility: 312,", "Visibility: 311,"),
    ("LI002", "Visibility: 5700,", "Visibility: 5400,"),
    ("LI002", "FifoVisibility: 1800", "FifoVisibility: 1799"),
    ("LI003", "MinValue: 1\n", "MinValue: 0\n"),
    (
        "LI003",
        "            BatchSize: 1\n",
        "            BatchSize: 1\n            MaximumBatchingWindowInSeconds: 1\n",
    ),
    (
        "LI003",
        "              MaximumConcurrency: !Ref MaximumConcurrency\n",
        "              MaximumConcurrency: 2\n            ProvisionedPollerConfig: { MinimumPollers: 2 }\n",
    ),
    (
        "LI003",
        "              MaximumConcurrency: !Ref MaximumConcurrency\n",
        "              MaximumConcurrency: 1\n",
    ),
    (
        "LI004",
        "BatchSize: !Ref BatchSize\n            MaximumBatchingWindowInSeconds: !Ref BatchingWindow",
        "BatchSize: 5000\n            MaximumBatchingWindowInSeconds: 300",
    ),
    (
        "LI005",
        "            BatchSize: !Ref BatchSize\n",
        "            BatchSize: !Ref BatchSize\n            Enabled: false\n",
    ),
    (
        "LI006",
        "    MemorySize: 256\n",
        "    MemorySize: 256\n    ReservedConcurrentExecutions: 5\n",
    ),
    (
        "LI007",
        "      Role: !GetAtt PaymentsRole.Arn\n",
        "      Role: !GetAtt PaymentsRole.Arn\n      ReservedConcurrentExecutions: 20\n",
    ),
    (
        "LI008",
        "      RedrivePolicy:\n        deadLetterTargetArn: !GetAtt DeadLetterQueue.Arn\n",
        "      Unused:\n",
    ),
    ("LI009", "maxReceiveCount: 5", "maxReceiveCount: 3"),
    (
        "LI010",
        "            BatchSize: 1\n",
        "            BatchSize: 10\n",
    ),
    (
        "LI011",
        "      # shorter retention than the queue's would delete messages on arrival.\n      MessageRetentionPeriod: 1209600\n",
        "      MessageRetentionPeriod: 86400\n",
    ),
    (
        "LI012",
        "      FifoQueue: true # a FIFO queue needs a FIFO dead-letter queue\n",
        "",
    ),
    ("LI013", SPARE_VARIABLE, "RETENTION_DAYS: \"27\""),
    // That is enough for the standard queue, but not for the FIFO queue.
    ("LI013", SPARE_VARIABLE, "RETENTION_DAYS: \"41\""),
    (
        "LI014",
        "        - { AttributeName: id, KeyType: HASH }\n      PointInTimeRecoverySpecification:\n        PointInTimeRecoveryEnabled: true\n      DeletionProtectionEnabled: !Ref DeletionProtection\n      TimeToLive",
        "        - { AttributeName: pk, KeyType: HASH }\n      PointInTimeRecoverySpecification:\n        PointInTimeRecoveryEnabled: true\n      DeletionProtectionEnabled: !Ref DeletionProtection\n      TimeToLive",
    ),
    (
        "LI014",
        "AttributeDefinitions:\n        - { AttributeName: id, AttributeType: S }\n",
        "AttributeDefinitions:\n        - { AttributeName: id, AttributeType: N }\n",
    ),
    (
        "LI015",
        "AttributeName: expiration",
        "AttributeName: expires_at",
    ),
    (
        "LI015",
        "        Enabled: true\n",
        "        Enabled: false\n",
    ),
    (
        "LI016",
        "PointInTimeRecoveryEnabled: true",
        "PointInTimeRecoveryEnabled: false",
    ),
    (
        "LI017",
        "      DeletionProtectionEnabled: !Ref DeletionProtection\n",
        "",
    ),
    (
        "LI018",
        "      BillingMode: PAY_PER_REQUEST # the load follows the queue, in bursts\n",
        "      BillingMode: PAY_PER_REQUEST\n      MultiRegionConsistency: STRONG\n",
    ),
    (
        "LI019",
        "      BillingMode: PAY_PER_REQUEST # the load follows the queue, in bursts\n",
        "      ProvisionedThroughput: { ReadCapacityUnits: 5, WriteCapacityUnits: 5 }\n",
    ),
    ("LI020", "    Timeout: !Ref FunctionTimeout\n", ""),
    ("LI021", "              - dynamodb:PutItem # claim\n", ""),
    (
        "LI021",
        "Action: [sqs:ReceiveMessage, sqs:DeleteMessage, sqs:GetQueueAttributes]",
        "Action: [sqs:ReceiveMessage, sqs:DeleteMessage]",
    ),
    (
        "LI022",
        "              - dynamodb:PutItem # claim\n",
        "              - dynamodb:PutItem\n              - dynamodb:Scan\n",
    ),
    ("LI022", "- dynamodb:PutItem # claim\n", "- dynamodb:*\n"),
    (
        "LI022",
        "Resource: !GetAtt IdempotencyTable.Arn",
        "Resource: \"*\"",
    ),
    (
        "LI023",
        "ApplicationLogLevel: INFO",
        "ApplicationLogLevel: ERROR",
    ),
    ("LI024", "outcome = \"failed\"", "outcome = \"error\""),
    ("LI024", "LogFormat: JSON", "LogFormat: Text"),
    (
        "LI025",
        "OldestMessageAlarm: 960",
        "OldestMessageAlarm: 480",
    ),
    (
        "LI026",
        "Runtime: provided.al2023",
        "Runtime: us-gov-west-1",
    ),
    ("LI026", "Runtime: provided.al2023", "Runtime: 123456789012"),
    (
        "LI026",
        "Runtime: provided.al2023",
        "Runtime: arn:aws:iam::aws:policy/X",
    ),
    (
        "LI034",
        "MetricName: ApproximateNumberOfMessagesVisible",
        "MetricName: NumberOfMessagesSent",
    ),
    (
        "LI035",
        "\nResources:\n",
        "\nResources:\n  Other: { Type: AWS::Lambda::EventSourceMapping, Properties: { \
         EventSourceArn: !GetAtt Queue.Arn, FilterCriteria: { Filters: [{ Pattern: a }] } } }\n",
    ),
    (
        "LI036",
        "Description: Books each payment of the standard queue once.",
        "FunctionName: pay",
    ),
];

/// Mistakes in the template of the samples for streams.
const STREAM_MISTAKES: &[(&str, &str, &str)] = &[
    (
        "LI027",
        "            MaximumRetryAttempts: 30\n",
        "            MaximumRetryAttempts: -1\n",
    ),
    (
        "LI028",
        "            DestinationConfig: { OnFailure: { Type: SQS, Destination: !GetAtt GivenUpBatches.Arn } }\n",
        "",
    ),
    (
        "LI029",
        "            BisectBatchOnFunctionError: true\n",
        "",
    ),
    ("LI042", "NEW_AND_OLD_IMAGES", "NEW_IMAGE"),
    (
        "LI030",
        "            MaximumRetryAttempts: 30\n",
        "            MaximumRetryAttempts: 30\n            TumblingWindowInSeconds: 60\n",
    ),
    (
        "LI031",
        "          Type: Kinesis\n          Properties:\n",
        "          Type: SelfManagedKafka\n          Properties:\n            SelfManagedKafkaEventSourceConfig: { ConsumptionMode: QUEUE }\n",
    ),
    (
        "LI033",
        "OrdersTable.StreamArn",
        "IdempotencyTable.StreamArn",
    ),
    (
        "LI038",
        "Timeout: 30",
        "Timeout: 30\n    ReservedConcurrentExecutions: 0",
    ),
    (
        "LI032",
        "MaximumRetryAttempts: 30",
        "MaximumRetryAttempts: 1",
    ),
];

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn each_mistake_that_is_planted_alone_is_found_alone() {
    let sample = file("template.yaml");
    let mut plants = Vec::new();
    let mut plant = |code: &'static str, original: &str, line: &str, instead: &'static str| {
        let changed = original.replace(line, instead);
        assert_ne!(changed, original, "{code}: {line:?} is not in the template");
        plants.push((code, instead, changed));
    };
    for (code, line, instead) in MISTAKES {
        let original = match *code {
            // Its rule is about provisioned pollers.
            "LI007" => sample.replace(
                "            ScalingConfig:\n              MaximumConcurrency: !Ref MaximumConcurrency\n",
                "            ProvisionedPollerConfig: { MinimumPollers: 3 }\n",
            ),
            "LI018" => sample.replace(
                "AWS::DynamoDB::Table\n    # A replaced",
                "AWS::DynamoDB::GlobalTable\n    # A replaced",
            ),
            // The mapping of times has a row for 2 s, which is less than the default.
            "LI020" => sample.replace(r#"AllowedValues: ["2", "#, "AllowedValues: ["),
            "LI036" => sample.replace(SPARE_VARIABLE, "IDEMPOTENCY_DISABLED: pay"),
            _ => sample.clone(),
        };
        plant(code, &original, line, instead);
    }
    let streams = without_warnings(&file("examples/totals/template.yaml"));
    for (code, line, instead) in STREAM_MISTAKES {
        plant(code, &streams, line, instead);
    }
    let outbox = Stack::good()
        .with(OUTBOX)
        .with("outbox/TimeToLiveSpecification: { AttributeName: due, Enabled: false }")
        .text("top");
    plant("LI039", &outbox, "ScheduleV2", "HttpApi");
    plant("LI040", &outbox, "Enabled: false", "Enabled: true");
    plant("LI041", &outbox, "AttributeType: S, ", "AttributeType: N, ");
    // Each is checked with every value that its parameters allow.
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let missed = |plants: &[(&'static str, &'static str, String)]| {
        let reports = plants.iter().map(|(code, instead, changed)| {
            let report = report_on(changed);
            let is_found_alone = codes(&report) == [*code];
            (!is_found_alone).then_some((*code, *instead, report.problems))
        });
        reports.flatten().collect::<Vec<_>>()
    };
    let missed: Vec<_> = std::thread::scope(|scope| {
        let parts = plants.chunks(plants.len().div_ceil(threads));
        let parts: Vec<_> = parts
            .map(|part| scope.spawn(move || missed(part)))
            .collect();
        let parts = parts.into_iter().map(|part| part.join().unwrap());
        parts.flatten().collect()
    });
    assert!(missed.is_empty(), "{missed:#?}");
    let found: BTreeSet<&str> = plants.iter().map(|(code, ..)| *code).collect();
    assert_eq!(found, template_codes());
}

/// Protects the tables of the sample for streams, as the one for queues does.
fn without_warnings(template: &str) -> String {
    template.replace(
        "      TimeToLiveSpecification:",
        "      DeletionProtectionEnabled: true\n      \
             PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true }\n      \
             TimeToLiveSpecification:",
    )
}

#[test]
fn the_limits_of_a_stream_or_a_topic_outlast_the_lease_of_a_crashed_invocation() {
    let sample = without_warnings(&file("examples/totals/template.yaml"));
    let stream = sample.replace("Timeout: 30", "Timeout: 900");
    let topic = stream.replace("Type: Kinesis", "Type: MSK");
    let topic = topic.replace("Type: DynamoDB", "Type: MSK");
    for (slow, code, limit) in [
        (&stream, "LI027", "MaximumRetryAttempts: -1"),
        (&stream, "LI032", "MaximumRetryAttempts: 1"),
        (&stream, "LI032", "MaximumRecordAgeInSeconds: 1799"),
        (&topic, "LI032", "MaximumRetryAttempts: 0"),
    ] {
        let with = |limit: &str| slow.replace("MaximumRetryAttempts: 30", limit);
        let report = expect_only(code, &sample, &with(limit), &[]);
        let fixed = with(&report.problems[0].template.replace("; ", "\n            "));
        assert_eq!(report_on(&fixed).problems, []);
    }
}
