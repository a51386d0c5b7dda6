//! The channel over which the search asks for a case to be run.
//!
//! `Test` is generic over the user's closures. Because `Search` talks to it only through this
//! channel, the search is compiled once, and not again for each test.

use futures_util::{Stream, stream};
use tokio::sync::{mpsc, oneshot};

use super::cases::{Case, Trace};

/// The work that a search asks for.
pub(super) enum Job {
    Try { case: Case, must_be_done: bool },
    LookForSharedState(Case),
}

type Reply = oneshot::Sender<Result<Trace, String>>;

/// The search's end of the channel.
pub(super) struct Jobs(mpsc::UnboundedSender<(Job, Reply)>);

impl Jobs {
    /// Creates the channel, and returns the search's end and the stream of jobs to run.
    pub(super) fn channel() -> (Self, impl Stream<Item = (Job, Reply)>) {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        (
            Self(sender),
            stream::poll_fn(move |context| receiver.poll_recv(context)),
        )
    }

    pub(super) fn start(&self, job: Job) -> impl Future<Output = Result<Trace, String>> + use<> {
        let (reply, end) = oneshot::channel();
        // If the receiver is gone, `reply` is dropped and `end` returns an error.
        let _ = self.0.send((job, reply));
        async { end.await.map_err(|error| error.to_string())? }
    }
}
