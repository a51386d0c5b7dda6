//! The time that a batch keeps for its requests to SQS, and delays at the limit of SQS.

use std::sync::mpsc;
use std::time::Duration;

use lambda_idempotency::{Message, SqsRetries};
use lambda_idempotency_testing::sqs;
use serde_json::json;

use super::{lab, sent, service};
use crate::support::{Fault, Logs};

const SECOND: Duration = Duration::from_secs(1);
const DELAY: &str = "ChangeMessageVisibilityBatch";

#[tokio::test]
async fn handlers_give_up_a_tenth_of_the_time_and_at_most_a_second() {
    let (lab, (tell, deadlines)) = (lab().await, mpsc::channel());
    let plain = lab.idempotency().build().unwrap();
    let plain = plain.sqs(move |message: Message<u32>| {
        tell.send(message.deadline()).unwrap();
        async { Ok(()) }
    });
    let with_retries = plain.clone().retries(SqsRetries::new(lab.sqs()));
    for (timeout, reserve) in [(1, SECOND / 10), (5, SECOND / 2), (60, SECOND)] {
        let context = sqs::context(lab.now() + timeout * SECOND);
        for service in [&plain, &with_retries] {
            let batch = sqs::batch([sqs::json(&1).record(1)]);
            service.process(batch, &context).await.unwrap();
        }
        let [usual, earlier] = [(); 2].map(|()| deadlines.try_recv().unwrap());
        // In a short invocation, the time for the commit shrinks, too.
        let lost = usual.duration_since(earlier).unwrap();
        assert!((reserve / 2..=reserve).contains(&lost), "{lost:?}");
    }
}

#[tokio::test]
async fn a_short_invocation_sets_its_delays_in_time_although_the_dead_letter_queue_is_silent() {
    let lab = lab().await;
    lab.fail("SendMessageBatch", Fault::Silence(5 * SECOND / 2));
    let records = ["permanent", "in an hour"].map(|body| sqs::json(body).record(1));
    // The clock moves no further, so a function that waited for longer would never respond.
    let context = sqs::context(lab.now() + 3 * SECOND);
    let response = service(&lab).process(sqs::batch(records), &context).await;
    assert_eq!(response.unwrap().batch_item_failures.len(), 2);
    let delays = sent(&lab, DELAY);
    assert_eq!(delays[0]["Entries"][0]["VisibilityTimeout"], 3_600);
}

#[tokio::test]
async fn a_refused_delay_is_not_sent_again_if_no_shorter_one_is_safer() {
    let (lab, logs) = (lab().await, Logs::listen());
    let first = (lab.clock().millis() - 60_000).to_string();
    let message = sqs::json("in a year")
        .system_attribute("SentTimestamp", &*first)
        .system_attribute("ApproximateFirstReceiveTimestamp", first);
    let refused = json!({ "Id": "0", "SenderFault": true, "Code": "InvalidParameterValue" });
    let refused = json!({ "Successful": [], "Failed": [refused] });
    lab.fail(DELAY, Fault::Answer(200, refused));
    let context = sqs::context(lab.now() + 30 * SECOND);
    let batch = sqs::batch([message.record(1)]);
    let response = service(&lab).process(batch, &context).await.unwrap();
    assert_eq!(response.batch_item_failures.len(), 1);
    assert_eq!(sent(&lab, DELAY).len(), 1);
    assert_eq!(logs.text().matches("SQS did not take").count(), 1);
}
