use lambda_idempotency_testing::{Sandbox, TestError};
use serde_json::{Value, json};

/// Runs a DynamoDB emulator for `cargo lambda watch`, until you stop the program.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), TestError> {
    let sandbox = start().await?;
    println!("export AWS_ENDPOINT_URL_DYNAMODB={}", sandbox.endpoint());
    // Prints your tables each time you press Enter.
    for _ in std::io::stdin().lines() {
        for table in ["accounts", "payments"] {
            for item in sandbox.items::<Value>(table).await? {
                println!("{table}: {item}");
            }
        }
    }
    Ok(())
}

/// Creates the tables, and an account with 10000 cents.
async fn start() -> Result<Sandbox, TestError> {
    let sandbox = Sandbox::builder()
        .records_table("idempotency")
        .table("accounts", ["id"])
        .table("payments", ["id"])
        .start_embedded()
        .await?;
    let account = json!({ "id": "1042", "balance": 10000 });
    sandbox.seed("accounts", [account]).await?;
    Ok(sandbox)
}
