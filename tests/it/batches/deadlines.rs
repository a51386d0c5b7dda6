//! Deadlines: of the invocation, of the handler, and of a store that does not answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lambda_idempotency::{Clock as _, Message, Outcome, Reason, SqsService, Transaction};

use crate::support::{Bank, COMMIT, Fault, Lab, Payment, Record, Step, batch};

const SECOND: Duration = Duration::from_secs(1);

fn payments(lab: &Lab) -> SqsService<Payment> {
    lab.idempotency().sqs(Bank(lab.tables.clone()))
}

/// Returns a service whose handler takes as many seconds as its message says.
fn slow(lab: &Lab) -> SqsService<u64> {
    let clock = lab.clock.clone();
    lab.idempotency().sqs(move |message: Message<u64>| {
        let clock = clock.clone();
        async move {
            clock.advance(SECOND * u32::try_from(message.body).unwrap());
            tokio::task::yield_now().await;
            Ok(())
        }
    })
}

// Reported in: py#4759
#[tokio::test]
async fn a_past_deadline_claims_nothing_and_reports_everything() {
    let lab = Lab::new().await;
    for past in [
        Duration::ZERO,
        Duration::from_millis(5),
        Duration::from_mins(14),
    ] {
        let deadline = lab.clock.now() - past;
        let records = [Record::payment("m-1", "p-1"), Record::payment("m-2", "p-2")];
        let service = payments(&lab);
        let response = lab.process_until(deadline, &service, batch(records));
        let response = response.await.unwrap();
        assert_eq!(response.batch_item_failures.len(), 2);
        assert!(lab.wire.take_operations().is_empty());
        for report in lab.take_reports() {
            assert_eq!(report.outcome, Outcome::Unprocessed);
            assert_eq!(report.reason, Some(Reason::Deadline));
        }
    }
}

#[tokio::test]
async fn an_implausible_deadline_is_replaced_by_the_fallback_deadline() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder().fallback_deadline(7 * SECOND).build().unwrap();
    let service = idempotency.sqs(Bank(lab.tables.clone()));
    let now = lab.clock.now();
    let wrong = [
        // The deadline that `cargo lambda watch` reports.
        std::time::UNIX_EPOCH + Duration::from_mins(10),
        now - Duration::from_mins(16),
        now + Duration::from_mins(24 * 60 + 1),
    ];
    for (at, deadline) in wrong.into_iter().enumerate() {
        let record = Record::payment(&format!("m-{at}"), &format!("p-{at}"));
        let response = lab.process_until(deadline, &service, batch([record]));
        let response = response.await.unwrap();
        assert!(response.batch_item_failures.is_empty());
        let sent = lab.wire.take_sent();
        let lease = &sent[0].body["Item"]["in_progress_expiration"]["N"];
        assert_eq!(*lease, (lab.clock.millis() + 7_000).to_string());
    }
}

#[tokio::test]
async fn a_deadline_of_a_managed_instance_is_accepted_and_its_record_outlives_it() {
    let lab = Lab::claiming_first().await;
    let retention = Duration::from_mins(20);
    let idempotency = lab.builder().retention(retention).build().unwrap();
    for (at, minutes) in [30, 90].into_iter().enumerate() {
        let deadline = lab.clock.now() + Duration::from_mins(minutes);
        // A call, because only its retention can be shorter than the lease.
        let key = format!("k-{at}");
        let work = |_| async { Ok(Transaction::new().returning(0_u8)) };
        idempotency
            .run(key.as_str(), &(), deadline, work)
            .await
            .unwrap();
        let sent = lab.wire.take_sent();
        let claim = |name: &str| -> u64 {
            let value = sent[0].body["Item"][name]["N"].as_str().unwrap();
            value.parse().unwrap()
        };
        let lease = lab.clock.millis() + minutes * 60_000;
        assert_eq!(claim("in_progress_expiration"), lease);
        assert!(claim("expiration") * 1_000 > lease);
    }
}

// Reported in: py#8049
#[tokio::test]
async fn the_lease_ends_with_the_invocation_unless_a_longer_one_is_set() {
    let lab = Lab::claiming_first().await;
    let longer = lab
        .builder()
        .min_lease(Duration::from_mins(1))
        .build()
        .unwrap();
    for (idempotency, lease) in [(lab.idempotency(), 5_000), (longer, 60_000)] {
        let service = idempotency.sqs(Bank(lab.tables.clone()));
        let deadline = lab.clock.now() + 5 * SECOND;
        let record = Record::payment(&format!("m-{lease}"), "p");
        let response = lab.process_until(deadline, &service, batch([record]));
        response.await.unwrap();
        let sent = lab.wire.take_sent();
        let stored = &sent[0].body["Item"]["in_progress_expiration"]["N"];
        assert_eq!(*stored, (lab.clock.millis() + lease).to_string());
    }
}

#[tokio::test]
async fn a_handler_that_takes_too_long_is_dropped_and_reported_and_leaves_nothing() {
    let lab = Lab::new().await;
    let clock = lab.clock.clone();
    let service = lab.idempotency().sqs(move |message: Message<u32>| {
        let clock = clock.clone();
        async move {
            // The handler sees its deadline; the rest of the time is reserved for the commit.
            assert_eq!(
                message.deadline(),
                clock.now() + Duration::from_millis(7_920)
            );
            clock.advance(Duration::from_millis(7_920));
            std::future::pending::<()>().await;
            Ok(())
        }
    });
    let deadline = lab.clock.now() + 10 * SECOND;
    let records = batch([Record::new("m-1", 1)]);
    let response = lab.process_until(deadline, &service, records);
    let response = response.await.unwrap();
    assert_eq!(response.batch_item_failures.len(), 1);
    let report = lab.take_report();
    assert_eq!(report.reason, Some(Reason::Deadline));
    let steps = lab.steps(&[Step::Claim, Step::GiveBack]);
    assert_eq!(lab.wire.take_operations(), steps);
    assert_eq!(lab.record("m-1").await, None);
}

#[tokio::test]
async fn messages_that_could_not_be_finished_are_not_started() {
    let lab = Lab::new().await;
    let service = slow(&lab).concurrency(1);
    // The first takes 6 s of 10 s. The second would take as long.
    let records = [
        Record::new("m-1", 6),
        Record::new("m-2", 6),
        Record::new("m-3", 6),
    ];
    let deadline = lab.clock.now() + 10 * SECOND;
    let response = lab.process_until(deadline, &service, batch(records));
    let response = response.await.unwrap();
    assert_eq!(response.batch_item_failures.len(), 2);
    let steps = lab.steps(&[Step::Claim, Step::Complete]);
    assert_eq!(lab.wire.take_operations(), steps);
    let reports = lab.take_reports();
    assert_eq!(reports[0].outcome, Outcome::Completed);
    for report in &reports[1..] {
        assert_eq!(
            (report.outcome, report.reason),
            (Outcome::Unprocessed, Some(Reason::Deadline))
        );
    }
}

#[tokio::test]
async fn a_message_starts_if_just_the_usual_time_is_left() {
    let lab = Lab::new().await;
    let service = slow(&lab).concurrency(1);
    // The response keeps 0.1 s, and the first message takes 6. A fifth of the remaining 7.5 s is for the commit.
    for (millis, failures) in [(13_600, 0), (13_590, 1)] {
        let deadline = lab.clock.now() + Duration::from_millis(millis);
        let records = [6, 1].map(|seconds| Record::new(&format!("m-{millis}-{seconds}"), seconds));
        let response = lab.process_until(deadline, &service, batch(records));
        assert_eq!(response.await.unwrap().batch_item_failures.len(), failures);
    }
}

#[tokio::test]
async fn after_the_deadline_no_user_code_runs_for_the_remaining_messages() {
    let lab = Lab::new().await;
    let asked = Arc::new(AtomicU32::new(0));
    let (asks, clock) = (Arc::clone(&asked), lab.clock.clone());
    let service = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .skip_if(move |_| {
            asks.fetch_add(1, Ordering::Relaxed);
            clock.advance(Duration::from_secs(40));
            true
        })
        .concurrency(1);
    let records = (0..5).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}")));
    let failures = lab.failures(&service, batch(records)).await;
    assert_eq!(failures, ["m-1", "m-2", "m-3", "m-4"]);
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn an_unavailable_store_stops_the_batch_before_it_tries_them_all() {
    for fault in [
        Fault::Refused,
        Fault::Reset,
        Fault::code("AccessDeniedException"),
        Fault::code("InternalServerError"),
    ] {
        let lab = Lab::new().await;
        lab.store_fails(&fault);
        let idempotency = lab.builder().max_retry_time(SECOND).build().unwrap();
        let service = idempotency.sqs(Bank(lab.tables.clone())).concurrency(1);
        let records = (0..20).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}")));
        let failures = lab.failures(&service, batch(records)).await;
        assert_eq!(failures.len(), 20, "{fault:?}");
        let reports = lab.take_reports();
        let count = |outcome| {
            reports
                .iter()
                .filter(|report| report.outcome == outcome)
                .count()
        };
        assert_eq!(count(Outcome::Failed), 3, "{fault:?}");
        assert_eq!(count(Outcome::Unprocessed), 17, "{fault:?}");
        for report in reports {
            assert_eq!(report.reason, Some(Reason::Store), "{fault:?}");
        }
    }
}

#[tokio::test]
async fn a_message_without_a_request_does_not_prove_that_the_store_works() {
    let lab = Lab::claiming_at_commit().await;
    lab.store_fails(&Fault::code("AccessDeniedException"));
    // Every other message has no key, and fails before anything is sent.
    let service = lab
        .idempotency()
        .sqs(|message: Message<u32>| async move {
            match message.body % 2 {
                0 => Ok(()),
                _ => Err("the handler's own error".into()),
            }
        })
        .key_by(|body: &u32| body.is_multiple_of(2).then(|| body.to_string()))
        .missing_key(lambda_idempotency::MissingKey::RunUnprotected)
        .concurrency(1);
    let records = (0..10).map(|n| Record::new(&format!("m-{n}"), n));
    assert_eq!(lab.failures(&service, batch(records)).await.len(), 10);
    let reasons: Vec<_> = lab
        .take_reports()
        .into_iter()
        .map(|report| (report.outcome, report.reason))
        .collect();
    let handler = (Outcome::Failed, Some(Reason::Handler));
    let store = (Outcome::Failed, Some(Reason::Store));
    assert_eq!(reasons[..5], [store, handler, store, handler, store]);
    let not_started = (Outcome::Unprocessed, Some(Reason::Store));
    assert_eq!(reasons[5..], [not_started; 5]);
}

#[tokio::test]
async fn failures_of_single_messages_do_not_stop_the_batch() {
    let lab = Lab::new().await;
    // Repeated conflicts on one record say nothing about the others.
    for at in 0..8 {
        lab.put_record(
            &format!("m-{at}"),
            &[("status", crate::support::text("odd"))],
        )
        .await;
    }
    let records = (0..10).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}")));
    let failures = lab
        .failures(&payments(&lab).concurrency(1), batch(records))
        .await;
    assert_eq!(failures.len(), 8);
    assert_eq!(lab.balance("a").await, 20);
}

#[tokio::test]
async fn a_store_that_goes_silent_mid_batch_leaves_a_truthful_response_in_time() {
    let lab = Lab::new().await;
    let records = (0..3).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}")));
    let started = lab.clock.now();
    let asked = Arc::new(AtomicU32::new(0));
    let (tables, wire, asked_too) = (lab.tables.clone(), lab.wire.clone(), Arc::clone(&asked));
    let service = lab
        .idempotency()
        .sqs(move |message: Message<Payment>| {
            if asked_too.fetch_add(1, Ordering::Relaxed) == 1 {
                wire.always("TransactWriteItems", Fault::Silence(40 * SECOND));
            }
            let transaction: Transaction = crate::support::pay(&tables, &message.body);
            async move { Ok(transaction) }
        })
        .concurrency(1);
    let failures = lab.failures(&service, batch(records)).await;
    assert_eq!(failures, ["m-1", "m-2"]);
    assert_eq!(asked.load(Ordering::Relaxed), 2);
    assert_eq!(lab.balance("a").await, 10);
    // The fault itself takes longer than the invocation has, so nothing is retried.
    assert_eq!(
        lab.clock.now().duration_since(started).unwrap(),
        40 * SECOND
    );
}

#[tokio::test]
async fn each_context_gets_its_own_deadlines() {
    let lab = Lab::new().await;
    let service = payments(&lab);
    for at in 0..3_u64 {
        let deadline = lab.clock.now() + 3 * SECOND;
        let record = Record::payment(&format!("m-{at}"), &format!("p-{at}"));
        let response = lab.process_until(deadline, &service, batch([record]));
        let response = response.await.unwrap();
        assert!(response.batch_item_failures.is_empty());
        lab.clock.advance(Duration::from_mins(10));
    }
    assert_eq!(lab.balance("a").await, 30);
}

#[tokio::test]
async fn an_unprotected_commit_is_not_sent_again_after_its_client_token_has_ended() {
    let lab = Lab::new().await;
    let started = lab.clock.now();
    let after = |minutes: u64| started + Duration::from_mins(minutes);
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let service = service
        .key_by(|_| None)
        .missing_key(lambda_idempotency::MissingKey::RunUnprotected);
    lab.wire.next(COMMIT, Fault::LostReply);
    lab.wire.until(after(10), COMMIT, Fault::Refused);
    let one = batch([Record::payment("m", "p")]);
    lab.process_until(after(15), &service, one).await.unwrap();
    assert!(lab.take_report().error.unwrap().contains("it is not known"));
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_short_retention_counts_for_messages_and_is_warned_of_once() {
    let lab = Lab::new().await;
    let logs = crate::support::Logs::listen();
    let idempotency = lab
        .builder()
        .retention(Duration::from_mins(16))
        .build()
        .unwrap();
    let service = idempotency.sqs(async |_: Message<u32>| Ok(()));
    for outcome in [Outcome::Completed, Outcome::Duplicate, Outcome::Completed] {
        lab.process(&service, batch([Record::new("m-1", 1)]))
            .await
            .unwrap();
        assert_eq!(lab.take_report().outcome, outcome);
        lab.clock.advance(Duration::from_mins(10));
    }
    assert_eq!(logs.text().matches("a retention of 960 s").count(), 1);
}

#[tokio::test]
async fn a_call_keeps_a_short_retention() {
    let lab = Lab::new().await;
    let idempotency = lab
        .builder()
        .retention(Duration::from_mins(16))
        .build()
        .unwrap();
    for _ in 0..2 {
        let work = async || Ok(Transaction::new().returning(String::new()));
        lab.run(&idempotency, &(), work).await.unwrap();
        assert_eq!(lab.take_report().outcome, Outcome::Completed);
        lab.clock.advance(Duration::from_mins(17));
    }
}

#[tokio::test]
async fn one_slow_failure_keeps_no_other_message_from_starting() {
    let lab = Lab::new().await;
    let clock = lab.clock.clone();
    let service = lab.idempotency().sqs(move |message: Message<u32>| {
        clock.advance(SECOND * message.body);
        std::future::ready(if message.body > 1 {
            Err("timed out".into())
        } else {
            Ok(())
        })
    });
    let records = batch([Record::new("bad", 15), Record::new("good", 1)]);
    assert_eq!(
        lab.failures(&service.concurrency(1), records).await,
        ["bad"]
    );
}

#[tokio::test]
async fn a_message_without_the_time_to_start_is_not_decoded() {
    let lab = Lab::new().await;
    let decode = |delivery: &lambda_idempotency::Delivery| {
        assert_eq!(delivery.body(), "1");
        Ok(())
    };
    let clock = lab.clock.clone();
    let slow = move |_: Message<()>| {
        clock.advance(Duration::from_secs(20));
        async { Ok(()) }
    };
    let service = lab.idempotency().sqs_with(decode, slow).concurrency(1);
    let messages = batch([Record::new("m-1", 1), Record::new("m-2", 2)]);
    assert_eq!(lab.failures(&service, messages).await, ["m-2"]);
    assert_eq!(lab.take_reports()[1].reason, Some(Reason::Deadline));
}

#[tokio::test]
async fn copies_of_a_slow_success_are_duplicates() {
    let lab = Lab::claiming_first().await;
    let service = slow(&lab).key_by(|_| "one".to_owned());
    let copies = (0..3).map(|n| Record::new(&format!("m-{n}"), 15));
    assert_eq!(lab.failures(&service, batch(copies)).await, [""; 0]);
}
