//! The scope of a key: the client that it belongs to.

use std::fmt;
use std::sync::Arc;

use http::header::{AUTHORIZATION, COOKIE, HeaderMap, HeaderName, PROXY_AUTHORIZATION};
use http::request::Parts;

use super::context;
use super::owner::{ANONYMOUS, Owner};
use crate::error::{Error, ErrorKind};
use crate::protocol::record::{FencingToken, sha256_hex};

/// The clients that share their keys.
///
/// Clients choose keys, and two of them may choose the same one. In different scopes these are two keys, so
/// that no client gets the reply of another. A request of a protected method that has no scope is
/// answered 401 and does not run. A scope is no authorization: other methods run without one.
///
/// Records hold a hash of the scope.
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
    /// Gives all clients one scope. Choose it only if one party sends all requests, such as the provider of a
    /// webhook, or if no reply holds anything private.
    pub fn anonymous() -> Self {
        Self(Rule::Anonymous)
    }

    /// Uses the client that API Gateway or a function URL has authenticated: the subject of a JWT or of a Cognito
    /// user pool, the principal of a Lambda authorizer of a REST API, or the IAM user or role.
    ///
    /// Two sessions of a role may be two people, or one client with new credentials. So a session that repeats the
    /// request of another is answered 403 and does not run. If your clients have roles, say which they are:
    /// [`iam_session`](Self::iam_session) or [`iam_role`](Self::iam_role).
    ///
    /// A Lambda authorizer of an HTTP API names no principal. Read the member that yours sets with
    /// [`from_fn`](Self::from_fn).
    pub fn authorizer() -> Self {
        Self(Rule::Authorizer)
    }

    /// Does the same as [`authorizer`](Self::authorizer), but all sessions of an IAM role are one client, and get
    /// each other's replies. Choose it if each client has a role of its own.
    pub fn iam_role() -> Self {
        Self(Rule::IamRole)
    }

    /// Does the same as [`authorizer`](Self::authorizer), but each session name of an IAM role is a client. Choose it
    /// if people share a role and keep their names, as with IAM Identity Center. A retry under another name runs
    /// again.
    pub fn iam_session() -> Self {
        Self(Rule::IamSession)
    }

    /// Uses the value of a header, such as `x-api-key` or, behind a load balancer that authenticates,
    /// `x-amzn-oidc-identity`. It has to be one that clients can't choose freely, and no token such as
    /// `x-amzn-oidc-data`: a retry with a renewed one runs again.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`] if this is no name of a header, or one whose value changes while the client
    /// stays the same: `authorization`, `proxy-authorization`, `cookie`.
    pub fn header(name: &str) -> Result<Self, Error> {
        let name = header_name(name)?;
        if [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE].contains(&name) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "the header {name} can't be the scope of keys: tokens and cookies are renewed, and a retry \
                     with a new one would run again. Use `Scope::authorizer()`, or read the client's id from \
                     the token with `Scope::from_fn`"
                ),
            ));
        }
        Ok(Self(Rule::Header(name)))
    }

    /// Calls a function that returns the client's id. `None`, `null` or a blank text means that there is none.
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

    /// Returns the part of the record's key that stands for the client. Sets the session of `owner` if that part
    /// may stand for other clients, too.
    pub(super) fn of(&self, parts: &Parts, owner: &mut Owner) -> Result<String, Error> {
        let client = match &self.0 {
            Rule::Anonymous => return Ok(ANONYMOUS.to_owned()),
            Rule::Authorizer | Rule::IamRole | Rule::IamSession => {
                context::authorized_client(parts).map(|client| {
                    let Some(role) = context::role_of(&client) else {
                        return client;
                    };
                    match (&self.0, context::is_shared_session(&client)) {
                        (Rule::IamRole | Rule::IamSession, false) => {}
                        (_, false) => owner.set_session(&client),
                        // Many people share this session name, so no later request may match it.
                        (_, true) => owner.set_session(FencingToken::random().as_str()),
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
                "the request does not show which client sends it, as the service's scope asks for",
            )),
        }
    }
}

pub(super) fn header_name(name: &str) -> Result<HeaderName, Error> {
    HeaderName::try_from(name).map_err(|_| {
        Error::new(
            ErrorKind::Configuration,
            format!("{name:?} is no name of an HTTP header; write one such as \"idempotency-key\""),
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
