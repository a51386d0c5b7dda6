//! What the record remembers of steps without a result, and what later attempts have to reach
//! (S7, S10).

use std::future::pending;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use lambda_idempotency::{Attempt, Clock as _, Done, Error, ErrorKind, HandlerError};
use tokio::sync::watch;

use super::{Calls, declined, forget, lab, put_steps, read, run, with_named_steps};
use crate::support::{CALL, Hold, KEY, Lab, Logs};

/// Makes an attempt that reaches only these steps, and then tries to commit. Its error shows the
/// names of steps.
async fn reaching(lab: &Lab, steps: &[&str], calls: &Calls) -> Result<Done<u32>, Error> {
    let idempotency = with_named_steps(lab);
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |attempt: Attempt| {
        for name in steps {
            // The labels of earlier stored formats have no time, so any other window would be closed.
            let step = attempt.step(*name, calls.returning(()));
            step.repeat_within(Duration::MAX).await?;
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
        () = crash.reached() => lab.clock.advance(Duration::from_mins(1)),
    }
}

#[tokio::test]
async fn a_step_that_a_crash_has_cut_off_is_due() {
    let (lab, calls) = (lab().await, Calls::default());
    crash_in_a_window(&lab, 3, 2).await;
    assert_eq!(unsettled(&lab).await, ["2"]);
    assert_due(&lab, &["0", "1"], "2").await;
    let ended = reaching(&lab, &["0", "1", "2"], &calls).await;
    assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 1));
}

#[tokio::test]
async fn forgetting_a_step_that_was_cut_off_leaves_the_others_due() {
    let together = [("0", "null"), ("%label#together#t#1#0", r#"["0","1","2"]"#)];
    for is_of_format_2 in [false, true] {
        let (lab, calls) = (lab().await, Calls::default());
        crash_in_a_window(&lab, 3, 3).await;
        if is_of_format_2 {
            put_steps(&lab, CALL, together).await;
        }
        forget(&lab, "1").await;
        assert_eq!(unsettled(&lab).await, ["2"]);
        assert_due(&lab, &["0"], "2").await;
        forget(&lab, "2").await;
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
            drop(
                calls
                    .until_made(attempt.step("charge", calls.hanging()))
                    .await,
            );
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
        assert_due(&lab, &["quote"], "charge").await;
        let ended = reaching(&lab, &["quote", "charge"], &calls).await;
        assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 3));
    }
}

/// Records of stored formats 2 and 3 can have labels that say which steps ran together, and how a
/// step without a result has ended.
#[tokio::test]
async fn the_stored_labels_of_an_attempt_decide_whether_its_step_may_be_skipped() {
    for (ran_together, end, expected) in [
        (true, None, "due"),
        (true, Some("cut_off"), "due"),
        (true, Some("undecided"), "warned"),
        (true, Some("refused"), "silent"),
        (false, Some("open"), "due"),
        (false, Some("cut_off"), "warned"),
        (false, Some("undecided"), "warned"),
    ] {
        let (lab, calls) = (lab().await, Calls::default());
        run(&lab, async |_| Err("later".into())).await.unwrap_err();
        let mut entries = vec![("quote", "null".to_owned())];
        if ran_together {
            entries.push(("%label#together#t#1#0", r#"["charge","quote"]"#.to_owned()));
        }
        entries.extend(end.map(|end| ("%label#ended#t", format!(r#"{{"charge":"{end}"}}"#))));
        put_steps(&lab, CALL, entries).await;
        assert_eq!(unsettled(&lab).await.is_empty(), expected == "silent");
        if expected == "due" {
            assert_due(&lab, &["quote"], "charge").await;
            let ended = reaching(&lab, &["quote", "charge"], &calls).await;
            assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 1));
        } else {
            let logs = Logs::listen();
            let ended = reaching(&lab, &["quote"], &calls).await;
            assert_eq!((ended.unwrap(), calls.made()), (Done::Completed(0), 0));
            let is_warned = logs.text().contains("\"charge\" may have taken effect");
            assert_eq!(is_warned, expected == "warned", "{}", logs.text());
        }
    }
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
