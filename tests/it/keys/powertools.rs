//! The messages that share a record under a key of Powertools.

use std::time::Duration;

use lambda_idempotency::{
    CallKey, Envelope, ErrorKind, HandlerError, Key, Message, MissingKey, Retention,
};
use serde_json::{Value, json};

use crate::support::{Bank, CONSUMER, Lab, Record, TEXTS_FOR_NULL, batch, text};

#[tokio::test]
async fn numbers_that_typescript_rounds_are_no_duplicates_of_each_other() {
    for (one, other, has_steps) in [
        ("9007199254740992", "9007199254740993", false),
        ("1700000000.123456788", "1700000000.123456789", true),
    ] {
        let lab = Lab::claiming_first().await;
        let builder = if has_steps {
            lab.builder_for_powertools().strict_steps()
        } else {
            lab.builder_for_powertools()
        };
        let key = Key::powertools_typescript("f", Key::body("").unwrap()).unwrap();
        let service = builder
            .build()
            .unwrap()
            .sqs(async |_: Message<Value>| Ok(()))
            .key(key);
        let records = [("one", one), ("again", one), ("other", other)]
            .map(|(id, body)| Record::new(id, body));
        assert_eq!(lab.failures(&service, batch(records)).await, ["other"]);
    }
}

#[tokio::test]
async fn a_selector_that_is_adapted_to_an_envelope_keeps_its_records() {
    let lab = Lab::new().await;
    let event =
        json!({ "id": "e", "detail-type": "Paid", "source": "shop", "detail": { "id": "o" } });
    for (theirs, adapted) in [
        ("powertools_json(body).id", Key::event_bridge_id()),
        ("powertools_json(body).detail.id", Key::body("/id").unwrap()),
    ] {
        for (selector, envelope, outcome) in [
            (
                Key::jmespath(theirs).unwrap(),
                Envelope::None,
                "m completed",
            ),
            (adapted, Envelope::EventBridge, "m duplicate"),
        ] {
            let key = Key::powertools_python("f", selector).unwrap();
            let service = lab.for_powertools().sqs(async |_: Message<Value>| Ok(()));
            let service = service.envelope(envelope).key(key);
            lab.failures(&service, batch([Record::new("m", &event)]))
                .await;
            assert_eq!(lab.take_outcomes(), [outcome]);
        }
    }
}

#[tokio::test]
async fn a_key_that_is_not_rounded_does_not_turn_on_a_comparison() {
    let selector = || Key::body("/id").unwrap();
    let typescript = Key::powertools_typescript("f", selector()).unwrap();
    let python = Key::powertools_python("f", selector()).unwrap();
    let lab = Lab::claiming_first().await;
    let idempotency = lab.builder_for_powertools().strict_steps().build().unwrap();
    for (key, id) in [
        (&typescript, json!("o-1")),
        (&typescript, json!(7)),
        (&typescript, json!(1.5)),
        (&typescript, json!((1_u64 << 53) - 1)),
        (&python, json!((1_u64 << 53) + 1)),
    ] {
        let service = idempotency.sqs(async |_: Message<Value>| Ok(()));
        let service = service.key(key.clone()).without_fingerprint();
        for (sent_at, outcome) in [(1, "m completed"), (2, "m duplicate")] {
            let record = Record::new("m", json!({ "id": id, "sent_at": sent_at }));
            lab.failures(&service, batch([record])).await;
            assert_eq!(lab.take_outcomes(), [outcome], "{id}");
        }
    }
}

#[cfg(feature = "jmespath")]
#[tokio::test]
async fn an_expression_finds_what_python_has_completed_for_each_type_of_value() {
    let body = json!({ "id": "p-1", "account": "a", "amount": 7, "is_gift": true });
    // Each hash is the MD5 of Python's `json.dumps` of the selected value.
    for (selection, hash) in [
        ("id", "ed915f3bb9db2ff3c27d09465bdde0b5"),
        ("amount", "8f14e45fceea167a5a36dedd4bea2543"),
        ("is_gift", "b326b5062b2f0e69046810717534cb09"),
        ("[account, amount]", "27153ad6f28391e78266760d7fa0350b"),
        ("{n: amount}", "603954186e96d05087caa8ce84da0405"),
    ] {
        let lab = Lab::new().await;
        lab.put_record(hash, &[("status", text("COMPLETED"))]).await;
        let selector = Key::jmespath(&format!("powertools_json(body).{selection}")).unwrap();
        let service = lab.for_powertools().sqs(Bank(lab.tables.clone()));
        let service = service.key(Key::powertools_python(CONSUMER, selector).unwrap());
        lab.failures(&service, batch([Record::new("m", &body)]))
            .await;
        assert_eq!(lab.take_outcomes(), ["m duplicate"], "{selection}");
        assert_eq!(lab.balance("a").await, 0);
    }
}

#[tokio::test]
async fn a_key_that_recurs_daily_is_refused_until_the_retention_is_set() {
    let lab = Lab::new().await;
    let key = Key::powertools_python("f", Key::body("/id").unwrap()).unwrap();
    let purchase = || batch([Record::payment("m", "tea")]);
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let refused = lab.process(&service.key(key.clone()), purchase()).await;
    let error = refused.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Configuration);
    assert!(error.to_string().contains("`expires_after_seconds`"));
    assert_eq!(lab.wire.count(), 0);

    let hourly = lab.builder().retention(Retention::hours(1));
    let service = hourly.build().unwrap().sqs(Bank(lab.tables.clone()));
    let service = service.key(key);
    for _ in 0..2 {
        lab.failures(&service, purchase()).await;
        assert_eq!(lab.take_outcomes(), ["m completed"]);
        lab.clock.advance(Duration::from_hours(24));
    }
}

#[tokio::test]
async fn a_run_under_a_powertools_key_needs_a_retention() {
    let lab = Lab::new().await;
    for (idempotency, refusal) in [
        (lab.idempotency(), Some(ErrorKind::Configuration)),
        (lab.for_powertools(), None),
    ] {
        assert_eq!(lab.wire.count(), 0);
        let key = CallKey::powertools_typescript("f", "tea").unwrap();
        let work = async |_| Ok::<_, HandlerError>(());
        let done = idempotency.run(key, &(), std::time::UNIX_EPOCH, work).await;
        assert_eq!(done.err().map(|error| error.kind()), refusal);
    }
}

#[tokio::test]
async fn the_text_of_a_missing_value_is_no_powertools_key() {
    let lab = Lab::new().await;
    let key = Key::powertools_python("f", Key::body("/id").unwrap()).unwrap();
    let service = lab.for_powertools().sqs(async |_: Message<Value>| Ok(()));
    let service = service.key(key);
    for text in TEXTS_FOR_NULL {
        let one = batch([Record::new("m", json!({ "id": text }))]);
        lab.failures(&service, one).await;
        assert_eq!(lab.take_outcomes(), ["m failed key"], "{text}");
        let error = CallKey::powertools_python("f", text).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::MissingKey, "{text}");
    }
}

#[tokio::test]
async fn a_value_without_an_id_is_invalid_and_never_runs_unprotected() {
    let lab = Lab::new().await;
    let key = Key::powertools_python("f", Key::body("/order").unwrap()).unwrap();
    let service = lab.for_powertools().sqs(async |_: Message<Value>| Ok(()));
    let service = service.key(key);
    for order in [
        json!({ "id": "" }),
        json!({ "id": null }),
        json!({ "id": "None", "lines": [{ "sku": " " }] }),
        json!([]),
    ] {
        for missing_key in [MissingKey::Fail, MissingKey::RunUnprotected] {
            let one = batch([Record::new("m", json!({ "order": order }))]);
            let service = service.clone().missing_key(missing_key);
            lab.failures(&service, one).await;
            assert_eq!(lab.take_outcomes(), ["m failed key"], "{order}");
        }
        let error = CallKey::powertools_typescript("f", &order).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::InvalidKey, "{order}");
    }
}

#[cfg(feature = "jmespath")]
#[tokio::test]
async fn an_expression_that_orders_a_string_is_invalid_and_never_runs_unprotected() {
    let lab = Lab::new().await;
    let lines = json!([{ "sku": "a", "day": "2026-01-02", "count": 2 }]);
    let body = json!({ "shop": "s", "lines": lines });
    for (selection, is_valid) in [
        ("lines[?day < '2027'].sku | [0]", false),
        ("[shop, length(lines[?'2025' <= day])]", false),
        ("[shop, join('-', lines[?!(day > `1`)].sku)]", false),
        ("not_null(map(&(day >= sku), lines)[0], shop)", false),
        (
            "lines[?count > `1` && day != '2027' && sku == 'a'].sku | [0]",
            true,
        ),
        ("[shop, length(lines[?absent > `1`])]", true),
    ] {
        let own = Key::jmespath(&format!("powertools_json(body) | {selection}")).unwrap();
        for key in [own.clone(), Key::powertools_python("f", own).unwrap()] {
            let service = lab.for_powertools().sqs(async |_: Message<Value>| Ok(()));
            let service = service.key(key).missing_key(MissingKey::RunUnprotected);
            lab.failures(&service, batch([Record::new("m", &body)]))
                .await;
            let report = lab.take_report();
            if is_valid {
                assert_eq!(report.outcome.as_str(), "completed", "{selection}");
            } else {
                assert!(
                    report.error.unwrap().contains("orders a string"),
                    "{selection}"
                );
            }
        }
    }
}
