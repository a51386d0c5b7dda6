use lambda_idempotency::{Claim, HandlerError, Key, Message};
use lambda_idempotency_testing::{Calls, Sandbox, TestError, sqs};
use serde_json::{Value, json};

#[tokio::test]
async fn a_payment_is_charged_once() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let provider = lab.fake::<Calls>();
        let pay = move |message: Message<Value>| {
            let provider = provider.clone();
            async move {
                let charge = async |key: String| provider.record_and_time_out_once("charge", key);
                message.step("charge", charge).await?;
                Ok::<_, HandlerError>(())
            }
        };
        let idempotency = lab.idempotency().claim(Claim::First).steps().build()?;
        Ok(idempotency.sqs(pay).key(Key::body("/payment_id")?))
    };
    let lab = Sandbox::builder().start().await?;
    let payment = sqs::json(&json!({ "payment_id": "p-1" }));

    let once = async |lab: Sandbox| {
        assert_eq!(lab.fake::<Calls>().keys("charge"), 1, "charges");
        Ok(())
    };
    let cases = lab.under_every_fault(wire, [&payment], once).await?;
    assert!(cases.gaps().is_empty(), "{cases}");
    Ok(())
}
