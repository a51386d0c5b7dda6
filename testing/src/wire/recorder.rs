//! Records the history of a wire. A `Recorder` wraps the connector for one request, and notes both
//! DynamoDB's answer and the answer that the sender gets.

use std::sync::{Arc, Weak};

use aws_smithy_runtime_api::client::http::{
    HttpConnector, HttpConnectorFuture, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};

use super::history::{Arrival, Exchange, History, ReadTables, Reply, Tables};
use super::{Sent, Shared, Wire, whole};

impl Wire {
    /// Keeps a [history](Self::history) from now on.
    /// [`Sandbox::keep_history`](crate::Sandbox::keep_history) adds the tables to it.
    pub fn keep_history(&self) {
        self.state().history.get_or_insert_default();
    }

    pub(crate) fn keep_history_with(&self, read_tables: ReadTables) {
        self.state().history.get_or_insert_default().read_tables = Some(read_tables);
    }

    /// Returns the requests since [`keep_history`](Self::keep_history), in the order in which
    /// DynamoDB answered them. A request that has not arrived is listed at the point where it was
    /// sent.
    pub fn history(&self) -> Vec<Exchange> {
        let mut all = self
            .state()
            .history
            .as_ref()
            .map_or_default(|kept| kept.exchanges.clone());
        all.sort_by_key(|(tick, _)| *tick);
        all.into_iter().map(|(_, exchange)| exchange).collect()
    }

    /// Adds a request to the history, and returns the connector that records its answers. Returns
    /// `None` if no history is kept.
    pub(super) fn recorder(&self, sent: &Sent, store: &SharedHttpConnector) -> Option<Recorder> {
        let mut state = self.state();
        let invocation = if state.supervision.runs > 0 {
            state.invocations.running
        } else {
            None
        };
        let history = state.history.as_mut()?;
        let at = history.exchanges.len();
        let tick = history.tick();
        let exchange = Exchange {
            invocation,
            sent: sent.clone(),
            arrival: None,
            answer: None,
        };
        history.exchanges.push((tick, exchange));
        Some(Recorder {
            wire: Arc::downgrade(&self.shared),
            store: store.clone(),
            at,
        })
    }
}

/// A connector that sends one request to DynamoDB, and records its arrival in the history.
#[derive(Clone, Debug)]
pub(super) struct Recorder {
    /// This is weak to avoid a cycle, because the wire keeps the recorders of late requests.
    wire: Weak<Shared>,
    store: SharedHttpConnector,
    at: usize,
}

impl Recorder {
    /// Notes the answer that the sender gets.
    pub(super) fn answered(&self, answer: &HttpResponse) {
        self.edit(|history| {
            history.exchanges[self.at].1.answer = Some(Reply::from_response(answer));
        });
    }

    async fn arrived(&self, answer: Reply) -> Option<()> {
        let (tick, read) = self.edit(|history| (history.tick(), history.read_tables.clone()))?;
        let tables = match read {
            Some(read) => read().await,
            None => Tables::new(),
        };
        self.edit(|history| {
            let (at, exchange) = &mut history.exchanges[self.at];
            (*at, exchange.arrival) = (tick, Some(Arrival { answer, tables }));
        })
    }

    fn edit<T>(&self, edit: impl FnOnce(&mut History) -> T) -> Option<T> {
        self.wire.upgrade()?.state().history.as_mut().map(edit)
    }
}

impl HttpConnector for Recorder {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let recorder = self.clone();
        HttpConnectorFuture::new(async move {
            let answer = whole(recorder.store.call(request).await?).await?;
            recorder.arrived(Reply::from_response(&answer)).await;
            Ok(answer)
        })
    }
}
