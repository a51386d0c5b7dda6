//! What the record remembers of steps without a result, and what later attempts may then skip
//! (S4.3 to S4.5).

use std::future::pending;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use lambda_idempotency::{Attempt, Clock as _, Done, Error, ErrorKind, HandlerError};
use tokio::sync::watch;

use super::{Calls, declined, forget, in_mode, lab, read, run};
use crate::support::{Hold, KEY, Lab, Logs};

/// Makes an attempt that reaches only these steps, and then tries to commit. Its error shows the
/// names of steps.
async fn reaching(lab: &Lab, steps: &[&str], calls: &Calls) -> Result<Done<u32>, Error> {
    let idempotency = in_mode(lab, false);
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |attempt: Attempt| {
        for name in steps {
            attempt.step(*name, calls.returning(())).await?;
        }
        declined()
    };
    idempotency.run(KEY, &(), deadline, work).await
}

/// Asserts that an attempt which reaches only these steps fails because it has skipped `due`.
async fn assert_due(lab: &Lab, steps: &[&str], due: &str) {
    let calls = Calls::default();
    let error = reaching(lab, steps, &calls).await.unwrap_err();
    assert_eq!((error.kind(), calls.made()), (ErrorKind::Step, 0));
    let told = format!("has not reached the step {due:?}, which");
    assert!(error.to_string().contains(&told), "{error}");
}

async fn unsettled(lab: &Lab) -> Vec<String> {
    read(lab).await.unsettled_steps().into_iter().collect()
}

/// Makes a call that never returns.
fn hangs(_: String) -> impl Future<Output = Result<(), HandlerError>> {
    pending()
}

/// Runs the steps `0` to `count - 1`, at most `width` at a time. Each call returns once the window
/// has filled up behind it. So the last `width - 1` calls hang, and the function crashes then.
async fn crash_in_a_window(lab: &Lab, count: usize, width: usize) {
    let (begun, crash) = (&watch::Sender::new(0), Hold::default());
    let work = async |attempt: Attempt| {
        let step = |number: usize| {
            attempt.step(number.to_string(), async move |_| {
                begun.send_modify(|begun| *begun += 1);
                let mut begun = begun.subscribe();
                begun.wait_for(|begun| *begun >= number + width).await?;
                Ok::<_, HandlerError>(())
            })
        };
        let mut steps = stream::iter(0..count).map(step).buffered(width);
        let finished = steps.by_ref().take(count + 1 - width);
        finished.try_collect::<()>().await?;
        crash.here().await;
        declined()
    };
    tokio::select! {
        ended = run(lab, work) => panic!("{ended:?}"),
        () = crash.reached() => lab.clock.advance(Duration::from_secs(60)),
    }
}

#[tokio::test]
async fn a_step_that_was_cut_off_is_due_after_any_step_of_its_chain_of_overlaps() {
    for count in [3, 110] {
        let (lab, calls) = (lab().await, Calls::default());
        crash_in_a_window(&lab, count, 2).await;
        let names: Vec<_> = (0..count).map(|number| number.to_string()).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let (last, finished) = names.split_last().unwrap();
        assert_eq!(unsettled(&lab).await, [*last]);
        for reached in [&finished[..1], &finished[count - 2..], finished] {
            assert_due(&lab, reached, last).await;
        }
        let ended = reaching(&lab, &names, &calls).await;
        assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 1));
    }
}

#[tokio::test]
async fn forgetting_a_step_that_was_cut_off_leaves_the_others_due() {
    // Of four steps, the last begins later than the one before it.
    for (count, forgotten, other) in [(3, "1", "2"), (4, "3", "2")] {
        let (lab, calls) = (lab().await, Calls::default());
        crash_in_a_window(&lab, count, 3).await;
        forget(&lab, forgotten).await;
        assert_eq!(unsettled(&lab).await, [other]);
        assert_due(&lab, &["0"], other).await;
        forget(&lab, other).await;
        let ended = reaching(&lab, &["0"], &calls).await;
        assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 0));
    }
}

#[tokio::test]
async fn a_step_that_the_handler_has_dropped_stays_due_however_the_attempt_ends() {
    for kind in [
        ErrorKind::Step,
        ErrorKind::Handler,
        ErrorKind::Panic,
        ErrorKind::Deadline,
    ] {
        let (lab, calls) = (lab().await, Calls::default());
        let first = run(&lab, async |attempt: Attempt| {
            attempt.step("quote", calls.returning(())).await?;
            assert!(attempt.step("charge", hangs).now_or_never().is_none());
            match kind {
                ErrorKind::Step => declined(),
                ErrorKind::Handler => Err("too slow".into()),
                ErrorKind::Panic => panic!("too slow"),
                _ => {
                    lab.clock.advance(Duration::from_secs(28));
                    pending().await
                }
            }
        });
        assert_eq!(first.await.unwrap_err().kind(), kind);
        assert_due(&lab, &[], "charge").await;
        assert_due(&lab, &["quote"], "charge").await;
        let ended = reaching(&lab, &["quote", "charge"], &calls).await;
        assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 2));
    }
}

#[tokio::test]
async fn a_single_step_that_the_deadline_has_cut_off_may_be_skipped_with_a_warning() {
    let (lab, calls) = (lab().await, Calls::default());
    let first = run(&lab, async |attempt: Attempt| {
        attempt.step("quote", calls.returning(())).await?;
        let too_slow = |key| {
            lab.clock.advance(Duration::from_secs(28));
            hangs(key)
        };
        attempt.step("charge", too_slow).await?;
        declined()
    });
    assert_eq!(first.await.unwrap_err().kind(), ErrorKind::Deadline);
    assert_eq!(unsettled(&lab).await, ["charge"]);

    let logs = Logs::listen();
    let ended = reaching(&lab, &["quote"], &calls).await;
    assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 1));
    let told = "the step \"charge\" may have taken effect";
    assert!(logs.text().contains(told), "{}", logs.text());
    assert!(logs.levels().contains(&tracing::Level::WARN));
}

#[tokio::test]
async fn an_open_step_is_remembered_next_to_many_calls_that_have_failed_before() {
    let lab = lab().await;
    // These names take 50 KB, which is less than the limit of labels.
    let names: Vec<_> = (0..200).map(|number| format!("{number:0>250}")).collect();
    let outage = run(&lab, async |attempt: Attempt| {
        let quote = Calls::default().returning(());
        attempt.step("quote", quote).await?;
        for name in &names {
            let fails = async |_| Err::<(), _>("503");
            attempt.step(name, fails).await.unwrap_err();
        }
        Err("the provider is down".into())
    });
    outage.await.unwrap_err();
    assert_eq!(unsettled(&lab).await, names);

    let impatient = run(&lab, async |attempt: Attempt| {
        assert!(attempt.step("charge", hangs).now_or_never().is_none());
        declined()
    });
    assert_eq!(impatient.await.unwrap_err().kind(), ErrorKind::Step);
    assert_due(&lab, &["quote"], "charge").await;
}

#[tokio::test]
async fn dropping_an_unawaited_step_leaves_a_running_step_of_that_name_alone() {
    let (lab, calls, hold) = (lab().await, Calls::default(), Hold::default());
    let ended = run(&lab, async |attempt: Attempt| {
        let charge = attempt.step("charge", async |key| {
            hold.here().await;
            calls.returning(())(key).await
        });
        let namesake = async {
            hold.reached().await;
            drop(attempt.step("charge", calls.returning(())));
            hold.let_go();
        };
        tokio::join!(charge, namesake).0?;
        attempt.step("receipt", calls.returning(())).await?;
        declined()
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(0));
    assert_eq!(calls.made(), 2);
}
