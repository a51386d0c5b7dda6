//! Reads the settings of an idempotency table from an account.

use aws_sdk_dynamodb::types::{
    BillingMode, MultiRegionConsistency, PointInTimeRecoveryStatus, TableDescription,
};
use lambda_idempotency_rules::model::{Read, Table, TableType, Unread};

use super::unread;
use crate::clients::Clients;
use crate::failure::{cannot, is_missing};
use crate::records::time_to_live;

/// Reads a table, and returns its ARN, too.
pub(super) async fn read(
    clients: &Clients,
    name: &str,
    largest_batch: Read<u64>,
    absent: &mut Vec<String>,
) -> Read<(Table, String)> {
    let found = describe(clients, name, absent).await?;
    let ttl = time_to_live(&clients.dynamodb, name).await.map_err(unread);
    let recovery = has_recovery(clients, name).await;
    let arn = found.table_arn.clone().unwrap_or_default();
    Ok((table(name, found, ttl, recovery, largest_batch), arn))
}

pub(super) async fn describe(
    clients: &Clients,
    name: &str,
    absent: &mut Vec<String>,
) -> Read<TableDescription> {
    let ask = async {
        let found = clients.dynamodb.describe_table().table_name(name).send();
        let found = found
            .await
            .inspect_err(|error| {
                absent.extend(is_missing(error).then(|| format!("the table {name}")))
            })
            .map_err(|error| unread(cannot(format!("read the table {name}"))(error)))?;
        found
            .table
            .ok_or_else(|| Unread(format!("the answer about the table {name} is empty")))
    };
    clients.tables.to(name.to_owned(), ask).await
}

fn table(
    name: &str,
    found: TableDescription,
    ttl: Read<Option<String>>,
    has_recovery: Read<bool>,
    largest_batch: Read<u64>,
) -> Table {
    let key = key(&found);
    // The mode is absent for a table that has never been on demand.
    let mode = found
        .billing_mode_summary
        .and_then(|mode| mode.billing_mode);
    let units = if mode == Some(BillingMode::PayPerRequest) {
        None
    } else {
        found
            .provisioned_throughput
            .and_then(|capacity| capacity.write_capacity_units)
            .and_then(|units| u64::try_from(units).ok())
    };
    Table {
        name: name.to_owned(),
        key: Ok(key),
        ttl,
        has_recovery,
        is_protected: Ok(found.deletion_protection_enabled.unwrap_or(false)),
        is_strongly_global: Ok(
            found.multi_region_consistency == Some(MultiRegionConsistency::Strong)
        ),
        write_units: Ok(units),
        largest_batch,
        kind: TableType::Plain,
    }
}

/// Returns the names of a table's key attributes, each with its type.
pub(super) fn key(table: &TableDescription) -> Vec<(String, String)> {
    let parts = table.key_schema().iter().map(|part| {
        let name = part.attribute_name();
        let definition = table
            .attribute_definitions()
            .iter()
            .find(|definition| definition.attribute_name == name);
        let kind = definition.map_or("", |definition| definition.attribute_type.as_str());
        (name.to_owned(), kind.to_owned())
    });
    parts.collect()
}

async fn has_recovery(clients: &Clients, name: &str) -> Read<bool> {
    let found = clients
        .dynamodb
        .describe_continuous_backups()
        .table_name(name)
        .send()
        .await
        .map_err(|error| unread(cannot("read the point-in-time recovery")(error)))?;
    let status = found
        .continuous_backups_description
        .and_then(|backups| backups.point_in_time_recovery_description)
        .and_then(|recovery| recovery.point_in_time_recovery_status);
    Ok(status == Some(PointInTimeRecoveryStatus::Enabled))
}
