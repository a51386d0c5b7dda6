//! Compares the mappings that read the same source: their filters, tables and runtimes.

use std::collections::BTreeSet;

use aws_sdk_lambda::types::EventSourceMappingConfiguration as Listed;
use lambda_idempotency_rules::model::{Read, Redrive, Table, Unread};
use lambda_idempotency_rules::{Settings, Signs};

use super::permissions::allows;
use super::table::describe;
use super::{Configuration, configuration, invoked_name, local_name, table_name, unread, variable};
use crate::arn::{Arn, is_same_table};
use crate::clients::Clients;

pub(super) fn is_enabled(mapping: &Listed) -> bool {
    !matches!(mapping.state(), Some("Disabled" | "Disabling" | "Deleting"))
}

pub(super) fn reports_failures(mapping: &Listed) -> bool {
    let mut types = mapping.function_response_types().iter();
    types.any(|kind| kind.as_str() == "ReportBatchItemFailures")
}

pub(super) fn patterns(mapping: &Listed) -> Read<BTreeSet<&str>> {
    match mapping.filter_criteria() {
        Some(criteria) => Ok(criteria
            .filters()
            .iter()
            .filter_map(|filter| filter.pattern())
            .collect()),
        None if mapping.kms_key_arn().is_none_or(str::is_empty) => Ok(BTreeSet::new()),
        None => Err(Unread("Lambda does not list encrypted filters".to_owned())),
    }
}

/// Returns the ARN of a function that reads the same source with another filter.
pub(super) fn rival<'a>(mapping: &Listed, all: &'a [Listed]) -> Read<Option<&'a str>> {
    for other in others(mapping, all) {
        if patterns(other)? != patterns(mapping)? {
            return Ok(other.function_arn());
        }
    }
    Ok(None)
}

/// Returns a function that reads the same source with a different idempotency table.
pub(super) async fn rival_by_table(
    clients: &Clients,
    mapping: &Listed,
    all: &[Listed],
    table: &Read<&str>,
    own_role: Option<&str>,
    settings: &Settings,
) -> Read<Option<String>> {
    let differs = async |other: &Listed| {
        let name = local_name(other.function_arn().unwrap_or_default());
        let found = invoked(clients, name).await?;
        let lacks_table = variable(&found, &settings.table_variable) == Ok(None);
        if is_foreign(&found) && lacks_table {
            return Err(settings.foreign_reader(name));
        }
        let theirs = table_name(&found, settings)
            .map_err(|why| Unread(format!("{name} reads the same queue, and {why}")))?;
        // A plain name stands for a table in the account of the functions.
        let account = |table| {
            Some(
                Arn::parse(table)
                    .or_else(|| Arn::parse(other.function_arn()?))?
                    .account,
            )
        };
        let own = table.clone()?;
        if !is_same_table(theirs, own) || account(theirs) != account(own) {
            return Ok(Some(name.to_owned()));
        }
        if !reports_failures(other) {
            return Err(Settings::unheard_reader(name));
        }
        // The permissions of a shared role tell nothing about one of its functions.
        if is_foreign(&found) && found.role() == own_role {
            return Err(settings.foreign_reader(name));
        }
        let own_name = local_name(mapping.function_arn().unwrap_or_default());
        if lacks_table
            && found.role() == own_role
            && name.split(':').next() != own_name.split(':').next()
        {
            return Err(settings.unnamed_reader(name));
        }
        // The runtime of Go, and an image, look like those of Rust.
        let arn = describe(clients, own, &mut Vec::new()).await?.table_arn;
        let role = found.role().unwrap_or_default();
        if !allows(clients, role, Table::CLAIM, &arn.unwrap_or_default()).await? {
            return Err(settings.foreign_reader(name));
        }
        Ok(None)
    };
    let mut first_error = Ok(None);
    for other in others(mapping, all) {
        match differs(other).await {
            found @ Ok(Some(_)) => return found,
            answer => first_error = first_error.and(answer),
        }
    }
    first_error
}

/// Checks that no function can lose the messages of a dead-letter queue. A reader could lose them
/// if it has a filter, keeps no records, or does not report batch item failures.
pub(super) async fn keep_dead_letters(
    clients: &Clients,
    queue: &str,
    all: &[Listed],
    settings: &Settings,
) -> Read<()> {
    for reader in all
        .iter()
        .filter(|mapping| mapping.event_source_arn() == Some(queue) && is_enabled(mapping))
    {
        let name = local_name(reader.function_arn().unwrap_or_default());
        let found = invoked(clients, name).await?;
        if !reports_failures(reader)
            || !patterns(reader)?.is_empty()
            || is_foreign(&found)
            || variable(&found, &settings.table_variable)?.is_none()
        {
            return Err(Redrive::emptied_by(name));
        }
    }
    Ok(())
}

/// Reads the version that a mapping of this name invokes.
async fn invoked(clients: &Clients, name: &str) -> Read<Configuration> {
    let found = configuration(clients, name).await.map_err(unread)?;
    match invoked_name(&found, name) {
        version if version == name => Ok(found),
        version => configuration(clients, &version).await.map_err(unread),
    }
}

/// Returns the other enabled mappings of a source.
fn others<'a>(mapping: &Listed, all: &'a [Listed]) -> impl Iterator<Item = &'a Listed> {
    all.iter().filter(move |other| {
        other.event_source_arn == mapping.event_source_arn && *other != mapping && is_enabled(other)
    })
}

/// Returns whether a function's runtime is for a language other than Rust.
pub(super) fn is_foreign(function: &Configuration) -> bool {
    function
        .runtime()
        .is_some_and(|runtime| Signs::is_other_language(runtime.as_str()))
}

/// Checks that `$LATEST` and the published version that a mapping invokes are either both Rust or
/// both not. Whether a function is checked at all depends on the runtime of `$LATEST`.
pub(super) async fn same_language(
    clients: &Clients,
    latest: &Configuration,
    version: &str,
) -> Read<()> {
    let published = configuration(clients, version).await.map_err(unread)?;
    let difference = match (is_foreign(latest), is_foreign(&published)) {
        (true, false) => &format!("may use the crate; pass --function {version}"),
        (false, true) => {
            "is built for another language, so the crate does not protect its messages"
        }
        _ => return Ok(()),
    };
    Err(Unread(format!("unlike $LATEST it {difference}")))
}
