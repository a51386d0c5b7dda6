//! The claims of several messages in one request: each message gets the answer that it would have got alone.

mod faults;

use lambda_idempotency::store::AttributeNames;
use lambda_idempotency::{Clock as _, HandlerError, Key, Message, Outcome, Transaction};
use serde_json::{Value, json};

use crate::cost::groups::commits::{assert_paid_once, bank, bank_on, ids, own};
use crate::support::{CLAIM_GROUP, COMMIT, Fault, Lab, Logs, Record, batch, number, text};

const READ_GROUP: &str = "BatchGetItem";

/// Returns the answer to a group of four claims in which the second has this error.
fn second_has(code: &str) -> Fault {
    let claimed = json!({ "TableName": "records" });
    let failed = json!({ "Error": { "Code": code, "Message": "injected" } });
    let responses = [claimed.clone(), failed, claimed.clone(), claimed];
    Fault::AnswerInstead(200, json!({ "Responses": responses }))
}

fn payments(ids: &[String]) -> lambda_idempotency::SqsBatch {
    batch(ids.iter().map(|id| own(id)))
}

fn requests(lab: &Lab) -> u32 {
    lab.take_reports().iter().map(|told| told.requests).sum()
}

/// Puts a record of another attempt whose lease ends at this time.
async fn put_claimed(lab: &Lab, key: &str, lease_end: u64) {
    let record = [
        ("status", text("INPROGRESS")),
        ("claim_token", text("another")),
        ("in_progress_expiration", number(lease_end)),
        ("expiration", number(lease_end / 1_000 + 3_600)),
    ];
    lab.put_record(key, &record).await;
}

fn now_millis(lab: &Lab) -> u64 {
    let now = lab.clock.now().duration_since(std::time::UNIX_EPOCH);
    u64::try_from(now.unwrap().as_millis()).unwrap()
}

#[tokio::test]
async fn ten_new_messages_take_two_requests_and_ten_duplicates_two() {
    let lab = Lab::claiming_in_groups().await;
    let service = bank(&lab);
    let all = ids(0..10);

    assert!(lab.failures(&service, payments(&all)).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [CLAIM_GROUP, COMMIT]);
    assert_eq!(requests(&lab), 2);
    assert_paid_once(&lab, &all).await;

    assert!(lab.failures(&service, payments(&all)).await.is_empty());
    assert_eq!(lab.wire.take_operations(), [CLAIM_GROUP, READ_GROUP]);
    assert!(
        lab.take_outcomes()
            .iter()
            .all(|told| told.ends_with("duplicate"))
    );

    // Half of them are duplicates.
    assert!(
        lab.failures(&service, payments(&ids(5..15)))
            .await
            .is_empty()
    );
    assert_eq!(
        lab.wire.take_operations(),
        [CLAIM_GROUP, READ_GROUP, COMMIT]
    );
    assert_paid_once(&lab, &ids(0..15)).await;
}

#[tokio::test]
async fn a_hundred_messages_at_once_are_four_groups_of_claims() {
    let lab = Lab::claiming_in_groups().await;
    let all = ids(0..100);
    let service = bank(&lab).concurrency(100);
    assert!(lab.failures(&service, payments(&all)).await.is_empty());
    let operations = lab.wire.take_operations();
    let claims = operations.iter().filter(|sent| *sent == CLAIM_GROUP);
    assert_eq!(claims.count(), 4);
    assert!(
        !operations.contains(&"PutItem".to_owned()),
        "{operations:?}"
    );
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn a_request_takes_25_claims() {
    for (count, operations) in [(25, 1), (26, 2)] {
        let lab = Lab::claiming_in_groups().await;
        let all = ids(0..count);
        let service = bank(&lab).concurrency(count);
        assert!(lab.failures(&service, payments(&all)).await.is_empty());
        let mut claims = lab.wire.take_sent();
        claims.retain(|sent| sent.operation != COMMIT);
        let size = |body: &Value| body["Statements"].as_array().map_or(1, Vec::len);
        let largest = claims.iter().map(|sent| size(&sent.body)).max();
        assert_eq!((claims.len(), largest), (operations, Some(25)));
        assert_paid_once(&lab, &all).await;
    }
}

#[tokio::test]
async fn one_duplicate_among_new_messages_is_shown_by_its_own_claim() {
    let lab = Lab::claiming_in_groups().await;
    let service = bank(&lab);
    assert!(
        lab.failures(&service, payments(&ids(0..1)))
            .await
            .is_empty()
    );
    assert_eq!(lab.wire.take_operations(), ["PutItem", COMMIT]);
    assert!(
        lab.failures(&service, payments(&ids(0..4)))
            .await
            .is_empty()
    );
    assert_eq!(lab.wire.take_operations(), [CLAIM_GROUP, "PutItem", COMMIT]);
    assert_paid_once(&lab, &ids(0..4)).await;
}

#[tokio::test]
async fn records_whose_leases_have_ended_are_taken_over_one_by_one() {
    let lab = Lab::claiming_in_groups().await;
    let all = ids(0..10);
    for id in &all {
        put_claimed(&lab, id, now_millis(&lab) - 1).await;
    }
    assert!(lab.failures(&bank(&lab), payments(&all)).await.is_empty());
    let operations = lab.wire.take_operations();
    // One claim each, as without groups, and two requests more.
    assert_eq!(operations[..2], [CLAIM_GROUP, READ_GROUP]);
    assert_eq!(operations[2..12], ["PutItem"; 10]);
    assert_eq!(operations[12..], [COMMIT]);
    assert_paid_once(&lab, &all).await;
}

#[tokio::test]
async fn records_in_the_way_mean_what_they_mean_to_one_claim() {
    let lab = Lab::claiming_in_groups().await;
    let service = bank(&lab);
    assert!(
        lab.failures(&service, batch([own("p-0"), own("p-1")]))
            .await
            .is_empty()
    );
    put_claimed(&lab, "p-2", now_millis(&lab) + 60_000).await;
    lab.put_record("p-3", &[("status", text("UNHEARD_OF"))])
        .await;
    let past = [("status", text("COMPLETED")), ("expiration", number(1))];
    lab.put_record("p-4", &past).await;
    let past = [("status", text("UNHEARD_OF")), ("expiration", number(1))];
    lab.put_record("p-6", &past).await;
    lab.take_reports();
    let other_payload = json!({ "id": "p-1", "account": "account-p-1", "amount": 11 });
    let records = [
        own("p-0"),
        Record::new("p-1", other_payload),
        own("p-2"),
        own("p-3"),
        own("p-4"),
        own("p-5"),
        own("p-6"),
    ];
    let mut failures = lab.failures(&service, batch(records)).await;
    failures.sort();
    assert_eq!(failures, ["p-1", "p-2", "p-3"]);
    let mut told = lab.take_outcomes();
    told.sort();
    let expected = [
        "p-0 duplicate",
        "p-1 failed payload_mismatch",
        "p-2 in_progress",
        "p-3 failed store",
        "p-4 completed",
        "p-5 completed",
        "p-6 completed",
    ];
    assert_eq!(told, expected);
}

#[tokio::test]
async fn each_message_is_refused_by_its_own_record_in_whatever_order_they_are_read() {
    let lab = Lab::claiming_in_groups().await;
    let later = now_millis(&lab) + 60_000;
    let record = |id: &str, status: &str| {
        json!({
            "id": { "S": format!("tests#{id}") },
            "status": { "S": status },
            "in_progress_expiration": { "N": later.to_string() },
            "expiration": { "N": later.to_string() },
        })
    };
    for id in ["p-0", "p-1"] {
        put_claimed(&lab, id, later).await;
    }
    let read = [record("p-1", "COMPLETED"), record("p-0", "INPROGRESS")];
    let answer = json!({ "Responses": { lab.tables.records.as_str(): read } });
    lab.wire.next(READ_GROUP, Fault::Answer(200, answer));

    let failures = lab.failures(&bank(&lab), payments(&ids(0..2))).await;

    assert_eq!(failures, ["p-0"]);
    let sent = lab.wire.take_sent();
    let read = sent.iter().find(|sent| sent.operation == READ_GROUP);
    let asked = &read.unwrap().body["RequestItems"][&lab.tables.records];
    assert_eq!(asked["ConsistentRead"], true);
}

#[tokio::test]
async fn any_layout_of_the_table_is_claimed_in_groups() {
    let lab = Lab::claiming_in_groups().await;
    let table = lab.create_table("composite", &["p k", "it's"]).await;
    let names = AttributeNames::default()
        .status("the \"status\"")
        .lease("lease's end");
    let store = lambda_idempotency::DynamoDbStore::new(lab.client.clone(), &table)
        .attribute_names(names)
        .composite_key("p k", "records", "it's");
    let service = bank_on(&lab, store);
    for _ in 0..2 {
        assert!(
            lab.failures(&service, payments(&ids(0..3)))
                .await
                .is_empty()
        );
    }
    let expected = [CLAIM_GROUP, COMMIT, CLAIM_GROUP, READ_GROUP];
    assert_eq!(lab.wire.take_operations(), expected);
    assert_eq!(lab.count(&table).await, 3);
    assert_eq!(lab.count(&lab.tables.payments).await, 3);
}

#[tokio::test]
async fn a_table_that_is_named_by_its_arn_gets_single_claims() {
    let lab = Lab::claiming_in_groups().await;
    let logs = Logs::listen();
    let arn = "arn:aws:dynamodb:eu-west-1:000000000000:table/records";
    let store = lambda_idempotency::DynamoDbStore::new(lab.client.clone(), arn);
    // The emulator knows no such table, so only the operations count here.
    lab.failures(&bank_on(&lab, store), payments(&ids(0..2)))
        .await;
    let operations = lab.wire.take_operations();
    assert!(
        !operations.contains(&CLAIM_GROUP.to_owned()),
        "{operations:?}"
    );
    assert!(logs.text().contains("give the store the table's name"));
}

#[tokio::test]
async fn steps_continue_in_records_that_were_claimed_in_groups() {
    let lab = Lab::claiming_in_groups().await;
    let idempotency = lab.builder().strict_steps().build().unwrap();
    let service = idempotency
        .sqs(async |message: Message<Value>| {
            let receive = message.delivery().receive_count();
            let call = async |_| Ok::<_, HandlerError>(receive);
            let charged_on = message.step("charge", call).await?;
            match receive {
                Some(1) => Err(HandlerError::from("after the charge")),
                _ => Ok(Transaction::new().returning(charged_on)),
            }
        })
        .key(Key::message_id());
    let receive = |count: &str| {
        let records = (0..3).map(|n| {
            Record::new(&format!("m-{n}"), json!(n)).attribute("ApproximateReceiveCount", count)
        });
        batch(records)
    };
    assert_eq!(lab.failures(&service, receive("1")).await.len(), 3);
    assert_eq!(lab.wire.take_operations()[0], CLAIM_GROUP);
    lab.take_reports();
    assert!(lab.failures(&service, receive("2")).await.is_empty());
    for told in lab.take_reports() {
        assert_eq!(told.outcome, Outcome::Completed);
        assert_eq!(told.result.as_deref(), Some("1"), "it was called again");
    }
}
