//! The SDK's own HTTP client: its timeouts, and connections that are never made.

use std::net::TcpListener;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::interceptors::BeforeTransmitInterceptorContextRef;
use aws_sdk_dynamodb::config::timeout::TimeoutConfig;
use aws_sdk_dynamodb::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_dynamodb::error::BoxError;
use lambda_idempotency::{Clock as _, DynamoDbStore, ErrorKind, Idempotency, Snapshot};
use lambda_idempotency_testing::DynamoDb;

use crate::support::{Fault, Lab, is_child_with, text};

const SHORT: Duration = Duration::from_millis(20);
const LONG: Duration = Duration::from_mins(1);

/// The variable that Lambda sets for a function.
const ON_LAMBDA: &str = "AWS_LAMBDA_RUNTIME_API";

/// The operation of each request of a client, the Region of its signature, and its timeouts.
#[derive(Clone, Debug, Default)]
pub struct Seen(pub Arc<Mutex<Vec<(String, String, TimeoutConfig)>>>);

impl Intercept for Seen {
    fn name(&self) -> &'static str {
        "Seen"
    }

    fn read_before_transmit(
        &self,
        context: &BeforeTransmitInterceptorContextRef<'_>,
        _: &RuntimeComponents,
        config: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        let header = |name| context.request().headers().get(name).unwrap();
        let operation = header("x-amz-target").replace("AmazonSQS.", "");
        let region = header("authorization")
            .split('/')
            .nth(2)
            .unwrap()
            .to_owned();
        let timeouts = config.load::<TimeoutConfig>().unwrap().clone();
        self.0.lock().unwrap().push((operation, region, timeouts));
        Ok(())
    }
}

async fn client_of(url: &str) -> Client {
    let dynamodb = DynamoDb::at(url).unwrap();
    dynamodb.client(dynamodb.http()).await
}

/// Returns a server that never answers, and its port.
fn silent_server() -> (TcpListener, u16) {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = server.local_addr().unwrap().port();
    (server, port)
}

/// Sends one request, and returns its error.
async fn error_of(store: &DynamoDbStore) -> String {
    let idempotency = Idempotency::builder(store.clone()).consumer("tests");
    let failed = idempotency.build().unwrap().warm_up().await;
    failed.unwrap_err().to_string()
}

#[tokio::test]
async fn the_store_allows_one_second_to_connect_and_two_for_a_request() {
    let (lab, seen) = (Lab::new().await, Seen::default());
    let config = lab.client.config().to_builder().interceptor(seen.clone());
    lab.wire.always("GetItem", Fault::Refused);
    error_of(&DynamoDbStore::new(
        Client::from_conf(config.build()),
        "records",
    ))
    .await;
    let (.., timeouts) = seen.0.lock().unwrap().remove(0);
    assert_eq!(
        [
            timeouts.connect_timeout(),
            timeouts.operation_attempt_timeout()
        ],
        [1, 2].map(|seconds| Some(Duration::from_secs(seconds)))
    );
}

#[tokio::test]
async fn the_timeouts_of_the_store_replace_all_of_the_client() {
    let (_server, port) = silent_server();
    let client = client_of(&format!("http://127.0.0.1:{port}")).await;
    let at_once = Duration::from_millis(1);
    for own in [
        TimeoutConfig::builder().operation_timeout(at_once),
        TimeoutConfig::builder().read_timeout(at_once),
    ] {
        let config = client.config().to_builder().timeout_config(own.build());
        let store = DynamoDbStore::new(Client::from_conf(config.build()), "records")
            .connect_timeout(LONG)
            .attempt_timeout(Duration::from_millis(200));
        let error = error_of(&store).await;
        assert!(error.contains("after 200ms"), "{error}");
        assert!(error.contains("includes loading credentials"), "{error}");
    }
}

#[tokio::test]
async fn a_snapshot_that_times_out_gets_no_advice_on_the_store_s_timeouts() {
    let (_server, port) = silent_server();
    let client = client_of(&format!("http://127.0.0.1:{port}")).await;
    let own = TimeoutConfig::builder().operation_timeout(SHORT).build();
    let client = Client::from_conf(client.config().to_builder().timeout_config(own).build());
    let get = client
        .get_item()
        .table_name("accounts")
        .key("id", text("a"));
    let error = Snapshot::<serde_json::Value>::read(get).await.unwrap_err();
    let error = format!("{error:#}");
    assert!(
        error.contains("after 20ms") && !error.contains("attempt_timeout"),
        "{error}"
    );
}

#[tokio::test]
async fn a_commit_to_a_name_that_does_not_resolve_was_not_sent() {
    let lab = Lab::claiming_at_commit().await;
    // No query can hold a label of more than 63 bytes, so the resolver refuses it without asking.
    let client = client_of(&format!("http://{}.invalid", "a".repeat(64))).await;
    let store = DynamoDbStore::new(client, "records").attempt_timeout(LONG);
    let idempotency = lab.builder_on(store.connect_timeout(LONG)).build().unwrap();
    let error = lab.pay(&idempotency).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store, "{error}");
    let told = error.to_string();
    for part in ["the commit failed", "it was not sent", "dns error"] {
        assert!(told.contains(part), "{told}");
    }
}

#[test]
fn blocked_threads_are_named_for_as_long_as_no_name_resolves() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(1);
    runtime.build().unwrap().block_on(async {
        let (_server, port) = silent_server();
        let client = client_of(&format!("http://localhost:{port}")).await;
        let store = DynamoDbStore::new(client, "records")
            .connect_timeout(SHORT)
            .attempt_timeout(LONG);
        // A dropped handler leaves this behind.
        let (answer, call) = mpsc::channel::<()>();
        drop(tokio::task::spawn_blocking(move || call.recv()));

        let first = error_of(&store).await;
        assert!(first.contains("it was not sent"), "{first}");
        assert!(!first.contains("spawn_blocking"), "{first}");
        error_of(&store).await;
        for _ in 0..30 {
            let error = error_of(&store).await;
            assert!(error.contains("spawn_blocking"), "{error}");
        }

        let store = store.connect_timeout(LONG).attempt_timeout(SHORT);
        let error = error_of(&store).await;
        assert!(error.contains("spawn_blocking"), "{error}");

        drop(answer);
        for _ in 0..3 {
            tokio::task::spawn_blocking(|| ()).await.unwrap();
            let error = error_of(&store).await;
            assert!(!error.contains("spawn_blocking"), "{error}");
        }
    });
}

/// Runs a test while the only blocking thread is held.
fn with_blocked_threads(test: impl AsyncFnOnce(&Lab)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(1);
    runtime.build().unwrap().block_on(async {
        let lab = Lab::new().await;
        let (_answer, call) = mpsc::channel::<()>();
        drop(tokio::task::spawn_blocking(move || call.recv()));
        test(&lab).await;
    });
}

#[test]
fn handlers_that_wait_for_a_blocked_thread_name_it() {
    with_blocked_threads(async |lab| {
        let idempotency = lab.idempotency();
        for round in 0..5 {
            let deadline = lab.clock.now() + 10 * SHORT;
            let waiting = async |_| {
                tokio::time::sleep(20 * SHORT).await;
                lab.clock.advance(9 * SHORT);
                Ok(tokio::task::spawn_blocking(|| ()).await?)
            };
            let ended = idempotency.run(round.to_string(), &(), deadline, waiting);
            let error = ended.await.unwrap_err().to_string();
            assert_eq!(error.contains("spawn_blocking"), round >= 2, "{error}");
            assert_eq!(error.contains("lower the batch size"), round < 2, "{error}");
        }
    });
}

#[test]
fn a_timeout_of_the_handler_s_own_names_a_blocked_thread() {
    with_blocked_threads(async |lab| {
        let idempotency = lab.idempotency();
        for round in 0..3 {
            let waiting = async || {
                let call = tokio::task::spawn_blocking(String::new);
                let timed = tokio::time::timeout(Duration::from_millis(500), call).await;
                let result = match round {
                    0 => timed??,
                    1 => timed.map_err(|_| "no answer")??,
                    _ => timed.map_err(std::io::Error::from)??,
                };
                Ok(lambda_idempotency::Transaction::new().returning(result))
            };
            let error = lab.run_under(&idempotency, "k", waiting).await.unwrap_err();
            assert_eq!(
                error.to_string().contains("spawn_blocking"),
                round == 2,
                "{error}"
            );
        }
    });
}

#[test]
fn a_broken_connection_is_not_blamed_on_blocked_threads() {
    with_blocked_threads(async |lab| {
        lab.store_fails(&Fault::Reset);
        let store = lab.store();
        for _ in 0..5 {
            let error = error_of(&store).await;
            assert!(!error.contains("spawn_blocking"), "{error}");
        }
    });
}

#[tokio::test]
async fn handlers_that_fail_do_not_end_a_function_whose_threads_are_free() {
    if !is_child_with(&[(ON_LAMBDA, "unused")]) {
        return;
    }
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    for _ in 0..5 {
        let failed = lab.run(&idempotency, &(), async || Err("no funds".into()));
        let error = failed.await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Handler);
        assert!(!error.to_string().contains("spawn_blocking"), "{error}");
        tokio::task::spawn_blocking(|| ()).await.unwrap();
    }
}

/// Lets many requests in a row wait in vain for a host name, and prints the error of each.
async fn print_errors_of_unresolved_requests() {
    let (_server, port) = silent_server();
    let client = client_of(&format!("http://localhost:{port}")).await;
    let store = DynamoDbStore::new(client, "records")
        .connect_timeout(Duration::from_millis(1))
        .attempt_timeout(LONG);
    for _ in 0..50 {
        println!("{}", error_of(&store).await);
    }
}

#[test]
fn a_function_names_its_blocked_threads_before_it_ends_its_process() {
    if std::env::var_os(ON_LAMBDA).is_some() {
        return with_blocked_threads(async |_| print_errors_of_unresolved_requests().await);
    }
    let run = as_if_on_lambda("a_function_names_its_blocked_threads");
    assert_eq!(run.status.code(), Some(1), "{run:?}");
    assert!(
        String::from_utf8_lossy(&run.stdout).contains("spawn_blocking"),
        "{run:?}"
    );
    assert!(
        String::from_utf8_lossy(&run.stderr).contains("Lambda starts a new one"),
        "{run:?}"
    );
}

#[test]
fn one_idempotency_that_must_not_end_the_process_keeps_the_others_from_it() {
    if is_child_with(&[(ON_LAMBDA, "unused")]) {
        with_blocked_threads(async |lab| {
            let builder = lab.builder().exit_if_threads_are_blocked(false);
            builder.build().unwrap();
            print_errors_of_unresolved_requests().await;
        });
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_function_whose_threads_stay_blocked_ends_its_process() {
    for test in [
        "blocked_threads_are_named",
        "handlers_that_wait_for_a_blocked",
    ] {
        let run = as_if_on_lambda(test);
        let said = String::from_utf8_lossy(&run.stderr);
        assert_eq!(run.status.code(), Some(1), "{said}");
        assert!(said.contains("Lambda starts a new one"), "{said}");
    }
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn a_function_that_has_turned_the_exit_off_keeps_its_process() {
    if std::env::var_os(ON_LAMBDA).is_none() {
        let run = as_if_on_lambda("a_function_that_has_turned_the_exit_off");
        let said = String::from_utf8_lossy(&run.stdout);
        assert!(run.status.success() && said.contains("1 passed"), "{run:?}");
        return;
    }
    with_blocked_threads(async |lab| {
        let builder = lab.builder().exit_if_threads_are_blocked(false);
        builder.build().unwrap();
    });
    blocked_threads_are_named_for_as_long_as_no_name_resolves();
    handlers_that_wait_for_a_blocked_thread_name_it();
}

/// Runs the test whose name begins like this in a process of its own, which takes itself for a
/// Lambda function.
fn as_if_on_lambda(test: &str) -> Output {
    Command::new(std::env::current_exe().unwrap())
        .arg(format!("store::connections::{test}"))
        .args(["--include-ignored", "--nocapture"])
        .env(ON_LAMBDA, "unused")
        // A process that exits deletes no table, so it uses the embedded DynamoDB.
        .env_remove("LAMBDA_IDEMPOTENCY_TEST_ENDPOINT")
        .output()
        .unwrap()
}
