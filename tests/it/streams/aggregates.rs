//! Aggregates of the Kinesis Producer Library, byte by byte.

use std::sync::mpsc::{self, Receiver};

use lambda_idempotency::stream::{ItemIdentifier, KinesisRecord, StreamService};
use lambda_idempotency::{Claim, Message, Outcome, Transaction};
use md5::{Digest as _, Md5};
use serde_json::{Value, json};

use super::{Entry, STREAM, base64, event, idempotency, kinesis, record, sequence};
use crate::support::Lab;

/// Encodes a number as Protocol Buffers do.
fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 128 {
        bytes.push(128 + u8::try_from(number % 128).unwrap());
        number /= 128;
    }
    bytes.push(u8::try_from(number).unwrap());
    bytes
}

fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let length = varint(bytes.len().try_into().unwrap());
    [&[number * 8 + 2], &length[..], bytes].concat()
}

fn key(key: &str) -> Vec<u8> {
    field(1, key.as_bytes())
}

/// Returns a part with the index of its partition key, other fields, and its data.
fn part(key: u64, others: &[u8], data: &[u8]) -> Vec<u8> {
    field(
        3,
        &[&[8], &varint(key)[..], others, &field(3, data)].concat(),
    )
}

fn aggregate(number: usize, fields: &[Vec<u8>]) -> Value {
    let message = fields.concat();
    let data = [b"\xF3\x89\x9A\xC2", &message[..], &Md5::digest(&message)].concat();
    let mut record = record(number, "outer", &Value::Null);
    record["kinesis"]["data"] = base64(&data).into();
    record
}

/// A partition key and data.
type Seen = (String, Vec<u8>);

/// Returns a service that takes any bytes, and what its handler gets.
fn lenient(lab: &Lab) -> (StreamService<Vec<u8>, KinesisRecord>, Receiver<Seen>) {
    let (tell, seen) = mpsc::channel();
    let handler = move |message: Message<Vec<u8>, KinesisRecord>| {
        let key = message.source().partition_key().unwrap_or_default();
        tell.send((key.to_owned(), message.body.clone())).unwrap();
        async { Ok(()) }
    };
    let bytes = |record: &KinesisRecord| Ok(record.data().to_vec());
    (idempotency(lab).kinesis_with(bytes, handler), seen)
}

#[tokio::test]
async fn each_part_of_an_aggregate_with_many_keys_has_its_own_key_and_all_its_bytes() {
    let lab = Lab::new().await;
    let parts = [(0, 1), (127, 127), (128, 128), (199, 20_000)];
    let keys = (0..200).map(|index| key(&format!("k-{index}")));
    let fields = keys.chain(parts.map(|(index, bytes)| part(index, &[], &vec![0xFF; bytes])));
    let event = event(&[aggregate(0, &Vec::from_iter(fields))]);
    let expected = parts.map(|(index, bytes)| (format!("k-{index}"), vec![0xFF; bytes]));
    // The second delivery goes to a new process.
    for expected in [&expected[..], &[]] {
        let (service, seen) = lenient(&lab);
        lab.stream(&service, &event).await.unwrap();
        let mut seen = Vec::from_iter(seen.try_iter());
        seen.sort();
        assert_eq!(seen, expected);
    }
}

#[tokio::test]
async fn fields_that_a_newer_producer_may_add_are_skipped() {
    let lab = Lab::new().await;
    let (service, seen) = lenient(&lab);
    // Kinesis allows 256 characters.
    let longest = "💶".repeat(256);
    let others = [
        [&[9 * 8 + 1][..], &[0xFF; 8]].concat(),
        [&[9 * 8 + 5][..], &[0xFF; 4]].concat(),
        [&[9 * 8][..], &varint(u64::MAX)].concat(),
        [&[9 * 8][..], &[0x80; 9], &[0]].concat(),
    ];
    for (number, other) in others.into_iter().enumerate() {
        let fields = [key(&longest), part(0, &other, b"data"), other];
        let event = event(&[aggregate(number, &fields)]);
        lab.stream(&service, &event).await.unwrap();
        assert_eq!(seen.try_recv(), Ok((longest.clone(), b"data".to_vec())));
    }
}

#[tokio::test]
async fn no_decoder_gets_a_broken_aggregate_or_any_of_its_parts() {
    let lab = Lab::new().await;
    let (service, seen) = lenient(&lab);
    let service = service.partial_responses();
    let with = |last| aggregate(0, &[key("k"), part(0, &[], b"fine"), last]);
    let beyond_64_bits = [&[9 * 8][..], &[0xFF; 9], &[2]].concat();
    let too_long = [key(&("💶".repeat(256) + "x")), part(1, &[], b"data")];
    let mut without_readable_key = with(Vec::new());
    without_readable_key["kinesis"]["partitionKey"] = 7.into();
    for (broken, told) in [
        (with(part(1, &[], b"of no key")), "aggregate"),
        (with(part(0, &[], b"cut off")[..6].to_vec()), "aggregate"),
        (with(part(0, &beyond_64_bits, b"data")), "aggregate"),
        (with(too_long.concat()), "aggregate"),
        (without_readable_key, "partitionKey"),
    ] {
        let response = lab.stream(&service, &event(&[broken])).await.unwrap();
        let undone = ItemIdentifier::SequenceNumber(sequence(0));
        assert_eq!(Vec::from_iter(response.item_identifiers()), [&undone]);
        let report = lab.take_report();
        assert_eq!(report.outcome, Outcome::Failed);
        let error = report.error.unwrap();
        assert!(error.contains(told), "{error}");
    }
    assert_eq!(seen.try_iter().count(), 0);
    assert_eq!(lab.records().await, 0);
}

#[tokio::test]
async fn a_partial_response_names_the_aggregate_of_the_first_failed_part() {
    let lab = Lab::new().await;
    let of = |body: Value| part(0, &[], body.to_string().as_bytes());
    let good = |id| of(json!({ "id": id }));
    let failing = of(json!({ "id": "never", "fails": "now" }));
    let records = [
        aggregate(0, &[key("k"), good("e-0"), good("e-1")]),
        aggregate(1, &[]),
        aggregate(2, &[key("k"), good("e-2"), failing]),
        aggregate(3, &[key("k"), good("e-3")]),
    ];
    let service = kinesis(&lab).partial_responses();
    let response = lab.stream(&service, &event(&records)).await.unwrap();
    let undone = ItemIdentifier::SequenceNumber(sequence(2));
    assert_eq!(Vec::from_iter(response.item_identifiers()), [&undone]);
    lab.assert_counted(&["e-0", "e-1", "e-2"]).await;
}

#[tokio::test]
async fn parts_that_lambda_has_split_run_if_their_sequence_number_is_not_their_key() {
    let lab = Lab::new().await;
    let parts = event(&["e-0", "e-1"].map(|id| {
        let mut part = record(0, "k", &json!({ "id": id }));
        part["eventSourceARN"] = format!("{STREAM}/consumer/c:1").into();
        part
    }));
    let keyed = kinesis(&lab)
        .key_by(|entry: &Entry| entry.id.clone())
        .park_permanent("parked");
    lab.stream(&keyed, &parts).await.unwrap();
    lab.assert_counted(&["e-0", "e-1"]).await;

    let table = lab.tables.payments.clone();
    let by_version = lab.builder().claim(Claim::ByVersion).build().unwrap();
    let by_version = by_version.kinesis(move |mut message: Message<Value, KinesisRecord>| {
        message.body["version"] = 1.into();
        let transaction = Transaction::new();
        std::future::ready(Ok(transaction.put_if_newer(
            &table,
            &message.body,
            "version",
        )))
    });
    lab.stream(&by_version, &parts).await.unwrap();
    assert_eq!(lab.count(&lab.tables.payments).await, 2);
}
