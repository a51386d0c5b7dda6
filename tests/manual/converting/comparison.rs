//! "Compare with the old function". The tests in `habits` show which mistakes it finds.

use aws_lambda_events::sqs::SqsEvent;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Message, SqsService, Transaction};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use lambda_runtime::{Context, Error, LambdaEvent};

use super::harness::Club;
use crate::contention::{Join, joins};
use crate::support::text;

pub async fn compare<B: Send + 'static>(
    start: impl AsyncFn() -> Result<Sandbox, TestError>,
    old_function: impl AsyncFn(&Sandbox, LambdaEvent<SqsEvent>) -> Result<(), Error>,
    new_function: impl Fn(Sandbox) -> Result<SqsService<B>, Error>,
    tables: &[&str],
    messages: &[SqsMessage],
) -> Result<(), TestError> {
    let (old, new) = (start().await?, start().await?);
    assert_ne!(old.endpoint(), new.endpoint(), "use `start_embedded`");
    let service = new_function(new.clone())?;
    for message in messages {
        let (body, event) = (message.body(), sqs::event([message]));
        let event = LambdaEvent::new(serde_json::from_value(event)?, Context::default());
        let old_is_done = old_function(&old, event).await.is_ok();
        let new_is_done = new
            .deliver(&service, [message])
            .await
            .coming_back()
            .is_empty();
        assert_eq!(old_is_done, new_is_done, "success of {body}");

        let calls = |sandbox: &Sandbox| sandbox.provider().answers::<String>("api");
        assert_eq!(calls(&old), calls(&new), "calls after {body}");
        for &table in tables {
            let scan = |sandbox: &Sandbox| sandbox.client().scan().table_name(table).send();
            let (old, new) = (scan(&old).await?, scan(&new).await?);
            assert_eq!(old.items, new.items, "{table} after {body}");
        }
    }
    Ok(())
}

/// The old function stores a set in a team that also has binary data and a long number.
async fn compare_with_a_set(colors: AttributeValue) {
    let paint = |sandbox: &Sandbox, colors| {
        let update = Club::of(sandbox.clone()).update("SET colors = :colors");
        update.expression_attribute_values(":colors", colors)
    };
    let old = async |sandbox: &Sandbox, _| {
        paint(sandbox, blue_set()).send().await?;
        Ok(())
    };
    let new = |sandbox: Sandbox| {
        let transaction = Transaction::new().write(paint(&sandbox, colors.clone()));
        let handle = move |_: Message<Join>| std::future::ready(Ok(transaction.clone()));
        Ok(sandbox.idempotency().build()?.sqs(handle))
    };
    let start = async || Ok(Club::start(true).await?.home);
    compare(start, old, new, &["teams"], &joins(1))
        .await
        .unwrap();
}

fn blue_set() -> AttributeValue {
    AttributeValue::Ss(vec!["blue".to_owned()])
}

#[tokio::test]
async fn it_reads_the_types_that_json_lacks() {
    compare_with_a_set(blue_set()).await;
}

#[tokio::test]
#[should_panic(expected = "teams after")]
async fn it_tells_a_list_from_a_set() {
    compare_with_a_set(AttributeValue::L(vec![text("blue")])).await;
}
