//! The error of a transaction that the crate's own checks have rejected.

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;

use super::causes::{cause_texts, write_causes};

/// The reason why a transaction can't be committed. `Display` and `Debug` write every cause.
#[derive(Clone)]
pub struct TransactionError {
    message: String,
    source: Option<Arc<dyn StdError + Send + Sync>>,
}

impl TransactionError {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            source: None,
        }
    }

    pub(crate) fn with_source(mut self, source: impl StdError + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }
}

impl fmt::Display for TransactionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        write_causes(f, &self.message, &cause_texts(self.source()))
    }
}

impl fmt::Debug for TransactionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl StdError for TransactionError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        self.source.as_deref().map(|source| source as _)
    }
}
