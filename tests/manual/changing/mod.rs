//! The programs of `docs/changing.md`.

mod flows;
mod new_keys;

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{
    Claim, HandlerError, Key, Message, Outcome, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Queue, Sandbox, Stream, TestError, sqs};
use serde_json::{Value, json};

use crate::bank::{Bank, Fate, Rules};
use crate::in_use::{Rollout, in_use};
use crate::support::{DAY, HOUR, MINUTE, drain};

async fn pay(message: Message<u64>) -> Result<Transaction, HandlerError> {
    let debit = Update::of("accounts")
        .key("id", "1042")
        .set("balance = balance - :amount")
        .value(":amount", message.body);
    Ok(Transaction::new().write(debit))
}

#[tokio::test]
async fn a_renamed_consumer_applies_a_payment_again() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("accounts", ["id"]).start().await?;
    sandbox
        .seed("accounts", [json!({ "id": "1042", "balance": 100 })])
        .await?;
    let payment = sqs::json(&40);

    let before = sandbox.idempotency().consumer("payments").build()?.sqs(pay);
    let after = sandbox.idempotency().consumer("billing").build()?.sqs(pay);

    sandbox
        .deliver(&before, [&payment])
        .await
        .assert_all(Outcome::Completed);
    sandbox
        .deliver(&after, [&payment])
        .await
        .assert_all(Outcome::Completed); // not a duplicate

    assert_eq!(sandbox.items::<Value>("accounts").await?[0]["balance"], 20);
    Ok(())
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Charge {
    charge_id: String,
    #[serde(default)] // results that the old code saved lack this field
    fee: u64,
}

/// Runs one step with this name and result, and then fails unless it `commits`.
async fn deliver_step<T>(
    sandbox: &Sandbox,
    name: &'static str,
    result: fn() -> T,
    commits: bool,
) -> Result<Option<Outcome>, TestError>
where
    T: serde::Serialize + serde::de::DeserializeOwned + Send + 'static,
{
    let handler = move |message: Message<Value>| async move {
        let call = |_key| async move { Ok::<_, HandlerError>(result()) };
        message.step(name, call).await?;
        if commits {
            Ok(())
        } else {
            Err(HandlerError::from(std::io::Error::other("not yet")))
        }
    };
    let idempotency = sandbox
        .idempotency()
        .consumer("payments")
        .strict_steps()
        .build()?;
    let function = idempotency.sqs(handler).key(Key::body("/id")?);
    let payment = sqs::json(&json!({ "id": "p-1" }));
    Ok(sandbox.deliver(&function, [&payment]).await.outcomes()[0])
}

#[tokio::test]
async fn a_saved_result_survives_a_new_field_but_not_a_new_name() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    let old = || json!({ "charge_id": "ch_42" });
    let never = || -> Charge { unreachable!("the call is repeated") };

    let first = deliver_step(&sandbox, "charge", old, false).await?;
    let renamed = deliver_step(&sandbox, "pay", old, true).await?;
    let with_a_new_field = deliver_step(&sandbox, "charge", never, true).await?;

    assert_eq!(first, Some(Outcome::Failed));
    assert_eq!(renamed, Some(Outcome::Failed));
    assert_eq!(with_a_new_field, Some(Outcome::Completed));
    Ok(())
}

fn add(amount: u64) -> Transaction {
    Transaction::new().write(Update::of("totals").key("id", "all").increment("n", amount))
}

async fn total(sandbox: &Sandbox) -> Result<Value, TestError> {
    Ok(sandbox.items::<Value>("totals").await?[0]["n"].clone())
}

#[tokio::test]
async fn claiming_at_the_commit_repeats_an_email_but_no_write() -> Result<(), TestError> {
    for (old, new, sends_emails, is_safe) in [
        (Claim::First, Claim::AtCommit, false, true),
        (Claim::First, Claim::AtCommit, true, false),
        (Claim::AtCommit, Claim::First, true, true),
    ] {
        let service = |sandbox: &Sandbox, claim| {
            let provider = sandbox.provider();
            let handler = move |_: Message<Value>| {
                let provider = provider.clone();
                async move {
                    if sends_emails {
                        provider.call("email", "", ()).await?;
                    }
                    Ok::<_, HandlerError>(add(1))
                }
            };
            let idempotency = sandbox.idempotency().claim(claim).build()?;
            Ok::<_, TestError>(idempotency.sqs(handler).key(Key::body("/id")?))
        };
        let wrong = in_use(
            &["totals"],
            &[json!({ "id": "o-1" }), json!({ "id": "o-2" })],
            async |sandbox| service(sandbox, old),
            async |sandbox| service(sandbox, new),
            Rollout::Overlapping,
            async |sandbox, failed| {
                let emails = sandbox.provider().answers::<()>("email").len();
                Ok(failed == 0 && total(sandbox).await? == 2 && emails <= 2)
            },
        )
        .await?;
        assert_eq!(wrong.is_empty(), is_safe, "{wrong:?}");
    }
    Ok(())
}

/// Charges 40 in a step with this window. If it `checks_stock`, a `run` call first finds none.
fn shop(
    sandbox: &Sandbox,
    window: std::time::Duration,
    checks_stock: bool,
) -> Result<SqsService<Value>, TestError> {
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let bank = Bank::of(sandbox).client(Rules::OnlySendsTheKey);
    let service = idempotency.clone().sqs(move |message: Message<Value>| {
        let (idempotency, bank) = (idempotency.clone(), bank.clone());
        async move {
            if checks_stock {
                let sold_out = async |_| Ok(Transaction::new().returning(false));
                let key = message.downstream_key("reserve");
                let reserved = idempotency.run(key, &(), message.deadline(), sold_out);
                if reserved.await?.into_result() != Some(true) {
                    return Ok(());
                }
            }
            let charge = message.step("charge", |key| bank.charge(40, key));
            charge.repeat_within(window).await?;
            Ok::<_, HandlerError>(())
        }
    });
    Ok(service.key(Key::body("/id")?))
}

/// Returns a sandbox and an order whose charge has lost its answer.
async fn unfinished_order() -> Result<(Sandbox, sqs::SqsMessage), TestError> {
    let sandbox = Sandbox::builder().start().await?;
    Bank::of(&sandbox).begin_with(&[Fate::LosesItsAnswer]);
    let order = sqs::json(&json!({ "id": "o-1" }));
    let old = shop(&sandbox, HOUR, false)?;
    let delivered = sandbox.deliver(&old, [&order]).await;
    delivered.assert_all(Outcome::Failed);
    Ok((sandbox, order))
}

#[tokio::test]
async fn a_new_run_that_decides_a_step_strands_an_unfinished_order() -> Result<(), TestError> {
    for (drains_first, stranded) in [(true, 0), (false, 1)] {
        let ((sandbox, order), mut queue) = (unfinished_order().await?, Queue::new());
        queue.send([&order]);
        if drains_first {
            queue.drain(&sandbox, &shop(&sandbox, HOUR, false)?).await;
        }
        queue.send([&order.sent_again()]);
        queue.drain(&sandbox, &shop(&sandbox, HOUR, true)?).await;
        // Both copies of a stranded order fail.
        assert_eq!(queue.dead_letters().len(), 2 * stranded);
        assert_eq!(Bank::of(&sandbox).paid_amounts(), [40]);
    }
    Ok(())
}

#[tokio::test]
async fn a_longer_window_is_safe_only_while_the_provider_knows_the_key() -> Result<(), TestError> {
    for (window, pause, outcome, charges) in [
        (23 * HOUR, 22 * HOUR, Outcome::Completed, 1),
        (23 * HOUR, 2 * DAY, Outcome::Failed, 1),
        (3 * DAY, 2 * DAY, Outcome::Completed, 2),
    ] {
        let (sandbox, order) = unfinished_order().await?;
        sandbox.advance(pause);
        let new = shop(&sandbox, window, false)?;
        sandbox.deliver(&new, [&order]).await.assert_all(outcome);
        assert_eq!(Bank::of(&sandbox).paid_ids().len(), charges);
    }
    Ok(())
}

#[derive(serde::Deserialize)]
struct WithOldName {
    amount: u64,
}

#[derive(serde::Deserialize)]
struct WithAlias {
    #[serde(alias = "amount")]
    cents: u64,
}

#[derive(serde::Deserialize)]
struct WithBothNames {
    cents: Option<u64>,
    amount: Option<u64>,
}

fn adding<B: serde::de::DeserializeOwned + Send + 'static>(
    sandbox: &Sandbox,
    amount: fn(B) -> Option<u64>,
) -> Result<SqsService<B>, TestError> {
    let handler = move |message: Message<B>| async move {
        Ok::<_, HandlerError>(add(amount(message.body).ok_or("the amount is missing")?))
    };
    let service = sandbox.idempotency().build()?.sqs(handler);
    Ok(service.key(Key::body("/id")?))
}

#[tokio::test]
async fn a_body_with_both_names_needs_two_options() -> Result<(), TestError> {
    let bodies = [
        json!({ "id": "p-1", "amount": 1 }),
        json!({ "id": "p-2", "cents": 1 }),
        json!({ "id": "p-3", "amount": 1, "cents": 1 }),
    ];
    let old = async |sandbox: &Sandbox| adding(sandbox, |body: WithOldName| Some(body.amount));
    for (bodies, is_alias_enough) in [(&bodies[..2], true), (&bodies[..], false)] {
        let is_right = async |sandbox: &Sandbox, failed: usize| {
            Ok(failed == 0 && total(sandbox).await? == bodies.len())
        };
        let (tables, rollout) = (&["totals"], Rollout::Overlapping);

        let alias = async |sandbox: &Sandbox| adding(sandbox, |body: WithAlias| Some(body.cents));
        let wrong = in_use(tables, bodies, old, alias, rollout, is_right).await?;
        assert_eq!(wrong.is_empty(), is_alias_enough, "{wrong:?}");

        let options = async |sandbox: &Sandbox| {
            adding(sandbox, |body: WithBothNames| body.cents.or(body.amount))
        };
        let wrong = in_use(tables, bodies, old, options, rollout, is_right).await?;
        assert!(wrong.is_empty(), "{wrong:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_streams_consumer_can_change_only_while_the_producers_are_stopped()
-> Result<(), TestError> {
    for (are_stopped, expected) in [(true, 11), (false, 21)] {
        let sandbox = Sandbox::builder().table("totals", ["id"]).start().await?;
        let service = |consumer| {
            let count = async |message: Message<u64, KinesisRecord>| {
                Ok::<_, HandlerError>(add(message.body))
            };
            let idempotency = sandbox.idempotency().consumer(consumer).build()?;
            Ok::<_, TestError>(idempotency.kinesis(count))
        };
        let (old, new) = (service("totals")?, service("sums")?);
        let mut stream = Stream::kinesis("sales", sandbox.clock());
        stream.put("north", &1);
        drain(&sandbox, &mut stream, &old).await;

        // The function has caught up, but another sale arrives, and its response is lost.
        stream.put("north", &10);
        let batch = stream.next_batch().ok_or("no batch")?;
        let event: StreamEvent = serde_json::from_str(&batch.event().to_string())?;
        old.process(event, &sqs::context(sandbox.now() + MINUTE))
            .await?;
        stream.finish(&batch, None);
        if are_stopped {
            drain(&sandbox, &mut stream, &old).await;
        }
        drain(&sandbox, &mut stream, &new).await;
        assert_eq!(total(&sandbox).await?, expected);
    }
    Ok(())
}
