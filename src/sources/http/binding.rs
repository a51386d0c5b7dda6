//! The owner of a stored reply: the parts of a request that its key leaves out, and that may tell two apart.
//!
//! Their hashes are stored as headers of the reply, which no client gets, and as labels of the steps.
//! A stored reply that has no such header is replayed without this check.

use http::header::{HeaderName, HeaderValue};

use super::reply::Reply;
use crate::message::steps::RecordedSteps;
use crate::protocol::record::{sha256_hex, sha256_of};

/// The scope of a service whose clients are not told apart.
pub(super) const ANONYMOUS: &str = "anonymous";

const SESSION: HeaderName = HeaderName::from_static("lambda-idempotency-session");
const SCOPE: HeaderName = HeaderName::from_static("lambda-idempotency-scope");
const OPERATION: HeaderName = HeaderName::from_static("lambda-idempotency-operation");
const PATH: HeaderName = HeaderName::from_static("lambda-idempotency-path");
const PARAMETERS: HeaderName = HeaderName::from_static("lambda-idempotency-parameters");
const TEMPLATE_VALUES: HeaderName = HeaderName::from_static("lambda-idempotency-template-values");
const QUERY: HeaderName = HeaderName::from_static("lambda-idempotency-query");

/// The hashes of what a retry has to match besides its key: scope, operation, IAM session, whole path and ordered query.
#[derive(Default)]
pub(super) struct RequestBinding {
    /// The scope, and the method with its route, if the record is one of Powertools.
    scope: Option<HeaderValue>,
    operation: Option<HeaderValue>,
    session: Option<HeaderValue>,
    path: Option<HeaderValue>,
    /// The parameters in a router's prefix. A route that the user has set may leave them out of the key.
    parameters: Option<HeaderValue>,
    /// The segments of the path that a template as the user's route leaves out.
    template_values: Option<HeaderValue>,
    query: Option<HeaderValue>,
    /// The query counts for the reply, and not only for the results of steps.
    compares_query: bool,
}

/// The part in which a request differs from the owner of a reply.
#[derive(Clone, Copy)]
pub(super) enum Mismatch {
    Scope,
    Operation,
    Session,
    Path,
    TemplateValues,
    Query,
}

impl RequestBinding {
    pub(super) fn set_session(&mut self, session: &str) {
        self.session = sha256_of(session).try_into().ok();
    }

    pub(super) fn set_path(&mut self, path: &str) {
        self.path = sha256_of(path).try_into().ok();
    }

    pub(super) fn set_parameters(&mut self, parameters: &str) {
        self.parameters = sha256_of(parameters).try_into().ok();
    }

    pub(super) fn set_template_values(&mut self, values: &str) {
        self.template_values = sha256_of(values).try_into().ok();
    }

    pub(super) fn set_query(&mut self, query: &str, is_compared: bool) {
        self.query = sha256_of(query).try_into().ok();
        self.compares_query = is_compared;
    }

    /// Binds a record of Powertools to its scope, method and route. Its id names none of them.
    pub(super) fn set_shared(&mut self, scope: &str, method: &str, route: &str) {
        // Powertools would replay marks as headers, so a reply in the anonymous scope, as to a webhook, gets none.
        if scope != ANONYMOUS {
            self.operation = sha256_hex(&[method, route]).try_into().ok();
            self.scope = sha256_of(scope).try_into().ok();
        }
    }

    /// Marks a reply before it is stored.
    pub(super) fn mark(&self, stored: &mut Reply) {
        for (name, hash, _) in self.parts() {
            stored.set_header(name, hash.clone());
        }
    }

    /// Returns the difference, if a stored reply belongs to another owner.
    pub(super) fn difference_in(&self, stored: &Reply) -> Option<Mismatch> {
        self.parts()
            .filter(|(.., other)| self.compares_query || !matches!(other, Mismatch::Query))
            .find_map(|(name, hash, other)| (stored.headers().get(name)? != hash).then_some(other))
    }

    /// Makes the results of these steps the owner's. Returns the difference if they are another's (S3).
    pub(super) fn bind(&self, steps: &RecordedSteps) -> Option<Mismatch> {
        self.parts().find_map(|(name, hash, other)| {
            let is_of_client = matches!(other, Mismatch::Scope | Mismatch::Session);
            (!steps.bind(name.as_str(), hash.to_str().ok()?, is_of_client)).then_some(other)
        })
    }

    fn parts(&self) -> impl Iterator<Item = (HeaderName, &HeaderValue, Mismatch)> {
        [
            (SCOPE, &self.scope, Mismatch::Scope),
            (OPERATION, &self.operation, Mismatch::Operation),
            (SESSION, &self.session, Mismatch::Session),
            (PATH, &self.path, Mismatch::Path),
            (PARAMETERS, &self.parameters, Mismatch::Path),
            (
                TEMPLATE_VALUES,
                &self.template_values,
                Mismatch::TemplateValues,
            ),
            (QUERY, &self.query, Mismatch::Query),
        ]
        .into_iter()
        .filter_map(|(name, hash, other)| Some((name, hash.as_ref()?, other)))
    }
}

impl Mismatch {
    /// Returns the line for the log.
    pub(super) fn advice(self) -> &'static str {
        match self {
            Self::Scope => {
                "a request was rejected, because another client has used the same Powertools key. \
                 Add the client's id to the key"
            }
            Self::Operation => {
                "a request was rejected, because its Powertools key was used with another method \
                 or route. Add the method and the route to the key"
            }
            Self::Session => {
                "a request was rejected, because another session of the same IAM role has used its \
                 key. Choose `Scope::iam_session()` if people share a role, `Scope::iam_role()` if \
                 each role is one client, or `Scope::from_fn` for callers that come through \
                 Cognito or CloudFront. More: docs/http.md#choose-a-scope"
            }
            Self::Query => {
                "a request was rejected, because its key was used before with the values of a \
                 repeated query parameter in a different order. The client has to keep that order \
                 when it retries"
            }
            Self::TemplateValues => {
                "a request was rejected, because its key was used before on another path that \
                 matches the same template. To give each path its own keys, let the function that \
                 you pass to `route` return the path with its values"
            }
            Self::Path => {
                "a request was rejected, because its key was used before under another prefix of \
                 the router. To give each prefix its own keys, let the function that you pass to \
                 `route` return the path of axum's `OriginalUri`. \
                 More: docs/http.md#if-one-service-is-mounted-under-several-prefixes"
            }
        }
    }
}
