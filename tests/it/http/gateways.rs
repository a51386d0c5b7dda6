//! The events of API Gateway, of function URLs and of load balancers, as `lambda_http` reads them.

use std::time::Duration;

use http::Response;
use http_body_util::BodyExt as _;
use lambda_http::{Adapter, LambdaEvent, RequestExt as _};
use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::{Clock as _, Transaction};
use serde_json::{Value, json};
use tower_service::Service as _;

use super::{Bank, is_replayed, problem};
use crate::support::{Lab, Logs, context};

pub(super) const EVENTS: [(&str, &str); 4] = [
    (
        "a REST API",
        include_str!("../../../events/http/rest-api.json"),
    ),
    (
        "an HTTP API",
        include_str!("../../../events/http/http-api.json"),
    ),
    (
        "a function URL",
        include_str!("../../../events/http/function-url.json"),
    ),
    (
        "a load balancer",
        include_str!("../../../events/http/load-balancer.json"),
    ),
];

/// Sends an event through the service, as `lambda_http::run` does.
async fn send(lab: &Lab, scope: Scope, event: &str) -> Response<bytes::Bytes> {
    let request = lambda_http::request::from_str(event).unwrap();
    let context = context(lab.clock.now() + Duration::from_secs(30));
    let handler = Bank(lab.tables.clone());
    let mut service = lab.idempotency().http(handler).scope(scope);
    let response = service
        .call(request.with_lambda_context(context))
        .await
        .unwrap();
    let (parts, body) = response.into_parts();
    Response::from_parts(parts, body.collect().await.unwrap().to_bytes())
}

#[tokio::test]
async fn one_key_is_one_operation_behind_all_of_them() {
    let lab = Lab::new().await;
    for (at, (name, event)) in EVENTS.into_iter().enumerate() {
        let response = send(&lab, Scope::anonymous(), event).await;
        assert_eq!(response.status(), 201, "{name}");
        assert_eq!(response.body(), r#"{"paid":40}"#);
        assert_eq!(is_replayed(&response), at > 0, "{name}");
    }
    assert_eq!(lab.balance("a-1").await, 40);
}

#[tokio::test]
async fn a_reply_and_its_replay_have_all_values_of_a_repeated_header() {
    const COOKIES: [&str; 2] = ["a=1; Expires=Tue, 05 Jan 2027 10:00:00 GMT", "b=2"];
    // The members of Lambda's response from which each of them takes headers, and cookies. A load
    // balancer reads one of two members, depending on its settings.
    let (single, multiple) = ("headers", "multiValueHeaders");
    let members: [(&[&str], &str); 4] = [
        (&[multiple], "/multiValueHeaders/set-cookie"),
        (&[single], "/cookies"),
        (&[single], "/cookies"),
        (&[single, multiple], "/multiValueHeaders/set-cookie"),
    ];
    for ((name, event), (of_headers, of_cookies)) in EVENTS.into_iter().zip(members) {
        let lab = Lab::new().await;
        let service = lab.idempotency().http(async |_: HttpRequest<Value>| {
            let response = Response::builder()
                .header("link", "</a>; rel=next")
                .header("link", "</b>; rel=last")
                .header("set-cookie", COOKIES[0])
                .header("set-cookie", COOKIES[1]);
            Ok(Transaction::new().returning(Reply::from(response.body("ok")?)))
        });
        let service = service.scope(Scope::anonymous()).keep_header("link");
        let mut function = Adapter::from(service.unwrap());
        for is_replay in [false, true] {
            let context = context(lab.clock.now() + Duration::from_secs(30));
            let event = LambdaEvent::new(serde_json::from_str(event).unwrap(), context);
            let response = serde_json::to_value(function.call(event).await.unwrap()).unwrap();
            for &member in of_headers {
                let links = json!("</a>; rel=next, </b>; rel=last");
                let links = if member == single {
                    links
                } else {
                    json!([links])
                };
                assert_eq!(response[member]["link"], links, "{name}: {response}");
                assert_eq!(
                    !response[member]["idempotent-replayed"].is_null(),
                    is_replay
                );
            }
            let has_cookies = response.pointer(of_cookies) == Some(&json!(COOKIES));
            assert_eq!(has_cookies, !is_replay, "{name}: {response}");
        }
    }
}

#[tokio::test]
async fn the_scope_is_the_client_that_the_gateway_knows() {
    let lab = Lab::new().await;
    let [(_, rest), (_, http), (_, url), (_, balancer)] = EVENTS;
    assert!(!is_replayed(&send(&lab, Scope::authorizer(), rest).await));
    assert!(
        is_replayed(&send(&lab, Scope::authorizer(), http).await),
        "the same subject"
    );
    let another = http.replace("\"client-1\"", "\"client-2\"");
    assert!(!is_replayed(
        &send(&lab, Scope::authorizer(), &another).await
    ));

    assert!(!is_replayed(&send(&lab, Scope::authorizer(), url).await));
    assert!(is_replayed(&send(&lab, Scope::authorizer(), url).await));

    assert_eq!(
        send(&lab, Scope::authorizer(), balancer).await.status(),
        401
    );
    let oidc = Scope::header("x-amzn-oidc-identity").unwrap();
    assert_eq!(send(&lab, oidc, balancer).await.status(), 201);
}

#[tokio::test]
async fn a_repeated_key_is_refused_where_the_event_shows_it() {
    let lab = Lab::new().await;
    let [_, (_, http), ..] = EVENTS;
    let joined = http.replace("\"pay-1\"", "\"pay-1,pay-2\"");
    assert_eq!(send(&lab, Scope::anonymous(), &joined).await.status(), 400);
}

/// Returns the same request from two sessions of one role: to a function URL, and to a REST API.
pub fn two_sessions() -> [[String; 2]; 2] {
    let [(_, rest), _, (_, url), _] = EVENTS;
    let mut rest: Value = serde_json::from_str(rest).unwrap();
    rest["requestContext"]["authorizer"] = json!({});
    rest["requestContext"]["identity"]["user"] = "AROAEXAMPLE:session-1".into();
    [url.to_owned(), rest.to_string()]
        .map(|event| ["alice", "bob"].map(|name| event.replace("session-1", name)))
}

#[tokio::test]
async fn two_clients_with_one_role_do_not_share_a_reply() {
    for [alice, bob] in two_sessions() {
        let lab = Lab::new().await;
        let logs = Logs::listen();
        let first = send(&lab, Scope::authorizer(), &alice).await;
        assert_eq!(first.status(), 201);
        // It may also be a retry in a new session, so it must not run.
        let second = send(&lab, Scope::authorizer(), &bob).await;
        assert_eq!(problem(&second), (403, "configuration".to_owned()));
        assert!(logs.text().contains("`Scope::iam_session()`"));
        assert!(logs.text().contains("#change-the-key-or-the-consumer"));
        let retry = send(&lab, Scope::authorizer(), &alice).await;
        let mut headers: Vec<_> = retry.headers().keys().map(|name| name.as_str()).collect();
        headers.sort_unstable();
        assert_eq!(headers, ["content-type", "idempotent-replayed", "location"]);
        assert_eq!(lab.balance("a-1").await, 40);
        let own_key = bob.replace("pay-1", "pay-2");
        assert_eq!(
            send(&lab, Scope::authorizer(), &own_key).await.status(),
            201
        );
        let kept = format!("{:?} {}", lab.items(&lab.tables.records).await, logs.text());
        assert!(!kept.contains("alice"));
    }
}

#[tokio::test]
async fn a_subject_that_stands_for_none_is_no_client() {
    let lab = Lab::new().await;
    for (name, event) in &EVENTS[..2] {
        for subject in ["", "null", "undefined", "None"] {
            let response = send(
                &lab,
                Scope::authorizer(),
                &event.replace("client-1", subject),
            )
            .await;
            assert_eq!(response.status(), 401, "{name}");
        }
    }
}

#[tokio::test]
async fn each_session_of_a_role_can_be_a_client() {
    for sessions in two_sessions() {
        let lab = Lab::new().await;
        for is_retry in [false, true] {
            for event in &sessions {
                let response = send(&lab, Scope::iam_session(), event).await;
                assert_eq!(is_replayed(&response), is_retry);
            }
        }
        assert_eq!(lab.balance("a-1").await, 80);
    }
}

#[tokio::test]
async fn a_role_as_one_client_has_the_records_of_the_authorizer() {
    let [[first, renewed], _] = two_sessions();
    let by_id = Scope::from_fn(|_| Some("AROAEXAMPLE".to_owned()));
    for (before, after) in [
        (by_id, Scope::authorizer()),
        (Scope::authorizer(), Scope::iam_role()),
    ] {
        let lab = Lab::new().await;
        send(&lab, before, &first).await;
        assert!(is_replayed(&send(&lab, after.clone(), &renewed).await));
        let other = renewed.replace(r#""rawQueryString": """#, r#""rawQueryString": "x""#);
        assert_eq!(send(&lab, after, &other).await.status(), 422);
    }
}

#[tokio::test]
async fn clients_without_the_member_that_a_function_reads_share_no_scope() {
    let [[alice, _], _] = two_sessions();
    let by_claim = Scope::from_fn(|_| Some(json!({})["sub"].to_string()));
    assert_eq!(
        send(&Lab::new().await, by_claim, &alice).await.status(),
        401
    );
}

#[tokio::test]
async fn viewers_of_cloudfront_share_no_reply_and_pay_once_through_any_edge() {
    let through = |edge| {
        let session = format!("EdgeCredentialsProxy+EdgeHostAuthenticationClient-{edge}");
        let mut event: Value =
            serde_json::from_str(include_str!("../../../events/http/function-url.json")).unwrap();
        event["requestContext"]["authorizer"]["iam"] = json!({
            "userId": format!("AROAEXAMPLE:{session}"),
            "userArn": format!("arn:aws:sts::111122223333:assumed-role/OriginAccessControlRole/{session}"),
        });
        event.to_string()
    };
    for scope in [Scope::authorizer, Scope::iam_role, Scope::iam_session] {
        let lab = Lab::new().await;
        for (edge, status) in [("NRT12-P2", 201), ("NRT12-P2", 403), ("KIX56-P1", 403)] {
            assert_eq!(
                send(&lab, scope(), &through(edge)).await.status(),
                status,
                "{edge}"
            );
        }
        assert_eq!(lab.balance("a-1").await, 40);
    }
}

#[tokio::test]
async fn callers_to_whom_aws_gives_one_session_name_share_no_reply() {
    let [[alice, _], _] = two_sessions();
    for session in ["CognitoIdentityCredentials", "OriginAccessSession"] {
        for scope in [Scope::authorizer, Scope::iam_role, Scope::iam_session] {
            let lab = Lab::new().await;
            for status in [201, 403] {
                let response = send(&lab, scope(), &alice.replace("alice", session)).await;
                assert_eq!(response.status(), status);
            }
        }
    }
}

/// Returns a request to a REST API whose Lambda authorizer has returned this `principalId`.
fn of_principal(id: &str) -> String {
    let mut event: Value = serde_json::from_str(EVENTS[0].1).unwrap();
    event["requestContext"]["authorizer"] = json!({ "principalId": id });
    event.to_string()
}

#[tokio::test]
async fn the_principal_of_a_sample_authorizer_is_no_client() {
    let lab = Lab::new().await;
    for id in ["user", "me", "user|a1b2c3d4"] {
        let logs = Logs::listen();
        let response = send(&lab, Scope::authorizer(), &of_principal(id)).await;
        assert_eq!(problem(&response), (401, "missing_key".to_owned()));
        assert!(logs.text().contains("`principalId`"), "{}", logs.text());
    }
    assert_eq!(lab.wire.count(), 0);
}

#[tokio::test]
async fn another_principal_and_a_user_in_another_field_are_clients() {
    for (scope, event) in [
        (Scope::authorizer(), of_principal("user|7")),
        (Scope::authorizer(), EVENTS[0].1.replace("client-1", "user")),
        (
            Scope::from_fn(|_| Some("user".to_owned())),
            of_principal("user"),
        ),
    ] {
        assert_eq!(send(&Lab::new().await, scope, &event).await.status(), 201);
    }
}

#[tokio::test]
async fn a_function_that_returns_the_principal_has_the_records_of_the_authorizer() {
    let (lab, event) = (Lab::new().await, of_principal("partner"));
    assert_eq!(send(&lab, Scope::authorizer(), &event).await.status(), 201);
    let fixed = Scope::from_fn(|_| Some("partner".to_owned()));
    assert!(is_replayed(&send(&lab, fixed, &event).await));
}
