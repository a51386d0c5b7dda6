//! The times of docs/options.md and docs/limits.md that hold if the builder is told nothing.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Done, ErrorKind, Transaction};

use crate::support::{Fault, Lab};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);

#[tokio::test]
async fn a_deadline_beyond_24_hours_is_replaced_by_one_in_30_seconds() {
    for (ahead, believed) in [(DAY, DAY), (DAY + MILLI, 30 * SECOND)] {
        let lab = Lab::claiming_first().await;
        let (idempotency, deadline) = (lab.idempotency(), lab.clock.now() + ahead);
        let work = async |_| Ok(Transaction::new());
        idempotency.run("k", &(), deadline, work).await.unwrap();
        let claim = &lab.wire.take_sent()[0].body["Item"];
        let end = u128::from(lab.clock.millis()) + believed.as_millis();
        assert_eq!(claim["in_progress_expiration"]["N"], end.to_string());
    }
}

#[tokio::test]
async fn the_commit_keeps_3_seconds_but_at_most_a_fifth_of_the_time() {
    let lab = Lab::new().await;
    let longer = lab.builder().max_commit_reserve(10 * SECOND);
    let (usual, longer) = (lab.idempotency(), longer.build().unwrap());
    for (idempotency, time, reserve) in [
        (&usual, 14 * SECOND, 2_800 * MILLI),
        (&usual, 15 * SECOND, 3 * SECOND),
        (&usual, 16 * SECOND, 3 * SECOND),
        (&longer, 45 * SECOND, 9 * SECOND),
        (&longer, 55 * SECOND, 10 * SECOND),
    ] {
        // The last 100 ms of an invocation are for its response.
        let end = lab.clock.now() + time;
        let deadline = end + 100 * MILLI;
        let done = idempotency.run(format!("{time:?}"), &(), deadline, async |attempt| {
            let kept = end.duration_since(attempt.deadline())?;
            Ok(Transaction::new().returning(kept))
        });
        assert_eq!(done.await.unwrap(), Done::Completed(reserve), "{time:?}");
    }
}

#[tokio::test]
async fn a_throttled_key_is_retried_for_20_seconds() {
    // The pauses between the retries last up to a second.
    for (outage, error, balance) in [(19, None, 10), (20, Some(ErrorKind::Store), 0)] {
        let lab = Lab::new().await;
        let ends = lab.clock.now() + outage * SECOND;
        lab.wire.until(ends, lab.takes_the_key(), Fault::Throttled);
        let paid = lab.pay(&lab.idempotency()).await;
        assert_eq!(paid.err().map(|error| error.kind()), error, "{outage}");
        assert_eq!(lab.balance("a").await, balance);
    }
}

#[cfg(feature = "http")]
#[tokio::test]
async fn an_http_request_is_remembered_for_60_days() {
    use lambda_idempotency::Outcome;
    use lambda_idempotency::http::{HttpRequest, Scope};

    let lab = Lab::new().await;
    let accept = async |_: HttpRequest<u32>| Ok(Transaction::new());
    let service = lab.idempotency().http(accept).scope(Scope::anonymous());
    for (passed, outcome) in [
        (Duration::ZERO, Outcome::Completed),
        (60 * DAY, Outcome::Duplicate),
        (SECOND, Outcome::Completed),
    ] {
        lab.clock.advance(passed);
        let request = http::Request::post("/").header("idempotency-key", "k");
        let response = service.process(request.body("1".to_owned()).unwrap()).await;
        assert_eq!(response.status(), 204);
        assert_eq!(lab.take_report().outcome, outcome, "{passed:?}");
    }
}
