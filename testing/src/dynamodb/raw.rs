//! Copying and reading an embedded DynamoDB.

use aws_smithy_http_client::Connector;
use aws_smithy_runtime_api::client::http::HttpConnector as _;
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use aws_smithy_types::body::SdkBody;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::{TestError, wire};

/// The most items of one `BatchWriteItem`.
const PAGE: usize = 25;

/// A connection to an embedded DynamoDB that bypasses the SDK. In a debug build, the SDK takes most
/// of a request's time.
pub(crate) struct Raw {
    endpoint: String,
    http: Connector,
}

impl Raw {
    pub(super) fn at(endpoint: &str) -> Self {
        Self {
            endpoint: endpoint.to_owned(),
            http: Connector::builder().build_http(),
        }
    }

    /// Returns the requests that create this table with its items.
    pub(crate) async fn dump(&self, name: &str) -> Result<Vec<(&'static str, Value)>, TestError> {
        let pick = |from: &Value, names: [&str; 3]| -> Value {
            names
                .map(|name| (name, from[name].clone()))
                .into_iter()
                .collect()
        };
        let described = self
            .ask("DescribeTable", &json!({ "TableName": name }))
            .await?;
        let mut table = pick(
            &described["Table"],
            ["TableName", "KeySchema", "AttributeDefinitions"],
        );
        table["BillingMode"] = "PAY_PER_REQUEST".into();
        for kind in ["GlobalSecondaryIndexes", "LocalSecondaryIndexes"] {
            if let Some(indexes) = described["Table"][kind].as_array() {
                table[kind] = indexes
                    .iter()
                    .map(|index| pick(index, ["IndexName", "KeySchema", "Projection"]))
                    .collect();
            }
        }
        let mut requests = vec![("CreateTable", table)];
        for page in self.scan(name).await?.chunks(PAGE) {
            let puts: Vec<_> = page
                .iter()
                .map(|item| json!({ "PutRequest": { "Item": item } }))
                .collect();
            requests.push(("BatchWriteItem", json!({ "RequestItems": { name: puts } })));
        }
        Ok(requests)
    }

    /// Returns the items of a table, with DynamoDB's types.
    pub(crate) async fn scan(&self, name: &str) -> Result<Vec<Value>, TestError> {
        let mut scan = json!({ "TableName": name });
        let mut items = Vec::new();
        loop {
            let mut page = self.ask("Scan", &scan).await?;
            if let Value::Array(more) = page["Items"].take() {
                items.extend(more);
            }
            match &page["LastEvaluatedKey"] {
                Value::Null => return Ok(items),
                key => scan["ExclusiveStartKey"] = key.clone(),
            }
        }
    }

    pub(crate) async fn ask(&self, operation: &str, body: &Value) -> Result<Value, TestError> {
        let request = http::Request::post(&self.endpoint)
            .header("content-type", "application/x-amz-json-1.0")
            .header("x-amz-target", format!("DynamoDB_20120810.{operation}"))
            // The emulator has no accounts. It only checks that the request has the headers of a
            // signature.
            .header("x-amz-date", "20260921T000000Z")
            .header(
                "authorization",
                "AWS4-HMAC-SHA256 Credential=test, SignedHeaders=host, Signature=0",
            );
        let request = HttpRequest::try_from(request.body(SdkBody::from(body.to_string()))?)?;
        let answer = wire::whole(self.http.call(request).await?).await?;
        let body = String::from_utf8_lossy(answer.body().bytes().unwrap_or_default());
        if answer.status().is_success() {
            Ok(body.parse()?)
        } else {
            Err(Failure::text(format!(
                "the embedded DynamoDB refuses {operation}: {body}"
            )))
        }
    }
}
