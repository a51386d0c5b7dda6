//! Queues and their dead-letter queues.

use std::collections::HashMap;

use aws_sdk_sqs::types::QueueAttributeName as Name;
use lambda_idempotency_rules::model::{Queue, Read, Redrive, Unread};

use super::{number, unread};
use crate::arn::Arn;
use crate::clients::Clients;
use crate::failure::{cannot, is_missing};

type Attributes = HashMap<Name, String>;

/// Reads a queue and its dead-letter queue.
pub(super) async fn read(clients: &Clients, arn: &str, absent: &mut Vec<String>) -> Read<Queue> {
    let attributes = attributes(clients, arn, absent).await?;
    let mut queue = queue(arn, &attributes);
    if let Some(policy) = attributes
        .get(&Name::RedrivePolicy)
        .filter(|text| !text.is_empty())
    {
        queue.redrive = redrive(clients, policy, absent).await.map(Some);
    }
    Ok(queue)
}

async fn redrive(clients: &Clients, policy: &str, absent: &mut Vec<String>) -> Read<Redrive> {
    let policy: serde_json::Value = serde_json::from_str(policy)
        .map_err(|_| Unread("its RedrivePolicy is not JSON".to_owned()))?;
    // The number comes as a number or as text.
    let receives = policy.get("maxReceiveCount").map(ToString::to_string);
    let receives = receives.as_deref().map(|text| text.trim_matches('"'));
    let target = policy
        .get("deadLetterTargetArn")
        .and_then(|arn| arn.as_str());
    let target = target.unwrap_or_default();
    let dead_letters = attributes(clients, target, absent).await;
    Ok(Redrive {
        target: target.to_owned(),
        receives: number("maxReceiveCount", receives, Redrive::DEFAULT_RECEIVES),
        has_alarm: None,
        uncertainty: dead_letters.as_ref().err().cloned(),
        dead_letters: dead_letters.map(|found| Box::new(queue(target, &found))),
    })
}

async fn attributes(clients: &Clients, arn: &str, absent: &mut Vec<String>) -> Read<Attributes> {
    let parts = Arn::parse(arn).ok_or_else(|| Unread(format!("{arn} is not an ARN")))?;
    let name = parts.resource;
    let url = clients
        .sqs
        .get_queue_url()
        .queue_name(name)
        .queue_owner_aws_account_id(parts.account)
        .send()
        .await
        .inspect_err(|error| {
            if is_missing(error) {
                absent.push(format!("the queue {name}"));
            }
        })
        .map_err(|error| unread(cannot(format!("find the queue {name}"))(error)))?;
    let found = clients
        .sqs
        .get_queue_attributes()
        .set_queue_url(url.queue_url)
        .attribute_names(Name::All)
        .send()
        .await
        .map_err(|error| unread(cannot(format!("read the queue {name}"))(error)))?;
    Ok(found.attributes.unwrap_or_default())
}

fn queue(arn: &str, attributes: &Attributes) -> Queue {
    let number = |name: Name, default| {
        let text = attributes.get(&name).map(String::as_str);
        number(name.as_str(), text, default)
    };
    let name = Arn::parse(arn).map_or(arn, |arn| arn.resource);
    Queue {
        name: name.to_owned(),
        owner: Arn::parse(arn).map(|arn| arn.account.to_owned()),
        is_fifo: Ok(name.ends_with(".fifo")),
        visibility: number(Name::VisibilityTimeout, Queue::DEFAULT_VISIBILITY),
        retention: number(Name::MessageRetentionPeriod, Queue::DEFAULT_RETENTION),
        redrive: Ok(None),
    }
}
