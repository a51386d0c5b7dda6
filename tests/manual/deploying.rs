//! The advice of `docs/deploying.md` for a client with interceptors, and for a move to a new idempotency table.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::interceptors::BeforeSerializationInterceptorContextMut;
use aws_sdk_dynamodb::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_dynamodb::error::BoxError;
use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsInput;
use lambda_idempotency::{
    DynamoDbStore, HandlerError, Idempotency, Key, Message, Transaction, Update,
};
use lambda_idempotency_testing::{Queue, Request, Sandbox, TestError, sqs};
use serde_json::{Value, json};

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

async fn count(_: Message<Value>) -> Result<Transaction, HandlerError> {
    let update = Update::of("totals").key("id", "all").add("payments :one");
    Ok(Transaction::new().write(update.value(":one", 1)))
}

/// The fixes of LI014, LI033 and LI035 make this move, too.
#[tokio::test]
async fn a_new_idempotency_table_repeats_a_message_unless_the_old_function_drains_the_queue()
-> Result<(), TestError> {
    for (waits, counted) in [(true, 1), (false, 2)] {
        let tables = Sandbox::builder()
            .table("totals", ["id"])
            .table("new-records", ["id"]);
        let sandbox = tables.real_time().start().await?;
        let old = sandbox.idempotency().build()?;
        let old = old.sqs(count).key(Key::body("/id")?);
        let new = Idempotency::builder(DynamoDbStore::new(sandbox.client(), "new-records"));
        let new = new.consumer("sandbox").clock(sandbox.clock().clone());
        let new = new.build()?.sqs(count).key(Key::body("/id")?);

        let mut queue = Queue::new();
        queue.send([&sqs::json(&json!({ "id": "p-1" }))]);
        sandbox.crash_after(Request::Commit);
        queue.poll(&sandbox, &old).await;
        if waits {
            queue.drain(&sandbox, &old).await;
        }
        queue.drain(&sandbox, &new).await;

        assert!(queue.dead_letters().is_empty());
        let totals = sandbox.items::<Value>("totals").await?;
        assert_eq!(totals[0]["payments"], counted);
    }
    Ok(())
}
