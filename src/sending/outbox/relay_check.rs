//! Rejects a commit of outgoing messages into an outbox that no relay has ever swept (O7).
//!
//! Without a relay, everything works until a crash leaves a row in the table, and that row's
//! messages are then never sent. So each sweep notes its time in one item, and a sender checks that
//! item before its commit. Attempts that need an answer at the same time share one request.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{AttributeValue, ReturnValue};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::limits::MAX_WAIT;
use super::request::NO_ANSWER;
use crate::engine::{self, RelayCheck, RequestOutcome, RetryBudget};
use crate::error::{Error, ErrorKind};
use crate::runtime::clock::{Clock, epoch_millis};
use crate::runtime::mutex::locked;
use crate::sending::entries::reason;
use crate::sending::sweep_note::SweepNote;

/// How long a process continues without another check after it has seen a sweep.
const AFTER_A_SWEEP: Duration = Duration::from_hours(1);

/// How long a process continues without another check after a check has failed. If the table does
/// not answer, each commit would otherwise wait for a check of its own.
const AFTER_A_FAILURE: Duration = Duration::from_mins(1);

const MANUAL: &str = "More: docs/outbox.md#if-no-relay-runs";

/// Checks the item in which the relay notes its sweeps. All clones of an outbox share one.
pub(super) struct SweepWatch {
    client: Client,
    table: Arc<str>,
    /// Held by the attempt whose request is under way.
    turn: tokio::sync::Mutex<()>,
    known: Mutex<Known>,
}

#[derive(Clone, Copy, Default)]
struct Known {
    /// Until when transactions may send without another check.
    good_until: Option<SystemTime>,
    /// The number of rejections so far. If it grows while an attempt waits for its turn, that
    /// rejection is the attempt's answer, too.
    rejections: u64,
}

impl Known {
    fn is_good(self, clock: &dyn Clock) -> bool {
        self.good_until.is_some_and(|until| clock.now() < until)
    }
}

impl RelayCheck for SweepWatch {
    fn check<'a>(
        &'a self,
        until: SystemTime,
        clock: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<(), Error>> {
        let before = *locked(&self.known);
        if before.is_good(clock) {
            return Box::pin(std::future::ready(Ok(())));
        }
        Box::pin(async move {
            let budget = RetryBudget::until(until, clock).at_most(MAX_WAIT);
            let RequestOutcome::Answered(_turn) = budget.call(pin!(self.turn.lock())).await else {
                return Ok(());
            };
            match *locked(&self.known) {
                known if known.is_good(clock) => return Ok(()),
                known if known.rejections > before.rejections => return Err(self.no_relay()),
                _ => {}
            }
            let answer = match budget.call(pin!(self.ask(clock.now()))).await {
                RequestOutcome::Answered(answer) => answer,
                RequestOutcome::NoAnswer => Err(NO_ANSWER.to_owned()),
                RequestOutcome::NoTime => return Ok(()),
            };
            self.judge(answer, clock.now())
        })
    }
}

impl SweepWatch {
    pub(super) fn new(client: Client, table: Arc<str>) -> Self {
        Self {
            client,
            table,
            turn: tokio::sync::Mutex::default(),
            known: Mutex::default(),
        }
    }

    /// Reads the item, and notes the time in it if this is the first check of any sender. Returns
    /// the reason if that fails. A sender's role allows `UpdateItem` on the table, but no read.
    async fn ask(&self, now: SystemTime) -> Result<SweepNote, String> {
        let request = self
            .client
            .update_item()
            .table_name(&*self.table)
            .key("id", AttributeValue::S(SweepNote::ID.to_owned()))
            .update_expression("SET #first = if_not_exists(#first, :now)")
            .expression_attribute_names("#first", SweepNote::FIRST_CHECKED_AT)
            .expression_attribute_values(":now", AttributeValue::N(epoch_millis(now).to_string()))
            .return_values(ReturnValue::AllNew);
        let answer = AssertUnwindSafe(request.send()).catch_unwind().await;
        let item = answer
            .map_err(|panic| engine::panicked("a client of the outbox", panic).to_string())?
            .map_err(|error| reason(&error))?
            .attributes;
        item.and_then(|item| SweepNote::from_item(&item, now))
            .ok_or_else(|| format!("the item {:?} has no valid time", SweepNote::ID))
    }

    /// Rejects the transaction, or notes for how long transactions may now send without a check.
    fn judge(&self, answer: Result<SweepNote, String>, now: SystemTime) -> Result<(), Error> {
        let table = &self.table;
        let good_for = match answer {
            Ok(SweepNote::Missing) => {
                locked(&self.known).rejections += 1;
                return Err(self.no_relay());
            }
            Ok(SweepNote::Awaited(rest)) => rest,
            Ok(SweepNote::Swept(_)) => AFTER_A_SWEEP,
            Ok(SweepNote::Stopped(age)) => {
                tracing::error!(
                    "no relay has run on the outbox {table:?} for {} hours, so the messages that a \
                     crash leaves there are not sent. Check the relay's schedule and its log. \
                     {MANUAL}",
                    age.as_secs() / 3600
                );
                AFTER_A_SWEEP
            }
            Err(reason) => {
                tracing::warn!(
                    reason,
                    "could not check whether the outbox {table:?} has a relay, so the commit \
                     continues. If this keeps happening, check that the role has \
                     dynamodb:UpdateItem on that table. {MANUAL}"
                );
                AFTER_A_FAILURE
            }
        };
        locked(&self.known).good_until = Some(now + good_for);
        Ok(())
    }

    fn no_relay(&self) -> Error {
        let text = format!(
            "the transaction sends messages, but no relay has ever run on the outbox {:?}, so \
             nothing was written. Without a relay, a crash would leave those messages unsent. Deploy \
             the relay with its schedule, or if you have one, update it to this version of the \
             crate and check its log. {MANUAL}",
            self.table
        );
        Error::new(ErrorKind::Commit, text)
    }
}
