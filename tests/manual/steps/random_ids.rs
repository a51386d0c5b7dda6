//! Which random ids need a step, by "What is saved, and what runs again" in `docs/steps.md`.

use std::sync::atomic::{AtomicU32, Ordering};

use lambda_idempotency::{HandlerError, Idempotency, Key, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

/// Where the handler uses its id.
#[derive(Clone, Copy, Debug)]
enum Place {
    Transaction,
    WritesOfRun,
    Both,
    KeyOfRun,
    PayloadOfRun,
}

/// Counts the ids and the attempts.
#[derive(Default)]
struct Counters {
    ids: AtomicU32,
    attempts: AtomicU32,
}

/// Its first attempt fails after the `run` call.
async fn save(
    idempotency: Idempotency,
    counters: &Counters,
    (place, has_step): (Place, bool),
    message: Message<()>,
) -> Result<Transaction, HandlerError> {
    let new_id = || format!("id-{}", counters.ids.fetch_add(1, Ordering::SeqCst));
    let id = if has_step {
        let generate = async |_| Ok::<_, HandlerError>(new_id());
        message.step("id", generate).await?
    } else {
        new_id()
    };
    let put = || Transaction::new().put("files", json!({ "id": id }));
    let (key, payload) = match place {
        Place::KeyOfRun => (id.as_str(), ""),
        Place::PayloadOfRun => ("file", id.as_str()),
        _ => ("file", ""),
    };
    if !matches!(place, Place::Transaction) {
        let work = async |_| Ok(put());
        let deadline = message.deadline();
        idempotency.run(key, &payload, deadline, work).await?;
    }
    if counters.attempts.fetch_add(1, Ordering::SeqCst) == 0 {
        return Err("the next call has failed".into());
    }
    Ok(match place {
        Place::Transaction | Place::Both => put(),
        _ => Transaction::new(),
    })
}

#[tokio::test]
async fn an_id_needs_no_step_only_if_it_stays_in_the_writes_of_one_commit() -> Result<(), TestError>
{
    for (place, needs_step) in [
        (Place::Transaction, false),
        (Place::WritesOfRun, false),
        (Place::Both, true),
        (Place::KeyOfRun, true),
        (Place::PayloadOfRun, true),
    ] {
        for has_step in [false, true] {
            let sandbox = Sandbox::builder().table("files", ["id"]).start().await?;
            let idempotency = sandbox.idempotency().strict_steps().build()?;
            let counters = sandbox.fake::<Counters>();
            let service = idempotency.clone().sqs(move |message| {
                let (idempotency, counters) = (idempotency.clone(), counters.clone());
                async move { save(idempotency, &counters, (place, has_step), message).await }
            });
            let (service, message) = (service.key(Key::message_id()), sqs::json(&()));
            let first = sandbox.deliver(&service, [&message]).await;
            first.assert_all(Outcome::Failed);
            let retry = sandbox.deliver(&service, [&message]).await;
            let files = sandbox.items::<Value>("files").await?;
            let is_right = retry.coming_back().is_empty() && files.len() == 1;
            assert_eq!(is_right, has_step || !needs_step, "{place:?}");
        }
    }
    Ok(())
}
