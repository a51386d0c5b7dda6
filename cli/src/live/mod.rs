//! Reads a deployment from an AWS account, for `doctor`.
//!
//! It starts at the functions, and follows them to their mappings, queues, tables and roles. If a
//! request fails, the value is stored as `Unread` with the reason. The rules that need it are then
//! reported as not checked, and the others still run.

mod outbox;
mod permissions;
mod queue;
mod readers;
mod scope;
mod table;

use std::collections::BTreeMap;

use aws_sdk_lambda::operation::get_function_configuration::GetFunctionConfigurationOutput as Configuration;
use aws_sdk_lambda::types::EventSourceMappingConfiguration;
use lambda_idempotency_rules::model::{
    Deployment, Function, Mapping, Pollers, Queue, Read, Source, Stream, StreamSettings, Unread,
};
use lambda_idempotency_rules::{Settings, Signs};

pub(crate) use self::scope::{Scope, read_scope};
use crate::arn::{Arn, is_same_table, resource_name};
use crate::clients::Clients;
use crate::failure::{Failure, cannot, is_missing};

/// Reads functions with their mappings, queues, tables and roles. A function that the user has
/// named is assumed to use the crate.
pub(crate) async fn deployment(
    clients: &Clients,
    scope: Scope,
    are_named: bool,
    settings: &Settings,
) -> Result<Deployment, Failure> {
    let all = all_mappings(clients).await.map_err(unread);
    let known = all.as_deref().unwrap_or_default();
    let account = |arn| Some(Arn::parse(arn)?.account);
    if let Some(own) = known
        .iter()
        .find_map(|mapping| account(mapping.function_arn()?))
        && let Some(name) = scope
            .functions
            .iter()
            .find(|name| account(name).is_some_and(|named| named != own))
    {
        return Err(Failure::new(format!(
            "{name} is not in the account {own} of your credentials: use those of its account"
        )));
    }
    let mut functions = scope.functions.clone();
    let mut unlisted = Vec::new();
    for id in &scope.mappings {
        let listed = known.iter().find(|mapping| mapping.uuid() == Some(id));
        match listed.and_then(|mapping| local_name(mapping.function_arn()?).split(':').next()) {
            Some(name)
                if functions
                    .iter()
                    .any(|function| local_name(function) == name) => {}
            Some(name) => functions.push(name.to_owned()),
            None => {
                let why = all
                    .as_ref()
                    .err()
                    .map_or("Lambda does not list it", |why| &why.0);
                unlisted.push((format!("the mapping {id}"), Unread(why.to_owned())));
            }
        }
    }
    let mut names = Vec::new();
    let mut configurations = Vec::new();
    for name in functions {
        let found = configuration(clients, &name).await.map_err(unread);
        match &found {
            Ok(_) => names.push(name),
            Err(why) if are_named => return Err(Failure::new(why.0.clone())),
            Err(why) => unlisted.push((name, why.clone())),
        }
        configurations.push(found);
    }
    let readable = || configurations.iter().flatten();
    let signs = readable().map(|found| Signs {
        declared: are_named.then_some(true),
        runtime: found.runtime().map(|runtime| runtime.as_str().to_owned()),
        has_table: table_name(found, settings).err() != Some(settings.no_table()),
    });
    let signs: Vec<Signs> = signs.collect();
    let mut deployment = Deployment::default();
    deployment.not_looked_at = vec![
        "alarms and metric filters",
        "unused permissions",
        "a sender's permissions on its outbox and its queues",
        "the targets and states of schedules",
        "policies of queues and tables",
        "whether streams and destinations exist",
        "the retention and the producers of Kinesis streams",
    ];
    deployment.unread = unlisted;
    for ((name, found), own) in names.iter().zip(readable()).zip(&signs) {
        let name = local_name(name);
        let versions = by_version(name, known);
        for &version in versions.keys().filter(|version| **version != name) {
            if let Err(why) = readers::same_language(clients, found, version).await {
                deployment.unread.push((version.to_owned(), why));
            }
        }
        if !are_named
            && all.is_ok()
            && versions.is_empty()
            && outbox::is_meant_as_relay(clients, found, settings).await
        {
            deployment.note_relay(name);
            continue;
        }
        if let Some(reason) = own.against(&signs, settings, "name those that do with --function") {
            deployment.leave_out(name, reason, !versions.is_empty() || all.is_err());
            continue;
        }
        outbox::read(
            clients,
            found,
            &configurations,
            &scope,
            settings,
            &mut deployment,
        )
        .await;
        let plain = name.split(':').next().unwrap_or(name);
        let has_others = by_version(plain, known).len() > versions.len();
        if has_others && !versions.is_empty() {
            deployment.notes.push(format!(
                "{plain} has mappings that do not invoke {name}; --function {plain} checks all"
            ));
        }
        if versions.is_empty() {
            match &all {
                Ok(_) if has_others => deployment.unread.push((
                    format!("the queues and streams of {plain}"),
                    Unread(format!(
                        "their mappings do not invoke {name}; pass --function {plain}"
                    )),
                )),
                Ok(_) => deployment.without_mapping.push(name.to_owned()),
                Err(why) => deployment
                    .unread
                    .push((format!("the queues and streams of {name}"), why.clone())),
            }
            let none = all.as_ref().map(|_| Vec::new()).map_err(Clone::clone);
            deployment
                .functions
                .push(function(clients, name, found, none, settings, &mut deployment.absent).await);
        }
        for (version, listed) in versions {
            let version = &invoked_name(found, version);
            // A published version keeps its own timeout, variables and role.
            let published = if version == name {
                Ok(found.clone())
            } else {
                configuration(clients, version).await
            };
            if let Ok(published) = &published
                && (&published.environment, &published.role) != (&found.environment, &found.role)
            {
                outbox::read(
                    clients,
                    published,
                    &configurations,
                    &scope,
                    settings,
                    &mut deployment,
                )
                .await;
            }
            match published {
                Ok(found) => {
                    let mappings = mappings(
                        clients,
                        listed,
                        known,
                        &found,
                        settings,
                        &mut deployment.absent,
                    )
                    .await;
                    deployment.functions.push(
                        function(
                            clients,
                            name,
                            &found,
                            Ok(mappings),
                            settings,
                            &mut deployment.absent,
                        )
                        .await,
                    );
                }
                Err(failure) => deployment
                    .unread
                    .push((version.to_owned(), unread(failure))),
            }
            if version.contains(':') {
                deployment.notes.push(format!(
                    "an event source mapping invokes {version}: publish a version after a fix of \
                     the function"
                ));
            }
        }
    }
    Ok(deployment)
}

/// Returns `name` or `name:alias`, also from an ARN.
fn local_name(function: &str) -> &str {
    let name = function
        .split_once(":function:")
        .map_or(function, |(_, name)| name);
    name.trim_end_matches(":$LATEST")
}

/// Returns the mappings of a function, by the name, alias or version that they invoke.
fn by_version<'a>(
    function: &str,
    all: &'a [EventSourceMappingConfiguration],
) -> BTreeMap<&'a str, Vec<&'a EventSourceMappingConfiguration>> {
    let mut versions = BTreeMap::<_, Vec<_>>::new();
    for mapping in all {
        let version = local_name(mapping.function_arn().unwrap_or_default());
        if version == function || version.split(':').next() == Some(function) {
            versions.entry(version).or_default().push(mapping);
        }
    }
    versions
}

async fn configuration(clients: &Clients, name: &str) -> Result<Configuration, Failure> {
    let request = clients.lambda.get_function_configuration();
    request.function_name(name).send().await.map_err(|error| {
        if is_missing(&error) {
            return Failure::new(format!(
                "there is no function {name} in this account and region"
            ));
        }
        cannot(format!("read the function {name}"))(error)
    })
}

/// Returns the name of the version that a mapping to `name` invokes. On Managed Instances, that is
/// [never `$LATEST`][rule].
///
/// [rule]: https://docs.aws.amazon.com/lambda/latest/dg/lambda-managed-instances-version-publishing.html
fn invoked_name(function: &Configuration, name: &str) -> String {
    if function.capacity_provider_config.is_some() && !name.contains(':') {
        format!("{name}:$LATEST.PUBLISHED")
    } else {
        name.to_owned()
    }
}

fn variable<'a>(found: &'a Configuration, name: &str) -> Read<Option<&'a str>> {
    let environment = found.environment();
    if let Some(error) = environment.and_then(|environment| environment.error()) {
        let code = error.error_code().unwrap_or_default();
        return Err(Unread(format!(
            "Lambda does not show its variables: {code}"
        )));
    }
    let value = environment.and_then(|environment| environment.variables()?.get(name));
    Ok(value
        .map(String::as_str)
        .filter(|value| !value.trim().is_empty()))
}

fn table_name<'a>(found: &'a Configuration, settings: &'a Settings) -> Read<&'a str> {
    variable(found, &settings.table_variable)?
        .or(settings.table.as_deref())
        .ok_or_else(|| settings.no_table())
}

async fn function(
    clients: &Clients,
    name: &str,
    found: &Configuration,
    mappings: Read<Vec<(Mapping, String)>>,
    settings: &Settings,
    absent: &mut Vec<String>,
) -> Function {
    let largest_batch = mappings.as_ref().map_err(Clone::clone).and_then(|all| {
        all.iter().try_fold(1, |max, (mapping, _)| {
            Ok(mapping.batch_size.clone()?.max(max))
        })
    });
    let records = match table_name(found, settings) {
        Ok(name) => table::read(clients, name, largest_batch, absent).await,
        Err(why) => Err(why),
    };
    let role = found.role().unwrap_or_default();
    let missing = permissions::missing(clients, role, &records, &mappings, absent).await;
    // Without the alias that the name may have.
    let plain_name = found.function_name().unwrap_or(name).to_owned();
    let reserved_concurrency = reserved_concurrency(clients, &plain_name).await;
    let log = found.logging_config();
    let group = log.and_then(|log| Some(format!("LogGroup={}", log.log_group()?)));
    let level = log.and_then(|log| Some(format!("SystemLogLevel={}", log.system_log_level()?)));
    Function {
        is_unprotected: variable(found, Function::SWITCH)
            .map(|value| value == Some(plain_name.as_str())),
        name: plain_name,
        timeout: Ok(whole(found.timeout)),
        has_capacity_provider: Ok(found.capacity_provider_config.is_some()),
        reserved_concurrency,
        keeps_records: true,
        retention: variable(found, &settings.retention_variable).and_then(|value| {
            let value = value.map(|value| value.trim().parse::<u32>().map(u64::from));
            let name = &settings.retention_variable;
            value
                .transpose()
                .map_err(|_| Unread(format!("its variable {name} is not a whole number")))
        }),
        retention_variable: settings.retention_variable.clone(),
        log_settings: group.into_iter().chain(level).collect(),
        log_level: Ok(log
            .and_then(|log| log.application_log_level())
            .map(|level| level.as_str().to_owned())),
        counts_failures: None,
        records: Some(records.map(|(table, _)| table)),
        permissions: Some(missing),
        mappings: mappings
            .into_iter()
            .flatten()
            .map(|(mapping, _)| mapping)
            .collect(),
    }
}

async fn reserved_concurrency(clients: &Clients, name: &str) -> Read<Option<u64>> {
    let ask = async {
        let request = clients.lambda.get_function_concurrency();
        let found = request.function_name(name).send().await;
        found
            .map(|found| whole(found.reserved_concurrent_executions))
            .map_err(|error| unread(cannot("read the reserved concurrency")(error)))
    };
    clients.reserved.to(name.to_owned(), ask).await
}

/// Lists all mappings of the Region. Listing by function is not enough, because AWS does not
/// document that such a list includes the mappings of the function's aliases.
async fn all_mappings(clients: &Clients) -> Result<Vec<EventSourceMappingConfiguration>, Failure> {
    let pages = clients.lambda.list_event_source_mappings().into_paginator();
    let all = pages.items().send().try_collect().await;
    all.map_err(cannot("list the event source mappings"))
}

/// Reads the sources of mappings, and returns each mapping with the ARN of its source.
async fn mappings(
    clients: &Clients,
    listed: Vec<&EventSourceMappingConfiguration>,
    all: &[EventSourceMappingConfiguration],
    function: &Configuration,
    settings: &Settings,
    absent: &mut Vec<String>,
) -> Vec<(Mapping, String)> {
    let table = &table_name(function, settings);
    let role = function.role();
    let mut mappings = Vec::new();
    for found in listed {
        let arn = found.event_source_arn().unwrap_or_default();
        let source = source(clients, found, arn, table, absent).await;
        let mut mapping = mapping(found.clone(), source, all);
        if let Source::Queue(queue) = &mut mapping.source {
            if let Ok(Some(redrive)) = &mut queue.redrive
                && let Err(why) =
                    readers::keep_dead_letters(clients, &redrive.target, all, settings).await
            {
                redrive.uncertainty = Some(why);
            }
            mapping.rival_by_table =
                readers::rival_by_table(clients, found, all, table, role, settings).await;
            mapping.missing_name = missing_name(function, arn);
        }
        mappings.push((mapping, arn.to_owned()));
    }
    mappings
}

/// Returns the value that the function's list of queues needs, if that list lacks this queue.
fn missing_name(function: &Configuration, queue: &str) -> Read<Option<String>> {
    let named = variable(function, Mapping::NAMED_QUEUES)?.unwrap_or_default();
    let named = named.split(',').map(str::trim);
    let mut arns: Vec<&str> = named.filter(|name| name.starts_with("arn:")).collect();
    if arns.contains(&queue) {
        return Ok(None);
    }
    arns.push(queue);
    Ok(Some(arns.join(",")))
}

async fn source(
    clients: &Clients,
    found: &EventSourceMappingConfiguration,
    arn: &str,
    table: &Read<&str>,
    absent: &mut Vec<String>,
) -> Source {
    match Arn::parse(arn).map(|arn| (arn.service, resource_name(arn.resource))) {
        Some(("sqs", name)) => {
            let queue = queue::read(clients, arn, absent).await;
            Source::Queue(Box::new(
                queue.unwrap_or_else(|why| Queue::unread(name.to_owned(), &why)),
            ))
        }
        Some(("kinesis", name)) => Source::Stream(Stream {
            name: name.to_owned(),
            retention: None,
            view: None,
            reads_own_table: None,
        }),
        Some(("dynamodb", name)) => Source::Stream(Stream {
            name: name.to_owned(),
            retention: Some(Ok(Stream::DEFAULT_RETENTION)),
            view: None,
            reads_own_table: Some(table.clone().map(|table| is_same_table(table, arn))),
        }),
        _ => match &found.topics {
            Some(topics) if !topics.is_empty() => Source::Kafka(topics.join(", ")),
            _ => Source::Other(arn.to_owned()),
        },
    }
}

fn mapping(
    found: EventSourceMappingConfiguration,
    source: Source,
    all: &[EventSourceMappingConfiguration],
) -> Mapping {
    let is_enabled = Ok(readers::is_enabled(&found));
    let has_filter = !readers::patterns(&found).is_ok_and(|all| all.is_empty());
    let rival = readers::rival(&found, all).map(|arn| arn.map(|arn| local_name(arn).to_owned()));
    let reports_failures = Ok(readers::reports_failures(&found));
    let scaling = found.scaling_config;
    let pollers = found.provisioned_poller_config;
    let destination = found
        .destination_config
        .and_then(|config| config.on_failure);
    let own_cluster = found.self_managed_kafka_event_source_config;
    let msk = found.amazon_managed_kafka_event_source_config;
    let mode = own_cluster
        .and_then(|config| config.consumption_mode)
        .or_else(|| msk?.consumption_mode);
    let default_batch = Mapping::default_batch(matches!(source, Source::Queue(_)));
    Mapping {
        name: found.uuid.unwrap_or_default(),
        source,
        is_enabled,
        has_filter,
        rival,
        rival_by_table: Ok(None),
        reports_failures,
        missing_name: Ok(None),
        batch_size: Ok(whole(found.batch_size).unwrap_or(default_batch)),
        window: Ok(whole(found.maximum_batching_window_in_seconds)),
        maximum_concurrency: Ok(whole(
            scaling.and_then(|scaling| scaling.maximum_concurrency),
        )),
        pollers: Ok(pollers.and_then(|pollers| {
            Pollers::new(
                whole(pollers.minimum_pollers),
                whole(pollers.maximum_pollers),
            )
        })),
        stream: StreamSettings {
            retries: Ok(whole(found.maximum_retry_attempts)),
            maximum_age: Ok(whole(found.maximum_record_age_in_seconds)),
            has_destination: Ok(destination.is_some_and(|on_failure| {
                on_failure.destination.is_some_and(|arn| !arn.is_empty())
            })),
            bisects: Ok(found.bisect_batch_on_function_error.unwrap_or(false)),
            has_tumbling_window: Ok(found
                .tumbling_window_in_seconds
                .is_some_and(|window| window > 0)),
            is_shared: Ok(mode.is_some_and(|mode| mode.as_str().eq_ignore_ascii_case("queue"))),
        },
    }
}

fn whole(number: Option<i32>) -> Option<u64> {
    number.and_then(|number| number.try_into().ok())
}

/// Turns a failure into the reason why one value is missing. The others are still read.
fn unread(failure: Failure) -> Unread {
    Unread(failure.sentence)
}

/// Reads a whole number that AWS sends as text.
fn number(name: &str, text: Option<&str>, default: u64) -> Read<u64> {
    let Some(text) = text else { return Ok(default) };
    let number = text.parse();
    number.map_err(|_| Unread(format!("{name} is not a whole number")))
}
