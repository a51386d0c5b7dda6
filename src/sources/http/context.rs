//! Reads what Lambda, the gateway and axum's router have attached to a request: the deadline, the
//! X-Ray header, the original path, and the authenticated client.

use std::time::SystemTime;

use axum::extract::{NestedPath, OriginalUri};
use http::request::Parts;
use lambda_http::RequestExt as _;
use lambda_http::request::RequestContext;
use serde_json::Value;

use crate::protocol::record_id::spells_none;

/// The name of an HTTP API's default stage, which does not appear in its paths.
const DEFAULT_STAGE: &str = "$default";

/// The part of `userArn` that shows that CloudFront has signed the request. CloudFront uses this
/// one IAM role for all viewers.
const CLOUDFRONT_ROLE: &str = ":assumed-role/OriginAccessControlRole/";
/// The usual session name of CloudFront's IAM role.
const CLOUDFRONT_SESSION: &str = ":OriginAccessSession";

/// The values of `principalId` that AWS's sample authorizers return for every caller.
const SAMPLE_PRINCIPALS: [&str; 3] = ["user", "me", "user|a1b2c3d4"];

/// Returns the end of the invocation.
pub(super) fn deadline(parts: &Parts) -> Option<SystemTime> {
    parts.lambda_context_ref().map(|context| context.deadline())
}

/// Returns the X-Ray header of the invocation. Under `run_concurrent`, only the context has it,
/// because several invocations share the environment variables.
pub(super) fn x_ray(parts: &Parts) -> Option<String> {
    parts.lambda_context_ref()?.xray_trace_id.clone()
}

/// Returns the request's path without the API's stage. A custom domain leaves the stage out, and a
/// retry has to get the same key through either address.
pub(super) fn path(parts: &Parts) -> &str {
    let path = match parts.raw_http_path() {
        "" => return path_outside_lambda(parts),
        path => path,
    };
    // Only HTTP APIs put the stage into the path of the event.
    let stage = match parts.request_context_ref() {
        Some(RequestContext::ApiGatewayV2(context)) => context.stage.as_deref(),
        _ => None,
    };
    stage
        .filter(|stage| *stage != DEFAULT_STAGE)
        .and_then(|stage| path.strip_prefix('/')?.strip_prefix(stage))
        .filter(|rest| rest.starts_with('/'))
        .unwrap_or(path)
}

/// Returns the path to use in the key if the request did not come through Lambda. A router's prefix
/// is included only if it has parameters. Stored keys do not contain a fixed prefix, so adding one
/// would change them.
fn path_outside_lambda(parts: &Parts) -> &str {
    let prefix = parts.extensions.get::<NestedPath>();
    let has_parameters = prefix.is_some_and(|prefix| prefix.as_str().contains('{'));
    if has_parameters && let Some(whole) = path_before_routing(parts) {
        return whole;
    }
    parts.uri.path()
}

/// Returns the values of the parameters in the prefix that an axum router has removed from the
/// path, such as `7` for `nest("/accounts/{id}", …)`. A retry has to have the same values.
pub(super) fn prefix_parameters(parts: &Parts) -> Option<String> {
    let prefix = parts.extensions.get::<NestedPath>()?.as_str();
    let OriginalUri(uri) = parts.extensions.get()?;
    let segments = prefix.split('/').zip(uri.path().split('/'));
    let values: Vec<_> = segments
        .filter_map(|(pattern, value)| pattern.contains('{').then_some(value))
        .collect();
    (!values.is_empty()).then(|| values.join("/"))
}

/// Returns the path's values for the placeholders of a route such as `/orders/{id}`, so that a
/// request for another order does not count as a retry. Returns `None` if the route has no
/// placeholders, and the whole path if the values cannot be located.
pub(super) fn values_in_template(parts: &Parts, route: &str) -> Option<String> {
    let path = path_before_routing(parts).unwrap_or_else(|| path(parts));
    let is_open = |segment: &str| segment.contains('{') || segment.starts_with([':', '<', '*']);
    // From the end, because a stage or a base path may precede the template.
    let mut segments = path.trim_end_matches('/').rsplit('/');
    let mut values = Vec::new();
    // Whether the route's fixed segments fail to line up with the path, as when the user appends a
    // tenant to the template. The values cannot be located then, so the whole path is used.
    let mut is_shifted = false;
    for pattern in route.trim_end_matches('/').rsplit('/') {
        let segment = segments.next().unwrap_or_default();
        if !is_open(pattern) {
            is_shifted |= pattern != segment;
        } else if is_shifted || pattern.contains(['*', '+']) || pattern.contains("..") {
            return Some(path.to_owned());
        } else {
            values.push(segment);
        }
    }
    (!values.is_empty()).then(|| values.join("/"))
}

/// Returns the whole path, as it was before an axum router removed a prefix. Returns `None` without
/// such a router, and in Lambda, where the event has the whole path.
pub(super) fn path_before_routing(parts: &Parts) -> Option<&str> {
    let OriginalUri(uri) = parts.extensions.get()?;
    parts.raw_http_path().is_empty().then(|| uri.path())
}

/// Returns the id of the client that API Gateway or a function URL has authenticated: a JWT's
/// issuer and subject, a Lambda authorizer's principal, or a Cognito or IAM identity.
pub(super) fn authorized_client(parts: &Parts) -> Option<String> {
    let context = serde_json::to_value(parts.request_context_ref()?).ok()?;
    let text = |pointer: &str| context.pointer(pointer).and_then(Value::as_str);
    // A JWT's subject is unique to its issuer. A Cognito user pool puts its claims in a place of
    // their own.
    for claims in ["/authorizer/jwt/claims", "/authorizer/claims"] {
        if let Some(subject) = text(&format!("{claims}/sub")) {
            let issuer = text(&format!("{claims}/iss")).unwrap_or_default();
            return client(subject).map(|subject| format!("{issuer} {subject}"));
        }
    }
    let principal = text("/authorizer/principalId");
    if let Some(principal) = principal.filter(|id| SAMPLE_PRINCIPALS.contains(id)) {
        tracing::error!(
            "the request got 401, because its Lambda authorizer returned the `principalId` \
             {principal:?}. AWS's samples return that value for every caller, so one caller could \
             get another's reply. Let the authorizer return an id that is different for each \
             caller. More: docs/http.md#choose-a-scope"
        );
        return None;
    }
    let identity = [
        "/authorizer/iam/cognitoIdentity/identityId",
        "/authorizer/iam/userId",
        "/identity/cognitoIdentityId",
        "/identity/user",
    ];
    let client = principal.or_else(|| identity.into_iter().find_map(text))?;
    let arn = text("/authorizer/iam/userArn").unwrap_or_default();
    Some(match iam_role(client) {
        // CloudFront has also named its sessions after edge locations, which differ between a
        // viewer's retries.
        Some(role) if arn.contains(CLOUDFRONT_ROLE) => [role, CLOUDFRONT_SESSION].concat(),
        _ => client.to_owned(),
    })
}

/// Returns the client's id, unless it is blank or a word for a missing value, such as `null`.
pub(super) fn client(id: &str) -> Option<&str> {
    (!id.trim().is_empty() && !spells_none(id)).then_some(id)
}

/// Returns the id of the IAM role, if this client is a session of one.
pub(super) fn iam_role(client: &str) -> Option<&str> {
    let (id, _session) = client.split_once(':')?;
    id.starts_with("AROA").then_some(id)
}

/// Returns whether the client's IAM session name is one that AWS gives to all users of a Cognito
/// identity pool, or to all viewers of CloudFront. Such a name does not tell clients apart.
pub(super) fn is_shared_session(client: &str) -> bool {
    client.ends_with(":CognitoIdentityCredentials") || client.ends_with(CLOUDFRONT_SESSION)
}
