//! Work that is done is answered from its record, although its handler would fail by now (I9).

use lambda_idempotency::{Done, ErrorKind, HandlerError, Message, Outcome};

use crate::support::{Fault, Lab, Record, batch};

fn too_little_money<T>() -> Result<T, HandlerError> {
    Err(HandlerError::permanent("too little money"))
}

#[tokio::test]
async fn a_call_that_is_done_gets_its_result_and_not_the_error_of_its_work() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    lab.pay(&idempotency).await.unwrap();
    let again = lab.run(&idempotency, &(), async || too_little_money());
    assert_eq!(again.await.unwrap(), Done::Duplicate(Some("paid".into())));
}

#[tokio::test]
async fn a_second_sending_of_a_message_that_is_done_is_a_duplicate() {
    let lab = Lab::new().await;
    let handler = async |message: Message<u32>| match message.body {
        1 => Ok(()),
        2 => too_little_money(),
        _ => panic!("the order is gone"),
    };
    let service = lab.idempotency().sqs(handler).key_by(|_| "k".to_owned());
    let service = service.without_fingerprint();
    for body in 1..=3 {
        let sending = batch([Record::new("m", body)]);
        assert!(lab.failures(&service, sending).await.is_empty());
        assert_eq!(lab.take_report().outcome == Outcome::Duplicate, body > 1);
    }
}

#[tokio::test]
async fn an_error_of_the_handler_is_not_final_if_the_record_can_not_be_read() {
    let lab = Lab::claiming_at_commit().await;
    let idempotency = lab.idempotency();
    lab.wire.always("GetItem", Fault::Throttled);
    let failed = lab.run(&idempotency, &(), async || too_little_money());
    let error = failed.await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Store);
    assert!(error.to_string().contains("too little money"), "{error}");
}

#[cfg(feature = "http")]
#[tokio::test]
async fn the_retry_of_a_payment_that_emptied_the_account_gets_its_reply() {
    use http::{Request, StatusCode};
    use lambda_idempotency::Transaction;
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let lab = Lab::new().await;
    for has_money in [true, false] {
        let pay = move |_: HttpRequest<u32>| async move {
            match has_money {
                true => Ok(Transaction::new().returning(Reply::json(StatusCode::CREATED, &1)?)),
                false => Err(Reply::json(StatusCode::PAYMENT_REQUIRED, &0)?.into()),
            }
        };
        let scope = Scope::header("x-client").unwrap();
        let service = lab.idempotency().http(pay).scope(scope);
        let request = Request::post("/").header("idempotency-key", "k");
        let request = request.header("x-client", "c").body("1").unwrap();
        assert_eq!(service.process(request).await.status(), 201);
    }
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_client_is_not_declined_if_the_record_can_not_be_read() {
    use http::{Request, StatusCode};
    use lambda_idempotency::Claim;
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    async fn decline<T>(_: T) -> Result<(), HandlerError> {
        Err(Reply::new(StatusCode::PAYMENT_REQUIRED, "").into())
    }

    let lab = Lab::claiming_at_commit().await;
    let inner = lab.idempotency();
    let direct = inner.http(decline::<HttpRequest<u32>>);
    let outer = lab.builder().claim(Claim::First).build().unwrap();
    let in_a_run = outer.http(move |request: HttpRequest<u32>| {
        let inner = inner.clone();
        async move {
            inner.run("k", &(), request.deadline(), decline).await?;
            Ok::<_, HandlerError>(())
        }
    });
    let request = Request::post("/").header("idempotency-key", "k");
    let request = request.body("1").unwrap();
    for (service, status) in [(direct, 503), (in_a_run, 500)] {
        let service = service.scope(Scope::anonymous());
        lab.wire.always("GetItem", Fault::Throttled);
        assert_eq!(service.process(request.clone()).await.status(), status);
        lab.wire.heal();
        assert_eq!(service.process(request.clone()).await.status(), 402);
    }
}

#[cfg(feature = "event")]
#[tokio::test]
async fn a_finished_event_does_not_fail_when_it_comes_again() {
    use lambda_idempotency::{Clock as _, Event};

    let lab = Lab::new().await;
    let handler = async |message: Message<u32, Event>| match message.body {
        1 => Ok(()),
        _ => too_little_money(),
    };
    let service = lab.idempotency().event(handler).key_by(|_| "k".to_owned());
    let service = service.without_fingerprint();
    let context = crate::support::context(lab.clock.now() + std::time::Duration::from_secs(30));
    for event in ["1", "2"] {
        let event = serde_json::from_str(event).unwrap();
        service.process(event, &context).await.unwrap();
    }
}
