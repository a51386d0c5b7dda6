//! The kit's table and queues, on which the other tests rely.

use aws_sdk_sqs::error::ProvideErrorMetadata as _;
use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry as Entry};
use lambda_idempotency_testing::{Gap, Mode, Sandbox};
use serde_json::{Value, json};

use crate::support::*;

#[tokio::test]
async fn the_table_is_added_when_needed_next_to_one_named_outbox() -> Tested {
    crate::logs::install();
    let lab = Sandbox::builder()
        .table("outbox", ["event"])
        .start()
        .await?;
    lab.seed("outbox", [json!({ "event": "e-1" })]).await?;
    let tables = || lab.client().list_tables().send();
    assert_eq!(tables().await?.table_names().len(), 2);
    lab.outbox();
    assert_eq!(tables().await?.table_names().len(), 3);
    assert_eq!(lab.items::<Value>("outbox").await?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn each_case_starts_with_the_rows_that_wait() -> Tested {
    let lab = start().await;
    leave(&lab, place).await;
    let invariant = async |lab: Sandbox| {
        assert_eq!(lab.sent::<u32>(SHIPPING)?, [1]);
        Ok(())
    };
    let faults = lab.every_fault().modes([Mode::AtCommit]).max_cases(1);
    faults
        .accept(Gap::NotSentAgain)
        .run(|lab| Ok(shop(&lab, store)), &orders(1), invariant)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_name_for_a_url_and_a_body_of_another_type_are_errors() {
    let lab = start().await;
    complete(&lab, &shop(&lab, place), 1).await;
    assert_says(lab.sent::<u32>("shipping").unwrap_err(), &["not a URL"]);
    assert_says(
        lab.sent::<bool>(SHIPPING).unwrap_err(),
        &["does not fit bool"],
    );
}

#[tokio::test]
async fn the_queues_refuse_what_sqs_refuses() {
    const INVALID: &str = "InvalidParameterValue";
    let one = || Entry::builder().id("a").message_body("1");
    let in_a_group = |id| {
        one()
            .id(id)
            .message_group_id("g")
            .message_deduplication_id(id)
    };
    let value = |kind: &str| {
        MessageAttributeValue::builder()
            .data_type(kind)
            .string_value("v")
            .build()
            .unwrap()
    };
    let eleven = || (0..11).map(|number| number.to_string());
    let attributes = eleven().map(|name| (name, value("String"))).collect();
    let mistakes = [
        (MAIL, vec![], "AWS.SimpleQueueService.EmptyBatchRequest"),
        (
            MAIL,
            eleven().map(|id| one().id(id)).collect(),
            "AWS.SimpleQueueService.TooManyEntriesInBatchRequest",
        ),
        (
            MAIL,
            vec![one().id("a.b")],
            "AWS.SimpleQueueService.InvalidBatchEntryId",
        ),
        (
            MAIL,
            vec![one(), one()],
            "AWS.SimpleQueueService.BatchEntryIdsNotDistinct",
        ),
        (
            MAIL,
            vec![one().id("b").message_body("x".repeat(1 << 20)), one()],
            "AWS.SimpleQueueService.BatchRequestTooLong",
        ),
        (FIFO, vec![one().message_deduplication_id("d")], INVALID),
        (
            FIFO,
            vec![in_a_group("a"), in_a_group("b").message_body("")],
            INVALID,
        ),
        (MAIL, vec![one().message_body("")], "EmptyValue"),
        (FIFO, vec![one().message_group_id("g")], INVALID),
        (
            MAIL,
            vec![one().message_body("\u{ffff}")],
            "InvalidMessageContents",
        ),
        (MAIL, vec![one().message_group_id("a b")], INVALID),
        (MAIL, vec![one().message_deduplication_id("d")], INVALID),
        (MAIL, vec![one().delay_seconds(901)], INVALID),
        (
            MAIL,
            vec![one().set_message_attributes(Some(attributes))],
            INVALID,
        ),
        (
            MAIL,
            vec![one().message_attributes("AWS.a", value("String"))],
            INVALID,
        ),
        (
            MAIL,
            vec![one().message_attributes("a", value("Number"))],
            INVALID,
        ),
    ];
    let lab = start().await;
    for (url, entries, code) in mistakes {
        let entries = entries
            .into_iter()
            .map(|entry| entry.build().ok())
            .collect();
        match lab
            .sqs()
            .send_message_batch()
            .queue_url(url)
            .set_entries(entries)
            .send()
            .await
        {
            Ok(answer) => assert_eq!(answer.failed[0].code, code),
            Err(error) => assert_eq!(error.code(), Some(code)),
        }
        assert_eq!(lab.sent_to(url), []);
    }
}
