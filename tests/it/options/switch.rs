//! Protection that is turned off for local work.

use lambda_idempotency::{Done, Outcome, Reason};
use tracing::Level;

use crate::support::{Bank, Lab, Logs, Record, batch, is_child_with};

const SWITCH: &str = "IDEMPOTENCY_DISABLED";

#[tokio::test]
async fn without_protection_every_delivery_and_every_call_takes_effect() {
    if !is_child_with(&[(SWITCH, "true")]) {
        return;
    }
    let lab = Lab::new().await;
    let logs = Logs::listen();
    let idempotency = lab.idempotency();
    assert_eq!(logs.levels(), [Level::WARN]);
    assert!(logs.text().contains("PROTECTION IS OFF"), "{}", logs.text());

    // No table of records is needed.
    idempotency.warm_up().await.unwrap();
    assert!(lab.wire.take_operations().is_empty());

    let service = idempotency.sqs(Bank(lab.tables.clone()));
    for _ in 0..2 {
        let message = batch([Record::payment("m-1", "p-1")]);
        assert!(lab.failures(&service, message).await.is_empty());
        let report = lab.take_report();
        assert_eq!(report.outcome, Outcome::Unprotected);
        assert_eq!(report.reason, Some(Reason::Disabled));
        assert_eq!(report.record_id, None);
    }
    assert_eq!(lab.balance("a").await, 20);

    for _ in 0..2 {
        let done = lab.pay(&idempotency).await.unwrap();
        assert_eq!(done, Done::Completed("paid".to_owned()));
        assert_eq!(lab.take_report().reason, Some(Reason::Disabled));
    }
    let nothing = lab.run_under(&idempotency, "other", async || Err("no".into()));
    assert!(nothing.await.is_err());
    assert_eq!(lab.take_report().outcome, Outcome::Failed);
    assert_eq!(lab.balance("a").await, 40);

    #[cfg(feature = "http")]
    {
        use lambda_idempotency::http::{HttpRequest, Scope};
        let failing = idempotency.http(async |_: HttpRequest<u32>| Err::<(), _>("no".into()));
        let request = http::Request::post("/").header("idempotency-key", "k");
        let failing = failing.scope(Scope::anonymous());
        let response = failing.process(request.body("1").unwrap()).await;
        assert!(String::from_utf8_lossy(response.body()).contains("No key protects it"));
    }
    assert_eq!(lab.count(&lab.tables.records).await, 0);
}
