//! Whether the permanent error of a `run` stays permanent on its way through the handler.

use std::time::Duration;

use anyhow::Context as _;
use lambda_idempotency::{Attempt, Clock as _, Error, ErrorKind, HandlerError};

use crate::support::Lab;

#[derive(Debug, thiserror::Error)]
enum ShopError {
    #[error("reserving failed")]
    WithText(#[source] Error),
    #[error(transparent)]
    Transparent(Error),
}

type Wrap = fn(Error) -> HandlerError;

/// Returns how an outer `run` ends that passes the error of an inner one through `wrap`.
async fn kind_after(wrap: Wrap, of_closure: HandlerError) -> ErrorKind {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let outer = idempotency.run("outer", &(), deadline, async |_| {
        let inner = idempotency.run("inner", &(), deadline, async |_| Err::<(), _>(of_closure));
        inner.await.map(drop).map_err(wrap)
    });
    outer.await.unwrap_err().kind()
}

fn permanent() -> HandlerError {
    HandlerError::permanent("no such article")
}

#[tokio::test]
async fn it_stays_permanent_wherever_it_is_a_cause() {
    let wraps: [Wrap; 5] = [
        |error| error.into(),
        |error| lambda_runtime::Error::from(error).into(),
        |error| ShopError::WithText(error).into(),
        |error| anyhow::Error::from(error).context("reserving").into(),
        |error| Err::<(), _>(error).context("reserving").unwrap_err().into(),
    ];
    for (at, wrap) in wraps.into_iter().enumerate() {
        let kind = kind_after(wrap, permanent()).await;
        assert_eq!(kind, ErrorKind::PermanentHandler, "{at}");
        let kind = kind_after(wrap, "timed out".into()).await;
        assert_eq!(kind, ErrorKind::Handler, "{at}");
    }
}

#[tokio::test]
async fn the_wrappers_that_the_rustdoc_names_hide_it() {
    let wraps: [Wrap; 3] = [
        |error| anyhow::Error::from(error).into(),
        |error| ShopError::Transparent(error).into(),
        |error| error.to_string().into(),
    ];
    for (at, wrap) in wraps.into_iter().enumerate() {
        let kind = kind_after(wrap, permanent()).await;
        assert_eq!(kind, ErrorKind::Handler, "{at}");
    }
}

#[tokio::test]
async fn retry_after_makes_it_temporary() {
    let later: Wrap = |error| HandlerError::retry_after(Duration::from_mins(1), error);
    assert_eq!(kind_after(later, permanent()).await, ErrorKind::Handler);
}

#[tokio::test]
async fn it_is_retried_while_another_call_is_in_doubt() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let outer = idempotency.run("outer", &(), deadline, async |attempt: Attempt| {
        let inner = idempotency.run("inner", &(), deadline, async |_| Err::<(), _>(permanent()));
        let inner = inner.await;
        let charge = attempt.step("charge", async |_| Err::<(), _>("timed out"));
        charge.await.unwrap_err();
        inner?;
        Ok(())
    });
    assert_eq!(outer.await.unwrap_err().kind(), ErrorKind::Step);
}
