//! The types of a wire's history. For each request, it shows what DynamoDB answered and what the
//! sender received, which can differ after a fault.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use aws_sdk_dynamodb::types::AttributeValue;
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use futures_util::future::BoxFuture;
use lambda_idempotency::internal::from_item;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::request::Sent;
use crate::failure::{Failure, TestError};

pub(crate) type Tables = BTreeMap<String, Vec<HashMap<String, AttributeValue>>>;
pub(crate) type ReadTables = Arc<dyn Fn() -> BoxFuture<'static, Tables> + Send + Sync>;

/// A request in the [history](super::Wire::history) of a wire.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Exchange {
    /// The number of the invocation that sent the request, starting at 1. Each delivery is an
    /// invocation, and so is each call to `invoke` or [`run`](super::Wire::run). A request from a
    /// spawned task is attributed to the invocation that ran last.
    pub invocation: Option<usize>,
    /// The request, and its fault.
    pub sent: Sent,
    /// Its arrival at DynamoDB. `None` if it has not arrived.
    pub arrival: Option<Arrival>,
    /// The response that the sender got, from DynamoDB or from a fault.
    pub answer: Option<Reply>,
}

/// The arrival of a request at DynamoDB.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// DynamoDB's response, whether or not the sender got it.
    pub answer: Reply,
    pub(super) tables: Tables,
}

/// A response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: Value,
}

#[derive(Default)]
pub(super) struct History {
    /// The exchanges in the order in which they were sent. Each has the tick of its arrival, or of
    /// its sending if it has not arrived. `Wire::history` sorts by that tick.
    pub(super) exchanges: Vec<(usize, Exchange)>,
    pub(super) read_tables: Option<ReadTables>,
    ticks: usize,
}

impl History {
    pub(super) fn tick(&mut self) -> usize {
        self.ticks += 1;
        self.ticks
    }
}

impl Arrival {
    /// Returns the items of a table right after this request, such as the records in `idempotency`.
    /// They may include the writes of concurrent requests.
    ///
    /// # Errors
    ///
    /// If [`Sandbox::keep_history`](crate::Sandbox::keep_history) has not read this table, or if an
    /// item is not of this type.
    pub fn items<T: DeserializeOwned>(&self, table: &str) -> Result<Vec<T>, TestError> {
        let items = self.tables.get(table).ok_or_else(|| {
            Failure::text(format!(
                "the history has no table {table:?}: name one of the sandbox, and call `Sandbox::keep_history` first"
            ))
        })?;
        let items: Result<_, _> = items.iter().cloned().map(from_item).collect();
        items.map_err(|error| {
            Failure::because(format!("an item in {table:?} has another type"), &error)
        })
    }
}

impl Reply {
    pub(super) fn from_response(response: &HttpResponse) -> Self {
        let body = response.body().bytes().unwrap_or_default();
        Self {
            status: response.status().as_u16(),
            body: serde_json::from_slice(body).unwrap_or_default(),
        }
    }

    /// Returns whether the request was accepted.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns the code of an error, such as `ConditionalCheckFailedException`.
    pub fn code(&self) -> Option<&str> {
        self.body["__type"].as_str()?.rsplit('#').next()
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The library leaves the message about an invalid request out of its errors, because that
        // message may quote values. The data of a test is no secret.
        let reasons = self.body["CancellationReasons"].as_array();
        let mut reasons = reasons.into_iter().flatten();
        let invalid = match self.code() {
            Some("ValidationException") => Some(&self.body),
            _ => reasons.find(|reason| reason["Code"] == "ValidationError"),
        };
        let message =
            invalid.and_then(|error| error["message"].as_str().or(error["Message"].as_str()));
        if let (Some(code), Some(message)) = (self.code(), message) {
            return write!(f, "{code}: {message}");
        }
        match self.code() {
            Some(code) => f.write_str(code),
            None if self.is_success() => f.write_str("ok"),
            None => write!(f, "status {}", self.status),
        }
    }
}

impl fmt::Display for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(invocation) = self.invocation {
            write!(f, "invocation {invocation}: ")?;
        }
        let store_answer = self.arrival.as_ref().map(|arrival| &arrival.answer);
        match store_answer {
            Some(answer) => write!(f, "{}: {answer}", self.sent)?,
            None => write!(f, "{}: not arrived", self.sent)?,
        }
        match &self.answer {
            None => f.write_str(", no answer"),
            answer if answer.as_ref() == store_answer => Ok(()),
            Some(answer) => write!(f, ", answered {answer}"),
        }
    }
}
