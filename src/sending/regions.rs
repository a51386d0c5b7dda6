//! Chooses the SQS client for the Region of each queue.
//!
//! The AWS SDK ignores the Region in a queue's URL and sends to the client's own Region. A request
//! for another Region could then fail, or reach a queue of the same name in the wrong Region (O2).
//! So the crate reads the Region from the URL, and makes a copy of the client for that Region.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::Region;

use crate::runtime::mutex::locked;

/// The user's SQS client, and copies of it for other Regions. The copies are cached, so that their
/// connections are reused.
#[derive(Clone)]
pub(crate) struct Clients {
    own: Client,
    others: Arc<Mutex<BTreeMap<String, Client>>>,
}

impl Clients {
    pub(crate) fn new(own: Client) -> Self {
        Self {
            own,
            others: Arc::default(),
        }
    }

    /// Returns the client for the Region in a queue's URL, and creates it at the first use. Returns
    /// the user's own client if the URL names no Region, or that client's Region.
    pub(crate) fn for_url(&self, url: &str) -> Client {
        let config = self.own.config();
        let Some(region) =
            parse_region(url).filter(|region| config.region().map(Region::as_ref) != Some(region))
        else {
            return self.own.clone();
        };
        let copy = |region: &String| {
            Client::from_conf(
                config
                    .to_builder()
                    .region(Region::new(region.clone()))
                    .build(),
            )
        };
        let mut others = locked(&self.others);
        others
            .entry(region.to_owned())
            .or_insert_with_key(copy)
            .clone()
    }
}

/// Returns the Region in a queue's URL, or `None` for an unknown host such as a local emulator.
fn parse_region(url: &str) -> Option<&str> {
    let host: Vec<_> = url.split('/').nth(2)?.split('.').collect();
    match host[..] {
        ["sqs" | "sqs-fips", region, "amazonaws" | "api", ..]
        | [region, "queue", "amazonaws", ..] => Some(region),
        [_, "sqs", region, "vpce", ..] => Some(region),
        ["queue", "amazonaws", "com"] => Some("us-east-1"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use aws_sdk_sqs::config::{BehaviorVersion, Config};

    use super::*;

    #[test]
    fn a_message_goes_to_the_region_of_its_url() {
        let config = Config::builder().behavior_version(BehaviorVersion::latest());
        let client = Client::from_conf(config.region(Region::new("eu-west-1")).build());
        for (host, region) in [
            ("sqs.us-east-2.amazonaws.com", "us-east-2"),
            ("us-west-1.queue.amazonaws.com", "us-west-1"),
            ("queue.amazonaws.com", "us-east-1"),
            ("localhost:4566", "eu-west-1"),
        ] {
            let client = Clients::new(client.clone()).for_url(&format!("https://{host}/1/q"));
            assert_eq!(client.config().region(), Some(&Region::new(region)));
        }
    }
}
