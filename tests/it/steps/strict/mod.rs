//! The rules S7 to S12 of steps. Most tests run a mistaken handler, and check that it can't do its harm.

mod after_errors;
mod chosen_key;
mod failed_runs;
mod later_attempts;
mod skipped_runs;
mod window;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    Attempt, Clock as _, Done, Error, HandlerError, Idempotency, Transaction,
};

use crate::steps::faults::{lab, with_named_steps};
use crate::support::{KEY, Lab};

/// The providers that have charged, in order.
#[derive(Clone, Default)]
struct Charges(Arc<Mutex<Vec<&'static str>>>);

impl Charges {
    /// Makes a step that charges, and gets its answer.
    async fn pay(&self, attempt: &Attempt, provider: &'static str) -> Result<u32, HandlerError> {
        attempt
            .step(provider, async |_| self.charge(provider, Ok(1)))
            .await
    }

    /// Makes a step that charges, and gets no answer.
    async fn time_out(
        &self,
        attempt: &Attempt,
        provider: &'static str,
    ) -> Result<u32, HandlerError> {
        attempt
            .step(provider, async |_| {
                self.charge(provider, Err("timed out".into()))
            })
            .await
    }

    fn charge(
        &self,
        provider: &'static str,
        answer: Result<u32, HandlerError>,
    ) -> Result<u32, HandlerError> {
        self.0.lock().unwrap().push(provider);
        answer
    }

    fn all(&self) -> Vec<&'static str> {
        self.0.lock().unwrap().clone()
    }
}

/// A function with steps, and with its own table.
struct Function {
    lab: Lab,
    idempotency: Idempotency,
    charges: Charges,
}

impl Function {
    async fn new() -> Self {
        let lab = lab().await;
        let idempotency = with_named_steps(&lab);
        Self {
            lab,
            idempotency,
            charges: Charges::default(),
        }
    }

    async fn attempt<Fut>(
        &self,
        work: impl FnOnce(Attempt) -> Fut + Send,
    ) -> Result<Done<u32>, Error>
    where
        Fut: Future<Output = Result<Transaction<u32>, HandlerError>> + Send,
    {
        self.run(KEY, 40, work).await
    }

    async fn run<Fut>(
        &self,
        key: &str,
        amount: u32,
        work: impl FnOnce(Attempt) -> Fut + Send,
    ) -> Result<Done<u32>, Error>
    where
        Fut: Future<Output = Result<Transaction<u32>, HandlerError>> + Send,
    {
        let deadline = self.lab.clock.now() + Duration::from_secs(30);
        self.idempotency.run(key, &amount, deadline, work).await
    }

    /// Makes an attempt in which the card is charged, and its answer is lost.
    async fn card_times_out(&self) {
        let work = async |attempt| book(self.charges.time_out(&attempt, "card").await?);
        self.attempt(work).await.unwrap_err();
    }
}

fn book(result: u32) -> Result<Transaction<u32>, HandlerError> {
    Ok(Transaction::new().returning(result))
}
