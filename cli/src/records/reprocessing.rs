//! How `resolve` changes the steps of a parked record, so that reprocessing uses the change.
//!
//! The `run` that reprocesses a parked stream record claims a record of its own, and then reads the
//! results of the parked one. Its own results win. So the write depends on both records.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{AttributeValue, ConditionCheck, TransactWriteItem};
use lambda_idempotency::internal::record_id::REDRIVE;
use lambda_idempotency::internal::{Moment, Record, StepResults};

use super::delete::has_met_a_change;
use super::edit::{in_doubt, replace_steps, update_steps, with_result};
use super::step::Step;
use super::{ID, State, TOO_LATE};
use crate::failure::{Failure, cannot};
use crate::record_id::RecordId;

/// The reprocessing of a parked record, which has not begun or is given up.
pub(super) struct Reprocessing {
    id: RecordId,
    record: Option<Record>,
}

/// Stores the steps of a record that had no reprocessing when it was read. Returns `false` if it has
/// changed since then, or is parked and has one now.
pub(crate) async fn store_steps(
    client: &Client,
    table: &str,
    id: &RecordId,
    record: &Record,
    steps: &StepResults,
) -> Result<bool, Failure> {
    match id.reprocessing() {
        Some(run_id) if record.is_parked() => {
            let absent = Reprocessing {
                id: run_id,
                record: None,
            };
            absent.store(client, table, (id, record), steps, None).await
        }
        _ => replace_steps(client, table, id, record, steps).await,
    }
}

impl Reprocessing {
    /// Looks among the `runs` of a record, and returns `None` unless that record is parked. The error
    /// says why its reprocessing may not use a change, and what to do instead.
    pub(super) fn find(
        parked_id: &RecordId,
        parked: &Record,
        runs: &[(RecordId, Record)],
        now: Moment,
    ) -> Result<Option<Self>, String> {
        if !parked.is_parked() {
            return Ok(None);
        }
        let Some(id) = parked_id.reprocessing() else {
            return Err(format!(
                "it is parked, and a hashed id does not show whether it was reprocessed. Pass its key with --consumer, which is the `redrive_key` of its parked item without {REDRIVE}"
            ));
        };
        let record = runs
            .iter()
            .find(|(other, _)| *other == id)
            .map(|(_, run)| run.clone());
        match record.as_ref().map(|run| State::from_record(run, now)) {
            None | Some(State::GivenUp | State::Expired) => Ok(Some(Self { id, record })),
            Some(State::InProgress) => Err(format!(
                "its item is being reprocessed. Wait until `show` no longer says `in progress` for {id}, and try again"
            )),
            Some(State::Completed | State::DoneAndExpired | State::Parked) => Err(format!(
                "its item is already reprocessed. Compare the step's result in `show` with the provider's answer. More: {TOO_LATE}"
            )),
        }
    }

    pub(super) fn id(&self) -> &RecordId {
        &self.id
    }

    /// Returns the result that the reprocessing has itself saved for a step.
    pub(super) fn saved(&self, name: &str) -> Option<&str> {
        Step::find(self.record.as_ref()?, name)?.saved
    }

    /// Returns the steps of the reprocessing with this result, if it has itself begun the step. An
    /// attempt that has stalled in its call could otherwise save a first result without its token.
    ///
    /// If it has not begun the step, a result would tie its record to the payload of its last attempt,
    /// which may have failed because that payload was wrong.
    pub(super) fn with_result(&self, name: &str, result: &str) -> Option<StepResults> {
        let record = self.record.as_ref()?;
        Step::find(record, name).map(|_| with_result(record, name, result))
    }

    /// Stores the `steps` of the parked record, and `own_steps` if those of the reprocessing change,
    /// too. Returns `false` if either record has changed since it was read.
    pub(super) async fn store(
        &self,
        client: &Client,
        table: &str,
        (id, parked): (&RecordId, &Record),
        steps: &StepResults,
        own_steps: Option<StepResults>,
    ) -> Result<bool, Failure> {
        let update = update_steps(table, id, parked, steps)?;
        let request = client
            .transact_write_items()
            .transact_items(TransactWriteItem::builder().update(update).build())
            .transact_items(self.own_write(table, own_steps)?);
        // The SDK repeats a transaction with the same client token, so a lost reply does not lead
        // to a failed condition.
        match request.send().await {
            Ok(_) => Ok(true),
            Err(error) if error.as_service_error().is_some_and(has_met_a_change) => Ok(false),
            Err(error) => Err(in_doubt(cannot(format!("change the record {id}"))(error))),
        }
    }

    /// Returns the part of the transaction that keeps the reprocessing from continuing with the old
    /// steps. Its record loses its token, even if its steps stay.
    fn own_write(
        &self,
        table: &str,
        steps: Option<StepResults>,
    ) -> Result<TransactWriteItem, Failure> {
        let id = &self.id;
        let write = TransactWriteItem::builder();
        let Some(record) = &self.record else {
            let is_absent = ConditionCheck::builder()
                .table_name(table)
                .key(ID, AttributeValue::S(id.to_string()))
                .condition_expression(format!("attribute_not_exists({ID})"))
                .build()
                .map_err(|error| Failure::new(format!("can't check the record {id}: {error}")))?;
            return Ok(write.condition_check(is_absent).build());
        };
        let steps = steps.unwrap_or_else(|| record.steps.clone());
        Ok(write
            .update(update_steps(table, id, record, &steps)?)
            .build())
    }
}
