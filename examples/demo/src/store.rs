//! The DynamoDB that the events run on: one within this process, or the one at an endpoint.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use anyhow::{Context as _, Error, bail};
use aws_config::environment::EnvironmentVariableCredentialsProvider;
use aws_config::meta::credentials::CredentialsProviderChain;
use aws_config::profile::ProfileFileCredentialsProvider;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::{BehaviorVersion, Config, Credentials, Region, SharedHttpClient};
use aws_smithy_http_client::Connector;
use aws_smithy_http_client::proxy::ProxyConfig;
use aws_smithy_http_client::tls::{Provider, rustls_provider::CryptoMode};
use aws_smithy_runtime_api::client::http::{SharedHttpConnector, http_client_fn};
use lambda_idempotency_testing::wire::Wire;
use lambda_idempotency_testing::{DynamoDb, ManualClock, Server};

const ENDPOINT: &str = "AWS_ENDPOINT_URL_DYNAMODB";

/// The store, and a client of it.
pub(crate) struct Store {
    client: Client,
    place: String,
    server: Option<Server>,
}

impl Store {
    /// Opens the store that the environment names, or an embedded one.
    pub(crate) async fn open(keep: Option<&Path>) -> anyhow::Result<Self> {
        match (endpoint()?, keep) {
            (Some(_), Some(_)) => bail!(
                "--keep is for the database within this process, but {ENDPOINT} names another: \
                 leave one of them out"
            ),
            (Some(endpoint), None) => Ok(Self {
                client: client_for(&endpoint),
                place: format!("the DynamoDB at {endpoint}"),
                server: None,
            }),
            (None, keep) => Self::embedded(keep).await,
        }
    }

    async fn embedded(keep: Option<&Path>) -> anyhow::Result<Self> {
        let (server, place) = match keep {
            None => (
                Server::in_memory().map_err(Error::from_boxed)?,
                "in memory".to_owned(),
            ),
            Some(file) => (kept(file)?, format!("kept in {}", file.display())),
        };
        let dynamodb = DynamoDb::at(&server.endpoint()).map_err(Error::from_boxed)?;
        Ok(Self {
            client: dynamodb.client(dynamodb.http()).await,
            place: format!("an embedded DynamoDB ({place})"),
            server: Some(server),
        })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns a client, and the wire that notes its requests.
    pub(crate) fn watched(&self) -> (Client, Wire) {
        let config = self.client.config();
        let wire = Wire::new(
            config.http_client().unwrap_or_else(default_http),
            ManualClock::new(),
        );
        (
            Client::from_conf(config.to_builder().http_client(wire.clone()).build()),
            wire,
        )
    }

    /// Returns the place of the data, for a person.
    pub(crate) fn place(&self) -> &str {
        &self.place
    }

    /// Ends the server within this process, if there is one.
    pub(crate) async fn close(self) {
        drop(self.client);
        if let Some(server) = self.server {
            server.close().await;
        }
    }
}

fn endpoint() -> anyhow::Result<Option<String>> {
    let Some(endpoint) = std::env::var(ENDPOINT)
        .ok()
        .filter(|url| !url.trim().is_empty())
    else {
        return Ok(None);
    };
    if !endpoint.starts_with("http://") && !endpoint.starts_with("https://") {
        bail!("{ENDPOINT} is {endpoint:?}: it must be a URL such as http://127.0.0.1:8000");
    }
    Ok(Some(endpoint))
}

fn client_for(endpoint: &str) -> Client {
    let region = ["AWS_REGION", "AWS_DEFAULT_REGION"]
        .into_iter()
        .find_map(|name| std::env::var(name).ok().filter(|region| !region.is_empty()))
        .unwrap_or_else(|| "us-east-1".to_owned());
    let credentials = CredentialsProviderChain::first_try(
        "environment",
        EnvironmentVariableCredentialsProvider::new(),
    )
    .or_else("profile", ProfileFileCredentialsProvider::builder().build())
    // An emulator wants some credentials, and accepts any.
    .or_else(
        "dummy",
        Credentials::new("demo", "demo", None, None, "demo"),
    );
    let configuration = Config::builder()
        .behavior_version(BehaviorVersion::latest())
        .endpoint_url(endpoint)
        .region(Region::new(region))
        .credentials_provider(credentials)
        .build();
    Client::from_conf(configuration)
}

/// Creates an HTTP client like the SDK's own, which uses the proxies of the environment.
fn default_http() -> SharedHttpClient {
    let builder = Connector::builder().proxy_config(ProxyConfig::from_env());
    let connector = SharedHttpConnector::new(
        builder
            .tls_provider(Provider::Rustls(CryptoMode::AwsLc))
            .build(),
    );
    http_client_fn(move |_, _| connector.clone())
}

/// Opens the file, or creates it.
fn kept(file: &Path) -> anyhow::Result<Server> {
    check_file(file)
        .and_then(|()| Server::in_file(file).map_err(Error::from_boxed))
        .with_context(|| format!("can't keep the database in {}", file.display()))
}

/// Refuses a path that SQLite would overwrite, or reject without a reason.
fn check_file(file: &Path) -> anyhow::Result<()> {
    const SQLITE: &[u8] = b"SQLite format 3\0";
    let found = match fs::metadata(file) {
        Ok(found) => found,
        Err(error) if error.kind() == ErrorKind::NotFound => return check_directory(file),
        Err(error) => return Err(error.into()),
    };
    if found.is_dir() {
        bail!(
            "it is a directory, not a database file: name a file in it, such as {}",
            file.join("demo.db").display()
        );
    }
    // Opening a pipe would wait for its other end.
    if !found.is_file() {
        bail!("it is neither a file nor a directory: name a file");
    }
    let mut start = Vec::new();
    let opened = OpenOptions::new().read(true).write(true).open(file);
    let opened = opened.context("it can't be opened to read and write")?;
    opened.take(16).read_to_end(&mut start)?;
    if !start.is_empty() && start != SQLITE {
        bail!("it is a file, but no SQLite database: name another one, which will be created");
    }
    Ok(())
}

/// Refuses a new file whose directory does not exist.
fn check_directory(file: &Path) -> anyhow::Result<()> {
    let parent = file
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    match parent {
        Some(parent) if !parent.exists() => bail!(
            "the directory {} does not exist: create it first",
            parent.display()
        ),
        _ => Ok(()),
    }
}
