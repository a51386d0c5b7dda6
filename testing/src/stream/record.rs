//! Records, as Lambda sends those of Kinesis, DynamoDB streams and Kafka.

use std::time::{SystemTime, UNIX_EPOCH};

use aws_smithy_types::base64;
use serde_json::{Value, json};

use crate::sqs::md5;

const ACCOUNT: &str = "eu-west-1:123456789012";

/// The kind of stream, with the name of the stream, table or topic.
#[derive(Clone, Debug)]
pub(super) enum Source {
    Kinesis(String),
    DynamoDb(String),
    Kafka(String),
}

#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) ordering_key: String,
    pub(super) sequence_number: String,
    pub(super) arrived: SystemTime,
    pub(super) change: Change,
    /// How often a batch that starts with this record may be delivered. Only a test under every
    /// fault sets a limit.
    pub(super) max_deliveries: u32,
    pub(super) is_discarded: bool,
}

/// The content of a record.
#[derive(Clone, Debug)]
pub(super) enum Change {
    Data(String),
    /// The null value that deletes a Kafka key.
    Tombstone,
    /// The item before and after, with the types of DynamoDB.
    Images(Option<Value>, Option<Value>),
}

impl Record {
    /// Returns the sequence number as an integer, which is the offset of a Kafka record.
    fn offset(&self) -> u64 {
        self.sequence_number.parse().unwrap_or_default()
    }
}

impl Source {
    /// Returns the sequence number for the record with this count, as long as the real source's.
    /// Those of Kinesis are too long for any integer type.
    pub(super) fn sequence_number(&self, number: u64) -> String {
        match self {
            Self::Kinesis(_) => format!("495903382714902566085596925{number:029}"),
            Self::DynamoDb(_) => format!("44215845000000{number:014}"),
            Self::Kafka(_) => number.to_string(),
        }
    }

    /// Returns the name of a record in a list of failures.
    pub(super) fn item_identifier(&self, shard: usize, record: &Record) -> Value {
        match self {
            Self::Kinesis(_) | Self::DynamoDb(_) => record.sequence_number.as_str().into(),
            Self::Kafka(topic) => {
                json!({ "partition": format!("{topic}-{shard}"), "offset": record.offset() })
            }
        }
    }

    /// Returns the event with these records of a shard.
    pub(super) fn batch(&self, shard: usize, records: &[Record]) -> Value {
        let records = records.iter().map(|record| self.event(shard, record));
        let records: Vec<Value> = records.collect();
        match self {
            Self::Kinesis(_) | Self::DynamoDb(_) => json!({ "Records": records }),
            Self::Kafka(topic) => json!({
                "eventSource": "aws:kafka",
                "eventSourceArn": format!("arn:aws:kafka:{ACCOUNT}:cluster/main/751d2973-2"),
                "bootstrapServers": "b-1.main.example.com:9092,b-2.main.example.com:9092",
                "records": { format!("{topic}-{shard}"): records }
            }),
        }
    }

    /// Returns the JSON of one record, as it appears in an event.
    pub(super) fn event(&self, shard: usize, record: &Record) -> Value {
        let number = &record.sequence_number;
        let arrived = record
            .arrived
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        match (self, &record.change) {
            (Self::DynamoDb(table), Change::Images(old, new)) => {
                let name = match (old, new) {
                    (None, _) => "INSERT",
                    (_, Some(_)) => "MODIFY",
                    (_, None) => "REMOVE",
                };
                let mut change = json!({
                    "ApproximateCreationDateTime": arrived.as_secs(),
                    "Keys": { "id": { "S": record.ordering_key } },
                    "SequenceNumber": number,
                    "SizeBytes": 26,
                    "StreamViewType": "NEW_AND_OLD_IMAGES"
                });
                for (image, item) in [("NewImage", new), ("OldImage", old)] {
                    if let Some(item) = item {
                        change[image] = item.clone();
                    }
                }
                json!({
                    "eventID": md5(&format!("{table} {number}")),
                    "eventName": name,
                    "eventVersion": "1.1",
                    "eventSource": "aws:dynamodb",
                    "awsRegion": "eu-west-1",
                    "dynamodb": change,
                    "eventSourceARN":
                        format!("arn:aws:dynamodb:{ACCOUNT}:table/{table}/stream/2026-09-21T00:00:00.000")
                })
            }
            (Self::Kafka(topic), change) => json!({
                "topic": topic,
                "partition": shard,
                "offset": record.offset(),
                "timestamp": arrived.as_millis() as u64,
                "timestampType": "CREATE_TIME",
                "key": base64::encode(&record.ordering_key),
                "value": match change {
                    Change::Data(data) => base64::encode(data).into(),
                    Change::Tombstone | Change::Images(..) => Value::Null,
                },
                "headers": []
            }),
            (Self::Kinesis(name) | Self::DynamoDb(name), change) => {
                let data = match change {
                    Change::Data(data) => data.clone(),
                    Change::Tombstone | Change::Images(..) => String::new(),
                };
                json!({
                    "kinesis": {
                        "kinesisSchemaVersion": "1.0",
                        "partitionKey": record.ordering_key,
                        "sequenceNumber": number,
                        "data": base64::encode(data),
                        "approximateArrivalTimestamp": arrived.as_secs_f64()
                    },
                    "eventSource": "aws:kinesis",
                    "eventVersion": "1.0",
                    "eventID": format!("shardId-{shard:012}:{number}"),
                    "eventName": "aws:kinesis:record",
                    "invokeIdentityArn": "arn:aws:iam::123456789012:role/function",
                    "awsRegion": "eu-west-1",
                    "eventSourceARN": format!("arn:aws:kinesis:{ACCOUNT}:stream/{name}")
                })
            }
        }
    }
}
