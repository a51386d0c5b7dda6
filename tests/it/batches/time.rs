//! When the messages of a batch start, and when they no longer do.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use lambda_idempotency::{Clock as _, Message, MissingKey, Outcome, Reason, Snapshot, Transaction};

use crate::support::{
    COMMIT, Fault, Lab, ManualClock, Payment, Record, batch, drive, one_payment, text,
};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn messages_with_nothing_to_do_do_not_make_slow_ones_seem_quick() {
    // The bodies are seconds of work. Duplicates have a key, and the other quick messages have none.
    for are_duplicates in [true, false] {
        let lab = Lab::claiming_first().await;
        let clock = lab.clock.clone();
        let service = lab.idempotency().sqs(move |message: Message<u32>| {
            clock.advance(message.body * SECOND);
            async { Ok(()) }
        });
        let service = service
            .key_by(move |seconds| (are_duplicates || *seconds > 0).then(|| seconds.to_string()))
            .missing_key(MissingKey::RunUnprotected)
            .concurrency(1);
        lab.failures(&service, batch([Record::new("m", 0)])).await;

        let records =
            [0, 0, 0, 17, 18].map(|seconds| Record::new(&format!("m-{seconds}"), seconds));
        assert_eq!(lab.failures(&service, batch(records)).await, ["m-18"]);
        let last = lab.take_reports().pop().unwrap();
        assert_eq!(last.outcome, Outcome::Unprocessed);
        assert_eq!(last.reason, Some(Reason::Deadline));
    }
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn a_batch_that_has_messages_to_send_stops_starting_sooner() {
    use lambda_idempotency_testing::{Sandbox, SqsMessage, sqs};

    const SHIPPING: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/shipping";
    crate::support::install_logs();
    let lab = Sandbox::builder().mode(crate::support::of_this_run());
    let lab = lab.timeout(SECOND).start_embedded().await.unwrap();
    let outbox = lab.outbox().queue("shipping", SHIPPING);
    let clock = lab.clock().clone();
    let service = lab.idempotency().outbox(outbox).build().unwrap();
    let service = service.sqs(move |message: Message<bool>| {
        clock.advance(SECOND / 10);
        async move {
            Ok(match message.body {
                true => Transaction::new().send("shipping", 1),
                false => Transaction::new(),
            })
        }
    });
    let (service, mut done) = (service.concurrency(1), Vec::new());
    for sends in [false, true] {
        let messages: Vec<SqsMessage> = (0..10).map(|_| sqs::json(&sends)).collect();
        done.push(10 - lab.deliver(&service, &messages).await.coming_back().len());
    }
    assert!((1..done[0]).contains(&done[1]), "{done:?}");
    assert_eq!(lab.sent_to(SHIPPING).len(), done[1]);
}

/// Starts messages that keep the thread busy for these milliseconds. Returns for each but the first
/// whether another task, such as that of a connection, has had a turn since the one before it.
async fn turns_between(millis: &[u64]) -> Vec<bool> {
    let lab = Lab::new().await;
    let turns = Arc::new(AtomicUsize::new(0));
    let of_task = Arc::clone(&turns);
    let other = tokio::spawn(async move {
        loop {
            of_task.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
        }
    });
    let (clock, (tell, seen)) = (lab.clock.clone(), mpsc::channel());
    let service = lab.idempotency().sqs(async |_: Message<u64>| Ok(()));
    let service = service.concurrency(millis.len()).skip_if(move |delivery| {
        tell.send(turns.load(Ordering::Relaxed)).unwrap();
        clock.advance(Duration::from_millis(delivery.body().parse().unwrap()));
        true
    });
    let records = batch(millis.iter().map(|millis| Record::new("m", millis)));
    assert!(lab.failures(&service, records).await.is_empty());
    other.abort();
    let seen: Vec<_> = seen.try_iter().collect();
    seen.windows(2).map(|pair| pair[0] < pair[1]).collect()
}

#[tokio::test]
async fn other_tasks_get_turns_between_many_short_starts_but_not_after_each() {
    let turns = turns_between(&[2; 100]).await;
    let pauses = turns.iter().filter(|has_turn| **has_turn).count();
    assert!((2..50).contains(&pauses), "{turns:?}");
}

#[tokio::test]
async fn a_message_runs_again_at_once_after_its_first_lost_race_and_pauses_after_later_ones() {
    let lab = Lab::with_clock(ManualClock::driven()).await;
    for _ in 0..3 {
        let lost = Fault::canceled(&["None", "ConditionalCheckFailed"]);
        lab.wire.next(COMMIT, lost);
    }
    let (clock, (tell, starts)) = (lab.clock.clone(), mpsc::channel());
    let (client, table) = (lab.client.clone(), lab.tables.payments.clone());
    let service = lab.idempotency().sqs(move |message: Message<Payment>| {
        tell.send(clock.now()).unwrap();
        let get = client.get_item().table_name(&table).key("id", text("p-1"));
        async move {
            let (_, snapshot) = Box::pin(Snapshot::<Payment>::read(get)).await?;
            Ok(Transaction::new().write(snapshot.save(&message.body)))
        }
    });
    let failures = lab.failures(&service, one_payment());
    let failures = drive(&lab, failures).await;
    assert!(failures.is_empty(), "{:?}", lab.take_reports());
    let starts: Vec<_> = starts.try_iter().collect();
    let has_paused = starts.windows(2).map(|pair| pair[0] < pair[1]);
    assert_eq!(Vec::from_iter(has_paused), [false, true, true]);
    assert_eq!(lab.take_report().reruns, 3);
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
}
