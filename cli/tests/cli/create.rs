//! `table create` when replies are lost, and when the name is taken.

use serde_json::{Value, json};

use crate::support::{Endpoint, LOST, error};

const CREATE: [&str; 3] = ["table", "create", "records"];

fn ttl(attribute: &str) -> Value {
    json!({"TimeToLiveStatus": "ENABLED", "AttributeName": attribute})
}

/// Returns what DynamoDB tells about a table that was only begun.
fn begun() -> Value {
    json!({
        "Table": {
            "TableStatus": "ACTIVE",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
            "BillingModeSummary": {"BillingMode": "PAY_PER_REQUEST"},
            "DeletionProtectionEnabled": true,
            "GlobalSecondaryIndexes": [],
            "StreamSpecification": {"StreamEnabled": false},
        },
        "TimeToLiveDescription": {"TimeToLiveStatus": "DISABLED"},
        "Items": [{"id": {"S": "payments#p-1"}, "status": {"S": "COMPLETED"}}],
    })
}

#[test]
fn a_table_is_finished_after_lost_replies() {
    let mut state = begun();
    let endpoint = Endpoint::reading(move |operation, number, _| match operation {
        "CreateTable" if number == 0 => LOST,
        "CreateTable" => error("ResourceInUseException", "Table already exists"),
        "UpdateTimeToLive" if state == begun() => {
            state["TimeToLiveDescription"] = ttl("expiration");
            LOST
        }
        "UpdateTimeToLive" => error("ValidationException", "TimeToLive is already enabled"),
        _ => (200, state.to_string()),
    });
    for runs in 1..=2 {
        endpoint.run(&CREATE).expect(0, &["time to live"]);
        assert_eq!(endpoint.count("UpdateTimeToLive"), 2);
        assert_eq!(endpoint.count("UpdateContinuousBackups"), runs);
    }
}

#[test]
fn a_table_that_does_not_fit_is_left_alone() {
    for (pointer, value, why) in [
        ("/Table/KeySchema/0/AttributeName", json!("pk"), "its key"),
        (
            "/Table/AttributeDefinitions/0/AttributeType",
            json!("N"),
            "its key",
        ),
        ("/Table/BillingModeSummary", Value::Null, "on demand"),
        (
            "/Table/DeletionProtectionEnabled",
            json!(false),
            "protection",
        ),
        ("/Table/GlobalSecondaryIndexes", json!([{}]), "an index"),
        (
            "/Table/StreamSpecification/StreamEnabled",
            json!(true),
            "a stream",
        ),
        ("/TimeToLiveDescription", ttl("ends"), "another attribute"),
        ("/Items/0/status/S", json!("SHIPPED"), "not records"),
        ("/Items/0/id/S", json!("order-1"), "not records"),
        (
            "/Items/0",
            json!({"id": {"S": "ORDER#1"}, "status": {"S": "COMPLETED"}, "amount": {"N": "4"}}),
            "not records",
        ),
    ] {
        let mut state = begun();
        *state.pointer_mut(pointer).unwrap() = value;
        let endpoint = Endpoint::new(move |operation, _| match operation {
            "CreateTable" => error("ResourceInUseException", "Table already exists"),
            _ => (200, state.to_string()),
        });
        endpoint.run(&CREATE).expect(2, &[why]);
        assert!(!endpoint.operations().concat().contains("Update"));
    }
}

#[test]
fn a_business_item_behind_many_records_gets_no_time_to_live() {
    let endpoint = Endpoint::reading(|operation, _, request| {
        let mut state = begun();
        match operation {
            "CreateTable" => return error("ResourceInUseException", "Table already exists"),
            _ if request["ExclusiveStartKey"].is_null() => {
                state["LastEvaluatedKey"] = json!({"id": {"S": "a"}})
            }
            _ => state["Items"][0]["id"]["S"] = json!("coupon-1"),
        }
        (200, state.to_string())
    });
    endpoint.run(&CREATE).expect(2, &["not records"]);
}

#[test]
fn a_business_table_is_not_adopted_for_its_time_to_live() {
    let mut state = begun();
    state["TimeToLiveDescription"] = ttl("expiration");
    state["Items"][0]["id"]["S"] = json!("offer-1");
    let endpoint = Endpoint::new(move |operation, _| match operation {
        "CreateTable" => error("ResourceInUseException", "Table already exists"),
        _ => (200, state.to_string()),
    });
    endpoint.run(&CREATE).expect(2, &["not records"]);
    assert!(!endpoint.operations().concat().contains("Update"));
}
