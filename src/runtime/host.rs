//! Whether a handler runs in Lambda or in a worker, so that an error names the right setting.

#[derive(Clone, Copy, Default)]
pub(crate) enum Host {
    #[default]
    Lambda,
    #[cfg(feature = "worker")]
    Worker,
}

impl Host {
    /// Returns the advice for a handler that has run out of time.
    pub(crate) fn advice_on_timeout(self) -> &'static str {
        match self {
            Self::Lambda => {
                "increase the function's timeout, or lower the batch size if other messages used \
                 up the time"
            }
            #[cfg(feature = "worker")]
            Self::Worker => "increase the worker's `timeout`",
        }
    }
}
