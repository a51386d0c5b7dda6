//! A later attempt has to reach each `run` that an earlier attempt has left with a step (S12).

use std::sync::{Arc, Mutex};
use std::time::Duration;

use lambda_idempotency::{
    Attempt, Clock as _, Done, DynamoDbStore, Error, ErrorKind, HandlerError, Key, Message,
    Retention, Transaction,
};
use lambda_idempotency_testing::wire::Which;

use super::{Function, book};
use crate::steps::faults::{change_record, lab};
use crate::support::{Fault, KEY, Payment, Provider, called, hours, one_payment, pay};

impl Function {
    /// Calls a `run` whose step charges the provider of the same name, and may time out.
    async fn invoice(&self, name: &'static str, times_out: bool) -> Result<Done<u32>, Error> {
        let work = async |inner| match times_out {
            true => book(self.charges.time_out(&inner, name).await?),
            false => book(self.charges.pay(&inner, name).await?),
        };
        self.run(name, 40, work).await
    }

    /// Makes an attempt whose only `run` charges, and gets no answer.
    async fn invoice_times_out(&self, name: &'static str) {
        let work = async |_| {
            self.invoice(name, true).await?;
            book(0)
        };
        self.attempt(work).await.unwrap_err();
    }

    /// Asserts that the `run` with this key can't commit without a `run` that has the step `step`.
    async fn assert_due(&self, key: &str, step: &str) {
        let error = self.run(key, 40, async |_| book(0)).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Step);
        let told = format!("not reached the step {step:?} of an unfinished `run`");
        assert!(error.to_string().contains(&told), "{error}");
    }

    async fn assert_nothing_is_due(&self) {
        let ended = self.attempt(async |_| book(0)).await;
        assert_eq!(ended.unwrap(), Done::Completed(0));
    }
}

#[tokio::test]
async fn a_message_that_skips_a_run_whose_charge_is_in_doubt_fails_until_it_reaches_the_run() {
    let lab = lab().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let provider = Provider::timing_out(&lab.clock);
    let deliver = async |is_in_stock: bool| {
        let (inner, provider, tables) = (idempotency.clone(), provider.clone(), lab.tables.clone());
        let service = idempotency.sqs(move |message: Message<Payment>| {
            let (inner, provider, tables) = (inner.clone(), provider.clone(), tables.clone());
            async move {
                let order = async |attempt: Attempt| {
                    attempt.step("charge", |key| provider.charge(key)).await?;
                    Ok(pay(&tables, &message.body))
                };
                if is_in_stock {
                    inner.run("order", &(), message.deadline(), order).await?;
                }
                Ok(())
            }
        });
        let service = service.key(Key::body("/id").unwrap());
        lab.failures(&service, one_payment()).await
    };
    assert_eq!(deliver(true).await, ["m-1"]);
    provider.recover();
    lab.take_reports();
    assert_eq!(deliver(false).await, ["m-1"]);
    let error = lab.take_report().error.unwrap();
    assert!(error.contains("of an unfinished `run`"), "{error}");
    assert!(deliver(true).await.is_empty());
    assert_eq!((provider.charges(), lab.balance("a").await), (1, 10));
}

#[tokio::test]
async fn a_loop_over_unpaid_invoices_skips_those_that_it_has_paid() {
    let function = Function::new().await;
    let unpaid = Arc::new(Mutex::new(vec!["a", "b", "c"]));
    let collect = async |times_out: &str| {
        let work = async |_| {
            let names = unpaid.lock().unwrap().clone();
            for name in names {
                function.invoice(name, name == times_out).await?;
                unpaid.lock().unwrap().retain(|other| *other != name);
            }
            book(0)
        };
        function.attempt(work).await
    };
    collect("b").await.unwrap_err();
    // A new invoice comes first, and its step does not wait for the unfinished `run`.
    unpaid.lock().unwrap().insert(0, "new");
    collect("c").await.unwrap_err();
    assert_eq!(collect("none").await.unwrap(), Done::Completed(0));
    assert_eq!(function.charges.all(), ["a", "b", "new", "b", "c", "c"]);
}

#[tokio::test]
async fn the_notes_of_completed_runs_do_not_pile_up() {
    let function = Function::new().await;
    let count_notes = async || {
        let record = function.lab.record(&called(KEY)).await.unwrap();
        record["steps"].as_m().unwrap().len()
    };
    for (paid, times_out) in [(&["a", "b", "c"][..], "d"), (&["e"], "f")] {
        let work = async |_| {
            for name in paid {
                function.invoice(name, false).await?;
            }
            function.invoice(times_out, true).await?;
            book(0)
        };
        function.attempt(work).await.unwrap_err();
        assert_eq!(count_notes().await, 1);
        function.assert_due(KEY, times_out).await;
        function.invoice(times_out, false).await.unwrap();
    }
    function.assert_nothing_is_due().await;
}

#[tokio::test]
async fn a_new_step_of_the_handler_does_not_wait_for_the_run() {
    let function = Function::new().await;
    function.invoice_times_out("card").await;
    let ended = function.attempt(async |attempt| {
        function.charges.pay(&attempt, "mail").await?;
        function.invoice("card", false).await?;
        book(0)
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(0));
    assert_eq!(function.charges.all(), ["card", "mail", "card"]);
}

#[tokio::test]
async fn a_run_that_someone_else_has_finished_may_be_skipped() {
    let function = Function::new().await;
    function.invoice_times_out("card").await;
    function.assert_due(KEY, "card").await;
    function.invoice("card", false).await.unwrap();
    function.assert_nothing_is_due().await;
}

#[tokio::test]
async fn a_run_whose_step_or_record_an_operator_has_removed_may_be_skipped() {
    for is_deleted in [false, true] {
        let function = Function::new().await;
        function.invoice_times_out("card").await;
        let (lab, key) = (&function.lab, called("card"));
        match is_deleted {
            true => lab.delete_record(&key).await,
            false => change_record(lab, &key, |run| assert!(run.forget_step("card"))).await,
        }
        function.assert_nothing_is_due().await;
    }
}

#[tokio::test]
async fn a_run_that_has_failed_before_its_step_may_be_skipped() {
    let function = Function::new().await;
    let ended = function.attempt(async |_| {
        let no_customer = async |_| Err("no such customer".into());
        function.run("card", 40, no_customer).await?;
        book(0)
    });
    ended.await.unwrap_err();
    function.assert_nothing_is_due().await;
}

#[tokio::test]
async fn an_unfinished_run_whose_step_has_a_result_may_not_be_skipped() {
    let function = Function::new().await;
    let ended = function.attempt(async |_| {
        let fails_later = async |inner| {
            function.charges.pay(&inner, "card").await?;
            Err("after the charge".into())
        };
        function.run("card", 40, fails_later).await?;
        book(0)
    });
    ended.await.unwrap_err();
    function.assert_due(KEY, "card").await;
}

#[tokio::test]
async fn a_permanent_error_in_place_of_the_run_is_retried() {
    let function = Function::new().await;
    function.invoice_times_out("card").await;
    let sold_out = function.attempt(async |_| Err(HandlerError::permanent("sold out")));
    assert_eq!(sold_out.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_run_that_fails_at_its_claim_is_not_reached() {
    let function = Function::new().await;
    function.invoice_times_out("card").await;
    let ended = function.attempt(async |_| {
        let denied = Fault::code("AccessDeniedException");
        function.lab.wire.next("UpdateItem", denied);
        function.invoice("card", false).await.unwrap_err();
        book(0)
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn each_run_around_the_step_has_to_reach_it() {
    let function = Function::new().await;
    let nested = async |times_out| {
        let middle = async |_| {
            function.invoice("card", times_out).await?;
            book(0)
        };
        let outer = async |_| {
            function.run("middle", 40, middle).await?;
            book(0)
        };
        function.attempt(outer).await
    };
    nested(true).await.unwrap_err();
    function.assert_due(KEY, "card").await;
    function.assert_due("middle", "card").await;
    assert_eq!(nested(false).await.unwrap(), Done::Completed(0));
}

#[tokio::test]
async fn a_run_without_steps_in_between_does_not_hide_the_step() {
    let function = Function::new().await;
    let (plain, lab) = (function.lab.idempotency(), &function.lab);
    let ended = function.attempt(async |_| {
        let middle = async || {
            function.invoice("card", true).await?;
            Ok(Transaction::new().returning(String::new()))
        };
        lab.run_under(&plain, "middle", middle).await?;
        book(0)
    });
    ended.await.unwrap_err();
    function.assert_due(KEY, "card").await;
}

#[tokio::test]
async fn a_run_of_another_consumer_is_due_unless_it_is_in_another_table_or_has_expired() {
    for (has_own_table, after, is_due) in [(false, 1, true), (false, 3, false), (true, 1, false)] {
        let function = Function::new().await;
        let lab = &function.lab;
        let table = match has_own_table {
            true => lab.create_table("others", &["id"]).await,
            false => lab.tables.records.clone(),
        };
        let store = DynamoDbStore::new(lab.client.clone(), table);
        let other = lab.builder_on(store.attempt_timeout(Duration::from_mins(1)));
        let other = other.consumer("payments").retention(Retention::hours(2));
        let other = other.strict_steps().build().unwrap();
        let ended = function.attempt(async |_| {
            let card = async |inner| book(function.charges.time_out(&inner, "card").await?);
            let deadline = lab.clock.now() + Duration::from_secs(30);
            other.run("card", &(), deadline, card).await?;
            book(0)
        });
        ended.await.unwrap_err();
        assert_eq!(function.charges.all(), ["card"]);
        lab.clock.advance(hours(after));
        match is_due {
            true => function.assert_due(KEY, "card").await,
            false => function.assert_nothing_is_due().await,
        }
    }
}

#[tokio::test]
async fn a_run_makes_no_call_before_it_is_noted() {
    let function = Function::new().await;
    let ended = function.attempt(async |_| {
        let work = async |inner| {
            let denied = Fault::code("AccessDeniedException");
            let after_the_name = Which::Number(function.lab.wire.count() + 1);
            function.lab.wire.next(after_the_name, denied);
            book(function.charges.pay(&inner, "card").await?)
        };
        function.run("card", 40, work).await?;
        book(0)
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
    assert!(function.charges.all().is_empty());
}

#[tokio::test]
async fn a_handler_does_not_run_if_a_noted_record_cannot_be_read() {
    let function = Function::new().await;
    function.invoice_times_out("card").await;
    let denied = Fault::code("AccessDeniedException");
    function.lab.wire.next("GetItem", denied);
    let ended = function.attempt(async |_| panic!("the handler has run"));
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Store);
    // The claim was released.
    function.assert_due(KEY, "card").await;
}

#[tokio::test]
async fn a_note_costs_one_write_and_each_retry_one_read() {
    let function = Function::new().await;
    let (charges, wire) = (&function.charges, &function.lab.wire);
    let work = async |_| {
        let two_steps = async |inner| {
            book(charges.pay(&inner, "card").await? + charges.time_out(&inner, "mail").await?)
        };
        function.run("order", 40, two_steps).await?;
        book(0)
    };
    // Each attempt has two claims and two releases. The first writes the note, two names and a result.
    for (writes, reads) in [(8, 0), (4, 1)] {
        function.attempt(work).await.unwrap_err();
        let sent = wire.take_operations();
        let count = |operation: &str| sent.iter().filter(|sent| *sent == operation).count();
        assert_eq!((count("UpdateItem"), count("GetItem")), (writes, reads));
    }
}
