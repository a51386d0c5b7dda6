//! The options that save requests or write units: groups, `Claim::ByVersion`, and the cache of completed keys.

mod by_version;
pub mod groups;
mod memory;
