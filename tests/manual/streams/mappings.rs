//! A new mapping, as in `docs/changing.md`, and a new stream, as in "Change the view type" of
//! `docs/streams.md`.

use lambda_idempotency::stream::StreamEvent;
use lambda_idempotency_testing::{Reports, Stream, TestError};
use serde_json::{Value, json};

use super::{Sale, count, follow, revenue, sale, sandbox};
use crate::support::drain;

#[tokio::test]
async fn a_new_mapping_applies_again_what_came_before_a_change_of_the_key() -> Result<(), TestError>
{
    for (keeps_the_mapping, expected) in [(false, 70), (true, 40)] {
        let sandbox = sandbox().await?;
        let mut mapping = Stream::kinesis("sales", sandbox.clock());
        mapping.put("north", &sale("s-1", 30));
        let at_trim_horizon = mapping.clone();
        let before = sandbox.idempotency().build()?.kinesis(count);
        drain(&sandbox, &mut mapping, &before).await;

        let after = before.key_by(|sale: &Sale| sale.sale_id.clone());
        if !keeps_the_mapping {
            mapping = at_trim_horizon;
        }
        mapping.put("north", &sale("s-2", 10));
        drain(&sandbox, &mut mapping, &after).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}

#[tokio::test]
async fn after_a_change_of_the_view_type_only_rebuilt_results_are_right() -> Result<(), TestError> {
    for (rebuilds, expected) in [(false, 15), (true, 42)] {
        let sandbox = sandbox().await?;
        let reports = Reports::default();
        let builder = sandbox.idempotency().observer(reports.clone());
        let service = builder.build()?.dynamodb_stream(follow);
        let mut old_stream = Stream::dynamodb("sales", sandbox.clock()).max_retry_attempts(0);
        old_stream.put("s-1", &sale("s-1", 10));
        old_stream.put("s-1", &sale("s-1", 37));
        let with_new_images_only = async |mut event: Value, context| {
            for record in event["Records"].as_array_mut().unwrap() {
                let change = record["dynamodb"].as_object_mut().unwrap();
                change.remove("OldImage");
            }
            let event: StreamEvent = serde_json::from_str(&event.to_string())?;
            let response = service.process(event, &context).await?;
            Ok::<_, TestError>(serde_json::to_value(response)?)
        };
        old_stream.drain(&sandbox, with_new_images_only).await;
        let error = reports
            .take()
            .into_iter()
            .find_map(|one| one.error)
            .unwrap();
        for told in ["lacks all earlier changes", "#change-the-view-type"] {
            assert!(error.contains(told), "{error}");
        }

        if rebuilds {
            let total = json!({ "shop": "north", "revenue": 37 });
            sandbox.seed("totals", [total]).await?;
        }
        let mut new_stream = Stream::dynamodb("sales-replaced", sandbox.clock());
        new_stream.put("s-2", &sale("s-2", 5));
        drain(&sandbox, &mut new_stream, &service).await;
        assert_eq!(revenue(&sandbox).await?, expected);
    }
    Ok(())
}
