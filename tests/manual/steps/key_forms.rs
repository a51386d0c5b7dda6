//! The UUID of "The downstream key" in `docs/steps.md`.

use lambda_idempotency::{HandlerError, Key, Message, SqsService};
use lambda_idempotency_testing::{Request, Sandbox, TestError, sqs};
use serde_json::{Value, json};

use crate::support::MINUTE;

fn as_uuid(key: &str) -> Result<String, HandlerError> {
    let digits = uuid::Uuid::parse_str(&key[..32])?;
    let uuid = uuid::Builder::from_random_bytes(digits.into_bytes()).into_uuid();
    Ok(uuid.to_string())
}

/// The provider's answer is the key that it has got.
fn charging(sandbox: &Sandbox, sends_uuid: bool) -> Result<SqsService<Value>, TestError> {
    let provider = sandbox.provider();
    let handler = move |message: Message<Value>| {
        let provider = provider.clone();
        async move {
            let charge = async |key: String| {
                let key = if sends_uuid { as_uuid(&key)? } else { key };
                Ok::<_, HandlerError>(provider.call("charge", key.clone(), key).await?)
            };
            message.step("charge", charge).await.map(drop)
        }
    };
    let service = sandbox.idempotency().strict_steps().build()?.sqs(handler);
    Ok(service.key(Key::body("/id")?))
}

#[tokio::test]
async fn a_uuid_protects_a_retry_unless_the_first_call_had_the_plain_key() -> Result<(), TestError>
{
    for (first_sends_uuid, charges) in [(true, 2), (false, 3)] {
        let sandbox = Sandbox::builder().start().await?;
        let orders = ["o-1", "o-2"].map(|id| sqs::json(&json!({ "id": id })));
        sandbox.crash_before(Request::Step);
        let first = charging(&sandbox, first_sends_uuid)?;
        assert!(sandbox.deliver(&first, &orders[..1]).await.has_crashed());
        sandbox.advance(20 * MINUTE);
        let delivered = sandbox.deliver(&charging(&sandbox, true)?, &orders).await;
        assert!(delivered.coming_back().is_empty());

        let keys = sandbox.provider().answers::<String>("charge");
        assert_eq!(keys.len(), charges);
        assert_eq!(uuid::Uuid::parse_str(&keys[1])?.get_version_num(), 4);
    }
    Ok(())
}
