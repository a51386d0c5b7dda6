//! A handler that starts a durable function, as the rustdoc of `Delivery::identity` describes it.
//! It is tested here, where Lambda's SDK is built.

use aws_sdk_lambda::config::{BehaviorVersion, Config, Credentials, Region};
use lambda_idempotency::{Delivery, HandlerError, Message, Transaction};
use serde_json::{Value, json};

use crate::support::{Endpoint, LOST, error};

#[rustfmt::skip]
async fn start(lambda: aws_sdk_lambda::Client, message: Message<Value>) -> Result<Transaction, HandlerError> {
    let delivery = message.delivery();
    lambda.invoke().function_name("fulfill:live").invocation_type("Event".into())
        .durable_execution_name(delivery.identity().ok_or("no id")?)
        .payload(delivery.body().as_bytes().into()).send().await?;
    Ok(Transaction::new())
}

#[tokio::test]
async fn all_copies_of_a_message_ask_for_one_durable_execution() {
    let order = json!({"id": "o-1"});
    let endpoint = Endpoint::new(|_, number| match number {
        0 => LOST,
        1 | 2 => (202, String::new()),
        _ => error("DurableExecutionAlreadyStartedException", "another payload"),
    });
    // Later versions would follow the proxy variables of whoever runs the test.
    #[allow(deprecated)]
    let config = Config::builder()
        .behavior_version(BehaviorVersion::v2025_01_17())
        .endpoint_url(&endpoint.address)
        .region(Region::new("us-east-1"))
        .credentials_provider(Credentials::new("test", "test", None, None, "test"));
    let lambda = aws_sdk_lambda::Client::from_conf(config.build());
    let copies = [
        ("t-0-00", false),
        ("t-0-00", true),
        ("t-0-01", true),
        ("taken", false),
    ];
    for (number, (identity, is_done)) in copies.into_iter().enumerate() {
        let body = order.to_string();
        let attribute =
            json!({"dataType": "String", "stringValue": Delivery::identity_value(identity, &body)});
        let record = json!({
            "messageId": format!("copy-{number}"), "body": body,
            "messageAttributes": {Delivery::IDENTITY_ATTRIBUTE: attribute},
        });
        let message = Message::from_source(
            order.clone(),
            Delivery::from_json(&record.to_string()).unwrap(),
        );
        assert_eq!(start(lambda.clone(), message).await.is_ok(), is_done);
        let request = &endpoint.operations()[number];
        assert!(request.ends_with(&format!(" as {identity}")), "{request}");
        assert_eq!(endpoint.request(request), order);
    }
}
