//! The advice of `docs/deploying.md` for a client with interceptors.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::interceptors::BeforeSerializationInterceptorContextMut;
use aws_sdk_dynamodb::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_dynamodb::error::BoxError;
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsInput;
use lambda_idempotency::{DynamoDbStore, Idempotency, Transaction};
use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::Value;

use crate::support::{MINUTE, text};

/// Stands for an encryption client, which replaces attributes before the SDK serializes a request.
#[derive(Debug)]
struct Encrypt;

impl Intercept for Encrypt {
    fn name(&self) -> &'static str {
        "Encrypt"
    }

    fn modify_before_serialization(
        &self,
        context: &mut BeforeSerializationInterceptorContextMut<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        if let Some(input) = context
            .input_mut()
            .downcast_mut::<TransactWriteItemsInput>()
        {
            let writes = input.transact_items.iter_mut().flatten();
            for secret in writes.filter_map(|write| write.put.as_mut()?.item.get_mut("secret")) {
                *secret = text("encrypted");
            }
        }
        Ok(())
    }
}

#[tokio::test]
async fn only_the_interceptors_of_the_stores_client_see_a_returned_write() -> Result<(), TestError>
{
    let tables = Sandbox::builder()
        .records_table("records")
        .table("users", ["id"]);
    let sandbox = tables.real_time().start().await?;
    let config = sandbox.client().config().to_builder();
    let own = Client::from_conf(config.interceptor(Encrypt).build());
    for (client, stored) in [(sandbox.client(), "plain"), (own.clone(), "encrypted")] {
        let builder = Idempotency::builder(DynamoDbStore::new(client, "records"));
        let idempotency = builder.consumer("users").build()?;
        let put = own.put_item().table_name("users").item("id", text("u-1"));
        let work = async |_| Ok(Transaction::new().write(put.item("secret", text("plain"))));
        idempotency
            .run(stored, &(), sandbox.now() + MINUTE, work)
            .await?;
        assert_eq!(sandbox.items::<Value>("users").await?[0]["secret"], stored);
    }
    Ok(())
}
