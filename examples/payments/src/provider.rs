//! A payment provider, which stands for another company. Yours is a client of a real one.
//!
//! Like a real one, it keeps its own ledger and merges calls with the same idempotency key. The ledger
//! is a DynamoDB table with an item per key: an item is a charge, and `calls` counts the calls that
//! became this charge. The table does not belong to the function, so no transaction includes it.
//!
//! Unlike a real one, it never forgets a key and declines no card. The client of a real one has to keep
//! the rules of `docs/steps.md#write-the-client-of-your-provider`.

use std::time::{SystemTime, UNIX_EPOCH};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{AttributeValue, ReturnValue};
use lambda_idempotency::HandlerError;

use crate::Payment;

/// The client of the provider.
#[derive(Clone, Debug)]
pub struct Provider {
    client: Client,
    table: String,
}

impl Provider {
    /// Creates a client of the provider with this ledger. Partition key: `id`, a string.
    pub fn new(client: Client, table: impl Into<String>) -> Self {
        Self {
            client,
            table: table.into(),
        }
    }

    /// Charges a payment, and returns the charge's id. A call with a known key charges nothing, and
    /// returns the id of the first charge.
    ///
    /// # Errors
    ///
    /// The request fails, or its answer does not arrive. The payment may then be charged.
    pub async fn charge(&self, payment: &Payment, key: String) -> Result<String, HandlerError> {
        let charged = self
            .client
            .update_item()
            .table_name(&self.table)
            .key("id", AttributeValue::S(key))
            .update_expression(
                "SET charge_id = if_not_exists(charge_id, :charge_id), \
                 payment_id = if_not_exists(payment_id, :payment_id), \
                 amount = if_not_exists(amount, :amount) ADD calls :one",
            )
            .expression_attribute_values(":charge_id", AttributeValue::S(new_id()))
            .expression_attribute_values(":payment_id", AttributeValue::S(payment.id.clone()))
            .expression_attribute_values(":amount", AttributeValue::N(payment.amount.to_string()))
            .expression_attribute_values(":one", AttributeValue::N("1".to_owned()))
            .return_values(ReturnValue::AllNew)
            .send()
            .await?;
        let charge_id = charged
            .attributes()
            .and_then(|charge| charge.get("charge_id"))
            .and_then(|id| id.as_s().ok());
        charge_id
            .cloned()
            .ok_or_else(|| "the provider's answer has no charge_id".into())
    }
}

/// Returns an id for a new charge. Each call has its own, so it shows which call made the charge.
fn new_id() -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    format!("ch-{:x}", now.unwrap_or_default().as_nanos())
}

#[cfg(test)]
mod tests {
    use lambda_idempotency::{Outcome, Retention};
    use lambda_idempotency_testing::{Sandbox, TestError, sqs};
    use serde_json::{Value, json};

    use super::*;
    use crate::{Settings, configure, service};

    async fn sandbox() -> Result<Sandbox, TestError> {
        Sandbox::builder()
            .table("payments", ["id"])
            .table("accounts", ["id"])
            .table("charges", ["id"])
            .start()
            .await
    }

    #[tokio::test]
    async fn calls_with_the_same_key_are_one_charge() -> Result<(), HandlerError> {
        let lab = sandbox().await?;
        let provider = Provider::new(lab.client(), "charges");
        let payment: Payment =
            serde_json::from_value(json!({ "payment_id": "p-1", "account": "1", "amount": 4000 }))?;

        let first = provider.charge(&payment, "a".to_owned()).await?;
        let again = provider.charge(&payment, "a".to_owned()).await?;
        let other = provider.charge(&payment, "b".to_owned()).await?;

        assert_eq!(first, again);
        assert_ne!(first, other);
        let mut charges = lab.items::<Value>("charges").await?;
        charges.sort_by_key(|charge| charge["id"].to_string());
        let charge = |key, id, calls| {
            json!({
                "id": key, "charge_id": id, "payment_id": "p-1", "amount": 4000, "calls": calls,
            })
        };
        assert_eq!(charges, [charge("a", first, 2), charge("b", other, 1)]);
        Ok(())
    }

    #[tokio::test]
    async fn a_failure_after_the_charge_does_not_call_the_provider_again() -> Result<(), TestError>
    {
        let lab = sandbox().await?;
        let settings = Settings {
            idempotency_table: "idempotency".to_owned(),
            payments_table: "payments".to_owned(),
            accounts_table: "accounts".to_owned(),
            charges_table: Some("charges".to_owned()),
            retention: Retention::default(),
            group_linger: None,
            retry_control: false,
            metrics_namespace: "payments".to_owned(),
        };
        let idempotency = configure(lab.idempotency(), &settings).build()?;
        let service = service(&idempotency, &settings, &lab.client())?;
        let payment = sqs::json(&json!({
            "payment_id": "p-1", "account": "1042", "amount": 4000,
            "simulate": "error", "simulate_receives": 1,
        }));

        lab.deliver(&service, [&payment])
            .await
            .assert_all(Outcome::Failed);
        assert_eq!(lab.items::<Value>("payments").await?, [Value::Null; 0]);
        lab.deliver(&service, [&payment])
            .await
            .assert_all(Outcome::Completed);

        assert_eq!(lab.items::<Value>("payments").await?.len(), 1);
        let charges = lab.items::<Value>("charges").await?;
        let calls: Vec<_> = charges.iter().map(|charge| &charge["calls"]).collect();
        assert_eq!(calls, [1]);
        Ok(())
    }
}
