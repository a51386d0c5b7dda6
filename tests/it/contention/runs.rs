//! A `run` that loses a race inside a handler (R6 to R11).

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use lambda_idempotency::{
    Attempt, Claim, Clock as _, Error, HandlerError, Idempotency, Message, Outcome, Reason,
    SqsService, Transaction, Update,
};
use tokio::sync::Barrier;
use tracing::Level;

use super::{Teams, lab, lab_with, numbers, requests};
use crate::steps::faults::record_late;
use crate::support::{CALL, KEY, Lab, Logs, ManualClock, Reported, drive};

/// What a handler needs to reserve a place in the team for its message's number.
#[derive(Clone)]
struct Booking {
    teams: Teams,
    idempotency: Idempotency,
    number: u32,
    deadline: SystemTime,
    first_reads: Arc<Barrier>,
}

impl Booking {
    async fn run<Fut>(&self, name: &str, work: Fut) -> Result<(), Error>
    where
        Fut: Future<Output = Result<Transaction, HandlerError>> + Send,
    {
        let key = format!("{name}/{}", self.number);
        let done = self.idempotency.run(key, &(), self.deadline, |_| work);
        done.await.map(drop)
    }

    /// Reserves for one of ten messages, which all read the team before the first of them commits.
    async fn reserve(&self) -> Result<(), Error> {
        let join = async {
            let transaction = self.teams.join(self.number).await;
            if self.teams.reads() <= 10 {
                self.first_reads.wait().await;
            }
            Ok(transaction)
        };
        self.run("reserve", join).await
    }

    /// Reserves for a single message, whose first call loses to another writer.
    async fn reserve_at_second_call(&self) -> Result<(), Error> {
        let join = async { Ok(self.teams.join_at_second_run(self.number).await) };
        self.run("reserve", join).await
    }

    async fn write_nothing(&self) -> Result<(), Error> {
        self.run("other", async { Ok(Transaction::new()) }).await
    }
}

fn service<Fut>(
    lab: &Lab,
    handle: impl Fn(Booking) -> Fut + Send + Sync + 'static,
) -> SqsService<u32>
where
    Fut: Future<Output = Result<Transaction, HandlerError>> + Send + 'static,
{
    let (teams, idempotency) = (Teams::of(lab), lab.idempotency());
    let first_reads = Arc::new(Barrier::new(10));
    lab.idempotency().sqs(move |message: Message<u32>| {
        handle(Booking {
            first_reads: Arc::clone(&first_reads),
            teams: teams.clone(),
            idempotency: idempotency.clone(),
            number: message.body,
            deadline: message.deadline(),
        })
    })
}

/// Returns a lab whose clock moves once everyone waits, so that a stuck handler meets its deadline.
async fn driven_lab() -> Lab {
    lab_with(ManualClock::driven()).await
}

/// Delivers one message. Returns its report, and the outcomes of its `run`s.
async fn deliver_one(lab: &Lab, service: &SqsService<u32>) -> (Reported, Vec<Outcome>) {
    lab.failures(service, numbers([1])).await;
    let mut reports = lab.take_reports();
    let of_message = reports.pop().unwrap();
    let of_runs = reports.iter().map(|report| report.outcome);
    (of_message, of_runs.collect())
}

/// Delivers ten messages, and asserts that all complete, nine of them after one lost race.
async fn assert_ten_take_turns(lab: &Lab, service: &SqsService<u32>) -> Vec<Reported> {
    let logs = Logs::listen();
    assert!(
        drive(lab, lab.failures(service, numbers(0..10)))
            .await
            .is_empty()
    );
    let reports = lab.take_reports();
    let reruns: u32 = reports.iter().map(|report| report.reruns).sum();
    assert_eq!(reruns, 9, "{reports:?}");
    let has_failed = |report: &Reported| report.outcome == Outcome::Failed;
    assert!(!reports.iter().any(has_failed), "{reports:?}");
    assert_eq!(logs.levels(), vec![Level::INFO; reports.len()]);
    reports
}

#[tokio::test]
async fn ten_reservations_complete_and_their_messages_report_the_lost_races() {
    let lab = driven_lab().await;
    let service = service(&lab, async |booking| {
        booking.reserve().await?;
        Ok(Transaction::new())
    });
    let reports = assert_ten_take_turns(&lab, &service).await;
    assert_eq!(reports.len(), 10 + 10);
    let reads = 10 + 9;
    assert_eq!(lab.wire.count(), requests(&reports) as usize + reads);
    assert_eq!(Teams::of(&lab).members().await, Vec::from_iter(0..10));
}

#[tokio::test]
async fn a_message_reports_the_call_that_its_lost_run_has_repeated() {
    let lab = Arc::new(Lab::claiming_first().await);
    let with_steps = lab.builder().strict_steps().build().unwrap();
    let of_handler = lab.clone();
    let service = service(&lab, move |booking| {
        let (lab, with_steps) = (of_handler.clone(), with_steps.clone());
        let deadline = booking.deadline;
        let charge_and_join = async move |attempt: Attempt| {
            let charge = async move |_| {
                record_late(&lab, CALL, "charge", "7").await;
                Ok::<_, HandlerError>(8)
            };
            attempt.step("charge", charge).await?;
            Ok(booking.teams.join_at_second_run(booking.number).await)
        };
        async move {
            with_steps.run(KEY, &(), deadline, charge_and_join).await?;
            Ok(Transaction::new())
        }
    });
    let (report, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!((report.reruns, report.repeated_calls), (1, 1));
    assert_eq!(of_runs, [Outcome::Completed]);
}

#[tokio::test]
async fn a_handler_may_replace_the_error_of_its_run() {
    let lab = lab().await;
    let service = service(&lab, async |booking| {
        let reserved = booking.reserve_at_second_call().await;
        reserved.map_err(|_| "no seat for now")?;
        Ok(Transaction::new())
    });
    let (report, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!((report.outcome, report.reruns), (Outcome::Completed, 1));
    assert_eq!(of_runs, [Outcome::Completed]);
}

#[tokio::test]
async fn the_success_of_another_run_does_not_hide_a_loss() {
    let lab = lab().await;
    let service = service(&lab, async |booking| {
        let first_has_ended = Barrier::new(2);
        let first = async {
            let reserved = booking.reserve_at_second_call().await;
            first_has_ended.wait().await;
            reserved
        };
        let second = async {
            first_has_ended.wait().await;
            booking.write_nothing().await
        };
        let (first, second) = tokio::join!(first, second);
        first.and(second)?;
        Ok(Transaction::new())
    });
    let (report, _) = deliver_one(&lab, &service).await;
    assert_eq!((report.outcome, report.reruns), (Outcome::Completed, 1));
}

#[tokio::test]
async fn a_run_that_fails_for_its_own_reason_next_to_a_loser_is_reported() {
    let lab = lab().await;
    let service = service(&lab, async |booking| {
        let reserved = booking.reserve_at_second_call().await;
        if reserved.is_err() {
            let fails = booking.run("other", async { Err("the bank is closed".into()) });
            assert!(fails.await.is_err());
        }
        reserved?;
        Ok(Transaction::new())
    });
    let (_, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!(of_runs, [Outcome::Failed, Outcome::Completed]);
}

#[tokio::test]
async fn only_a_temporary_error_after_the_loss_gets_a_rerun() {
    type End = fn(Error) -> Result<Transaction, HandlerError>;
    let ends: &[(End, Option<Reason>)] = &[
        (
            |error| Err(HandlerError::permanent(error)),
            Some(Reason::Handler),
        ),
        #[cfg(feature = "sqs-visibility")]
        (
            |error| Err(HandlerError::retry_after(Duration::from_mins(1), error)),
            Some(Reason::Handler),
        ),
        (|_| panic!("no seat"), Some(Reason::Panic)),
        (|_| Ok(Transaction::new()), None),
    ];
    for &(end, reason) in ends {
        let lab = lab().await;
        let service = service(&lab, move |booking| async move {
            end(booking.reserve_at_second_call().await.unwrap_err())
        });
        let (report, of_runs) = deliver_one(&lab, &service).await;
        assert_eq!((report.reason, report.reruns), (reason, 0));
        assert_eq!(of_runs, []);
    }
}

#[tokio::test]
async fn a_loss_that_the_handler_has_made_up_for_does_not_count() {
    let lab = lab().await;
    let service = service(&lab, async |booking| {
        while booking.reserve_at_second_call().await.is_err() {}
        Err("the bank is closed".into())
    });
    let (report, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!((report.reason, report.reruns), (Some(Reason::Handler), 0));
    assert_eq!(of_runs, [Outcome::Completed]);
}

#[tokio::test]
async fn a_run_in_a_spawned_task_is_reported_and_gets_no_rerun() {
    let lab = lab().await;
    let service = service(&lab, async |booking| {
        tokio::spawn(async move { booking.reserve_at_second_call().await }).await??;
        Ok(Transaction::new())
    });
    let (report, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!((report.reason, report.reruns), (Some(Reason::Handler), 0));
    assert_eq!(of_runs, [Outcome::Failed]);
}

#[tokio::test]
async fn a_message_whose_run_keeps_losing_fails_once() {
    let (lab, logs) = (lab().await, Logs::listen());
    let service = service(&lab, async |booking| {
        let lose = async { Ok(booking.teams.join_and_lose(1).await) };
        booking.run("reserve", lose).await?;
        Ok(Transaction::new())
    });
    let (report, of_runs) = deliver_one(&lab, &service).await;
    assert_eq!((report.reason, of_runs), (Some(Reason::Handler), vec![]));
    assert!((2..30).contains(&report.reruns), "{report:?}");
    assert!(report.error.unwrap().contains("if-a-message-keeps-losing"));
    assert_eq!(logs.levels(), [Level::WARN]);
}

#[tokio::test]
async fn a_rerun_that_skips_its_run_does_not_wait_for_its_own_turn() {
    let lab = driven_lab().await;
    let service = service(&lab, async |booking| {
        if booking.teams.reads() == 0 {
            booking.reserve_at_second_call().await?;
        }
        Ok(booking.teams.join(1).await)
    });
    let start = lab.clock.now();
    let (report, _) = drive(&lab, deliver_one(&lab, &service)).await;
    assert_eq!((report.outcome, report.reruns), (Outcome::Completed, 1));
    assert!(lab.clock.now() < start + Duration::from_secs(1));
}

/// No charge ends before all have begun.
#[tokio::test]
async fn a_turn_ends_with_its_run_so_that_the_charges_overlap() {
    let (lab, charges) = (driven_lab().await, Arc::new(Barrier::new(10)));
    let service = service(&lab, move |booking| {
        let charges = Arc::clone(&charges);
        async move {
            booking.reserve().await?;
            charges.wait().await;
            Ok(Transaction::new())
        }
    });
    assert_ten_take_turns(&lab, &service).await;
}

#[tokio::test]
async fn a_turn_ends_with_the_inner_run_and_the_outer_one_is_no_failure() {
    let (lab, charges) = (driven_lab().await, Arc::new(Barrier::new(10)));
    let service = service(&lab, move |booking| {
        let charges = Arc::clone(&charges);
        async move {
            let order = async {
                booking.reserve().await.map_err(|_| "no seat for now")?;
                charges.wait().await;
                Ok(Transaction::new())
            };
            booking.run("order", order).await?;
            Ok(Transaction::new())
        }
    });
    assert_ten_take_turns(&lab, &service).await;
}

/// With `Claim::AtCommit`, the earlier `run` commits again in each rerun, to find that it is done.
#[tokio::test]
async fn an_earlier_run_does_not_end_the_turn() {
    let lab = driven_lab().await;
    let at_commit = lab.builder().claim(Claim::AtCommit).build().unwrap();
    let service = service(&lab, move |mut booking| {
        booking.idempotency = at_commit.clone();
        async move {
            let own = Update::of(&booking.teams.table).key("id", booking.number.to_string());
            let count = Transaction::new().write(own.increment("balance", 1));
            booking.run("count", async { Ok(count) }).await?;
            booking.reserve().await?;
            Ok(Transaction::new())
        }
    });
    assert_ten_take_turns(&lab, &service).await;
    assert_eq!(lab.balance("9").await, 1);
}
