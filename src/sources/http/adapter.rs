//! Turns an HTTP request into a message: decodes it, and finds its scope, key and fingerprint.
//!
//! The idempotency record's key joins the hash of the scope, the method, the route and the client's
//! key. The fingerprint covers the method, the route, the sorted query, and the body as canonical
//! JSON or as raw bytes.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use http::header::HeaderName;
use http::request::Parts;
use http::{Request, StatusCode};
use serde::Deserialize;

use super::binding::{ANONYMOUS, BoundPart, RequestBinding};
use super::scope::Scope;
use super::{context, fingerprint, key_header};
use crate::error::{ENDS_COMPARISON, Error, ErrorKind};
use crate::idempotency::{CallKey, KeyOrUnprotected, Shared};
use crate::json::{self, Pointer, Scalar};
use crate::key::missing_key::MissingKey;
use crate::protocol::fingerprint::{ChosenPart, Fingerprints, Wrapper};
use crate::protocol::record_id::{Namespace, RecordKey, join, whole_key};
use crate::report::Reason;
use crate::sources::decode::decode_json;

const KEY_HEADER: HeaderName = HeaderName::from_static("idempotency-key");

/// The scope that all unprotected requests share if they show no client. Any other scope is a hash.
const NO_CLIENT: &str = "none";

pub(super) type Decode<T> = dyn Fn(&Request<Bytes>) -> Result<T, Error> + Send + Sync;
type KeyFunction<T> = dyn Fn(&Parts, &T) -> Result<CallKey, Error> + Send + Sync;
type Route = dyn Fn(&Parts) -> String + Send + Sync;

/// A decoded request whose key is ready to be claimed, or that runs unprotected.
pub(super) struct ReadyRequest<T> {
    /// The error is that of a body that does not decode, but whose request may be completed.
    pub(super) body: Result<T, Error>,
    pub(super) parts: Parts,
    pub(super) subject: KeyOrUnprotected,
    pub(super) binding: RequestBinding,
}

/// Why a request is rejected before its key is claimed, and the status to answer with.
pub(super) struct RejectedRequest {
    pub(super) status: StatusCode,
    pub(super) error: Error,
}

impl From<Error> for RejectedRequest {
    fn from(error: Error) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            error,
        }
    }
}

/// Turns a request into the handler's body.
pub(super) struct Decoder<T> {
    pub(super) decode: Arc<Decode<T>>,
    /// Whether the decoder is the user's own. It may check a signature, so a request that it rejects
    /// must never get a stored reply.
    pub(super) is_custom: bool,
}

/// Where a request's idempotency key comes from.
pub(super) enum KeyLocation<T> {
    Header(HeaderName),
    Body(Pointer),
    Function(Arc<KeyFunction<T>>),
}

impl<T> KeyLocation<T> {
    /// Returns the origin of a key that was found here.
    pub(super) fn origin(&self) -> KeyOrigin {
        match self {
            Self::Header(name) if *name == KEY_HEADER => KeyOrigin::DraftHeader,
            Self::Header(_) | Self::Body(_) | Self::Function(_) => KeyOrigin::Elsewhere,
        }
    }
}

/// Where the key of one request has come from. That shows after which statuses its sender retries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeyOrigin {
    /// The header `Idempotency-Key`, whose IETF draft tells the client to retry after a 409.
    DraftHeader,
    /// The body, a function or another header. The sender may take each 4xx status as final.
    Elsewhere,
    /// The request runs unprotected. Its sender may take each 4xx status as final, too.
    NoKey,
}

/// The settings that turn an HTTP request into a message with a key.
pub(super) struct HttpAdapter<T> {
    decoder: Decoder<T>,
    scope: Scope,
    pub(super) key: KeyLocation<T>,
    pub(super) missing_key: MissingKey,
    pub(super) protects_put_and_delete: bool,
    /// Whether a request is compared with the first request that used its key. If this is `None`,
    /// requests are compared, except that a webhook with a key from its body is rejected.
    pub(super) compares_requests: Option<bool>,
    /// The only part of the body that is compared.
    pub(super) fingerprint_at: Option<ChosenPart>,
    pub(super) route: Option<Arc<Route>>,
}

impl<T> HttpAdapter<T> {
    pub(super) fn new(decoder: Decoder<T>, scope: Scope) -> Self {
        Self {
            decoder,
            scope,
            key: KeyLocation::Header(KEY_HEADER),
            missing_key: MissingKey::default(),
            protects_put_and_delete: false,
            compares_requests: None,
            fingerprint_at: None,
            route: None,
        }
    }

    /// Decodes the body and, if the request is protected, finds the key and the fingerprints. Sends
    /// no request to DynamoDB.
    pub(super) fn prepare(
        &self,
        request: Request<Bytes>,
        shared: &Shared,
    ) -> Result<ReadyRequest<T>, RejectedRequest> {
        let body = match (self.decoder.decode)(&request) {
            Ok(body) => body,
            Err(error) => return self.prepare_undecodable(request, error, shared),
        };
        let (parts, bytes) = request.into_parts();
        let mut binding = RequestBinding::default();
        let subject = if self.protects(&parts) {
            self.subject(&parts, Some(&body), &bytes, shared, &mut binding)?
        } else {
            // I10. A `run` in the handler still needs an owner.
            let scope = self.scope.identify(&parts, &mut RequestBinding::default());
            binding.client = owner(scope.as_deref().unwrap_or(NO_CLIENT));
            KeyOrUnprotected::Unprotected(Reason::Method)
        };
        Ok(ReadyRequest {
            body: Ok(body),
            parts,
            subject,
            binding,
        })
    }

    /// Finds the key of a request whose body does not decode, or else fails with the decoder's `error`.
    /// An earlier deployment with a different type may have completed that request.
    fn prepare_undecodable(
        &self,
        request: Request<Bytes>,
        error: Error,
        shared: &Shared,
    ) -> Result<ReadyRequest<T>, RejectedRequest> {
        let (parts, bytes) = request.into_parts();
        let mut binding = RequestBinding::default();
        if !self.decoder.is_custom
            && self.protects(&parts)
            && let Ok(subject) = self.subject(&parts, None, &bytes, shared, &mut binding)
        {
            return Ok(ReadyRequest {
                body: Err(error),
                parts,
                subject,
                binding,
            });
        }
        Err(error.into())
    }

    fn protects(&self, parts: &Parts) -> bool {
        // The `fetch` of browsers leaves `patch` in lowercase.
        let is = |name| parts.method.as_str().eq_ignore_ascii_case(name);
        if is("PUT") || is("DELETE") {
            // A key in the body is no sign that the client wants protection. It may be the id of the
            // resource, which every later `PUT` repeats.
            return self.protects_put_and_delete
                || matches!(&self.key, KeyLocation::Header(name) if parts.headers.contains_key(name));
        }
        is("POST") || is("PATCH")
    }

    /// Builds the record's key and the fingerprints for a protected request. Adds to
    /// `binding` the other parts of the request that a retry has to match. A request without a key
    /// is rejected, unless the user has chosen to run it unprotected.
    fn subject(
        &self,
        parts: &Parts,
        body: Option<&T>,
        bytes: &Bytes,
        shared: &Shared,
        binding: &mut RequestBinding,
    ) -> Result<KeyOrUnprotected, RejectedRequest> {
        let scope = self
            .scope
            .identify(parts, binding)
            .map_err(|error| RejectedRequest {
                status: StatusCode::UNAUTHORIZED,
                error,
            })?;
        binding.client = owner(&scope);
        let key = match self.key.extract(parts, body, bytes) {
            Ok(key) => key,
            Err(error)
                if self.missing_key == MissingKey::RunUnprotected
                    && error.kind() == ErrorKind::MissingKey =>
            {
                return Ok(KeyOrUnprotected::Unprotected(Reason::Key));
            }
            Err(error) => return Err(error.into()),
        };
        let is_webhook = scope == ANONYMOUS && !matches!(self.key, KeyLocation::Header(_));
        let compares_requests = match self.compares_requests {
            Some(compares_requests) => compares_requests,
            None if is_webhook => return Err(comparison_not_chosen().into()),
            None => true,
        };
        let route = match &self.route {
            Some(route) => {
                if let Some(parameters) = context::prefix_parameters(parts) {
                    binding.set(BoundPart::Parameters, &parameters);
                }
                let route = route(parts);
                if compares_requests
                    && let Some(values) = context::values_in_template(parts, &route)
                {
                    binding.set(BoundPart::TemplateValues, &values);
                }
                route
            }
            None => {
                if let Some(path) = context::path_before_routing(parts) {
                    binding.set(BoundPart::Path, path);
                }
                context::path(parts).to_owned()
            }
        };
        let whole = || fingerprint::compute(parts, &route, bytes);
        let chosen = match (compares_requests, &self.fingerprint_at) {
            (true, Some(part)) => Some(part.compute(Some(Wrapper::Http), body_text(bytes)?)?),
            (true, None) => {
                if let Some(query) = fingerprint::ordered_query(parts) {
                    binding.set(BoundPart::Query, &query);
                }
                Some(whole())
            }
            (false, _) => None,
        };
        let fingerprints = if compares_requests && shared.engine.steps {
            Fingerprints::with_steps(chosen, whole().for_steps())
        } else {
            Fingerprints::only(chosen)
        };
        let method = parts.method.as_str().to_ascii_uppercase();
        let key = match key {
            RecordKey::Own(key) => RecordKey::Own(join(&[scope, method, route, key])),
            powertools_key => {
                shared.require_retention()?;
                binding.set_shared(&scope, &method, &route);
                powertools_key
            }
        };
        Ok(KeyOrUnprotected::Key {
            namespace: Namespace::Requests,
            key,
            fingerprints,
            retention: shared.retention,
        })
    }
}

impl<T> KeyLocation<T> {
    fn extract(&self, parts: &Parts, body: Option<&T>, bytes: &Bytes) -> Result<RecordKey, Error> {
        match (self, body) {
            (Self::Header(name), _) => key_header::key_in(&parts.headers, name).map(RecordKey::Own),
            (Self::Body(pointer), _) => key_in_body(bytes, pointer).map(RecordKey::Own),
            (Self::Function(_), None) => Err(Error::new(
                ErrorKind::Decode,
                "the key function needs a body that decodes",
            )),
            (Self::Function(function), Some(body)) => match function(parts, body)?.for_request() {
                Some(RecordKey::Own(key)) => {
                    whole_key(Some(key), "the result of the key function").map(RecordKey::Own)
                }
                Some(shared) => Ok(shared),
                None => Err(Error::new(
                    ErrorKind::Configuration,
                    "`key_by` returned `CallKey::of_message` or `CallKey::of_all_clients`, but an \
                     HTTP request can't share its record with a message or with other clients. Call \
                     `run` with that key inside the handler instead",
                )),
            },
        }
    }
}

/// Returns the error for a webhook that does not say what it compares. No default is safe, because
/// the crate can't tell a corrected event from a retry in which the provider counts its attempts.
fn comparison_not_chosen() -> Error {
    Error::new(
        ErrorKind::Configuration,
        format!(
            "a service with `Scope::anonymous()` and `key_at` or `key_by` must say how to tell a \
             retry from a corrected event, so the handler did not run. Add \
             `.fingerprint_at(\"/data\")` with a part that every event has, pings too, and that no \
             retry changes, {ENDS_COMPARISON}. If retries are identical, add \
             `.compare_requests(true)` instead. \
             More: docs/http.md#if-an-event-comes-again-with-another-body"
        ),
    )
}

/// Returns the owner of the `run`s of a request with this scope.
fn owner(scope: &str) -> Option<String> {
    (scope != ANONYMOUS).then(|| scope.to_owned())
}

fn key_in_body(bytes: &Bytes, pointer: &Pointer) -> Result<String, Error> {
    let place = format!("the value at {pointer} of the body");
    let unusable = |defect: &str| {
        let text = format!("no idempotency key: {place} {defect}");
        Error::new(ErrorKind::InvalidKey, text)
    };
    let text = body_text(bytes)?;
    let not_json = |error: serde_json::Error| {
        let fault = json::describe(&error);
        unusable(&format!(
            "can't be read, because the body is not JSON ({fault})"
        ))
    };
    let value = json::find(text, pointer).map_err(not_json)?;
    match value.map(json::scalar).transpose().map_err(not_json)? {
        None | Some(Scalar::Null) => whole_key(None, &place),
        Some(Scalar::Text(key)) => whole_key(Some(key), &place),
        Some(Scalar::Container) => Err(unusable("is an object or an array")),
    }
}

fn body_text(bytes: &Bytes) -> Result<&str, Error> {
    std::str::from_utf8(bytes).map_err(|error| {
        let at = error.valid_up_to();
        Error::new(
            ErrorKind::Decode,
            format!("the body is not UTF-8 at byte {at}"),
        )
    })
}

/// Decodes a JSON body. An empty body, as in a `DELETE` request, is decoded as `null`.
pub(super) fn decode_json_or_nothing<T: for<'de> Deserialize<'de>>(
    request: &Request<Bytes>,
) -> Result<T, Error> {
    let body = request.body();
    let is_empty = body.trim_ascii().is_empty() || body == "\u{feff}";
    decode_json(if is_empty { b"null" } else { body })
}

impl<T> Clone for HttpAdapter<T> {
    fn clone(&self) -> Self {
        Self {
            decoder: Decoder {
                decode: Arc::clone(&self.decoder.decode),
                is_custom: self.decoder.is_custom,
            },
            scope: self.scope.clone(),
            key: self.key.clone(),
            missing_key: self.missing_key,
            protects_put_and_delete: self.protects_put_and_delete,
            compares_requests: self.compares_requests,
            fingerprint_at: self.fingerprint_at.clone(),
            route: self.route.clone(),
        }
    }
}

impl<T> Clone for KeyLocation<T> {
    fn clone(&self) -> Self {
        match self {
            Self::Header(name) => Self::Header(name.clone()),
            Self::Body(pointer) => Self::Body(pointer.clone()),
            Self::Function(function) => Self::Function(Arc::clone(function)),
        }
    }
}

impl<T> fmt::Debug for HttpAdapter<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpAdapter")
            .field("scope", &self.scope)
            .field("key", &self.key)
            .field("missing_key", &self.missing_key)
            .finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for KeyLocation<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header(name) => write!(f, "the header {name}"),
            Self::Body(pointer) => write!(f, "{pointer} of the body"),
            Self::Function(_) => f.write_str("a function of the request"),
        }
    }
}
