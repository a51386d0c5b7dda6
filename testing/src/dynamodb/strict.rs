//! An HTTP layer that rejects requests which an emulator would take, and DynamoDB would not.

use std::sync::Arc;

use aws_sdk_dynamodb::config::{HttpClient, RuntimeComponents, SharedHttpClient};
use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use serde_json::{Value, json};

use super::expressions;
use crate::tables::{Schema, Schemas};
use crate::wire::response;

/// Wraps an HTTP client, or one of its connectors.
#[derive(Debug)]
pub(super) struct Strict<T> {
    pub(super) inner: T,
    pub(super) schemas: Arc<Schemas>,
}

impl HttpClient for Strict<SharedHttpClient> {
    fn http_connector(
        &self,
        settings: &HttpConnectorSettings,
        components: &RuntimeComponents,
    ) -> SharedHttpConnector {
        SharedHttpConnector::new(Strict {
            inner: self.inner.http_connector(settings, components),
            schemas: Arc::clone(&self.schemas),
        })
    }
}

impl HttpConnector for Strict<SharedHttpConnector> {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        // A body that is not JSON passes these checks, and the emulator reports the error.
        let body = request.body().bytes().unwrap_or_default();
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let rejection = match check(&body, &self.schemas) {
            Ok(()) => cancellation(&body, &self.schemas),
            Err(message) => {
                let code = "com.amazon.coral.validate#ValidationException";
                Some(json!({ "__type": code, "message": message }))
            }
        };
        match rejection {
            Some(error) => HttpConnectorFuture::ready(response(400, &error)),
            None => self.inner.call(request),
        }
    }
}

/// Checks what DynamoDB rejects for a whole request.
fn check(request: &Value, schemas: &Schemas) -> Result<(), String> {
    if request["ClientRequestToken"] == "" {
        return Err("Value at 'clientRequestToken' failed to satisfy constraint: Member must have length greater than or equal to 1".to_owned());
    }
    let reads = request["RequestItems"]
        .as_object()
        .into_iter()
        .flat_map(|tables| tables.values());
    for action in actions(&request["TransactItems"])
        .chain(reads)
        .chain([request])
    {
        expressions::check(action).map_err(|rejection| rejection.to_string())?;
    }
    check_action(request, schemas)?;
    for (table, schema) in schemas {
        actions(&request["RequestItems"][table])
            .try_for_each(|action| check_index_keys(action, schema))?;
    }
    Ok(())
}

/// Returns the error of a transaction that DynamoDB cancels, with a reason for each action.
fn cancellation(request: &Value, schemas: &Schemas) -> Option<Value> {
    let reason = |action| match check_action(action, schemas) {
        Ok(()) => json!({ "Code": "None" }),
        Err(message) => json!({ "Code": "ValidationError", "Message": message }),
    };
    let reasons = Vec::from_iter(actions(&request["TransactItems"]).map(reason));
    let codes = Vec::from_iter(reasons.iter().filter_map(|reason| reason["Code"].as_str()));
    codes.iter().any(|code| *code != "None").then(|| {
        let message = format!(
            "Transaction cancelled, please refer cancellation reasons for specific reasons [{}]",
            codes.join(", ")
        );
        json!({
            "__type": "com.amazonaws.dynamodb.v20120810#TransactionCanceledException",
            "Message": message,
            "CancellationReasons": reasons,
        })
    })
}

fn check_action(action: &Value, schemas: &Schemas) -> Result<(), String> {
    let schema = action["TableName"]
        .as_str()
        .and_then(|table| schemas.get(table));
    schema.map_or(Ok(()), |schema| check_index_keys(action, schema))
}

/// Returns the actions in the list of a transaction or a batch.
fn actions(list: &Value) -> impl Iterator<Item = &Value> {
    let entries = list.as_array().into_iter().flatten();
    entries
        .filter_map(Value::as_object)
        .flat_map(|entry| entry.values())
}

/// Checks the lengths of index keys. The store checks their types, and that they are not empty.
fn check_index_keys(action: &Value, schema: &Schema) -> Result<(), String> {
    for (name, most) in schema.index_keys() {
        let value = expressions::assigned(action, name).unwrap_or(&action["Item"][name]);
        if value["S"].as_str().is_some_and(|text| text.len() > most) {
            return Err(format!(
                "One or more parameter values were invalid: Size limit exceeded for Index Key {name} Max Size: {most} bytes"
            ));
        }
    }
    Ok(())
}
