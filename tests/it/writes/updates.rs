//! `Update`: an update with a condition in a few lines.

use std::collections::HashMap;

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{Done, ErrorKind, Transaction, Update, Write};
use serde_json::json;

use crate::support::{KEY, Lab, Paid, number, text};

/// Commits this update of the payment `p`.
async fn commit(lab: &Lab, update: impl Into<Write>) -> Paid {
    let transaction = Transaction::new().write(update);
    let work = async || Ok(transaction.returning("updated".to_owned()));
    lab.run(&lab.idempotency(), &(), work).await
}

fn of_payment(lab: &Lab) -> Update {
    Update::of(&lab.tables.payments).key("id", "p")
}

async fn put_payment(lab: &Lab, attributes: &[(&str, AttributeValue)]) {
    let mut put = lab.direct.put_item().table_name(&lab.tables.payments);
    put = put.item("id", text("p"));
    for (name, value) in attributes {
        put = put.item(*name, value.clone());
    }
    put.send().await.unwrap();
}

async fn payment(lab: &Lab) -> HashMap<String, AttributeValue> {
    lab.item(&lab.tables.payments, "p").await.unwrap()
}

fn updated() -> Done<String> {
    Done::Completed("updated".to_owned())
}

#[tokio::test]
async fn an_update_with_a_condition_is_committed_once_with_its_record() {
    let lab = Lab::new().await;
    put_payment(&lab, &[("quantity", number(5))]).await;
    let take = || {
        let update = of_payment(&lab).set("quantity = quantity - :n");
        update.when("quantity >= :n").value(":n", 3)
    };
    assert_eq!(commit(&lab, take()).await.unwrap(), updated());
    assert_eq!(payment(&lab).await["quantity"], number(2));
    let again = commit(&lab, take()).await.unwrap();
    assert_eq!(again, Done::Duplicate(Some("updated".to_owned())));
    assert_eq!(payment(&lab).await["quantity"], number(2));
}

#[tokio::test]
async fn an_update_whose_condition_fails_writes_nothing_and_is_named() {
    let lab = Lab::new().await;
    put_payment(&lab, &[("quantity", number(2))]).await;
    let update = of_payment(&lab).set("quantity = quantity - :n");
    let failed = commit(&lab, update.when("quantity >= :n").value(":n", 3)).await;
    let error = failed.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Condition, "{error}");
    assert!(
        error.to_string().contains("write 1 of 1 (update on "),
        "{error}"
    );
    assert_eq!(payment(&lab).await["quantity"], number(2));
    assert_eq!(lab.record(KEY).await, None);
}

#[tokio::test]
async fn no_word_is_reserved_and_every_kind_of_clause_can_be_written() {
    let lab = Lab::new().await;
    let nested = AttributeValue::M([("size".to_owned(), number(1))].into());
    let tags = AttributeValue::Ss(vec!["a".into(), "b".into()]);
    put_payment(
        &lab,
        &[
            ("status", text("new")),
            ("data", AttributeValue::L(vec![text("x"), nested])),
            ("tags", tags),
            ("comment", text("old")),
            ("the-count", number(1)),
            ("größe", number(1)),
            ("user", AttributeValue::M(HashMap::new())),
        ],
    )
    .await;
    let update = of_payment(&lab)
        .set("status = :status, data[1].size = data[1].size + :one")
        .set("hash = if_not_exists(hash, :status)")
        .set("order = list_append(:list, data)")
        .set("#count = #count + :one, größe = größe + :one")
        .remove("comment")
        .add("total :one, user.name :one")
        .delete("tags :tags")
        .when("status = :old OR attribute_not_exists(status)")
        .when("NOT begins_with(comment, :status) AND size(tags) BETWEEN :one AND :two")
        .when("(contains(tags, :old) or contains(tags, :a)) and #count in (:one, :two)")
        .when("attribute_type(status, :type)")
        .name("#count", "the-count")
        .value(":status", "done")
        .value(":old", "new")
        .value(":one", 1)
        .value(":two", 2)
        .value(":a", "a")
        .value(":type", "S")
        .value(":list", ["first"])
        .value(":tags", serde_dynamo_set(&["a"]));
    assert_eq!(commit(&lab, update).await.unwrap(), updated());
    let item = payment(&lab).await;
    assert_eq!(item["status"], text("done"));
    assert_eq!(item["hash"], text("done"));
    assert_eq!(item["the-count"], number(2));
    assert_eq!(item["größe"], number(2));
    assert_eq!(item["total"], number(1));
    assert_eq!(item["user"].as_m().unwrap()["name"], number(1));
    assert_eq!(item["tags"], AttributeValue::Ss(vec!["b".into()]));
    assert_eq!(item["order"].as_l().unwrap().len(), 3);
    let data = item["data"].as_l().unwrap();
    assert_eq!(data[1].as_m().unwrap()["size"], number(2));
    assert!(!item.contains_key("comment"));
}

#[tokio::test]
async fn an_update_inside_a_map_that_is_missing_is_named() {
    let lab = Lab::new().await;
    put_payment(&lab, &[]).await;
    let update = of_payment(&lab).add("user.name :one").value(":one", 1);
    let error = commit(&lab, update).await.unwrap_err();
    let told = format!("{error:?}");
    assert!(told.contains("write 1 of 1 (update on "), "{told}");
}

#[tokio::test]
async fn sets_of_each_type_are_added_with_equal_elements_once() {
    let lab = Lab::new().await;
    let update = of_payment(&lab)
        .add("tags :t, sizes :s, hashes :h")
        .value_set(":t", ["a", "b", "a"])
        .value_set(":s", [json!(1), json!(1.0)])
        .value_set(":h", [c"x"]);
    assert_eq!(commit(&lab, update).await.unwrap(), updated());
    let item = payment(&lab).await;
    assert_eq!(item["tags"].as_ss().unwrap().len(), 2);
    assert_eq!(item["sizes"].as_ns().unwrap(), &["1"]);
    assert_eq!(item["hashes"].as_bs().unwrap()[0].as_ref(), b"x");
}

/// Returns a string set as serde writes it.
fn serde_dynamo_set(texts: &[&str]) -> impl serde::Serialize {
    #[derive(serde::Serialize)]
    struct Set(#[serde(with = "serde_dynamo::string_set")] Vec<String>);
    Set(texts.iter().map(|text| (*text).to_owned()).collect())
}

#[tokio::test]
async fn a_write_that_the_store_can_not_parse_promises_no_later_success() {
    let lab = Lab::new().await;
    let update = Update::of("my table").key("id", "p").remove("hold");
    let error = commit(&lab, update).await.unwrap_err().to_string();
    assert!(error.contains("until you correct the write"), "{error}");
}

#[test]
fn a_value_without_an_order_is_told_its_own_fault() {
    let late = Update::of("orders")
        .key("id", "o")
        .remove("hold")
        .when("expires < :now");
    for (update, told) in [
        (late.clone().value(":now", None::<u64>), "`None` is NULL"),
        (
            Update::of("t")
                .key("id", "a")
                .add("n :n")
                .value(":n", None::<u64>),
            "`None` is NULL",
        ),
        (
            late.clone().value(":now", std::time::UNIX_EPOCH),
            "is a map",
        ),
        (late.value(":now", true), "a string or bytes"),
    ] {
        let error = Transaction::new().write(update).validate().unwrap_err();
        assert!(error.to_string().ends_with(told), "{error}");
    }
}

#[tokio::test]
async fn an_update_can_be_a_version_guard_and_have_an_alternative() {
    let lab = Lab::new().await;
    put_payment(&lab, &[("version", number(7))]).await;
    let older = of_payment(&lab).set("version = :v").when("version < :v");
    let older = older.value(":v", 5);
    let stale = commit(&lab, older.clone().stale_if_condition_fails()).await;
    assert_eq!(stale.unwrap(), Done::Stale);

    let other = Lab::new().await;
    put_payment(&other, &[("version", number(7))]).await;
    let failing = Update::of(&other.tables.payments).key("id", "p");
    let failing = failing
        .set("version = :v")
        .when("version < :v")
        .value(":v", 5);
    let instead = Transaction::new().put(&other.tables.accounts, json!({ "id": "declined" }));
    let transaction = Transaction::new()
        .write(failing)
        .returning("updated".to_owned())
        .or_else(instead.returning("declined".to_owned()));
    let done = other
        .run(&other.idempotency(), &(), async || Ok(transaction))
        .await;
    assert_eq!(done.unwrap(), Done::Completed("declined".to_owned()));
}

#[tokio::test]
async fn a_mistake_in_an_update_is_found_before_anything_is_sent() {
    let update = || Update::of("stock").key("sku", "s-1");
    let set = || update().set("n = :n");
    let not_serializable = HashMap::from([((1, 2), 3)]);
    for (update, told) in [
        (set(), "\":n\" is not defined; add `.value(\":n\", …)`"),
        (
            set().value(":n", 1).value(":m", 1),
            "no clause uses the value \":m\"",
        ),
        (set().value("n", 1), "write `.value(\":n\", …)`"),
        (
            update().remove("#n").name("n", "a"),
            "write `.name(\"#n\", …)`",
        ),
        (set().value(":n", 1).value(":n", 2), "\":n\" is given twice"),
        (set().value(":n", f64::NAN), "\":n\" is not a number"),
        (
            set().value(":n", &not_serializable),
            "\":n\" can't be serialized",
        ),
        (
            update().set("#n = #m").name("#n", "a"),
            "\"#m\" is not defined",
        ),
        (
            update().remove("a").name("#n", "a"),
            "no clause uses the name \"#n\"",
        ),
        (
            update().remove("#n").name("#n", ""),
            "\"#n\" stands for an empty string",
        ),
        (update(), "it changes nothing"),
        (update().when("a = :a").value(":a", 1), "it changes nothing"),
        (update().set(""), "is empty"),
        (update().set("n = 1"), "has a number in it"),
        (update().set("SET n = m"), "begins with \"SET\""),
        (
            update().remove("a").when("in = b"),
            "\"in\" where an attribute or a value is expected",
        ),
        (
            update().remove("a").when("sise(a) = b"),
            "not a function of DynamoDB",
        ),
        (
            update().remove("a").key("sku", "s-2"),
            "\"sku\" is given twice",
        ),
        (
            update().remove("a").key("b", "").key("c", 1),
            "3 attributes",
        ),
        (Update::of("stock").remove("a"), "no attributes"),
        (
            Update::of("stock").key("sku", "").remove("a"),
            "\"sku\" is empty",
        ),
        (
            Update::of("").key("sku", "s-1").remove("a"),
            "names no table",
        ),
    ] {
        let lab = Lab::new().await;
        let error = Transaction::new().write(update.clone()).validate();
        let error = error.unwrap_err().to_string();
        assert!(
            error.contains(told) && error.contains("write 1 of 1"),
            "{told}: {error}"
        );
        let error = commit(&lab, update).await.unwrap_err();
        assert!(
            error.kind() == ErrorKind::Commit && format!("{error:?}").contains(told),
            "{error:?}"
        );
        let sent = lab.wire.take_operations();
        assert!(
            !sent.iter().any(|sent| sent == "TransactWriteItems"),
            "{sent:?}"
        );
    }
}

#[test]
fn an_update_shows_its_table_and_no_values() {
    let update = Update::of("stock").key("sku", "4111").set("n = :n");
    let update = update.value(":n", "4111");
    let told = format!("{update:?} {:?}", Write::from(update.clone()));
    assert!(told.contains("update on \"stock\""), "{told}");
    assert!(!told.contains("4111"), "{told}");
}

#[tokio::test]
async fn a_guard_of_your_own_drops_no_version_that_it_can_not_compare() {
    let nested = AttributeValue::M([("at".to_owned(), text("7"))].into());
    let list = AttributeValue::L(vec![nested.clone()]);
    for (stored, condition, ours, is_stale) in [
        (
            text("7"),
            "attribute_not_exists(v) OR v < :v",
            json!(8),
            false,
        ),
        (list.clone(), "v[0].at < :v", json!(8), false),
        (list.clone(), ":v > v[0].at", json!("6"), true),
        (list, "v[1] < :v", json!(8), false),
        (nested, "(:v>=v.at)", json!(8), false),
        (text("9"), "v < :v", json!("10"), false),
        (text("9"), "v < :v", json!("8"), true),
        (text("abc"), "size(v) < :v", json!(2), true),
        (text("7"), "v = :v", json!(7), false),
        (number(7), ":v = v", json!("7"), false),
        (number(8), "v = :v", json!(7), true),
        (text("closed"), "v = :v", json!(7), true),
    ] {
        let lab = Lab::new().await;
        put_payment(&lab, &[("v", stored)]).await;
        let update = of_payment(&lab)
            .set("v = :v")
            .when(condition)
            .value(":v", ours);
        let end = commit(&lab, update.stale_if_condition_fails()).await;
        let expected = is_stale.then_some(Done::Stale).ok_or(ErrorKind::Condition);
        assert_eq!(end.map_err(|error| error.kind()), expected, "{condition}");
    }
}

#[tokio::test]
async fn a_doubtful_comparison_counts_only_where_it_decides() {
    let tie_breaker = "attribute_not_exists(at) OR at < :at OR (at = :at AND n < :n)";
    for (condition, at, is_decided) in [
        (tie_breaker, 1, true),
        (tie_breaker, 2, false),
        ("n < :n AND at BETWEEN :at AND :at", 1, true),
        ("n < :n AND at BETWEEN :at AND :at", 2, false),
        ("(n < :n OR at < :at) AND attribute_not_exists(at)", 2, true),
        ("n < :n AND NOT at < :at", 2, false),
    ] {
        for stored in [text("98"), AttributeValue::Null(true)] {
            let lab = Lab::new().await;
            put_payment(&lab, &[("at", number(2)), ("n", stored)]).await;
            let update = of_payment(&lab).set("at = :at").when(condition);
            let update = update.value(":at", at).value(":n", "104");
            let end = commit(&lab, update.stale_if_condition_fails()).await;
            let expected = is_decided
                .then_some(Done::Stale)
                .ok_or(ErrorKind::Condition);
            assert_eq!(end.map_err(|error| error.kind()), expected, "{condition}");
        }
    }
}

#[tokio::test]
async fn an_item_without_a_version_is_not_newer() {
    let lab = Lab::new().await;
    let meta = AttributeValue::M(HashMap::new());
    put_payment(
        &lab,
        &[
            ("meta", meta),
            ("deleted", number(9)),
            ("spent", number(1)),
            ("cap", number(7)),
        ],
    )
    .await;
    for (condition, is_stale) in [
        ("attribute_not_exists(id) OR v < :v", false),
        ("attribute_not_exists(meta) OR meta.v < :v", false),
        ("attribute_not_exists(locked) AND v < :v", false),
        ("attribute_not_exists(deleted) AND v < :v", true),
        ("v < :v OR (attribute_not_exists(spent))", false),
        (
            "attribute_not_exists(id) OR attribute_not_exists(deleted) AND v < :v",
            true,
        ),
        // The update stores only `v`, so no other comparison proves anything.
        (
            "(attribute_not_exists(v) OR v < :v) AND deleted = :v",
            false,
        ),
        ("attribute_not_exists(id) OR :v > deleted OR v < :v", false),
        ("(attribute_not_exists(id) OR v < :v) AND cap <> :v", false),
        (
            "(attribute_not_exists(id) OR v < :v) AND deleted <= :v",
            false,
        ),
        (
            "(attribute_not_exists(id) OR v < :v) AND cap < spent",
            false,
        ),
    ] {
        let update = of_payment(&lab).set("v = :v").value(":v", 7);
        let guard = update.when(condition).stale_if_condition_fails();
        let work = async || Ok(Transaction::new().write(guard).returning(String::new()));
        let end = lab.run_under(&lab.idempotency(), condition, work).await;
        let expected = is_stale.then_some(Done::Stale).ok_or(ErrorKind::Condition);
        assert_eq!(end.map_err(|error| error.kind()), expected, "{condition}");
    }
}

#[tokio::test]
async fn a_guard_whose_item_is_missing_is_stale_only_if_it_requires_the_item() {
    for (condition, is_stale) in [
        ("version < :v", false),
        ("attribute_not_exists(deleted) AND version < :v", false),
        ("not attribute_exists(deleted) AND version < :v", false),
        ("attribute_exists(id) AND version < :v", true),
    ] {
        let lab = Lab::new().await;
        let update = Update::of(&lab.tables.accounts)
            .key("id", "new")
            .set("version = :v")
            .value(":v", 7);
        let guarded = Transaction::new().write(update.when(condition).stale_if_condition_fails());
        let end = lab
            .run(&lab.idempotency(), &(), async || {
                Ok(guarded.returning(String::new()))
            })
            .await;
        let expected = is_stale.then_some(Done::Stale).ok_or(ErrorKind::Condition);
        assert_eq!(end.map_err(|error| error.kind()), expected, "{condition}");
        assert_eq!(lab.count(&lab.tables.accounts).await, 0);
    }
}

#[tokio::test]
async fn a_version_of_a_type_without_an_order_is_not_stale() {
    let lab = Lab::new().await;
    put_payment(&lab, &[("v", AttributeValue::L(vec![number(1)]))]).await;
    let update = of_payment(&lab)
        .set("v = :v")
        .when("v < :v")
        .value(":v", [2]);
    commit(&lab, update.stale_if_condition_fails())
        .await
        .unwrap_err();
}

#[test]
fn a_condition_orders_no_value_that_has_no_order() {
    for (condition, is_valid) in [
        ("a >= :v", false),
        (":v < a", false),
        ("a BETWEEN :v AND :v", false),
        ("a <> :v", true),
        (":v <> a", true),
    ] {
        let update = Update::of("table")
            .key("id", "a")
            .remove("b")
            .when(condition);
        let transaction = Transaction::new().write(update.value(":v", None::<u8>));
        assert_eq!(transaction.validate().is_ok(), is_valid, "{condition}");
    }
}
