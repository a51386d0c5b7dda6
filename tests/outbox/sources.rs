//! Each source sends before it responds, and nothing for a duplicate (O6).

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::{Mode, Queue, Sandbox};

use crate::support::*;

async fn assert_sent(lab: &Sandbox, bodies: &str) -> Tested {
    assert_eq!(copies(lab, SHIPPING), bodies);
    assert!(rows(lab).await.is_empty());
    Ok(())
}

#[tokio::test]
async fn a_message_of_a_queue_sends_once_in_each_mode() -> Tested {
    for mode in Mode::ALL {
        let lab = start_in(mode).await;
        let (shop, order) = (mode.apply(shop(&lab, place)), orders(1));
        lab.deliver(&shop, &order)
            .await
            .assert_all(Outcome::Completed);
        lab.deliver(&shop, &order)
            .await
            .assert_all(Outcome::Duplicate);
        assert_sent(&lab, "1").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_function_with_retry_control_sends_and_has_no_dead_letter() -> Tested {
    let (lab, mut queue) = (start().await, Queue::new());
    let shop = shop(&lab, place).retries(lambda_idempotency::SqsRetries::new(lab.sqs()));
    queue.send(&orders(1));
    queue.drain(&lab, &shop).await;
    assert_eq!(queue.dead_letters(), []);
    assert_sent(&lab, "1").await
}

#[tokio::test]
async fn a_call_of_run_with_a_result_sends_once() -> Tested {
    let lab = start().await;
    let idempotency = builder(&lab).build()?;
    for _ in 0..2 {
        let work = async |_| Ok(place(1).returning(7));
        idempotency
            .run("o-1", &(), lab.now() + 30 * SECOND, work)
            .await?;
    }
    assert_sent(&lab, "1").await
}

#[cfg(feature = "kinesis")]
#[tokio::test]
async fn a_record_of_a_stream_sends_once_and_a_parked_one_never() -> Tested {
    use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
    use lambda_idempotency::{HandlerError, Message};
    use lambda_idempotency_testing::{Stream, sqs};

    let lab = start().await;
    let service = builder(&lab)
        .build()?
        .kinesis(
            async |order: Message<u32, KinesisRecord>| match order.body {
                2 => Err(HandlerError::permanent("no such order")),
                order => Ok(place(order)),
            },
        );
    let service = service.park_permanent("items");
    let mut stream = Stream::kinesis("orders", lab.clock());
    for order in 1..=3 {
        stream.put("customer", &order);
    }
    let event = stream.next_batch().unwrap().event().to_string();
    for _ in 0..2 {
        let event: StreamEvent = serde_json::from_str(&event)?;
        service
            .process(event, &sqs::context(lab.now() + 30 * SECOND))
            .await?;
    }
    assert_sent(&lab, "1 3").await
}

#[cfg(feature = "event")]
#[tokio::test]
async fn an_event_sends_once() -> Tested {
    use lambda_idempotency::{Event, Message};
    use lambda_idempotency_testing::sqs;

    let lab = start().await;
    let service = builder(&lab)
        .build()?
        .event(async |order: Message<u32, Event>| Ok(place(order.body)));
    for _ in 0..2 {
        let event = serde_json::from_str(sqs::json(&1).event_bridge("e-1").body())?;
        service
            .process(event, &sqs::context(lab.now() + 30 * SECOND))
            .await?;
    }
    assert_sent(&lab, "1").await
}

#[cfg(feature = "http")]
#[tokio::test]
async fn an_http_request_sends_once_and_is_answered_while_the_queue_is_down() -> Tested {
    use lambda_idempotency::Transaction;
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let lab = start().await;
    let service = builder(&lab)
        .build()?
        .http(async |status: HttpRequest<u16>| {
            let reply = Reply::new(status.body.try_into()?, "");
            Ok(Transaction::new()
                .send("shipping", status.body)
                .returning(reply))
        });
    let service = service.scope(Scope::anonymous());
    lab.fail(SEND, denied_by_sqs());
    for status in [202, 201, 201, 500] {
        let key = format!("8e03978e-40d5-43e8-bc93-6894a57f9{status}");
        let request = http::Request::post("/").header("idempotency-key", key);
        assert_eq!(
            service
                .process(request.body(status.to_string())?)
                .await
                .status(),
            status
        );
    }
    assert_eq!(lab.relay().await?, 1);
    assert_sent(&lab, "201 202").await
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn the_id_of_a_row_does_not_name_the_owner_of_its_record() -> Tested {
    use lambda_idempotency::{CallKey, Retention};

    let lab = start().await;
    let idempotency = builder(&lab).retention(Retention::days(1)).build()?;
    let key = CallKey::powertools_python("f", "o-1")?;
    lab.fail(SEND, denied_by_sqs());
    let (deadline, work) = (lab.now() + 30 * SECOND, async |_| Ok(place(1)));
    idempotency.run(key, &(), deadline, work).await?;
    let row = rows(&lab).await.remove(0);
    assert_eq!(row["id"].as_str().unwrap().len(), id_of(0).len(), "{row}");
    assert_eq!(lab.relay().await?, 1);
    assert_sent(&lab, "1").await
}

#[tokio::test]
async fn a_call_with_another_outbox_sends_through_that_one() -> Tested {
    let (outer, inner) = (start().await, start().await);
    let other = builder(&inner).build()?;
    let shop = builder(&outer)
        .build()?
        .sqs(move |message: lambda_idempotency::Message<u32>| {
            let other = other.clone();
            async move {
                other
                    .run("k", &(), message.deadline(), |_| async { Ok(place(1)) })
                    .await?;
                Ok(())
            }
        });
    complete(&outer, &shop, 1).await;
    assert_eq!(
        [copies(&outer, SHIPPING), copies(&inner, SHIPPING)],
        ["", "1"]
    );
    Ok(())
}
