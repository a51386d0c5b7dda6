//! The record of a `run` inside a handler belongs to the request's client (I10).

use std::time::Duration;

use bytes::Bytes;
use http::{Method, Response, StatusCode};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{
    Attempt, CallKey, Clock as _, HandlerError, Idempotency, Reason, Transaction,
};

use super::{problem, request_for};
use crate::steps::faults::Calls;
use crate::support::{CALL, COMMIT, KEY, Lab, Payment, hours, pay};

/// What the closure of the `run` does before it pays.
#[derive(Clone, Default)]
struct Work {
    /// The calls of its step, if it has one.
    step: Option<Calls>,
    fails: bool,
}

/// A service whose handler pays in a `run`, and answers with the id of the payment that was booked.
struct Shop<'a> {
    lab: &'a Lab,
    idempotency: Idempotency,
    key: CallKey,
    scope: Scope,
    method: Method,
}

impl<'a> Shop<'a> {
    fn new(lab: &'a Lab, idempotency: Idempotency) -> Self {
        Self {
            lab,
            idempotency,
            key: KEY.into(),
            scope: Scope::header("x-client").unwrap(),
            method: Method::POST,
        }
    }

    /// Sends a request with a new idempotency key. The id of its payment begins with the client.
    async fn post(&self, client: &str, work: Work) -> Response<Bytes> {
        let parts = (self.idempotency.clone(), self.key.clone(), work);
        let tables = self.lab.tables.clone();
        let service = self.idempotency.http(move |request: HttpRequest<Payment>| {
            let ((idempotency, key, work), tables) = (parts.clone(), tables.clone());
            let (payment, deadline) = (request.body.clone(), request.deadline());
            async move {
                let closure = async |attempt: Attempt| {
                    if let Some(calls) = &work.step {
                        attempt.step("charge", calls.returning(())).await?;
                    }
                    match work.fails {
                        true => Err(HandlerError::from("later")),
                        false => Ok(pay(&tables, &payment).returning(payment.id.clone())),
                    }
                };
                let done = idempotency.run(key, &(), deadline, closure).await?;
                let reply = Reply::new(StatusCode::OK, done.into_result().unwrap());
                Ok(Transaction::new().returning(reply))
            }
        });
        let mut request = request_for(&uuid::Uuid::new_v4().to_string(), client, 10);
        if self.method != Method::POST {
            *request.method_mut() = self.method.clone();
            request.headers_mut().remove("idempotency-key");
        }
        service.scope(self.scope.clone()).process(request).await
    }

    /// Asserts that the client gets the result of the payment of `payer`.
    async fn assert_gets(&self, client: &str, payer: &str) {
        let response = self.post(client, Work::default()).await;
        let text = String::from_utf8_lossy(response.body());
        assert_eq!(response.status(), 200, "{text}");
        assert!(text.starts_with(payer), "{text}");
    }

    async fn assert_refuses(&self, client: &str, work: Work) {
        self.lab.take_reports();
        let response = self.post(client, work).await;
        assert_eq!(problem(&response), (422, "other_owner".to_owned()));
        let of_run = self.lab.take_reports().remove(0);
        assert_eq!(of_run.reason, Some(Reason::Key));
        let error = of_run.error.unwrap();
        assert!(error.contains("`CallKey::of_all_clients"), "{error}");
    }
}

fn with_steps(lab: &Lab) -> Idempotency {
    lab.builder().strict_steps().build().unwrap()
}

#[tokio::test]
async fn another_client_gets_422_and_not_the_result_of_the_first() {
    let lab = Lab::new().await;
    let shop = Shop::new(&lab, lab.idempotency());
    shop.assert_gets("alice", "alice").await;
    shop.assert_refuses("bob", Work::default()).await;
    shop.assert_gets("alice", "alice").await;
    assert_eq!(lab.balance("a").await, 10);
    let record = format!("{:?}", lab.record(CALL).await.unwrap()["claim_token"]);
    assert!(!record.contains("alice"), "{record}");
}

#[tokio::test]
async fn a_run_belongs_to_its_client_under_an_unprotected_method() {
    // A blank header shows no client.
    for (method, [first, second]) in [
        (Method::GET, ["alice", "bob"]),
        (Method::PUT, ["alice", ""]),
        (Method::DELETE, ["", "bob"]),
    ] {
        let lab = Lab::new().await;
        let mut shop = Shop::new(&lab, lab.idempotency());
        shop.method = method;
        shop.assert_gets(first, first).await;
        shop.assert_refuses(second, Work::default()).await;
        shop.assert_gets(first, first).await;

        shop.key = CallKey::of_all_clients("shared");
        shop.assert_gets("carol", "carol").await;
        shop.assert_gets(second, "carol").await;
        (shop.key, shop.scope) = ("anonymous".into(), Scope::anonymous());
        shop.assert_gets("dave", "dave").await;
        shop.assert_gets(second, "dave").await;
        assert_eq!(lab.balance("a").await, 30);
    }
}

#[tokio::test]
async fn the_cache_answers_only_the_owner() {
    let lab = Lab::new().await;
    let shop = Shop::new(&lab, lab.builder().cache_completed(10).build().unwrap());
    shop.assert_gets("alice", "alice").await;
    shop.assert_refuses("bob", Work::default()).await;
    shop.assert_gets("alice", "alice").await;
    assert_eq!(lab.take_reports().remove(0).requests, 0);

    // A duplicate outside a request fills the cache, too.
    lab.pay(&shop.idempotency).await.unwrap();
    shop.assert_refuses("bob", Work::default()).await;
}

#[tokio::test]
async fn another_owner_is_no_payload_mismatch() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let inner = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Payment>| {
        let inner = inner.clone();
        async move {
            let run = inner.run(KEY, &request.body, request.deadline(), async |_| Ok(()));
            let ended = run.await;
            assert!(
                !ended
                    .as_ref()
                    .is_err_and(|error| error.is_payload_mismatch())
            );
            Ok(ended.map(drop)?)
        }
    });
    let service = service.scope(Scope::header("x-client").unwrap());
    let first = service.process(request_for("k", "alice", 10)).await;
    assert_eq!(first.status(), 204);
    let second = service.process(request_for("k", "bob", 20)).await;
    assert_eq!(problem(&second), (422, "other_owner".to_owned()));
}

#[tokio::test]
async fn the_client_owns_a_run_inside_a_run() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let inner = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Payment>| {
        let (inner, deadline) = (inner.clone(), request.deadline());
        async move {
            let middle = async |_| {
                inner.run(KEY, &(), deadline, async |_| Ok(())).await?;
                Ok(())
            };
            inner.run(&request.body.id, &(), deadline, middle).await?;
            Ok(())
        }
    });
    let service = service.scope(Scope::header("x-client").unwrap());
    for (client, status) in [("alice", 204), ("bob", 422)] {
        let response = service.process(request_for("k", client, 10)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn a_run_inside_one_that_all_clients_share_has_no_owner() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let inner = idempotency.clone();
    let service = idempotency.http(move |request: HttpRequest<Payment>| {
        let (inner, deadline) = (inner.clone(), request.deadline());
        async move {
            let shared = async |_| {
                inner.run(KEY, &(), deadline, async |_| Ok(())).await?;
                match request.body.id.as_str() {
                    "alice-k" => Err(HandlerError::from("later")),
                    _ => Ok(()),
                }
            };
            let key = CallKey::of_all_clients("close-day");
            inner.run(key, &(), deadline, shared).await?;
            Ok(())
        }
    });
    let service = service.scope(Scope::header("x-client").unwrap());
    for (client, status) in [("alice", 500), ("bob", 204)] {
        let response = service.process(request_for("k", client, 10)).await;
        assert_eq!(response.status(), status);
    }
}

#[tokio::test]
async fn the_anonymous_scope_is_no_owner() {
    for is_first in [true, false] {
        let lab = Lab::new().await;
        let mut shops = [(); 2].map(|()| Shop::new(&lab, lab.idempotency()));
        shops[usize::from(!is_first)].scope = Scope::anonymous();
        shops[0].assert_gets("alice", "alice").await;
        shops[1].assert_gets("bob", "alice").await;
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn all_clients_share_a_marked_key_and_the_key_of_a_message() {
    for key in [CallKey::of_all_clients(KEY), CallKey::of_message(KEY)] {
        let lab = Lab::new().await;
        let mut shop = Shop::new(&lab, lab.idempotency());
        shop.key = key;
        shop.assert_gets("alice", "alice").await;
        shop.assert_gets("bob", "alice").await;
        assert_eq!(lab.balance("a").await, 10);
    }
}

#[tokio::test]
async fn a_marked_key_names_the_record_of_the_plain_key() {
    let lab = Lab::new().await;
    let mut shop = Shop::new(&lab, lab.idempotency());
    shop.assert_gets("alice", "alice").await;
    shop.key = CallKey::of_all_clients(KEY);
    shop.assert_gets("bob", "alice").await;
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_stored_record_without_an_owner_stays_a_duplicate_for_each_client() {
    let lab = Lab::new().await;
    let shop = Shop::new(&lab, lab.idempotency());
    lab.pay(&shop.idempotency).await.unwrap();
    for client in ["alice", "bob"] {
        shop.assert_gets(client, "paid").await;
    }
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_released_record_with_a_step_keeps_its_owner() {
    let (lab, calls) = (Lab::claiming_first().await, Calls::default());
    let shop = Shop::new(&lab, with_steps(&lab));
    let work = |fails| Work {
        step: Some(calls.clone()),
        fails,
    };
    assert_eq!(shop.post("alice", work(true)).await.status(), 503);
    assert!(!lab.record(CALL).await.unwrap().contains_key("claim_token"));
    lab.clock.advance(hours(1));
    shop.assert_refuses("bob", work(false)).await;
    assert_eq!(shop.post("alice", work(false)).await.status(), 200);
    shop.assert_refuses("bob", work(false)).await;
    assert_eq!((calls.made(), lab.balance("a").await), (1, 10));
}

#[tokio::test]
async fn a_released_record_without_a_step_belongs_to_no_one() {
    let (plain, of_steps) = (Lab::new().await, Lab::claiming_first().await);
    for shop in [
        Shop::new(&plain, plain.idempotency()),
        Shop::new(&of_steps, with_steps(&of_steps)),
    ] {
        let failing = Work {
            step: None,
            fails: true,
        };
        assert_eq!(shop.post("alice", failing).await.status(), 500);
        shop.assert_gets("bob", "bob").await;
        shop.assert_gets("bob", "bob").await;
        shop.assert_refuses("alice", Work::default()).await;
    }
}

#[tokio::test]
async fn a_client_continues_the_steps_of_a_record_without_an_owner_and_then_owns_it() {
    let (lab, calls) = (Lab::claiming_first().await, Calls::default());
    let shop = Shop::new(&lab, with_steps(&lab));
    let deadline = lab.clock.now() + Duration::from_secs(30);
    let earlier = shop.idempotency.run(KEY, &(), deadline, async |attempt| {
        attempt.step("charge", calls.returning(())).await?;
        Err::<(), _>("later".into())
    });
    earlier.await.unwrap_err();
    let work = Work {
        step: Some(calls.clone()),
        fails: false,
    };
    assert_eq!(shop.post("alice", work.clone()).await.status(), 200);
    shop.assert_refuses("bob", work).await;
    assert_eq!(calls.made(), 1);
}

#[tokio::test]
async fn the_client_token_of_a_commit_has_no_owner() {
    let lab = Lab::new().await;
    let shop = Shop::new(&lab, lab.idempotency());
    shop.assert_gets("alice", "alice").await;
    let sent = lab.wire.take_sent();
    let commit = sent.iter().find(|sent| sent.operation == COMMIT).unwrap();
    let token = commit.body["ClientRequestToken"].as_str().unwrap();
    // DynamoDB allows 36 characters.
    assert!(token.len() <= 36 && !token.contains(';'), "{token}");
}

#[cfg(feature = "powertools")]
#[tokio::test]
async fn a_run_with_a_powertools_key_has_both_owners() {
    for has_steps in [false, true] {
        let lab = match has_steps {
            true => Lab::claiming_first().await,
            false => Lab::new().await,
        };
        let [orders, mail] = ["orders", "mail"].map(|consumer| {
            let builder = lab.builder_for_powertools().consumer(consumer);
            let builder = match has_steps {
                true => builder.strict_steps(),
                false => builder,
            };
            Shop {
                key: CallKey::powertools_python("f", "o-1").unwrap(),
                ..Shop::new(&lab, builder.build().unwrap())
            }
        });
        let work = |fails| Work {
            step: has_steps.then(Calls::default),
            fails,
        };
        // With a step, the record of a failed attempt has its owners, too.
        for fails in [has_steps, false] {
            let response = orders.post("alice", work(fails)).await;
            assert_eq!(response.status().is_success(), !fails);
            orders.assert_refuses("bob", work(false)).await;
            // The client can't help it that two functions share a prefix.
            assert_eq!(mail.post("alice", work(false)).await.status(), 500);
        }
        assert_eq!(lab.balance("a").await, 10);
    }
}
