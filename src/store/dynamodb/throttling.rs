//! Names the tables and indexes that DynamoDB has throttled.

use std::error::Error as StdError;

use aws_sdk_dynamodb::types::ThrottlingReason;
use aws_sdk_dynamodb::types::error::{
    ProvisionedThroughputExceededException, RequestLimitExceeded, ThrottlingException,
};

/// Returns the `ThrottlingReasons` of an operation's error, each after a semicolon. A reason is a
/// code and the ARN of a table or an index, so it shows no value of an item.
pub(super) fn describe(error: &dyn StdError) -> String {
    // Each operation has its own enum of errors, whose source is the exception.
    let reasons = error.source().map_or(&[][..], throttling_reasons);
    let texts = reasons.iter().map(|throttled| {
        let reason = throttled.reason().unwrap_or("throttled");
        match throttled.resource() {
            Some(resource) => format!("; {reason} at {resource}"),
            None => format!("; {reason}"),
        }
    });
    texts.collect()
}

fn throttling_reasons<'e>(exception: &'e (dyn StdError + 'static)) -> &'e [ThrottlingReason] {
    if let Some(exception) = exception.downcast_ref::<ThrottlingException>() {
        exception.throttling_reasons()
    } else if let Some(exception) =
        exception.downcast_ref::<ProvisionedThroughputExceededException>()
    {
        exception.throttling_reasons()
    } else if let Some(exception) = exception.downcast_ref::<RequestLimitExceeded>() {
        exception.throttling_reasons()
    } else {
        &[]
    }
}
