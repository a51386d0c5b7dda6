//! The requests of attempts that have steps.
//!
//! A record with steps holds results that a later attempt needs. So these requests update the
//! record instead of replacing or deleting it: a claim keeps the saved results, a step adds its
//! result, and a release only ends the lease.

use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, ReturnValue, ReturnValuesOnConditionCheckFailure};

use super::expressions::{number, text};
use super::{DynamoDbStore, classify};
use crate::protocol::answer::{ClaimAnswer, RecordView, ReleaseAnswer, StepAnswer, StoreError};
use crate::protocol::fingerprint::{Fingerprint, RUN_PREFIX, STEPS_PREFIX};
use crate::protocol::record::{BEFORE_PAYLOAD, Status};
use crate::protocol::request::{ClaimRequest, ReleaseRequest, StepRequest};
use crate::transaction::item::Item;

/// The update of a claim. It creates the record, or takes over an existing record. A takeover keeps
/// the results of steps, and also `#origin`, which identifies the claim that created the record.
const CONTINUE: &str = "SET #status = :in_progress, #token = :token, #lease = :lease, \
     #expiration = :expiration, #origin = if_not_exists(#origin, :origin), \
     #steps = if_not_exists(#steps, :empty)";

/// The condition of a claim: no record exists, or `Record::may_continue` holds. The last
/// parenthesis is left open, so that the comparisons of fingerprints and owners can be appended.
const ABANDONED: &str = "attribute_not_exists(#id) OR (#status = :in_progress AND #lease < :now_millis \
     AND NOT #expiration < :now_seconds";

// `same_payload` builds its condition from these parts.
const SAME: &str = "#fingerprint = :fingerprint OR #fingerprint = :default";
/// The placeholders for `Fingerprint::matching_hashes`.
const HASHES: [&str; 3] = [":of_bytes", ":of_read", ":of_earlier_read"];
const SAME_WHOLE: &str = "contains(#origin, :whole) OR NOT contains(#origin, :before_whole)";
const RESULTS: &str = "size(#steps) > :zero";
const OTHER_SETTINGS: &str = "NOT (begins_with(#fingerprint, :for_steps) OR begins_with(#fingerprint, :of_call) \
     OR (begins_with(#fingerprint, :scheme) AND size(#fingerprint) = :fingerprint_size))";

/// The update that saves a step's result. It never overwrites a result, because other attempts may
/// already have used that result when a delayed request or a slower attempt arrives.
const RECORD: &str = "SET #steps.#name = if_not_exists(#steps.#name, :result)";
/// The condition for saving a result: the record is in progress, and has not been replaced since
/// the step began.
const SAME_ORIGIN: &str = "#status = :in_progress AND #origin = :origin";

/// The update of a release that keeps the record. It sets the lease to 1 instead of 0, because
/// Powertools for TypeScript reads 0 as a record without a lease.
const END_LEASE: &str = "SET #lease = :one REMOVE #token";
const HELD: &str = "#status = :in_progress AND #token = :token";

/// The answer to an update of a record.
enum UpdateOutcome {
    /// The update was applied, and this is the updated item.
    Applied(Item),
    Refused(RecordView),
    Failed(StoreError),
}

impl DynamoDbStore {
    /// Claims a key, and keeps the results of steps that earlier attempts have saved in its record.
    pub(super) async fn continue_record(&self, claim: &ClaimRequest) -> ClaimAnswer {
        let names = &self.layout.names;
        let mut update = CONTINUE.to_owned();
        let mut condition = ABANDONED.to_owned();
        let mut request = self
            .update(&claim.record_id)
            .return_values(ReturnValue::AllNew)
            .expression_attribute_names("#id", self.layout.id_attribute())
            .expression_attribute_names("#token", &names.token)
            .expression_attribute_names("#lease", &names.lease)
            .expression_attribute_names("#expiration", &names.expiration)
            .expression_attribute_names("#origin", &names.origin)
            .expression_attribute_names("#steps", &names.steps)
            .expression_attribute_values(":token", text(claim.token.as_str()))
            .expression_attribute_values(":origin", text(claim.origin().as_str()))
            .expression_attribute_values(":lease", number(claim.lease.as_millis()))
            .expression_attribute_values(":expiration", number(claim.expiration))
            .expression_attribute_values(":empty", AttributeValue::M(Item::new()))
            .expression_attribute_values(":now_millis", number(claim.now.millis))
            .expression_attribute_values(":now_seconds", number(claim.now.seconds));
        if let Some(fingerprint) = &claim.fingerprint {
            update += if fingerprint.replaces_stored() {
                ", #fingerprint = :fingerprint"
            } else {
                ", #fingerprint = if_not_exists(#fingerprint, :fingerprint)"
            };
            let (same_payload, values) = same_payload(claim, fingerprint);
            condition += &format!(" AND (attribute_not_exists(#fingerprint) OR {same_payload})");
            request = request.expression_attribute_names("#fingerprint", &names.fingerprint);
            for (placeholder, value) in values {
                request = request.expression_attribute_values(placeholder, value);
            }
        }
        // This has to agree with `Record::other_owner`.
        for (number, (kind, owner)) in claim.token.owners().enumerate() {
            let kind_placeholder = format!(":kind{number}");
            let mine = format!(":owner{number}");
            for stored in ["#token", "#origin"] {
                condition += &format!(
                    " AND (contains({stored}, {mine}) OR NOT contains({stored}, {kind_placeholder}))"
                );
            }
            request = request
                .expression_attribute_values(kind_placeholder, text(kind.prefix()))
                .expression_attribute_values(mine, text(owner));
        }
        condition += ")";
        let request = request
            .update_expression(update)
            .condition_expression(condition);
        match self.send_update(request, "the claim").await {
            UpdateOutcome::Applied(item) => match names.read(&item) {
                RecordView::Record(record) => ClaimAnswer::Continued(record),
                other => ClaimAnswer::Refused(other),
            },
            UpdateOutcome::Refused(view) => ClaimAnswer::Refused(view),
            UpdateOutcome::Failed(error) => ClaimAnswer::Failed(error),
        }
    }

    /// Saves a step's result in the record, unless the step already has one, and returns the
    /// updated record.
    pub(super) async fn record_result(&self, step: &StepRequest) -> StepAnswer {
        let names = &self.layout.names;
        let mut request = self
            .update(&step.record_id)
            .return_values(ReturnValue::AllNew)
            .condition_expression(SAME_ORIGIN)
            .expression_attribute_names("#steps", &names.steps)
            .expression_attribute_names("#name", &step.name)
            .expression_attribute_names("#origin", &names.origin)
            .expression_attribute_values(":result", text(&step.result))
            .expression_attribute_values(":origin", text(step.origin.as_str()));
        let mut update = RECORD.to_owned();
        for (number, entry) in step.outdated.iter().enumerate() {
            let before = if number == 0 { " REMOVE" } else { "," };
            update += &format!("{before} #steps.#old{number}");
            request = request.expression_attribute_names(format!("#old{number}"), entry);
        }
        request = request.update_expression(update);
        if step.needs_claim {
            request = request
                .condition_expression(format!("{SAME_ORIGIN} AND #token = :token"))
                .expression_attribute_names("#token", &names.token)
                .expression_attribute_values(":token", text(step.token.as_str()));
        }
        match self.send_update(request, "recording a step").await {
            UpdateOutcome::Applied(item) => match names.read(&item) {
                RecordView::Record(record) => StepAnswer::Recorded(record),
                other => StepAnswer::Refused(other),
            },
            UpdateOutcome::Refused(view) => StepAnswer::Refused(view),
            UpdateOutcome::Failed(error) => StepAnswer::Failed(error),
        }
    }

    /// Releases a claim without deleting the record, so that the results of its steps stay.
    pub(super) async fn end_lease(&self, release: &ReleaseRequest) -> ReleaseAnswer {
        let names = &self.layout.names;
        let request = self
            .update(&release.record_id)
            .update_expression(END_LEASE)
            .condition_expression(HELD)
            .expression_attribute_names("#lease", &names.lease)
            .expression_attribute_names("#token", &names.token)
            .expression_attribute_values(":one", number(1))
            .expression_attribute_values(":token", text(release.token.as_str()));
        match self.send_update(request, "the release").await {
            UpdateOutcome::Applied(_) => ReleaseAnswer::Released,
            UpdateOutcome::Refused(view) => ReleaseAnswer::Refused(view),
            UpdateOutcome::Failed(error) => ReleaseAnswer::Failed(error),
        }
    }

    fn update(&self, record_id: &str) -> UpdateItemFluentBuilder {
        let in_progress = text(Status::InProgress.as_str());
        self.client
            .update_item()
            .table_name(&self.layout.table)
            .set_key(Some(self.layout.key(record_id)))
            .expression_attribute_names("#status", &self.layout.names.status)
            .expression_attribute_values(":in_progress", in_progress)
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
    }

    async fn send_update(&self, request: UpdateItemFluentBuilder, action: &str) -> UpdateOutcome {
        let error = match request.send().await {
            Ok(output) => return UpdateOutcome::Applied(output.attributes.unwrap_or_default()),
            Err(error) => error,
        };
        if let Some(UpdateItemError::ConditionalCheckFailedException(refusal)) =
            error.as_service_error()
        {
            return UpdateOutcome::Refused(self.parse_record(refusal.item()));
        }
        UpdateOutcome::Failed(classify::store_error(&self.record_context(action), &error))
    }
}

/// Returns the condition that an unfinished record with a fingerprint belongs to this claim's
/// payload, and the values of its placeholders. Only then may the claim take the record over with
/// its saved results. It is the opposite of `ClaimRequest::is_for_another_payload`, which explains
/// the cases.
fn same_payload(
    claim: &ClaimRequest,
    own: &Fingerprint,
) -> (String, Vec<(&'static str, AttributeValue)>) {
    let default = claim.whole_payload_fingerprint.as_ref().unwrap_or(own);
    let mut values = vec![
        (":fingerprint", text(own.as_str())),
        (":default", text(default.as_str())),
        (":zero", number(0)),
    ];
    let same = own.earlier().map_or_else(
        || SAME.to_owned(),
        |earlier| {
            values.push((":earlier", text(earlier.as_str())));
            format!("{SAME} OR #fingerprint = :earlier")
        },
    );
    let mut or_shared_hash = String::new();
    for (placeholder, hash) in HASHES.into_iter().zip(own.matching_hashes()) {
        or_shared_hash.extend([" OR contains(#fingerprint, ", placeholder, ")"]);
        values.push((placeholder, text(hash)));
    }
    let and_same_whole = claim.whole_payload().map_or_else(String::new, |whole| {
        values.extend([
            (":whole", text(whole.as_str())),
            (":before_whole", text(BEFORE_PAYLOAD)),
        ]);
        format!(" AND ({SAME_WHOLE})")
    });
    let with_results = if own.has_no_payload() {
        values.push((":of_call", text(RUN_PREFIX)));
        format!("{RESULTS} AND NOT begins_with(#fingerprint, :of_call)")
    } else if own.depends_on_settings() {
        // The `size` of a string counts UTF-16 units.
        let size = own.as_str().encode_utf16().count();
        values.extend([
            (":for_steps", text(STEPS_PREFIX)),
            (":of_call", text(RUN_PREFIX)),
            (":scheme", text(own.scheme_prefix())),
            (
                ":fingerprint_size",
                number(u64::try_from(size).unwrap_or(u64::MAX)),
            ),
        ]);
        if own.is_partial() {
            format!("{RESULTS} AND {OTHER_SETTINGS}{and_same_whole}")
        } else {
            format!("{RESULTS} AND ({same} OR {OTHER_SETTINGS}{and_same_whole})")
        }
    } else {
        format!("{RESULTS} AND ({same})")
    };
    (
        format!("({same}{or_shared_hash}){and_same_whole} OR {with_results}"),
        values,
    )
}
