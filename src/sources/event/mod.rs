//! Events that come one at a time: from SNS, EventBridge, S3, a pipe or an invocation of your own.

mod ahead;
mod door;
mod event_key;
mod json;
mod payload;
mod read;
mod response;
mod service;
mod source;

pub use self::event_key::EventKey;
pub use self::json::EventJson;
pub use self::service::EventService;
pub use self::source::Event;
