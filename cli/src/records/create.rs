//! `table create`: a table that passes the doctor's rules.

use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::error::{ProvideErrorMetadata as _, SdkError};
use aws_sdk_dynamodb::operation::update_continuous_backups::UpdateContinuousBackupsError;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, PointInTimeRecoverySpecification,
    ScalarAttributeType, TableDescription, TableStatus, TimeToLiveSpecification, TimeToLiveStatus,
};

use super::{EXPIRATION, ID, NOTE, STATUS, is_record, is_user_item};
use crate::clients::Clients;
use crate::failure::{Failure, cannot, is_missing};
use crate::output::{Exit, print_line};
use crate::record_id::RecordId;

/// How long to wait for a new table. It takes some seconds until all of DynamoDB knows the table
/// and lets it be changed.
const SECONDS_TO_CREATE: u32 = 120;

const SAMPLED_ITEMS: u64 = 100;

const AGAIN: &str = "run the command again to finish it";

/// Creates an idempotency table, or finishes setting up one that an earlier run has begun.
pub(crate) async fn create(name: &str, is_dry_run: bool) -> Result<Exit, Failure> {
    let settings = format!(
        "on demand; key {ID} (string); time to live on {EXPIRATION}; point-in-time recovery; deletion \
         protection"
    );
    if is_dry_run {
        print_line(&format!(
            "would make the table {name}, or finish one that fits: {settings}"
        ))?;
        return Ok(Exit::Clean);
    }
    let client = Clients::connect().await.dynamodb;
    let built = |error| Failure::new(format!("can't describe the table: {error}"));
    let attribute = AttributeDefinition::builder()
        .attribute_name(ID)
        .attribute_type(ScalarAttributeType::S)
        .build()
        .map_err(built)?;
    let key = KeySchemaElement::builder()
        .attribute_name(ID)
        .key_type(KeyType::Hash)
        .build()
        .map_err(built)?;
    let request = client.create_table().table_name(name);
    let request = request.attribute_definitions(attribute).key_schema(key);
    let request = request.billing_mode(BillingMode::PayPerRequest);
    let request = request.deletion_protection_enabled(true).send();
    let is_new = match request.await {
        Ok(_) => true,
        Err(error) if error.code() == Some("ResourceInUseException") => false,
        Err(error) => return Err(cannot(format!("make the table {name}"))(error)),
    };
    let table = wait(&client, name).await?;
    let has_ttl = !is_new && check_existing(&client, name, &table).await?;

    let but = |setting: &str| format!("set {setting} of the table {name} ({AGAIN})");
    let ttl = TimeToLiveSpecification::builder()
        .attribute_name(EXPIRATION)
        .enabled(true)
        .build()
        .map_err(built)?;
    let request = client.update_time_to_live().table_name(name);
    let request = request.time_to_live_specification(ttl).send();
    // If the reply is lost, the SDK retries, and DynamoDB rejects the retry because the time to
    // live is already on. So an error does not prove that the change has failed.
    if !has_ttl
        && let Err(error) = request.await
        && time_to_live(&client, name).await != Ok(Some(EXPIRATION.to_owned()))
    {
        return Err(cannot(but("the time to live"))(error));
    }
    let recovery = PointInTimeRecoverySpecification::builder()
        .point_in_time_recovery_enabled(true)
        .build()
        .map_err(built)?;
    let request = client.update_continuous_backups().table_name(name);
    let request = request.point_in_time_recovery_specification(recovery);
    for second in 1.. {
        match request.clone().send().await {
            Ok(_) => break,
            // The backups of a new table are still being turned on.
            Err(error) if second < SECONDS_TO_CREATE && is_too_early(&error) => {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Err(error) => return Err(cannot(but("point-in-time recovery"))(error)),
        }
    }
    let verb = if is_new { "made" } else { "found and finished" };
    print_line(&format!("{verb} the table {name}: {settings}"))?;
    Ok(Exit::Clean)
}

/// Fails if an existing table does not look like one that this command has created, because turning
/// on a time to live could delete someone else's items. Returns whether the time to live is already
/// on.
async fn check_existing(
    client: &Client,
    name: &str,
    table: &TableDescription,
) -> Result<bool, Failure> {
    let unfit = |why: &str| {
        Err(Failure::new(format!(
            "the table {name} exists, but {why}; nothing was changed. If it holds your function's records, keep it and run \
             `doctor`: in a new table, every message is new. Otherwise choose another name"
        )))
    };
    let is_id = |attribute: &AttributeDefinition| {
        attribute.attribute_name == ID && attribute.attribute_type == ScalarAttributeType::S
    };
    let has_key = matches!(table.key_schema(), [key] if key.attribute_name == ID);
    if !has_key || !table.attribute_definitions().iter().any(is_id) {
        return unfit(&format!("its key is not the string {ID} alone"));
    }
    let mode = table
        .billing_mode_summary()
        .and_then(|summary| summary.billing_mode());
    if mode != Some(&BillingMode::PayPerRequest) {
        return unfit("it is not on demand");
    }
    if table.deletion_protection_enabled != Some(true) {
        return unfit("it has no deletion protection");
    }
    let has_ttl = match time_to_live(client, name).await?.as_deref() {
        Some(EXPIRATION) => true,
        Some(_) => return unfit("its time to live is on another attribute"),
        None => false,
    };
    // A table for other data may still be empty, so its items can't reveal it. An index does.
    if !has_ttl && !table.global_secondary_indexes().is_empty() {
        return unfit("it has an index");
    }
    if !has_ttl
        && table
            .stream_specification()
            .is_some_and(|stream| stream.stream_enabled)
    {
        return unfit("it has a stream");
    }
    let mut items = client
        .scan()
        .table_name(name)
        .into_paginator()
        .items()
        .send();
    // If the time to live is already on, the command puts no item at risk. A small sample is then
    // enough, and a failed scan is no error.
    for _ in 0..if has_ttl { SAMPLED_ITEMS } else { u64::MAX } {
        let Some(item) = items.next().await.filter(|item| item.is_ok() || !has_ttl) else {
            break;
        };
        let item = item.map_err(cannot(format!(
            "read the items of the table {name}, which exists"
        )))?;
        let text = |name| {
            item.get(name)
                .and_then(|value| value.as_s().ok())
                .map_or("", String::as_str)
        };
        if (is_user_item(&item) || !is_record(&RecordId::parse(text(ID)), text(STATUS), false))
            && !text(ID).starts_with(NOTE)
        {
            return unfit("it holds items that are not records");
        }
    }
    Ok(has_ttl)
}

/// Returns the attribute of the time to live, if it is on.
pub(crate) async fn time_to_live(client: &Client, name: &str) -> Result<Option<String>, Failure> {
    let found = client.describe_time_to_live().table_name(name).send().await;
    let found = found.map_err(cannot(format!("read the time to live of {name}")))?;
    let found = found.time_to_live_description.filter(|ttl| {
        matches!(
            ttl.time_to_live_status,
            Some(TimeToLiveStatus::Enabled | TimeToLiveStatus::Enabling)
        )
    });
    Ok(found.and_then(|ttl| ttl.attribute_name))
}

fn is_too_early(error: &SdkError<UpdateContinuousBackupsError>) -> bool {
    let answer = error.as_service_error();
    answer.is_some_and(UpdateContinuousBackupsError::is_continuous_backups_unavailable_exception)
}

async fn wait(client: &Client, name: &str) -> Result<TableDescription, Failure> {
    for _ in 0..SECONDS_TO_CREATE {
        match client.describe_table().table_name(name).send().await {
            Ok(found) => {
                if let Some(table) = found.table
                    && table.table_status == Some(TableStatus::Active)
                {
                    return Ok(table);
                }
            }
            // A new table is not known everywhere at once.
            Err(error) if is_missing(&error) => {}
            Err(error) => {
                let action = format!("read the table {name} ({AGAIN})");
                return Err(cannot(action)(error));
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Err(Failure::new(format!(
        "the table {name} is not active after {SECONDS_TO_CREATE} s; {AGAIN}"
    )))
}
