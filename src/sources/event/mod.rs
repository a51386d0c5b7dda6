//! Events from SNS, EventBridge, S3 or an invocation of your own, and the batches of a pipe.

mod adapter;
mod event_key;
mod json;
mod payload;
mod prefetch;
mod read;
mod response;
mod service;
mod source;

pub use self::event_key::EventKey;
pub use self::json::EventJson;
pub use self::service::EventService;
pub use self::source::Event;
