//! Two payloads under one key, while the record is unfinished: who gets the results of its steps (S13).

use std::time::Duration;

use lambda_idempotency::{
    Attempt, CallKey, Clock as _, Done, Error, ErrorKind, HandlerError, Idempotency, Key, Message,
    Reason, SqsService, Transaction,
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::steps::faults::Calls;
use crate::support::{CALL, Hold, Lab, Record, batch};

/// A bank whose work charges in a step, and then fails or returns the charged amount.
struct Charges {
    lab: Lab,
    idempotency: Idempotency,
    calls: Calls,
}

impl Charges {
    async fn new() -> Self {
        let lab = Lab::claiming_first().await;
        Self {
            idempotency: lab.builder().strict_steps().build().unwrap(),
            calls: Calls::default(),
            lab,
        }
    }

    async fn run(
        &self,
        key: CallKey,
        payload: &(impl Serialize + Sync),
        amount: u64,
        fails: bool,
    ) -> Result<Done<u64>, Error> {
        let work = async |attempt: Attempt| {
            let charged = attempt.step("charge", self.calls.returning(amount)).await?;
            match fails {
                true => Err("after the charge".into()),
                false => Ok(Transaction::new().returning(charged)),
            }
        };
        let deadline = self.lab.clock.now() + Duration::from_secs(30);
        self.idempotency.run(key, payload, deadline, work).await
    }

    /// Returns a service for which the `id` of a body is the key.
    fn service(&self, fails: bool) -> SqsService<Value> {
        let calls = self.calls.clone();
        let service = self.idempotency.sqs(move |message: Message<Value>| {
            let call = calls.returning(message.body["amount"].as_u64().unwrap());
            async move {
                let charged = message.step("charge", call).await?;
                match fails {
                    true => Err(HandlerError::from("after the charge")),
                    false => Ok(Transaction::new().returning(charged)),
                }
            }
        });
        service.key(Key::body("/id").unwrap())
    }

    /// Delivers a body, and returns its result or the reason why it has none.
    async fn deliver(&self, service: &SqsService<Value>, body: &Value) -> Result<String, Reason> {
        let message = batch([Record::new("m", body)]);
        let failures = self.lab.failures(service, message).await;
        let report = self.lab.take_reports().pop().unwrap();
        assert_eq!(failures.is_empty(), report.result.is_some(), "{report:?}");
        report.result.ok_or_else(|| report.reason.unwrap())
    }
}

fn over(amount: u64) -> Value {
    json!({ "id": "p", "amount": amount })
}

#[tokio::test]
async fn no_payload_gets_the_results_of_a_run_without_one_under_a_message_s_key_or_a_redrive_key() {
    let bank = Charges::new().await;
    let keys = [
        CallKey::of_message("p"),
        CallKey::from("q#redrive#unmarked"),
    ];
    for key in &keys {
        let first = bank.run(key.clone(), &(), 10, true).await;
        assert_eq!(first.unwrap_err().kind(), ErrorKind::Handler);
        let other = bank.run(key.clone(), &5_000, 5_000, false).await;
        assert_eq!(other.unwrap_err().kind(), ErrorKind::PayloadMismatch);
    }
    let message = bank.deliver(&bank.service(false), &over(5_000)).await;
    assert_eq!(message, Err(Reason::PayloadMismatch));
    for key in keys {
        let again = bank.run(key, &(), 20, false).await;
        assert_eq!(again.unwrap(), Done::Completed(10));
    }
    assert_eq!(bank.calls.made(), 2);
}

#[tokio::test]
async fn a_run_without_a_payload_continues_the_steps_of_a_message_but_not_those_of_a_run() {
    let bank = Charges::new().await;
    let failed = bank.deliver(&bank.service(true), &over(10)).await;
    assert_eq!(failed, Err(Reason::Handler));
    let continued = bank.run(CallKey::of_message("p"), &(), 20, false).await;
    assert_eq!(continued.unwrap(), Done::Completed(10));
    let duplicate = bank.deliver(&bank.service(false), &over(10)).await;
    assert_eq!((duplicate.unwrap().as_str(), bank.calls.made()), ("10", 1));

    let key = || CallKey::of_message("q");
    bank.run(key(), &30, 30, true).await.unwrap_err();
    let refused = bank.run(key(), &(), 40, false).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::PayloadMismatch);
    assert_eq!(bank.calls.made(), 2);
}

#[tokio::test]
async fn without_steps_a_run_without_a_payload_stores_no_fingerprint() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    lab.pay_for(&idempotency, &()).await.unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let run = idempotency.run(CallKey::of_message("m"), &(), deadline, async |_| Ok(()));
    run.await.unwrap();
    for key in [CALL, "m"] {
        let record = lab.record(key).await.unwrap();
        assert!(!record.contains_key("validation"), "{record:?}");
    }
}

#[tokio::test]
async fn none_is_compared_like_any_other_payload() {
    for (first, second) in [(None, Some(600)), (Some(600), None)] {
        let lab = Lab::new().await;
        let idempotency = lab.idempotency();
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let run = async |fee: Option<u32>| {
            let work = async |_| Ok(());
            idempotency.run("fee", &fee, deadline, work).await
        };
        assert_eq!(run(first).await.unwrap(), Done::Completed(()));
        let corrected = run(second).await.unwrap_err();
        assert_eq!(corrected.kind(), ErrorKind::PayloadMismatch);
        assert_eq!(run(first).await.unwrap(), Done::Duplicate(Some(())));
    }
}

/// Up to stored format 3, `None` left the record that `&()` leaves under the key of a message.
#[tokio::test]
async fn none_continues_the_steps_of_a_run_without_a_payload() {
    let (bank, key) = (Charges::new().await, || CallKey::of_message("p"));
    bank.run(key(), &(), 10, true).await.unwrap_err();
    let other = bank.run(key(), &Some(5_000), 5_000, false).await;
    assert_eq!(other.unwrap_err().kind(), ErrorKind::PayloadMismatch);
    let again = bank.run(key(), &None::<u64>, 20, false).await;
    assert_eq!(again.unwrap(), Done::Completed(10));
    assert_eq!(bank.calls.made(), 1);
}

#[tokio::test]
async fn fields_that_are_chosen_after_a_step_was_saved_are_compared_from_then_on() {
    let bank = Charges::new().await;
    let sent = |amount: u64, time: u32| json!({ "id": "p", "amount": amount, "time": time });
    let choosing = |fails| bank.service(fails).fingerprint_at("/amount").unwrap();
    for (service, body, expected) in [
        (bank.service(true), sent(10, 1), Err(Reason::Handler)),
        (choosing(true), sent(10, 1), Err(Reason::Handler)),
        (choosing(false), sent(99, 1), Err(Reason::PayloadMismatch)),
        (choosing(false), sent(10, 2), Ok("10".to_owned())),
        (choosing(false), sent(10, 3), Ok("10".to_owned())),
        (choosing(false), sent(99, 3), Err(Reason::PayloadMismatch)),
    ] {
        assert_eq!(bank.deliver(&service, &body).await, expected, "{body}");
    }
    assert_eq!(bank.calls.made(), 1);
}

/// Tries both ways out that `docs/outcomes.md` gives for a record with results of steps.
#[tokio::test]
async fn the_first_payload_finishes_the_steps_and_so_does_another_once_validation_is_removed() {
    for has_first_payload in [true, false] {
        let bank = Charges::new().await;
        let sent = |time: u32| json!({ "id": "p", "amount": 10, "time": time });
        let failed = bank.deliver(&bank.service(true), &sent(1)).await;
        assert_eq!(failed, Err(Reason::Handler));

        let advised = bank.service(false).fingerprint_at("/amount").unwrap();
        let resent = batch([Record::new("m", sent(2))]);
        assert_eq!(bank.lab.failures(&advised, resent).await.len(), 1);
        let error = bank.lab.take_report().error.unwrap();
        assert!(error.contains("deliver the first payload again"), "{error}");

        if !has_first_payload {
            let record = bank.lab.record("p").await.unwrap();
            let kept = record.iter().filter(|(name, _)| *name != "validation");
            let kept = Vec::from_iter(kept.map(|(name, value)| (name.as_str(), value.clone())));
            bank.lab.put_record("p", &kept).await;
        }
        let body = sent(if has_first_payload { 1 } else { 2 });
        assert_eq!(bank.deliver(&advised, &body).await.unwrap(), "10");
        assert_eq!(bank.calls.made(), 1);
    }
}

#[tokio::test]
async fn saved_results_refuse_no_one_for_good_while_their_attempt_runs() {
    let (bank, hold) = (Charges::new().await, Hold::default());
    let (lab, held) = (&bank.lab, hold.clone());
    let holding = bank.idempotency.sqs(move |message: Message<Value>| {
        let held = held.clone();
        async move {
            let call = Calls::default().returning(10);
            let charged = message.step("charge", call).await?;
            held.here().await;
            Ok::<_, HandlerError>(Transaction::new().returning(charged))
        }
    });
    let holding = holding.key(Key::body("/id").unwrap());
    let without_steps = lab.idempotency().sqs(async |_: Message<Value>| Ok(()));
    let others = [
        (bank.service(false).without_fingerprint(), over(5_000)),
        (without_steps.key(Key::body("/id").unwrap()), over(10)),
    ];
    let first = over(10);
    let (first, ()) = tokio::join!(bank.deliver(&holding, &first), async {
        hold.reached().await;
        for (service, body) in &others {
            lab.failures(service, batch([Record::new("n", body)])).await;
            assert_eq!(lab.take_outcomes(), ["n in_progress"]);
        }
        hold.let_go();
    });
    assert_eq!(first.unwrap(), "10");
    for (service, body) in &others {
        assert_eq!(bank.deliver(service, body).await.unwrap(), "10");
    }
    assert_eq!(bank.calls.made(), 0);
}
