//! Compares and looks up queues, which the user can give by name, URL or ARN.

use aws_sdk_sqs::Client;

use crate::arn::Arn;
use crate::failure::{Failure, cannot, is_missing};

/// The parts of a queue's address that distinguish it from the other queues of its Region.
#[derive(Clone, Copy)]
pub(super) struct Address<'a> {
    pub(super) account: Option<&'a str>,
    pub(super) name: &'a str,
}

impl<'a> Address<'a> {
    pub(super) fn parse(queue: &'a str) -> Self {
        if let Some(arn) = Arn::parse(queue).filter(|arn| arn.service == "sqs") {
            return Self {
                account: Some(arn.account),
                name: arn.resource,
            };
        }
        let path = if is_url(queue) {
            queue.split(['?', '#']).next().unwrap_or_default()
        } else {
            ""
        };
        let mut parts = path.rsplit('/').filter(|part| !part.is_empty());
        let name = parts.next().unwrap_or(queue);
        let account = parts
            .next()
            .filter(|part| part.bytes().all(|byte| byte.is_ascii_digit()));
        Self { account, name }
    }
}

/// Returns whether two names, URLs or ARNs stand for one queue.
pub(super) fn is_same(queue: &str, other: &str) -> bool {
    Address::parse(queue).name == Address::parse(other).name && !accounts_differ(queue, other)
}

/// Returns whether two URLs or ARNs name different accounts.
pub(super) fn accounts_differ(queue: &str, other: &str) -> bool {
    let accounts = Address::parse(queue)
        .account
        .zip(Address::parse(other).account);
    accounts.is_some_and(|(account, other)| account != other)
}

/// Returns whether this name or URL is that of a FIFO queue.
pub(super) fn is_fifo(queue: &str) -> bool {
    Address::parse(queue).name.ends_with(".fifo")
}

fn is_url(queue: &str) -> bool {
    queue.starts_with("https://") || queue.starts_with("http://")
}

/// Returns the URL of a queue. A plain name is looked up in the owner's account if one is given,
/// and otherwise in the account of the credentials.
pub(super) async fn url(
    client: &Client,
    queue: &str,
    owner: Option<&str>,
) -> Result<String, Failure> {
    let found = find_url(client, queue, owner).await?;
    found.ok_or_else(|| {
        Failure::new(format!(
            "there is no queue {queue} in this account and region"
        ))
    })
}

/// Does the same as [`url`], and returns `None` if the queue does not exist.
pub(super) async fn find_url(
    client: &Client,
    queue: &str,
    owner: Option<&str>,
) -> Result<Option<String>, Failure> {
    if is_url(queue) {
        return Ok(Some(queue.to_owned()));
    }
    let Address { account, name } = Address::parse(queue);
    let request = client.get_queue_url().queue_name(name);
    let request = request.set_queue_owner_aws_account_id(account.or(owner).map(str::to_owned));
    let found = match request.send().await {
        Ok(found) => found
            .queue_url
            .filter(|url| account.is_none() || is_same(url, queue)),
        Err(error) if is_missing(&error) => None,
        Err(error) => return Err(cannot(format!("find the queue {queue}"))(error)),
    };
    Ok(found)
}

/// Fails if the queue is in another account while the table is looked up in the account of the
/// credentials. The records of that table would say nothing about the queue's messages.
pub(super) async fn check_account(
    client: &Client,
    queue: &str,
    table: &str,
) -> Result<(), Failure> {
    let Address { account, name } = Address::parse(queue);
    if account.is_none() || Arn::parse(table).is_some() {
        return Ok(());
    }
    let why = match url(client, name, None).await {
        Ok(own) if is_same(&own, queue) => return Ok(()),
        Ok(own) => format!("it has {own}"),
        Err(Failure { sentence: why, .. }) => why,
    };
    Err(Failure::new(format!(
        "can't confirm that {queue} is in the account of your credentials: {why}. If it is in another, use the credentials of that, or give --table as an ARN"
    )))
}
