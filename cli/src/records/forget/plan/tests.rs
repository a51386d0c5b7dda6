use std::time::{Duration, UNIX_EPOCH};

use clap::{Args as _, Command, FromArgMatches as _};
use lambda_idempotency::Retention;
use lambda_idempotency::internal::{FencingToken, Lease};

use super::*;

/// A time in 2001. By the real clock, each record of these tests has long expired.
const NOW: u64 = 1_000_000_000;
const MESSAGE: &str = "shop#o-1";
const RUN: &str = "shop#%run#o-1";
const REPROCESSING: &str = "shop#%run#o-1#redrive";

fn at(seconds: u64) -> Moment {
    Moment::at(UNIX_EPOCH + Duration::from_secs(seconds))
}

fn arguments(words: &[&str]) -> Forget {
    let words = [&["forget", "--table=records", "--retention=28d"], words].concat();
    let matches = Forget::augment_args(Command::new("forget")).try_get_matches_from(words);
    Forget::from_arg_matches(&matches.unwrap()).unwrap()
}

fn plan(arguments: &Forget, deletions: Vec<Found>) -> Plan<'_> {
    let named = arguments.keys.iter().map(|id| RecordId::parse(id));
    Plan {
        arguments,
        now: at(NOW),
        named: named.collect(),
        deletions,
    }
}

fn completed_until(expiration: u64) -> Record {
    let mut record = Record::new(Status::Completed);
    record.token = Some(FencingToken::new("t"));
    record.expiration = Some(expiration);
    record
}

fn completed() -> Record {
    completed_until(NOW + 3_600)
}

fn leased_until(seconds: u64) -> Record {
    let mut record = completed();
    record.status = Status::InProgress;
    record.lease = Some(Lease::until_millis(at(seconds).millis));
    record
}

fn given_up() -> Record {
    leased_until(NOW - 3_600)
}

fn with_a_step() -> Record {
    let mut record = given_up();
    record.steps.insert("charge".to_owned(), "1".to_owned());
    record
}

fn alone(id: &str, record: Record) -> Found {
    Found {
        id: RecordId::parse(id),
        record,
        runs: Vec::new(),
        message: None,
        parked: None,
    }
}

fn message_with_run(message: Record, run: Record) -> Found {
    Found {
        runs: vec![(RecordId::parse(RUN), run)],
        ..alone(MESSAGE, message)
    }
}

fn run_with_message(run: Record, message: Record) -> Found {
    Found {
        message: Some((RecordId::parse(MESSAGE), message)),
        ..alone(RUN, run)
    }
}

fn topic(obstacle: Option<(String, Topic)>) -> Option<Topic> {
    obstacle.map(|(_, topic)| topic)
}

#[test]
fn a_lease_holds_each_record_of_its_key_until_no_clock_can_be_within_it() {
    let plain = arguments(&[RUN]);
    let forced = arguments(&[RUN, "--force"]);
    for (end, expected) in [
        (NOW + 1, Some(Topic::ForgetRunning)),
        (NOW - SKEW_SECONDS, Some(Topic::ForgetRunning)),
        (NOW - SKEW_SECONDS - 1, None),
    ] {
        for found in [
            alone(MESSAGE, leased_until(end)),
            message_with_run(given_up(), leased_until(end)),
            run_with_message(given_up(), leased_until(end)),
        ] {
            assert_eq!(topic(plan(&plain, vec![]).obstacle(&found)), expected);
            assert_eq!(plan(&forced, vec![]).obstacle(&found), None);
        }
    }
}

#[test]
fn unfinished_keeps_each_record_whose_key_has_work() {
    let arguments = arguments(&[MESSAGE, "--unfinished"]);
    let plan = plan(&arguments, vec![]);
    let like_parked = completed_until(NOW + Retention::LONGEST.as_secs());
    for (found, why) in [
        (alone(MESSAGE, like_parked), "it is or may be parked"),
        (alone(MESSAGE, completed()), "its work is completed"),
        (alone(MESSAGE, with_a_step()), "it has steps: charge"),
        (
            run_with_message(given_up(), completed()),
            "its message is completed or parked",
        ),
        (
            message_with_run(given_up(), with_a_step()),
            "its `run` call shop#%run#o-1 has done or begun work",
        ),
    ] {
        let expected = (why.to_owned(), Topic::ForgetUnfinished);
        assert_eq!(plan.obstacle(&found), Some(expected));
    }
    assert_eq!(
        plan.obstacle(&message_with_run(given_up(), given_up())),
        None
    );
}

#[test]
fn a_run_stays_if_its_message_keeps_work_or_is_named_but_stays() {
    let only_run = arguments(&[RUN]);
    let both = arguments(&[MESSAGE, RUN]);
    for (arguments, deletions, message, expected) in [
        (&only_run, vec![], given_up(), None),
        (&only_run, vec![], with_a_step(), Some(Topic::ForgetRun)),
        (&both, vec![], given_up(), Some(Topic::ForgetRun)),
        (&both, vec![alone(MESSAGE, completed())], completed(), None),
    ] {
        let found = run_with_message(completed(), message);
        assert_eq!(topic(plan(arguments, deletions).obstacle(&found)), expected);
    }
}

#[test]
fn a_reprocessing_stays_only_if_its_parked_record_is_named_but_stays() {
    let single = arguments(&[REPROCESSING]);
    let both = arguments(&[MESSAGE, REPROCESSING]);
    let found = Found {
        parked: Some(RecordId::parse(MESSAGE)),
        ..alone(REPROCESSING, completed())
    };
    assert_eq!(
        topic(plan(&both, vec![]).obstacle(&found)),
        Some(Topic::ForgetRun)
    );
    let deletions = vec![alone(MESSAGE, completed())];
    assert_eq!(plan(&both, deletions).obstacle(&found), None);
    assert_eq!(plan(&single, vec![]).obstacle(&found), None);
    assert!(plan(&single, vec![found]).splits_a_key());
}

#[test]
fn what_a_delivery_does_during_the_prompt_is_judged_at_the_time_of_the_answer() {
    let answered = NOW + 600;
    let only_message = arguments(&[MESSAGE]);
    let only_run = arguments(&[RUN]);
    for (record, stays) in [
        (completed(), true),
        (with_a_step(), true),
        (leased_until(answered + 30), true),
        (leased_until(NOW + 30), false),
    ] {
        let found = alone(MESSAGE, given_up());
        let runs = [(RecordId::parse(RUN), record.clone())];
        let obstacle = plan(&only_message, vec![]).late_obstacle(&found, None, &runs, at(answered));
        assert_eq!(topic(obstacle), stays.then_some(Topic::ForgetChanged));

        let found = alone(RUN, given_up());
        let message = (RecordId::parse(MESSAGE), record);
        let obstacle =
            plan(&only_run, vec![]).late_obstacle(&found, Some(&message), &[], at(answered));
        assert_eq!(topic(obstacle), stays.then_some(Topic::ForgetRun));
    }
    let shown = message_with_run(given_up(), completed());
    let obstacle =
        plan(&only_message, vec![]).late_obstacle(&shown, None, &shown.runs, at(answered));
    assert_eq!(obstacle, None);
}

#[test]
fn only_a_kept_run_that_is_completed_and_has_not_expired_keeps_its_writes() {
    let single = arguments(&[MESSAGE]);
    let both = arguments(&[MESSAGE, RUN]);
    for (run, splits, kept) in [
        (completed_until(NOW), true, 1),
        (completed_until(NOW - 1), true, 0),
        (with_a_step(), true, 0),
        (given_up(), false, 0),
    ] {
        let message = || message_with_run(completed(), run.clone());
        let split = plan(&single, vec![message()]);
        assert_eq!(
            (split.splits_a_key(), split.kept_writes().count()),
            (splits, kept)
        );
        let whole = plan(&both, vec![message(), alone(RUN, run.clone())]);
        assert_eq!(
            (whole.splits_a_key(), whole.kept_writes().count()),
            (false, 0)
        );
    }
}
