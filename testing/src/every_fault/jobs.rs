//! The channel between a search and the function under test. It keeps the search from being compiled for each test.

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
    /// Returns both ends.
    pub(super) fn channel() -> (Self, impl Stream<Item = (Job, Reply)>) {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        (
            Self(sender),
            stream::poll_fn(move |context| receiver.poll_recv(context)),
        )
    }

    pub(super) fn start(&self, job: Job) -> impl Future<Output = Result<Trace, String>> + use<> {
        let (reply, end) = oneshot::channel();
        // Without a receiver, `end` fails.
        let _ = self.0.send((job, reply));
        async { end.await.map_err(|error| error.to_string())? }
    }
}
