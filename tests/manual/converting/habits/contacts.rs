//! A call that creates what its mirror lacks: "If a newer message overtakes a retry" of
//! `docs/steps.md`. The function creates a contact at another service, and stores the contact's id.

use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use lambda_idempotency::Transaction;
use lambda_idempotency_testing::{Sandbox, TestError};

use super::versions::converted;
use super::{call, calls, credit, credited, get_item, job, put_item};
use crate::support::text;

/// Creates the contact if it is missing, and then returns the write of its id.
async fn create_contact(
    sandbox: &Sandbox,
    id: &str,
) -> Result<Option<PutItemFluentBuilder>, TestError> {
    if get_item(sandbox, "items", id).send().await?.item.is_some() {
        return Ok(None);
    }
    let contact = call(sandbox, "", "a new contact").await?;
    Ok(Some(
        put_item(sandbox, "items", id).item("contact", text(&contact)),
    ))
}

#[tokio::test]
async fn a_retry_creates_a_second_contact_unless_its_id_was_sent() -> Result<(), TestError> {
    for (keeps_the_send, contacts) in [(false, 2), (true, 1)] {
        let version = converted(move |sandbox, message| async move {
            let mut writes = Transaction::new().write(credit(message.body.cents));
            if let Some(store_id) = create_contact(&sandbox, &message.body.id).await? {
                if keeps_the_send {
                    store_id.send().await?;
                } else {
                    writes.push(store_id);
                }
            }
            Ok(writes)
        })
        .await;
        version.finish_after_a_failed_write(&job("c-1")).await;
        assert_eq!(calls(&version.sandbox).len(), contacts);
        assert_eq!(credited(&version.sandbox).await?, 100);
    }
    Ok(())
}
