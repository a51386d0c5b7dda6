//! A step without a result calls again only within its window (S11).

use std::time::Duration;

use lambda_idempotency::internal::Moment;
use lambda_idempotency::{
    Clock as _, Done, ErrorKind, HandlerError, Key, Message, Reason, SqsService,
};

use super::{Function, book};
use crate::steps::faults::{change_record, lab, put_abandoned};
use crate::support::{Lab, Logs, Payment, Provider, Record, batch, hours, pay, text};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = hours(1);

/// A function that charges in a step and books the payment. It sets only what it has to.
struct Billing {
    lab: Lab,
    provider: Provider,
}

impl Billing {
    async fn new() -> Self {
        let lab = lab().await;
        let provider = Provider::timing_out(&lab.clock);
        Self { lab, provider }
    }

    /// Returns the function after the first call for the payment `m` has charged and timed out.
    async fn after_a_timeout() -> Self {
        let billing = Self::new().await;
        let error = billing.deliver(None).await.unwrap_err();
        assert!(error.contains("timed out"), "{error}");
        billing
    }

    fn service(&self, window: Option<Duration>) -> SqsService<Payment> {
        let (provider, tables) = (self.provider.clone(), self.lab.tables.clone());
        let idempotency = self.lab.builder().strict_steps().build().unwrap();
        let service = idempotency.sqs(move |message: Message<Payment>| {
            let (provider, tables) = (provider.clone(), tables.clone());
            async move {
                let charge = message.step("charge", |key| provider.charge(key));
                match window {
                    Some(window) => charge.repeat_within(window).await?,
                    None => charge.await?,
                };
                Ok(pay(&tables, &message.body))
            }
        });
        service.key(Key::body("/id").unwrap())
    }

    /// Delivers the payment `m` under a new message id, as a redrive does. Returns its error, if any.
    async fn deliver(&self, window: Option<Duration>) -> Result<(), String> {
        let message = Record::payment(&uuid::Uuid::new_v4().to_string(), "m");
        let service = self.service(window);
        let failures = self.lab.failures(&service, batch([message])).await;
        let report = self.lab.take_report();
        assert_eq!(failures.len(), usize::from(report.error.is_some()));
        report.error.map_or(Ok(()), Err)
    }

    /// Asserts that a delivery fails without a call, and returns its error.
    async fn refusal(&self, window: Option<Duration>) -> String {
        let (calls, logs) = (self.provider.calls(), Logs::listen());
        let error = self.deliver(window).await.unwrap_err();
        assert_eq!(logs.levels(), [tracing::Level::ERROR]);
        assert!(error.contains("was not called again"), "{error}");
        assert_eq!(self.provider.calls(), calls);
        error
    }

    async fn allow_calls_again(&self) {
        let now = Moment::at(self.lab.clock.now());
        change_record(&self.lab, "m", |record| {
            assert_eq!(Vec::from_iter(record.allow_calls_again(now)), ["charge"]);
        })
        .await;
    }

    /// Returns the number of charges, and the sum that was booked.
    async fn totals(&self) -> (usize, u64) {
        (self.provider.charges(), self.lab.balance("a").await)
    }
}

#[tokio::test]
async fn a_charge_that_timed_out_on_friday_is_not_repeated_by_the_redrive_on_monday() {
    let billing = Billing::after_a_timeout().await;
    billing.provider.recover();
    billing.lab.clock.advance(hours(64));
    let error = billing.refusal(None).await;
    for part in [
        "`lambda-idempotency resolve`",
        "`resolve --call-again`",
        "window of 23 hours opened 64 hours ago",
        "`repeat_within`",
    ] {
        assert!(error.contains(part), "{error}");
    }
    assert!(!error.contains("forget --step"), "{error}");
    assert_eq!(billing.totals().await, (1, 0));

    // The operator finds the charge at the provider, and stores its answer.
    change_record(&billing.lab, "m", |record| {
        record.steps.insert("charge".to_owned(), "1".to_owned());
    })
    .await;
    billing.deliver(None).await.unwrap();
    assert_eq!(billing.totals().await, (1, 10));
    assert_eq!(billing.provider.calls(), 1);
}

#[tokio::test]
async fn a_step_calls_again_until_the_last_second_of_23_hours() {
    let billing = Billing::after_a_timeout().await;
    billing.provider.recover();
    billing.lab.clock.advance(hours(23) - SECOND);
    billing.deliver(None).await.unwrap();
    assert_eq!(billing.totals().await, (1, 10));
    assert_eq!(billing.provider.calls(), 2);
}

#[tokio::test]
async fn further_calls_do_not_move_the_window() {
    let billing = Billing::after_a_timeout().await;
    for _ in 0..2 {
        billing.lab.clock.advance(hours(11));
        billing.deliver(None).await.unwrap_err();
    }
    assert_eq!(billing.provider.calls(), 3);
    billing.lab.clock.advance(HOUR);
    billing.refusal(None).await;
}

#[tokio::test]
async fn a_shorter_window_closes_sooner() {
    let (billing, window) = (Billing::after_a_timeout().await, Some(HOUR / 2));
    billing.lab.clock.advance(HOUR / 2 - SECOND);
    billing.deliver(window).await.unwrap_err();
    assert_eq!(billing.provider.calls(), 2);
    billing.lab.clock.advance(SECOND);
    let error = billing.refusal(window).await;
    assert!(error.contains("window of 1800 s"), "{error}");
}

#[tokio::test]
async fn a_window_of_zero_allows_the_first_call_and_no_other() {
    let billing = Billing::new().await;
    billing.deliver(Some(Duration::ZERO)).await.unwrap_err();
    assert_eq!(billing.provider.calls(), 1);
    billing.refusal(Some(Duration::ZERO)).await;
}

#[tokio::test]
async fn a_deployment_with_a_longer_window_lets_an_overdue_step_call() {
    for (age, window) in [(hours(64), hours(65)), (hours(240), Duration::MAX)] {
        let billing = Billing::after_a_timeout().await;
        billing.provider.recover();
        billing.lab.clock.advance(age);
        billing.refusal(Some(hours(64))).await;
        billing.deliver(Some(window)).await.unwrap();
        assert_eq!(billing.provider.calls(), 2);
    }
}

#[tokio::test]
async fn an_operator_allows_one_more_window() {
    let billing = Billing::after_a_timeout().await;
    for round in 1..=2 {
        billing.lab.clock.advance(hours(23));
        billing.refusal(None).await;
        billing.allow_calls_again().await;
        billing.lab.clock.advance(hours(22));
        billing.deliver(None).await.unwrap_err();
        assert_eq!(billing.provider.calls(), 1 + round);
        billing.lab.clock.advance(HOUR);
        billing.refusal(None).await;
    }
}

#[tokio::test]
async fn a_stored_call_without_a_time_counts_as_too_old() {
    let begun = "%label#ended#begun#97488fbab3282166738a47c2f6190372";
    for label in [
        (begun, r#"{"charge":"open"}"#),
        ("%label#ended#t", r#"{"charge":"undecided"}"#),
        ("%label#ended#t", r#"{"charge":"refused"}"#),
        ("%label#together#t#1#0", r#"["charge"]"#),
    ] {
        let billing = Billing::after_a_timeout().await;
        change_record(&billing.lab, "m", |record| {
            assert!(record.steps.keys().all(|name| name.starts_with(begun)));
            record.steps = [(label.0.to_owned(), label.1.to_owned())].into();
        })
        .await;
        let error = billing.refusal(Some(hours(10_000))).await;
        assert!(error.contains("first call is unknown"), "{error}");

        // A call under an endless window does not make up a time.
        billing.deliver(Some(Duration::MAX)).await.unwrap_err();
        assert_eq!(billing.provider.calls(), 2);
        billing.refusal(None).await;

        billing.allow_calls_again().await;
        billing.provider.recover();
        billing.deliver(None).await.unwrap();
        assert_eq!(billing.totals().await, (1, 10));
    }
}

#[tokio::test]
async fn a_step_that_ended_with_a_permanent_error_has_a_window_too() {
    let function = Function::new().await;
    let charges = &function.charges;
    for (after, kind, calls) in [
        (0, ErrorKind::PermanentHandler, 1),
        (22, ErrorKind::PermanentHandler, 2),
        (1, ErrorKind::Handler, 2),
    ] {
        function.lab.clock.advance(hours(after));
        let ended = function.attempt(async |attempt| {
            let refused = async |_| charges.charge("card", Err(HandlerError::permanent("no")));
            book(attempt.step("card", refused).await?)
        });
        assert_eq!(ended.await.unwrap_err().kind(), kind);
        assert_eq!(charges.all().len(), calls);
    }
}

#[tokio::test]
async fn a_saved_result_has_no_window_and_each_step_has_its_own() {
    let function = Function::new().await;
    let charges = &function.charges;
    let fails_later = async |attempt| {
        charges.pay(&attempt, "card").await?;
        Err("after the charge".into())
    };
    function.attempt(fails_later).await.unwrap_err();
    function.lab.clock.advance(hours(64));
    let mail_times_out = async |attempt| {
        book(charges.pay(&attempt, "card").await? + charges.time_out(&attempt, "mail").await?)
    };
    function.attempt(mail_times_out).await.unwrap_err();
    function.lab.clock.advance(hours(22));
    let both = async |attempt| {
        book(charges.pay(&attempt, "card").await? + charges.pay(&attempt, "mail").await?)
    };
    assert_eq!(function.attempt(both).await.unwrap(), Done::Completed(2));
    assert_eq!(charges.all(), ["card", "mail", "mail"]);
}

#[tokio::test]
async fn a_handler_that_swallows_the_refusal_commits_nothing_and_calls_no_one() {
    for then in ["commits", "pays otherwise", "tries again", "gives up"] {
        let function = Function::new().await;
        let (charges, lab) = (&function.charges, &function.lab);
        function.card_times_out().await;
        lab.clock.advance(hours(64));
        let ended = function.attempt(async |attempt| {
            let refusal = charges.pay(&attempt, "card").await.unwrap_err();
            assert!(!refusal.is_permanent());
            match then {
                "pays otherwise" => drop(charges.pay(&attempt, "wallet").await),
                "tries again" => drop(charges.pay(&attempt, "card").await),
                "gives up" => return Err(HandlerError::permanent("declined")),
                _ => {}
            }
            Ok(pay(&lab.tables, &lab.payment()).returning(0))
        });
        let error = ended.await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Step, "{then}");
        assert!(error.to_string().contains("--call-again"), "{error}");
        assert_eq!((charges.all(), lab.balance("a").await), (vec!["card"], 0));
    }
}

#[tokio::test]
async fn the_step_of_a_run_has_a_window_and_its_refusal_stops_the_handler() {
    let function = Function::new().await;
    let charges = &function.charges;
    let card = async |inner| book(charges.time_out(&inner, "card").await?);
    for after in [0, 64] {
        function.lab.clock.advance(hours(after));
        let ended = function.attempt(async |_| {
            let error = function.run("inner", 40, card).await.unwrap_err();
            assert_eq!(error.to_string().contains("--call-again"), after > 0);
            book(0)
        });
        assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    }
    assert_eq!(charges.all(), ["card"]);
}

#[tokio::test]
async fn an_error_with_the_hash_of_a_name_says_how_to_see_the_name() {
    for log_keys in [false, true] {
        let lab = lab().await;
        let begun = [("%label#ended#t", r#"{"charge":"open"}"#)];
        put_abandoned(&lab, &begun, &[]).await;
        let idempotency = lab.builder().strict_steps().log_keys(log_keys);
        let skipping = async |_: Message<u32>| Ok(());
        let service = idempotency.build().unwrap().sqs(skipping);
        let service = service.key(Key::message_id());
        lab.failures(&service, batch([Record::new("m", 1)])).await;
        let report = lab.take_report();
        assert_eq!(report.reason, Some(Reason::Step));
        let error = report.error.unwrap();
        for part in ["sha256:97488fba", "`lambda-idempotency show`", "`log_keys`"] {
            assert_eq!(error.contains(part), !log_keys, "{error}");
        }
        assert_eq!(error.contains("\"charge\""), log_keys, "{error}");
        assert_eq!(lab.record("m").await.unwrap()["status"], text("INPROGRESS"));
    }
}
