//! The record of a Powertools key belongs to the consumer that has written it (I10).

use lambda_idempotency::{HandlerError, IdempotencyBuilder, Key, Message, SqsService};

use crate::steps::faults::Calls;
use crate::support::{Bank, Lab, Payment, Record, batch, one_payment, pay, text};

fn key() -> Key {
    Key::powertools_python("f", Key::body("/id").unwrap()).unwrap()
}

fn consumer(lab: &Lab, name: &str) -> IdempotencyBuilder {
    lab.builder_for_powertools().consumer(name)
}

fn bank(lab: &Lab, name: &str) -> SqsService<Payment> {
    let idempotency = consumer(lab, name).cache_completed(10).build().unwrap();
    idempotency.sqs(Bank(lab.tables.clone())).key(key())
}

#[tokio::test]
async fn a_second_function_with_the_same_prefix_fails_and_does_not_lose_its_work() {
    let lab = Lab::new().await;
    let payments = || batch([1, 2].map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}"))));
    let mail = bank(&lab, "mail");
    lab.failures(&bank(&lab, "orders"), payments()).await;
    assert_eq!(lab.take_outcomes(), ["m-1 completed", "m-2 completed"]);
    for _ in 0..2 {
        lab.failures(&mail, payments()).await;
        assert_eq!(lab.take_outcomes(), ["m-1 failed key", "m-2 failed key"]);
    }
    lab.failures(&bank(&lab, "orders"), payments()).await;
    assert_eq!(lab.take_outcomes(), ["m-1 duplicate", "m-2 duplicate"]);
    assert_eq!(lab.balance("a").await, 20);

    assert_eq!(lab.failures(&mail, one_payment()).await, ["m-1"]);
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("give each its own prefix"), "{error}");
    let preview = mail.preview(one_payment()).await.unwrap().remove(0);
    let forecast = format!("{:?}", preview.forecast);
    assert!(forecast.contains("another consumer"), "{forecast}");
    assert!(!preview.is_done);
}

#[tokio::test]
async fn a_second_function_does_not_continue_the_steps_of_the_first() {
    let (lab, calls) = (Lab::claiming_first().await, Calls::default());
    for (name, fails, outcome) in [
        ("orders", true, "m-1 failed handler"),
        ("mail", false, "m-1 failed key"),
        ("orders", false, "m-1 completed"),
        ("mail", false, "m-1 failed key"),
        ("orders", false, "m-1 duplicate"),
    ] {
        let (calls, tables) = (calls.clone(), lab.tables.clone());
        let idempotency = consumer(&lab, name).strict_steps().build().unwrap();
        let service = idempotency.sqs(move |message: Message<Payment>| {
            let (call, paid) = (calls.returning(()), pay(&tables, &message.body));
            async move {
                message.step("call", call).await?;
                (!fails).then_some(paid).ok_or(HandlerError::from("later"))
            }
        });
        lab.failures(&service.key(key()), one_payment()).await;
        assert_eq!(lab.take_outcomes(), [outcome]);
    }
    assert_eq!((calls.made(), lab.balance("a").await), (1, 10));
}

#[tokio::test]
async fn a_stored_record_without_an_owner_stays_a_duplicate_for_each_consumer() {
    let lab = Lab::new().await;
    lab.failures(&bank(&lab, "orders"), one_payment()).await;
    let mut record = lab.items(&lab.tables.records).await.remove(0);
    let token = record["claim_token"].as_s().unwrap()[..32].to_owned();
    record.insert("claim_token".to_owned(), text(&token));
    let put = lab.direct.put_item().table_name(&lab.tables.records);
    put.set_item(Some(record)).send().await.unwrap();
    lab.take_reports();
    for name in ["orders", "mail"] {
        lab.failures(&bank(&lab, name), one_payment()).await;
        assert_eq!(lab.take_outcomes(), ["m-1 duplicate"]);
    }
}
