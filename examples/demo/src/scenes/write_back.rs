//! A handler that reads an account, changes it and writes it back, so that it can lose a race.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{HandlerError, Message, Snapshot, Transaction};
use serde::{Deserialize, Serialize};

use crate::tables::ACCOUNTS;

#[derive(Deserialize)]
pub(super) struct Payment {
    account: String,
    amount: i64,
}

#[derive(Default, Deserialize, Serialize)]
struct Account {
    balance: i64,
}

pub(super) async fn pay(
    client: Client,
    message: Message<Payment>,
) -> Result<Transaction, HandlerError> {
    let payment = message.body;
    let get = client.get_item().table_name(ACCOUNTS);
    let get = get.key("id", AttributeValue::S(payment.account));
    let (account, snapshot) = Snapshot::<Account>::read(get).await?;
    let mut account = account.unwrap_or_default();
    account.balance += payment.amount;
    Ok(Transaction::new().write(snapshot.save(&account)))
}
