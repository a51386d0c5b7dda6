//! A service inside a layer of `tower`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use lambda_idempotency::{Clock as _, Message, Outcome};
use lambda_runtime::LambdaEvent;
use lambda_runtime::tower::{ServiceBuilder, ServiceExt as _};
use tokio::sync::Notify;

use crate::support::{Lab, Payment, Record, batch, context, pay};

#[tokio::test]
async fn an_outer_timeout_ends_the_batch_like_a_crash() {
    let lab = Lab::claiming_first().await;
    let (tables, time_is_up) = (lab.tables.clone(), Arc::new(Notify::new()));
    let is_slow = Arc::new(std::sync::Mutex::new(true));
    let alarm = Arc::clone(&time_is_up);
    let handler = move |message: Message<Payment>| {
        let (tables, alarm) = (tables.clone(), Arc::clone(&alarm));
        let hangs = message.body.id == "slow" && std::mem::take(&mut *is_slow.lock().unwrap());
        async move {
            if hangs {
                alarm.notify_one();
                std::future::pending::<()>().await;
            }
            Ok(pay(&tables, &message.body))
        }
    };
    // Like `tower::timeout`, this drops the service's future. The test decides when.
    let service = ServiceBuilder::new()
        .map_future(
            async |call| match select(call, Box::pin(time_is_up.notified())).await {
                Either::Left((response, _)) => Ok(response?),
                Either::Right(_) => Err::<_, lambda_runtime::Error>("timed out".into()),
            },
        )
        .service(lab.idempotency().sqs(handler).concurrency(1));
    let invoke = async || {
        let payments = ["quick", "slow"].map(|id| {
            let payment = serde_json::json!({ "id": id, "account": "a", "amount": 10 });
            Record::new(id, payment)
        });
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let event = LambdaEvent::new(batch(payments), context(deadline));
        let response = service.clone().oneshot(event).await;
        let outcomes: Vec<_> = lab.take_reports().iter().map(|one| one.outcome).collect();
        let failures = response.map(|response| response.batch_item_failures.len());
        (failures.ok(), outcomes, lab.balance("a").await)
    };

    assert_eq!(invoke().await, (None, vec![Outcome::Completed], 10));

    let while_claimed = vec![Outcome::Duplicate, Outcome::InProgress];
    assert_eq!(invoke().await, (Some(1), while_claimed, 10));

    lab.clock.advance(Duration::from_secs(31));
    let after_the_lease = vec![Outcome::Duplicate, Outcome::Completed];
    assert_eq!(invoke().await, (Some(0), after_the_lease, 20));
}
