//! `doctor` and `check`, which apply the same rules to a deployed stack and to a template.
//!
//! `live` reads a deployment from an account, and the rules crate reads one from a template. This
//! module runs the check and prints its report.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use lambda_idempotency_rules::template::Template;
use lambda_idempotency_rules::{RULES, Report, Settings, Severity, Unchecked, check};
use serde::Serialize;

use crate::args::{Check, Doctor, ReportOptions, Variables};
use crate::clients::Clients;
use crate::failure::Failure;
use crate::live;
use crate::output::{Exit, print, print_json};
use crate::visible::visible;

/// Whether fixes are shown for a deployed account or for a template.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FixesFor {
    Account,
    Template,
}

/// A report, and the template or stack that it is about.
#[derive(Serialize)]
struct Named<'a> {
    name: &'a str,
    #[serde(flatten)]
    report: &'a Report,
}

/// Checks deployed functions.
pub(crate) async fn live(arguments: Doctor) -> Result<Exit, Failure> {
    let names = arguments
        .functions
        .function
        .iter()
        .chain(&arguments.functions.stack);
    let clients = Clients::connect_for(names.chain(&arguments.variables.table)).await?;
    let settings = settings(arguments.variables, Vec::new());
    let are_named = arguments.functions.stack.is_none();
    let (name, scope) = match arguments.functions.stack {
        Some(stack) => {
            let scope = live::read_scope(&clients, &stack).await?;
            (stack, scope)
        }
        None => (
            arguments.functions.function.join(", "),
            live::Scope {
                functions: arguments.functions.function,
                ..live::Scope::default()
            },
        ),
    };
    let report = check(&live::deployment(&clients, scope, are_named, &settings).await?);
    show(
        vec![(name, report)],
        &settings,
        FixesFor::Account,
        &arguments.report,
    )
}

/// Checks templates. If one can't be read, the others are still checked and reported.
pub(crate) fn templates(arguments: Check) -> Result<Exit, Failure> {
    let settings = settings(arguments.variables, arguments.parameter);
    let mut templates = Vec::new();
    let mut reports = Vec::new();
    let mut errors = Vec::new();
    for file in &arguments.templates {
        match read(file) {
            Ok(template) => templates.push((file.display().to_string(), template)),
            Err(error) => errors.push(error),
        }
    }
    let is_unknown = |name: &str| {
        !templates
            .iter()
            .any(|(_, template)| template.has_parameter(name))
    };
    // A parameter that no template has is a mistake, unless it may belong to an unread one.
    let are_all_read = errors.is_empty();
    for (file, template) in &templates {
        let mut settings = settings.clone();
        settings
            .parameters
            .retain(|name, _| template.has_parameter(name) || (are_all_read && is_unknown(name)));
        match template.check(&settings) {
            Ok(report) => reports.push((file.clone(), report)),
            Err(error) => errors.push(format!("{file}: {error}")),
        }
    }
    if !reports.is_empty() {
        let exit = show(reports, &settings, FixesFor::Template, &arguments.report)?;
        if errors.is_empty() {
            return Ok(exit);
        }
    }
    Err(Failure::new(errors.join("; ")))
}

fn read(file: &Path) -> Result<Template, String> {
    let name = file.display();
    let bytes = fs::read(file).map_err(|error| format!("can't read {name}: {error}"))?;
    Template::from_bytes(&bytes).map_err(|error| format!("{name}: {error}"))
}

fn settings(variables: Variables, parameters: Vec<(String, String)>) -> Settings {
    Settings {
        table: variables.table,
        table_variable: variables.table_variable,
        retention_variable: variables.retention_variable,
        outbox_variable: variables.outbox_variable,
        parameters: parameters.into_iter().collect(),
    }
}

/// Adds a "not checked" result if `--outbox-variable` names a variable that no function has. With a
/// mistyped name, the rules for the outbox would silently be skipped.
fn check_outbox_variable(reports: &mut [(String, Report)], settings: &Settings) {
    const RELAY: &str = "LI039";
    let has_outbox = reports.iter().any(|(_, report)| {
        report.passed.iter().any(|passed| passed.code == RELAY)
            || report.problems.iter().any(|problem| problem.code == RELAY)
            || report
                .unchecked
                .iter()
                .any(|unchecked| unchecked.code == RELAY)
    });
    if let (Some(variable), [(_, first), ..]) = (&settings.outbox_variable, reports)
        && variable != "NONE"
        && !has_outbox
    {
        first.unchecked.push(Unchecked {
            code: RELAY,
            subject: "all".to_owned(),
            reason: format!("no checked function shows the variable {variable}; correct --outbox-variable, or pass NONE"),
        });
    }
}

fn show(
    mut reports: Vec<(String, Report)>,
    settings: &Settings,
    fixes_for: FixesFor,
    options: &ReportOptions,
) -> Result<Exit, Failure> {
    check_outbox_variable(&mut reports, settings);
    if options.json {
        let named = reports.iter().map(|(name, report)| Named { name, report });
        print_json(&named.collect::<Vec<_>>())?;
    } else {
        let texts = reports
            .iter()
            .map(|(name, report)| text(name, report, fixes_for));
        print(&texts.collect::<Vec<_>>().join("\n"))?;
    }
    let exits = reports.iter().map(|(_, report)| exit(report, options));
    let is_empty = reports.iter().all(|(_, report)| report.passed.is_empty());
    let least = if is_empty {
        Exit::Unchecked
    } else {
        Exit::Clean
    };
    Ok(exits.fold(least, Exit::or_worse))
}

fn exit(report: &Report, options: &ReportOptions) -> Exit {
    if report.worst() >= Some(options.fail_on.into()) {
        Exit::Wrong
    } else if !report.unchecked.is_empty() {
        Exit::Unchecked
    } else {
        Exit::Clean
    }
}

/// Writes a report for people: problems first, then what could not be checked, then what passed.
fn text(name: &str, report: &Report, fixes_for: FixesFor) -> String {
    let mut lines = vec![name.to_owned()];
    for found in &report.problems {
        let weight = match found.severity {
            Severity::Fail => "fail",
            Severity::Warn => "warn",
        };
        let with = found.parameters.as_deref();
        let with = with.map_or_default(|with| format!(" (with {with})"));
        lines.push(format!(
            "  {weight}  {}  {}: {}{with}",
            found.code, found.subject, found.problem
        ));
        lines.push(match fixes_for {
            FixesFor::Account if !found.command.is_empty() => {
                format!("               fix: {}", found.command)
            }
            _ => format!(
                "               fix, in the {}: {}",
                found.place, found.template
            ),
        });
    }
    for (subject, reasons) in grouped(
        report
            .unchecked
            .iter()
            .map(|unchecked| ((&*unchecked.subject, &*unchecked.reason), unchecked.code)),
    ) {
        let (subject, reason) = subject;
        lines.push(format!("  not checked  {subject}: {reasons}: {reason}"));
    }
    for (subject, titles) in grouped(
        report
            .passed
            .iter()
            .map(|passed| (&*passed.subject, passed.code)),
    ) {
        lines.push(format!("  pass  {subject}: {titles}"));
    }
    for function in &report.without_mapping {
        lines.push(format!(
            "  note  {function} has no event source mapping, so no queue or stream of it was checked"
        ));
    }
    for note in &report.notes {
        lines.push(format!("  note  {note}"));
    }
    if !report.not_looked_at.is_empty() {
        lines.push(format!(
            "  not looked at  {}",
            report.not_looked_at.join("; ")
        ));
    }
    let count = |severity| {
        let problems = report.problems.iter();
        problems.filter(|found| found.severity == severity).count()
    };
    lines.push(format!(
        "{} failed, {} warned, {} not checked, {} passed",
        count(Severity::Fail),
        count(Severity::Warn),
        report.unchecked.len(),
        report.passed.len()
    ));
    if let Some(found) = report.problems.first() {
        lines.push(format!(
            "More about a code: lambda-idempotency explain {}",
            found.code
        ));
    }
    // A string from the template may have line breaks.
    lines.iter().map(|line| visible(line) + "\n").collect()
}

/// Joins the titles of the rules that share a key.
fn grouped<K: Ord>(checks: impl Iterator<Item = (K, &'static str)>) -> BTreeMap<K, String> {
    let mut groups: BTreeMap<K, String> = BTreeMap::new();
    for (key, code) in checks {
        let title = RULES.iter().find(|rule| rule.code == code);
        let title = title.map_or(code, |rule| rule.title);
        let titles = groups.entry(key).or_default();
        if !titles.is_empty() {
            titles.push_str(", ");
        }
        titles.push_str(title);
    }
    groups
}
