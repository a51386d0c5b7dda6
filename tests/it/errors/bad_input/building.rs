//! Configurations that can't work are refused when they are built, before any message arrives.

use std::time::Duration;

use lambda_idempotency::store::AttributeNames;
use lambda_idempotency::{
    Attempt, Done, DynamoDbStore, ErrorKind, HandlerError, Idempotency, IdempotencyBuilder, Key,
    Retention, Transaction,
};
use lambda_idempotency_testing::Sandbox;
use tracing::Level;

use crate::support::{Lab, Logs, Mode, install_logs};

/// Asserts that building fails with a configuration error that contains all of these texts.
#[track_caller]
fn refused(builder: IdempotencyBuilder, named: &[&str]) {
    let error = builder.build().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration, "{error}");
    for name in named {
        assert!(error.to_string().contains(name), "{name:?} in {error}");
    }
}

#[tokio::test]
async fn a_consumer_needs_a_valid_name() {
    let lab = Lab::new().await;
    refused(
        Idempotency::builder(lab.store()),
        &["no consumer", ".consumer("],
    );
    let long = "c".repeat(256);
    for (name, problem) in [
        ("", "is empty"),
        ("  ", "is empty"),
        ("pay#ments", "contains `#`"),
        (long.as_str(), "longer than 255 bytes"),
    ] {
        refused(lab.builder().consumer(name), &["consumer name", problem]);
    }
    assert!(lab.builder().consumer("c".repeat(255)).build().is_ok());
}

#[tokio::test]
async fn a_retention_that_is_too_short_or_in_other_units_is_refused() {
    let lab = Lab::new().await;
    refused(
        lab.builder().retention(Duration::from_mins(1)),
        &["60 s", "shorter", "960 s"],
    );
    refused(lab.builder().retention(Duration::ZERO), &["0 s", "shorter"]);
    let in_milliseconds = Duration::from_secs(28 * 24 * 60 * 60 * 1_000);
    refused(
        lab.builder().retention(in_milliseconds),
        &["10 years", "milliseconds"],
    );
    refused(
        lab.builder()
            .retention(Retention::hours(1))
            .min_lease(Duration::from_hours(2)),
        &["3600 s", "7200 s", "lease"],
    );
}

#[tokio::test]
async fn a_retention_lasts_from_16_minutes_to_10_years() {
    let lab = Lab::new().await;
    let with = |seconds| lab.builder().retention(Duration::from_secs(seconds));
    let (shortest, longest) = (16 * 60, 10 * 365 * 24 * 60 * 60);
    refused(with(shortest - 1), &["16 minutes"]);
    refused(with(longest + 1), &["10 years"]);
    for fine in [shortest, longest] {
        assert!(with(fine).build().is_ok(), "{fine}");
    }
    for fine in [Retention::hours(1), Retention::days(3_650)] {
        assert!(lab.builder().retention(fine).build().is_ok());
    }
}

#[tokio::test]
async fn a_retention_below_14_hours_gets_a_warning() {
    let lab = Lab::new().await;
    let enough = Duration::from_hours(14);
    for (retention, levels) in [
        (enough - Duration::from_secs(1), &[Level::WARN][..]),
        (enough, &[]),
    ] {
        let logs = Logs::listen();
        lab.builder().retention(retention).build().unwrap();
        assert_eq!(logs.levels(), levels, "{}", logs.text());
    }
}

#[tokio::test]
async fn a_sandbox_that_claims_at_the_commit_claims_first_for_a_service_with_steps() {
    install_logs();
    let sandbox = Sandbox::builder().mode(Mode::AtCommit);
    let sandbox = sandbox.start_embedded().await.unwrap();
    let idempotency = sandbox.idempotency().strict_steps().build().unwrap();
    let work = async |attempt: Attempt| {
        let call = async |_| Ok::<_, HandlerError>(7);
        Ok(Transaction::new().returning(attempt.step("charge", call).await?))
    };
    let deadline = sandbox.now() + Duration::from_secs(30);
    let done = idempotency.run("k", &(), deadline, work).await;
    assert_eq!(done.unwrap(), Done::Completed(7));
}

#[tokio::test]
async fn durations_that_are_too_short_are_refused() {
    let lab = Lab::new().await;
    let zero = Duration::ZERO;
    refused(
        lab.builder().fallback_deadline(zero),
        &["`fallback_deadline` is zero"],
    );
    refused(
        lab.builder().max_retry_time(zero),
        &["`max_retry_time` is zero"],
    );
    refused(
        lab.builder().max_commit_reserve(zero),
        &["`max_commit_reserve` is zero"],
    );
    let day = Duration::from_hours(24);
    refused(
        lab.builder()
            .fallback_deadline(day + Duration::from_secs(1)),
        &["`fallback_deadline`", "24 hours"],
    );
    assert!(lab.builder().fallback_deadline(day).build().is_ok());
    for store in [
        lab.store().attempt_timeout(zero),
        lab.store().connect_timeout(zero),
    ] {
        refused(lab.builder_on(store), &["timeout", "zero"]);
    }
}

#[tokio::test]
async fn empty_table_names_and_duplicate_attribute_names_are_refused() {
    let lab = Lab::new().await;
    for empty in ["", " "] {
        let store = DynamoDbStore::new(lab.client.clone(), empty);
        refused(
            lab.builder_on(store),
            &["idempotency table", "empty", "environment variable"],
        );
    }
    let names = AttributeNames::default;
    for (names, named) in [
        (names().token("status"), "\"status\""),
        (names().id("data"), "\"data\""),
        (names().lease("expiration"), "\"expiration\""),
        (names().fingerprint(""), "is empty"),
    ] {
        refused(
            lab.builder_on(lab.store().attribute_names(names)),
            &["idempotency table", named],
        );
    }
    let same = lab.store().composite_key("id", "all", "id");
    refused(lab.builder_on(same), &["\"id\""]);
    let nowhere = lab.store().composite_key("pk", "", "sk");
    refused(lab.builder_on(nowhere), &["\"pk\" is empty"]);
    let nowhere = lab.store().fixed_sort_key("pk", "sk", "");
    refused(lab.builder_on(nowhere), &["\"sk\" is empty"]);
}

#[tokio::test]
async fn key_attributes_have_to_name_a_table_and_attributes() {
    let lab = Lab::new().await;
    for (table, names) in [
        ("", vec!["id"]),
        ("payments", vec![]),
        ("payments", vec![""]),
    ] {
        refused(
            lab.builder().key_attributes(table, names),
            &["key_attributes", table],
        );
    }
}

#[test]
fn an_invalid_pointer_is_refused_with_the_right_spelling() {
    for (wrong, told) in [
        ("id", "\"/id\""),
        ("$.id", "start with `/`"),
        ("/a~b", "`~0`"),
    ] {
        let error = Key::body(wrong).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        assert!(error.to_string().contains(told), "{error}");
    }
}

#[tokio::test]
async fn a_fingerprint_s_pointer_is_checked_when_building_too() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(crate::support::Bank(lab.tables.clone()));
    let error = service.fingerprint_at("amount").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("\"/amount\""), "{error}");
}
