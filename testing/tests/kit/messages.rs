//! Messages have the fields and the order that SQS gives them.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{Message, Outcome};
use lambda_idempotency_testing::{Calls, Gap, Queue, Request, Sandbox, SqsMessage, TestError, sqs};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, order, shop, wire};

#[test]
fn an_event_keeps_the_digits_of_its_detail() {
    let detail = r#"{"amount":0.10000000000000000001,"id":123456789012345678901234567890}"#;
    assert!(
        sqs::text(detail)
            .event_bridge("e-1")
            .body()
            .contains(detail)
    );
}

#[test]
fn attributes_are_in_a_notification_and_not_in_an_event() {
    let message = sqs::json(&1).attribute("key", "p-1");
    let (notification, event) = (message.clone().sns("n-1"), message.event_bridge("e-1"));
    let body: Value = notification.body().parse().unwrap();
    assert_eq!(
        body["MessageAttributes"],
        json!({ "key": { "Type": "String", "Value": "p-1" } })
    );
    for wrapped in [notification, event] {
        assert_eq!(wrapped.record(1)["messageAttributes"], json!({}));
    }
}

#[test]
fn the_digest_is_that_of_the_last_body() {
    // RFC 1321, A.5.
    let record = sqs::text("b").field("body", "a").record(1);
    assert_eq!(record["md5OfBody"], "0cc175b9c0f1b6a831c399e269772661");
}

#[tokio::test]
async fn messages_keep_the_times_of_their_sending_in_every_order() -> Result<(), TestError> {
    type Times = Mutex<BTreeSet<(String, SystemTime)>>;
    let wire = |lab: Sandbox| {
        let times = lab.fake::<Times>();
        Ok(lab
            .idempotency()
            .build()?
            .sqs(move |message: Message<Order>| {
                let sent = message.delivery().sent_at().unwrap();
                times.lock().unwrap().insert((message.body.order_id, sent));
                async { Ok(()) }
            }))
    };
    let are_in_order = async |lab: Sandbox| {
        let times: Vec<_> = lab
            .fake::<Times>()
            .lock()
            .unwrap()
            .iter()
            .map(|(_, sent)| *sent)
            .collect();
        assert!(times.len() == 2 && times[0] < times[1], "{times:?}");
        assert!(lab.now().duration_since(times[1])? < Duration::from_hours(1));
        Ok(())
    };
    // The crashes and the other orders.
    first(8, &shop().await?)
        .accept(Gap::NotSentAgain)
        .run_boxed(wire, &[order("o-1"), order("o-2")], are_in_order)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_second_sending_stays_behind_in_its_fifo_group() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        wire(&lab, move |message: Message<Order>| {
            calls.record("charge", message.origin().id.unwrap());
            fulfill(message)
        })
    };
    let one_charge = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1);
        Ok(())
    };
    // On a standard queue, the last two of these let the second sending overtake.
    first(8, &shop().await?)
        .run_boxed(wire, [&order("o-1").fifo("a")], one_charge)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_dead_letter_has_outlasted_the_lease_of_its_last_crash() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = wire(&lab, fulfill)?;
    let mut queue = Queue::new().max_receive_count(1);
    queue.send([&order("o-1")]);
    lab.crash_before(Request::Commit);
    queue.drain(&lab, &service).await;
    let redriven = lab.deliver(&service, queue.dead_letters()).await;
    redriven.assert_all(Outcome::Completed);
    Ok(())
}

#[test]
fn each_sending_to_a_fifo_queue_has_a_sequence_number_beyond_64_bits() {
    let number = |message: &SqsMessage| -> u128 {
        let record = message.record(1);
        record["attributes"]["SequenceNumber"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    };
    let first = order("o-1").fifo("a");
    assert!(number(&first) > u64::MAX.into());
    assert!(number(&first.sent_again()) > number(&first));
}

#[cfg(feature = "api-gateway")]
#[tokio::test]
async fn each_http_retry_has_a_new_request_id_of_its_gateway() -> Result<(), TestError> {
    use lambda_http::request::RequestContext::ApiGatewayV2;
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let wire = |lab: Sandbox| {
        let idempotency = lab.idempotency().build()?;
        let pay = move |request: HttpRequest<serde_json::Value>| {
            if let Some(ApiGatewayV2(context)) = request.parts().extensions.get() {
                lab.fake::<Calls>()
                    .record("charge", context.request_id.clone().unwrap_or_default());
            }
            async {
                Ok(lambda_idempotency::Transaction::new()
                    .returning(Reply::new(http::StatusCode::OK, "")))
            }
        };
        Ok(idempotency.http(pay).scope(Scope::anonymous()))
    };
    let request = http::Request::post("/")
        .header("idempotency-key", "k")
        .extension(ApiGatewayV2(Default::default()))
        .body("{}".to_owned())?;
    let end =
        first(2, &shop().await?).run_requests_boxed(wire, [request], crate::shop::one_is_charged);
    fails_with(end.await, "left: 2");
    Ok(())
}

#[test]
fn sequence_numbers_rise_in_the_order_of_sending() {
    let first = sqs::text("a").fifo("g");
    let all = [
        first.clone(),
        first.sent_again(),
        first.sent_again(),
        sqs::text("b").fifo("g"),
    ];
    let numbers = all.map(|one| one.record(1)["attributes"]["SequenceNumber"].to_string());
    assert!(numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
}

#[tokio::test]
async fn a_dead_letter_returns_to_its_queue_under_a_new_id() -> Result<(), TestError> {
    let lab = shop().await?;
    let service = wire(&lab, fulfill)?;
    let mut queue = Queue::new().max_receive_count(1);
    let poison = sqs::text("no order");
    queue.send([&poison]);
    queue.drain(&lab, &service).await;
    queue.send(&queue.dead_letters().to_vec());
    assert_eq!(queue.dead_letters(), []);
    queue.drain(&lab, &service).await;
    assert_ne!(queue.dead_letters()[0].id(), poison.id());
    Ok(())
}

#[test]
fn a_receive_count_can_be_set_as_a_system_attribute() {
    let message = sqs::text("").system_attribute("ApproximateReceiveCount", "5");
    assert_eq!(
        message.record(1)["attributes"]["ApproximateReceiveCount"],
        "5"
    );
}

#[test]
fn a_fifo_message_keeps_a_deduplication_id_that_was_set_before() {
    let message = sqs::json(&1).system_attribute("MessageDeduplicationId", "o-1");
    assert_eq!(
        message.fifo("g").record(1)["attributes"]["MessageDeduplicationId"],
        "o-1"
    );
}

#[tokio::test]
async fn a_fifo_dead_letter_has_its_id_as_its_deduplication_id_also_after_a_redrive()
-> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let service = lab
        .idempotency()
        .build()?
        .sqs(async |_: Message<u32>| Ok(()));
    let (mut queue, poison) = (Queue::new(), sqs::text("no number").fifo("g"));
    queue.send([&poison]);
    queue.drain(&lab, &service).await;
    assert_eq!(
        queue.dead_letters()[0].record(1)["attributes"]["MessageDeduplicationId"],
        poison.id()
    );

    let letters = queue.dead_letters().to_vec();
    queue.send(&letters);
    let key = lambda_idempotency::Key::from_fn(|delivery| {
        let id = delivery.system_attribute("MessageDeduplicationId");
        id.map(str::to_owned)
    });
    let idempotency = lab.idempotency().consumer("c").build()?;
    let as_text = |delivery: &lambda_idempotency::Delivery| Ok(delivery.body().to_owned());
    let service = idempotency.sqs_with(as_text, async |_: Message<String>| Ok(()));
    let delivered = queue.poll(&lab, &service.key(key)).await.unwrap();
    let report = &delivered.reports()[0];
    assert_eq!(report.record_id, Some(format!("c#{}", poison.id())));
    Ok(())
}

#[test]
fn a_message_is_not_received_before_the_time_that_a_test_gives_it() {
    let message = order("o-1").system_attribute("SentTimestamp", 1_800_000_000_000_u64);
    let attributes = &message.record(1)["attributes"];
    assert_eq!(
        attributes["ApproximateFirstReceiveTimestamp"],
        "1800000000000"
    );
}
