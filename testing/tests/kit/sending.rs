//! Handlers that send messages with their own client.

use std::time::Duration;

use aws_sdk_dynamodb::types::AttributeValue;
use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry as Entry};
use lambda_idempotency::{Delivery, HandlerError, Message, SqsRetries, Transaction};
use lambda_idempotency_testing::{Fault, Gap, Queue, Sandbox, TestError};
use serde_json::Value;

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, one_is_shipped, order, shop, wire};

const MAIL: &str = "http://127.0.0.1/1/mail";

/// Ignores the entries that have failed.
async fn send_two(lab: Sandbox) -> Result<(), HandlerError> {
    let entry = |id| Entry::builder().id(id).message_body(id).build();
    let batch = lab.sqs().send_message_batch().queue_url(MAIL);
    batch
        .entries(entry("1")?)
        .entries(entry("2")?)
        .send()
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_message_to_another_queue_is_no_dead_letter() -> Result<(), TestError> {
    let (lab, mut queue) = (shop().await?, Queue::new());
    let inner = lab.clone();
    queue.send([&order("o-1")]);
    queue
        .drain(
            &lab,
            &wire(&lab, move |_: Message<Order>| send_two(inner.clone()))?,
        )
        .await;
    assert_eq!(
        (lab.sent_to(MAIL).len(), queue.dead_letters().len()),
        (2, 0)
    );
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_handler_that_ignores_failed_entries_is_caught() -> Result<(), TestError> {
    let wire = |lab: Sandbox| wire(&lab.clone(), move |_: Message<Order>| send_two(lab.clone()));
    let both_are_sent = async |lab: Sandbox| {
        let sent = lab.sent::<u32>(MAIL)?;
        assert!(sent.contains(&2), "sent: {sent:?}");
        Ok(())
    };
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], both_are_sent)
        .await;
    fails_with(
        end,
        "only its first entry\nthe invariant is broken: sent: [1]",
    );
    Ok(())
}

#[tokio::test]
async fn a_single_message_is_taken_or_rejected() -> Result<(), TestError> {
    let lab = shop().await?;
    let send = |body| {
        lab.sqs()
            .send_message()
            .queue_url(MAIL)
            .message_body(body)
            .send()
    };
    let id = send("7").await?.message_id;
    assert!(send("").await.is_err());
    assert_eq!(lab.sent::<u32>(MAIL)?, [7]);
    assert_eq!(id.as_deref(), Some(lab.sent_to(MAIL)[0].id()));
    Ok(())
}

#[tokio::test]
async fn messages_that_stay_in_the_outbox_are_named() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        lab.wire().always(
            "SendMessageBatch",
            Fault::code("AWS.SimpleQueueService.NonExistentQueue"),
        );
        let idempotency = lab
            .idempotency()
            .outbox(lab.outbox().queue("mail", MAIL))
            .build()?;
        Ok(idempotency.sqs(async |_: Message<Order>| Ok(Transaction::new().send("mail", 1))))
    };
    let cases = first(1, &shop().await?)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .accept(Gap::RelayFailed)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await?;
    assert!(
        cases.to_string().contains("stayed in the outbox"),
        "{cases}"
    );
    Ok(())
}

#[tokio::test]
async fn a_permanent_failure_is_named_as_a_cause_of_dead_letters() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        let service = wire(&lab, async |message: Message<Order>| {
            match message.delivery().receive_count() {
                Some(1) => Ok(()),
                _ => Err(HandlerError::permanent("too late")),
            }
        });
        Ok(service?.retries(SqsRetries::new(lab.sqs())))
    };
    let end = first(1, &shop().await?)
        .run_boxed(wire, [&order("o-1")], async |_| Ok(()))
        .await;
    fails_with(end, "they failed permanently");
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn a_mark_that_overtakes_its_message_is_caught() -> Result<(), TestError> {
    async fn send_and_mark(lab: Sandbox) -> Result<(), HandlerError> {
        if !lab.items::<Value>("orders").await.unwrap().is_empty() {
            return Ok(());
        }
        let send = lab.sqs().send_message().queue_url(MAIL).message_body("1");
        let mark = lab
            .client()
            .put_item()
            .table_name("orders")
            .item("order_id", AttributeValue::S("mark".into()));
        tokio::try_join!(
            async { Ok::<_, HandlerError>(Box::pin(send.send()).await?) },
            async { Ok(Box::pin(mark.send()).await?) },
        )?;
        Ok(())
    }
    let wire = |lab: Sandbox| {
        wire(&lab.clone(), move |_: Message<Order>| {
            send_and_mark(lab.clone())
        })
    };
    let is_sent = async |lab: Sandbox| {
        assert!(!lab.sent_to(MAIL).is_empty());
        Ok(())
    };
    let end = first(usize::MAX, &shop().await?)
        .run_boxed(wire, [&order("o-1")], is_sent)
        .await;
    fails_with(end, "later ones overtake it");
    Ok(())
}

#[tokio::test]
async fn a_sent_message_names_its_queue() -> Result<(), TestError> {
    let (lab, url) = (shop().await?, "http://127.0.0.1/1/refunds");
    lab.sqs()
        .send_message()
        .queue_url(url)
        .message_body("1")
        .send()
        .await?;
    let arn = &lab.sent_to(url)[0].record(1)["eventSourceARN"];
    assert_eq!(arn, "arn:aws:sqs:eu-west-1:123456789012:refunds");
    Ok(())
}

#[tokio::test]
async fn an_ignored_request_that_the_sandbox_lacks_is_a_gap() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        wire(&lab.clone(), move |message| {
            let delete = Box::pin(lab.sqs().delete_message().queue_url("q").send());
            async {
                drop(delete.await);
                fulfill(message).await
            }
        })
    };
    let cases = first(1, &shop().await?)
        .accept(Gap::UnknownToSqs)
        .run_boxed(wire, [&order("o-1")], one_is_shipped)
        .await?;
    assert!(cases.gaps().concat().contains("DeleteMessage"), "{cases}");
    Ok(())
}

#[tokio::test]
async fn a_fifo_queue_answers_a_copy_as_it_did_the_first_message() -> Result<(), TestError> {
    let request = shop()
        .await?
        .sqs()
        .send_message()
        .queue_url(format!("{MAIL}.fifo"));
    let request = request
        .message_body("x")
        .message_group_id("g")
        .message_deduplication_id("d");
    let (one, copy) = (request.clone().send().await?, request.send().await?);
    assert!(one.sequence_number.is_some());
    assert_eq!(
        (one.message_id, one.sequence_number),
        (copy.message_id, copy.sequence_number)
    );
    Ok(())
}

#[tokio::test]
async fn a_handler_can_hide_its_message_for_up_to_12_hours() -> Result<(), TestError> {
    for (asked, hidden) in [(43_200, 43_200), (43_201, 180)] {
        let lab = shop().await?;
        let (client, began) = (lab.sqs(), lab.clock().seconds());
        let service = wire(&lab, move |message: Message<Order>| {
            let request = client
                .change_message_visibility()
                .queue_url(MAIL)
                .visibility_timeout(asked);
            let request =
                request.set_receipt_handle(message.delivery().receipt_handle().map(Into::into));
            async move {
                Box::pin(request.send()).await?;
                Err::<(), _>(HandlerError::from("later"))
            }
        })?;
        let mut queue = Queue::new().max_receive_count(2);
        queue.send([&order("o-1")]);
        queue.drain(&lab, &service).await;
        assert_eq!(lab.clock().seconds() - began, hidden);
    }
    Ok(())
}

#[tokio::test]
async fn a_dead_letter_that_the_function_has_moved_keeps_its_queue() -> Result<(), TestError> {
    const REFUNDS: &str = "arn:aws:sqs:eu-west-1:123456789012:refunds";
    let lab = Sandbox::builder().start().await?;
    let reject = async |_: Message<Order>| Err::<(), _>(HandlerError::permanent("no account"));
    let service = lab
        .idempotency()
        .build()?
        .sqs(reject)
        .retries(SqsRetries::new(lab.sqs()));
    let mut queue = Queue::new();
    queue.send([&order("o-1").field("eventSourceARN", REFUNDS)]);
    assert_eq!(queue.drain(&lab, &service).await.len(), 1);
    assert_eq!(queue.dead_letters()[0].record(1)["eventSourceARN"], REFUNDS);
    Ok(())
}

#[tokio::test]
async fn a_fifo_group_waits_until_all_its_messages_are_visible() -> Result<(), TestError> {
    let lab = Sandbox::builder().start().await?;
    let client = lab.sqs();
    let retry_soon = move |message: Message<Order>| {
        let handle = message.delivery().receipt_handle().map(str::to_owned);
        let request = client
            .change_message_visibility()
            .queue_url("https://sqs/1/orders.fifo");
        async move {
            request
                .set_receipt_handle(handle)
                .visibility_timeout(5)
                .send()
                .await?;
            Err::<(), _>(HandlerError::from("busy"))
        }
    };
    let service = lab.idempotency().build()?.sqs(retry_soon);
    let mut queue = Queue::new();
    queue.send(&["o-1", "o-2"].map(|id| order(id).fifo("g")));
    queue.drain(&lab, &service).await;
    assert_eq!(queue.dead_letters().len(), 2);
    Ok(())
}

#[tokio::test]
async fn only_the_name_of_its_queue_makes_a_dead_letter() -> Result<(), TestError> {
    for (name, dead_letters) in [
        ("shop-OrdersDLQ-1A2B", 1),
        ("shop-DeadLetterQueue-1A2B", 1),
        ("deadlines", 0),
    ] {
        let (lab, mut queue) = (shop().await?, Queue::new());
        let text = MessageAttributeValue::builder().data_type("String");
        let text = text.string_value("of an earlier failure").build()?;
        let send = (lab.sqs().send_message())
            .queue_url(format!("http://127.0.0.1/1/{name}"))
            .message_body("1")
            .message_attributes("FailureReason", text.clone())
            .message_attributes(Delivery::IDENTITY_ATTRIBUTE, text);
        let forward = move |_: Message<Order>| {
            let sent = send.clone().send();
            async { Ok::<_, HandlerError>(sent.await.map(drop)?) }
        };
        queue.send([&order("o-1")]);
        queue.drain(&lab, &wire(&lab, forward)?).await;
        assert_eq!(queue.dead_letters().len(), dead_letters, "{name}");
    }
    Ok(())
}

#[tokio::test]
async fn a_message_with_a_receipt_handle_of_its_own_is_hidden_on_request() -> Result<(), TestError>
{
    const HOUR: Duration = Duration::from_hours(1);
    let (lab, mut queue) = (shop().await?, Queue::new().max_receive_count(2));
    let later = async |_: Message<Order>| Err::<(), _>(HandlerError::retry_after(HOUR, "busy"));
    let service = wire(&lab, later)?.retries(SqsRetries::new(lab.sqs()));
    let start = lab.now();
    queue.send([&order("o-1").field("receiptHandle", "AQEBwJnKyrHig")]);
    queue.drain(&lab, &service).await;
    assert_eq!(lab.now(), start + HOUR);
    Ok(())
}
