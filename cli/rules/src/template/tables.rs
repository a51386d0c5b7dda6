//! Reads a function's idempotency table and outbox table from a template.

use serde_json::{Value, json};

use super::document::Resource;
use super::scene::{FUNCTION, Scene, TABLE};
use super::signs::{is_by_version, signs_in};
use crate::model::{Read, Table, TableType, all};

const SIMPLE: &str = "AWS::Serverless::SimpleTable";

/// Returns a variable of a function's environment.
pub(super) fn variable(scene: &Scene<'_>, function: Resource<'_>, name: &str) -> Value {
    scene.resolve(&written_variable(scene, function, name))
}

/// Returns a variable as the template writes it, so that a fix can repeat it.
pub(super) fn written_variable(scene: &Scene<'_>, function: Resource<'_>, name: &str) -> Value {
    scene.written_at(function.properties, &["Environment", "Variables", name])
}

/// Returns the value that names the table of a function's records, or `None` if the function keeps
/// no records. Such a function ignores a table that `Globals` or `--table` give it.
pub(super) fn records(scene: &Scene<'_>, function: Resource<'_>) -> Option<Read<Value>> {
    (!is_by_version(function)).then(|| named_table(scene, function))
}

/// Returns the table's variable as the template writes it, or else the table that `--table` names.
pub(super) fn named_table(scene: &Scene<'_>, function: Resource<'_>) -> Read<Value> {
    let settings = scene.document.settings;
    let is_unset = |value: &Value| {
        let value = scene.resolve(value);
        value.is_null() || value == ""
    };
    let own = written_variable(scene, function, &settings.table_variable);
    let named = if let Some(name) = &settings.table
        && is_unset(&own)
    {
        let mut tables = scene.document.resources(TABLE.types);
        if tables.any(|table| table.id == name) {
            json!({ "Ref": name })
        } else {
            name.as_str().into()
        }
    } else {
        own
    };
    if is_unset(&named) {
        Err(settings.no_table())
    } else {
        Ok(named)
    }
}

/// Returns whether two functions name their idempotency table with the same text, and `other` may
/// use the crate.
pub(super) fn is_written_alike(
    scene: &Scene<'_>,
    function: Resource<'_>,
    other: Resource<'_>,
) -> bool {
    if function.id == other.id {
        return true;
    }
    // `Globals` give the variable to functions that never read it.
    if other.properties["Runtime"].is_object()
        || signs_in(&Scene::new(scene.document), other)
            .excluded()
            .is_some()
    {
        return false;
    }
    let name = &scene.document.settings.table_variable;
    let own = &function.properties["Environment"];
    let theirs = &other.properties["Environment"];
    let table = &own["Variables"][name];
    (own == theirs && own.to_string().contains(&format!("{name:?}:")))
        || (!table.is_null() && *table == theirs["Variables"][name])
}

pub(super) fn read(scene: &Scene<'_>, named: &Value, largest_batch: Read<u64>) -> Read<Table> {
    let table = scene.target(&TABLE, named)?;
    let Resource {
        id,
        kind,
        properties,
        ..
    } = table;
    let kind = match kind {
        "AWS::DynamoDB::GlobalTable" => TableType::Global,
        SIMPLE => TableType::Simple,
        _ => TableType::Plain,
    };
    // A global table has these settings for each Region.
    let regional = |path: &[&str]| match &scene.list(properties, &["Replicas"])[..] {
        [] => scene.flag(properties, path),
        replicas => all(replicas.iter().map(|replica| scene.flag(replica, path))),
    };
    Ok(Table {
        name: id.to_owned(),
        kind,
        key: key(scene, table),
        ttl: time_to_live(scene, properties),
        has_recovery: regional(&[
            "PointInTimeRecoverySpecification",
            "PointInTimeRecoveryEnabled",
        ]),
        is_protected: regional(&["DeletionProtectionEnabled"]),
        is_strongly_global: scene
            .text(properties, &["MultiRegionConsistency"])
            .map(|mode| mode.as_deref() == Some("STRONG")),
        write_units: scene.text(properties, &["BillingMode"]).and_then(|mode| {
            match (mode.as_deref(), kind) {
                (Some("PAY_PER_REQUEST"), _) => Ok(None),
                (_, TableType::Global) => scene.number(
                    properties,
                    &[
                        kind.capacity(),
                        "WriteCapacityAutoScalingSettings",
                        "MaxCapacity",
                    ],
                ),
                _ => scene.number(properties, &[kind.capacity(), "WriteCapacityUnits"]),
            }
        }),
        largest_batch,
    })
}

/// Returns the attribute by which DynamoDB deletes items, if it does.
pub(super) fn time_to_live(scene: &Scene<'_>, properties: &Value) -> Read<Option<String>> {
    let ttl = scene.at(properties, &["TimeToLiveSpecification"]);
    if scene.flag(&ttl, &["Enabled"])? {
        scene.text(&ttl, &["AttributeName"])
    } else {
        Ok(None)
    }
}

/// Returns the names of a table's key attributes, each with its type.
pub(super) fn key(scene: &Scene<'_>, table: Resource<'_>) -> Read<Vec<(String, String)>> {
    let properties = table.properties;
    if table.kind == SIMPLE {
        return simple_key(scene, properties);
    }
    let mut key = Vec::new();
    for part in scene.list(properties, &["KeySchema"]) {
        let name = scene.text(&part, &["AttributeName"])?;
        let mut kind = None;
        for definition in scene.list(properties, &["AttributeDefinitions"]) {
            if kind.is_none() && scene.text(&definition, &["AttributeName"])? == name {
                kind = scene.text(&definition, &["AttributeType"])?;
            }
        }
        key.push((
            name.unwrap_or_default(),
            kind.unwrap_or_else(|| "not defined".to_owned()),
        ));
    }
    Ok(key)
}

fn simple_key(scene: &Scene<'_>, properties: &Value) -> Read<Vec<(String, String)>> {
    let name = scene.text(properties, &["PrimaryKey", "Name"])?;
    let kind = scene.text(properties, &["PrimaryKey", "Type"])?;
    let letter = kind.and_then(|kind| kind.chars().next()).unwrap_or('S');
    Ok(vec![(
        name.unwrap_or_else(|| "id".to_owned()),
        letter.into(),
    )])
}

/// Returns whether the table that a value names may have a stream.
pub(super) fn has_stream(scene: &Scene<'_>, named: &Value) -> bool {
    scene.target(&TABLE, named).is_ok_and(|table| {
        ["StreamSpecification", "KinesisStreamSpecification"]
            .iter()
            .any(|name| scene.has_block(table.properties, &[name]) != Ok(false))
    })
}

/// Returns the value that names the table of a function's outbox, as the template writes it.
pub(super) fn outbox(scene: &Scene<'_>, function: Resource<'_>) -> Value {
    written_variable(scene, function, scene.document.settings.outbox_variable())
}

/// Returns the functions that have this table as their outbox.
pub(super) fn with_outbox<'a>(scene: &Scene<'a>, table: &Value) -> Vec<Resource<'a>> {
    let name = scene.spell(table);
    let functions = scene.document.resources(FUNCTION.types);
    functions
        .filter(|function| {
            scene.trial(|| scene.spell(&outbox(scene, *function)) == name)
                && scene.exists(*function)
        })
        .collect()
}
