//! The event source mapping of a stream, rule by rule.

use std::time::Duration;

use futures_util::FutureExt as _;
use lambda_idempotency::Clock as _;
use lambda_idempotency_testing::{ManualClock, Request, Sandbox, Stream, StreamBatch, TestError};
use serde_json::{Value, json};

fn stream(clock: &ManualClock) -> Stream {
    Stream::kinesis("orders", clock)
}

/// Puts this many records of one key, and returns their sequence numbers.
fn put(stream: &mut Stream, records: u32) -> Vec<String> {
    (0..records)
        .map(|number| stream.put("k", &number))
        .collect()
}

fn numbers(records: &[Value]) -> Vec<&str> {
    let numbers = records
        .iter()
        .map(|record| &record["kinesis"]["sequenceNumber"]);
    numbers.filter_map(Value::as_str).collect()
}

fn of(batch: &StreamBatch) -> Vec<&str> {
    numbers(batch.event()["Records"].as_array().unwrap())
}

fn failures(items: &[Value]) -> Value {
    let items = items.iter().map(|item| json!({ "itemIdentifier": item }));
    json!({ "batchItemFailures": items.collect::<Vec<_>>() })
}

#[test]
fn a_shard_delivers_its_next_batch_when_the_one_before_is_done() {
    let mut stream = stream(&ManualClock::new()).batch_size(2);
    let written = put(&mut stream, 3);
    let first = stream.next_batch().unwrap();
    assert_eq!(of(&first), written[..2]);
    assert!(stream.next_batch().is_none());
    assert!(!stream.finish(&first, None));
    let again = stream.next_batch().unwrap();
    assert_eq!(again.event(), first.event());
    assert!(stream.finish(&again, Some(&Value::Null)));
    let last = stream.next_batch().unwrap();
    assert_eq!(of(&last), written[2..]);
    stream.finish(&last, Some(&json!({})));
    assert!(stream.is_empty() && stream.next_batch().is_none());
}

#[test]
fn the_lowest_sequence_number_of_a_response_is_the_checkpoint() {
    let clock = ManualClock::new();
    // The documented cases, and how many of three records are done after each.
    type Case = fn(&[String]) -> Value;
    let cases: [(Case, usize); 10] = [
        (|n| failures(&[json!(n[2]), json!(n[1])]), 1),
        (|n| failures(&[json!(n[0])]), 0),
        (|_| failures(&[]), 3),
        (|_| json!({ "batchItemFailures": null }), 3),
        (
            |_| json!({ "BatchItemFailures": [{ "itemIdentifier": "x" }] }),
            3,
        ),
        (|_| failures(&[json!("")]), 0),
        (|_| failures(&[json!(null)]), 0),
        (|n| failures(&[json!(n[2]), json!("unknown")]), 0),
        (
            |n| json!({ "batchItemFailures": [{ "ItemIdentifier": n[2] }] }),
            0,
        ),
        (|_| json!({ "batchItemFailures": "all" }), 0),
    ];
    for (response, done) in cases {
        let mut stream = stream(&clock).partial_responses();
        let written = put(&mut stream, 3);
        let batch = stream.next_batch().unwrap();
        let response = response(&written);
        assert_eq!(
            stream.finish(&batch, Some(&response)),
            done > 0,
            "{response}"
        );
        let rest = stream.next_batch();
        assert_eq!(
            rest.as_ref().map_or(vec![], of),
            written[done..],
            "{response}"
        );
    }
    // Without the setting, no one reads the list.
    let mut stream = stream(&clock);
    let written = put(&mut stream, 1);
    let batch = stream.next_batch().unwrap();
    assert!(stream.finish(&batch, Some(&failures(&[json!(written[0])]))));
    assert!(stream.is_empty());
}

#[test]
fn an_error_halves_the_batch_until_the_poison_is_alone() {
    let mut stream = stream(&ManualClock::new())
        .bisect_on_error()
        .max_retry_attempts(1);
    let written = put(&mut stream, 5);
    let mut sizes = Vec::new();
    while let Some(batch) = stream.next_batch() {
        let is_poisoned = of(&batch).contains(&written[3].as_str());
        sizes.push(of(&batch).len());
        stream.finish(&batch, (!is_poisoned).then_some(&Value::Null));
    }
    assert_eq!(sizes, [5, 2, 3, 1, 2, 1, 1, 1]);
    assert_eq!(numbers(stream.discarded()), [written[3].as_str()]);
}

#[test]
fn a_batch_that_is_too_old_or_was_tried_too_often_is_discarded() {
    let clock = ManualClock::new();
    let mut stream = stream(&clock)
        .max_retry_attempts(2)
        .max_record_age(Duration::from_secs(60));
    put(&mut stream, 2);
    for _ in 0..3 {
        assert!(stream.discarded().is_empty());
        let batch = stream.next_batch().unwrap();
        stream.finish(&batch, None);
    }
    assert_eq!(stream.discarded().len(), 2);
    put(&mut stream, 1);
    clock.advance(Duration::from_secs(61));
    let fresh = put(&mut stream, 1);
    assert_eq!(of(&stream.next_batch().unwrap()), fresh);
    assert_eq!(stream.discarded().len(), 3);
}

#[test]
fn a_new_shard_waits_for_those_that_it_came_from() {
    let mut stream = stream(&ManualClock::new()).batch_size(1);
    let before = put(&mut stream, 2);
    stream.split(0);
    assert_eq!(stream.open_shards(), [1, 2]);
    let between = put(&mut stream, 1);
    stream.merge(1);
    assert_eq!(stream.open_shards(), [3]);
    let after = put(&mut stream, 1);
    let mut order = Vec::new();
    while let Some(batch) = stream.next_batch() {
        assert!(stream.next_batch().is_none());
        order.extend(of(&batch).into_iter().map(str::to_owned));
        stream.finish(&batch, Some(&Value::Null));
    }
    assert_eq!(order, [before, between, after].concat());
}

#[test]
fn an_empty_shard_lets_nothing_pass_those_that_it_came_from() {
    let mut stream = stream(&ManualClock::new());
    let before = put(&mut stream, 1);
    stream.split(0);
    stream.merge(1);
    let after = put(&mut stream, 1);
    let batch = stream.next_batch().unwrap();
    assert_eq!(of(&batch), before);
    assert!(stream.next_batch().is_none());
    stream.finish(&batch, Some(&Value::Null));
    assert_eq!(of(&stream.next_batch().unwrap()), after);
}

#[test]
fn another_poller_delivers_part_of_a_batch_again() {
    let mut stream = stream(&ManualClock::new()).batch_size(3);
    let written = put(&mut stream, 6);
    let first = stream.next_batch().unwrap();
    stream.finish(&first, Some(&Value::Null));
    let old = stream.next_batch().unwrap();
    stream.take_over(0, 1);
    let new = stream.next_batch().unwrap();
    assert_eq!(
        (of(&old), of(&new)),
        (refs(&written[3..]), refs(&written[2..5]))
    );
    // The old one has no say any more.
    assert!(!stream.finish(&old, Some(&Value::Null)));
    stream.finish(&new, Some(&Value::Null));
    assert_eq!(of(&stream.next_batch().unwrap()), written[5..]);
}

fn refs(numbers: &[String]) -> Vec<&str> {
    numbers.iter().map(String::as_str).collect()
}

#[test]
fn a_table_tells_what_changed() {
    let clock = ManualClock::new();
    let mut stream = Stream::dynamodb("orders", &clock);
    stream.put("o-1", &json!({ "paid": false, "lines": [1, null] }));
    stream.put("o-1", &json!({ "paid": true }));
    stream.delete("o-1");
    let batch = stream.next_batch().unwrap();
    let records = batch.event()["Records"].as_array().unwrap();
    let image = |record: usize, name: &str| records[record]["dynamodb"][name].clone();
    let names: Vec<&Value> = records.iter().map(|record| &record["eventName"]).collect();
    assert_eq!(names, ["INSERT", "MODIFY", "REMOVE"]);
    let first = json!({
        "id": { "S": "o-1" },
        "paid": { "BOOL": false },
        "lines": { "L": [{ "N": "1" }, { "NULL": true }] }
    });
    assert_eq!(
        (image(0, "NewImage"), image(0, "OldImage")),
        (first.clone(), Value::Null)
    );
    assert_eq!(image(1, "OldImage"), first);
    assert_eq!(
        (image(2, "NewImage"), image(2, "OldImage")),
        (Value::Null, image(1, "NewImage"))
    );
}

#[test]
fn a_topic_delivers_its_partitions_and_continues_at_an_offset() {
    let mut stream = Stream::kafka("orders", &ManualClock::new()).partial_responses();
    let first = stream.put("o-1", &"paid");
    let second = stream.delete("o-1");
    let batch = stream.next_batch().unwrap();
    let records = &batch.event()["records"]["orders-0"];
    let offsets = [&records[0]["offset"], &records[1]["offset"]];
    assert_eq!(offsets.map(Value::to_string), [first, second]);
    // The Base64 of "paid", with its quotes.
    assert_eq!(records[0]["value"], "InBhaWQi");
    assert_eq!(records[1]["value"], Value::Null);
    let undone = json!({ "partition": "orders-0", "offset": records[1]["offset"] });
    assert!(stream.finish(&batch, Some(&failures(&[undone]))));
    let rest = stream.next_batch().unwrap();
    assert_eq!(rest.event()["records"]["orders-0"], json!([records[1]]));
    let of_another = json!({ "partition": "orders-1", "offset": records[1]["offset"] });
    assert!(!stream.finish(&rest, Some(&failures(&[of_another]))));
}

#[test]
fn a_topic_brings_back_only_the_listed_records() {
    let mut stream = Stream::kafka("orders", &ManualClock::new()).partial_responses();
    put(&mut stream, 4);
    let records = |batch: &StreamBatch| batch.event()["records"]["orders-0"].clone();
    let batch = stream.next_batch().unwrap();
    let all = records(&batch);
    let listed = [2, 0].map(|at| json!({ "partition": "orders-0", "offset": all[at]["offset"] }));
    assert!(stream.finish(&batch, Some(&failures(&listed))));
    let rest = stream.next_batch().unwrap();
    assert_eq!(records(&rest), json!([all[0], all[2]]));
    stream.take_over(0, 4);
    assert_eq!(records(&stream.next_batch().unwrap()), all);
}

#[tokio::test]
async fn a_function_that_crashes_gets_its_batch_again() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let idempotency = lab.idempotency().build()?;
    let mut stream = stream(lab.clock());
    put(&mut stream, 1);
    lab.crash_after(Request::Commit);
    let mut runs = 0;
    let invocations = stream
        .drain(&lab, async |event: Value, context| {
            let id = event["Records"][0]["eventID"].as_str().unwrap();
            let work = async |_| {
                runs += 1;
                Ok(())
            };
            idempotency.run(id, &(), context.deadline(), work).await?;
            Ok::<_, TestError>(Value::Null)
        })
        .await;
    assert_eq!((invocations, runs), (2, 1));
    assert!(lab.now() > ManualClock::new().now());
    Ok(())
}

#[tokio::test]
async fn records_keep_their_order_when_the_shards_are_set_later() -> Result<(), TestError> {
    let mut stream = stream(Sandbox::builder().start().await?.clock());
    for key in ["a", "b", "c", "a"] {
        stream.put(key, &1);
    }
    let mut later = stream.clone().shards(64).shards(1);
    assert_eq!(
        later.next_batch().unwrap().event(),
        stream.next_batch().unwrap().event()
    );
    Ok(())
}

#[test]
fn a_shard_waits_for_its_ancestor_through_many_splits_and_merges() {
    let mut stream = stream(&ManualClock::new());
    put(&mut stream, 1);
    for _ in 0..40 {
        stream.split(stream.open_shards()[0]);
        stream.merge(stream.open_shards()[0]);
    }
    let later = put(&mut stream, 1);
    let first = stream.next_batch().unwrap();
    assert!(stream.next_batch().is_none());
    stream.finish(&first, Some(&Value::Null));
    assert_eq!(of(&stream.next_batch().unwrap()), later);
}

#[tokio::test]
async fn a_retry_has_a_new_request_id() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let (mut stream, mut ids) = (stream(lab.clock()).max_retry_attempts(1), Vec::new());
    put(&mut stream, 1);
    stream
        .drain(&lab, async |_, context| {
            ids.push(context.request_id);
            Err(())
        })
        .await;
    assert_ne!(ids[0], ids[1]);
    Ok(())
}

#[test]
fn an_image_has_the_types_of_the_item() {
    #[derive(serde::Serialize)]
    struct Row {
        rate: f32,
        #[serde(with = "serde_dynamo::string_set")]
        tags: [&'static str; 1],
    }
    let mut stream = Stream::dynamodb("rows", &ManualClock::new());
    stream.put(
        "a",
        &Row {
            rate: 0.1,
            tags: ["x"],
        },
    );
    assert_eq!(
        stream.next_batch().unwrap().event()["Records"][0]["dynamodb"]["NewImage"],
        json!({ "id": { "S": "a" }, "rate": { "N": "0.1" }, "tags": { "SS": ["x"] } })
    );
}

#[tokio::test]
async fn a_stream_with_a_clock_of_its_own_gives_up() -> Result<(), TestError> {
    let (lab, mut stream) = (
        Sandbox::builder().start().await?,
        stream(&ManualClock::new()),
    );
    put(&mut stream, 1);
    let mut calls = 0;
    let fail = async |_, _| {
        calls += 1;
        assert!(calls < 10_000, "a day has fewer minutes");
        Err::<Value, _>("poison")
    };
    stream.drain(&lab, fail).await;
    assert_eq!(stream.discarded().len(), 1);
    Ok(())
}

#[test]
fn the_last_shard_merges_with_the_one_before_it() {
    let mut stream = Stream::kinesis("orders", &Default::default()).shards(2);
    stream.merge(1);
    assert_eq!(stream.open_shards(), [2]);
}

#[tokio::test]
async fn the_batch_of_a_canceled_drain_comes_again() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let mut stream = stream(lab.clock());
    put(&mut stream, 1);
    let hangs = async |_, _| std::future::pending::<Result<Value, TestError>>().await;
    assert_eq!(stream.drain(&lab, hangs).now_or_never(), None);
    let answers = async |_, _| Ok::<_, TestError>(Value::Null);
    assert_eq!(stream.drain(&lab, answers).await, 1);
    Ok(())
}
