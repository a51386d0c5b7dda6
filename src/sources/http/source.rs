//! The request that a handler gets.

use std::fmt;

use http::request::Parts;

use crate::message::source::sealed::Sealed;
use crate::message::{Message, Origin, Source, SourceKind};

/// The argument of an HTTP handler. `body` is the decoded body, and [`parts`](Message::parts)
/// returns the method, the URI and the headers.
///
/// It is a [`Message`], so you can use [steps](Message::step) and [downstream
/// keys](Message::downstream_key).
pub type HttpRequest<B> = Message<B, RequestParts>;

/// The method, URI, headers and extensions of an [`HttpRequest`].
///
/// `Debug` prints only the method, because the other parts contain the client's data.
#[derive(Clone)]
pub struct RequestParts(pub(super) Parts);

impl From<Parts> for RequestParts {
    fn from(parts: Parts) -> Self {
        Self(parts)
    }
}

impl<B> Message<B, RequestParts> {
    /// Returns the method, the URI, the headers and the extensions of the request.
    pub fn parts(&self) -> &Parts {
        &self.source().0
    }
}

impl Sealed for RequestParts {}

impl Source for RequestParts {
    fn origin(&self) -> Origin<'_> {
        Origin {
            kind: SourceKind::Http,
            id: None,
            delivery_count: None,
            sent_at: None,
        }
    }
}

impl fmt::Debug for RequestParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestParts")
            .field("method", &self.0.method)
            .finish_non_exhaustive()
    }
}
