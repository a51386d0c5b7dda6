//! Outgoing messages with `Claim::ByVersion`, which keeps no record (V1).

use lambda_idempotency::{Claim, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::Sandbox;
use serde_json::json;

use crate::support::*;

fn by_version(lab: &Sandbox, handle: Handle) -> SqsService<u32> {
    service(builder(lab).claim(Claim::ByVersion), handle)
}

fn copy(version: u32) -> Transaction {
    Transaction::new().put_if_newer(
        "items",
        json!({ "id": "copy", "version": version }),
        "version",
    )
}

#[tokio::test]
async fn a_message_that_every_duplicate_would_send_is_refused() {
    let refused: [(Handle, &str); 2] = [
        (
            |version| Transaction::new().send("mail", version),
            "no version guard",
        ),
        (
            |version| copy(version).if_stale(Transaction::new().send("mail", version)),
            "Remove `if_stale`",
        ),
    ];
    let lab = start().await;
    for (handle, advice) in refused {
        let delivered = lab.deliver(&by_version(&lab, handle), &orders(1)).await;
        delivered.assert_all(Outcome::Failed);
        assert_says(delivered.reports()[0].error.as_ref().unwrap(), &[advice]);
        assert_eq!(delivered.requests(), []);
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_guarded_write_sends_its_message_once_under_every_fault() -> Tested {
    let function = |lab: Sandbox| {
        Ok(by_version(&lab, |version| {
            copy(version).send("mail", version)
        }))
    };
    let invariant = async |lab: Sandbox| {
        assert_eq!(lab.sent::<u32>(MAIL)?, [1]);
        Ok(())
    };
    start()
        .await
        .under_every_fault(function, &orders(1), invariant)
        .await?;
    Ok(())
}
