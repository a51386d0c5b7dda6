//! A `run` in a handler that fails after its step has charged (S4, S5).

use lambda_idempotency::{Attempt, Done, Error, ErrorKind, HandlerError, Transaction};

use super::{Calls, lab, run};
use crate::support::{COMMIT, Fault, Lab, Logs};

/// Charges in a `run`, whose commit the store refuses for good.
async fn charge_unbooked(lab: &Lab, outer: &Attempt, calls: &Calls) {
    lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
    let failed = charge(lab, outer, calls).await.unwrap_err();
    assert_eq!(failed.kind(), ErrorKind::Store);
}

async fn charge(lab: &Lab, outer: &Attempt, calls: &Calls) -> Result<Done<u32>, Error> {
    let idempotency = lab.builder().steps().build().unwrap();
    let work = async |inner: Attempt| {
        let charge = inner.step("charge", calls.returning(7)).await?;
        let booked = serde_json::json!({ "id": "booked" });
        let booking = Transaction::new().put(&lab.tables.payments, booked);
        Ok(booking.returning(charge))
    };
    idempotency.run("inner", &(), outer.deadline(), work).await
}

#[tokio::test]
async fn a_failed_commit_of_a_run_is_no_decline() {
    let (lab, calls) = (lab().await, Calls::default());
    let declined = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, &outer, &calls).await;
        Ok(Transaction::new().returning(0))
    });
    assert_eq!(declined.await.unwrap_err().kind(), ErrorKind::Step);
    let refused = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, &outer, &calls).await;
        Err(HandlerError::permanent("declined"))
    });
    assert_eq!(refused.await.unwrap_err().kind(), ErrorKind::Step);
    let backup = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, &outer, &calls).await;
        Ok(Transaction::new().returning(outer.step("backup", calls.returning(8)).await?))
    });
    backup.await.unwrap_err();
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_retry_of_the_run_frees_its_handler_only_if_it_gets_through() {
    let (lab, calls) = (lab().await, Calls::default());
    let declined = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, &outer, &calls).await;
        lab.wire
            .next("UpdateItem", Fault::code("AccessDeniedException"));
        charge(&lab, &outer, &calls).await.unwrap_err();
        Ok(Transaction::new().returning(0))
    });
    assert_eq!(declined.await.unwrap_err().kind(), ErrorKind::Step);
    let booked = run(&lab, async |outer: Attempt| {
        charge_unbooked(&lab, &outer, &calls).await;
        let charge = charge(&lab, &outer, &calls).await?.into_result();
        Ok(Transaction::new().returning(charge.unwrap()))
    });
    assert_eq!(booked.await.unwrap(), Done::Completed(7));
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn a_handler_that_goes_on_after_the_work_of_a_run_has_failed_is_warned_of_its_step() {
    let (lab, logs) = (lab().await, Logs::listen());
    let idempotency = lab.builder().steps().build().unwrap();
    let declined = run(&lab, async |outer: Attempt| {
        let inner = idempotency.run("inner", &(), outer.deadline(), async |inner| {
            inner.step("charge", Calls::default().returning(7)).await?;
            Err::<(), _>(HandlerError::permanent("sold out"))
        });
        inner.await.unwrap_err();
        Ok(Transaction::new().returning(0))
    });
    assert_eq!(declined.await.unwrap(), Done::Completed(0));
    assert!(logs.text().contains("although a `run` in it has failed"));
}
