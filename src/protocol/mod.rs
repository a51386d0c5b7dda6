//! The protocol for one key: its records, its requests and their answers, and what each means.

pub(crate) mod answer;
pub(crate) mod claim;
pub(crate) mod fingerprint;
pub mod machine;
pub(crate) mod record;
pub(crate) mod record_id;
pub(crate) mod refusal;
pub(crate) mod request;
pub(crate) mod retention;
