//! Values that the errors of serde and DynamoDB quote stay out of the log.

use lambda_idempotency::{Delivery, HandlerError, Message, Transaction, Update};
use serde::de::Error as _;
use serde_json::json;

use crate::support::{COMMIT, Fault, Lab, Logs, Record, Wrapped, batch};

#[tokio::test]
async fn an_error_of_serde_shows_no_value_however_it_is_wrapped() {
    let lab = Lab::new().await;
    let wrong = || serde_json::from_str::<u8>(r#""secret, expected secret""#).unwrap_err();
    let decode = move |delivery: &Delivery| match delivery.body() {
        "source" => Err(Wrapped(wrong()).into()),
        "custom" => Err(Wrapped(serde_json::Error::custom("secret is no card")).into()),
        "text" => Err(format!("bad payment: {}", wrong()).into()),
        "debug" => Err(format!("bad payment: {:?}", wrong()).into()),
        _ => Ok(()),
    };
    let handler =
        move |_: Message<()>| async move { Err::<(), HandlerError>(Wrapped(wrong()).into()) };
    let service = lab.idempotency().sqs_with(decode, handler);
    for way in ["source", "custom", "text", "debug", "handler"] {
        let logs = Logs::listen();
        lab.failures(&service, batch([Record::new("m", way)])).await;
        let log = logs.text();
        assert!(
            log.contains("bad payment") && !log.contains("secret"),
            "{log}"
        );
        assert_eq!(log.contains("expected u8"), way != "custom", "{log}");
    }
}

#[tokio::test]
async fn a_name_behind_a_placeholder_stays_out_of_errors() {
    let lab = Lab::new().await;
    let refusal = json!({ "__type": "ValidationException", "message": "Two document paths overlap; path one: [shares], path two: [alice]" });
    lab.wire.always(COMMIT, Fault::Answer(400, refusal));
    let update = Update::of(&lab.tables.accounts)
        .key("id", "a")
        .remove("shares.#who")
        .name("#who", "alice");
    let work = async || Ok(Transaction::new().write(update).returning(String::new()));
    let error = lab.run(&lab.idempotency(), &(), work).await.unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("paths overlap") && !error.contains("alice"),
        "{error}"
    );
}
