//! The programs of `docs/run.md`.

use std::time::{Duration, SystemTime};

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{
    Attempt, Done, Error, HandlerError, Idempotency, IdempotencyBuilder, Key, Message, Outcome,
    Retention, SqsRetries, Transaction, Update,
};
use lambda_idempotency_testing::{Queue, Request, Sandbox, Stream, TestError, sqs};
use serde_json::{Value, json};

use crate::bank::{Bank, Rules};
use crate::support::DAY;

#[derive(serde::Serialize)]
struct Fee {
    account_id: String,
    month: String,
    amount: u64,
}

fn fees(builder: IdempotencyBuilder) -> Result<Idempotency, Error> {
    builder
        .consumer("fees")
        .retention(Retention::days(90))
        .build()
}

async fn add_fee(
    idempotency: &Idempotency,
    fee: &Fee,
    deadline: SystemTime,
) -> Result<Done<u64>, Error> {
    let key = format!("fee/{}/{}", fee.month, fee.account_id);
    let work = |_: Attempt| async {
        let add = Update::of("accounts")
            .key("account_id", &fee.account_id)
            .add("owed :amount")
            .value(":amount", fee.amount);
        Ok(Transaction::new().write(add).returning(fee.amount))
    };
    idempotency.run(key, fee, deadline, work).await
}

async fn describe(
    idempotency: &Idempotency,
    fee: &Fee,
    deadline: SystemTime,
) -> Result<String, Error> {
    let line = match add_fee(idempotency, fee, deadline).await? {
        Done::Completed(amount) => format!("added {amount}"),
        Done::Duplicate(amount) => format!("already added: {amount:?}"),
        Done::Stale => "outdated, nothing was written".to_owned(),
    };
    Ok(line)
}

fn fee(amount: u64) -> Fee {
    Fee {
        account_id: "a-1".to_owned(),
        month: "2026-01".to_owned(),
        amount,
    }
}

#[tokio::test]
async fn a_fee_is_added_once_although_the_job_runs_again_months_later() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("accounts", ["account_id"])
        .start()
        .await?;
    let idempotency = fees(sandbox.idempotency())?;
    let deadline = sandbox.now() + Duration::from_secs(30);
    let first = describe(&idempotency, &fee(500), deadline).await?;
    sandbox.advance(89 * DAY);
    let deadline = sandbox.now() + Duration::from_secs(30);
    let second = describe(&idempotency, &fee(500), deadline).await?;
    crate::page_has("run.md", &format!("{first}\n{second}"));
    let other = add_fee(&idempotency, &fee(600), deadline).await;
    assert!(other.unwrap_err().is_payload_mismatch());
    assert_eq!(
        sandbox.items::<Value>("accounts").await?,
        [json!({ "account_id": "a-1", "owed": 500 })]
    );
    Ok(())
}

#[tokio::test]
async fn the_closure_runs_a_step() -> Result<(), TestError> {
    let sandbox = Sandbox::builder()
        .table("charges", ["charge_id"])
        .start()
        .await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let bank = &Bank::of(&sandbox).client(Rules::All);
    let charge_card = |amount, key| bank.charge(amount, key);
    let (fee, deadline) = (&fee(500), sandbox.now() + Duration::from_secs(30));
    for _ in 0..2 {
        let work = |attempt: Attempt| async move {
            let charge = attempt.step("charge", |key| charge_card(fee.amount, key));
            let charge_id = charge.await?;
            Ok(Transaction::new().put("charges", json!({ "charge_id": charge_id })))
        };
        idempotency
            .run("fee/2026-01/a-1", fee, deadline, work)
            .await?;
    }
    assert_eq!(Bank::of(&sandbox).paid_amounts(), [500]);
    Ok(())
}

#[tokio::test]
async fn only_a_key_from_the_body_survives_a_redrive_by_sqs() -> Result<(), TestError> {
    type KeyOfRun = fn(&Message<Value>) -> String;
    let identity: KeyOfRun = |message| message.delivery().identity().unwrap().to_owned();
    let of_body: KeyOfRun = |message| message.body["id"].as_str().unwrap().to_owned();
    let downstream: KeyOfRun = |message| message.downstream_key("count");
    for (before, after, commits) in [
        (of_body, of_body, 1),
        (downstream, downstream, 1),
        (identity, identity, 2),
        // The switch of which `docs/changing.md` warns.
        (identity, of_body, 2),
    ] {
        let sandbox = Sandbox::builder().table("counts", ["id"]).start().await?;
        let deploy = |key_of: KeyOfRun| {
            let idempotency = sandbox.idempotency().build()?;
            let service = idempotency.clone().sqs(move |message| {
                let (idempotency, key) = (idempotency.clone(), key_of(&message));
                let count = Update::of("counts").key("id", "all").increment("n", 1);
                async move {
                    let work = async |_| Ok(Transaction::new().write(count));
                    idempotency.run(key, &(), message.deadline(), work).await?;
                    Ok(())
                }
            });
            Ok::<_, Error>(service.key(Key::body("/id")?))
        };
        let mut queue = Queue::new().max_receive_count(1);
        queue.send([&sqs::json(&json!({ "id": "o-1" }))]);
        sandbox.crash_after(Request::Commit);
        queue.drain(&sandbox, &deploy(before)?).await;

        sandbox.advance(DAY);
        let redriven = queue.dead_letters()[0].sent_again();
        let delivered = sandbox.deliver(&deploy(after)?, [&redriven]).await;
        delivered.assert_all(Outcome::Completed);
        assert_eq!(sandbox.items::<Value>("counts").await?[0]["n"], commits);
    }
    Ok(())
}

#[tokio::test]
async fn a_downstream_key_names_a_run_once_the_service_has_a_key() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("counts", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().build()?;
    let without_key = idempotency.clone().sqs(move |message: Message<u32>| {
        let (idempotency, key) = (idempotency.clone(), message.downstream_key("count"));
        let count = Update::of("counts").key("id", "all").increment("n", 1);
        async move {
            let work = async |_| Ok(Transaction::new().write(count));
            idempotency.run(key, &(), message.deadline(), work).await?;
            Ok(())
        }
    });
    let with_key = without_key.clone().key(Key::message_id());
    let message = sqs::json(&1);
    for (service, outcome) in [
        (&without_key, Outcome::Failed),
        (&with_key, Outcome::Completed),
        // The key that the page names for a deployed function shares the default key's records.
        (&without_key, Outcome::Duplicate),
    ] {
        let delivered = sandbox.deliver(service, [&message]).await;
        delivered.assert_all(outcome);
    }
    assert_eq!(sandbox.items::<Value>("counts").await?[0]["n"], 1);
    Ok(())
}

/// Saves an order in a `run`. For two orders, the closure fails for good after or in a step.
async fn save_in_a_run(
    idempotency: Idempotency,
    id: String,
    deadline: SystemTime,
) -> Result<(), HandlerError> {
    let key = id.as_str();
    let bad = || HandlerError::permanent("no such article");
    let work = |attempt: Attempt| async move {
        match key {
            "bad" => {}
            "bad after a step" => {
                attempt
                    .step("ask", async |_| Ok::<_, HandlerError>(()))
                    .await?
            }
            "bad in a step" => attempt.step("ask", async |_| Err::<(), _>(bad())).await?,
            id => return Ok(Transaction::new().put("orders", json!({ "id": id }))),
        }
        Err(bad())
    };
    idempotency.run(key, &(), deadline, work).await?;
    Ok(())
}

const BAD_ORDERS: [&str; 3] = ["bad", "bad after a step", "bad in a step"];

#[tokio::test]
async fn a_permanent_error_of_a_run_takes_no_healthy_message_along() -> Result<(), TestError> {
    for bad in BAD_ORDERS {
        let sandbox = Sandbox::builder().table("orders", ["id"]).start().await?;
        let idempotency = sandbox.idempotency().strict_steps().build()?;
        let service = idempotency.clone().sqs(move |message: Message<String>| {
            save_in_a_run(
                idempotency.clone(),
                message.body.clone(),
                message.deadline(),
            )
        });
        let service = service.key(Key::message_id());
        let mut queue = Queue::new();
        queue.send(&[bad, "o-1", "o-2", "o-3"].map(|id| sqs::json(id).fifo("shop")));
        queue
            .drain(&sandbox, &service.retries(SqsRetries::new(sandbox.sqs())))
            .await;
        assert_eq!(queue.dead_letters().len(), 1, "{bad}");
        assert_eq!(sandbox.items::<Value>("orders").await?.len(), 3, "{bad}");
    }
    Ok(())
}

#[tokio::test]
async fn a_permanent_error_of_a_run_parks_its_stream_record() -> Result<(), TestError> {
    let tables = Sandbox::builder().table("orders", ["id"]);
    let sandbox = tables.table("parked", ["id"]).start().await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let service = idempotency
        .clone()
        .kinesis(move |message: Message<String, KinesisRecord>| {
            save_in_a_run(
                idempotency.clone(),
                message.body.clone(),
                message.deadline(),
            )
        });
    let mut stream = Stream::kinesis("orders", sandbox.clock());
    for id in BAD_ORDERS.into_iter().chain(["o-1"]) {
        stream.put("shop", &id);
    }
    let batch = stream.next_batch().ok_or("no batch")?;
    let event: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
    let context = sqs::context(sandbox.now() + Duration::from_secs(30));
    service
        .park_permanent("parked")
        .process(event, &context)
        .await?;
    assert_eq!(sandbox.items::<Value>("parked").await?.len(), 3);
    assert_eq!(sandbox.items::<Value>("orders").await?.len(), 1);
    Ok(())
}

/// Asserts that an error of `run` has this advice, and names no method that only a service has.
#[track_caller]
fn assert_advice(error: &Error, advice: &str) {
    let error = error.to_string();
    assert!(error.contains(advice), "{error}");
    for source in ["sqs", "http", "event", "stream"] {
        let root = env!("CARGO_MANIFEST_DIR");
        let code = std::fs::read_to_string(format!("{root}/src/sources/{source}/service.rs"));
        let code = code.unwrap();
        let declarations = code.split("pub fn ").skip(1);
        let methods: Vec<_> = declarations
            .filter_map(|rest| rest.split(['(', '<']).next())
            .collect();
        assert!(methods.contains(&"fingerprint_at"), "{source}");
        for code in error.split('`').skip(1).step_by(2) {
            let name = code.trim_start_matches('.').split('(').next().unwrap();
            assert!(!methods.contains(&name), "{error}");
        }
    }
}

#[tokio::test]
async fn the_errors_of_a_run_advise_no_option_of_a_service() -> Result<(), TestError> {
    const NIL: &str = "00000000-0000-0000-0000-000000000000";
    let sandbox = Sandbox::builder().start().await?;
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let deadline = sandbox.now() + Duration::from_secs(30);
    let nothing = async |_| Ok(());
    let fail_after_a_step = async |attempt: Attempt| {
        let call = async |_| Ok::<_, HandlerError>(1);
        attempt.step("call", call).await?;
        Err::<(), HandlerError>("the next call has failed".into())
    };
    let _ = idempotency.run("done", &1, deadline, nothing).await?;
    let begun = idempotency.run("begun", &1, deadline, fail_after_a_step);
    assert!(begun.await.is_err());

    for key in ["done", "begun"] {
        let other = idempotency.run(key, &2, deadline, nothing);
        let error = other.await.unwrap_err();
        assert!(error.is_payload_mismatch(), "{error}");
        assert_advice(&error, "the payload with which the key was first used");
        let _ = idempotency
            .run(key, &1, deadline, async |attempt: Attempt| {
                let call = async |_| Ok::<_, HandlerError>(1);
                attempt.step("call", call).await.map(drop)
            })
            .await?;
    }

    let error = idempotency
        .run(NIL, &1, deadline, nothing)
        .await
        .unwrap_err();
    assert_advice(&error, "use a different string for that one id");
    let error = lambda_idempotency::CallKey::powertools_python("orders", NIL).unwrap_err();
    assert_advice(&error, "use a different string for that one id");
    Ok(())
}
