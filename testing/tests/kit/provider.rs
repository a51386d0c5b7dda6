//! The ready-made provider, and the reports about handlers that use it wrongly.

use lambda_idempotency::{HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{Cases, Provider, Sandbox, TestError};
use serde_json::{Value, json};

use crate::shop::{Order, order, shop};

#[derive(Clone, Copy, PartialEq)]
enum Style {
    Correct,
    TimeoutIsDecline,
    RefusedConnectionIsDecline,
    GivesUpAfterThreeTimeouts,
    KeyOfTheReceive,
    KeyOfTheMessageId,
    AlwaysFails,
}

async fn pay(
    message: Message<Order>,
    provider: Provider,
    style: Style,
) -> Result<Transaction, HandlerError> {
    let charge = async |key: String| {
        let key = match style {
            Style::KeyOfTheReceive => {
                format!("try-{}", message.delivery().receive_count().unwrap())
            }
            Style::KeyOfTheMessageId => message.delivery().message_id().unwrap().to_owned(),
            _ => key,
        };
        let mut paid = provider.call("charge", &key, 900).await;
        if style == Style::GivesUpAfterThreeTimeouts {
            for _ in 0..2 {
                if paid.is_err() {
                    paid = provider.call("charge", &key, 900).await;
                }
            }
        }
        match (paid.as_ref().map_err(std::io::Error::kind), style) {
            (_, Style::AlwaysFails) => Err("the answer has no receipt".into()),
            (
                Err(std::io::ErrorKind::TimedOut),
                Style::TimeoutIsDecline | Style::GivesUpAfterThreeTimeouts,
            )
            | (Err(std::io::ErrorKind::ConnectionRefused), Style::RefusedConnectionIsDecline) => {
                Ok("declined".to_owned())
            }
            _ => paid.map(|_| "paid".to_owned()).map_err(HandlerError::from),
        }
    };
    let status = message.step("pay", charge).await?;
    Ok(Transaction::new().put(
        "orders",
        json!({ "order_id": message.body.order_id, "status": status }),
    ))
}

/// The service sets no claim, so the kit has to find the modes that fit its steps.
async fn under_every_fault(style: Style) -> Result<Cases, TestError> {
    let wire = |lab: Sandbox| {
        let provider = lab.provider();
        let idempotency = lab.idempotency().strict_steps().build()?;
        let service = idempotency.sqs(move |message| pay(message, provider.clone(), style));
        Ok(service.key(Key::body("/order_id")?))
    };
    let is_paid_once = async |lab: Sandbox| {
        let orders = lab.items::<Value>("orders").await?;
        match (orders.first(), &lab.provider().answers::<i32>("charge")[..]) {
            (Some(order), [900]) if order["status"] == "paid" => Ok(()),
            (_, charges) => Err(format!("the order is not paid once; charges: {charges:?}").into()),
        }
    };
    shop()
        .await?
        .under_every_fault(wire, [&order("o-1")], is_paid_once)
        .await
}

/// Returns the report without the number of its case and the name of the test.
async fn report(style: Style) -> String {
    let report = under_every_fault(style).await.unwrap_err().to_string();
    let (_, report) = report.split_once(' ').unwrap().1.split_once(' ').unwrap();
    report
        .split_once("\nTo run this case alone")
        .unwrap()
        .0
        .to_owned()
}

#[tokio::test]
async fn a_provider_keeps_the_first_answer_for_each_name_and_key() -> Result<(), TestError> {
    let lab = shop().await?;
    for (name, key, answer, expected) in [
        ("charge", "a", 1, 1),
        ("charge", "a", 2, 1),
        ("charge", "b", 3, 3),
        ("refund", "a", 4, 4),
        ("charge", "", 5, 5),
        ("charge", "", 6, 6),
    ] {
        assert_eq!(lab.provider().call(name, key, answer).await?, expected);
    }
    assert_eq!(lab.provider().answers::<i32>("charge"), [1, 3, 5, 6]);
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_correct_handler_with_steps_passes_without_a_gap() -> Result<(), TestError> {
    let cases = under_every_fault(Style::Correct).await?;
    assert_eq!(cases.gaps(), [""; 0]);
    Ok(())
}

#[tokio::test]
async fn a_timeout_that_counts_as_a_decline_is_reported_in_the_users_terms() {
    let expected = r#"(claim-first): a call of "charge" takes effect, but its answer times out
the invariant is broken: the order is not paid once; charges: [900]

What happened:
  delivery 1:
    message "o-1": step "pay" calls "charge" with the key "a6a9295b..." -> 900
    FAULT: that answer times out, so the handler gets an error
    message "o-1": completed

Your tables, compared with a run without a fault:
  orders, order_id "o-1": status is "declined" instead of "paid"

To see the crate's requests and records as well, set FAULT_HISTORY=1."#;
    assert_eq!(report(Style::TimeoutIsDecline).await, expected);
}

#[tokio::test]
async fn a_call_also_fails_before_its_effect_and_for_a_whole_delivery() {
    for (style, fault) in [
        (
            Style::RefusedConnectionIsDecline,
            "fails before it takes effect\n",
        ),
        (
            Style::GivesUpAfterThreeTimeouts,
            "and the later ones in this delivery fail in the same way\n",
        ),
    ] {
        let report = report(style).await;
        assert!(report.contains(fault), "{report}");
    }
}

#[tokio::test]
async fn a_key_that_changes_is_shown_with_each_call() {
    let expected = r#"(claim-first): the function crashes before request 3 (step)
the invariant is broken: the order is not paid once; charges: [900, 900]

What happened:
  delivery 1:
    the handler calls "charge" with the key "try-1" -> 900
    FAULT: the function crashes before the write that saves step "pay" of message "o-1"
  delivery 2:
    the handler calls "charge" with the key "try-2" -> 900
    message "o-1": step "pay" returns "paid"
    message "o-1": completed

Your tables end as they do without a fault.

To see the crate's requests and records as well, set FAULT_HISTORY=1."#;
    assert_eq!(report(Style::KeyOfTheReceive).await, expected);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_message_that_the_producer_has_sent_again_is_marked() {
    let report = report(Style::KeyOfTheMessageId).await;
    let marked = "delivery 2:\n    (the producer has sent a message again";
    assert!(report.contains(marked), "{report}");
}

#[tokio::test]
async fn deliveries_that_repeat_are_folded_and_an_error_is_printed_once() {
    let report = report(Style::AlwaysFails).await;
    assert!(report.contains("deliveries 2 to 5, each:"), "{report}");
    assert_eq!(
        report.matches("the answer has no receipt").count(),
        1,
        "{report}"
    );
    assert!(
        !report.contains("sha256") && !report.contains("record:"),
        "{report}"
    );
}
