//! The rules for deployments of functions that use `lambda-idempotency`: settings whose absence
//! loses or doubles messages, and numbers that depend on each other.
//!
//! This crate is a part of the command `lambda-idempotency`, and is public only because the command
//! depends on it. Its API can change in any version. To check a deployment, install
//! `lambda-idempotency-cli`.
//!
//! - [`model`]: a deployment, as far as it could be read from a template or an account.
//! - [`check`]: applies every rule to a deployment.
//! - [`template`]: reads a deployment from a CloudFormation or SAM template.

pub mod model;
mod report;
mod rules;
mod settings;
pub mod template;
mod usage;

pub use report::{Checked, Finding, Report, Severity, Unchecked};
pub use rules::quoting::for_shell;
pub use rules::{RULES, Rule, check};
pub use settings::Settings;
pub use usage::{Exclusion, Signs};
