//! Rejects a batch whose event source mapping may delete the messages that fail.
//!
//! Lambda ignores the list of failures in a response unless the mapping has the setting
//! `ReportBatchItemFailures`, and a function can't see that setting. So the deployment names the
//! queues whose mappings have it, in an environment variable.
//!
//! The batch is rejected before any handler runs. Running it, and failing the invocation if one
//! message fails, would not be safe: the finished messages would follow a poison message into the
//! dead-letter queue, and a redrive gives them new message ids, so they would take effect again.

use lambda_runtime::Context;

use super::event::SqsBatch;
use crate::error::{Error, ErrorKind};

/// The environment variable with the queues' ARNs, separated by commas.
const NAMED_QUEUES: &str = "QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES";

const YEAR_1971_EPOCH_MILLIS: u64 = 365 * 24 * 60 * 60 * 1000;

/// Fails if a deployed function has received the batch from a queue that the variable does not name.
pub(super) fn require_named_queue(batch: &SqsBatch, context: &Context) -> Result<(), Error> {
    if is_local(context) {
        return Ok(());
    }
    let Some(queue) = batch.queue() else {
        return Ok(());
    };
    let named = std::env::var(NAMED_QUEUES).unwrap_or_default();
    if named.split(',').any(|arn| arn.trim() == queue) {
        return Ok(());
    }
    let text = format!(
        "no message of this batch was processed, because the environment variable {NAMED_QUEUES} \
         does not name its queue. First turn on `ReportBatchItemFailures` in the event source \
         mapping (\"Report batch item failures\" in the console), or Lambda deletes the messages \
         that fail. Only then add {queue} to that variable, with commas between several ARNs. If \
         this is a test event, remove its `eventSourceARN` instead. More: \
         docs/deploying.md#set-up-the-sqs-trigger"
    );
    Err(Error::new(ErrorKind::Configuration, text))
}

/// Returns whether the invocation runs outside of Lambda, where no mapping deletes messages. The
/// context of a test has no function name, `cargo lambda watch` reports a deadline in 1970, and
/// `sam local invoke` sets `AWS_SAM_LOCAL`.
fn is_local(context: &Context) -> bool {
    context.env_config.function_name.is_empty()
        || context.deadline < YEAR_1971_EPOCH_MILLIS
        || std::env::var_os("AWS_SAM_LOCAL").is_some_and(|value| value == "true")
}
