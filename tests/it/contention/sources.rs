//! Reruns and sums for streams, events and the worker.

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Event, HandlerError, Message, Reason, Transaction, Update};
use serde_json::{Value, json};

use super::{Teams, handler, lab};
use crate::steps::faults::Calls;
use crate::streams::{event, record};
use crate::support::{COMMIT, Lab};

/// Returns Kinesis records with these numbers, each with its own partition key.
fn records(numbers: std::ops::Range<usize>) -> Value {
    let record = |number: usize| record(number, &number.to_string(), &json!(number));
    event(&numbers.map(record).collect::<Vec<_>>())
}

#[tokio::test]
async fn stream_records_take_turns() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let service = lab.idempotency().kinesis(teams.clone());
    lab.stream(&service, &records(0..10)).await.unwrap();
    assert_eq!((teams.reads(), lab.wire.conflicts()), (19, 0));
    assert_eq!(teams.members().await, Vec::from_iter(0..10));
}

#[tokio::test]
async fn a_record_that_is_parked_after_a_tie_keeps_its_reruns() {
    let lab = lab().await;
    let parked = lab.create_table("parked", &["id"]).await;
    let tie = handler(
        &Teams::of(&lab),
        async |teams, message: Message<u32, KinesisRecord>| {
            let join = teams.join_at_second_run(message.body).await;
            let item = json!({ "id": "last", "version": 1, "member": message.body });
            Ok(match teams.reads() {
                1 => join,
                _ => Transaction::new().put_if_newer(&teams.table, &item, "version"),
            })
        },
    );
    let put = lab.direct.put_item().table_name(&Teams::of(&lab).table);
    let put = put.item("id", crate::support::text("last"));
    let put = put.item("version", crate::support::number(1));
    put.send().await.unwrap();
    let service = lab.idempotency().kinesis(tie).park_permanent(&parked);
    lab.stream(&service, &records(0..1)).await.unwrap();
    assert_eq!((lab.take_report().reruns, lab.count(&parked).await), (1, 1));
}

#[tokio::test]
async fn the_increments_of_stream_records_are_summed() {
    let lab = lab().await;
    let count = handler(
        &Teams::of(&lab),
        async |teams, _: Message<u32, KinesisRecord>| {
            let account = Update::of(&teams.table).key("id", "a");
            Ok(Transaction::new().write(account.increment("balance", 1)))
        },
    );
    let service = lab.idempotency().kinesis(count);
    lab.stream(&service, &records(0..10)).await.unwrap();
    let operations = lab.wire.take_operations();
    assert_eq!(operations.iter().filter(|one| *one == COMMIT).count(), 1);
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_rerun_parks_only_what_a_first_attempt_would_park() {
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Then {
        Fails,
        FailsWithOpenStep,
        SkipsStep,
    }
    for then in [Then::Fails, Then::FailsWithOpenStep, Then::SkipsStep] {
        let lab = Lab::claiming_first().await;
        let parked = lab.create_table("parked", &["id"]).await;
        let teams = Teams::of(&lab);
        let join = handler(
            &teams,
            move |teams, message: Message<u32, KinesisRecord>| async move {
                let is_first = teams.reads() == 0;
                if is_first || then != Then::SkipsStep {
                    message
                        .step("charge", Calls::default().returning(7))
                        .await?;
                }
                if is_first || then == Then::SkipsStep {
                    return Ok(teams.join_at_second_run(1).await);
                }
                if then == Then::FailsWithOpenStep {
                    let hangs = |_| std::future::pending::<Result<(), HandlerError>>();
                    let mut step = Box::pin(message.step("ship", hangs));
                    assert!(futures_util::poll!(&mut step).is_pending());
                }
                Err(HandlerError::permanent("no address"))
            },
        );
        let builder = match then {
            Then::SkipsStep => lab.builder().strict_steps(),
            _ => lab.builder().strict_steps(),
        };
        let service = builder
            .build()
            .unwrap()
            .kinesis(join)
            .park_permanent(&parked);
        if then != Then::Fails {
            lab.stream(&service, &records(0..1)).await.unwrap_err();
            assert_eq!(
                (lab.take_report().reruns, lab.count(&parked).await),
                (1, 0),
                "{then:?}"
            );
        }
        lab.stream(&service, &records(0..1)).await.unwrap();
        assert_eq!(lab.take_report().reason, Some(Reason::Parked), "{then:?}");
    }
}

#[tokio::test]
async fn an_event_runs_again_with_its_source() {
    let lab = lab().await;
    let teams = Teams::of(&lab);
    let join = handler(&teams, async |teams, message: Message<u32, Event>| {
        assert_eq!(message.source().body(), "7");
        Ok(teams.join_at_second_run(message.body).await)
    });
    let service = lab.idempotency().event(join).key_by(u32::to_string);
    crate::events::invoke(&lab, &service, 7).await.unwrap();
    assert_eq!(lab.take_report().reruns, 1);
    assert_eq!(teams.members().await, [7]);
}

#[cfg(feature = "worker")]
#[tokio::test]
async fn a_worker_receives_each_loser_once() {
    use lambda_idempotency_testing::{Sandbox, sqs};

    let sandbox = Sandbox::builder().table("teams", ["id"]);
    let sandbox = sandbox.start_embedded().await.unwrap();
    let teams = Teams {
        client: sandbox.client(),
        table: "teams".to_owned(),
        reads: Default::default(),
    };
    let join = handler(&teams, async |teams, message: Message<u32>| {
        assert_eq!(message.delivery().receive_count(), Some(1));
        Ok(teams.join(message.body).await)
    });
    let (url, messages) = (
        "https://sqs.example/1/teams",
        (0..10).map(|number| sqs::json(&number)),
    );
    sandbox.send_to(url, &messages.collect::<Vec<_>>());
    let service = sandbox.idempotency().build().unwrap().sqs(join);
    let worker = service.worker(sandbox.sqs(), url);
    worker.run_until(sandbox.drained(url)).await.unwrap();
    assert!(teams.reads() > 10);
    assert_eq!(teams.members().await, Vec::from_iter(0..10));
}
