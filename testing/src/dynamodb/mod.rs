//! The DynamoDB of a test: an emulator inside this process, or the endpoint that the environment
//! names.
//!
//! The SDK clients of a sandbox reach an emulator through `strict`, which rejects what the real
//! DynamoDB would reject. `raw` copies and reads the embedded emulator without the SDK.

mod expressions;
mod raw;
mod rejection;
mod strict;

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::retry::{RetryConfig, RetryPartition};
use aws_sdk_dynamodb::config::{
    BehaviorVersion, Builder, Credentials, HttpClient, Region, SharedHttpClient,
};

use self::raw::Raw;
use crate::TestError;
#[cfg(feature = "embedded")]
use crate::embedded::Server;
use crate::failure::Failure;
use crate::tables::Schemas;

/// The variable that names a DynamoDB. A sandbox empties its tables, so the kit ignores the SDK's
/// variables, which a user exports to run the function on data that should stay.
const ENDPOINT: &str = "LAMBDA_IDEMPOTENCY_TEST_ENDPOINT";

/// A DynamoDB for tests. It is embedded in this process, unless `LAMBDA_IDEMPOTENCY_TEST_ENDPOINT`
/// holds the address of another one. The test kit ignores `AWS_ENDPOINT_URL` and
/// `AWS_ENDPOINT_URL_DYNAMODB`.
///
/// That address can belong to DynamoDB Local, LocalStack, another emulator, or DynamoDB itself. On
/// an emulator, a sandbox first deletes all items from its tables. On AWS, it fails to start if one
/// of its tables has items. An `https:` address needs the `https` feature.
///
/// ```
/// use lambda_idempotency_testing::{DynamoDb, TestError, create_table};
///
/// # async fn example() -> Result<(), TestError> {
/// let dynamodb = DynamoDb::start()?;
/// let client = dynamodb.client(dynamodb.http()).await;
/// create_table(&client, "orders", &["order_id"]).await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct DynamoDb {
    endpoint: String,
    /// Whether the address looks like that of an emulator, whose data a sandbox may delete.
    pub(crate) is_emulator: bool,
    raw: Arc<OnceLock<Raw>>,
    #[cfg(feature = "embedded")]
    server: Option<Arc<Server>>,
}

impl DynamoDb {
    /// Returns the DynamoDB that the environment specifies, or starts an embedded one.
    ///
    /// # Errors
    ///
    /// If the address is not a URL, or if no loopback port is free.
    pub fn start() -> Result<Self, TestError> {
        match std::env::var(ENDPOINT)
            .ok()
            .filter(|url| !url.trim().is_empty())
        {
            Some(url) => Self::at(&url),
            None => Self::embedded(),
        }
    }

    /// Returns the DynamoDB at this address.
    ///
    /// # Errors
    ///
    /// If the address is not a URL.
    pub fn at(url: &str) -> Result<Self, TestError> {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            return Err(Failure::text(format!(
                "{ENDPOINT} is {url:?}, which is not a URL such as http://127.0.0.1:8000"
            )));
        }
        if url.starts_with("https://") && cfg!(not(feature = "https")) {
            return Err(Failure::text(format!(
                "{ENDPOINT} is {url:?}: turn on the feature `https` of lambda-idempotency-testing"
            )));
        }
        Ok(Self {
            endpoint: url.to_owned(),
            is_emulator: is_emulator(url),
            raw: Arc::default(),
            #[cfg(feature = "embedded")]
            server: None,
        })
    }

    /// Starts an empty DynamoDB inside this process. It stops when the last clone of the returned
    /// value is dropped.
    ///
    /// # Errors
    ///
    /// If no loopback port is free.
    #[cfg(feature = "embedded")]
    pub fn embedded() -> Result<Self, TestError> {
        Ok(Self::served_by(Server::in_memory()?))
    }

    /// Fails: this build has no embedded DynamoDB.
    ///
    /// # Errors
    ///
    /// Always.
    #[cfg(not(feature = "embedded"))]
    pub fn embedded() -> Result<Self, TestError> {
        Err(Failure::text(format!(
            "there is no DynamoDB: set {ENDPOINT}, or turn on the feature `embedded` of \
             lambda-idempotency-testing"
        )))
    }

    /// Returns the DynamoDB of this server.
    #[cfg(feature = "embedded")]
    pub fn served_by(server: Server) -> Self {
        Self {
            endpoint: server.endpoint(),
            is_emulator: true,
            raw: Arc::default(),
            server: Some(Arc::new(server)),
        }
    }

    /// Returns whether this DynamoDB runs inside this process, so that its tables are lost when the
    /// process exits.
    pub fn is_embedded(&self) -> bool {
        #[cfg(feature = "embedded")]
        return self.server.is_some();
        #[cfg(not(feature = "embedded"))]
        false
    }

    /// Returns a connection that bypasses the SDK. Its requests are not signed, so it works only
    /// with the embedded DynamoDB.
    pub(crate) fn raw(&self) -> &Raw {
        self.raw.get_or_init(|| Raw::at(&self.endpoint))
    }

    /// Returns its address.
    pub fn endpoint(&self) -> &str {
        &self.endpoint
    }

    /// Creates a DynamoDB client that sends its requests through this HTTP client.
    ///
    /// The client uses the credentials and the Region of the environment only for an `https:`
    /// address on another machine. It never sends them to a local emulator.
    pub async fn client(&self, http: impl HttpClient + 'static) -> Client {
        #[cfg(feature = "https")]
        if !self.is_emulator {
            let config = aws_config::defaults(BehaviorVersion::latest())
                .http_client(http)
                .endpoint_url(&self.endpoint);
            return Client::new(&config.load().await);
        }
        Client::from_conf(self.config(http).build())
    }

    /// Creates a client with very short pauses between its retries, if this is an emulator. Real
    /// pauses would count against the function's timeout.
    pub(crate) async fn quick_client(&self, http: impl HttpClient + 'static) -> Client {
        if !self.is_emulator {
            return self.client(http).await;
        }
        let retries = RetryConfig::standard().with_max_backoff(Duration::from_millis(2));
        // By default, all clients share one budget of retries, which the outages of other cases
        // would use up.
        let budget = RetryPartition::custom("sandbox").build();
        let config = self.config(http).retry_config(retries);
        Client::from_conf(config.retry_partition(budget).build())
    }

    fn config(&self, http: impl HttpClient + 'static) -> Builder {
        aws_sdk_dynamodb::Config::builder()
            .behavior_version(BehaviorVersion::latest())
            .http_client(http)
            .endpoint_url(&self.endpoint)
            .region(Region::from_static("eu-west-1"))
            .credentials_provider(Credentials::new("test", "test", None, None, "test"))
    }

    /// Creates an HTTP client that can reach this DynamoDB. It ignores the proxy settings of the
    /// environment, because a proxy would look for the loopback address on its own machine.
    pub fn http(&self) -> SharedHttpClient {
        let builder = aws_smithy_http_client::Builder::new();
        #[cfg(feature = "https")]
        if self.endpoint.starts_with("https:") {
            use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
            return builder
                .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
                .build_https();
        }
        builder.build_http()
    }

    /// Creates an HTTP client that rejects the requests which DynamoDB would reject, but an
    /// emulator accepts.
    pub(crate) fn strict_http(&self, schemas: &Schemas) -> SharedHttpClient {
        if self.is_emulator {
            SharedHttpClient::new(strict::Strict {
                inner: self.http(),
                schemas: schemas.clone().into(),
            })
        } else {
            self.http()
        }
    }
}

impl fmt::Debug for DynamoDb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamoDb")
            .field("endpoint", &self.endpoint)
            .finish_non_exhaustive()
    }
}

/// Returns whether this is an emulator: on this machine, or reached without encryption.
fn is_emulator(endpoint: &str) -> bool {
    let Some(authority) = endpoint.strip_prefix("https://") else {
        return true;
    };
    ["127.0.0.1", "localhost", "[::1]"].iter().any(|host| {
        let rest = authority.strip_prefix(host);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emulator_is_used_without_the_environment_s_credentials() {
        for emulator in [
            "http://127.0.0.1:8000",
            "http://dynamodb-local:8000",
            "https://localhost",
            "https://[::1]:4566/",
        ] {
            assert!(is_emulator(emulator), "{emulator}");
        }
        for elsewhere in [
            "https://dynamodb.eu-west-1.amazonaws.com",
            "https://localhost.example.com",
            "https://127.0.0.1.example.com:80",
        ] {
            assert!(!is_emulator(elsewhere), "{elsewhere}");
        }
    }
}
