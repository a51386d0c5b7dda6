//! Several messages in one request: their claims, their commits, and how long a commit waits for others.

mod claims;
pub mod commits;
mod faults;
mod linger;
