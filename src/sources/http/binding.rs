//! Binds a stored reply, and the results of steps, to the request that produced them.
//!
//! Two different requests can have the same record id, because the id leaves out some parts of a
//! request, such as the IAM session. Hashes of those parts are stored as headers of the reply,
//! which are never sent to a client, and next to the results of steps. A retry has to match these
//! hashes. A stored reply that lacks such a header is replayed without that check.

use std::collections::BTreeMap;

use http::header::{HeaderName, HeaderValue};

use super::reply::Reply;
use crate::message::steps::RecordedSteps;
use crate::protocol::hash::{sha256, sha256_hex};

/// The scope of a service whose clients are not told apart.
pub(super) const ANONYMOUS: &str = "anonymous";

/// A part of a request that a retry has to match in addition to its key.
///
/// The parts are stored and compared in the order of these variants, so do not reorder them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BoundPart {
    /// The scope. It is set only for a record that is shared with Powertools for AWS Lambda, because
    /// the id of such a record does not contain the scope.
    Scope,
    /// The method and the route, if the record is shared with Powertools for AWS Lambda.
    Operation,
    /// The IAM session, if the scope names only its role.
    Session,
    /// The whole path, before a router has removed its prefix.
    Path,
    /// The path parameters in a router's prefix, such as the `7` of `/accounts/7`. The user's
    /// `route` may leave them out of the key.
    Parameters,
    /// The path's values for the placeholders, if the user's `route` returns a template such as
    /// `/orders/{id}`.
    TemplateValues,
    /// The query, with the values of each repeated parameter in their order.
    Query,
}

/// The hashes of the parts of one request that a retry has to match.
#[derive(Default)]
pub(super) struct RequestBinding {
    hashes: BTreeMap<BoundPart, HeaderValue>,
    /// The request's scope, which owns the record of each `run` in the handler (I10). It is `None` for
    /// the anonymous scope.
    pub(super) client: Option<String>,
}

impl RequestBinding {
    /// Requires a retry to have this value for the part.
    pub(super) fn set(&mut self, part: BoundPart, value: &str) {
        self.set_hash(part, sha256(value));
    }

    /// Requires a retry to have the same scope, method and route as this request, unless the scope
    /// is anonymous. This is for records that are shared with Powertools. Their ids contain none of
    /// the three, so another client or route could otherwise get the stored reply.
    pub(super) fn set_shared(&mut self, scope: &str, method: &str, route: &str) {
        // A Powertools function that replays the reply would send the hashes to the client as
        // headers. So a reply in the anonymous scope, such as that to a webhook, gets none.
        if scope != ANONYMOUS {
            self.set_hash(BoundPart::Operation, sha256_hex(&[method, route]));
            self.set(BoundPart::Scope, scope);
        }
    }

    fn set_hash(&mut self, part: BoundPart, hash: String) {
        // Hexadecimal digits are always a valid header value.
        if let Ok(hash) = HeaderValue::try_from(hash) {
            self.hashes.insert(part, hash);
        }
    }

    /// Adds the hashes as headers to a reply that is about to be stored.
    pub(super) fn mark(&self, stored: &mut Reply) {
        for (part, hash) in &self.hashes {
            stored.set_header(HeaderName::from_static(part.name()), hash.clone());
        }
    }

    /// Returns the first part in which this request differs from the request of a stored reply.
    pub(super) fn difference_in(&self, stored: &Reply) -> Option<BoundPart> {
        self.hashes
            .iter()
            .find_map(|(&part, hash)| (stored.headers().get(part.name())? != hash).then_some(part))
    }

    /// Has the hashes saved with the results of steps, so that a different request cannot use those
    /// results (invariant S13). If an earlier request has saved other hashes, returns the first part
    /// that differs.
    pub(super) fn bind(&self, steps: &RecordedSteps) -> Option<BoundPart> {
        self.hashes.iter().find_map(|(&part, hash)| {
            (!steps.bind(part.name(), hash.to_str().ok()?)).then_some(part)
        })
    }
}

impl BoundPart {
    /// Returns the name under which the part's hash is stored, both as a header of the reply and
    /// next to the results of steps.
    fn name(self) -> &'static str {
        match self {
            Self::Scope => "lambda-idempotency-scope",
            Self::Operation => "lambda-idempotency-operation",
            Self::Session => "lambda-idempotency-session",
            Self::Path => "lambda-idempotency-path",
            Self::Parameters => "lambda-idempotency-parameters",
            Self::TemplateValues => "lambda-idempotency-template-values",
            Self::Query => "lambda-idempotency-query",
        }
    }

    /// Returns the warning to log if a request differs in this part.
    pub(super) fn advice(self) -> &'static str {
        match self {
            Self::Scope => {
                "a request was rejected, because another client has used the same Powertools key. \
                 If each client has its own work, add the client's id to the key, but only once no \
                 earlier request can be retried. \
                 More: docs/changing.md#change-the-key-or-the-consumer"
            }
            Self::Operation => {
                "a request was rejected, because its Powertools key was used with another method \
                 or route. If these are different operations, add the method and the route to the \
                 key, but only once no earlier request can be retried. \
                 More: docs/changing.md#change-the-key-or-the-consumer"
            }
            Self::Session => {
                "a request was rejected, because another session of the same IAM role has used its \
                 key. If each role is one client, choose `Scope::iam_role()`. Choose \
                 `Scope::iam_session()` if people share a role, or `Scope::from_fn` for callers that \
                 come through Cognito or CloudFront, but only once no earlier request can be \
                 retried (docs/changing.md#change-the-key-or-the-consumer). \
                 More: docs/http.md#choose-a-scope"
            }
            Self::Query => {
                "a request was rejected, because its key was used before with the values of a \
                 repeated query parameter in a different order. The client must keep that order \
                 when it retries"
            }
            Self::TemplateValues => {
                "a request was rejected, because its key was used before on another path that \
                 matches the same template. If the paths are different operations, let the function \
                 that you pass to `route` return the path with its values, but only once no earlier \
                 request can be retried. More: docs/changing.md#change-the-key-or-the-consumer"
            }
            Self::Path | Self::Parameters => {
                "a request was rejected, because its key was used before under another prefix of \
                 the router. If the prefixes are different operations, let the function that you pass \
                 to `route` return the path of axum's `OriginalUri`, but only once no earlier request \
                 can be retried (docs/changing.md#change-the-key-or-the-consumer). \
                 More: docs/http.md#if-one-service-is-mounted-under-several-prefixes"
            }
        }
    }
}
