//! The local DynamoDB of `docs/getting-started.md`.

include!("../../templates/function/examples/store.rs");

#[tokio::test]
async fn the_store_has_the_account_and_an_address_on_this_machine() -> Result<(), TestError> {
    let sandbox = start().await?;
    let accounts = sandbox.items::<Value>("accounts").await?;
    assert_eq!(accounts, [json!({ "id": "1042", "balance": 10000 })]);
    assert!(sandbox.endpoint().starts_with("http://127.0.0.1:"));
    Ok(())
}
