//! The service that users wrap their HTTP handler in, and its settings.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HeaderName, SET_COOKIE};
use http::{Request, Uri};
use serde::Deserialize;

use super::adapter::{Decoder, HttpAdapter, KeyLocation, decode_json_or_nothing};
use super::erased::ErasedHandler;
use super::problem;
use super::reply::{IntoReply, KEPT_HEADERS};
use super::scope::{Scope, header_name};
use super::source::RequestParts;
use crate::error::{Error, ErrorKind};
use crate::idempotency::{CallKey, Idempotency};
use crate::json::Pointer;
use crate::key::missing_key::MissingKey;
use crate::message::{Handler, HandlerError};
use crate::protocol::fingerprint::ChosenPart;
use crate::sources::decode::decode_error;
use crate::transaction::IntoTransaction;

/// The largest body of a Lambda invocation, in bytes.
const MAX_BODY_BYTES: usize = 6 * 1024 * 1024;

impl Idempotency {
    /// Turns a handler of HTTP requests with a JSON body into a `tower` service, for
    /// `lambda_http::run`, axum and other servers. Call [`scope`](HttpWithoutScope::scope) on the
    /// result to specify how the crate identifies your clients.
    ///
    /// A `POST` or `PATCH` request needs the `Idempotency-Key` header. If your handler returns
    /// `Ok`, the crate stores the reply together with your writes. A retry with the same key then
    /// gets that reply, and the handler does not run. If the handler returns `Err` or a reply with
    /// a 5xx status, no reply is stored, and a retry runs the handler again. To choose what the
    /// client sees in that case, return a [`Reply`](super::Reply) as the error.
    ///
    /// A `PUT` or `DELETE` request is protected in the same way if it has that header. All other
    /// requests run every time, without protection. For details, see `docs/http.md`.
    ///
    /// ```no_run
    /// use http::StatusCode;
    /// use lambda_idempotency::http::{HttpRequest, Reply, Scope};
    /// use lambda_idempotency::{HandlerError, Idempotency, Transaction};
    /// # #[derive(serde::Deserialize, serde::Serialize)] struct Order { order_id: String }
    ///
    /// async fn accept(request: HttpRequest<Order>) -> Result<Transaction<Reply>, HandlerError> {
    ///     let reply = Reply::json(StatusCode::CREATED, &request.body)?;
    ///     Ok(Transaction::new().put("orders", &request.body).returning(reply))
    /// }
    /// # async fn start(idempotency: Idempotency) -> Result<(), lambda_http::Error> {
    /// lambda_http::run(idempotency.http(accept).scope(Scope::authorizer())).await
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// If your handler rejects the request with `Err` after a [`run`](Self::run) call has
    /// completed, the work of that call stays in effect. The crate logs only a warning, not an
    /// error as it does after a step. So ask the provider what happened before you reject the
    /// request.
    pub fn http<T, H>(&self, handler: H) -> HttpWithoutScope<T>
    where
        T: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<T, RequestParts>, // with a client: move |m| f(client.clone(), m)
        <H::Output as IntoTransaction>::Result: IntoReply,
    {
        HttpWithoutScope {
            idempotency: self.clone(),
            handler: Arc::new(handler),
            decoder: Decoder {
                decode: Arc::new(decode_json_or_nothing),
                is_custom: false,
            },
        }
    }

    /// Works like [`http`](Self::http), but with your own decoder. Use it if the body is not JSON,
    /// or to check a webhook's signature against the raw body.
    ///
    /// If the decoder returns an error, the client gets 400 with that error's message. To send a
    /// different response, return a [`Reply`](super::Reply) as the error.
    ///
    /// ```
    /// # use lambda_idempotency::http::{HttpRequest, Scope};
    /// # use lambda_idempotency::{HandlerError, Idempotency};
    /// # fn wrap(idempotency: Idempotency) {
    /// let service = idempotency
    ///     .http_with(
    ///         |request| Ok(request.body().clone()),
    ///         async |upload: HttpRequest<bytes::Bytes>| Ok(()),
    ///     )
    ///     .scope(Scope::authorizer());
    /// # }
    /// ```
    ///
    /// If the compiler says "async closure does not implement `Fn` because it captures state from
    /// its environment", pass the handler as `move |m| f(client.clone(), m)`: see [`Handler`].
    pub fn http_with<T, H>(
        &self,
        decode: impl Fn(&Request<Bytes>) -> Result<T, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> HttpWithoutScope<T>
    where
        T: Send + 'static,
        H: Handler<T, RequestParts>, // with a client: move |m| f(client.clone(), m)
        <H::Output as IntoTransaction>::Result: IntoReply,
    {
        HttpWithoutScope {
            idempotency: self.clone(),
            handler: Arc::new(handler),
            decoder: Decoder {
                decode: Arc::new(move |request: &Request<Bytes>| {
                    decode(request).map_err(decode_error)
                }),
                is_custom: true,
            },
        }
    }
}

/// A handler of HTTP requests that still needs a [`Scope`]. Call [`scope`](Self::scope) to get the
/// service.
#[must_use = "choose a scope to get a service"]
pub struct HttpWithoutScope<T> {
    idempotency: Idempotency,
    handler: Arc<dyn ErasedHandler<T>>,
    decoder: Decoder<T>,
}

impl<T> HttpWithoutScope<T> {
    /// Sets how the crate determines which client sent a request, and returns the service. Each
    /// client has its own idempotency keys.
    pub fn scope(self, scope: Scope) -> HttpService<T> {
        HttpService {
            idempotency: self.idempotency,
            handler: self.handler,
            adapter: HttpAdapter::new(self.decoder, scope),
            kept_headers: KEPT_HEADERS.to_vec(),
            max_body_bytes: MAX_BODY_BYTES,
            documentation: problem::DRAFT.into(),
        }
    }
}

/// A `tower` service that runs your HTTP handler. See [`Idempotency::http`], which creates it, for
/// an example.
///
/// Each request runs in its own Tokio task, so that it finishes even if the client disconnects.
/// Your handler therefore cannot see task-local values. Have your layers pass values in the
/// request's extensions instead.
///
/// # Edge cases
///
/// If another attempt holds the key, a request gets 409 only if its key comes from the header
/// `Idempotency-Key`. With a key from anywhere else, it gets 503, because the sender of a webhook
/// may take each 4xx status as final. It then gets 503 even if its body differs, unless the other
/// attempt has begun a step. These responses have the code `in_progress`. The crate sends
/// `Retry-After` only if the key comes from `Idempotency-Key`.
///
/// A 400 in response to a retry does not prove that the first request had no effect, because a
/// new deployment can reject a body that the old code accepted. Such a retry still gets its stored
/// reply if its request is completed and its record can be read, unless you use
/// [`http_with`](Idempotency::http_with) or [`key_by`](Self::key_by).
pub struct HttpService<T> {
    pub(super) idempotency: Idempotency,
    pub(super) handler: Arc<dyn ErasedHandler<T>>,
    pub(super) adapter: HttpAdapter<T>,
    pub(super) kept_headers: Vec<HeaderName>,
    pub(super) max_body_bytes: usize,
    pub(super) documentation: Arc<str>,
}

impl<T> HttpService<T> {
    /// Takes the key from this header instead of `Idempotency-Key`, for example from a webhook's
    /// delivery id.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, http::HttpService};
    /// # fn wrap(service: HttpService<()>) -> Result<(), Error> {
    /// let service = service.key_header("webhook-id")?;
    /// # Ok(()) }
    /// ```
    ///
    /// A retry with a different body gets 422. If the provider changes a field with each retry,
    /// such as a delivery count, compare only the stable fields with
    /// [`fingerprint_at`](Self::fingerprint_at).
    ///
    /// In this header, as in `Idempotency-Key`, a key has 1 to 255 printable ASCII characters. It
    /// may be enclosed in double quotes, and must be if it contains a comma. A request that has the
    /// header twice gets 400. Behind a REST API or a load balancer, the crate sees only the last
    /// value, and uses that value as the key.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if `name` is not a valid
    /// header name.
    pub fn key_header(mut self, name: &str) -> Result<Self, Error> {
        self.adapter.key = KeyLocation::Header(header_name(name)?);
        Ok(self)
    }

    /// Takes the key from a field of the JSON body, such as the event id of a webhook. If your
    /// provider can report one change under two event ids, see `docs/http.md#receive-a-webhook`.
    /// Anyone can post to your URL, so **check the provider's signature,** as that section shows.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, http::HttpService};
    /// # fn wrap(service: HttpService<()>) -> Result<(), Error> {
    /// let service = service.key_at("/id")?.fingerprint_at("/data")?;
    /// # Ok(()) }
    /// ```
    ///
    /// By default, a request that reuses a key with a different query or body gets 422. With
    /// [`Scope::anonymous`], there is no default: call [`fingerprint_at`](Self::fingerprint_at) or
    /// [`compare_requests`](Self::compare_requests), or each protected request that has a key gets
    /// 500.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the string is not a JSON
    /// pointer. A pointer is empty or starts with `/`, and has `~` only in `~0` and `~1`.
    pub fn key_at(mut self, pointer: &str) -> Result<Self, Error> {
        self.adapter.key = KeyLocation::Body(parse(pointer)?);
        Ok(self)
    }

    /// Computes the key from the request and its decoded body. If your function returns an empty
    /// string, the request has no key. Requests with the same key are compared as with
    /// [`key_at`](Self::key_at), so with [`Scope::anonymous`] you must specify what to compare.
    ///
    /// ```
    /// # use lambda_idempotency::http::{HttpRequest, HttpService};
    /// # struct Form { message_id: String }
    /// # fn wrap(service: HttpService<Form>) {
    /// let service = service.key_by(|_, form: &Form| Ok(form.message_id.as_str().into()));
    /// let service = service.compare_requests(true);
    /// # }
    /// ```
    ///
    /// # Edge cases
    ///
    /// With the `powertools` feature, your function can return the key of a record that is shared
    /// with Powertools for AWS Lambda. The key must be the value that the Powertools function
    /// selects. The id of such a record contains no scope, so that value should include the client,
    /// the method and the path. Otherwise an unrelated request with the same key gets 403, 422, or
    /// the reply that Powertools has stored. To add them to a deployed key, follow
    /// `docs/changing.md#change-the-key-or-the-consumer`.
    #[must_use]
    pub fn key_by(
        mut self,
        key: impl Fn(&http::request::Parts, &T) -> Result<CallKey, Error> + Send + Sync + 'static,
    ) -> Self {
        self.adapter.key = KeyLocation::Function(Arc::new(key));
        self
    }

    /// Sets what happens to a request that needs a key and has none. By default, it gets 400. A
    /// request whose key header is present but empty always gets 400.
    #[must_use]
    pub fn missing_key(mut self, missing_key: MissingKey) -> Self {
        self.adapter.missing_key = missing_key;
        self
    }

    /// Requires a key for `PUT` and `DELETE`, as for `POST` and `PATCH`.
    ///
    /// By default, a `PUT` or `DELETE` is protected only if it has the key header. So you also need
    /// this setting to protect these methods with [`key_at`](Self::key_at) or
    /// [`key_by`](Self::key_by). That key must be new for each operation, so do not use the id of
    /// the resource.
    #[must_use]
    pub fn protect_put_and_delete(mut self) -> Self {
        self.adapter.protects_put_and_delete = true;
        self
    }

    /// Sets whether a request is compared with the first request that used its key. If their query
    /// or body differ, the later request gets 422 and has no effect. A request with a different
    /// [`route`](Self::route) is a separate operation, and is never compared.
    ///
    /// Requests are compared by default, except that a webhook has no default. A webhook is a
    /// service with [`Scope::anonymous`] and either [`key_at`](Self::key_at) or
    /// [`key_by`](Self::key_by). Until you call this method or
    /// [`fingerprint_at`](Self::fingerprint_at), it responds to each protected request that has a
    /// key with 500. Pass `true` if the provider's retries are identical. See
    /// `docs/http.md#if-an-event-comes-again-with-another-body`.
    ///
    /// Pass `false` for a webhook that sends forms and changes them with each retry, because
    /// [`fingerprint_at`](Self::fingerprint_at) can read only JSON. Do this only if the same id
    /// always means the same event: a corrected event then gets the stored reply and is dropped
    /// silently, or continues with the saved results of the first request's steps.
    ///
    /// ```
    /// # use lambda_idempotency::http::HttpService;
    /// # fn wrap(service: HttpService<()>) {
    /// let service = service.compare_requests(false);
    /// # }
    /// ```
    ///
    /// The comparison ignores whitespace and the order of fields in a body that parses as JSON,
    /// regardless of its content type. It also ignores the boundary of a multipart body, if the
    /// content type spells `multipart/` and `boundary=` in lowercase. Query parameters may appear
    /// in any order, but the values of a repeated parameter must keep their order.
    #[must_use]
    #[doc(alias = "payload_validation")]
    pub fn compare_requests(mut self, compare: bool) -> Self {
        self.adapter.compares_requests = Some(compare);
        self
    }

    /// Compares only this part of the JSON body when a key is reused. The query and all other
    /// fields may then change between retries, even after a step has run. So include every field
    /// that a step depends on. A request that lacks this part gets 400, so for a webhook, choose a
    /// part that every event has, including pings. Before you add this call to a deployed function,
    /// read `docs/changing.md#change-the-fingerprint`.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, http::HttpService};
    /// # fn wrap(service: HttpService<()>) -> Result<(), Error> {
    /// let service = service.fingerprint_at("/data")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the string is not a JSON
    /// pointer. A pointer is empty or starts with `/`, and has `~` only in `~0` and `~1`.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        ChosenPart::add(&mut self.adapter.fingerprint_at, pointer)?;
        Ok(self.compare_requests(true))
    }

    /// Sets a function that returns the route of a request. The same key on two different routes
    /// counts as two operations. By default, the route is the request's path without API Gateway's
    /// stage.
    ///
    /// Set it if clients can reach one operation by several paths, for example with and without the
    /// base path of a custom domain. You can also use it to add a tenant that you read from the
    /// host, the query or a header, if no retry changes that value. With this function,
    /// `/v1/seats/7` and `/seats/7` are the same operation:
    ///
    /// ```
    /// use axum::extract::OriginalUri;
    /// use http::request::Parts;
    /// use lambda_http::RequestExt as _;
    /// use lambda_http::request::RequestContext;
    ///
    /// fn route(parts: &Parts) -> String {
    ///     // Outside Lambda, the raw path is empty.
    ///     let path = match (parts.raw_http_path(), parts.extensions.get()) {
    ///         ("", Some(OriginalUri(uri))) => uri.path(),
    ///         ("", None) => parts.uri.path(),
    ///         (path, _) => path,
    ///     };
    ///     // Behind an HTTP API, the raw path still has the stage.
    ///     let stage = match parts.request_context_ref() {
    ///         Some(RequestContext::ApiGatewayV2(context)) => context.stage.as_deref(),
    ///         _ => None,
    ///     };
    ///     let path = stage.map_or(path, |stage| without_prefix(path, stage));
    ///     without_prefix(path, "v1").to_owned()
    /// }
    ///
    /// fn without_prefix<'a>(path: &'a str, segment: &str) -> &'a str {
    ///     let rest = path.strip_prefix(&format!("/{segment}"));
    ///     rest.filter(|rest| rest.starts_with('/')).unwrap_or(path)
    /// }
    ///
    /// # fn wrap(service: lambda_idempotency::http::HttpService<()>) {
    /// let service = service.route(route);
    /// # }
    /// ```
    ///
    /// The route is part of the stored key. If a deployment changes the route of a request, a retry
    /// of an earlier request runs again, so follow `docs/changing.md#change-the-key-or-the-consumer`.
    ///
    /// Do not begin with `parts.uri.path()`, and do not return a template such as `/orders/{id}`:
    /// see `docs/http.md#if-one-operation-has-several-paths`.
    ///
    /// # Edge cases
    ///
    /// - With an HTTP API, the default route and the example remove the stage from the start of the
    ///   path, so do not give a stage the same name as the first segment of one of your paths. A
    ///   bare `/prod` stays as it is, and is a different route from `/`. In payload format 1.0,
    ///   neither removes the stage. If your function starts to remove it, that changes the route.
    /// - Outside Lambda, a router can remove a prefix before the crate sees the path: see
    ///   `docs/http.md#if-one-service-is-mounted-under-several-prefixes`.
    #[must_use]
    pub fn route(
        mut self,
        route: impl Fn(&http::request::Parts) -> String + Send + Sync + 'static,
    ) -> Self {
        self.adapter.route = Some(Arc::new(route));
        self
    }

    /// Stores an additional header with the reply, so that retries get it, too.
    ///
    /// The first response always has all of your headers. By default, a retry gets only
    /// `content-type`, `content-encoding`, `content-language`, `location`, `etag` and
    /// `x-lambda-http-content-encoding`. If a reply has several values of one header, the crate joins
    /// them with commas in every response. Only `set-cookie` keeps its separate values.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, http::HttpService};
    /// # fn wrap(service: HttpService<()>) -> Result<(), Error> {
    /// let service = service.keep_header("x-order-version")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if `name` is not a valid
    /// header name, or if it is `set-cookie` or `authorization`, which hold secrets.
    pub fn keep_header(mut self, name: &str) -> Result<Self, Error> {
        let name = header_name(name)?;
        if [SET_COOKIE, AUTHORIZATION].contains(&name) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "the header {name} can't be stored for retries, because it holds a secret. \
                    Remove this call to `keep_header`"
                ),
            ));
        }
        self.kept_headers.push(name);
        Ok(self)
    }

    /// Sets the maximum size of a request body, in bytes. A larger request gets 413. The default is
    /// 6 MiB, which is the limit of a Lambda invocation.
    ///
    /// To compare a JSON body that consists of many small values, the crate can need over 20 times
    /// the body's size in memory.
    #[must_use]
    pub fn max_body_bytes(mut self, bytes: usize) -> Self {
        self.max_body_bytes = bytes;
        self
    }

    /// Sets the URL of a page that explains your rules for idempotency keys to your clients. Error
    /// responses about a key link to that page, in their `type` field and in the `Link` header. The
    /// default is the IETF draft of the `Idempotency-Key` header.
    ///
    /// ```
    /// # use lambda_idempotency::{Error, http::HttpService};
    /// # fn wrap(service: HttpService<()>) -> Result<(), Error> {
    /// let service = service.documentation("https://example.com/keys")?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if `url` is not an absolute
    /// URL.
    pub fn documentation(mut self, url: &str) -> Result<Self, Error> {
        let fits_a_link = url
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'>');
        if !fits_a_link || !url.parse::<Uri>().is_ok_and(|url| url.scheme().is_some()) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "{url:?} is not an absolute URL; write one such as \
                     \"https://example.com/keys\""
                ),
            ));
        }
        self.documentation = url.into();
        Ok(self)
    }
}

fn parse(pointer: &str) -> Result<Pointer, Error> {
    Pointer::parse(pointer).map_err(|message| Error::new(ErrorKind::Configuration, message))
}

impl<T> Clone for HttpService<T> {
    fn clone(&self) -> Self {
        Self {
            idempotency: self.idempotency.clone(),
            handler: Arc::clone(&self.handler),
            adapter: self.adapter.clone(),
            kept_headers: self.kept_headers.clone(),
            max_body_bytes: self.max_body_bytes,
            documentation: Arc::clone(&self.documentation),
        }
    }
}

impl<T> fmt::Debug for HttpService<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpService")
            .field("idempotency", &self.idempotency)
            .field("adapter", &self.adapter)
            .finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for HttpWithoutScope<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpWithoutScope")
            .field("idempotency", &self.idempotency)
            .finish_non_exhaustive()
    }
}
