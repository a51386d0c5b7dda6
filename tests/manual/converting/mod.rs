//! The function of `docs/converting.md`, before and after. The end-to-end case `starter` deploys it.

mod calls;
mod comparison;
mod conditions;
mod forgotten_write;
mod forwarding;
mod habits;
mod harness;
mod history;
mod races;
mod reads;
mod status;
mod writes;

mod before {
    use aws_config::BehaviorVersion;
    use aws_lambda_events::sqs::SqsEvent;
    use aws_sdk_dynamodb::{Client, types::AttributeValue};
    use lambda_runtime::{Error, LambdaEvent, service_fn};

    #[derive(serde::Deserialize)]
    struct Payment {
        payment_id: String,
        account_id: String,
        amount: u64,
    }

    async fn handle(client: &Client, event: LambdaEvent<SqsEvent>) -> Result<(), Error> {
        for record in event.payload.records {
            let payment: Payment = serde_json::from_str(&record.body.unwrap_or_default())?;
            let amount = AttributeValue::N(payment.amount.to_string());
            client
                .put_item()
                .table_name("payments")
                .item("payment_id", AttributeValue::S(payment.payment_id))
                .item("amount", amount.clone())
                .send()
                .await?;
            client
                .update_item()
                .table_name("accounts")
                .key("id", AttributeValue::S(payment.account_id))
                .update_expression("ADD paid :amount")
                .expression_attribute_values(":amount", amount)
                .send()
                .await?;
        }
        Ok(())
    }

    #[tokio::main(flavor = "current_thread")]
    async fn main() -> Result<(), Error> {
        lambda_runtime::tracing::init_default_subscriber();
        let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
        lambda_runtime::run(service_fn(|event| handle(&client, event))).await
    }

    /// The page's diff shows `handle` as a private function.
    pub async fn old_handle(client: &Client, event: LambdaEvent<SqsEvent>) -> Result<(), Error> {
        handle(client, event).await
    }

    use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    use serde_json::{Value, json};

    async fn each_payment_counts_once() -> Result<(), TestError> {
        let sandbox = Sandbox::builder()
            .table("payments", ["payment_id"])
            .table("accounts", ["id"])
            .start()
            .await?;
        let payment = |id| sqs::json(&json!({ "payment_id": id, "account_id": "a", "amount": 40 }));
        let payments = [payment("p-1"), payment("p-2")];
        let paid_once = async |sandbox: Sandbox| {
            let accounts = sandbox.items::<Value>("accounts").await?;
            assert_eq!(accounts, [json!({ "id": "a", "paid": 80 })]);
            Ok(())
        };
        let function = |sandbox: Sandbox| {
            Ok(service_fn(move |event| {
                let client = sandbox.client();
                async move { handle(&client, event).await }
            }))
        };
        let events = [sqs::event(&payments)];
        sandbox
            .events_under_every_fault(function, events, paid_once)
            .await?;
        Ok(())
    }

    #[tokio::test]
    async fn the_kit_finds_the_double_count() {
        let report = each_payment_counts_once().await.unwrap_err().to_string();
        assert!(report.contains("Number(160)"), "{report}");
    }
}

// The page turns this lint on only outside tests, and this program is built only as a test.
#[deny(unused_results)]
mod after {
    #![cfg_attr(not(test), warn(unused_results))]

    use aws_config::BehaviorVersion;
    use aws_sdk_dynamodb::{Client, types::AttributeValue};
    use lambda_idempotency::{DynamoDbStore, HandlerError, Idempotency, IdempotencyBuilder};
    use lambda_idempotency::{Key, Message, SqsService, Transaction};
    use lambda_runtime::Error;

    #[derive(serde::Deserialize)]
    struct Payment {
        payment_id: String,
        account_id: String,
        amount: u64,
    }

    async fn handle(
        client: Client,
        message: Message<Payment>,
    ) -> Result<Transaction, HandlerError> {
        let payment = message.body;
        let amount = AttributeValue::N(payment.amount.to_string());
        let save = client
            .put_item()
            .table_name("payments")
            .item("payment_id", AttributeValue::S(payment.payment_id))
            .item("amount", amount.clone());
        let add = client
            .update_item()
            .table_name("accounts")
            .key("id", AttributeValue::S(payment.account_id))
            .update_expression("ADD paid :amount")
            .expression_attribute_values(":amount", amount);
        Ok(Transaction::new().write(save).write(add))
    }

    fn service(client: Client, builder: IdempotencyBuilder) -> Result<SqsService<Payment>, Error> {
        let idempotency = builder.consumer("payments").build()?;
        let service = idempotency.sqs(move |message| handle(client.clone(), message));
        Ok(service.key(Key::body("/payment_id")?).concurrency(1))
    }

    #[tokio::main(flavor = "current_thread")]
    async fn main() -> Result<(), Error> {
        lambda_runtime::tracing::init_default_subscriber();
        let client = Client::new(&aws_config::load_defaults(BehaviorVersion::latest()).await);
        let builder = Idempotency::builder(DynamoDbStore::new(client.clone(), "idempotency"));
        lambda_runtime::run(service(client, builder)?).await
    }

    use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    use serde_json::{Value, json};

    #[tokio::test]
    #[allow(unused_results, reason = "the page exempts tests")]
    async fn each_payment_counts_once() -> Result<(), TestError> {
        let sandbox = Sandbox::builder()
            .table("payments", ["payment_id"])
            .table("accounts", ["id"])
            .start()
            .await?;
        let payment = |id| sqs::json(&json!({ "payment_id": id, "account_id": "a", "amount": 40 }));
        let payments = [payment("p-1"), payment("p-2")];
        let paid_once = async |sandbox: Sandbox| {
            let accounts = sandbox.items::<Value>("accounts").await?;
            assert_eq!(accounts, [json!({ "id": "a", "paid": 80 })]);
            Ok(())
        };
        let function = |sandbox: Sandbox| service(sandbox.client(), sandbox.idempotency());
        sandbox
            .under_every_fault(function, &payments, paid_once)
            .await?;
        Ok(())
    }

    #[tokio::test]
    #[allow(unused_results, reason = "the page exempts tests")]
    async fn it_has_the_effects_of_the_old_function() -> Result<(), TestError> {
        use super::before::old_handle;
        use super::comparison::{compare, items};

        let payments = [("p-1", "a"), ("p-2", "a"), ("p-3", "b")].map(|(id, account)| {
            sqs::json(&json!({ "payment_id": id, "account_id": account, "amount": 40 }))
        });
        let start = async || {
            let tables = Sandbox::builder().table("payments", ["payment_id"]);
            tables.table("accounts", ["id"]).start().await
        };
        let old = async |sandbox: &Sandbox, event| old_handle(&sandbox.client(), event).await;
        let new = |sandbox: Sandbox| service(sandbox.client(), sandbox.idempotency());
        let queue_url = "https://sqs.eu-west-1.amazonaws.com/123456789012/receipts";
        let effects = async |sandbox: &Sandbox| {
            Ok(json!({
                "payments": items(sandbox, "payments", &[]).await?,
                "accounts": items(sandbox, "accounts", &[]).await?,
                "calls": sandbox.provider().answers::<String>("api"),
                "sent": sandbox.sent::<Value>(queue_url)?,
            }))
        };
        compare(start, old, new, effects, &payments).await?;
        Ok(())
    }
}
