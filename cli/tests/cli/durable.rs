//! A handler that starts a durable function, as the rustdoc of `Attempt::downstream_key` describes
//! it. It is tested here, where Lambda's SDK is built.

use aws_sdk_lambda::config::{BehaviorVersion, Config, Credentials, Region};
use lambda_idempotency::{Delivery, HandlerError, Message, Transaction};
use serde_json::{Value, json};

use crate::support::{Endpoint, LOST, error};

#[rustfmt::skip]
async fn start(lambda: aws_sdk_lambda::Client, message: Message<Value>) -> Result<Transaction, HandlerError> {
    let delivery = message.delivery();
    lambda.invoke().function_name("fulfill:live").invocation_type("Event".into())
        .durable_execution_name(message.downstream_key("fulfill"))
        .payload(delivery.body().as_bytes().into()).send().await?;
    Ok(Transaction::new())
}

#[tokio::test]
async fn all_copies_of_a_message_ask_for_one_durable_execution() {
    let endpoint = Endpoint::new(|_, number| match number {
        0 => LOST,
        1 | 2 => (202, String::new()),
        _ => (
            409,
            error("DurableExecutionAlreadyStartedException", "another payload").1,
        ),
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
        ("o-1", false),
        ("o-1", true),
        ("o-2", true),
        ("taken", false),
    ];
    for (number, (id, is_done)) in copies.into_iter().enumerate() {
        // Each copy has a new message id, as after a redrive by SQS.
        let order = json!({"id": id});
        let record = json!({"messageId": format!("copy-{number}"), "body": order.to_string()});
        let delivery = Delivery::from_json(&record.to_string()).unwrap();
        let message = Message::from_source(order.clone(), delivery).with_key(id);
        assert_eq!(start(lambda.clone(), message).await.is_ok(), is_done);
        assert_eq!(endpoint.request(&endpoint.operations()[number]), order);
    }
    let requests = endpoint.operations();
    let name = |number: usize| requests[number].split_once(" as ").unwrap().1;
    assert_eq!(name(0), name(1));
    assert_ne!(name(0), name(2));
    assert!(name(0).len() <= 64, "Lambda refuses a longer name");
}
