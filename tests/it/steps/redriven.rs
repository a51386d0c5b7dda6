//! The `run` that reprocesses a parked stream record is a later attempt of that record (S4.8).

use std::time::Duration;

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Clock as _, Done, ErrorKind, HandlerError, Message, Transaction};
use serde_json::{Value, json};

use crate::steps::faults::{Calls, lab, with_named_steps};
use crate::streams::{event, record};
use crate::support::{Fault, Logs};

#[tokio::test]
async fn a_redrive_may_ignore_the_outage_of_a_run_only_if_the_parked_record_has_made_no_call() {
    for (call, may_commit) in [("none", true), ("step", false), ("run", false)] {
        let lab = lab().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let idempotency = with_named_steps(&lab);
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let payments = idempotency.clone();
        let service = idempotency.kinesis(move |message: Message<Value, KinesisRecord>| {
            let (payments, charge) = (payments.clone(), Calls::default().returning(()));
            async move {
                if call == "step" {
                    message.step("charge", charge).await?;
                } else if call == "run" {
                    let pay = payments.run("payment", &(), deadline, async |inner| {
                        inner.step("charge", charge).await
                    });
                    pay.await?;
                }
                Err::<(), _>(HandlerError::permanent("no address"))
            }
        });
        let (service, order) = (service.park_permanent(&parked), record(1, "k", &json!(40)));
        lab.stream(&service, &event(&[order])).await.unwrap();
        let item = lab.items(&parked).await.remove(0);

        let (key, logs) = (item["redrive_key"].as_s().unwrap(), Logs::listen());
        let redrive = idempotency.run(key, &(), deadline, async |_| {
            let denied = Fault::code("AccessDeniedException");
            lab.wire.always("UpdateItem", denied);
            let pay = idempotency.run("payment", &(), deadline, async |_| Ok(()));
            assert_eq!(pay.await.unwrap_err().kind(), ErrorKind::Store);
            lab.wire.heal();
            let unpaid = Transaction::new().put(&lab.tables.payments, json!({ "id": "unpaid" }));
            Ok(unpaid.returning(0))
        });
        let expected = may_commit.then_some(Done::Completed(0));
        let ended = redrive.await.map_err(|error| error.kind());
        assert_eq!(ended, expected.ok_or(ErrorKind::Step), "{call}");
        let written = lab.count(&lab.tables.payments).await;
        assert_eq!(written, usize::from(may_commit));
        let is_warned = logs.text().contains("although a `run` call in its handler");
        assert_eq!(is_warned, may_commit);
    }
}
