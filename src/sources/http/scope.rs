//! Tells HTTP clients apart, so that two clients can use the same idempotency key. A `Scope` finds
//! the client's id in the request, and a hash of that id becomes part of the record's key.

use std::fmt;
use std::sync::Arc;

use http::header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderName, PROXY_AUTHORIZATION};
use http::request::Parts;

use super::binding::{ANONYMOUS, BoundPart, RequestBinding};
use super::context;
use crate::error::{Error, ErrorKind};
use crate::protocol::hash::sha256_hex;
use crate::protocol::record::FencingToken;

/// Tells the crate which client sent a request, so that each client has its own idempotency keys.
///
/// Clients choose their keys, so two clients might choose the same one. With a scope, these count
/// as two different keys, and no client gets another client's reply. If the scope finds no client
/// in a request that needs a key, the request gets 401 and does not run.
///
/// ```
/// use lambda_idempotency::http::Scope;
///
/// let behind_api_gateway = Scope::authorizer();
/// let by_api_key = Scope::header("x-api-key")?;
/// # Ok::<(), lambda_idempotency::Error>(())
/// ```
///
/// A scope does not replace authorization: requests with an unprotected method, such as `GET`, run
/// even if they identify no client. All such requests count as one client for a `run` call in the
/// handler. The idempotency table holds only a hash of the client's id.
///
/// The scope is part of each key. To change it in a deployed function, follow
/// `docs/changing.md#change-the-key-or-the-consumer`, unless you switch from
/// [`authorizer`](Self::authorizer) to [`iam_role`](Self::iam_role).
#[derive(Clone)]
pub struct Scope(Rule);

#[derive(Clone)]
enum Rule {
    Anonymous,
    Authorizer,
    IamRole,
    IamSession,
    Header(HeaderName),
    Function(Arc<ScopeFunction>),
}

type ScopeFunction = dyn Fn(&Parts) -> Option<String> + Send + Sync;

impl Scope {
    /// Treats all requests as coming from one client. Choose it only if a single party sends all
    /// requests, such as a webhook provider, or if no reply contains anything private. For a
    /// webhook, **check the provider's signature:** see `docs/http.md#receive-a-webhook`.
    ///
    /// If you combine this scope with `key_at` or `key_by`, you must also call
    /// [`fingerprint_at`](super::HttpService::fingerprint_at) or
    /// [`compare_requests`](super::HttpService::compare_requests). Otherwise each protected request
    /// that has a key gets 500.
    pub fn anonymous() -> Self {
        Self(Rule::Anonymous)
    }

    /// Uses the client that API Gateway or a function URL has authenticated. That is the subject of
    /// a JWT, the user of a Cognito user pool, the principal that a REST API's Lambda authorizer
    /// returns, or the IAM user or role.
    ///
    /// If your clients use IAM roles, choose [`iam_role`](Self::iam_role) or
    /// [`iam_session`](Self::iam_session) instead. The Lambda authorizer of an HTTP API returns no
    /// principal, so use [`from_fn`](Self::from_fn) to read the field that your authorizer sets.
    ///
    /// # Edge cases
    ///
    /// - Two sessions of an IAM role may be two people, or one client with renewed credentials. The
    ///   crate cannot tell which, so the sessions share their keys, and a session that repeats
    ///   another session's request gets 403. A step reserves the key for its session and body
    ///   before it calls the other service. A `downstream_key` that you use outside a step has no
    ///   such protection, and is the same for all sessions.
    /// - If many callers share a fixed session name, they count as one client. That happens, for
    ///   example, if Lambda@Edge signs the requests of its viewers.
    /// - On a function URL, all callers that come through a Cognito identity pool or CloudFront's
    ///   origin access control share one session. To keep their replies private, the crate responds
    ///   to their retries with 403. Identify these clients with [`from_fn`](Self::from_fn).
    pub fn authorizer() -> Self {
        Self(Rule::Authorizer)
    }

    /// Works like [`authorizer`](Self::authorizer), but all sessions of an IAM role count as one
    /// client and can get each other's replies. Choose it if each client has its own role.
    ///
    /// If you switch from `authorizer` to this scope, the existing records stay valid.
    pub fn iam_role() -> Self {
        Self(Rule::IamRole)
    }

    /// Works like [`authorizer`](Self::authorizer), but each session name of an IAM role counts as
    /// a separate client. Choose it if people share a role and each person keeps the same session
    /// name, as with IAM Identity Center.
    ///
    /// A retry under a different session name runs again. If you switch from `authorizer` to this
    /// scope, a role's retry of a request from before the switch also runs again.
    pub fn iam_session() -> Self {
        Self(Rule::IamSession)
    }

    /// Identifies the client by a header, such as `x-api-key`, or `x-amzn-oidc-identity` behind a
    /// load balancer that authenticates users.
    ///
    /// Choose a header that clients cannot forge. Do not choose a token such as `x-amzn-oidc-data`:
    /// a retry with a renewed token would look like another client's request, and run again.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`] if `name` is not a valid header name. Also if it is
    /// `authorization`, `proxy-authorization` or `cookie`, because their values change while the
    /// client stays the same.
    pub fn header(name: &str) -> Result<Self, Error> {
        let name = header_name(name)?;
        if [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE].contains(&name) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "the header {name} can't be the scope, because a retry with a renewed token or \
                     cookie would run again. Use `Scope::authorizer()`, or read the client's id \
                     from the token with `Scope::from_fn`. More: docs/http.md#choose-a-scope"
                ),
            ));
        }
        Ok(Self(Rule::Header(name)))
    }

    /// Identifies the client with your own function, which returns the client's id. If it returns
    /// `None`, a blank string, or a placeholder for a missing id such as `null`, a protected
    /// request gets 401. `docs/keys.md#if-a-message-has-no-key` lists those placeholders. The
    /// function is called for every request, even a `GET`.
    ///
    /// ```
    /// use lambda_idempotency::http::Scope;
    ///
    /// #[derive(Clone)]
    /// struct Tenant(String);
    ///
    /// // An earlier layer has authenticated the request.
    /// let scope = Scope::from_fn(|parts| parts.extensions.get().map(|Tenant(id)| id.clone()));
    /// ```
    pub fn from_fn(function: impl Fn(&Parts) -> Option<String> + Send + Sync + 'static) -> Self {
        Self(Rule::Function(Arc::new(function)))
    }

    /// Returns the part of the record's key that identifies the client. If that is an IAM role that
    /// several clients may share, adds the session to `binding`, so that only the same session gets
    /// the stored reply.
    pub(super) fn identify(
        &self,
        parts: &Parts,
        binding: &mut RequestBinding,
    ) -> Result<String, Error> {
        let client = match &self.0 {
            Rule::Anonymous => return Ok(ANONYMOUS.to_owned()),
            Rule::Authorizer | Rule::IamRole | Rule::IamSession => {
                context::authorized_client(parts).map(|client| {
                    let Some(role) = context::iam_role(&client) else {
                        return client;
                    };
                    match (&self.0, context::is_shared_session(&client)) {
                        (Rule::IamRole | Rule::IamSession, false) => {}
                        (_, false) => binding.set(BoundPart::Session, &client),
                        // AWS gives this session name to many people. A random value makes sure
                        // that no later request matches it.
                        (_, true) => {
                            binding.set(BoundPart::Session, FencingToken::random().as_str())
                        }
                    }
                    match self.0 {
                        Rule::IamSession => client,
                        _ => role.to_owned(),
                    }
                })
            }
            Rule::Header(name) => only_value(&parts.headers, name),
            Rule::Function(function) => function(parts),
        };
        match client.as_deref().and_then(context::client) {
            Some(client) => Ok(sha256_hex(&["scope", client])),
            None => Err(Error::new(
                ErrorKind::MissingKey,
                "the request does not show which client sent it; send it with the credentials that \
                 this service requires",
            )),
        }
    }
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, Error> {
    HeaderName::try_from(name).map_err(|_| {
        Error::new(
            ErrorKind::Configuration,
            format!(
                "{name:?} is not a valid name of an HTTP header; write one such as \
                \"idempotency-key\""
            ),
        )
    })
}

fn only_value(headers: &HeaderMap, name: &HeaderName) -> Option<String> {
    let mut values = headers.get_all(name).iter();
    let value = std::str::from_utf8(values.next()?.as_bytes()).ok()?;
    values.next().is_none().then(|| value.to_owned())
}

impl fmt::Debug for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Rule::Anonymous => f.write_str("Scope::anonymous"),
            Rule::Authorizer => f.write_str("Scope::authorizer"),
            Rule::IamRole => f.write_str("Scope::iam_role"),
            Rule::IamSession => f.write_str("Scope::iam_session"),
            Rule::Header(name) => write!(f, "Scope::header({:?})", name.as_str()),
            Rule::Function(_) => f.write_str("Scope::from_fn"),
        }
    }
}
