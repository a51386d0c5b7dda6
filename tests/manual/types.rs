//! The table of "DynamoDB's types in Rust" in `docs/types.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use bigdecimal::BigDecimal;
use lambda_idempotency::stream::{Change, Changed, StreamEvent};
use lambda_idempotency::{
    Error, ErrorKind, HandlerError, Number, Snapshot, Transaction, Update, Write,
};
use lambda_idempotency_testing::{Sandbox, TestError, sqs};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use serde_json::{Value, json};

use crate::support::{Item, scan};

/// Returns the item `i-1` with these attributes, which are written with DynamoDB's types.
pub fn item(attributes: &Value) -> Item {
    let mut attributes = attributes.clone();
    attributes["id"] = json!({ "S": "i-1" });
    let item: serde_dynamo::Item = serde_json::from_str(&attributes.to_string()).unwrap();
    item.into()
}

/// Returns the event for the insertion of the item `i-1` with these attributes.
pub fn insertion(attributes: &Value) -> Result<StreamEvent, TestError> {
    let image = serde_dynamo::Item::from(item(attributes));
    let record = json!({
        "eventID": uuid::Uuid::new_v4().to_string(),
        "eventName": "INSERT",
        "eventSource": "aws:dynamodb",
        "eventSourceARN": "arn:aws:dynamodb:eu-west-1:123456789012:table/source/stream/1",
        "dynamodb": { "Keys": { "id": { "S": "i-1" } }, "NewImage": image, "SequenceNumber": "100" },
    });
    let event = json!({ "Records": [record] });
    Ok(serde_json::from_str(&event.to_string())?)
}

/// A table with one item, and with an index on its attribute `supplier`.
struct Table(Sandbox);

impl Table {
    async fn new() -> Result<Self, TestError> {
        let sandbox = Sandbox::builder()
            .table("items", ["id"])
            .table("archive", ["id"]);
        let sandbox = sandbox.index("items", "by_supplier", ["supplier"]);
        Ok(Self(sandbox.start().await?))
    }

    fn get(&self) -> GetItemFluentBuilder {
        let get = self.0.client().get_item().table_name("items");
        get.key("id", AttributeValue::S("i-1".to_owned()))
    }

    async fn store(&self, attributes: &Value) -> Result<(), TestError> {
        let put = self.0.client().put_item().table_name("items");
        put.set_item(Some(item(attributes))).send().await?;
        Ok(())
    }

    async fn assert_has(&self, attributes: &Value) -> Result<(), TestError> {
        let mut stored = self.get().send().await?.item.ok_or("no item")?;
        for value in stored.values_mut() {
            match value {
                AttributeValue::Ss(set) | AttributeValue::Ns(set) => set.sort(),
                AttributeValue::Bs(set) => set.sort_by_key(|bytes| bytes.as_ref().to_vec()),
                _ => {}
            }
        }
        assert_eq!(stored, item(attributes));
        Ok(())
    }

    async fn commit(&self, write: Write) -> Result<(), Error> {
        self.commit_all(Transaction::new().write(write)).await
    }

    async fn commit_all(&self, transaction: Transaction) -> Result<(), Error> {
        let key = uuid::Uuid::new_v4().to_string();
        let deadline = self.0.now() + Duration::from_secs(30);
        let work = async |_| Ok(transaction);
        let idempotency = self.0.idempotency().build()?;
        idempotency.run(key, &(), deadline, work).await.map(drop)
    }
}

/// A type together with the item's key, which a put needs.
#[derive(Serialize)]
struct WithKey<T> {
    id: &'static str,
    #[serde(flatten)]
    rest: T,
}

/// Delivers a stream record with these attributes to a handler that reads a `T`, and puts it.
async fn put_from_stream<T>(table: &Table, attributes: &Value) -> Result<(), TestError>
where
    T: DeserializeOwned + Serialize + Send + 'static,
{
    let put = async |message: Changed<T>| match message.body {
        Change::Insert(rest) => Ok(Transaction::new().put("items", WithKey { id: "i-1", rest })),
        _ => Err("not an insertion".into()),
    };
    let service = table.0.idempotency().build()?.dynamodb_stream(put);
    let context = sqs::context(table.0.now() + Duration::from_secs(30));
    service.process(insertion(attributes)?, &context).await?;
    Ok(())
}

/// Asserts that a `T` writes `stored` back as it is, and that it saves `change` as `changed`.
async fn assert_keeps<T>(stored: Value, change: fn(&mut T), changed: Value) -> Result<(), TestError>
where
    T: DeserializeOwned + Serialize + Send + 'static,
{
    let table = Table::new().await?;
    put_from_stream::<T>(&table, &stored).await?;
    table.assert_has(&stored).await?;

    table.store(&stored).await?;
    let (read, snapshot) = Snapshot::<T>::read(table.get()).await?;
    let mut read = read.ok_or("no item")?;
    table.commit(snapshot.replace(&read)).await?;
    table.assert_has(&stored).await?;

    change(&mut read);
    table.commit(snapshot.save(&read)).await?;
    table.assert_has(&changed).await
}

/// Tests a row of the table: a field of this type and with this marker keeps the first value, and
/// saves the change as the second value.
macro_rules! row {
    ($name:ident: $(#[serde($($marker:tt)*)])? $type:ty, $stored:tt, $change:expr, $changed:tt) => {
        #[tokio::test]
        async fn $name() -> Result<(), TestError> {
            #[derive(Deserialize, Serialize)]
            struct Row {
                $(#[serde($($marker)*)])?
                value: $type,
            }

            let marker = concat!($(" `", stringify!($($marker)*), "`")?);
            crate::page_has("types.md", &format!("| `{}` |{marker} |", stringify!($type)));
            let change = |row: &mut Row| {
                let change: fn(&mut $type) = $change;
                change(&mut row.value);
            };
            assert_keeps(json!({ "value": $stored }), change, json!({ "value": $changed })).await
        }
    };
}

row!(a_decimal: #[serde(with = "lambda_idempotency::number")] BigDecimal,
    { "N": "12345678901234567890.123456789012345678" },
    |decimal| *decimal += 1,
    { "N": "12345678901234567891.123456789012345678" });

row!(a_long_integer: Number<i128>,
    { "N": "-99999999999999999999999999999999999999" },
    |integer| integer.0 += 1,
    { "N": "-99999999999999999999999999999999999998" });

row!(a_string_set: #[serde(with = "serde_dynamo::string_set")] BTreeSet<String>,
    { "SS": ["a", "b"] },
    |set| set.extend(["c".to_owned()]),
    { "SS": ["a", "b", "c"] });

row!(a_number_set: #[serde(with = "serde_dynamo::number_set")] BTreeSet<i64>,
    { "NS": ["-1", "9007199254740993"] },
    |set| set.extend([2]),
    { "NS": ["-1", "2", "9007199254740993"] });

row!(a_binary_set: #[serde(with = "serde_dynamo::binary_set")] BTreeSet<ByteBuf>,
    { "BS": ["/wA="] },
    |set| set.extend([ByteBuf::from([0])]),
    { "BS": ["AA==", "/wA="] });

row!(binary_data: ByteBuf, { "B": "/w==" }, |bytes| bytes.push(0), { "B": "/wA=" });

row!(a_time_of_another_language: String,
    { "S": "2026-01-05T09:00:05.000Z" },
    |time| *time = "2026-01-05T09:00:06+00:00".to_owned(),
    { "S": "2026-01-05T09:00:06+00:00" });

row!(null_for_an_empty_list: Option<Vec<String>>,
    { "NULL": true },
    |list| list.get_or_insert_default().push("a".to_owned()),
    { "L": [{ "S": "a" }] });

row!(a_flag_as_a_number: u8, { "N": "0" }, |flag| *flag = 1, { "N": "1" });

#[derive(Deserialize, Serialize)]
struct Held<T> {
    value: T,
}

#[tokio::test]
async fn a_map_with_unknown_members() -> Result<(), TestError> {
    #[derive(Deserialize, Serialize)]
    struct Address {
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
        city: String,
    }

    let address = |city| {
        let floors = json!([{ "N": "123456789.012345" }, { "NULL": true }, { "BOOL": false }]);
        let unknown = json!({ "M": { "name": { "S": "x" }, "floors": { "L": floors } } });
        json!({ "value": { "M": { "city": { "S": city }, "building": unknown } } })
    };
    let change = |address: &mut Held<Address>| address.value.city = "Oslo".to_owned();
    assert_keeps(address("Rome"), change, address("Oslo")).await
}

#[tokio::test]
async fn a_number_set_with_fractions() -> Result<(), TestError> {
    #[derive(Deserialize, Serialize)]
    struct Sizes(#[serde(with = "serde_dynamo::number_set")] Vec<f64>);

    let sizes = |all: &[&str]| json!({ "value": { "NS": all } });
    let change = |sizes: &mut Held<Sizes>| sizes.value.0.push(2.5);
    assert_keeps(sizes(&["0.1"]), change, sizes(&["0.1", "2.5"])).await
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Product {
    #[serde(with = "lambda_idempotency::number")]
    price: BigDecimal,
    #[serde(with = "serde_dynamo::string_set")]
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    supplier: Option<String>,
}

#[tokio::test]
async fn an_index_key_and_a_set_can_be_absent() -> Result<(), TestError> {
    let price = json!({ "N": "19.99" });
    let without = json!({ "price": price });
    let with = json!({ "price": price, "tags": { "SS": ["tea"] }, "supplier": { "S": "s-1" } });
    let add = |product: &mut Product| {
        product.tags.insert("tea".to_owned());
        product.supplier = Some("s-1".to_owned());
    };
    assert_keeps(without.clone(), add, with.clone()).await?;
    let remove = |product: &mut Product| (product.tags, product.supplier) = Default::default();
    assert_keeps(with, remove, without).await
}

#[tokio::test]
async fn a_plain_option_is_refused_in_the_key_of_an_index() -> Result<(), TestError> {
    #[derive(Deserialize, Serialize)]
    struct Plain {
        supplier: Option<String>,
    }

    let table = Table::new().await?;
    let (_, snapshot) = Snapshot::<Plain>::read(table.get()).await?;
    let refused = table.commit(snapshot.save(&Plain { supplier: None })).await;
    assert_eq!(refused.unwrap_err().kind(), ErrorKind::Commit);
    Ok(())
}

/// The page warns of this.
#[tokio::test]
async fn a_put_turns_a_set_into_a_list() -> Result<(), TestError> {
    let table = Table::new().await?;
    let set = json!({ "value": { "SS": ["a"] } });
    put_from_stream::<Held<BTreeSet<String>>>(&table, &set).await?;
    let list = json!({ "value": { "L": [{ "S": "a" }] } });
    table.assert_has(&list).await
}

#[tokio::test]
async fn the_map_of_the_sdk_keeps_a_set_of_long_numbers() -> Result<(), TestError> {
    let long = "0.12345678901234567890123";
    let table = Table::new().await?;
    table.store(&json!({ "value": { "NS": [long] } })).await?;
    let (read, snapshot) = Snapshot::read_map(table.get(), &["value"]).await?;
    let mut read = read.ok_or("no item")?;
    if let Some(AttributeValue::Ns(set)) = read.get_mut("value") {
        set.push("1".to_owned());
    }
    table.commit(snapshot.save(&read)).await?;
    let changed = json!({ "value": { "NS": [long, "1"] } });
    table.assert_has(&changed).await
}

#[tokio::test]
async fn a_struct_keeps_what_a_json_value_loses() -> Result<(), TestError> {
    let (table, long) = (Table::new().await?, "1234.123456789012345678");
    let rest = Product {
        price: long.parse()?,
        tags: ["tea".to_owned()].into(),
        supplier: None,
    };
    let product = WithKey { id: "i-1", rest };
    table
        .commit_all(Transaction::new().put("items", &product))
        .await?;
    table
        .assert_has(&json!({ "price": { "N": long }, "tags": { "SS": ["tea"] } }))
        .await?;

    table
        .commit_all(Transaction::new().put("items", json!(product)))
        .await?;
    let rounded = json!({ "N": "1234.1234567890124" });
    table
        .assert_has(&json!({ "price": rounded, "tags": { "L": [{ "S": "tea" }] } }))
        .await
}

#[tokio::test]
async fn a_number_field_converts_a_stored_string_that_you_change() -> Result<(), TestError> {
    let table = Table::new().await?;
    table.store(&json!({ "price": { "S": "9.5" } })).await?;
    for (raise, stored) in [(0, json!({ "S": "9.5" })), (1, json!({ "N": "10.5" }))] {
        let (product, snapshot) = Snapshot::<Product>::read(table.get()).await?;
        let mut product = product.ok_or("no item")?;
        product.price += raise;
        table.commit(snapshot.save(&product)).await?;
        table.assert_has(&json!({ "price": stored })).await?;
    }
    Ok(())
}

async fn archive(client: &Client, id: AttributeValue) -> Result<Transaction, HandlerError> {
    let get = client.get_item().table_name("items").key("id", id.clone());
    let Some(item) = get.consistent_read(true).send().await?.item else {
        return Ok(Transaction::new());
    };
    let (_, snapshot) = Snapshot::of_map("items", [("id", id)], Some(item.clone()), &[])?;
    let copy = client.put_item().table_name("archive").set_item(Some(item));
    Ok(Transaction::new().write(copy).write(snapshot.delete()))
}

#[tokio::test]
async fn an_unknown_item_is_archived_whole_and_as_it_is_at_the_commit() -> Result<(), TestError> {
    let table = Table::new().await?;
    let (client, id) = (table.0.client(), AttributeValue::S("i-1".to_owned()));
    let stored = |state| {
        json!({
            "state": { "S": state }, "sizes": { "NS": ["0.12345678901234567890123"] },
            "logo": { "B": "/wA=" }, "a.b": { "NULL": true },
        })
    };
    table.store(&stored("old")).await?;
    let (named_only, _) = Snapshot::read_map(table.get(), &[]).await?;
    assert_eq!(named_only, Some(item(&json!({}))));

    let overtaken = archive(&client, id.clone()).await.unwrap();
    table.store(&stored("new")).await?;
    assert_eq!(
        table.commit_all(overtaken).await.unwrap_err().kind(),
        ErrorKind::Condition
    );
    // The second call finds no item.
    for _ in 0..2 {
        table
            .commit_all(archive(&client, id.clone()).await.unwrap())
            .await?;
        assert_eq!(scan(&table.0, "archive").await?, [item(&stored("new"))]);
        assert_eq!(scan(&table.0, "items").await?, []);
    }
    Ok(())
}

/// `docs/contention.md` and `docs/streams.md` say this.
#[tokio::test]
async fn increment_takes_a_name_and_set_takes_a_path() -> Result<(), TestError> {
    let table = Table::new().await?;
    table.store(&json!({ "stats": { "M": {} } })).await?;
    let update = || Update::of("items").key("id", "i-1");
    table
        .commit(update().increment("stats.views", 5).into())
        .await?;
    let nested = update().set("stats.views = if_not_exists(stats.views, :zero) + :n");
    table
        .commit(nested.value(":zero", 0).value(":n", 1).into())
        .await?;
    table
        .assert_has(
            &json!({ "stats.views": { "N": "5" }, "stats": { "M": { "views": { "N": "1" } } } }),
        )
        .await
}
