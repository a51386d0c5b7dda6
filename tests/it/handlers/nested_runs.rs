//! The limits on `run`s inside each other: their depth, and their keys.

use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lambda_idempotency::{
    Attempt, CallKey, Claim, Clock as _, Done, HandlerError, Idempotency, IdempotencyBuilder, Key,
    Message, Transaction, Update,
};
use lambda_idempotency_testing::{Fault, Request, Sandbox};
use serde_json::{Value, json};

use crate::support::{Lab, Record, batch};

/// Makes this many `run`s, each inside the previous one.
fn nest(
    idempotency: Idempotency,
    name: u32,
    levels: u32,
    deadline: SystemTime,
) -> BoxFuture<'static, Result<(), HandlerError>> {
    async move {
        if levels > 0 {
            let work = |_| nest(idempotency.clone(), name, levels - 1, deadline);
            let key = format!("{name}-{levels}");
            idempotency.run(key, &(), deadline, work).await?;
        }
        Ok(())
    }
    .boxed()
}

/// Runs a test with the stack that a thread of Tokio has.
fn on_small_stack(test: impl AsyncFnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(2 * 1024 * 1024);
    let run = || {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_all().build().unwrap().block_on(test());
    };
    thread.spawn(run).unwrap().join().unwrap();
}

#[test]
fn eight_runs_can_be_inside_each_other_and_a_ninth_is_refused() {
    on_small_stack(async || {
        let lab = Lab::new().await;
        let deadline = lab.clock.now() + Duration::from_mins(5);
        for levels in [9, 30, 10_000] {
            let refused = nest(lab.idempotency(), levels, levels, deadline).await;
            let error = refused.unwrap_err().to_string();
            assert!(error.contains("at most 8 `run` calls"), "{error}");
        }
        assert_eq!(lab.count(&lab.tables.records).await, 0);
        nest(lab.idempotency(), 8, 8, deadline).await.unwrap();
        assert_eq!(lab.count(&lab.tables.records).await, 8);
    });
}

#[test]
fn too_many_runs_fail_only_their_own_message() {
    on_small_stack(async || {
        let lab = Lab::claiming_first().await;
        let idempotency = lab.builder().strict_steps().build().unwrap();
        let for_handler = idempotency.clone();
        let service = idempotency.sqs(move |message: Message<u32>| {
            let levels = message.body;
            nest(for_handler.clone(), levels, levels, message.deadline())
        });
        let service = service.key(Key::message_id());
        let records = batch([8, 9, 30].map(|levels| Record::new(&format!("m-{levels}"), levels)));
        assert_eq!(lab.failures(&service, records).await, ["m-9", "m-30"]);
    });
}

fn count(table: &str, name: &str) -> Update {
    Update::of(table).key("id", name).increment("balance", 1)
}

#[tokio::test]
async fn a_run_with_the_key_of_a_run_around_it_does_not_begin() {
    for has_run_between in [false, true] {
        let lab = Lab::new().await;
        let idempotency = lab.idempotency();
        let clone = idempotency.clone();
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let write = |name| count(&lab.tables.accounts, name);
        let inner = || async {
            let work = async |_| Ok(Transaction::new().write(write("inner")));
            let error = clone.run("k", &(), deadline, work).await.unwrap_err();
            assert!(error.is_in_progress(), "{error}");
            Err::<(), HandlerError>(error.into())
        };
        let outer = idempotency.run("k", &(), deadline, async |_| {
            if has_run_between {
                idempotency
                    .run("between", &(), deadline, |_| inner())
                    .await?;
            } else {
                inner().await?;
            }
            Ok(Transaction::new().write(write("outer")))
        });
        let error = outer.await.unwrap_err().to_string();
        assert!(error.contains("around it has the same key"), "{error}");
        assert_eq!(lab.count(&lab.tables.accounts).await, 0);

        // The key is still free for a program that commits both writes in the outer call.
        let both = async |_| {
            Ok(Transaction::new()
                .write(write("inner"))
                .write(write("outer")))
        };
        idempotency.run("k", &(), deadline, both).await.unwrap();
        assert_eq!(
            [lab.balance("inner").await, lab.balance("outer").await],
            [1, 1]
        );
    }
}

#[tokio::test]
async fn the_outer_run_may_go_on_after_that_refusal_also_in_a_retry() {
    let modes: [fn(IdempotencyBuilder) -> IdempotencyBuilder; 3] = [
        |builder| builder,
        |builder| builder.claim(Claim::AtCommit),
        |builder| builder.strict_steps(),
    ];
    for (at, mode) in modes.into_iter().enumerate() {
        for fault in [Fault::CrashBefore, Fault::CrashAfter, Fault::LostReply] {
            let tables = Sandbox::builder().table("accounts", ["id"]);
            let lab = tables.start_embedded().await.unwrap();
            let invoke = async || {
                let idempotency = mode(lab.idempotency()).build().unwrap();
                let work = |attempt: Attempt| {
                    let idempotency = idempotency.clone();
                    async move {
                        let work =
                            async |_| Ok(Transaction::new().write(count("accounts", "inner")));
                        match idempotency.run("k", &(), attempt.deadline(), work).await {
                            Err(error) if !error.is_in_progress() => Err(error.into()),
                            _ => Ok(Transaction::new().write(count("accounts", "outer"))),
                        }
                    }
                };
                let deadline = lab.now() + Duration::from_secs(30);
                lab.invoke(idempotency.run("k", &(), deadline, work)).await
            };
            lab.fail(Request::Commit, fault.clone());
            invoke().await;
            lab.advance(Duration::from_mins(1));
            let retry = invoke().await;
            assert!(matches!(retry, Some(Ok(_))), "{at}, {fault:?}: {retry:?}");
            let accounts: Vec<Value> = lab.items("accounts").await.unwrap();
            assert_eq!(
                accounts,
                [json!({ "id": "outer", "balance": 1 })],
                "{at}, {fault:?}"
            );
        }
    }
}

#[tokio::test]
async fn the_same_string_is_allowed_if_it_names_another_record() {
    let lab = Lab::new().await;
    let other_lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let others = [
        (idempotency.clone(), CallKey::of_message("k")),
        (lab.builder().consumer("other").build().unwrap(), "k".into()),
        // This has the same consumer, and so the same record id in another table.
        (other_lab.idempotency(), "k".into()),
    ];
    let outer = idempotency.run("k", &(), deadline, async |_| {
        for (other, key) in others {
            let done = other.run(key, &(), deadline, async |_| Ok(())).await?;
            assert_eq!(done, Done::Completed(()));
        }
        Ok(())
    });
    assert_eq!(outer.await.unwrap(), Done::Completed(()));
}
