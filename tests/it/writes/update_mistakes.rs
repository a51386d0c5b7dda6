//! Updates that DynamoDB refuses in every table. The emulator accepts some of them in a transaction, so
//! `validate` is compared with its `UpdateItem`, which is strict.

use aws_sdk_dynamodb::types::{self, AttributeValue};
use lambda_idempotency::{Transaction, Update, Write};
use serde_json::json;

use crate::support::{Lab, Logs, number, text};

fn update() -> Update {
    Update::of("stock").key("id", "p")
}

#[track_caller]
fn assert_refused(write: impl Into<Write>, told: &str) {
    let error = Transaction::new().write(write).validate().expect_err(told);
    assert!(error.to_string().contains(told), "{told}: {error}");
}

#[test]
fn a_list_where_a_set_belongs_is_refused_with_the_way_to_give_a_set() {
    assert_refused(update().add("tags :t").value(":t", ["a"]), "value_set");
    assert_refused(update().delete("tags :t").value(":t", ["a"]), "value_set");
}

#[test]
fn list_append_is_refused_inside_another_function() {
    for value in [
        "list_append(list_append(a, :v), :v)",
        "list_append(a, list_append(:v, :v))",
        "if_not_exists(a, list_append(:v, :v))",
    ] {
        let set = update().set(format!("a = {value}")).value(":v", [1]);
        let write = Write::from(set);
        assert_refused(write.action().clone(), "inside another function");
        assert_refused(write, "inside another function");
    }
}

#[tokio::test]
async fn an_assignment_with_two_signs_is_refused_by_the_crate_and_the_sandbox() {
    const ADVICE: &str = "add up your values in the handler";
    let sandbox = lambda_idempotency_testing::Sandbox::builder().table("stock", ["id"]);
    let sandbox = sandbox.start_embedded().await.unwrap();
    for (value, is_valid) in [
        ("(n + :v) - :v", false),
        ("n + (:v - :v)", false),
        ("n + :v - :v", false),
        ("(n + :v - :v + :v)", false),
        ("(if_not_exists(n, :v) + :v) - :v", false),
        ("(n - :v)", true),
        ("n + :v, m = n - :v", true),
    ] {
        let expression = format!("SET n = {value}");
        let of_the_sdk = types::Update::builder()
            .table_name("stock")
            .key("id", text("p"))
            .update_expression(&expression)
            .expression_attribute_values(":v", number(1));
        let own = update().set(format!("n = {value}")).value(":v", 1);
        for write in [Write::from(own), of_the_sdk.build().unwrap().into()] {
            if is_valid {
                Transaction::new().write(write).validate().unwrap();
            } else {
                assert_refused(write, ADVICE);
            }
        }

        let item = serde_json::json!({ "id": "p", "n": 1 });
        sandbox.seed("stock", [item]).await.unwrap();
        let plain = sandbox.client().update_item().table_name("stock");
        let plain = plain.key("id", text("p")).update_expression(expression);
        let sent = plain.expression_attribute_values(":v", number(1)).send();
        match sent.await {
            Ok(_) => assert!(is_valid, "{value}"),
            Err(error) => assert!(
                !is_valid && format!("{error:?}").contains(ADVICE),
                "{value}"
            ),
        }
    }
}

#[tokio::test]
async fn the_store_accepts_each_type_of_operand_that_is_valid() {
    assert_that_the_store_agrees(true).await;
}

#[tokio::test]
async fn the_store_refuses_each_type_of_operand_that_is_not_valid() {
    assert_that_the_store_agrees(false).await;
}

/// Sends the store each update on which `validate` gives this verdict.
async fn assert_that_the_store_agrees(is_valid: bool) {
    let lab = Lab::new().await;
    let mut sent = 0;
    let list = AttributeValue::L(vec![text("a")]);
    let set = AttributeValue::Ss(vec!["a".into()]);
    let values = [
        number(1),
        text("1"),
        list.clone(),
        set,
        AttributeValue::Null(true),
    ];
    for expression in [
        "ADD a :v",
        "remove b add a :v",
        "DELETE a :v",
        "SET a = :v",
        "SET a = n+:v",
        "SET a = :v - n",
        "SET a = if_not_exists(n, :v) + n, b = :v",
        "SET a = list_append(l, :v)",
        "SET a = list_append(if_not_exists(l, l), :v)",
        "SET a = list_append(if_not_exists(l, :v), l), b = :v",
    ] {
        for value in &values {
            let ours = types::Update::builder()
                .table_name(&lab.tables.payments)
                .key("id", text("p"))
                .update_expression(expression)
                .expression_attribute_values(":v", value.clone());
            let ours = Transaction::new().write(ours.build().unwrap()).validate();
            if ours.is_ok() != is_valid {
                continue;
            }
            let put = lab.direct.put_item().table_name(&lab.tables.payments);
            let put = put.item("id", text("p")).item("n", number(1));
            put.item("l", list.clone()).send().await.unwrap();
            let theirs = lab
                .direct
                .update_item()
                .table_name(&lab.tables.payments)
                .key("id", text("p"))
                .update_expression(expression)
                .expression_attribute_values(":v", value.clone());
            let theirs = theirs.send().await;
            assert_eq!(theirs.is_ok(), is_valid, "{expression} with {value:?}");
            sent += 1;
        }
    }
    assert!(sent > 0);
}

#[test]
fn an_attribute_is_not_taken_for_a_function_or_a_clause_of_its_name() {
    for (update, condition) in [
        ("SET a = :a", "attribute_type = :b"),
        ("SET a = :a", "begins_with = :a AND b = :b"),
        ("SET rights.delete = :a", "b = :b"),
        ("SET add = :a", "b = :b"),
    ] {
        let write = types::Update::builder()
            .table_name("stock")
            .key("id", text("p"))
            .update_expression(update)
            .condition_expression(condition)
            .expression_attribute_values(":a", AttributeValue::Bool(true))
            .expression_attribute_values(":b", text("color"));
        let checked = Transaction::new().write(write.build().unwrap()).validate();
        assert!(checked.is_ok(), "{update} if {condition}: {checked:?}");
    }
}

#[test]
fn an_assignment_of_another_form_is_refused() {
    for (text, told) in [
        ("a = a :a", "have the form"),
        ("a = b = :a", "have the form"),
        ("a = b > :a", "have the form"),
        ("a = if_not_exists(a) + :a", "wrong operands"),
        ("a = if_not_exists(:a, a)", "wrong operands"),
        ("a = if_not_exists(a + :a, :a)", "more than attributes"),
    ] {
        assert_refused(update().set(text).value(":a", 1), told);
    }
}

#[test]
fn a_value_that_does_not_suit_its_place_in_a_condition_is_refused() {
    let list = |length| format!("a IN (:b{})", ", :a".repeat(length));
    let (longest, too_long) = (list(99), list(100));
    for (condition, a, b, told) in [
        (
            "n BETWEEN :a AND :b",
            json!(10),
            json!(9),
            Some("lower one first"),
        ),
        (
            "n BETWEEN :a AND :b",
            json!(1),
            json!("9"),
            Some("one type"),
        ),
        ("n BETWEEN :a AND :b", json!(9), json!(9), None),
        ("begins_with(s, :b)", json!(1), json!(1), Some("a string")),
        ("begins_with(s, :b) AND n = :a", json!(1), json!("1"), None),
        (
            "attribute_type(n, :b)",
            json!(1),
            json!("number"),
            Some("name of a type"),
        ),
        ("attribute_type(n, :b)", json!(1), json!("N"), None),
        (&too_long, json!(1), json!(2), Some("at most 100")),
        (&longest, json!(1), json!(2), None),
    ] {
        let write = update()
            .set("a = :a")
            .when(condition)
            .value(":a", a)
            .value(":b", b);
        match told {
            Some(told) => assert_refused(write, told),
            None => Transaction::new().write(write).validate().unwrap(),
        }
    }
}

#[test]
fn a_name_that_reads_as_a_number_or_a_subtraction_is_told_to_use_a_placeholder() {
    for update in [
        update().add("by_day.2026-01-31 :v"),
        update().set("2fa = :v"),
        update().set("order-total = :v"),
        update().set("a = :v, order-total = :v"),
        update().set("a = order-total + :v"),
        update().set("order total = :v"),
        update().add("order-total :v"),
        update().set("a = :v").remove("order-total"),
        update().remove("a").when("order-total > :v"),
    ] {
        assert_refused(update.value(":v", 1), "`.name(\"#n\", ");
    }
}

#[test]
fn placeholders_and_expressions_beyond_the_limits_are_refused() {
    assert_refused(update().set("a = :größe").value(":größe", 1), "ASCII");
    assert_refused(update().remove("#größe").name("#größe", "a"), "ASCII");
    let long = format!(":{}", "v".repeat(255));
    assert_refused(update().set(format!("a = {long}")).value(long, 1), "255");
    let many = (0..900).fold(update(), |update, n| update.remove(format!("a{n}")));
    assert_refused(many, "4,096");
}

#[test]
fn actions_of_another_form_or_on_one_attribute_are_refused() {
    for (update, told) in [
        (update().add("a = :v"), "`attribute :value`"),
        (update().add("a, b :v"), "`attribute :value`"),
        (update().set("a :v"), "`attribute = value`"),
        (update().set(":v = a"), "`attribute = value`"),
        (update().remove("a :v"), "`attribute`"),
        (update().set("a = :v").remove("a"), "twice"),
        (update().set("a.b = :v, #n = :v").name("#n", "a"), "twice"),
        (update().set("a = :v").remove("a[0]"), "twice"),
        (
            update().set("a.b = :v, a[0] = :v"),
            "as a map and as a list",
        ),
        (update().set("a = b.:v"), "a value in a path"),
        (update().set("id = :v"), "key attribute \"id\""),
        (update().set("id.a = :v"), "key attribute \"id\""),
    ] {
        assert_refused(update.value(":v", 1), told);
    }
}

#[tokio::test]
async fn updates_that_only_resemble_a_mistake_are_committed() {
    let lab = Lab::new().await;
    let table = &lab.tables.payments;
    let item = json!({ "id": "p", "order": 5, "total": 2, "m": {}, "l": [0, 0] });
    let update = Update::of(table)
        .key("id", "p")
        .set("rest = order-total, rest2 = if_not_exists(rest2, :v) + :v")
        .set("m.id = :v, l[0] = :v, l[1] = :v, add = :text")
        .add("m.#day :v")
        .name("#day", "2026-01-31")
        .value(":v", 1)
        .value(":text", "a");
    for (key, transaction) in [
        ("put", Transaction::new().put(table, item)),
        ("update", Transaction::new().write(update)),
    ] {
        let work = async || Ok(transaction.returning(String::new()));
        lab.run_under(&lab.idempotency(), key, work).await.unwrap();
    }
    let item = lab.item(table, "p").await.unwrap();
    assert_eq!(item["rest"], number(3));
    assert_eq!(item["m"].as_m().unwrap()["2026-01-31"], number(1));
}

#[test]
fn a_set_that_is_empty_or_of_several_types_is_refused() {
    let add = || update().add("tags :t");
    assert_refused(add().value_set(":t", [""; 0]), "is an empty set");
    assert_refused(
        add().value_set(":t", [json!(1), json!("a")]),
        "only strings",
    );
    assert_refused(add().value_set(":t", [true]), "only strings");
}

#[test]
fn an_operator_of_rust_is_refused_with_that_of_dynamodb() {
    for (condition, told) in [
        ("a != b", "`<>`"),
        ("a < b && b < c", "`AND`"),
        ("a == b", "write `=`"),
    ] {
        assert_refused(update().remove("a").when(condition), told);
    }
}

#[test]
fn a_put_is_not_blamed_alone_for_the_key_of_an_update() {
    let put = Transaction::new().put("stock", json!({ "sku": "s" }));
    let error = put.write(update().remove("a")).validate().unwrap_err();
    assert!(error.to_string().contains("another write"), "{error}");
}

#[test]
fn a_bare_word_that_an_attribute_is_tested_for_is_refused_with_two_ways_out() {
    for condition in [
        "status <> WORD",
        "status = WORD",
        "NOT (a = :a OR order.status = WORD)",
        "status IN (:a, WORD)",
        "contains(tags, WORD)",
        "begins_with(sk, WORD)",
    ] {
        let when = |word| {
            let update = update().set("a = :a").value(":a", 1);
            update.when(condition.replace("WORD", word))
        };
        for told in [
            "\"paid\", which would name",
            "`.value(\":v\"",
            "`.name(\"#n\"",
        ] {
            assert_refused(when("paid"), told);
        }
        assert_refused(when("PAID"), "would name an attribute");
        for advised in [
            when(":v").value(":v", "paid"),
            when("#n").name("#n", "paid"),
        ] {
            Transaction::new().write(advised).validate().unwrap();
        }
    }
}

#[test]
fn another_bare_word_that_looks_like_a_value_is_warned_of() {
    for (condition, is_warned_of) in [
        ("status < PAID", true),
        ("sk <= ORDER", true),
        ("status >= None", true),
        ("status > AT_RISK", true),
        ("size(tags) = MAX", true),
        ("GSI_PK < GSISK", false),
        ("STATUS = :a", false),
        (":a = status", false),
        ("status = order.status", false),
        ("paid <= total", false),
        ("GSI1PK < PK", false),
    ] {
        let logs = Logs::listen();
        let write = update().set("a = :a").value(":a", 1).when(condition);
        Transaction::new().write(write).validate().unwrap();
        assert_eq!(
            logs.text().contains("bare word"),
            is_warned_of,
            "{condition}"
        );
        assert!(!logs.text().contains("ORDER"));
    }
}

#[test]
fn a_bare_word_that_is_assigned_is_refused_or_warned_of() {
    for assignment in [
        "a = WORD",
        "a = if_not_exists(a, WORD)",
        "a = list_append(a, WORD)",
        "a = list_append(if_not_exists(a, WORD), b)",
        "a = b + if_not_exists(a, WORD)",
    ] {
        let set = |word| update().set(assignment.replace("WORD", word));
        assert_refused(set("true"), "would name an attribute");
        for (word, is_warned_of) in [("PAID", true), ("total", false)] {
            let logs = Logs::listen();
            Transaction::new().write(set(word)).validate().unwrap();
            let is_in_log = logs.text().contains("bare word");
            assert_eq!(is_in_log, is_warned_of, "{assignment} with {word}");
        }
    }
}

#[test]
fn a_stray_character_gets_the_advice_that_suits_its_place() {
    let when = |condition| update().remove("a").when(condition);
    assert_refused(when("a = b)"), "does not open");
    assert_refused(when("(a = )"), "where an attribute or a value is expected");
    assert_refused(update().set("a = b & c"), "write values as placeholders");
}

#[test]
fn parentheses_are_limited_to_320_levels_but_not_in_their_number() {
    let when = |condition: String| update().remove("a").when(condition);
    let many_pairs = ["(a) BETWEEN (b) AND (c)"; 110].join(" OR ");
    let transaction = Transaction::new().write(when(many_pairs));
    transaction.validate().unwrap();

    let nested = |levels| format!("{}a{} < b", "(".repeat(levels), ")".repeat(levels));
    let is_too_deep = |levels| {
        let checked = Transaction::new().write(when(nested(levels))).validate();
        checked.is_err_and(|error| error.to_string().contains("more than 320 levels"))
    };
    assert!(!is_too_deep(320));
    assert!(is_too_deep(321));
}

#[test]
fn reversed_bounds_are_refused_as_strings_and_left_to_the_store_as_binary_values() {
    let between = |low, high| {
        let check = types::ConditionCheck::builder()
            .table_name("stock")
            .key("id", text("p"))
            .condition_expression("a BETWEEN :low AND :high")
            .expression_attribute_values(":low", low)
            .expression_attribute_values(":high", high);
        check.build().unwrap()
    };
    assert_refused(between(text("b"), text("a")), "lower one first");
    let bytes = |byte: u8| AttributeValue::B(vec![byte].into());
    for check in [between(text("a"), text("b")), between(bytes(2), bytes(1))] {
        Transaction::new().write(check).validate().unwrap();
    }
}

#[test]
fn two_writes_are_refused_only_if_their_binary_keys_are_equal() {
    let delete = |bytes: &[u8]| {
        let key = AttributeValue::B(bytes.into());
        let delete = types::Delete::builder().table_name("stock").key("id", key);
        delete.build().unwrap()
    };
    let first = || Transaction::new().write(delete(&[1, 2]));
    first().write(delete(&[1, 3])).validate().unwrap();
    let error = first().write(delete(&[1, 2])).validate().unwrap_err();
    assert!(error.to_string().contains("same item"), "{error}");
}
