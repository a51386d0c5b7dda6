//! The crate evaluates a condition on an item as DynamoDB does (G6.3).

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

use aws_sdk_dynamodb::operation::transact_write_items::TransactWriteItemsError;
use aws_sdk_dynamodb::primitives::Blob;
use aws_sdk_dynamodb::types::AttributeValue::{self, B, Bool, Bs, L, M, N, Ns, Null, Ss};
use aws_sdk_dynamodb::types::ConditionCheck;
use lambda_idempotency::Write;
use lambda_idempotency::internal::condition_holds;
use proptest::prelude::*;
use proptest::sample::select;

use super::check;
use crate::support::{Item, Lab, number, text};

/// One transaction checks this many conditions, each on its own copy of the item.
const CONDITIONS: usize = 25;

fn strings(all: &[&str]) -> Vec<String> {
    all.iter().map(|&text| text.to_owned()).collect()
}

fn bytes(bytes: &[u8]) -> Blob {
    Blob::new(bytes)
}

fn map<const MEMBERS: usize>(members: [(&str, AttributeValue); MEMBERS]) -> Item {
    HashMap::from(members.map(|(name, value)| (name.to_owned(), value)))
}

/// Returns the item without its key.
fn stored() -> Item {
    let member = M(map([("a", number(1))]));
    map([
        ("n", number(1)),
        ("big", number(10)),
        ("s", text("ab")),
        ("digit", text("1")),
        ("emoji", text("\u{1F600}")),
        ("b", B(bytes(b"ab"))),
        ("yes", Bool(true)),
        ("nil", Null(true)),
        ("ss", Ss(strings(&["a", "ab"]))),
        ("ns", Ns(strings(&["1", "2"]))),
        ("bs", Bs(vec![bytes(b"a"), bytes(b"ab")])),
        ("l", L(vec![text("a"), number(1), member.clone()])),
        ("m", member),
        ("a.b", number(2)),
    ])
}

const PATHS: &[&str] = &[
    "n", "big", "s", "digit", "emoji", "b", "yes", "nil", "ss", "ns", "bs", "l", "m", "gone",
    "m.a", "m.gone", "l[1]", "l[2].a", "l[9]", "n.a", "m[0]", "#dotted",
];

/// The placeholders of values that have an order.
const ORDERED: &[&str] = &[
    ":one", ":one_0", ":two", ":nine", ":a", ":ab", ":digit", ":bytes", ":byte",
];
const UNORDERED: &[&str] = &[":yes", ":no", ":nil", ":ss", ":ns", ":bs", ":l", ":m"];
const TYPES: &[&str] = &["S", "N", "B", "BOOL", "NULL", "SS", "NS", "BS", "L", "M"];

/// The sets and numbers are those of the item, in a different order or spelling.
fn values() -> Item {
    let one = || N("1.0".to_owned());
    let member = || M(map([("a", one())]));
    let mut values = map([
        (":one", number(1)),
        (":one_0", one()),
        (":two", number(2)),
        (":nine", number(9)),
        (":a", text("a")),
        (":ab", text("ab")),
        (":digit", text("1")),
        (":bytes", B(bytes(b"ab"))),
        (":byte", B(bytes(b"a"))),
        (":yes", Bool(true)),
        (":no", Bool(false)),
        (":nil", Null(true)),
        (":ss", Ss(strings(&["ab", "a"]))),
        (":ns", Ns(strings(&["2", "1.0"]))),
        (":bs", Bs(vec![bytes(b"ab"), bytes(b"a")])),
        (":l", L(vec![text("a"), one(), member()])),
        (":m", member()),
    ]);
    values.extend(TYPES.iter().map(|name| (format!(":{name}"), text(name))));
    values
}

/// Generates each kind of predicate, except those on which the emulators disagree with each other.
/// The last test has those.
fn predicates() -> impl Strategy<Value = String> {
    let path = || select(PATHS);
    let value = || select([ORDERED, UNORDERED].concat());
    let sized = &[
        "s", "emoji", "b", "ss", "ns", "bs", "l", "m", "l[2]", "gone",
    ][..];
    let operand = || {
        prop_oneof![
            3 => path().prop_map(str::to_owned),
            1 => select(sized).prop_map(|path| format!("size({path})")),
        ]
    };
    let equality = || select(&["=", "<>"][..]);
    let ordering = || select(&["<", "<=", ">", ">="][..]);
    let bounds = select(
        &[
            ":one_0 AND :two",
            ":two AND :nine",
            ":a AND :ab",
            ":byte AND :bytes",
        ][..],
    );
    // DynamoDB rejects a comparison of an attribute with itself.
    let two_paths = (path(), path()).prop_filter("one path", |(left, right)| left != right);
    let prefixed = prop_oneof![
        (
            select(&["s", "digit", "l[0]", "gone"][..]),
            select(&[":a", ":ab", ":digit"][..])
        ),
        (select(&["b", "gone"][..]), select(&[":byte", ":bytes"][..])),
    ];
    let contained = (path(), value()).prop_filter("disputed", |&(whole, part)| {
        whole != "b" && (whole, part) != ("ns", ":one_0")
    });
    prop_oneof![
        (operand(), equality(), value()).prop_map(|(a, is, b)| format!("{a} {is} {b}")),
        (operand(), ordering(), select(ORDERED)).prop_map(|(a, is, b)| format!("{a} {is} {b}")),
        (operand(), ordering(), select(ORDERED)).prop_map(|(a, is, b)| format!("{b} {is} {a}")),
        (two_paths, prop_oneof![equality(), ordering()])
            .prop_map(|((a, b), is)| format!("attribute_exists({a}) AND {a} {is} {b}")),
        (operand(), bounds).prop_map(|(a, bounds)| format!("{a} BETWEEN {bounds}")),
        (operand(), value(), value()).prop_map(|(a, b, c)| format!("{a} IN ({b}, {c})")),
        path().prop_map(|a| format!("attribute_exists({a})")),
        path().prop_map(|a| format!("attribute_not_exists({a})")),
        (path(), select(TYPES)).prop_map(|(a, name)| format!("attribute_type({a}, :{name})")),
        prefixed.prop_map(|(a, prefix)| format!("begins_with({a}, {prefix})")),
        contained.prop_map(|(a, part)| format!("contains({a}, {part})")),
    ]
}

fn conditions() -> impl Strategy<Value = String> {
    predicates().prop_recursive(2, 4, 2, |part| {
        prop_oneof![
            part.clone().prop_map(|part| format!("NOT ({part})")),
            (part.clone(), select(&["AND", "OR"][..]), part)
                .prop_map(|(left, word, right)| format!("({left}) {word} {right}")),
        ]
    })
}

/// Returns a check with only the placeholders that its condition uses.
fn check_of(lab: &Lab, id: &str, condition: &str) -> Write {
    let words = Vec::from_iter(condition.split([' ', ',', '(', ')']));
    let mut values = values();
    values.retain(|name, _| words.contains(&name.as_str()));
    let mut check = ConditionCheck::builder()
        .table_name(&lab.tables.accounts)
        .key("id", text(id))
        .condition_expression(condition)
        .set_expression_attribute_values((!values.is_empty()).then_some(values));
    if words.contains(&"#dotted") {
        check = check.expression_attribute_names("#dotted", "a.b");
    }
    check.build().unwrap().into()
}

/// Stores a copy of the item for each condition but the first, whose item is missing.
async fn lab_with_items() -> Lab {
    let lab = Lab::claiming_first().await;
    for id in 1..CONDITIONS {
        let put = lab.direct.put_item().table_name(&lab.tables.accounts);
        let put = put.set_item(Some(stored()));
        put.item("id", text(&id.to_string())).send().await.unwrap();
    }
    lab
}

/// Returns for each check whether DynamoDB finds its condition true.
async fn ask_dynamodb(lab: &Lab, checks: &[Write]) -> Vec<bool> {
    let actions = checks.iter().map(Write::action).cloned().collect();
    let request = lab.direct.transact_write_items();
    let sent = request.set_transact_items(Some(actions)).send().await;
    match sent.map_err(|error| error.into_service_error()) {
        Ok(_) => vec![true; checks.len()],
        Err(TransactWriteItemsError::TransactionCanceledException(canceled)) => {
            let reasons = canceled.cancellation_reasons().iter();
            reasons
                .map(|reason| reason.code() == Some("None"))
                .collect()
        }
        Err(error) => panic!("{error:?}"),
    }
}

/// Returns the conditions on which the crate and DynamoDB disagree, and how many of all are true.
async fn disagreements(lab: &Lab, conditions: &[String]) -> (Vec<String>, usize) {
    let checks = conditions.iter().enumerate();
    let checks = Vec::from_iter(checks.map(|(id, text)| check_of(lab, &id.to_string(), text)));
    let answers = ask_dynamodb(lab, &checks).await;
    assert_eq!(answers.len(), checks.len());
    let item = stored();
    let mut wrong = Vec::new();
    for (id, (check, holds)) in checks.iter().zip(&answers).enumerate() {
        if condition_holds(check, (id > 0).then_some(&item)) != *holds {
            wrong.push(format!("{} is {holds} for item {id}", conditions[id]));
        }
    }
    (wrong, answers.iter().filter(|holds| **holds).count())
}

#[test]
#[ignore = "long: `.ci/run` runs it"]
fn the_crate_and_dynamodb_agree_on_each_condition() {
    const CASES: u32 = 120;
    let true_conditions = Cell::new(0);
    let cases = prop::collection::vec(conditions(), CONDITIONS);
    let property = async |lab: Arc<Lab>, conditions: Vec<String>| {
        let (wrong, holding) = disagreements(&lab, &conditions).await;
        prop_assert!(wrong.is_empty(), "{wrong:#?}");
        true_conditions.set(true_conditions.get() + holding);
        Ok(())
    };
    check(CASES, &cases, lab_with_items(), |lab, case| {
        property(lab, case)
    });
    let all = CASES as usize * CONDITIONS;
    assert!((all / 5..all * 4 / 5).contains(&true_conditions.get()));
}

/// Few random conditions are true because of these rules.
#[tokio::test]
async fn the_crate_and_dynamodb_agree_on_the_rare_true_conditions() {
    let conditions = strings(&[
        "gone <> :one",
        "n = :one_0",
        "ss = :ss",
        "ns = :ns",
        "bs = :bs",
        "l = :l",
        "m = :m",
        "nil = :nil",
        "size(emoji) = :two",
        "size(m) = n",
        "contains(s, :a)",
        "contains(ss, :ab)",
        "contains(ns, :one)",
        "NOT contains(ns, :nine)",
        "attribute_type(l, :L)",
        "attribute_type(m, :M)",
        "attribute_type(yes, :BOOL)",
        "contains(bs, :bytes)",
        "contains(l, :one_0)",
        "contains(l, :m)",
        "begins_with(b, :byte)",
        "l[2].a IN (:nine, :one_0)",
        "#dotted BETWEEN :one_0 AND :two",
        "digit <> :one",
        "big > :nine",
    ]);
    let found = disagreements(&lab_with_items().await, &conditions).await;
    assert_eq!(found, (Vec::new(), conditions.len()));
}

/// ministack answers most of these differently. `tests/aws` asks DynamoDB itself.
#[tokio::test]
async fn the_crate_and_dynamodb_agree_where_the_emulators_do_not() {
    let conditions = strings(&[
        "gone <> m.gone",
        "NOT (gone = m.gone)",
        "NOT (size(n) < :one)",
        "NOT (size(yes) < :one)",
        "NOT (begins_with(n, :digit))",
        "NOT (begins_with(b, :a))",
        "contains(b, :byte)",
        "NOT (contains(b, :a))",
        "contains(ns, :one_0)",
    ]);
    let found = disagreements(&lab_with_items().await, &conditions).await;
    assert_eq!(found, (Vec::new(), conditions.len()));
}
