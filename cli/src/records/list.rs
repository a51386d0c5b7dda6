//! `list`: the records of a table.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::internal::{Moment, Record, Status};
use serde_json::{Value, json};

use super::age::Age;
use super::{DATA, EXPIRATION, ID, NOTE, ORIGIN, STATUS, TOKEN, is_record, short, until};
use crate::args::{List, Records, StatusOption};
use crate::clients::Clients;
use crate::failure::{Failure, cannot};
use crate::output::{Exit, Progress, print, print_if_read, tell};
use crate::record_id::RecordId;
use crate::visible::visible;

/// The status that is shown for a record that parking has completed.
const PARKED: &str = "PARKED";

const ASSUMED: &str = "warning: ages and their filters assume the default retention; if the function sets another, pass --retention";
const INHERITED: &str = "warning: ages and their filters assume RETENTION_DAYS of your shell for all records; if that is wrong, pass --retention";

/// Scans the table, and prints the matching records as they arrive.
pub(crate) async fn list(arguments: List) -> Result<Exit, Failure> {
    let client = Clients::connect_for([&arguments.records.table])
        .await?
        .dynamodb;
    let table = &arguments.records.table;
    let names = [ID, STATUS, EXPIRATION, TOKEN, ORIGIN, DATA];
    let placeholders = names.map(|name| format!("#{name}"));
    let names = placeholders.iter().cloned().zip(names.map(str::to_owned));
    let mut pages = client
        .scan()
        .table_name(table)
        .projection_expression(placeholders.join(", "))
        .set_expression_attribute_names(Some(names.collect()))
        .into_paginator()
        .send();
    let mut header = (!arguments.json).then(|| line("STATUS", "AGE", "ENDS IN", "RECORD"));
    let progress = Progress::new("records read", None);
    let mut read = 0;
    let mut listed = 0;
    let mut foreign = 0;
    let mut ageless = 0;
    let mut assumption = match arguments.records.retention() {
        None => Some(ASSUMED),
        Some(_) => arguments.records.inherits_retention().then_some(INHERITED),
    };
    while let Some(page) = pages.next().await {
        let page = page.map_err(|error| {
            let action = format!("read {table} to its end, after {read} records");
            cannot(action)(error)
        })?;
        let mut lines = String::new();
        for item in page.items.unwrap_or_default() {
            if matches!(item.get(ID), Some(AttributeValue::S(id)) if id.starts_with(NOTE)) {
                continue;
            }
            read += 1;
            let Some(row) = Row::read(&item, &arguments.records) else {
                foreign += 1;
                continue;
            };
            if let Some(warning) = assumption.take_if(|_| row.age.is_some()) {
                progress.clear();
                tell(warning);
            }
            match row.is_wanted(&arguments) {
                Some(true) => {
                    listed += 1;
                    lines += &row.line(arguments.json);
                }
                Some(false) => {}
                None => ageless += 1,
            }
        }
        progress.clear();
        if !lines.is_empty() && !print_if_read(&(header.take().unwrap_or_default() + &lines))? {
            return Ok(Exit::Clean);
        }
        progress.show(read);
    }
    drop(progress);
    if foreign > 0 {
        tell(&format!(
            "{foreign} items of {table} are not records of this crate"
        ));
    }
    if read == foreign && read > 0 {
        return Err(Failure::new(format!(
            "{table} has no records: name the function's idempotency table"
        )));
    }
    if !arguments.json {
        print(&format!("{listed} of {read} records\n"))?;
    }
    if ageless > 0 {
        tell(&format!(
            "{ageless} records were left out, because their age is unknown: pass the function's --retention"
        ));
        return Ok(Exit::Unchecked);
    }
    Ok(Exit::Clean)
}

/// The attributes of a record that are listed.
struct Row<'a> {
    id: RecordId,
    status: &'a str,
    expiration: Option<u64>,
    age: Option<Duration>,
    /// Whether the record lacks the parked mark, but expires as late as a parked record.
    may_be_parked: bool,
}

impl<'a> Row<'a> {
    fn read(item: &'a HashMap<String, AttributeValue>, records: &Records) -> Option<Self> {
        let text = |name| item.get(name)?.as_s().ok().map(String::as_str);
        let expiration = item.get(EXPIRATION).and_then(|value| value.as_n().ok());
        let expiration = expiration.and_then(|number| number.parse().ok());
        let id = RecordId::parse(text(ID)?);
        let names_claim = text(TOKEN).or(text(ORIGIN)).is_some();
        let status = text(STATUS).filter(|status| is_record(&id, status, names_claim))?;
        let is_completed = status == "COMPLETED";
        let now = Moment::at(SystemTime::now());
        let age = Age::estimate(&id, expiration, names_claim, is_completed, records, now);
        let is_unmarked = is_completed && !item.contains_key(DATA) && !id.is_run();
        Some(Self {
            id,
            may_be_parked: is_unmarked && age.as_ref().is_some_and(|age| age.has_parking_retention),
            status: match status {
                "COMPLETED" if item.get(DATA).is_some_and(is_parked) => PARKED,
                status => status,
            },
            expiration,
            age: age.map(|age| age.time),
        })
    }

    /// Returns whether the record matches the filters, or `None` if that depends on its age and the
    /// age is unknown.
    fn is_wanted(&self, arguments: &List) -> Option<bool> {
        let status = match arguments.status {
            None => true,
            Some(StatusOption::Completed) => self.status == "COMPLETED",
            Some(StatusOption::InProgress) => self.status == "INPROGRESS",
            Some(StatusOption::Parked) => self.status == PARKED || self.may_be_parked,
        };
        let consumer = arguments.records.consumer.as_ref();
        let mut is_wanted =
            status && consumer.is_none_or(|wanted| self.id.consumer() == Some(wanted));
        if let Some(than) = arguments.older_than {
            is_wanted = is_wanted && self.age? > than;
        }
        if let Some(than) = arguments.newer_than {
            is_wanted = is_wanted && self.age? <= than;
        }
        Some(is_wanted)
    }

    fn line(&self, as_json: bool) -> String {
        if as_json {
            let row = json!({
                "record_id": self.id.as_str(),
                "consumer": self.id.consumer(),
                "status": self.status,
                "may_be_parked": self.may_be_parked || self.status == PARKED,
                "age_seconds": self.age.map(|age| age.as_secs()),
                "expiration": self.expiration,
            });
            return format!("{row}\n");
        }
        let unknown = || "-".to_owned();
        let age = self.age.map_or_else(unknown, short);
        let left = self.expiration.map_or_else(unknown, until);
        let status = if self.may_be_parked {
            "PARKED?"
        } else {
            self.status
        };
        line(status, &age, &left, self.id.as_str())
    }
}

/// Returns whether a result is the mark of a parked key, as text or as a map.
fn is_parked(data: &AttributeValue) -> bool {
    let plain = |value: &AttributeValue| match value {
        AttributeValue::S(text) => json!(text),
        other => json!(other.as_bool().ok()),
    };
    let mut record = Record::new(Status::Completed);
    record.data = match data {
        AttributeValue::M(members) => {
            let members = members.iter().map(|(name, value)| (name, plain(value)));
            Some(members.collect::<Value>().to_string())
        }
        other => other.as_s().ok().cloned(),
    };
    record.is_parked()
}

fn line(status: &str, age: &str, left: &str, id: &str) -> String {
    visible(&format!("{status:<11} {age:>12} {left:>12}  {id}")) + "\n"
}
