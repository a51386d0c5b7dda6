//! Decimal types that are stored as numbers.

use bigdecimal::BigDecimal;
use lambda_idempotency::{
    HandlerError, Key, Message, Number, Outcome, Snapshot, Transaction, Update,
};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, sqs};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::text;

/// More digits than an `f64` or a `u64` holds.
const LONG: &str = "12345678901234567890.000000000000000001";

#[derive(Debug, Deserialize, PartialEq, Serialize)]
struct Account {
    id: String,
    #[serde(with = "lambda_idempotency::number")]
    balance: BigDecimal,
}

fn decimal(text: &str) -> BigDecimal {
    text.parse().unwrap()
}

fn account(balance: &str) -> SqsMessage {
    sqs::text(format!(r#"{{ "id": "a-1", "balance": {balance} }}"#))
}

async fn bank() -> Sandbox {
    let tables = Sandbox::builder().table("accounts", ["id"]);
    tables.start_embedded().await.unwrap()
}

async fn open(message: Message<Account>) -> Result<Transaction, HandlerError> {
    Ok(Transaction::new().put("accounts", &message.body))
}

async fn stored_balance(lab: &Sandbox) -> BigDecimal {
    let scan = lab.client().scan().table_name("accounts").send().await;
    decimal(scan.unwrap().items()[0]["balance"].as_n().unwrap())
}

#[tokio::test]
async fn nine_dollars_do_not_cover_ten() {
    let lab = bank().await;
    let idempotency = lab.idempotency().build().unwrap();
    let opened = lab
        .deliver(&idempotency.sqs(open), [&account("9.00")])
        .await;
    opened.assert_all(Outcome::Completed);

    let withdraw = async |message: Message<Number<BigDecimal>>| {
        let take = Update::of("accounts")
            .key("id", "a-1")
            .set("balance = balance - :amount")
            .when("balance >= :amount")
            .value(":amount", &message.body);
        Ok::<_, HandlerError>(Transaction::new().write(take))
    };
    let amounts = [sqs::text("10.00"), sqs::text("8.95")];
    let withdrawn = lab.deliver(&idempotency.sqs(withdraw), &amounts).await;
    withdrawn.assert(&[Outcome::Failed, Outcome::Completed]);
    assert_eq!(
        lab.items::<Account>("accounts").await.unwrap()[0].balance,
        decimal("0.05")
    );
}

#[tokio::test]
async fn every_digit_gets_from_a_number_or_a_string_into_the_table() {
    for json in [LONG.to_owned(), format!("{LONG:?}")] {
        let lab = bank().await;
        let service = lab.idempotency().build().unwrap().sqs(open);
        let opened = lab.deliver(&service, [&account(&json)]).await;
        opened.assert_all(Outcome::Completed);
        assert_eq!(stored_balance(&lab).await, decimal(LONG));
    }
}

#[tokio::test]
async fn every_digit_survives_as_the_saved_result_of_a_step() {
    let lab = bank().await;
    let quote = async |message: Message<Account>| {
        // Only the first attempt knows the long number.
        let is_first = message.delivery().receive_count() == Some(1);
        let balance = Number(decimal(if is_first { LONG } else { "0" }));
        let ask = async |_| Ok::<_, HandlerError>(balance);
        let Number(balance) = message.step("quote", ask).await?;
        let id = message.body.id.clone();
        Ok::<_, HandlerError>(Transaction::new().put("accounts", Account { id, balance }))
    };
    let service = lab
        .idempotency()
        .strict_steps()
        .build()
        .unwrap()
        .sqs(quote)
        .key(Key::message_id());
    let message = account("0");
    lab.crash_before(Request::Commit);
    assert!(lab.deliver(&service, [&message]).await.has_crashed());
    lab.advance(std::time::Duration::from_secs(31));
    let retried = lab.deliver(&service, [&message]).await;
    retried.assert_all(Outcome::Completed);
    assert_eq!(stored_balance(&lab).await, decimal(LONG));
}

/// Serde buffers the fields of this enum.
#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "type")]
enum Event {
    Opened(Account),
}

#[test]
fn a_number_that_serde_has_buffered_is_exact_or_refused() {
    let read = |balance: &str| {
        let json = format!(r#"{{ "type": "Opened", "id": "a-1", "balance": {balance} }}"#);
        serde_json::from_str(&json).map(|Event::Opened(account)| account.balance)
    };
    let largest = u64::MAX.to_string();
    for exact in ["10.05", "7", "-7", &largest, "1234567890123.45", "1e3"] {
        assert_eq!(read(exact).unwrap(), decimal(exact));
    }
    assert_eq!(read(&format!("{LONG:?}")).unwrap(), decimal(LONG));
    assert!(read(LONG).is_err());
    // One more than the 15 significant digits that survive.
    assert!(read("1234567890123.456").is_err());
}

#[tokio::test]
async fn the_error_of_a_message_says_why_its_number_is_refused() {
    let lab = bank().await;
    let service = lab
        .idempotency()
        .build()
        .unwrap()
        .sqs(async |_: Message<Event>| Ok(()));
    for (balance, advice) in [
        (LONG, "send the number as a string"),
        ("\"1234 euros\"", "is not a number that"),
    ] {
        let json = format!(r#"{{ "type": "Opened", "id": "a-1", "balance": {balance} }}"#);
        let refused = lab.deliver(&service, [&sqs::text(json)]).await;
        let error = refused.reports()[0].error.as_ref().unwrap();
        assert!(error.contains(advice) && !error.contains("1234"), "{error}");
    }
}

#[tokio::test]
async fn the_error_of_a_snapshot_says_why_its_number_is_refused() {
    #[derive(Debug, Deserialize, Serialize)]
    struct History {
        last: Event,
    }
    let lab = bank().await;
    let last = json!({ "type": "Opened", "id": "a-1", "balance": 0.1 + 0.2 });
    lab.seed("accounts", [json!({ "id": "a-1", "last": last })])
        .await
        .unwrap();
    let get = lab.client().get_item().table_name("accounts");
    let read = Snapshot::<History>::read(get.key("id", text("a-1"))).await;
    let error = read.unwrap_err().to_string();
    assert!(
        error.contains("\"last\"") && error.contains("Move the field out of"),
        "{error}"
    );
}

#[test]
fn what_is_no_number_is_neither_written_nor_read() {
    for text in ["$9.00", "NaN", "true", "\"9\"", "9,00", ""] {
        let add = Update::of("accounts").key("id", "a-1").add("balance :n");
        let writes = Transaction::new().write(add.value(":n", Number(text)));
        let error = writes.validate().unwrap_err().to_string();
        assert!(
            error.contains("does not write a plain number"),
            "{text}: {error}"
        );
    }
    for value in [
        json!("nine"),
        json!(null),
        json!(true),
        json!([9]),
        json!({ "n": 9 }),
    ] {
        let read = serde_json::from_str::<Number<BigDecimal>>(&value.to_string());
        assert!(read.is_err(), "{value}");
    }
    assert_eq!(
        serde_json::from_str::<Number<u128>>("1e3").unwrap(),
        Number(1000)
    );
    assert_eq!(
        serde_json::from_str::<Option<Number<u128>>>("null").unwrap(),
        None
    );
}
