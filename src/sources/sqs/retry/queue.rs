//! Derives a queue's URL from its ARN, without a request to SQS.

use aws_sdk_sqs::config::endpoint::{DefaultResolver, Params, ResolveEndpoint};

/// Returns the URL of the queue with this ARN, in any AWS partition.
///
/// The SDK sends requests to its client's endpoint, whichever host the URL names. So the URL also
/// works with an emulator, which finds the queue by the URL's path.
pub(super) async fn url(arn: &str) -> Option<String> {
    let mut parts = arn.split(':').skip(3);
    let region = parts.next()?;
    let account = parts.next()?;
    let name = parts.next()?;
    if region.is_empty() || name.is_empty() {
        return None;
    }
    let region = Params::builder().region(region).build().ok()?;
    let endpoint = ResolveEndpoint::resolve_endpoint(&DefaultResolver::new(), &region).await;
    Some(format!("{}/{account}/{name}", endpoint.ok()?.url()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_queue_is_found_in_every_partition() {
        for (arn, expected) in [
            (
                "arn:aws:sqs:eu-west-1:123456789012:q",
                "https://sqs.eu-west-1.amazonaws.com/123456789012/q",
            ),
            (
                "arn:aws-cn:sqs:cn-north-1:123456789012:q.fifo",
                "https://sqs.cn-north-1.amazonaws.com.cn/123456789012/q.fifo",
            ),
            (
                "arn:aws-us-gov:sqs:us-gov-west-1:123456789012:q",
                "https://sqs.us-gov-west-1.amazonaws.com/123456789012/q",
            ),
            (
                "arn:aws-iso:sqs:us-iso-east-1:123456789012:q",
                "https://sqs.us-iso-east-1.c2s.ic.gov/123456789012/q",
            ),
            (
                "arn:aws-iso-b:sqs:us-isob-east-1:123456789012:q",
                "https://sqs.us-isob-east-1.sc2s.sgov.gov/123456789012/q",
            ),
        ] {
            assert_eq!(url(arn).await.as_deref(), Some(expected));
        }
    }

    #[tokio::test]
    async fn what_is_no_arn_has_no_url() {
        for arn in [
            "",
            "payments",
            "arn:aws:sqs",
            "arn:aws:sqs:::",
            "arn:aws:sqs::1:q",
        ] {
            assert_eq!(url(arn).await, None, "{arn:?}");
        }
    }
}
