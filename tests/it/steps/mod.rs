//! Calls to other services: stored results, faults during a call, the rules of strict steps, and the steps of each
//! source.

mod basics;
#[cfg(feature = "event")]
mod events;
pub mod faults;
mod fingerprints;
#[cfg(feature = "http")]
mod http;
#[cfg(feature = "http")]
mod http_refusals;
mod payloads;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod redriven;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams;
#[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
mod streams_in_doubt;
mod strict;
mod unchosen_key;
