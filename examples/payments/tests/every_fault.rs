//! The sample function under every fault: the balances are right to the cent, and each payment is
//! charged once.

use std::time::Duration;

use lambda_idempotency::{Claim, Outcome, Retention, SqsService};
use lambda_idempotency_testing::{Gap, Request, Sandbox, SqsMessage, TestError, sqs};
use payments::{Payment, Settings};
use serde_json::{Value, json};

fn settings() -> Settings {
    Settings {
        idempotency_table: "idempotency".to_owned(),
        payments_table: "payments".to_owned(),
        accounts_table: "accounts".to_owned(),
        charges_table: None,
        retention: Retention::default(),
        group_linger: None,
        retry_control: false,
        metrics_namespace: "payments".to_owned(),
    }
}

/// Sets the function up as its `main` does, on a sandbox.
fn wire(lab: &Sandbox, settings: &Settings) -> Result<SqsService<Payment>, TestError> {
    let mut builder = lab.idempotency();
    if settings.charges_table.is_some() {
        // The default, and the only mode with steps.
        builder = builder.claim(Claim::First);
    }
    let idempotency = payments::configure(builder, settings).build()?;
    Ok(payments::service(&idempotency, settings, &lab.client())?)
}

fn payment(id: &str, account: &str, amount: u64) -> SqsMessage {
    sqs::json(&json!({ "payment_id": id, "account": account, "amount": amount }))
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn no_fault_changes_a_balance_by_a_cent() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("payments", ["id"])
        .table("accounts", ["id"])
        .start()
        .await?;
    lab.seed("accounts", [json!({ "id": "1042", "balance": 100 })])
        .await?;
    let first = payment("p-1", "1042", 4000);
    let messages = [
        first.sent_again(),
        payment("p-2", "2001", 999).sns("notification-1"),
        first,
    ];
    let wire = |lab| wire(&lab, &settings());
    lab.under_every_fault(wire, &messages, async |lab| {
        let balances = [
            json!({ "id": "1042", "balance": 100 + 4000 }),
            json!({ "id": "2001", "balance": 999 }),
        ];
        assert_eq!(lab.items::<Value>("accounts").await?, balances);
        assert_eq!(lab.items::<Value>("payments").await?.len(), 2);
        Ok(())
    })
    .await?;
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn no_fault_charges_a_payment_twice() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("payments", ["id"])
        .table("accounts", ["id"])
        .table("charges", ["id"])
        .start()
        .await?;
    let settings = Settings {
        charges_table: Some("charges".to_owned()),
        ..settings()
    };
    let first = payment("p-1", "1042", 4000);
    let messages = [first.sent_again(), first];
    let wire = |lab| wire(&lab, &settings);
    // The step calls no fake, because the provider's ledger is a table of the sandbox.
    let test = lab.every_fault().accept(Gap::UnseenCalls);
    test.run(wire, &messages, async |lab| {
        let balances = [json!({ "id": "1042", "balance": 4000 })];
        assert_eq!(lab.items::<Value>("accounts").await?, balances);
        let charges = lab.items::<Value>("charges").await?;
        let charged: Vec<_> = charges.iter().map(|charge| &charge["amount"]).collect();
        assert_eq!(charged, [4000]);
        Ok(())
    })
    .await?;
    Ok(())
}

#[tokio::test]
async fn a_batch_shares_its_requests_if_a_linger_is_set() -> Result<(), TestError> {
    let lab = Sandbox::builder()
        .table("payments", ["id"])
        .table("accounts", ["id"])
        .start()
        .await?;
    let settings = Settings {
        group_linger: Some(Duration::from_millis(20)),
        ..settings()
    };
    let idempotency = payments::configure(lab.idempotency(), &settings).build()?;
    let service = payments::service(&idempotency, &settings, &lab.client())?;
    let payments = ["1", "2", "3"].map(|n| payment(&format!("p-{n}"), n, 4000));
    let delivered = lab.deliver(&service, &payments).await;
    delivered.assert_all(Outcome::Completed);
    assert_eq!(delivered.requests(), [Request::Claim, Request::Commit]);
    Ok(())
}
