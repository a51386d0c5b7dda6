//! A mismatch that can never succeed holds up no other message (I6).

use lambda_idempotency::{HandlerError, Message, Outcome, Retention, SqsRetries};
use lambda_idempotency_testing::{Queue, Request, SqsMessage, TestError, sqs};
use serde_json::json;

use super::{DAY, Payment, Shop, count, payment};

const FIFO: &str = "https://sqs.example/1/payments.fifo";
const DEAD: &str = "https://sqs.example/1/dead.fifo";

/// Returns a correction of `p-1`, and this many healthy messages behind it in its group.
fn correction_before(healthy: usize) -> Vec<SqsMessage> {
    let others =
        (0..healthy).map(|number| sqs::json(&json!({ "id": format!("h-{number}"), "amount": 1 })));
    let messages = std::iter::once(payment(50, 1)).chain(others);
    messages.map(|message| message.fifo("shop")).collect()
}

#[tokio::test]
async fn only_the_correction_becomes_a_dead_letter() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = shop.service::<Payment>();
        shop.ends(&service, [payment(40, 1)]).await;
        let (mut queue, messages) = (Queue::new(), correction_before(30));
        queue.send(&messages);
        queue.drain(&shop.sandbox, &service).await;
        let dead: Vec<_> = queue.dead_letters().iter().map(SqsMessage::body).collect();
        assert_eq!(dead, [messages[0].body()]);
        assert_eq!(shop.effects().await, 31);
    }
    Ok(())
}

#[tokio::test]
async fn with_retries_it_is_moved_at_its_first_receive() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = shop
            .service::<Payment>()
            .retries(SqsRetries::new(shop.sandbox.sqs()));
        shop.ends(&service, [payment(40, 1)]).await;
        let mut queue = Queue::new();
        queue.send(&correction_before(3));
        assert_eq!(queue.drain(&shop.sandbox, &service).await.len(), 1);
        assert_eq!((queue.dead_letters().len(), shop.effects().await), (1, 4));
    }
    Ok(())
}

#[tokio::test]
async fn a_later_failure_of_its_group_keeps_its_own_delay() -> Result<(), TestError> {
    let shop = Shop::new(lambda_idempotency::Claim::First, false).await?;
    shop.ends(&shop.service::<Payment>(), [payment(40, 1)])
        .await;
    let closed =
        async |_: Message<Payment>| Err::<(), _>(HandlerError::retry_after(DAY / 24, "closed"));
    let service = shop.keyed(shop.builder().build()?.sqs(closed));
    let service = service.retries(SqsRetries::new(shop.sandbox.sqs()));
    let mut queue = Queue::new();
    queue.send(&correction_before(1));
    let failed_at = shop.sandbox.now();
    queue.poll(&shop.sandbox, &service).await;
    assert_eq!(queue.dead_letters().len(), 1);
    queue.poll(&shop.sandbox, &service).await;
    assert_eq!(shop.sandbox.now(), failed_at + DAY / 24);
    Ok(())
}

#[tokio::test]
async fn a_worker_goes_on_with_the_group() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let (sandbox, service) = (&shop.sandbox, shop.service::<Payment>());
        shop.ends(&service, [payment(40, 1)]).await;
        sandbox.redrive_policy(FIFO, DEAD, 5);
        sandbox.send_to(FIFO, &correction_before(9));
        let worker = service.worker(sandbox.sqs(), FIFO);
        worker.run_until(sandbox.drained(FIFO)).await?;
        assert_eq!(shop.effects().await, 10);
        assert_eq!(sandbox.left_in(FIFO).len() + sandbox.left_in(DEAD).len(), 1);
    }
    Ok(())
}

#[tokio::test]
async fn the_group_waits_if_the_record_may_expire_before_the_message() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let idempotency = shop.builder().retention(Retention::days(20)).build()?;
        let service = shop.keyed(idempotency.sqs(count::<Payment>));
        shop.ends(&service, [payment(40, 1)]).await;
        shop.sandbox.advance(6 * DAY - DAY / 24);
        let delivered = shop.sandbox.deliver(&service, &correction_before(1)).await;
        delivered.assert(&[Outcome::Failed, Outcome::Completed]);
        shop.sandbox.advance(DAY / 12);
        let delivered = shop.sandbox.deliver(&service, &correction_before(1)).await;
        delivered.assert(&[Outcome::Failed, Outcome::Unprocessed]);
    }
    Ok(())
}

#[tokio::test]
async fn the_group_waits_while_the_other_body_only_has_a_claim() -> Result<(), TestError> {
    let shop = Shop::new(lambda_idempotency::Claim::First, false).await?;
    let service = shop.service::<Payment>();
    shop.sandbox.crash_before(Request::Commit);
    assert!(
        shop.sandbox
            .deliver(&service, [&payment(40, 1)])
            .await
            .has_crashed()
    );
    let delivered = shop.sandbox.deliver(&service, &correction_before(1)).await;
    delivered.assert(&[Outcome::Failed, Outcome::Unprocessed]);
    Ok(())
}
