//! The limit on `run`s inside each other.

use std::time::{Duration, SystemTime};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lambda_idempotency::{Clock as _, HandlerError, Idempotency, Key, Message};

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
