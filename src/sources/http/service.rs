//! The service that users wrap their HTTP handler in, and its settings.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HeaderName, SET_COOKIE};
use http::{Request, Uri};
use serde::Deserialize;

use super::door::{Decode, HttpDoor, KeyPlace, decode_json_or_nothing};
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
use crate::protocol::fingerprint::FingerprintOf;
use crate::sources::decode::decode_error;
use crate::transaction::IntoTransaction;

/// The largest body of a Lambda invocation, in bytes.
const MAX_BODY_BYTES: usize = 6 * 1024 * 1024;

impl Idempotency {
    /// Wraps a handler of HTTP requests with a JSON body into a `tower` service, for `lambda_http::run`, axum and
    /// others. Choose a [`Scope`] first: it decides which clients share their keys.
    ///
    /// A `POST` or `PATCH` needs the header `Idempotency-Key`. A retry with the same key gets the stored reply and
    /// does not run. **What the handler returns as `Ok` is final**: the reply is committed together with the writes.
    /// Nothing is stored for an `Err`, so a retry runs again. A [`Reply`](super::Reply) can be an error, too. A
    /// reply of status 5xx counts as one.
    ///
    /// Requests of other methods run each time, without protection.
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
    pub fn http<T, H>(&self, handler: H) -> HttpWithoutScope<T>
    where
        T: for<'de> Deserialize<'de> + Send + 'static,
        H: Handler<T, RequestParts>,
        <H::Output as IntoTransaction>::Result: IntoReply,
    {
        HttpWithoutScope {
            idempotency: self.clone(),
            handler: Arc::new(handler),
            decode: Arc::new(decode_json_or_nothing),
        }
    }

    /// Does the same as [`http`](Self::http) with your own decoder, for bodies that are not JSON. A request that it
    /// refuses is answered 400.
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
    pub fn http_with<T, H>(
        &self,
        decode: impl Fn(&Request<Bytes>) -> Result<T, HandlerError> + Send + Sync + 'static,
        handler: H,
    ) -> HttpWithoutScope<T>
    where
        T: Send + 'static,
        H: Handler<T, RequestParts>,
        <H::Output as IntoTransaction>::Result: IntoReply,
    {
        HttpWithoutScope {
            idempotency: self.clone(),
            handler: Arc::new(handler),
            decode: Arc::new(move |request: &Request<Bytes>| decode(request).map_err(decode_error)),
        }
    }
}

/// A handler of HTTP requests whose keys have no [`Scope`] yet.
#[must_use = "choose a scope to get a service"]
pub struct HttpWithoutScope<T> {
    idempotency: Idempotency,
    handler: Arc<dyn ErasedHandler<T>>,
    decode: Arc<Decode<T>>,
}

impl<T> HttpWithoutScope<T> {
    /// Sets the scope of the keys: the clients that share them.
    pub fn scope(self, scope: Scope) -> HttpService<T> {
        HttpService {
            idempotency: self.idempotency,
            handler: self.handler,
            door: HttpDoor::new(self.decode, scope),
            kept_headers: KEPT_HEADERS.to_vec(),
            max_body_bytes: MAX_BODY_BYTES,
            documentation: problem::DRAFT.into(),
        }
    }
}

/// A handler of HTTP requests as a `tower` service. [`Idempotency::http`] creates it.
///
/// Each request runs in a task of its own, because a server drops the future when the client disconnects. So layers
/// pass values in extensions, not in task-locals.
pub struct HttpService<T> {
    pub(super) idempotency: Idempotency,
    pub(super) handler: Arc<dyn ErasedHandler<T>>,
    pub(super) door: HttpDoor<T>,
    pub(super) kept_headers: Vec<HeaderName>,
    pub(super) max_body_bytes: usize,
    pub(super) documentation: Arc<str>,
}

impl<T> HttpService<T> {
    /// Takes the key from another header than `Idempotency-Key`, such as the delivery id of a webhook.
    ///
    /// A retry with another body is answered 422. If the provider changes a member such as a count of deliveries,
    /// leave it out with [`fingerprint_at`](Self::fingerprint_at).
    ///
    /// In either header, a key has 1 to 255 printable ASCII characters, in quotes or without. A comma needs quotes.
    /// Behind a REST API or a load balancer, `lambda_http` shows only the last of two headers, so two keys are not
    /// noticed.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if this is no name of a header.
    pub fn key_header(mut self, name: &str) -> Result<Self, Error> {
        self.door.key = KeyPlace::Header(header_name(name)?);
        Ok(self)
    }

    /// Takes the key from the value that a JSON pointer finds in the body, such as the event id of a webhook.
    ///
    /// The rest of the request is not compared then, because providers change members such as a count of
    /// deliveries. See [`compare_requests`](Self::compare_requests).
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor starts
    /// with `/`, or has a wrong escape.
    pub fn key_at(mut self, pointer: &str) -> Result<Self, Error> {
        self.door.key = KeyPlace::Body(parse(pointer)?);
        Ok(self)
    }

    /// Takes the key from a function of the request and its decoded body. An empty text means that the request has
    /// no key. As with [`key_at`](Self::key_at), the rest is not compared.
    ///
    /// With the feature `powertools`, a key can name a record of Powertools for AWS Lambda. Its id has no scope, so
    /// put client, method and path into the key: another request gets 403, 422, or the reply that Powertools has stored.
    ///
    /// ```
    /// # use lambda_idempotency::http::{HttpRequest, HttpService};
    /// # struct Form { message_id: String }
    /// # fn wrap(service: HttpService<Form>) {
    /// let service = service.key_by(|_, form: &Form| Ok(form.message_id.as_str().into()));
    /// # }
    /// ```
    #[must_use]
    pub fn key_by(
        mut self,
        key: impl Fn(&http::request::Parts, &T) -> Result<CallKey, Error> + Send + Sync + 'static,
    ) -> Self {
        self.door.key = KeyPlace::Function(Arc::new(key));
        self
    }

    /// Sets the rule for requests that need a key and have none. Default: they are answered 400, as an empty
    /// header always is.
    #[must_use]
    pub fn missing_key(mut self, missing_key: MissingKey) -> Self {
        self.door.missing_key = missing_key;
        self
    }

    /// Protects `PUT` and `DELETE` as well as `POST` and `PATCH`.
    #[must_use]
    pub fn protect_put_and_delete(mut self) -> Self {
        self.door.protects_put_and_delete = true;
        self
    }

    /// Sets whether a request is compared with the first one under its key: route, query and body. Another request
    /// is answered 422 and does not run. Default: compared if the key comes from a header, or while the record
    /// holds results of steps. With `false`, another request continues with those results.
    ///
    /// Set `false` for a webhook that sends forms, which `fingerprint_at` cannot read, if one id always means one
    /// event.
    ///
    /// Bodies that parse as JSON count by meaning, whatever their type. Boundaries are ignored after lowercase
    /// `multipart/…; boundary=`. A byte order mark before JSON is skipped, and its body is compared byte by byte.
    /// Your own decoder gets the mark.
    #[must_use]
    #[doc(alias = "payload_validation")]
    pub fn compare_requests(mut self, compare: bool) -> Self {
        self.door.compares_requests = Some(compare);
        self
    }

    /// Compares only the value that a pointer such as `/data` finds in a body of JSON. The query and the other
    /// members may change between retries. A request without that value is answered 400.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the pointer is neither empty nor starts
    /// with `/`, or has a wrong escape.
    pub fn fingerprint_at(mut self, pointer: &str) -> Result<Self, Error> {
        FingerprintOf::add(&mut self.door.fingerprint_at, pointer)?;
        Ok(self.compare_requests(true))
    }

    /// Sets the route that a key belongs to. Default: the path without the stage of an HTTP API. A bare
    /// `/prod` stays, and is another route than `/`.
    ///
    /// Set it if clients may reach one operation by several paths. Keep the parameters in it. With a template such
    /// as `/orders/{id}`, all orders share their keys: a used key is answered 422 for another order, or, with
    /// `compare_requests(false)`, with the reply for the first. A router takes its prefix off `uri`; axum has the
    /// whole path in `OriginalUri`.
    ///
    /// Use it also to add a tenant from host or query. It can remove a custom domain's base path, or the stage in
    /// an HTTP API's payload 1.0. Do not return axum's `MatchedPath`, which is a template.
    #[must_use]
    pub fn route(
        mut self,
        route: impl Fn(&http::request::Parts) -> String + Send + Sync + 'static,
    ) -> Self {
        self.door.route = Some(Arc::new(route));
        self
    }

    /// Stores one more header with the reply, for retries. Without it they get `content-type`, `content-encoding`,
    /// `content-language`, `location`, `etag` and `x-lambda-http-content-encoding`. The first client always gets all.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if this is no name of a header, or one that no
    /// one else may get: `set-cookie`, `authorization`.
    pub fn keep_header(mut self, name: &str) -> Result<Self, Error> {
        let name = header_name(name)?;
        if [SET_COOKIE, AUTHORIZATION].contains(&name) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!("the header {name} can't be stored for retries: it holds a secret"),
            ));
        }
        self.kept_headers.push(name);
        Ok(self)
    }

    /// Sets the size of the largest body, in bytes. A larger one is answered 413. Default 6 MiB, the limit of a
    /// Lambda invocation. Comparing JSON of many small values can take over 20 times its size in memory.
    #[must_use]
    pub fn max_body_bytes(mut self, bytes: usize) -> Self {
        self.max_body_bytes = bytes;
        self
    }

    /// Sets the page that explains your rules for keys. Problems with a key link to it, in their member `type` and
    /// in the header `Link`. Default: the draft of the `Idempotency-Key` header.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if this is no absolute URL.
    pub fn documentation(mut self, url: &str) -> Result<Self, Error> {
        let fits_a_link = url
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'>');
        if !fits_a_link || !url.parse::<Uri>().is_ok_and(|url| url.scheme().is_some()) {
            return Err(Error::new(
                ErrorKind::Configuration,
                format!(
                    "{url:?} is no absolute URL; write one such as \"https://example.com/keys\""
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
            door: self.door.clone(),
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
            .field("door", &self.door)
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
