//! Each stored default fingerprint is still compared, and each of its two hashes still matches.

use lambda_idempotency::{Outcome, Reason};
use lambda_idempotency_testing::TestError;
use serde_json::Value;

use super::stories::HOUR;
use super::stories::fingerprints::{PIPES, Payment, Route, STREAMS, pay, routes};
use super::{balance, restored_after};

/// Delivers this copy of the payment on each route, and asserts how it ends and that it has no effect.
async fn assert_ends<T: serde::de::DeserializeOwned + Send + Sync + 'static>(
    routes: impl IntoIterator<Item = Route>,
    (copy, amount): (u32, usize),
    expected: (Outcome, Option<Reason>),
) -> Result<(), TestError> {
    let lab = restored_after(HOUR).await?;
    for route in routes {
        let end = pay::<T>(&lab, route, copy, amount).await?;
        let paid = balance(&lab, &format!("{route:?}")).await?;
        assert_eq!((end, paid), (expected, 40), "{route:?}");
    }
    Ok(())
}

#[tokio::test]
async fn a_copy_with_other_ids_and_times_is_a_duplicate() -> Result<(), TestError> {
    assert_ends::<Payment>(routes(), (2, 40), (Outcome::Duplicate, None)).await
}

#[tokio::test]
async fn a_redelivery_is_a_duplicate_although_the_type_reads_more() -> Result<(), TestError> {
    assert_ends::<Value>(routes(), (1, 40), (Outcome::Duplicate, None)).await
}

#[tokio::test]
async fn a_redelivery_by_a_pipe_is_a_duplicate_whatever_its_enrichment_writes()
-> Result<(), TestError> {
    assert_ends::<Payment>(PIPES, (1, 90), (Outcome::Duplicate, None)).await
}

#[tokio::test]
async fn a_correction_is_reported() -> Result<(), TestError> {
    let mismatch = Some(Reason::PayloadMismatch);
    let retried = routes().filter(|route| !STREAMS.contains(route));
    assert_ends::<Payment>(retried, (2, 90), (Outcome::Failed, mismatch)).await?;
    assert_ends::<Payment>(STREAMS, (2, 90), (Outcome::Completed, Some(Reason::Parked))).await
}
