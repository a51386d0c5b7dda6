//! The tables and warnings about version guards in `docs/versions.md`, and the errors for
//! them.

use lambda_idempotency::{HandlerError, Message, Reason, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde_json::{Value, json};

/// Commits a transaction while the table holds `stored`, or nothing if that is `null`. Returns
/// "applied", the reason of a message that is done, or the error.
async fn end_of(mut stored: Value, transaction: Transaction) -> Result<String, TestError> {
    let sandbox = Sandbox::builder().table("items", ["id"]).start().await?;
    if !stored.is_null() {
        stored["id"] = json!("a");
        sandbox.seed("items", [stored]).await?;
    }
    let handler = move |_: Message<Value>| {
        let transaction = transaction.clone();
        async move { Ok::<_, HandlerError>(transaction) }
    };
    let service = sandbox.idempotency().build()?.sqs(handler);
    let delivered = sandbox.deliver(&service, [&sqs::json(&json!({}))]).await;
    let report = &delivered.reports()[0];
    Ok(match &report.error {
        Some(error) => error.to_string(),
        None => report.reason.map_or("applied", Reason::as_str).to_owned(),
    })
}

fn put(mut item: Value) -> Transaction {
    item["id"] = json!("a");
    Transaction::new().put_if_newer("items", item, "version")
}

/// Returns an update that stores the version `:new`.
fn update(condition: &str, new: impl serde::Serialize) -> Update {
    let update = Update::of("items").key("id", "a").set("version = :new");
    update.when(condition).value(":new", new)
}

fn guarded(update: Update) -> Transaction {
    Transaction::new().write(update.stale_if_condition_fails())
}

fn version(version: impl serde::Serialize) -> Value {
    json!({ "version": version })
}

#[tokio::test]
async fn the_error_names_each_cause() -> Result<(), TestError> {
    let plain = || guarded(update("version < :new", 5));
    let early = update("version = :previous", 5).value(":previous", 4);
    let payment = update("version < :new AND balance >= :amount", 5).value(":amount", 10);
    let other = json!({ "id": "b", "version": 5 });
    for (stored, transaction, quote) in [
        (version("4"), plain(), "their types differ"),
        (
            version("9"),
            put(version("10")),
            "sorts strings byte by byte",
        ),
        (Value::Null, plain(), "the item does not exist"),
        (
            version(()),
            plain(),
            "the stored version is missing or NULL",
        ),
        (
            version(3),
            guarded(early),
            "a version that the item does not have yet",
        ),
        (
            json!({ "version": 4, "balance": 9 }),
            guarded(payment),
            "a part that tests no version",
        ),
        (
            json!({ "version": 5, "status": "open" }),
            put(json!({ "version": 5, "status": "paid" })),
            "already has this version, but with other contents",
        ),
        (
            version(6),
            put(version(5)).put_if_newer("items", other, "version"),
            "the version guard of another write holds",
        ),
    ] {
        let end = end_of(stored, transaction).await?;
        assert!(end.contains(quote), "{quote}: {end}");
    }
    Ok(())
}

#[tokio::test]
async fn if_stale_accepts_a_tie_and_one_outdated_item_of_two() -> Result<(), TestError> {
    let other = json!({ "id": "b", "version": 5 });
    for transaction in [
        put(json!({ "version": 5, "etag": "x" })),
        put(version(4)).put_if_newer("items", other, "version"),
    ] {
        let transaction = transaction.if_stale(Transaction::new());
        assert_eq!(end_of(version(5), transaction).await?, "alternative");
    }
    Ok(())
}

#[tokio::test]
async fn the_guards_that_the_pages_warn_of_drop_a_new_message() -> Result<(), TestError> {
    let delivery = |day| json!({ "version": 5, "due": format!("2026-01-{day}T00:00:00Z") });
    let count = update("version < :new", 5)
        .add("visits :one")
        .value(":one", 1);
    let listed = update("version IN (:a, :b)", 7)
        .value(":a", 5)
        .value(":b", 6);
    for (stored, transaction) in [
        (delivery(10), put(delivery(20))),
        (json!({ "version": 5, "visits": 1 }), guarded(count)),
        (
            Value::Null,
            guarded(update("attribute_exists(id) AND version < :new", 5)),
        ),
        (version("5"), guarded(listed)),
    ] {
        assert_eq!(
            end_of(stored.clone(), transaction).await?,
            "stale",
            "{stored}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_late_string_wins_only_where_the_table_of_versions_says_so() -> Result<(), TestError> {
    for (older, newer, wins) in [
        (
            "2026-10-25T02:30:00+02:00",
            "2026-10-25T02:10:00+01:00",
            false,
        ),
        ("9", "10", false),
        ("v9", "v10", false),
        ("1.9.0", "1.10.0", false),
        ("2026-1-9", "2026-1-10", true),
        ("1.9.10", "1.10.0", true),
        (
            "2026-01-05 9:30:00.0 +00:00:00",
            "2026-01-05 14:00:00.0 +00:00:00",
            true,
        ),
        ("9", "", true),
    ] {
        let end = end_of(version(newer), put(version(older))).await?;
        let expected = if wins { "applied" } else { "byte by byte" };
        assert!(end.contains(expected), "{older}: {end}");
        let own = guarded(update("version < :new", older));
        assert_eq!(end_of(version(newer), own).await?, "applied", "{older}");
    }
    let end = end_of(version("1.10"), put(version("1.9"))).await?;
    assert!(end.contains("byte by byte"), "{end}");
    Ok(())
}

#[tokio::test]
async fn whichever_of_two_counters_in_strings_arrives_second_fails() -> Result<(), TestError> {
    for (first, second) in [("9", "10"), ("10", "9")] {
        let end = end_of(version(first), put(version(second))).await?;
        assert!(end.contains("byte by byte"), "{second}: {end}");
    }
    Ok(())
}

#[tokio::test]
async fn a_timestamp_in_the_future_makes_later_messages_stale_until_then() -> Result<(), TestError>
{
    let future = || version("2062-01-01T00:00:00Z");
    for (time, end) in [
        ("2026-01-02T00:00:00Z", "stale"),
        ("2062-01-02T00:00:00Z", "applied"),
    ] {
        assert_eq!(end_of(future(), put(version(time))).await?, end);
    }
    Ok(())
}

#[tokio::test]
async fn a_bare_word_is_refused_and_both_placeholders_work() -> Result<(), TestError> {
    let stored = || json!({ "status": "open", "previous_status": "new" });
    let commit = |update| end_of(stored(), Transaction::new().write(update));
    let bare = commit(update("status <> paid", 1)).await?;
    assert!(bare.contains("would name an attribute"), "{bare}");
    let value = update("status <> :paid", 1).value(":paid", "paid");
    let attribute = update("status <> #other", 1).name("#other", "previous_status");
    for update in [value, attribute] {
        assert_eq!(commit(update).await?, "applied");
    }
    Ok(())
}
