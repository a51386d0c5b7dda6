//! Delivers messages to a service, as Lambda does.
//!
//! Each invocation runs under the wire's supervision. After a crash, its future is leaked, so that
//! no destructor runs. After a stall, a second invocation gets the same messages before the first
//! one continues.

use std::pin::{Pin, pin};
use std::sync::PoisonError;
use std::time::Duration;

use futures_util::future::{Either, select};
use lambda_idempotency::SqsService;
use serde_json::Value;

use super::Sandbox;
use super::deliveries::{Answer, Deliveries};
use crate::delivery_tag::DeliveryTag;
use crate::sqs::{SqsMessage, batch, context, message_ids};
use crate::wire::Stop;

/// The visibility timeout is this many times the function's timeout, as AWS recommends.
const VISIBILITY: u32 = 6;

impl Sandbox {
    /// Delivers these messages in one batch, and waits until the invocation ends. [`Sandbox`] has
    /// an example.
    ///
    /// If you deliver the same message again, its receive count increases, as in SQS. No time
    /// passes between two deliveries, so call [`advance`](Self::advance) if a lease needs to expire
    /// first.
    ///
    /// To test a handler without a sandbox, call it with `Message::new` and look at
    /// `Transaction::items`.
    pub async fn deliver<'m, B>(
        &self,
        service: &SqsService<B>,
        messages: impl IntoIterator<Item = &'m SqsMessage>,
    ) -> Deliveries
    where
        B: Send + 'static,
    {
        let messages: Vec<&SqsMessage> = messages.into_iter().collect();
        let records = messages.iter().map(|message| self.receive(message));
        let hidden = self.visibility_timeout();
        let mut end = self
            .deliver_records(service, records.collect(), hidden)
            .await;
        for message in messages.repeat(end.takeovers as usize) {
            self.receive(message);
        }
        end.read_records(self).await;
        end
    }

    /// Runs one invocation of any function, so that a fault can crash it. Wrap it around
    /// `service.process(request)` for a source other than SQS, or around a call to
    /// `Idempotency::run`.
    ///
    /// Returns `None` if the function crashes or stalls. The function then never continues, and its
    /// destructors do not run.
    ///
    /// ```
    /// # use lambda_idempotency_testing::{Request, Sandbox};
    /// # async fn my_function(_: &Sandbox) {}
    /// # async fn example(sandbox: Sandbox) {
    /// sandbox.crash_before(Request::Commit);
    /// assert!(sandbox.invoke(my_function(&sandbox)).await.is_none());
    /// # }
    /// ```
    ///
    /// A function that calls `Idempotency::run` always needs `invoke`. Otherwise the test kit
    /// mistakes the end of each `run` call for the end of the invocation.
    ///
    /// # Edge cases
    ///
    /// A crash in a spawned task, for example behind an HTTP router, ends all invocations that are
    /// running at that time. The task itself stops only at its next request or slow reply.
    pub async fn invoke<T>(&self, invocation: impl Future<Output = T>) -> Option<T> {
        let mut work = Box::pin(invocation);
        let wire = &self.0.wire;
        let end = {
            let crash = pin!(wire.task_crashed());
            let mut either = select(work.as_mut(), crash);
            match DeliveryTag::scope(wire.run_numbered(Pin::new(&mut either))).await {
                Ok(Either::Left((done, _))) => Ok(done),
                Ok(Either::Right(_)) => {
                    wire.forget_crash();
                    Err(None)
                }
                Err((_, number)) => Err(Some(number)),
            }
        };
        if let Err(number) = end {
            self.abandon(work, number).await;
        }
        end.ok()
    }

    /// Leaks the future of a crashed invocation, so that no destructor runs. Then waits until the
    /// requests that it has already sent are answered.
    async fn abandon<T>(&self, work: T, number: Option<usize>) {
        std::mem::forget(work);
        self.0.wire.abandon(number);
        self.0.wire.settled().await;
    }

    pub(crate) fn function_timeout(&self) -> Duration {
        self.0.settings.timeout
    }

    /// Counts one more receive of this message, and returns its JSON for the event.
    pub(crate) fn receive(&self, message: &SqsMessage) -> Value {
        let receive = self.count_receive(message.id());
        self.timestamps()
            .record(message, receive, self.clock().time())
    }

    /// Counts one more receive of the message with this id, and returns its number from 1.
    pub(crate) fn count_receive(&self, id: &str) -> u32 {
        let mut receives = self
            .0
            .receives
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let receive = receives.entry(id.to_owned()).or_default();
        *receive += 1;
        *receive
    }

    /// Returns the context of an invocation that begins now.
    pub(crate) fn context(&self) -> lambda_runtime::Context {
        context(self.clock().time() + self.function_timeout())
    }

    /// Returns the time for which a received message is hidden.
    pub(crate) fn visibility_timeout(&self) -> Duration {
        self.function_timeout() * VISIBILITY
    }

    pub(crate) async fn deliver_records<B: Send + 'static>(
        &self,
        service: &SqsService<B>,
        records: Vec<Value>,
        hidden: Duration,
    ) -> Deliveries {
        DeliveryTag::scope(self.invoke_with(service, records, hidden)).await
    }

    /// Invokes the service with these messages. If the invocation stalls, a second one gets the
    /// same messages after the visibility timeout and the lease have ended. The first one continues
    /// when the second is done.
    async fn invoke_with<B>(
        &self,
        service: &SqsService<B>,
        records: Vec<Value>,
        hidden: Duration,
    ) -> Deliveries
    where
        B: Send + 'static,
    {
        let wire = &self.0.wire;
        let reports = &self.0.reports;
        let context = self.context();
        let ids = message_ids(&records);
        wire.take_own();
        reports.take_own();
        let mut work = Box::pin(Answer::from_service(service, batch(&records), &context));
        let answer = match wire.run_numbered(work.as_mut()).await {
            Ok(answer) => answer,
            Err((Stop::Stalled, number)) => {
                let lease = Box::pin(self.longest_lease()).await + Duration::from_secs(1);
                self.advance(hidden.max(lease));
                let again = records.into_iter().map(received_again).collect();
                let mut overtaken = reports.take_own();
                let mut second = Box::pin(self.invoke_with(service, again, hidden)).await;
                wire.resume_invocation(number);
                // Lambda has already timed out this invocation, so its answer is ignored.
                let _ = wire.run(work.as_mut()).await;
                wire.settled().await;
                overtaken.extend(reports.take_own());
                second.overtaken = overtaken;
                second.takeovers += 1;
                return second;
            }
            Err((Stop::Crashed, number)) => {
                self.abandon(work, Some(number)).await;
                Answer::None
            }
        };
        Deliveries::new(self, ids, answer)
    }
}

fn received_again(mut record: Value) -> Value {
    let count = &mut record["attributes"]["ApproximateReceiveCount"];
    let receives: u32 = count
        .as_str()
        .and_then(|count| count.parse().ok())
        .unwrap_or(1);
    *count = (receives + 1).to_string().into();
    if let Some((id, _)) = record["receiptHandle"]
        .as_str()
        .and_then(|handle| handle.rsplit_once('#'))
    {
        record["receiptHandle"] = format!("{id}#{}", receives + 1).into();
    }
    record
}
