//! A text of 2 MB from user code, in each place that logs such a text.

use std::time::Duration;

use lambda_idempotency::{Clock as _, HandlerError, Message};

use crate::support::{Lab, Logs, Record, batch};

fn long_text() -> String {
    format!("the provider has answered {}", "é".repeat(1_000_000))
}

#[track_caller]
fn assert_cut(text: &str) {
    assert!(text.len() < 20_000, "{} bytes", text.len());
    for part in ["the provider has answered éé", "more bytes are left out"] {
        assert!(text.contains(part), "{text}");
    }
}

/// Panics without the hook, which would print the whole text.
fn panic_at_length() -> ! {
    std::panic::resume_unwind(Box::new(long_text()))
}

#[tokio::test]
async fn the_error_and_the_panic_of_a_handler_are_cut() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(async |panics: Message<bool>| {
        if panics.body {
            panic_at_length();
        }
        Err::<(), _>(HandlerError::from(long_text()))
    });
    for panics in [false, true] {
        let logs = Logs::listen();
        let records = batch([Record::new("m", panics)]);
        assert_eq!(lab.failures(&service, records).await, ["m"]);
        assert_cut(&logs.text());
    }
}

#[tokio::test]
async fn the_error_of_a_run_is_cut_for_the_log_and_for_lambda_but_not_for_its_caller() {
    let lab = Lab::new().await;
    let (idempotency, logs) = (lab.idempotency(), Logs::listen());
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let work = async |_| Err::<(), _>(HandlerError::from(long_text()));
    let error = idempotency.run("k", &(), deadline, work).await.unwrap_err();
    assert_cut(&logs.text());
    assert!(error.to_string().ends_with(&long_text()));
    assert_cut(&lambda_runtime::Diagnostic::from(error).error_message);
}

#[tokio::test]
async fn the_panic_of_a_destructor_is_cut() {
    struct Captured;

    impl Drop for Captured {
        fn drop(&mut self) {
            panic_at_length();
        }
    }

    let lab = Lab::claiming_first().await;
    let (idempotency, deadline) = (lab.idempotency(), lab.clock.now() + Duration::from_secs(30));
    let first = idempotency.run("k", &(), deadline, async |_| Ok(()));
    first.await.unwrap();
    // A duplicate drops its closure without calling it.
    let (captured, logs) = (Captured, Logs::listen());
    let work = move |_| async move {
        let _captured = captured;
        Ok(())
    };
    idempotency.run("k", &(), deadline, work).await.unwrap();
    assert_cut(
        &logs
            .of_target("lambda_idempotency::runtime::panic")
            .concat(),
    );
}
