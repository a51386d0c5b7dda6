//! A record that is filled to the limits of docs/limits.md, and what its commit keeps (S6).

use std::time::Duration;

use futures_util::future::{join, try_join};
use lambda_idempotency::store::ResultFormat;
use lambda_idempotency::{Attempt, Clock as _, Done, ErrorKind, HandlerError, Transaction};
use serde_json::json;
use tokio::sync::Barrier;

use super::{Calls, declined, lab, put_steps, read, run, with_named_steps};

use crate::support::{CALL, KEY, Lab};

const KB: usize = 1024;

/// The steps with which an earlier attempt has filled the record.
const PAGES: [&str; 5] = ["1", "2", "3", "4", "5"];

/// Returns a text whose JSON has this many bytes.
fn sized(bytes: usize) -> String {
    "x".repeat(bytes - 2)
}

/// Leaves a failed attempt's record, in which `PAGES` and their results take this many bytes.
async fn fill(lab: &Lab, bytes: usize) {
    run(lab, async |_| Err("later".into())).await.unwrap_err();
    let pages = PAGES.iter().enumerate().map(|(number, name)| {
        let share = (bytes + number) / PAGES.len();
        (*name, json!(sized(share - name.len())).to_string())
    });
    put_steps(lab, CALL, pages).await;
}

async fn reach_pages(attempt: &Attempt, calls: &Calls) -> Result<(), HandlerError> {
    for name in PAGES {
        attempt.step(name, calls.returning(String::new())).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_last_step_that_may_begin_saves_the_largest_result_under_the_longest_name() {
    // A step also stores its name as JSON, in which a control character takes six bytes.
    let (lab, calls) = (lab().await, Calls::default());
    fill(&lab, 320 * KB).await;
    let (idempotency, name) = (with_named_steps(&lab), "\u{1}".repeat(255));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for is_last in [false, true] {
        let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
            reach_pages(&attempt, &calls).await?;
            let report = attempt.step(&name, calls.returning(sized(64 * KB)));
            assert!(report.await? == sized(64 * KB));
            if is_last {
                declined()
            } else {
                Err("later".into())
            }
        });
        match ended.await {
            Ok(done) => assert_eq!(done, Done::Completed(0)),
            Err(error) => assert!(!is_last && error.kind() == ErrorKind::Handler, "{error}"),
        }
        assert_eq!(calls.made(), 1);
    }
}

#[tokio::test]
async fn a_step_that_has_timed_out_in_the_last_room_is_repeated_and_saves_the_largest_result() {
    let (lab, calls) = (lab().await, Calls::default());
    fill(&lab, 320 * KB).await;
    let (idempotency, name) = (with_named_steps(&lab), "\u{1}".repeat(255));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let timed_out = idempotency.run(KEY, &(), deadline, async |attempt| {
        reach_pages(&attempt, &calls).await?;
        let call = async |_| Err::<String, _>("timed out");
        attempt.step(&name, call).await?;
        declined()
    });
    let error = timed_out.await.unwrap_err().to_string();
    assert!(error.contains("timed out"), "{error}");

    let retried = idempotency.run(KEY, &(), deadline, async |attempt| {
        reach_pages(&attempt, &calls).await?;
        let report = attempt.step(&name, calls.returning(sized(64 * KB)));
        assert!(report.await? == sized(64 * KB));
        declined()
    });
    assert_eq!(retried.await.unwrap(), Done::Completed(0));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_full_record_admits_a_step_that_a_crash_has_cut_off_but_no_new_step() {
    let (lab, calls) = (lab().await, Calls::default());
    fill(&lab, 321 * KB).await;
    let mut entries = read(&lab).await.steps;
    let together = json!(["5", "charge"]).to_string();
    entries.insert("%label#together#crashed#1#0".to_owned(), together);
    put_steps(&lab, CALL, entries).await;
    let ended = run(&lab, async |attempt: Attempt| {
        reach_pages(&attempt, &calls).await?;
        // That label has no time, so any other window would be closed.
        let charge = attempt.step("charge", calls.returning(()));
        charge.repeat_within(Duration::MAX).await?;
        attempt.step("mail", calls.returning(())).await?;
        declined()
    });
    let error = ended.await.unwrap_err().to_string();
    assert!(error.contains("fill the record"), "{error}");
    assert!(read(&lab).await.steps.contains_key("charge"));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn of_two_steps_that_overfill_the_record_only_one_loses_its_result() {
    let (lab, calls) = (lab().await, Calls::default());
    fill(&lab, 310 * KB).await;
    let idempotency = with_named_steps(&lab);
    let deadline = lab.clock.now() + Duration::from_secs(30);
    for _ in 0..2 {
        let both_have_begun = Barrier::new(2);
        let mut saved = None;
        let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
            reach_pages(&attempt, &calls).await?;
            let step = |letter: &str| {
                attempt.step(letter.repeat(255), async |key| {
                    both_have_begun.wait().await;
                    calls.returning(sized(64 * KB))(key).await
                })
            };
            let (first, second) = join(step("\u{1}"), step("\u{2}")).await;
            saved = Some(usize::from(first.is_ok()) + usize::from(second.is_ok()));
            first.and(second)?;
            declined()
        });
        let error = ended.await.unwrap_err().to_string();
        assert!(error.contains("does not fit into the record"), "{error}");
        assert_eq!((saved, calls.made()), (Some(1), 2));
    }
}

#[tokio::test]
async fn a_step_may_return_64_kb_of_json() {
    for (bytes, error) in [(64 * KB, false), (64 * KB + 1, true)] {
        let (lab, calls) = (lab().await, Calls::default());
        let ended = run(&lab, async |attempt: Attempt| {
            attempt
                .step("report", calls.returning(sized(bytes)))
                .await?;
            declined()
        });
        let told = ended.await.err().map(|error| error.to_string());
        let is_too_large = told.map(|told| told.contains("larger than 64 KB"));
        assert_eq!((is_too_large, calls.made()), (error.then_some(true), 1));
    }
}

#[tokio::test]
async fn a_step_begins_only_while_the_results_take_at_most_320_kb() {
    for (bytes, begins) in [(320 * KB, true), (320 * KB + 1, false)] {
        let (lab, calls) = (lab().await, Calls::default());
        fill(&lab, bytes).await;
        let ended = run(&lab, async |attempt: Attempt| {
            reach_pages(&attempt, &calls).await?;
            attempt.step("n".repeat(255), calls.returning(())).await?;
            declined()
        });
        assert_eq!(ended.await.is_ok(), begins);
        assert_eq!(calls.made(), usize::from(begins));
    }
}

#[tokio::test]
async fn the_names_of_steps_take_little_room_and_take_it_once() {
    let (lab, calls) = (lab().await, Calls::default());
    fill(&lab, 318 * KB).await;
    let idempotency = with_named_steps(&lab);
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
        reach_pages(&attempt, &calls).await?;
        let step = |letter: &str| attempt.step(letter.repeat(250), calls.returning(()));
        try_join(step("a"), step("b")).await?;
        try_join(step("c"), step("d")).await?;
        declined()
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(0));
    assert_eq!(calls.made(), 4);
}

#[tokio::test]
async fn the_commit_removes_the_results_of_an_earlier_attempt_only_if_it_needs_their_room() {
    let lists = json!(vec![json!([[[[[[[[]]]]]]]]); 3_000]);
    for (format, result, are_kept) in [
        (ResultFormat::Json, json!(sized(60 * KB)), true),
        (ResultFormat::Json, json!(sized(100 * KB)), false),
        // These take 50 KB as JSON, and 94 KB as lists of DynamoDB.
        (ResultFormat::Native, lists, false),
    ] {
        let lab = lab().await;
        fill(&lab, 307 * KB).await;
        let builder = lab.builder_on(lab.store().result_format(format));
        let idempotency = builder.strict_steps().build().unwrap();
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
            reach_pages(&attempt, &Calls::default()).await?;
            Ok(Transaction::new().returning(result.clone()))
        });
        assert!(ended.await.unwrap() == Done::Completed(result));
        let record = read(&lab).await;
        assert!(record.data.is_some());
        assert_eq!(record.steps.len(), if are_kept { PAGES.len() } else { 0 });
    }
}

#[tokio::test]
async fn the_removal_of_results_spares_a_late_one_but_never_exceeds_an_expression() {
    for (count, is_spared) in [(5, true), (250, true), (300, false)] {
        let lab = lab().await;
        run(&lab, async |_| Err("later".into())).await.unwrap_err();
        let page = json!(sized(300 * KB / count)).to_string();
        let pages = || (0..count).map(|number| (number.to_string(), page.as_str()));
        put_steps(&lab, CALL, pages()).await;
        let idempotency = with_named_steps(&lab);
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
            for (name, _) in pages() {
                let call = Calls::default().returning(String::new());
                attempt.step(name, call).await?;
            }
            put_steps(&lab, CALL, pages().chain([("late".to_owned(), "7")])).await;
            Ok(Transaction::new().returning(sized(100 * KB)))
        });
        assert!(ended.await.unwrap() == Done::Completed(sized(100 * KB)));
        let commit = lab.wire.take_sent().pop().unwrap().body;
        assert!(commit["UpdateExpression"].as_str().unwrap().len() <= 4 * KB);
        assert_eq!(read(&lab).await.steps.len(), usize::from(is_spared));
    }
}

#[tokio::test]
async fn a_first_attempt_leaves_steps_in_its_record_only_if_it_has_results_and_room() {
    for (has_step, bytes, has_steps) in
        [(true, 2, true), (true, 350 * KB, false), (false, 2, false)]
    {
        let lab = lab().await;
        let idempotency = with_named_steps(&lab);
        let deadline = lab.clock.now() + Duration::from_secs(30);
        let ended = idempotency.run(KEY, &(), deadline, async |attempt| {
            if has_step {
                let report = Calls::default().returning(sized(64 * KB));
                attempt.step("report", report).await?;
            }
            Ok(Transaction::new().returning(sized(bytes)))
        });
        assert!(ended.await.unwrap() == Done::Completed(sized(bytes)));
        let record = lab.record(CALL).await.unwrap();
        assert_eq!(record.contains_key("steps"), has_steps, "{bytes}");
    }
}
