//! `DynamoDbStore` with other table shapes, and with unreachable endpoints.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_credential_types::provider::error::CredentialsError;
use aws_credential_types::provider::future;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::interceptors::BeforeSerializationInterceptorContextRef;
use aws_sdk_dynamodb::config::{
    BehaviorVersion, ConfigBag, Credentials, Intercept, ProvideCredentials, Region,
};
use aws_sdk_dynamodb::error::BoxError;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{RecordView, Store as _};
use lambda_idempotency::store::{AttributeNames, ResultFormat};
use lambda_idempotency::{
    Attempt, Clock as _, Done, DynamoDbStore, ErrorKind, Report, Transaction,
};
use serde_json::json;

use crate::steps::faults::Calls;
use crate::support::{CALL, COMMIT, Fault, KEY, Lab, ManualClock, called, drive, pay, text};

#[tokio::test]
async fn attributes_can_have_other_names_even_reserved_ones() {
    let lab = Lab::new().await;
    let names = AttributeNames::default()
        .status("state")
        .expiration("ttl")
        .lease("order")
        .data("value")
        .fingerprint("hash")
        .token("token");
    let idempotency = lab
        .builder_on(lab.store().attribute_names(names))
        .build()
        .unwrap();
    let paid = lab.pay_for(&idempotency, &1).await.unwrap();
    assert_eq!(paid, Done::Completed("paid".to_owned()));
    let record = lab.record(CALL).await.unwrap();
    let mut names: Vec<_> = record.keys().map(String::as_str).collect();
    names.sort_unstable();
    assert_eq!(names, ["hash", "id", "state", "token", "ttl", "value"]);
    let again = lab.pay_for(&idempotency, &1).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
    assert!(
        lab.pay_for(&idempotency, &2)
            .await
            .unwrap_err()
            .is_payload_mismatch()
    );
    let failed = lab
        .run_under(&idempotency, "other", async || Err("no".into()))
        .await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Handler);
    assert_eq!(lab.record("other").await, None);
}

#[tokio::test]
async fn the_attributes_of_steps_can_have_other_names() {
    let lab = Lab::claiming_first().await;
    let names = AttributeNames::default().status("state");
    let store = lab
        .store()
        .attribute_names(names.origin("first").steps("calls"));
    let idempotency = lab.builder_on(store).strict_steps().build().unwrap();
    let (calls, deadline) = (Calls::default(), lab.clock.now() + Duration::from_secs(30));
    let charge = |fails: bool| {
        let call = calls.returning(7);
        idempotency.run(KEY, &(), deadline, async move |attempt: Attempt| {
            let charged = attempt.step("charge", call).await?;
            match fails {
                true => Err("after the charge".into()),
                false => Ok(Transaction::new().returning(charged)),
            }
        })
    };
    charge(true).await.unwrap_err();
    let record = lab.record(CALL).await.unwrap();
    assert_eq!(record["state"], text("INPROGRESS"));
    assert_eq!(record["calls"].as_m().unwrap()["charge"], text("7"));
    assert!(record.contains_key("first"), "{record:?}");
    for default in ["status", "steps", "claim_origin"] {
        assert!(!record.contains_key(default), "{record:?}");
    }
    assert_eq!(charge(false).await.unwrap(), Done::Completed(7));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn the_results_of_steps_make_way_for_a_result_that_would_not_fit_next_to_them() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let (calls, deadline) = (Calls::default(), lab.clock.now() + Duration::from_secs(30));
    let result = "r".repeat(300_000);
    let work = async |attempt: Attempt| {
        for name in ["invoice", "label"] {
            attempt
                .step(name, calls.returning("s".repeat(60_000)))
                .await?;
        }
        Ok(Transaction::new().returning(result.clone()))
    };
    for done in [
        Done::Completed(result.clone()),
        Done::Duplicate(Some(result.clone())),
    ] {
        assert!(idempotency.run(KEY, &(), deadline, work).await.unwrap() == done);
    }
    assert!(!lab.record(CALL).await.unwrap().contains_key("steps"));
    assert_eq!(calls.made(), 2);
}

#[tokio::test]
async fn a_result_is_stored_natively_up_to_256_kib_of_json() {
    let lab = Lab::new().await;
    let store = lab.store().result_format(ResultFormat::Native);
    let idempotency = lab.builder_on(store).build().unwrap();
    for (key, bytes, is_native) in [
        ("fits", 256 * 1_024, true),
        ("over", 256 * 1_024 + 1, false),
    ] {
        let result = "r".repeat(bytes - r#""""#.len());
        let work = async || Ok(Transaction::new().returning(result.clone()));
        lab.run_under(&idempotency, key, work).await.unwrap();
        let stored = match is_native {
            true => result,
            false => json!(result).to_string(),
        };
        let record = lab.record(&called(key)).await.unwrap();
        assert!(record["data"] == text(&stored), "{key}");
    }
}

#[tokio::test]
async fn a_slow_commit_is_reported_apart_from_the_time_of_the_handler() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    let (send, sent) = std::sync::mpsc::channel();
    let builder = lab.builder().observer(move |report: &Report| {
        let times = (report.handler_duration, report.commit_duration);
        send.send((times, report.duration)).unwrap();
    });
    let (handler, commit) = (Duration::from_secs(3), Duration::from_secs(2));
    lab.wire.next(COMMIT, Fault::SlowToAnswer(commit));
    let work = async || {
        lab.clock.advance(handler);
        Ok(pay(&lab.tables, &lab.payment()).returning(String::new()))
    };
    let idempotency = builder.build().unwrap();
    drive(&lab, lab.run(&idempotency, &(), work)).await.unwrap();
    let expected = ((Some(handler), Some(commit)), handler + commit);
    assert_eq!(sent.try_recv().unwrap(), expected);
}

#[tokio::test]
async fn a_table_with_a_composite_key_keeps_records_under_the_sort_key() {
    let lab = Lab::new().await;
    let table = lab.create_table("composite", &["pk", "sk"]).await;
    let store = DynamoDbStore::new(lab.client.clone(), &table)
        .composite_key("pk", "done", "sk")
        .attribute_names(AttributeNames::default().expiration("ttl"));
    let idempotency = lab.builder_on(store).build().unwrap();
    let paid = lab.pay(&idempotency).await.unwrap();
    assert_eq!(paid, Done::Completed("paid".to_owned()));
    let again = lab.pay(&idempotency).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
    let failed = lab
        .run_under(&idempotency, "other", async || Err("no".into()))
        .await;
    assert_eq!(failed.unwrap_err().kind(), ErrorKind::Handler);
    let items = lab.items(&table).await;
    assert_eq!(items.len(), 1);
    assert_eq!(items[0]["pk"], text("done"));
    assert_eq!(items[0]["sk"], AttributeValue::S(format!("tests#{CALL}")));
}

#[tokio::test]
async fn a_table_with_a_fixed_sort_key_keeps_records_under_the_partition_key() {
    let lab = Lab::new().await;
    let table = lab.create_table("single", &["PK", "SK"]).await;
    let store = DynamoDbStore::new(lab.client.clone(), &table).fixed_sort_key("PK", "SK", "done");
    let idempotency = lab.builder_on(store).build().unwrap();
    assert_eq!(
        lab.pay(&idempotency).await.unwrap(),
        Done::Completed("paid".to_owned())
    );
    assert_eq!(
        lab.pay(&idempotency).await.unwrap(),
        Done::Duplicate(Some("paid".to_owned()))
    );
    let items = lab.items(&table).await;
    assert_eq!(items[0]["PK"], AttributeValue::S(format!("tests#{CALL}")));
    assert_eq!(items[0]["SK"], text("done"));
}

#[derive(Debug)]
struct NoCredentials;

impl ProvideCredentials for NoCredentials {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::ready(Err(CredentialsError::not_loaded("there are none")))
    }
}

/// Pays at its own endpoint, with these credentials.
async fn pay_at(
    lab: &Lab,
    endpoint: &str,
    credentials: impl ProvideCredentials + 'static,
) -> lambda_idempotency::Error {
    let config = aws_sdk_dynamodb::Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(Region::new("eu-west-1"))
        .endpoint_url(endpoint)
        .credentials_provider(credentials)
        .http_client(lab.wire.clone())
        .build();
    let store = DynamoDbStore::new(Client::from_conf(config), "records");
    let idempotency = lab.builder_on(store).build().unwrap();
    lab.pay(&idempotency).await.unwrap_err()
}

#[tokio::test]
async fn missing_credentials_or_a_closed_port_are_reported_as_not_sent() {
    // Bound, but not listening.
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", socket.local_addr().unwrap());
    drop(socket);
    let credentials = Credentials::new("test", "test", None, None, "tests");
    let lab = Lab::new().await;
    for error in [
        pay_at(&lab, &endpoint, NoCredentials).await,
        pay_at(&lab, &endpoint, credentials).await,
    ] {
        assert_eq!(error.kind(), ErrorKind::Store, "{error:?}");
        assert!(
            format!("{error:#}").contains("it was not sent"),
            "{error:#}"
        );
    }
}

/// Provides credentials from the second call on.
#[derive(Debug, Default)]
struct FailsOnce(AtomicBool);

impl ProvideCredentials for FailsOnce {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        let has_failed = self.0.swap(true, Ordering::Relaxed);
        future::ProvideCredentials::ready(if has_failed {
            Ok(Credentials::new("test", "test", None, None, "tests"))
        } else {
            Err(CredentialsError::provider_error("not yet"))
        })
    }
}

#[tokio::test]
async fn credentials_that_fail_once_cost_no_message() {
    let lab = Lab::new().await;
    let config = lab.client.config().to_builder();
    let config = config.credentials_provider(FailsOnce::default());
    let client = Client::from_conf(config.build());
    let store = DynamoDbStore::new(client, &lab.tables.records);
    let idempotency = lab.builder_on(store).build().unwrap();
    lab.pay(&idempotency).await.unwrap();
    assert_eq!(lab.balance("a").await, 10);
}

/// Refuses every request before it is written.
#[derive(Debug)]
struct RefusesAll;

impl Intercept for RefusesAll {
    fn name(&self) -> &'static str {
        "RefusesAll"
    }

    fn read_before_execution(
        &self,
        _: &BeforeSerializationInterceptorContextRef<'_>,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        Err("not today".into())
    }
}

#[tokio::test]
async fn an_impossible_request_is_not_retried() {
    let lab = Lab::new().await;
    let config = lab.client.config().to_builder().interceptor(RefusesAll);
    let client = Client::from_conf(config.build());
    let store = DynamoDbStore::new(client, &lab.tables.records);
    let idempotency = lab.builder_on(store).build().unwrap();
    let told = format!("{:#}", lab.pay(&idempotency).await.unwrap_err());
    assert!(told.contains("it was not sent"), "{told}");
    assert!(told.contains("not today"), "{told}");
    // The request that takes the key, and the one that settles it.
    assert_eq!(lab.take_report().requests, 2);
}

#[tokio::test]
async fn an_sdk_error_that_repeats_the_request_is_reported_without_it() {
    let credentials = Credentials::new("test", "test", None, None, "tests");
    let error = pay_at(&Lab::new().await, "nonsense", credentials).await;
    let told = format!("{error:#}");
    assert!(told.contains("endpoint must contain scheme"), "{told}");
    assert!(
        !told.contains("tests#") && !told.contains("TableName"),
        "{told}"
    );
}

#[tokio::test]
async fn records_are_found_if_the_answer_names_their_table_in_another_way() {
    let lab = Lab::new().await;
    let answer = json!({
        "Responses": { "records": [{ "id": { "S": "done" }, "status": { "S": "COMPLETED" } }] },
        "UnprocessedKeys": { "records": { "Keys": [{ "id": { "S": "unread" } }] } },
    });
    lab.wire.next("BatchGetItem", Fault::Answer(200, answer));
    let arn = "arn:aws:dynamodb:us-east-1:123456789012:table/records";
    let store = DynamoDbStore::new(lab.client.clone(), arn);
    let views = store.read_group(&["done", "unread"]).await.unwrap();
    assert!(
        matches!(views[..], [Some(RecordView::Record(_)), None]),
        "{views:?}"
    );
}
