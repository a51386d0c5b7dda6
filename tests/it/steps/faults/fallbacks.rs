//! Handlers that go on after the error of a step, and errors after a step.

use lambda_idempotency::{Attempt, Transaction, Update};

use super::{Calls, lab, run};

#[tokio::test]
async fn no_other_call_is_made_after_a_result_that_is_unreadable() {
    let backup = Calls::default();
    let failed = run(&lab().await, async |attempt: Attempt| {
        let too_large = Calls::default().returning("x".repeat(70_000));
        attempt.step("primary", too_large).await.unwrap_err();
        Ok(Transaction::new().returning(attempt.step("backup", backup.returning(1)).await?))
    })
    .await;
    assert!(
        failed
            .unwrap_err()
            .to_string()
            .contains("larger than 64 KB")
    );
    assert_eq!(backup.made(), 0);
}

#[tokio::test]
async fn a_failed_commit_names_the_steps_that_are_done() {
    let lab = lab().await;
    let failed = run(&lab, async |attempt: Attempt| {
        let charge = attempt
            .step("charge", Calls::default().returning(1))
            .await?;
        let book = Update::of(&lab.tables.accounts)
            .key("id", "a")
            .add("n :n")
            .value(":n", 1);
        Ok(Transaction::new()
            .write(book.when("attribute_exists(id)"))
            .returning(charge))
    })
    .await;
    let error = failed.unwrap_err().to_string();
    assert!(
        error.contains(file!()) && error.contains("had taken effect"),
        "{error}"
    );
}
