//! Stored format 3: `attributes` and `not_before` on an outgoing message, `trace` on a row, and begun strict steps.
//! `format_2` tests the older kinds of items in the same tables.

mod plain_steps;
mod runs_and_keys;
pub mod stories;

use std::time::Duration;

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError};

use super::{allow_calls_again, restore, write_if_asked};
use stories::{CALLS, Call, Charge, DELAY, MAIL, TRACEPARENT, TRACESTATE, X_RAY};

const LONGER_THAN_A_LEASE: Duration = Duration::from_mins(1);

/// Restores the table of each released version that has run the stories.
pub async fn of_each_version() -> Result<Vec<Sandbox>, TestError> {
    let mut labs = Vec::new();
    for tables in [
        include_str!("30d1aa7a/items.json"),
        include_str!("b5767ba7/items.json"),
        include_str!("4702e11d/items.json"),
        include_str!("b648f5eb/items.json"),
    ] {
        let lab = stories::start().await?;
        restore(&lab, tables).await?;
        labs.push(lab);
    }
    Ok(labs)
}

/// Runs the relay, and returns the receipt and the reminder.
async fn relayed(lab: &Sandbox) -> Result<[SqsMessage; 2], TestError> {
    lab.relay().await?;
    let mut sent = lab.sent_to(MAIL);
    sent.sort_by_key(|message| message.identity().to_owned());
    let bodies: Vec<&str> = sent.iter().map(SqsMessage::body).collect();
    assert_eq!(bodies, ["<receipt/>", "\"reminder\""]);
    Ok([sent[0].clone(), sent[1].clone()])
}

#[tokio::test]
async fn the_stories_end_as_told() -> Result<(), TestError> {
    let lab = stories::start().await?;
    stories::begin(&lab).await?;
    write_if_asked(&lab, &stories::TABLES).await
}

#[tokio::test]
async fn the_relay_sends_each_attribute_with_its_type() -> Result<(), TestError> {
    for lab in of_each_version().await? {
        let [receipt, reminder] = relayed(&lab).await?;
        let attributes = &receipt.record(1)["messageAttributes"];
        for (name, data_type, value) in [
            ("type", "String", "Receipt"),
            ("tenant", "Number", "7"),
            ("signature", "Binary", "AP8="),
        ] {
            assert_eq!(receipt.message_attribute(name), Some(value));
            assert_eq!(attributes[name]["dataType"], data_type);
            assert_eq!(reminder.message_attribute(name), None);
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_relay_delays_a_message_only_until_its_stored_time() -> Result<(), TestError> {
    for lab in of_each_version().await? {
        // The clock of each sandbox starts at the same time, and the story has committed the row at that time.
        let not_before = lab.now() + DELAY;
        lab.advance(Duration::from_secs(100));
        let [receipt, reminder] = relayed(&lab).await?;
        assert_eq!(receipt.delay(), None);
        assert_eq!(
            reminder.delay(),
            Some(not_before.duration_since(lab.now())?)
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_relay_sends_each_message_with_the_trace_of_its_row() -> Result<(), TestError> {
    for lab in of_each_version().await? {
        for message in relayed(&lab).await? {
            assert_eq!(message.message_attribute("traceparent"), Some(TRACEPARENT));
            assert_eq!(message.message_attribute("tracestate"), Some(TRACESTATE));
            assert_eq!(message.trace_header(), Some(X_RAY));
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_begun_step_cannot_be_skipped() -> Result<(), TestError> {
    for lab in of_each_version().await? {
        lab.advance(LONGER_THAN_A_LEASE);
        for (id, steps) in [("failed", &["rate"][..]), ("crashed", &[])] {
            let skipping = stories::order(&lab, "strict", id, steps, Charge::Succeeds).await?;
            assert_eq!(skipping, Some(Outcome::Failed), "{id}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn no_new_step_makes_its_call_before_a_begun_step() -> Result<(), TestError> {
    for lab in of_each_version().await? {
        lab.advance(LONGER_THAN_A_LEASE);
        for (id, steps) in [
            ("failed", &["rate", "invoice"][..]),
            ("crashed", &["invoice"]),
        ] {
            let outcome = stories::order(&lab, "strict", id, steps, Charge::Succeeds).await?;
            assert_eq!(outcome, Some(Outcome::Failed), "{id}");
        }
        assert_eq!(stories::calls(&lab), []);
    }
    Ok(())
}

#[tokio::test]
async fn a_begun_step_is_repeated_only_if_allowed_and_with_the_key_of_its_release()
-> Result<(), TestError> {
    for lab in of_each_version().await? {
        lab.advance(LONGER_THAN_A_LEASE);
        let orders = [
            ("crashed", &["charge"][..]),
            ("failed", &["rate", "charge"]),
        ];
        for (id, steps) in orders {
            let overdue = stories::order(&lab, "strict", id, steps, Charge::Succeeds).await?;
            assert_eq!(overdue, Some(Outcome::Failed), "{id}");
        }
        assert_eq!(stories::calls(&lab), []);
        allow_calls_again(&lab).await?;
        for (id, steps) in orders {
            let reaching = stories::order(&lab, "strict", id, steps, Charge::Succeeds).await?;
            assert_eq!(reaching, Some(Outcome::Completed), "{id}");
        }
        // With another key, the provider would charge again. The step `rate` has a result, so it makes no call.
        let mut charges = lab.items::<Call>(CALLS).await?;
        charges.retain(|call| call.id != "failed/rate");
        charges.sort_by_key(|call| call.id.clone());
        assert_eq!(stories::calls(&lab), charges);
    }
    Ok(())
}
