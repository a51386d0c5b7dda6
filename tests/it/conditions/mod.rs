//! Conditions and outdated messages: version guards, alternatives, and how a message ends if its condition is false.

mod alternatives;
mod committed_alternative;
pub mod failed;
mod guard_spelling;
