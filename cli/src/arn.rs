//! The names of AWS resources.

/// The parts of an ARN that matter here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arn<'a> {
    pub(crate) service: &'a str,
    pub(crate) region: &'a str,
    pub(crate) account: &'a str,
    pub(crate) resource: &'a str,
}

/// Returns the Region that an ARN or the URL of a queue names.
pub(crate) fn region(name: &str) -> Option<&str> {
    if let Some(arn) = Arn::parse(name) {
        return Some(arn.region);
    }
    let host = name.split_once("://")?.1.split('/').next()?;
    // The legacy endpoint of this Region does not name it.
    if host == "queue.amazonaws.com" {
        return Some("us-east-1");
    }
    let labels = host.split('.').collect::<Vec<_>>();
    labels.windows(3).find_map(|labels| match *labels {
        ["sqs" | "sqs-fips", region, "amazonaws" | "api" | "vpce"]
        | [region, "queue", "amazonaws"] => Some(region),
        _ => None,
    })
}

/// Returns the name within `stream/orders` or `table/orders/stream/2026-…`. A plain name is
/// returned unchanged.
pub(crate) fn resource_name(resource: &str) -> &str {
    resource.split('/').nth(1).unwrap_or(resource)
}

/// Returns whether two names or ARNs stand for one table. A plain name fits any account.
pub(crate) fn is_same_table(table: &str, other: &str) -> bool {
    let arns = Arn::parse(table).zip(Arn::parse(other));
    resource_name(table) == resource_name(other)
        && arns.is_none_or(|(arn, other)| arn.account == other.account)
}

impl<'a> Arn<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let parts: Vec<&str> = text.splitn(6, ':').collect();
        match parts.as_slice() {
            &["arn", _, service, region, account, resource] => Some(Self {
                service,
                region,
                account,
                resource,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_legacy_url_has_a_region() {
        assert_eq!(region("https://queue.amazonaws.com/1/q"), Some("us-east-1"));
    }
}
