//! Stream records whose call is overdue (S11), or belongs to a `run` that the handler skips (S12).

use std::time::Duration;

use lambda_idempotency::internal::Moment;
use lambda_idempotency::stream::{KinesisRecord, StreamService};
use lambda_idempotency::{
    Attempt, Clock as _, Done, Error, HandlerError, Message, Reason, Transaction,
};
use serde_json::Value;

use crate::steps::faults::{change_record, lab, with_named_steps};
use crate::streams::{entries, event};
use crate::support::{CONSUMER, Lab, Provider, hours};

/// What the handler does with its charge.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Charge {
    InStep,
    Swallowed,
    InRun,
    Skipped,
    /// The step's call ends with a permanent error.
    GivenUp,
}

struct Shard {
    lab: Lab,
    provider: Provider,
    parked: String,
}

impl Shard {
    async fn new() -> Self {
        let lab = lab().await;
        Self {
            provider: Provider::timing_out(&lab.clock),
            parked: lab.create_table("parked", &["id"]).await,
            lab,
        }
    }

    fn service(&self, how: Charge) -> StreamService<Value, KinesisRecord> {
        let (idempotency, provider) = (with_named_steps(&self.lab), self.provider.clone());
        let inner = idempotency.clone();
        idempotency.kinesis(move |message: Message<Value, KinesisRecord>| {
            let (inner, provider) = (inner.clone(), provider.clone());
            async move {
                let charge = async |attempt: Attempt| {
                    let charge = attempt.step("charge", |key| provider.charge(key));
                    charge.await.map(drop)
                };
                match how {
                    Charge::InStep => charge(message.attempt().clone()).await?,
                    Charge::Swallowed => drop(charge(message.attempt().clone()).await),
                    Charge::InRun => {
                        inner.run("r", &(), message.deadline(), charge).await?;
                    }
                    Charge::Skipped => {}
                    Charge::GivenUp => {
                        let refused = async |key| {
                            let _ = provider.charge(key).await;
                            Err::<(), _>(HandlerError::permanent("unknown customer"))
                        };
                        message.step("charge", refused).await?;
                    }
                }
                Ok(())
            }
        })
    }

    /// Delivers the record with parking on, and returns whether the shard goes on.
    async fn deliver(&self, how: Charge) -> bool {
        let service = self.service(how).park_permanent(&self.parked);
        let response = self.lab.stream(&service, &event(&entries(0..1))).await;
        response.is_ok()
    }

    /// Returns an attribute of the only parked item.
    async fn parked(&self, attribute: &str) -> String {
        let items = self.lab.items(&self.parked).await;
        assert_eq!(items.len(), 1);
        items[0][attribute].as_s().unwrap().clone()
    }

    async fn reprocess(&self) -> Result<Done<usize>, Error> {
        let key = self.parked("redrive_key").await;
        let deadline = self.lab.clock.now() + Duration::from_secs(30);
        let work = async |attempt: Attempt| {
            let charge = attempt.step("charge", |key| self.provider.charge(key));
            Ok(Transaction::new().returning(charge.await?))
        };
        let idempotency = with_named_steps(&self.lab);
        idempotency.run(key, &(), deadline, work).await
    }

    async fn assert_reprocessing_is_refused(&self) {
        let calls = self.provider.calls();
        let error = self.reprocess().await.unwrap_err().to_string();
        assert!(error.contains("was not called again"), "{error}");
        assert_eq!(self.provider.calls(), calls);
    }
}

#[tokio::test]
async fn a_record_with_an_overdue_step_is_parked() {
    for how in [Charge::InStep, Charge::Swallowed, Charge::InRun] {
        let shard = Shard::new().await;
        assert!(!shard.deliver(how).await);
        shard.lab.clock.advance(hours(22));
        assert!(!shard.deliver(how).await);
        shard.lab.clock.advance(hours(42));
        shard.provider.recover();
        assert!(shard.deliver(how).await, "{how:?}");
        let report = shard.lab.take_reports().pop().unwrap();
        assert_eq!(report.reason, Some(Reason::Parked));
        let reason = shard.parked("reason").await;
        for part in ["the step \"charge\"", "`resolve --call-again`"] {
            assert!(reason.contains(part), "{reason}");
        }
        assert_eq!((shard.provider.calls(), shard.provider.charges()), (2, 1));
    }
}

#[tokio::test]
async fn without_parking_an_overdue_step_holds_up_its_shard() {
    let shard = Shard::new().await;
    let (service, records) = (shard.service(Charge::InStep), event(&entries(0..1)));
    shard.lab.stream(&service, &records).await.unwrap_err();
    shard.lab.clock.advance(hours(64));
    shard.provider.recover();
    shard.lab.stream(&service, &records).await.unwrap_err();
    assert_eq!(shard.provider.calls(), 1);
}

#[tokio::test]
async fn reprocessing_keeps_the_time_of_the_first_call() {
    let shard = Shard::new().await;
    assert!(shard.deliver(Charge::GivenUp).await);
    shard.lab.clock.advance(hours(22));
    shard.reprocess().await.unwrap_err();
    assert_eq!((shard.provider.calls(), shard.provider.charges()), (2, 1));
    shard.lab.clock.advance(hours(1));
    shard.assert_reprocessing_is_refused().await;
}

#[tokio::test]
async fn a_parked_record_is_reprocessed_after_the_operator_has_decided() {
    for calls_again in [false, true] {
        let shard = Shard::new().await;
        shard.deliver(Charge::InStep).await;
        let record = shard.lab.items(&shard.lab.tables.records).await.remove(0);
        let key = &record["id"].as_s().unwrap()[CONSUMER.len() + 1..];
        shard.lab.clock.advance(hours(64));
        shard.provider.recover();
        assert!(shard.deliver(Charge::InStep).await);
        shard.assert_reprocessing_is_refused().await;

        let now = Moment::at(shard.lab.clock.now());
        change_record(&shard.lab, key, |record| match calls_again {
            true => assert_eq!(record.allow_calls_again(now).len(), 1),
            false => drop(record.steps.insert("charge".to_owned(), "1".to_owned())),
        })
        .await;
        let calls = 1 + usize::from(calls_again);
        assert_eq!(shard.reprocess().await.unwrap(), Done::Completed(calls));
        assert_eq!(shard.provider.calls(), calls);
    }
}

#[tokio::test]
async fn the_reason_of_a_parked_item_names_the_call_of_a_skipped_run() {
    let shard = Shard::new().await;
    assert!(!shard.deliver(Charge::InRun).await);
    assert!(shard.deliver(Charge::Skipped).await);
    let reason = shard.parked("reason").await;
    let call = "the step \"charge\" of an unfinished `run` call may have taken effect";
    assert!(reason.contains(call), "{reason}");

    // A person has read the reason, so the reprocessing may skip that `run`.
    let key = shard.parked("redrive_key").await;
    let deadline = shard.lab.clock.now() + Duration::from_secs(30);
    let idempotency = with_named_steps(&shard.lab);
    let ended = idempotency.run(key, &(), deadline, async |_| Ok(())).await;
    assert_eq!(ended.unwrap(), Done::Completed(()));
}
