//! The clients of AWS, from the usual environment and configuration files.

use std::cell::RefCell;
use std::collections::HashMap;
use std::error::Error;
use std::hash::Hash;
use std::time::Duration;

use aws_config::BehaviorVersion;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_sdk_dynamodb::types::TableDescription;
use lambda_idempotency::DynamoDbStore;
use lambda_idempotency::internal::{Failure as StoreFailure, StoreError};

use crate::arn::region;
use crate::failure::Failure;
use crate::interrupt;

/// The time after which a reply counts as lost. By default, the SDK waits without an end.
const ATTEMPT_TIMEOUT: Duration = Duration::from_mins(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses before a read of records is repeated.
const PAUSES_MILLIS: [u64; 5] = [50, 100, 200, 400, 800];
/// The further pauses while the table throttles.
const THROTTLED_PAUSES_MILLIS: [u64; 2] = [1_600, 3_200];

/// Returns a store with the same long timeout as the other clients. Its first request includes the
/// time to get credentials.
pub(crate) fn store(client: aws_sdk_dynamodb::Client, table: &str) -> DynamoDbStore {
    DynamoDbStore::new(client, table)
        .connect_timeout(CONNECT_TIMEOUT)
        .attempt_timeout(ATTEMPT_TIMEOUT)
}

/// Repeats a read of records that fails, unless that can't help. The store turns the SDK's retries
/// off.
pub(crate) async fn retry_read<T, E: Error + 'static>(
    read: impl AsyncFn() -> Result<T, E>,
) -> Result<T, E> {
    for (at, pause) in PAUSES_MILLIS
        .into_iter()
        .chain(THROTTLED_PAUSES_MILLIS)
        .enumerate()
    {
        let end = read().await;
        let is_repeated = |error: &E| match find_store_failure(error) {
            Some(StoreFailure::Throttled) => true,
            Some(StoreFailure::Rejected) | None => false,
            Some(_) => at < PAUSES_MILLIS.len(),
        };
        if !end.as_ref().is_err_and(is_repeated) || interrupt::is_asked() {
            return end;
        }
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    read().await
}

/// Returns how the store has failed, if this error or one of its causes is the store's.
fn find_store_failure(error: &(dyn Error + 'static)) -> Option<StoreFailure> {
    let mut causes = std::iter::successors(Some(error), |&error| error.source());
    causes.find_map(|cause| cause.downcast_ref().map(StoreError::failure))
}

/// A client for each service.
pub(crate) struct Clients {
    pub(crate) cloudformation: aws_sdk_cloudformation::Client,
    pub(crate) dynamodb: aws_sdk_dynamodb::Client,
    pub(crate) iam: aws_sdk_iam::Client,
    pub(crate) lambda: aws_sdk_lambda::Client,
    pub(crate) sqs: aws_sdk_sqs::Client,
    /// The answers of IAM, by role, action and resource.
    pub(crate) allowed: Answers<[String; 3], bool>,
    pub(crate) tables: Answers<String, TableDescription>,
    /// The reserved concurrency of functions.
    pub(crate) reserved: Answers<String, Option<u64>>,
}

/// A cache of AWS's answers. Functions that share an outbox would otherwise cause the same
/// requests.
pub(crate) struct Answers<Q, A>(RefCell<HashMap<Q, A>>);

impl<Q: Eq + Hash, A: Clone> Answers<Q, A> {
    fn new() -> Self {
        Self(RefCell::default())
    }

    /// Returns the answer to a question, and asks only if there is none yet.
    pub(crate) async fn to<E>(
        &self,
        question: Q,
        ask: impl Future<Output = Result<A, E>>,
    ) -> Result<A, E> {
        if let Some(known) = self.0.borrow().get(&question) {
            return Ok(known.clone());
        }
        let answer = ask.await?;
        self.0.borrow_mut().insert(question, answer.clone());
        Ok(answer)
    }
}

impl Clients {
    /// Creates the clients. Fails if one of these resources is in another Region, because requests
    /// would reach a resource with the same name in the configured Region.
    pub(crate) async fn connect_for(
        names: impl IntoIterator<Item = &String>,
    ) -> Result<Self, Failure> {
        let clients = Self::connect().await;
        for name in names {
            if let (Some(named), Some(own)) = (region(name), clients.sqs.config().region())
                && named != own.as_ref()
            {
                return Err(Failure::new(format!(
                    "{name} is in {named}, but the CLI works in {own}: set AWS_REGION={named}, and \
                     name only resources of that Region"
                )));
            }
        }
        Ok(clients)
    }

    pub(crate) async fn connect() -> Self {
        let timeouts = TimeoutConfig::builder().operation_attempt_timeout(ATTEMPT_TIMEOUT);
        let config = aws_config::defaults(BehaviorVersion::latest());
        let config = config.timeout_config(timeouts.build()).load().await;
        // Retry more often than usual, because a throttled table is a common reason for a redrive.
        let patient = RetryConfig::standard()
            .with_max_attempts(PAUSES_MILLIS.len() as u32 + 1)
            .with_initial_backoff(Duration::from_millis(PAUSES_MILLIS[0]));
        let dynamodb_config =
            aws_sdk_dynamodb::config::Builder::from(&config).retry_config(patient);
        Self {
            cloudformation: aws_sdk_cloudformation::Client::new(&config),
            dynamodb: aws_sdk_dynamodb::Client::from_conf(dynamodb_config.build()),
            iam: aws_sdk_iam::Client::new(&config),
            lambda: aws_sdk_lambda::Client::new(&config),
            sqs: aws_sdk_sqs::Client::new(&config),
            allowed: Answers::new(),
            tables: Answers::new(),
            reserved: Answers::new(),
        }
    }
}
