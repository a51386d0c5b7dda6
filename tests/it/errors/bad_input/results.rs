//! Results that a duplicate would read as another value.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Done};
use serde::{Deserialize, Serialize};

use crate::support::{CALL, KEY, Lab, pay};

/// The JSON of a declined charge also fits the first variant.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(untagged)]
enum Charge {
    Paid { id: u8 },
    Declined { id: u8, reason: String },
}

#[tokio::test]
async fn an_optional_result_that_reads_back_as_another_variant_leaves_the_work_undone() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let call = |charge: Option<Charge>| {
        let writes = pay(&lab.tables, &lab.payment()).returning(charge);
        idempotency.run(KEY, &(), deadline, async |_| Ok(writes))
    };

    let reason = "no funds".to_owned();
    let declined = call(Some(Charge::Declined { id: 1, reason })).await;
    let error = declined.unwrap_err();
    assert!(error.to_string().contains("`untagged`"), "{error}");
    assert_eq!(error.kind().to_string(), "handler");
    // Each of these would tell the caller that some work is done, or may be done.
    assert!(!error.is_unreadable_result());
    assert!(!error.is_unknown());
    assert!(!error.is_payload_mismatch());
    assert_eq!(lab.record(CALL).await, None);
    assert_eq!(lab.balance("a").await, 0);

    let paid = Some(Charge::Paid { id: 1 });
    let done = call(paid.clone()).await.unwrap();
    assert_eq!(done, Done::Completed(paid.clone()));
    assert_eq!(call(None).await.unwrap(), Done::Duplicate(Some(paid)));
    assert_eq!(lab.balance("a").await, 10);
}
