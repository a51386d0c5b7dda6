//! The debug log, which has one line for each decision of an attempt.

use crate::support::{Fault, Lab, Logs};

#[tokio::test]
async fn the_debug_log_follows_a_message_and_its_duplicate() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.idempotency();
    let logs = Logs::listen();
    lab.wire.next("TransactWriteItems", Fault::Refused);
    lab.pay(&idempotency).await.unwrap();
    lab.pay(&lab.idempotency()).await.unwrap();
    // Whole lines are compared, so that no field with a user's data can slip in.
    assert_eq!(
        logs.debug_lines(),
        [
            "message=next action action=Claim requests=0",
            "message=next action action=Handle requests=1",
            "message=next action action=Commit(First) requests=1",
            "message=next action action=Wait failure=NotSent requests=2",
            "message=next action action=Commit(Same) requests=2",
            "message=next action action=End(Committed) requests=3",
            "message=next action action=Claim requests=0",
            "message=next action action=End(Duplicate) requests=1",
        ]
    );
}
