//! One attempt: the name before the call (S7), and what follows the error of a step (S8).

use lambda_idempotency::{Attempt, Done, ErrorKind, HandlerError, Key, Message, MissingKey};
use lambda_idempotency_testing::Request;
use lambda_idempotency_testing::wire::Which;

use super::{Function, book};
use crate::steps::faults::one;
use crate::support::{CALL, Fault};

#[tokio::test]
async fn no_second_provider_is_charged_after_a_timeout() {
    let function = Function::new().await;
    let charges = &function.charges;
    let ended = function.attempt(
        async |attempt| match charges.time_out(&attempt, "card").await {
            Ok(paid) => book(paid),
            Err(_) => book(charges.pay(&attempt, "wallet").await?),
        },
    );
    ended.await.unwrap_err();
    assert_eq!(charges.all(), ["card"]);
}

#[tokio::test]
async fn no_second_provider_is_charged_after_a_failed_run_or_in_one() {
    for is_card_in_run in [true, false] {
        let function = Function::new().await;
        let charges = &function.charges;
        let card = async |attempt| book(charges.time_out(&attempt, "card").await?);
        let wallet = async |attempt| book(charges.pay(&attempt, "wallet").await?);
        let ended = function.attempt(async |attempt| {
            if is_card_in_run {
                function.run("inner", 40, card).await.unwrap_err();
                return wallet(attempt).await;
            }
            card(attempt).await.unwrap_err();
            function.run("inner", 40, wallet).await?;
            book(1)
        });
        ended.await.unwrap_err();
        assert_eq!(charges.all(), ["card"]);
    }
}

#[tokio::test]
async fn a_run_that_succeeds_at_last_lets_its_handler_go_on() {
    let function = Function::new().await;
    let charges = &function.charges;
    let ended = function.attempt(async |attempt| {
        let card = async |inner| book(charges.time_out(&inner, "card").await?);
        function.run("inner", 40, card).await.unwrap_err();
        function
            .run("inner", 40, async |inner| {
                book(charges.pay(&inner, "card").await?)
            })
            .await?;
        book(charges.pay(&attempt, "receipt").await?)
    });
    assert_eq!(ended.await.unwrap(), Done::Completed(1));
}

#[tokio::test]
async fn a_timeout_is_neither_committed_as_declined_nor_final() {
    let function = Function::new().await;
    let charges = &function.charges;
    let gives_up = function.attempt(async |attempt| {
        let paid = charges.time_out(&attempt, "card").await;
        book(paid.map_err(|_| HandlerError::permanent("declined"))?)
    });
    assert_eq!(gives_up.await.unwrap_err().kind(), ErrorKind::Step);
    let declines = function
        .attempt(async |attempt| book(charges.time_out(&attempt, "card").await.unwrap_or(0)));
    assert_eq!(declines.await.unwrap_err().kind(), ErrorKind::Step);
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_timeout_is_not_answered_as_402() {
    use http::{Request, StatusCode};
    use lambda_idempotency::Transaction;
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    for is_committed in [false, true] {
        let function = Function::new().await;
        let service = function
            .idempotency
            .http(move |request: HttpRequest<u32>| async move {
                request
                    .step("card", async |_| Err::<(), _>("timed out"))
                    .await
                    .unwrap_err();
                let declined = Reply::json(StatusCode::PAYMENT_REQUIRED, &0)?;
                match is_committed {
                    true => Ok(Transaction::new().returning(declined)),
                    false => Err(HandlerError::from(declined)),
                }
            });
        let request = Request::post("/pay")
            .header("idempotency-key", "k")
            .body(b"40".to_vec());
        let response = service
            .scope(Scope::anonymous())
            .process(request.unwrap())
            .await;
        assert_eq!(response.status(), 503);
    }
}

#[tokio::test]
async fn the_permanent_error_of_a_step_stays_permanent() {
    let function = Function::new().await;
    let closed = async |_| Err::<u32, _>(HandlerError::permanent("the account is closed"));
    let ended =
        function.attempt(async |attempt: Attempt| book(attempt.step("card", closed).await?));
    let error = ended.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::PermanentHandler);
    assert!(
        !error.to_string().contains("may have taken effect"),
        "{error}"
    );
}

#[tokio::test]
async fn a_refused_fallback_is_not_taken_for_an_answer_once_the_first_step_succeeds() {
    let function = Function::new().await;
    let charges = &function.charges;
    let ended = function.attempt(async |attempt| {
        charges.time_out(&attempt, "card").await.unwrap_err();
        let points = charges.pay(&attempt, "points").await.unwrap_or(0);
        book(charges.pay(&attempt, "card").await? + points)
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::Step);
}

#[tokio::test]
async fn a_step_of_the_message_is_refused_inside_a_run_or_another_step() {
    for is_in_run in [true, false] {
        let function = Function::new().await;
        let charges = &function.charges;
        let ended = function.attempt(async |attempt| {
            if is_in_run {
                function
                    .run("inner", 40, async |_| {
                        book(charges.pay(&attempt, "card").await?)
                    })
                    .await?;
                return book(1);
            }
            book(
                attempt
                    .step("outer", |_| charges.pay(&attempt, "card"))
                    .await?,
            )
        });
        ended.await.unwrap_err();
        assert!(charges.all().is_empty());
    }
}

#[tokio::test]
async fn a_step_costs_two_requests_and_a_handler_without_steps_none() {
    for (has_step, requests) in [(true, 4), (false, 2)] {
        let function = Function::new().await;
        let ended = function.attempt(async |attempt| match has_step {
            true => book(function.charges.pay(&attempt, "card").await?),
            false => book(0),
        });
        ended.await.unwrap();
        assert_eq!(function.lab.wire.take_sent().len(), requests);
    }
}

#[tokio::test]
async fn no_call_is_made_if_its_name_is_not_recorded() {
    let function = Function::new().await;
    let after_the_claim = Which::Number(function.lab.wire.count() + 1);
    function
        .lab
        .wire
        .next(after_the_claim, Fault::code("AccessDeniedException"));
    let ended =
        function.attempt(async |attempt| book(function.charges.pay(&attempt, "card").await?));
    let error = ended.await.unwrap_err().to_string();
    assert!(
        error.contains("name could not be recorded") && !error.contains("taken effect"),
        "{error}"
    );
    assert!(function.charges.all().is_empty());
}

#[tokio::test]
async fn an_attempt_that_was_overtaken_names_no_step_and_makes_no_call() {
    let function = Function::new().await;
    let ended = function.attempt(async |attempt| {
        let mut record = function.lab.record(CALL).await.unwrap();
        record.insert("claim_token".to_owned(), crate::support::text("of another"));
        let takeover = function
            .lab
            .direct
            .put_item()
            .table_name(&function.lab.tables.records);
        takeover.set_item(Some(record)).send().await?;
        book(function.charges.pay(&attempt, "card").await?)
    });
    assert_eq!(ended.await.unwrap_err().kind(), ErrorKind::LeaseLost);
    assert!(function.charges.all().is_empty());
    assert!(
        function.lab.record(CALL).await.unwrap()["steps"]
            .as_m()
            .unwrap()
            .is_empty()
    );
    assert!(
        function
            .lab
            .wire
            .take_sent()
            .iter()
            .any(|sent| sent.request == Request::Step)
    );
}

#[tokio::test]
async fn a_message_without_a_key_gets_no_fallback_either() {
    let function = Function::new().await;
    let charges = function.charges.clone();
    let service = function.idempotency.sqs(move |message: Message<u32>| {
        let charges = charges.clone();
        async move {
            charges
                .time_out(message.attempt(), "card")
                .await
                .unwrap_err();
            book(charges.pay(message.attempt(), "wallet").await?)
        }
    });
    let service = service
        .key(Key::attribute("id"))
        .missing_key(MissingKey::RunUnprotected);
    function.lab.failures(&service, one()).await;
    assert_eq!(function.charges.all(), ["card"]);
}
