//! What had become of an attempt's steps when the attempt failed.

/// An HTTP service chooses its response by this. After a `run` has failed inside a handler, it helps to
/// decide whether that handler may still commit.
#[derive(Clone, Copy, Default)]
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub(crate) struct StepOutcome {
    /// Set if the handler has failed without the result of a step. The step's call may have succeeded,
    /// so an HTTP client has to retry, whatever the handler's error says.
    pub(crate) open: Option<OpenSteps>,
    /// Set if the crate has blocked a step. The handler's error may be just a consequence of
    /// that.
    pub(crate) blocked: Option<BlockedStep>,
    /// Whether the closure of a `run` with steps has returned an error that a retry may fix. An HTTP
    /// client has to retry, unless that error is a reply.
    pub(crate) has_unfinished_run: bool,
    /// Whether a step has a result, in this attempt or in a `run` inside its handler.
    pub(crate) has_done_step: bool,
    /// Whether a step may not call again until an operator has decided, so retries fail too (S11).
    pub(crate) has_overdue_step: bool,
    /// Whether the last record that the store returned is not completed and holds results of steps.
    pub(crate) has_met_results: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OpenSteps {
    /// This attempt has begun each of them.
    Begun,
    /// The handler has not reached one that an earlier attempt has begun.
    Skipped,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockedStep {
    /// A later attempt may succeed.
    Temporary,
    /// A step's call was made, but no attempt can read its result, so retries fail too.
    ResultLost,
}

impl StepOutcome {
    /// Returns whether a call may have taken effect although the handler has not got its result.
    pub(crate) fn has_call_in_doubt(self) -> bool {
        self.open.is_some() || self.blocked.is_some()
    }
}
