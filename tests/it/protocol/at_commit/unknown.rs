//! Commits whose outcome is unknown, and the read that settles them.

use std::time::Duration;

use lambda_idempotency::{Clock as _, Done, ErrorKind, Transaction};
use serde_json::json;

use super::{assert_applied_once, assert_nothing_applied, paid, pay_while_record_becomes};
use crate::support::{CALL, COMMIT, Fault, KEY, Lab, number, text};

#[tokio::test]
async fn a_lost_reply_is_sent_again_as_it_was_and_applied_once() {
    let lab = Lab::claiming_at_commit().await;
    lab.wire.next(COMMIT, Fault::LostReply);
    assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
    let sent = lab.wire.take_sent();
    assert_eq!(sent.len(), 2);
    assert_eq!(sent[0].body, sent[1].body);
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn an_unknown_commit_is_settled_by_a_read() {
    // It landed.
    let lab = Lab::claiming_at_commit().await;
    lab.wire.next(COMMIT, Fault::AnswerInstead(400, json!({})));
    assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
    assert_eq!(lab.wire.take_operations(), [COMMIT, "GetItem"]);
    assert_applied_once(&lab).await;
    // It did not, but its late copy still completes the record.
    let lab = Lab::claiming_at_commit().await;
    lab.wire.always(COMMIT, Fault::Late);
    let error = lab.pay(&lab.idempotency()).await.unwrap_err();
    assert!(error.is_unknown(), "{error:?}");
    assert_nothing_applied(&lab).await;
    lab.wire.heal();
    let late = lab.wire.deliver_late().await;
    assert!(
        late.len() > 1 && late.iter().all(|status| *status == 200),
        "{late:?}"
    );
    let again = lab.pay(&lab.idempotency()).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
    assert_applied_once(&lab).await;
}

#[tokio::test]
async fn a_late_copy_keeps_a_refused_commit_without_a_record_unknown() {
    for refusal in [
        Fault::code("ValidationException"),
        Fault::code("AccessDeniedException"),
        Fault::code("IdempotentParameterMismatchException"),
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
        Fault::canceled(&["None", "ValidationError", "None"]),
        // The record that refused it is gone by now.
        Fault::canceled(&["ConditionalCheckFailed", "None", "None"]),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::Late);
        lab.wire.next(COMMIT, refusal.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(error.is_unknown(), "{refusal:?}: {error:?}");
        assert_eq!(lab.wire.take_operations(), [COMMIT, COMMIT, "GetItem"]);
        // Only the last request is said to have written nothing.
        let told = error.to_string();
        let (of_the_commit, _) = told.split_once("The last request").expect(&told);
        assert!(!of_the_commit.contains("nothing was written"), "{told}");
        assert_nothing_applied(&lab).await;
        // Nothing holds the key, so nothing keeps the copy from landing.
        assert_eq!(lab.wire.deliver_late().await, [200]);
        let again = lab.pay(&lab.idempotency()).await.unwrap();
        assert_eq!(again, Done::Duplicate(Some("paid".to_owned())));
        assert_applied_once(&lab).await;
    }
}

#[tokio::test]
async fn a_late_copy_of_a_record_without_writes_keeps_a_refused_commit_unknown() {
    let lab = Lab::claiming_at_commit().await;
    let idempotency = lab.idempotency();
    lab.wire.next("PutItem", Fault::Late);
    lab.wire
        .next("PutItem", Fault::code("AccessDeniedException"));
    let nothing = async || Ok(Transaction::new().returning("done".to_owned()));
    let error = lab.run(&idempotency, &(), nothing).await.unwrap_err();
    assert!(error.is_unknown(), "{error:?}");
    assert_eq!(lab.wire.deliver_late().await, [200]);
    let again = lab.run(&idempotency, &(), nothing).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("done".to_owned())));
}

#[tokio::test]
async fn the_settling_read_is_retried_and_without_an_answer_the_outcome_is_unknown() {
    for fault in [
        Fault::code("ThrottlingException"),
        Fault::code("InternalServerError"),
        Fault::Reset,
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::AnswerInstead(400, json!({})));
        lab.wire.next("GetItem", fault.clone());
        lab.wire.next("GetItem", fault);
        assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
        assert_eq!(lab.wire.unused_faults(), 0);
        assert_applied_once(&lab).await;
    }
    for fault in [
        Fault::code("ThrottlingException"),
        Fault::code("AccessDeniedException"),
        Fault::Reset,
        Fault::Silence(Duration::from_secs(20)),
    ] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::AnswerInstead(400, json!({})));
        lab.wire.always("GetItem", fault.clone());
        let started = lab.clock.now();
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert!(error.is_unknown(), "{fault:?}: {error:?}");
        let took = lab.clock.now().duration_since(started).unwrap();
        assert!(took <= Duration::from_secs(30), "{fault:?} took {took:?}");
    }
}

#[tokio::test]
async fn a_refused_commit_is_known_to_write_nothing_even_if_it_cannot_be_settled() {
    for fault in [Fault::code("AccessDeniedException"), Fault::Reset] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.next(COMMIT, Fault::code("AccessDeniedException"));
        lab.wire.always("GetItem", fault.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Store, "{fault:?}: {error:?}");
        assert!(format!("{error:#}").contains("nothing was written"));
        assert_nothing_applied(&lab).await;
    }
}

/// Puts a completed record of another attempt, which the table should have deleted yesterday.
async fn put_record_of_the_past(lab: &Lab) {
    let yesterday = lab.clock.seconds() - 24 * 60 * 60;
    lab.put_record(
        KEY,
        &[
            ("status", text("COMPLETED")),
            ("claim_token", text("another")),
            ("expiration", number(yesterday)),
        ],
    )
    .await;
}

#[tokio::test]
async fn a_failed_commit_does_not_mistake_an_expired_record_for_its_own() {
    for (fault, is_unknown) in [
        (Fault::code("AccessDeniedException"), false),
        (Fault::code("ThrottlingException"), false),
        (
            Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
            false,
        ),
        (Fault::canceled(&["None", "ValidationError", "None"]), false),
        (Fault::Reset, true),
    ] {
        let lab = Lab::claiming_at_commit().await;
        put_record_of_the_past(&lab).await;
        lab.wire.always(COMMIT, fault.clone());
        let error = lab.pay(&lab.idempotency()).await.unwrap_err();
        assert_eq!(error.is_unknown(), is_unknown, "{fault:?}: {error:?}");
        assert_nothing_applied(&lab).await;
        lab.wire.heal();
        assert_eq!(lab.pay(&lab.idempotency()).await.unwrap(), paid());
    }
}

#[tokio::test]
async fn a_late_copy_keeps_the_outcome_unknown_after_a_transient_refusal() {
    let held = |lab: &Lab| {
        vec![
            ("status", text("INPROGRESS")),
            ("claim_token", text("another")),
            ("expiration", number(lab.clock.seconds() + 1_000)),
            (
                "in_progress_expiration",
                number((lab.clock.seconds() + 1_000) * 1_000),
            ),
        ]
    };
    let with_another_payload = |lab: &Lab| {
        let mut record = held(lab);
        record.push(("validation", text("1:call:another")));
        record
    };
    let no_record = |_: &Lab| vec![("status", number(7))];
    for record in [
        &held as &dyn Fn(&Lab) -> Vec<_>,
        &with_another_payload,
        &no_record,
    ] {
        let lab = Lab::claiming_at_commit().await;
        let record = record(&lab);
        lab.wire.next(COMMIT, Fault::Late);
        let error = pay_while_record_becomes(&lab, &record).await.unwrap_err();
        assert!(error.is_unknown(), "{error:?}");
        lab.delete_record(CALL).await;
        assert_eq!(lab.wire.deliver_late().await, [200]);
        assert_applied_once(&lab).await;
    }
}

#[tokio::test]
async fn an_outage_at_the_commit_uses_up_the_retry_time_only_once() {
    for fault in [Fault::Reset, Fault::code("ThrottlingException")] {
        let lab = Lab::claiming_at_commit().await;
        lab.wire.always(COMMIT, fault.clone());
        lab.wire.always("GetItem", fault.clone());
        let started = lab.clock.now();
        lab.pay(&lab.idempotency()).await.unwrap_err();
        let took = lab.clock.now().duration_since(started).unwrap();
        // 20 s for the commit, 1 s for the read, and a pause.
        let range = Duration::from_secs(19)..Duration::from_secs(23);
        assert!(range.contains(&took), "{fault:?} took {took:?}");
    }
}
