//! The [`Store`] on DynamoDB.
//!
//! Each method builds one request with the conditions of [`expressions`] and sends it once, without
//! the SDK's retries. If a condition fails, DynamoDB returns the stored item, which [`item`] parses
//! as a record. [`classify`] decides what any other error means. Commits are in [`commit`],
//! requests for several records in [`claims`], and those of attempts with steps in [`steps`].

mod claims;
pub(super) mod classify;
mod commit;
mod connecting;
mod expressions;
mod item;
mod plain;
mod redact;
mod result;
mod steps;
mod throttling;

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::StalledStreamProtectionConfig;
use aws_sdk_dynamodb::config::retry::RetryConfig;
use aws_sdk_dynamodb::config::timeout::TimeoutConfig;
use aws_sdk_dynamodb::operation::delete_item::DeleteItemError;
use aws_sdk_dynamodb::operation::put_item::PutItemError;
use aws_sdk_dynamodb::types::{ReturnValue, ReturnValuesOnConditionCheckFailure};

use self::classify::RequestContext;
use self::connecting::Connecting;
use self::expressions::{CHOSEN_NAMES, CompositeKey, DEFAULT_NAMES, Layout};
pub use self::item::AttributeNames;
#[cfg(feature = "event")]
pub(crate) use self::item::TOKEN_ATTRIBUTE;
pub use self::result::ResultFormat;
use super::Store;
use crate::protocol::answer::{
    ClaimAnswer, CommitAnswer, GroupAnswer, RecordView, ReleaseAnswer, StepAnswer, StoreError,
};
use crate::protocol::request::{
    ClaimRequest, ClaimedSteps, CommitRequest, CompletionCondition, GroupRequest, ReleaseRequest,
    StepRequest,
};
use crate::transaction::item::Item;
use crate::transaction::write::Write;

const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const DEFAULT_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Keeps idempotency records in a DynamoDB table. The table needs the string `id` as its partition
/// key, and TTL on the attribute `expiration`.
///
/// ```
/// # fn store(client: aws_sdk_dynamodb::Client) {
/// use lambda_idempotency::DynamoDbStore;
///
/// let store = DynamoDbStore::new(client, "idempotency");
/// # }
/// ```
///
/// The store uses your client's credentials, Region, endpoint and HTTP stack, but not its timeouts
/// and retries. It allows 1 second to connect and 2 seconds for each request. The SDK's retries are
/// off, because the crate needs to see each response and does its own retries.
#[derive(Clone)]
pub struct DynamoDbStore {
    client: Client,
    layout: Layout,
    connect_timeout: Duration,
    attempt_timeout: Duration,
    connecting: Connecting,
}

impl DynamoDbStore {
    /// The IAM actions that the function's role needs on the idempotency table. In this order, they
    /// release a claim, read a record, claim a key and commit.
    ///
    /// IAM [authorizes a transaction by the actions of its writes][iam], so the role also needs
    /// those actions on your own tables, such as `dynamodb:ConditionCheckItem` for a check. The
    /// manual has more in `docs/permissions.md`.
    ///
    /// [iam]: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/transaction-apis-iam.html
    pub const REQUIRED_IAM_ACTIONS: [&'static str; 4] = [
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:UpdateItem",
    ];

    /// The additional IAM actions for reading several records, and for claiming several keys, in
    /// one request. Without them, the crate falls back to one request per message.
    ///
    /// Streams need both, and so does [`group`](crate::SqsService::group) with
    /// [`Claim::First`](crate::Claim::First). A stream with
    /// [`Claim::AtCommit`](crate::Claim::AtCommit) needs only `dynamodb:BatchGetItem`.
    pub const GROUP_IAM_ACTIONS: [&'static str; 2] =
        ["dynamodb:BatchGetItem", "dynamodb:PartiQLInsert"];

    /// Creates a store that uses this table.
    pub fn new(client: Client, table: impl Into<String>) -> Self {
        Self {
            client,
            layout: Layout {
                table: table.into(),
                texts: DEFAULT_NAMES,
                names: AttributeNames::default(),
                composite_key: None,
                result_format: ResultFormat::default(),
            },
            connect_timeout: DEFAULT_CONNECT_TIMEOUT,
            attempt_timeout: DEFAULT_ATTEMPT_TIMEOUT,
            connecting: Connecting::default(),
        }
        .configured()
    }

    /// Sets custom names for the attributes.
    #[must_use]
    pub fn attribute_names(mut self, names: AttributeNames) -> Self {
        self.layout.names = names;
        self.layout.texts = CHOSEN_NAMES;
        self
    }

    /// Sets a composite key for the table: `partition_attribute` holds `partition_value` on every
    /// record, and the record's id is the sort key `sort_attribute`.
    ///
    /// All records are then in one partition, which DynamoDB serves with at most 1,000 write units
    /// per second, or about 300 messages without steps. Prefer
    /// [`fixed_sort_key`](Self::fixed_sort_key), which has no such limit, unless you share the
    /// records with Powertools for AWS Lambda. After a switch between the two, the crate finds none
    /// of its earlier records, so follow `docs/changing.md#change-the-key-or-the-consumer`.
    #[must_use]
    pub fn composite_key(
        self,
        partition_attribute: impl Into<String>,
        partition_value: impl Into<String>,
        sort_attribute: impl Into<String>,
    ) -> Self {
        self.with_composite_key(CompositeKey {
            id_attribute: sort_attribute.into(),
            fixed_attribute: partition_attribute.into(),
            fixed_value: partition_value.into(),
        })
    }

    /// Keeps the records in a table that has a partition key and a sort key, such as a table that
    /// holds all your items. The record's id is the partition key `partition_attribute`, and the
    /// sort key `sort_attribute` is `sort_value` in every record.
    ///
    /// ```
    /// # fn store(client: aws_sdk_dynamodb::Client) {
    /// use lambda_idempotency::DynamoDbStore;
    ///
    /// let store = DynamoDbStore::new(client, "shop").fixed_sort_key("PK", "SK", "IDEMPOTENCY");
    /// # }
    /// ```
    ///
    /// Both keys must be strings. Choose a `sort_value` that none of your own items has. The
    /// `lambda-idempotency` CLI can't read the records of a table with a sort key.
    #[must_use]
    pub fn fixed_sort_key(
        self,
        partition_attribute: impl Into<String>,
        sort_attribute: impl Into<String>,
        sort_value: impl Into<String>,
    ) -> Self {
        self.with_composite_key(CompositeKey {
            id_attribute: partition_attribute.into(),
            fixed_attribute: sort_attribute.into(),
            fixed_value: sort_value.into(),
        })
    }

    fn with_composite_key(mut self, key: CompositeKey) -> Self {
        self.layout.texts = CHOSEN_NAMES;
        self.layout.composite_key = Some(key);
        self
    }

    /// Sets the format of results in records. The default is JSON text. Choose
    /// [`Native`](ResultFormat::Native) if functions with Powertools for TypeScript return them
    /// too.
    #[must_use]
    pub fn result_format(mut self, format: ResultFormat) -> Self {
        self.layout.result_format = format;
        self
    }

    /// Sets the timeout for connecting. The default is 1 second.
    #[must_use]
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self.configured()
    }

    /// Sets the timeout for one attempt at a request. The default is 2 seconds.
    #[must_use]
    pub fn attempt_timeout(mut self, timeout: Duration) -> Self {
        self.attempt_timeout = timeout;
        self.configured()
    }

    /// Rebuilds the client with the store's timeouts, and without the SDK's retries.
    fn configured(mut self) -> Self {
        let timeouts = TimeoutConfig::builder()
            .connect_timeout(self.connect_timeout)
            .operation_attempt_timeout(self.attempt_timeout)
            // The SDK takes a timeout that is not set from the client.
            .disable_read_timeout()
            .disable_operation_timeout()
            .build();
        let config = self
            .client
            .config()
            .to_builder()
            .timeout_config(timeouts)
            // The SDK would otherwise end a request that makes no progress for 5 s, even if the
            // timeouts above are longer.
            .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
            // The protocol retries, because it has to see the answer to each attempt.
            .retry_config(RetryConfig::disabled())
            .build();
        self.client = Client::from_conf(config);
        self.connecting
            .set_timeouts(self.connect_timeout, self.attempt_timeout);
        self
    }

    /// Returns the context for errors of a request to the idempotency table. It names the table,
    /// because DynamoDB's own message often does not.
    fn record_context(&self, request: &str) -> RequestContext<'_> {
        RequestContext {
            request: format!("{request} in the table {:?}", self.layout.table),
            may_be_record_key: true,
            connecting: Some(&self.connecting),
        }
    }

    /// Returns the context for errors of a transaction with these commits. It names all their
    /// tables.
    fn commit_context<'a>(
        &'a self,
        requests: impl IntoIterator<Item = &'a CommitRequest>,
    ) -> RequestContext<'a> {
        let mut tables = BTreeSet::new();
        let mut may_be_record_key = false;
        for request in requests {
            let mut completions = request.completion.iter();
            may_be_record_key |=
                completions.any(|completion| completion.condition != CompletionCondition::Held);
            tables.extend(request.completion.iter().map(|_| &*self.layout.table));
            tables.extend(request.writes.iter().map(Write::table));
        }
        let tables: Vec<String> = tables.iter().map(|table| format!("{table:?}")).collect();
        RequestContext {
            request: format!("the commit to the tables {}", tables.join(", ")),
            may_be_record_key,
            connecting: Some(&self.connecting),
        }
    }

    /// Parses the item that DynamoDB has returned, from a read or with a failed condition.
    fn parse_record(&self, item: Option<&Item>) -> RecordView {
        match item {
            Some(item) if !item.is_empty() => self.layout.names.read(item),
            _ => RecordView::Nothing,
        }
    }
}

impl Store for DynamoDbStore {
    /// Claims the key with a conditional `PutItem`, whose replaced item shows whether this is a
    /// takeover. A claim that must keep the results of steps is an update instead.
    async fn claim(&self, request: &ClaimRequest) -> ClaimAnswer {
        if request.steps == ClaimedSteps::Continue {
            return self.continue_record(request).await;
        }
        let free = self.layout.free(request.now);
        let answer = self
            .client
            .put_item()
            .table_name(&self.layout.table)
            .set_item(Some(self.layout.claimed_item(request)))
            .condition_expression(free.text)
            .set_expression_attribute_names(Some(free.names))
            .set_expression_attribute_values(Some(free.values))
            .return_values(ReturnValue::AllOld)
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
            .send()
            .await;
        let error = match answer {
            Ok(answer) => {
                return match self.parse_record(answer.attributes()) {
                    RecordView::Record(replaced) if !replaced.is_completed() => {
                        ClaimAnswer::TookOver
                    }
                    _ => ClaimAnswer::Claimed,
                };
            }
            Err(error) => error,
        };
        if let Some(PutItemError::ConditionalCheckFailedException(refusal)) =
            error.as_service_error()
        {
            return ClaimAnswer::Refused(self.parse_record(refusal.item()));
        }
        ClaimAnswer::Failed(classify::store_error(
            &self.record_context("the claim"),
            &error,
        ))
    }

    async fn claim_group(&self, requests: &[ClaimRequest]) -> Result<Vec<ClaimAnswer>, StoreError> {
        self.insert_records(requests).await
    }

    async fn commit(&self, request: &CommitRequest) -> CommitAnswer {
        match (&request.completion, &request.writes[..]) {
            // Without other writes, a plain request completes the record. It costs half the write
            // units of a transaction.
            (Some(completion), []) => self.complete_alone(completion).await,
            (None, []) => CommitAnswer::Committed,
            (None, [write]) if request.is_plain_write => self.write_alone(request, write).await,
            _ => self.transact(request).await,
        }
    }

    async fn commit_group(&self, request: &GroupRequest) -> GroupAnswer {
        self.transact_group(request).await
    }

    async fn record_step(&self, request: &StepRequest) -> StepAnswer {
        self.record_result(request).await
    }

    /// Deletes the record if this claim still holds it. If the record must stay for the results of
    /// its steps, only the lease is ended.
    async fn release(&self, request: &ReleaseRequest) -> ReleaseAnswer {
        if request.keeps_record {
            return self.end_lease(request).await;
        }
        let held = self.layout.held(&request.token);
        let answer = self
            .client
            .delete_item()
            .table_name(&self.layout.table)
            .set_key(Some(self.layout.key(&request.record_id)))
            .condition_expression(held.text)
            .set_expression_attribute_names(Some(held.names))
            .set_expression_attribute_values(Some(held.values))
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
            .send()
            .await;
        let error = match answer {
            Ok(_) => return ReleaseAnswer::Released,
            Err(error) => error,
        };
        if let Some(DeleteItemError::ConditionalCheckFailedException(refusal)) =
            error.as_service_error()
        {
            return ReleaseAnswer::Refused(self.parse_record(refusal.item()));
        }
        ReleaseAnswer::Failed(classify::store_error(
            &self.record_context("the release"),
            &error,
        ))
    }

    async fn read(&self, record_id: &str) -> Result<RecordView, StoreError> {
        let answer = self
            .client
            .get_item()
            .table_name(&self.layout.table)
            .set_key(Some(self.layout.key(record_id)))
            .consistent_read(true)
            .send()
            .await;
        match answer {
            Ok(output) => Ok(self.parse_record(output.item())),
            Err(error) => Err(classify::store_error(
                &self.record_context("reading the record"),
                &error,
            )),
        }
    }

    async fn read_group(&self, record_ids: &[&str]) -> Result<Vec<Option<RecordView>>, StoreError> {
        self.read_records(record_ids).await
    }

    fn table(&self) -> Option<&str> {
        Some(&self.layout.table)
    }

    /// Rejects settings with which no request could work, such as an empty table name, a timeout of
    /// zero, a client without a Region, or two attributes with the same name.
    fn check(&self) -> Result<(), String> {
        if self.layout.table.trim().is_empty() {
            return Err(
                "the name of the idempotency table is empty: is the environment variable \
                        that should hold it set?"
                    .to_owned(),
            );
        }
        if self.connect_timeout.is_zero() || self.attempt_timeout.is_zero() {
            return Err("a timeout of the store is zero: every request would fail".to_owned());
        }
        let composite_key = self.layout.composite_key.as_ref();
        if let Some(key) = composite_key.filter(|key| key.fixed_value.is_empty()) {
            return Err(format!(
                "the fixed value of the key attribute {:?} is empty: DynamoDB refuses empty keys",
                key.fixed_attribute
            ));
        }
        if self.client.config().region().is_none() {
            return Err(
                "the DynamoDB client has no Region: set AWS_REGION, or a Region in the \
                        client's configuration"
                    .to_owned(),
            );
        }
        self.layout.names.check(
            self.layout.id_attribute(),
            composite_key.map(|key| &*key.fixed_attribute),
        )
    }
}

impl fmt::Debug for DynamoDbStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamoDbStore")
            .field("layout", &self.layout)
            .field("connect_timeout", &self.connect_timeout)
            .field("attempt_timeout", &self.attempt_timeout)
            .finish_non_exhaustive()
    }
}
