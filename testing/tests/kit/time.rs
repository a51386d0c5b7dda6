//! The time at which a sandbox and its cases start.

use std::sync::Mutex;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{Clock as _, HandlerError, Message, Outcome, Transaction};
use lambda_idempotency_testing::{Calls, Gap, ManualClock, Sandbox, Stream, TestError};

use crate::boxed::RunBoxed as _;
use crate::shop::{Order, fails_with, first, fulfill, gaps_of, one_is_shipped, order, shop, wire};

#[tokio::test]
async fn a_call_that_is_made_only_while_real_time_is_left_is_caught() -> Result<(), TestError> {
    let now = SystemTime::now();
    let wire = |lab: Sandbox| {
        let calls = lab.fake::<Calls>();
        wire(&lab, move |message: Message<Order>| {
            if message.deadline() > now {
                calls.record("mail", "");
            }
            fulfill(message)
        })
    };
    let one_mail_at_most = async |lab: Sandbox| {
        assert!(lab.fake::<Calls>().count("mail") <= 1);
        Ok(())
    };
    let end = shop()
        .await?
        .every_fault()
        .run_boxed(wire, [&order("o-1")], one_mail_at_most)
        .await;
    fails_with(end, "crashes before request 2 (commit)");
    Ok(())
}

#[tokio::test]
async fn a_test_that_relies_on_the_fixed_time_keeps_it() -> Result<(), TestError> {
    let orders = [order("o-1")];
    let evening = ManualClock::new().now() + Duration::from_hours(1);
    for reliance in ["reads before", "reads in its cases", "has records"] {
        let lab = shop().await?;
        match reliance {
            "reads before" => assert!(lab.now() < evening),
            "has records" => lab
                .deliver(&wire(&lab, fulfill)?, &orders)
                .await
                .assert_all(Outcome::Completed),
            _ => {}
        }
        let wire = |lab: Sandbox| {
            wire(&lab.clone(), move |message: Message<Order>| {
                assert!(reliance != "reads in its cases" || lab.now() < evening);
                assert!(reliance == "has records" || message.deadline() < evening);
                fulfill(message)
            })
        };
        first(1, &lab)
            .accept(Gap::AlreadyDone)
            .run_boxed(wire, &orders, one_is_shipped)
            .await?;
    }
    Ok(())
}

#[tokio::test]
async fn only_a_clock_that_the_test_has_set_to_the_past_is_a_gap() -> Result<(), TestError> {
    let wire = |lab: Sandbox| {
        wire(&lab.clone(), move |message: Message<Order>| {
            *lab.fake::<Mutex<Option<SystemTime>>>().lock().unwrap() = Some(lab.now());
            fulfill(message)
        })
    };
    let (lab, orders) = (shop().await?, [order("o-1")]);
    let test = || first(1, &lab).run_boxed(wire, &orders, one_is_shipped);
    assert_eq!(gaps_of(test().await), "");

    lab.clock()
        .set(UNIX_EPOCH + Duration::from_secs(1_700_000_000));
    assert!(gaps_of(test().await).starts_with("- InThePast: "));
    Ok(())
}

#[cfg(feature = "outbox")]
#[tokio::test]
async fn messages_that_another_function_of_the_sandbox_has_sent_are_no_gap() -> Result<(), TestError>
{
    const URL: &str = "http://127.0.0.1/1/shipping";
    let lab = shop().await?;
    let forward =
        async |message: Message<Order>| Ok(Transaction::new().send("shipping", message.body));
    let builder = lab
        .idempotency()
        .outbox(lab.outbox().queue("shipping", URL));
    let sent = lab
        .deliver(&builder.build()?.sqs(forward), [&order("o-1")])
        .await;
    sent.assert_all(Outcome::Completed);

    first(1, &lab)
        .run_boxed(|lab| wire(&lab, fulfill), &lab.sent_to(URL), one_is_shipped)
        .await?;
    Ok(())
}

#[tokio::test]
async fn a_handler_on_the_real_clock_is_told_about_real_time() -> Result<(), TestError> {
    let (now, orders) = (SystemTime::now(), [order("o-1")]);
    let wire = |lab| {
        wire(&lab, move |message: Message<Order>| async move {
            message.deadline().duration_since(now)?;
            Ok::<_, HandlerError>(Transaction::new())
        })
    };
    let is_done = async |lab: Sandbox| {
        assert_eq!(lab.records().await?.len(), 1);
        Ok(())
    };
    let lab = shop().await?;
    lab.clock()
        .set(UNIX_EPOCH + Duration::from_secs(1_700_000_000));
    fails_with(
        first(1, &lab).run_boxed(wire, &orders, is_done).await,
        ".real_time()",
    );
    let lab = Sandbox::builder().real_time().start().await?;
    assert!(lab.now() + Duration::from_secs(1) > now);
    first(1, &lab).run_boxed(wire, &orders, is_done).await?;
    lab.deliver(&wire(lab.clone())?, &orders)
        .await
        .assert_all(Outcome::Completed);
    Ok(())
}

#[tokio::test]
async fn records_of_a_stream_are_fresh_at_the_real_time() -> Result<(), TestError> {
    let (lab, before) = (shop().await?, SystemTime::now() - Duration::from_secs(1));
    let mut stream = Stream::kinesis("numbers", lab.clock());
    stream.put("a", &u128::MAX);
    let handler = move |record: Message<u128, KinesisRecord>| async move {
        assert!(record.origin().sent_at > Some(before));
        assert_eq!(record.body, u128::MAX);
        Ok(())
    };
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(handler));
    let is_done = async |lab: Sandbox| {
        assert_eq!(lab.records().await?.len(), 1);
        Ok(())
    };
    first(1, &lab)
        .accept(Gap::NotSentAgain)
        .run_stream_boxed(wire, &stream, is_done)
        .await?;
    Ok(())
}

#[tokio::test]
async fn the_real_time_that_a_test_takes_discards_no_record() -> Result<(), TestError> {
    let lab = Sandbox::builder().real_time().start().await?;
    // The retry after a crash comes at exactly this age.
    let mut stream =
        Stream::kinesis("numbers", lab.clock()).max_record_age(Duration::from_secs(31));
    stream.put("a", &1);
    let handler = async |_: Message<u32, KinesisRecord>| Ok(());
    let wire = |lab: Sandbox| Ok(lab.idempotency().build()?.kinesis(handler));
    first(1, &lab)
        .accept(Gap::NotSentAgain)
        .accept(Gap::BlindInvariant)
        .run_stream_boxed(wire, &stream, async |_| Ok(()))
        .await?;
    Ok(())
}
