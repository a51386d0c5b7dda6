//! The memory that the largest batch of Kinesis aggregates takes.
//!
//! The peak belongs to the whole process, and includes what the allocator has kept from earlier
//! tests. So each test runs in a process of its own. `--nocapture` shows the figures.

#![cfg(all(target_os = "linux", feature = "kinesis"))]
#![allow(clippy::unwrap_used)]
#![allow(unreachable_pub, reason = "a test binary has no public interface")]

#[path = "it/support/child.rs"]
mod child;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{Claim, Clock as _, HandlerError, Idempotency, Message};
use lambda_idempotency_testing::{ManualClock, sqs};
use md5::{Digest as _, Md5};
use memory_store::{Memory, MemoryStore};
use serde::Deserialize;
use serde_json::json;

const AGGREGATES: usize = 90;
const PARTS: usize = 900;
const KEYS: u8 = 100;

#[derive(Deserialize)]
struct Sale {
    id: String,
}

/// Returns the JSON of an aggregate whose parts have 50 bytes.
fn aggregate(number: usize) -> String {
    let mut message = Vec::new();
    for key in 0..KEYS {
        message.extend([b"\x0A\x04", format!("k-{key:02}").as_bytes()].concat());
    }
    for (part, key) in (number * PARTS..).zip((0..KEYS).cycle()).take(PARTS) {
        message.extend([0x1A, 54, 0x08, key, 0x1A, 50]);
        message.extend(format!(r#"{{"id":"{part:041}"}}"#).bytes());
    }
    let data = [b"\xF3\x89\x9A\xC2", &message[..], &Md5::digest(&message)].concat();
    let sequence = format!("49590338271490256608559692538361571095921575989136{number:06}");
    let record = json!({
        "kinesis": { "partitionKey": "a", "sequenceNumber": sequence, "data": STANDARD.encode(data) },
        "eventSource": "aws:kinesis",
        "eventID": format!("shardId-000000000000:{sequence}"),
        "eventSourceARN": "arn:aws:kinesis:eu-central-1:123456789012:stream/sales",
    });
    record.to_string()
}

fn peak_megabytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let (_, peak) = status.split_once("VmHWM:").unwrap();
    let kibibytes: usize = peak.split_whitespace().next().unwrap().parse().unwrap();
    kibibytes * 1024 / 1_000_000
}

/// Processes a batch of 6 MB, checks the peak, and returns how often the handler has run.
async fn handled(parks: bool, succeeds: bool) -> usize {
    let records = Vec::from_iter((0..AGGREGATES).map(aggregate)).join(",");
    assert!(records.len() > 6_000_000);
    let event: StreamEvent =
        serde_json::from_str(&format!(r#"{{"Records":[{records}]}}"#)).unwrap();
    drop(records);

    let (clock, store) = (ManualClock::new(), MemoryStore::default());
    let builder = Idempotency::builder(store.clone()).consumer("sales");
    let builder = builder.clock(clock.clone()).claim(Claim::AtCommit);
    let runs = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&runs);
    let handler = move |_: Message<Sale, KinesisRecord>| {
        counted.fetch_add(1, Ordering::Relaxed);
        // The table's contents are no part of a function's memory.
        *store.contents() = Memory::default();
        std::future::ready(
            succeeds
                .then_some(())
                .ok_or_else(|| HandlerError::from("later")),
        )
    };
    let service = builder.build().unwrap().kinesis(handler);
    let service = service.key_by(|sale: &Sale| sale.id.clone());
    let service = match parks {
        true => service.park_permanent("parked"),
        false => service.fingerprint_body(),
    };
    let context = sqs::context(clock.now() + Duration::from_mins(15));
    assert_eq!(service.process(event, &context).await.is_ok(), succeeds);
    let peak = peak_megabytes();
    println!("peak: {peak} MB");
    assert!(peak < 100, "{peak} MB");
    runs.load(Ordering::Relaxed)
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn all_parts_run() {
    if child::is_child_with(&[]) {
        assert_eq!(handled(false, true).await, AGGREGATES * PARTS);
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn all_parts_run_with_parking() {
    if child::is_child_with(&[]) {
        assert_eq!(handled(true, true).await, AGGREGATES * PARTS);
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_ordering_key_stays_stopped_after_its_first_failure() {
    if child::is_child_with(&[]) {
        assert_eq!(handled(true, false).await, usize::from(KEYS));
    }
}
