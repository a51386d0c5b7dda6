//! What happens if the release of a key is denied. `docs/outcomes.md#store` has the remedy.

use lambda_idempotency::{Message, Reason, Transaction, Update};
use lambda_idempotency_testing::{Fault, Sandbox, TestError, sqs};

#[tokio::test]
async fn a_denied_release_hides_a_failed_condition_and_stops_a_rerun() -> Result<(), TestError> {
    let sandbox = Sandbox::builder().table("teams", ["id"]).start().await?;
    sandbox
        .wire()
        .always("DeleteItem", Fault::code("AccessDeniedException"));
    let service = sandbox
        .idempotency()
        .build()?
        .sqs(async |is_lock: Message<bool>| {
            let visit = Update::of("teams").key("id", "t-1").increment("visits", 1);
            let visit = visit.when("attribute_exists(id)");
            Ok(match is_lock.body {
                true => Transaction::new().write(visit.rerun_if_condition_fails()),
                false => Transaction::new().write(visit),
            })
        });
    for is_lock in [false, true] {
        let delivered = sandbox.deliver(&service, [&sqs::json(&is_lock)]).await;
        let report = &delivered.reports()[0];
        assert_eq!((report.reason, report.reruns), (Some(Reason::Store), 0));
        let unknown = "it is not known whether the commit was applied";
        assert!(
            report.error.as_ref().unwrap().contains(unknown),
            "{report:?}"
        );
    }
    Ok(())
}
