//! Messages are committed with their write set, in one row.

use std::collections::BTreeMap;
use std::time::Duration;

use lambda_idempotency::{Key, MissingKey, Outbox, Outcome, Transaction};
use lambda_idempotency_testing::{Fault, Mode, Request, Sandbox};
use serde_json::{Value, json};

use crate::support::*;

/// O2: it has no time to live. O3: its id is that of the write set.
#[tokio::test]
async fn a_row_has_the_documented_layout() -> Tested {
    let lab = start().await;
    leave(&lab, |order| {
        place(order).send_in_group("fifo", "g", "text")
    })
    .await;
    let id = format!(
        "{}-0",
        lab.records().await?[0]["claim_token"].as_s().unwrap()
    );
    let messages = json!({
        "00": { "to": SHIPPING, "body": "1" },
        "01": { "to": FIFO, "body": "\"text\"", "group": "g" },
    });
    let due = lab.clock().millis() + 60_000;
    assert_eq!(
        rows(&lab).await,
        [json!({ "id": id, "due": due, "messages": messages })]
    );
    assert_eq!(lab.relay().await?, 2);
    assert_eq!(lab.sent_to(SHIPPING)[0].identity(), format!("{id}-00"));
    assert_eq!(lab.sent_to(FIFO)[0].identity(), format!("{id}-01"));
    Ok(())
}

#[tokio::test]
async fn the_row_is_the_last_write_and_has_no_condition() {
    let lab = start().await;
    let requests = complete(&lab, &shop(&lab, place), 1).await;
    let writes = requests[0].body["TransactItems"].as_array().unwrap();
    assert_eq!(writes.len(), 3);
    assert_eq!(writes[2]["Put"]["TableName"], Sandbox::OUTBOX_TABLE);
    assert_eq!(writes[2]["Put"]["ConditionExpression"], Value::Null);
}

/// O1.
#[tokio::test]
async fn a_refused_commit_sends_nothing() -> Tested {
    for mode in Mode::ALL {
        let lab = start_in(mode).await;
        lab.wire().always("TransactWriteItems", denied());
        let end = lab
            .deliver(&mode.apply(shop(&lab, place)), &orders(2))
            .await;
        assert_eq!(end.coming_back().len(), 2);
        lab.relay().await?;
        assert_eq!(copies(&lab, SHIPPING), "");
    }
    Ok(())
}

/// O1, O3.
#[tokio::test]
async fn an_alternative_sends_its_own_messages_under_its_own_ids() -> Tested {
    for mode in Mode::ALL {
        let lab = start_in(mode).await;
        stock(&lab, 1).await?;
        complete(&lab, &mode.apply(shop(&lab, reserve)), 2).await;
        for (url, end) in [(SHIPPING, "-0-00"), (MAIL, "-1-00")] {
            assert!(matches!(&lab.sent_to(url)[..], [one] if one.identity().ends_with(end)));
        }
        assert_ne!(copies(&lab, SHIPPING), copies(&lab, MAIL));
    }
    Ok(())
}

/// O1.
#[tokio::test]
async fn a_stale_message_sends_nothing() -> Tested {
    for mode in Mode::ALL {
        let lab = start_in(mode).await;
        lab.seed("items", [json!({ "id": "price", "version": 1 })])
            .await?;
        let shop = shop(&lab, |version| {
            let price = json!({ "id": "price", "version": version });
            Transaction::new()
                .put_if_newer("items", price, "version")
                .send("mail", version)
        });
        complete(&lab, &mode.apply(shop), 2).await;
        lab.relay().await?;
        assert_eq!(copies(&lab, MAIL), "2");
    }
    Ok(())
}

/// O1: a late copy of the first write set is applied while the alternative is on its way.
#[tokio::test]
async fn after_already_committed_only_the_relay_sends() -> Tested {
    let lab = start().await;
    stock(&lab, 1).await?;
    lab.lose_reply(Request::Commit);
    lab.fail(
        Request::Commit,
        Fault::canceled(&["None", "ConditionalCheckFailed", "None"]),
    );
    let requests = complete(&lab, &shop(&lab, reserve), 1).await;
    assert!(operations(&requests).is_empty());
    lab.relay().await?;
    assert_eq!([copies(&lab, SHIPPING), copies(&lab, MAIL)], ["1", ""]);
    Ok(())
}

/// O1, O5.
#[tokio::test]
async fn a_commit_with_an_unknown_outcome_is_relayed_once_it_lands() -> Tested {
    let lab = start().await;
    let (shop, order) = (shop(&lab, place), orders(1));
    lab.fail(Request::Commit, Fault::Late);
    lab.fail(Request::Commit, Fault::Silence(30 * SECOND));
    lab.deliver(&shop, &order).await.assert_all(Outcome::Failed);
    assert_eq!(lab.wire().deliver_late().await, [200]);
    lab.deliver(&shop, &order)
        .await
        .assert_all(Outcome::Duplicate);
    assert_eq!(copies(&lab, SHIPPING), "");
    assert_eq!(lab.relay().await?, 1);
    Ok(())
}

/// O2, O3.
#[tokio::test]
async fn work_that_is_done_again_for_a_key_sends_a_new_message() -> Tested {
    let lab = start().await;
    let shop = service(builder(&lab).retention(Duration::from_hours(24)), place);
    let order = orders(1);
    for _ in 0..2 {
        lab.fail(SEND, denied_by_sqs());
        lab.deliver(&shop, &order)
            .await
            .assert_all(Outcome::Completed);
        lab.advance(Duration::from_hours(2 * 24));
    }
    lab.relay().await?;
    assert_eq!(lab.sent::<u32>(SHIPPING)?, [1, 1]);
    Ok(())
}

#[tokio::test]
async fn an_unprotected_message_sends_with_each_delivery() -> Tested {
    let (lab, order) = (start().await, orders(1));
    let shop = shop(&lab, place)
        .key(Key::body("/id")?)
        .missing_key(MissingKey::RunUnprotected);
    for _ in 0..2 {
        lab.deliver(&shop, &order)
            .await
            .assert_all(Outcome::Unprotected);
    }
    assert_eq!(lab.sent::<u32>(SHIPPING)?, [1, 1]);
    Ok(())
}

/// Returns a text that has this many bytes as JSON.
fn text(bytes: usize) -> String {
    "x".repeat(bytes - 2)
}

fn with_writes(count: u32) -> Transaction {
    (2..=count).fold(place(1), |all, id| {
        all.put("items", json!({ "id": id.to_string() }))
    })
}

fn with_mails(count: u32, bytes: usize) -> Transaction {
    (0..count).fold(store(1), |all, _| all.send("mail", text(bytes)))
}

/// O5: after the commit, they could never leave.
#[tokio::test]
async fn messages_that_cannot_be_sent_fail_before_anything_is_written() {
    let mistakes: [(Handle, &str); 13] = [
        (
            |n| store(n).send("mail", (5_i128, Some([f64::NAN]))),
            "NaN or infinite",
        ),
        (
            |n| store(n).send("xxx", n),
            r#"message 1 of the transaction is for an unknown queue: the outbox knows ["fifo", "mail", "shipping"]"#,
        ),
        (
            |n| place(n).or_else(store(n).send("male", n)),
            "an unknown queue",
        ),
        (
            |n| store(n).send("mail", BTreeMap::from([((n, n), n)])),
            "can't be serialized",
        ),
        (|_| with_mails(1, 255 * 1024 + 1), "more than 255 KB"),
        (|_| with_mails(101, 9), "101 messages"),
        (|_| with_mails(2, 201 * 1024), "the outbox takes 400 KB"),
        (|_| with_mails(2, 200 * 1024 - 16), "with addresses"),
        (|_| with_writes(99), "at most 98"),
        (
            |n| store(n).send_in_group("xxx", "", n),
            "a group that SQS refuses",
        ),
        (
            |n| store(n).send_in_group("fifo", "xxx x", n),
            "a group that SQS refuses",
        ),
        (
            |n| store(n).send_in_group("fifo", "é", n),
            "a group that SQS refuses",
        ),
        (
            |n| store(n).send_in_group("fifo", "x".repeat(129), n),
            "a group that SQS refuses",
        ),
    ];
    let lab = start().await;
    let shops = mistakes.map(|(handle, words)| (shop(&lab, handle), words));
    let without = (service(lab.idempotency(), place), "add `.outbox(…)`");
    for (shop, words) in shops.into_iter().chain([without]) {
        let end = lab.deliver(&shop, &orders(1)).await;
        end.assert_all(Outcome::Failed);
        let error = end.reports()[0].error.as_ref().unwrap();
        assert_says(error, &[words]);
        assert!(!error.contains("xxx"), "{error}");
        assert!(
            end.requests()
                .iter()
                .all(|request| *request == Request::Read),
            "{end:?}"
        );
    }
}

#[tokio::test]
async fn messages_at_the_limits_are_sent() {
    let largest: [(Handle, &[&str]); 4] = [
        (
            |_| with_mails(1, 255 * 1024).send("mail", text(1024)),
            &[SEND; 2],
        ),
        (|_| with_mails(100, 9), &[SEND; 10]),
        (|_| with_writes(98), &[SEND]),
        (
            |n| store(n).send_in_group("fifo", "~".repeat(128), n),
            &[SEND],
        ),
    ];
    let lab = start().await;
    for (handle, sends) in largest {
        let requests = complete(&lab, &shop(&lab, handle), 1).await;
        assert_eq!(operations(&requests), [sends, &[REMOVE]].concat());
    }
    assert_eq!(lab.sent::<String>(MAIL).unwrap().len(), 102);
}

#[tokio::test]
async fn characters_that_sqs_refuses_arrive_escaped() -> Tested {
    const ODD: &str = "\0\u{1f}\u{7f}\\\u{fffe}\u{ffff}\u{10ffff}";
    let lab = start().await;
    complete(&lab, &shop(&lab, |n| store(n).send("mail", ODD)), 1).await;
    assert_eq!(lab.sent::<String>(MAIL)?, [ODD]);
    Ok(())
}

#[tokio::test]
async fn a_wrong_table_or_address_is_refused_at_the_start() {
    let lab = start().await;
    let mistakes = [
        (
            Outbox::new(lab.client(), lab.sqs(), "idempotency"),
            "a table of its own",
        ),
        (
            Outbox::new(
                lab.client(),
                lab.sqs(),
                "arn:aws:dynamodb:eu-west-1:1:table/idempotency",
            ),
            "a table of its own",
        ),
        (
            Outbox::new(lab.client(), lab.sqs(), " "),
            "a table of its own",
        ),
        (
            lab.outbox().queue("mail", "arn:aws:sqs:eu-west-1:1:mail"),
            "pass its URL",
        ),
        (
            lab.outbox().queue("fifo", format!("{FIFO}\n")),
            "pass its URL",
        ),
        (
            lab.outbox().queue("fifo", format!("{FIFO}/")),
            "pass its URL",
        ),
    ];
    for (outbox, words) in mistakes {
        assert_says(
            lab.idempotency().outbox(outbox).build().unwrap_err(),
            &[words],
        );
    }
}

#[test]
fn a_test_of_the_handler_sees_the_messages_of_each_write_set() -> Tested {
    let transaction = reserve(1).send("shipping", 2);
    assert_eq!(transaction.sent::<u32>("shipping")?, [1, 2]);
    assert!(transaction.sent::<u32>("mail")?.is_empty());
    assert_eq!(transaction.alternative().unwrap().sent::<u32>("mail")?, [1]);
    let error = with_mails(1, 9)
        .sent::<u32>("mail")
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("of another type") && !error.contains("xxx"),
        "{error}"
    );
    Ok(())
}

#[test]
fn a_body_is_serialized_once_and_as_serde_json_does() {
    struct Drained(std::cell::Cell<Vec<u32>>);
    impl serde::Serialize for Drained {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(self.0.take())
        }
    }
    let raw = serde_json::value::to_raw_value(&[0.5]).unwrap();
    let body = (
        Drained(vec![40, 60].into()),
        raw,
        BTreeMap::from([(1, Ok::<_, ()>('a'))]),
    );
    let sent = Transaction::new()
        .send("mail", body)
        .sent::<serde_json::Value>("mail");
    assert_eq!(
        sent.unwrap(),
        [json!([[40, 60], [0.5], { "1": { "Ok": "a" } }])]
    );
}

#[tokio::test]
async fn the_largest_valid_transaction_is_committed_with_a_long_url() {
    let lab = start().await;
    let url = format!("{MAIL}{}", "l".repeat(180));
    let builder = lab.idempotency().outbox(lab.outbox().queue("mail", url));
    let shop = service(builder, |_| {
        let sizes = Vec::from_iter(3_000..4_100);
        let valid = sizes.partition_point(|bytes| with_mails(100, *bytes).validate().is_ok());
        with_mails(100, sizes[valid - 1])
    });
    complete(&lab, &shop, 1).await;
}

#[tokio::test]
async fn an_outbox_with_another_key_is_named_as_the_outbox() {
    let tables = lambda_idempotency_testing::Sandbox::builder()
        .table("single", ["PK", "SK"])
        .table("orders", ["id"]);
    let lab = tables.start_embedded().await.unwrap();
    let outbox = lambda_idempotency::Outbox::new(lab.client(), lab.sqs(), "single");
    let outbox = outbox.queue(
        "mail",
        "https://sqs.us-east-1.amazonaws.com/123456789012/mail",
    );
    let idempotency = lab.idempotency().outbox(outbox).build().unwrap();
    let order = Transaction::new()
        .put("orders", serde_json::json!({ "id": "o-1" }))
        .send("mail", "o-1");
    let deadline = lab.now() + Duration::from_secs(30);
    let error = idempotency
        .run("o-1", &(), deadline, async |_| Ok(order))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("the row of the outbox") && error.contains("only key is the string `id`"),
        "{error}"
    );
    assert!(!error.contains("of 2"), "{error}");
}
