//! Work that is done on one side is a duplicate on the other, with the result.

use http::{Request, StatusCode};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Done, HandlerError, Key, Message, Transaction};
use lambda_idempotency_testing::{SqsMessage, sqs};
use serde_json::{Value, json};

use crate::powertools::{Call, End};
use crate::sides::{PREFIX, both_sides, call_key};

fn results() -> [Value; 7] {
    [
        json!({ "id": "r-1", "amounts": [1, 2.5, 9_007_199_254_740_991_u64], "note": null }),
        json!(["a", { "b": "ü😀" }]),
        json!("accepted"),
        json!(""),
        json!(12.5),
        json!(true),
        json!(null),
    ]
}

#[tokio::test]
async fn done_there_is_a_duplicate_here_with_its_result() {
    for (here, mut there) in both_sides().await {
        for (at, result) in results().into_iter().enumerate() {
            let id = format!("o-{at}");
            let call = Call::new(PREFIX, &id).returning(result.clone());
            assert_eq!(there.call(&call).await, End::Ran(result.clone()));
            let done = here.order(&id, "not theirs").await.unwrap();
            assert_eq!(done, Done::Duplicate(Some(result)), "{:?}", here.language);
        }
        assert!(here.orders().await.is_empty());
    }
}

#[tokio::test]
async fn done_here_is_a_duplicate_there_with_its_result() {
    for (here, mut there) in both_sides().await {
        for (at, result) in results().into_iter().enumerate() {
            let id = format!("o-{at}");
            let done = here.order(&id, result.clone()).await.unwrap();
            assert_eq!(done, Done::Completed(result.clone()));
            let call = Call::new(PREFIX, &id).returning("not ours");
            let end = there.call(&call).await;
            assert_eq!(end, End::Replayed(result), "{:?}", here.language);
        }
    }
}

#[tokio::test]
async fn a_message_runs_on_the_side_that_gets_it_first() {
    const SELECTOR: &str = "powertools_json(body).[shop, order.id]";
    async fn put(message: Message<Value>) -> Result<Transaction, HandlerError> {
        Ok(Transaction::new().put("orders", &message.body["order"]))
    }
    let order = |id: &str| sqs::json(&json!({ "shop": 7, "order": { "id": id } }));
    let call = |message: &SqsMessage| {
        let record = &sqs::event([message])["Records"][0];
        Call::new(PREFIX, record).selecting(SELECTOR)
    };
    for (here, mut there) in both_sides().await {
        let body = |pointer| Key::body(pointer).unwrap();
        for (round, selector) in [
            Key::parts([body("/shop"), body("/order/id")]),
            Key::jmespath(SELECTOR).unwrap(),
        ]
        .into_iter()
        .enumerate()
        {
            let service = here.idempotency().sqs(put).key(here.message_key(selector));
            let [theirs, ours] = ["theirs", "ours"].map(|name| order(&format!("{name}-{round}")));
            assert_eq!(there.call(&call(&theirs)).await, End::Ran(Value::Null));
            let delivered = here.lab.deliver(&service, [&theirs, &ours]).await;
            assert!(delivered.coming_back().is_empty(), "{delivered:?}");
            // The producer's retry has another id and the same order.
            let end = there.call(&call(&ours.sent_again())).await;
            assert_eq!(end, End::Replayed(Value::Null));
        }
        assert_eq!(here.orders().await, ["ours-0", "ours-1"]);
    }
}

#[tokio::test]
async fn the_reply_to_an_http_request_is_replayed_on_both_sides() {
    async fn accept(request: HttpRequest<Value>) -> Result<Transaction<Reply>, HandlerError> {
        let reply = Reply::json(StatusCode::CREATED, &request.body)?;
        Ok(Transaction::new().returning(reply))
    }
    let order = |id: &str| {
        Request::post("/orders")
            .body(json!({ "id": id }).to_string())
            .unwrap()
    };
    for (here, mut there) in both_sides().await {
        let language = here.language;
        let service = here.idempotency().http(accept).scope(Scope::anonymous());
        let service = service.key_by(move |_, order: &Value| call_key(language, &order["id"]));
        let service = service.compare_requests(true);

        let headers = json!({ "Content-Type": "text/plain", "Set-Cookie": "secret=1" });
        let theirs = json!({ "statusCode": 202, "headers": headers, "body": "theirs" });
        let call = Call::new(PREFIX, "theirs").returning(theirs.clone());
        assert_eq!(there.call(&call).await, End::Ran(theirs));
        let response = service.process(order("theirs")).await;
        assert_eq!(
            (response.status(), response.body().as_ref()),
            (StatusCode::ACCEPTED, &b"theirs"[..])
        );
        assert_eq!(response.headers()["content-type"], "text/plain");
        assert!(response.headers().contains_key("idempotent-replayed"));
        assert!(!response.headers().contains_key("set-cookie"));

        assert_eq!(service.process(order("ours")).await.status(), 201);
        let end = there
            .call(&Call::new(PREFIX, "ours").returning("not ours"))
            .await;
        let ours = json!({
            "statusCode": 201, "headers": { "content-type": "application/json" },
            "body": "{\"id\":\"ours\"}", "isBase64Encoded": false,
        });
        assert_eq!(end, End::Replayed(ours), "{language:?}");
    }
}
