//! `reconcile` after an outage of the provider.

mod amounts;
mod export;
mod outage;
mod records;
mod results;
mod runbook;
mod situations;
