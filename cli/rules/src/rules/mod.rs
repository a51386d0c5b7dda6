//! The list of rules, and their application to a deployment.
//!
//! [`RULES`] is the table of all rules. Each names a function that checks one kind of part, such as
//! a function or a queue with its reader. [`check`] calls it for every such part, and sorts the
//! results into problems, passed and not checked.

mod absent;
mod alarm;
mod dead_letters;
mod function;
mod limits;
mod mapping;
mod names;
mod outbox;
mod queue;
pub(crate) mod quoting;
mod records;
mod stream;
mod verdict;

use self::mapping::apart;
use self::verdict::{ParameterAtMinimum, Problem, Ruling, Verdict};
use crate::model::{Alarm, Deployment, Function, Mapping, Outbox, Queue, Source, Table, Unread};
use crate::report::{Finding, Found, Report, Severity, Tally};

/// A rule. Its code is stable, and has a section in `cli/explain.md`.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// The code, such as `LI001`.
    pub code: &'static str,
    /// The severity of a violation.
    pub severity: Severity,
    /// The thing that is checked.
    pub title: &'static str,
    /// The part of a template that a fix belongs to.
    place: &'static str,
    check: Check,
}

/// A check of one part of a deployment.
#[derive(Clone, Copy, Debug)]
enum Check {
    Deployment(fn(&Deployment) -> Verdict),
    Function(fn(&Function) -> Verdict),
    Role(fn(&Function, &Deployment) -> Verdict),
    Mapping(fn(&Mapping, &Function) -> Verdict),
    Queue(fn(&Feed<'_>) -> Verdict),
    Stream(fn(&Mapping, &Function) -> Verdict),
    Kafka(fn(&Mapping, &Function) -> Verdict),
    StreamOrKafka(fn(&Mapping, &Function) -> Verdict),
    Table(fn(&Table) -> Verdict),
    Alarm(fn(&Alarm) -> Verdict),
    Outbox(fn(&Outbox) -> Verdict),
    Relay(fn(&Outbox, &Deployment) -> Verdict),
}

/// A queue, and the function that reads it.
struct Feed<'a> {
    function: &'a Function,
    mapping: &'a Mapping,
    queue: &'a Queue,
}

macro_rules! rules {
    ($($code:ident $severity:ident $title:literal in $place:literal $kind:ident($check:path);)*) => {
        &[$(Rule {
            code: stringify!($code),
            severity: Severity::$severity,
            title: $title,
            place: $place,
            check: Check::$kind($check),
        }),*]
    };
}

/// Every rule, by its code.
pub const RULES: &[Rule] = rules! {
    LI001 Fail "partial batch response" in "event" Queue(mapping::failure_list);
    LI002 Fail "visibility timeout" in "queue" Queue(queue::visibility);
    LI003 Fail "values that AWS accepts" in "event" Mapping(limits::accepted_values);
    LI004 Warn "time for a batch" in "event" Queue(mapping::time_for_a_batch);
    LI005 Warn "enabled mapping" in "event" Mapping(mapping::enabled);
    LI006 Warn "reserved concurrency" in "event" Queue(mapping::reserved_concurrency);
    LI007 Warn "provisioned pollers" in "event" Queue(mapping::pollers);
    LI008 Fail "dead-letter queue" in "queue" Queue(dead_letters::present);
    LI009 Warn "number of receives" in "queue" Queue(dead_letters::receives);
    LI010 Warn "receives of a FIFO batch" in "event" Queue(dead_letters::fifo_batch_receives);
    LI011 Fail "DLQ retention" in "dead-letter queue" Queue(dead_letters::retention);
    LI012 Fail "type of the dead-letter queue" in "dead-letter queue" Queue(dead_letters::same_type);
    LI013 Fail "retention of records" in "function" Mapping(records::retention);
    LI014 Fail "key of the table" in "table" Table(records::key);
    LI015 Warn "time to live" in "table" Table(records::time_to_live);
    LI016 Warn "point-in-time recovery" in "table" Table(records::recovery);
    LI017 Warn "deletion protection" in "table" Table(records::protection);
    LI018 Fail "transactions of a global table" in "table" Table(records::global);
    LI019 Warn "write capacity" in "table" Table(records::capacity);
    LI020 Warn "timeout of the function" in "function" Function(function::timeout);
    LI021 Fail "permissions" in "function's policies" Role(function::missing_permissions);
    LI022 Warn "unused permissions" in "function's policies" Role(function::excess_permissions);
    LI023 Warn "log level" in "function" Function(function::log_level);
    LI024 Warn "metric of failures" in "metric filter" Function(function::failure_metric);
    LI025 Warn "alarm on the oldest message" in "alarm" Alarm(alarm::oldest_message);
    LI026 Warn "fixed names" in "template" Deployment(names::fixed_names);
    LI027 Fail "limit of attempts" in "event" Stream(stream::gives_up);
    LI028 Fail "destination of failed batches" in "event" StreamOrKafka(stream::destination);
    LI029 Warn "halved batches" in "event" StreamOrKafka(stream::bisects);
    LI030 Fail "tumbling window" in "event" Stream(stream::tumbling_window);
    LI031 Warn "order of a Kafka topic" in "event" Kafka(stream::shared);
    LI032 Warn "retries after a crash" in "event" StreamOrKafka(stream::outlasts_a_crash);
    LI033 Fail "source of the stream" in "function" Stream(stream::feedback_loop);
    LI034 Warn "DLQ alarm" in "resources" Queue(alarm::dead_letters);
    LI035 Fail "readers of a shared queue" in "function" Queue(mapping::shared_queue);
    LI036 Fail "protection turned on" in "function" Function(function::protection);
    LI037 Fail "missing resources" in "account" Deployment(absent::resources);
    LI038 Fail "invocations allowed" in "function" Function(function::invocations);
    LI039 Fail "relay of the outbox" in "resources" Relay(outbox::relay);
    LI040 Fail "outbox without a time to live" in "outbox" Outbox(outbox::time_to_live);
    LI041 Fail "key of the outbox" in "outbox" Outbox(outbox::key);
    LI042 Warn "view type" in "stream's table" Stream(stream::view);
    LI043 Fail "named queue" in "function's variables" Queue(mapping::named_queue);
};

/// The things that matter, but that are read neither from a template nor from an account.
const NOT_LOOKED_AT: [&str; 6] = [
    "settings in your code",
    "permissions for your handler's own writes, streams, destinations and KMS keys",
    "the retention and endless retries of Kafka topics",
    "pipes, APIs, asynchronous events and producers",
    "RedriveAllowPolicy",
    "any other setting that no rule names (cli/explain.md, Limits)",
];

/// Applies every rule to every part of the deployment.
pub fn check(deployment: &Deployment) -> Report {
    conclude(deployment, Tally::default())
}

/// Finishes a report. `tally` has the results for parts that were checked separately, and
/// `deployment` has the rest.
pub(crate) fn conclude(deployment: &Deployment, mut tally: Tally) -> Report {
    for found in apply(deployment, Severity::Warn, &|_, _| None, &mut tally) {
        tally.add(found);
    }
    if !tally.is_empty() {
        tally.report.not_looked_at = [&NOT_LOOKED_AT[..], &deployment.not_looked_at].concat();
    }
    for (subject, why) in &deployment.unread {
        tally.unread(subject, why);
    }
    tally
        .report
        .without_mapping
        .clone_from(&deployment.without_mapping);
    tally.report.notes.extend_from_slice(&deployment.notes);
    tally.into_report()
}

/// Applies the rules, and returns their findings. Notes in `tally` which rules apply or can't be
/// checked, if their severity is at least `lightest`.
pub(crate) fn apply(
    deployment: &Deployment,
    lightest: Severity,
    at_minimum: ParameterAtMinimum<'_>,
    tally: &mut Tally,
) -> Vec<Found> {
    for (function, mapping) in mappings(deployment) {
        tally.notes.extend(records::assumption(function));
        if mapping.has_filter && matches!(mapping.source, Source::Queue(_)) {
            let subject = subject(function, mapping);
            tally.notes.insert(format!(
                "{subject} has a filter: Lambda deletes each message that does not match"
            ));
        }
    }
    let mut all_found = Vec::new();
    for rule in RULES {
        let mut add = |subject: &str, verdict: Verdict| {
            if rule.severity >= lightest {
                note_verdict(tally, rule, subject, &verdict);
            }
            if let Ok(Ruling::Problems(problems)) = verdict {
                for problem in problems {
                    let problem = problem.traced_to_parameter(at_minimum);
                    all_found.push(to_found(rule, subject, problem));
                }
            }
        };
        match rule.check {
            Check::Deployment(check) => add("all", check(deployment)),
            Check::Function(check) => {
                for function in &deployment.functions {
                    add(&function.name, check(function));
                }
            }
            Check::Role(check) => {
                for function in &deployment.functions {
                    add(&function.name, check(function, deployment));
                }
            }
            Check::Mapping(check) => {
                for (function, mapping) in mappings(deployment) {
                    let verdict = match &mapping.source {
                        Source::Other(name) => {
                            let why = format!("the crate reads no messages of {name}");
                            Err(Unread(why))
                        }
                        _ => check(mapping, function),
                    };
                    add(&subject(function, mapping), apart(mapping, verdict));
                }
            }
            Check::Queue(check) => {
                for (function, mapping) in mappings(deployment) {
                    let Source::Queue(queue) = &mapping.source else {
                        continue;
                    };
                    let verdict = check(&Feed {
                        function,
                        mapping,
                        queue,
                    });
                    add(&subject(function, mapping), apart(mapping, verdict));
                }
            }
            Check::Stream(check) | Check::Kafka(check) | Check::StreamOrKafka(check) => {
                for (function, mapping) in mappings(deployment) {
                    let applies = match mapping.source {
                        Source::Stream(_) => !matches!(rule.check, Check::Kafka(_)),
                        Source::Kafka(_) => !matches!(rule.check, Check::Stream(_)),
                        Source::Queue(..) | Source::Other(_) => false,
                    };
                    if applies {
                        add(
                            &subject(function, mapping),
                            apart(mapping, check(mapping, function)),
                        );
                    }
                }
            }
            Check::Table(check) => {
                for function in &deployment.functions {
                    match &function.records {
                        Some(Ok(table)) => add(&table.name, check(table)),
                        Some(Err(why)) => add(&function.name, Err(why.clone())),
                        None => {}
                    }
                }
            }
            Check::Outbox(check) => {
                for outbox in &deployment.outboxes {
                    add(&outbox.name, check(outbox));
                }
            }
            Check::Relay(check) => {
                for outbox in &deployment.outboxes {
                    add(&outbox.name, check(outbox, deployment));
                }
            }
            Check::Alarm(check) => {
                for alarm in &deployment.alarms {
                    add(&alarm.name, check(alarm));
                }
            }
        }
    }
    all_found
}

fn mappings(deployment: &Deployment) -> impl Iterator<Item = (&Function, &Mapping)> {
    deployment.functions.iter().flat_map(|function| {
        let mappings = function.mappings.iter();
        mappings.map(move |mapping| (function, mapping))
    })
}

fn subject(function: &Function, mapping: &Mapping) -> String {
    format!("{} from {}", function.name, mapping.source.name())
}

fn note_verdict(tally: &mut Tally, rule: &Rule, subject: &str, verdict: &Verdict) {
    if matches!(verdict, Ok(Ruling::Inapplicable)) {
        return;
    }
    let results = tally.results_for(rule.code, subject);
    if let Err(why) = verdict {
        results.mark_unchecked(why);
    }
}

fn to_found(rule: &Rule, subject: &str, problem: Problem) -> Found {
    let finding = Finding {
        code: rule.code,
        severity: rule.severity,
        subject: subject.to_owned(),
        problem: problem.description,
        place: problem.place.unwrap_or(rule.place),
        template: problem.template,
        command: problem.command,
        parameters: None,
    };
    Found {
        finding,
        topic: problem.topic,
        demand: problem.demand,
    }
}
