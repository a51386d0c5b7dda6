//! The length of a claim, who may end it, and what happens meanwhile, in every mode.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use lambda_idempotency::{
    Claim, Clock as _, HandlerError, Idempotency, IdempotencyBuilder, Message, Transaction,
};
use lambda_runtime::LambdaEvent;
use tower_service::Service as _;
use tracing::Level;

use crate::support::{
    Bank, CONSUMER, HeldBank, Hold, Lab, Logs, ManualClock, Payment, context, one_payment, pay,
};

/// Delivers the payment with this much time, and drops the invocation in the middle of its handler
/// once the key is claimed, like a timeout.
async fn cut_off(lab: &Lab, builder: IdempotencyBuilder, time: Duration) {
    let hold = Hold::default();
    let tables = lab.tables.clone();
    let idempotency = builder.claim(Claim::First).build().unwrap();
    let service = idempotency.sqs(HeldBank {
        tables,
        hold: hold.clone(),
    });
    let context = context(lab.clock.now() + time);
    tokio::select! {
        _ = service.process(one_payment(), &context) => panic!("the handler was not held"),
        () = hold.reached() => {}
    }
}

/// Delivers the payment, and returns its outcome.
async fn deliver(lab: &Lab, idempotency: &Idempotency) -> Vec<String> {
    let service = idempotency.sqs(Bank(lab.tables.clone()));
    lab.process(&service, one_payment()).await.unwrap();
    lab.take_outcomes()
}

/// Returns the lease of the first claim since the last look at the wire, in milliseconds since the
/// epoch.
fn claimed_until(lab: &Lab) -> u64 {
    let sent = lab.wire.take_sent();
    assert_eq!(sent[0].operation, "PutItem");
    let lease = &sent[0].body["Item"]["in_progress_expiration"]["N"];
    lease.as_str().unwrap().parse().unwrap()
}

// Reported in: py#1038 (also py#738, powertools-lambda#53)
#[tokio::test]
async fn a_key_whose_attempt_was_cut_off_is_free_after_the_deadline() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    cut_off(&lab, lab.builder(), Duration::from_secs(1)).await;

    lab.clock.advance(Duration::from_millis(900));
    assert_eq!(deliver(&lab, &idempotency).await, ["m-1 in_progress"]);
    assert_eq!(lab.balance("a").await, 0);

    lab.clock.advance(Duration::from_millis(1_100));
    assert_eq!(deliver(&lab, &idempotency).await, ["m-1 completed"]);
    assert_eq!(lab.balance("a").await, 10);
}

// Reported in: ts#5675
#[tokio::test]
async fn a_refused_duplicate_leaves_the_owner_s_claim_alone() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let hold = Hold::default();
    let owner = lab.builder().claim(Claim::First).build().unwrap();
    let owner = owner.sqs(HeldBank {
        tables: lab.tables.clone(),
        hold: hold.clone(),
    });
    let context = context(lab.clock.now() + Duration::from_secs(30));
    let running = owner.process(one_payment(), &context);
    let meanwhile = async {
        hold.reached().await;
        let held = lab.record("m-1").await.unwrap();
        // The second one would run if the first one had deleted the owner's claim.
        for _ in 0..2 {
            assert_eq!(deliver(&lab, &idempotency).await, ["m-1 in_progress"]);
            assert_eq!(lab.record("m-1").await.unwrap(), held);
        }
        hold.let_go();
    };
    let (response, ()) = tokio::join!(running, meanwhile);
    assert!(response.unwrap().batch_item_failures.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 completed"]);
    assert_eq!(lab.balance("a").await, 10);
}

// Reported in: ts#3425
#[tokio::test]
async fn in_progress_and_duplicate_are_separate_outcomes_without_an_alarm() {
    let lab = Lab::new().await;
    let hold = Hold::default();
    let owner = lab.builder().claim(Claim::First).build().unwrap();
    let owner = owner.sqs(HeldBank {
        tables: lab.tables.clone(),
        hold: hold.clone(),
    });
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let logs = Logs::listen();
    let time = context(lab.clock.now() + std::time::Duration::from_secs(30));
    let running = owner.process(one_payment(), &time);
    let meanwhile = async {
        hold.reached().await;
        assert_eq!(lab.failures(&service, one_payment()).await, ["m-1"]);
        let told = lab.take_report();
        assert_eq!(told.outcome.as_str(), "in_progress");
        assert_eq!(told.reason, None);
        hold.let_go();
    };
    tokio::join!(running, meanwhile).0.unwrap();
    assert!(lab.failures(&service, one_payment()).await.is_empty());
    assert_eq!(lab.take_outcomes(), ["m-1 completed", "m-1 duplicate"]);
    // In progress, completed, duplicate: one line each, and none needs a person.
    assert_eq!(logs.levels(), [Level::INFO; 3], "{}", logs.text());
}

// Reported in: py#1745, py#1763, ts#1482
#[tokio::test]
async fn the_lease_is_the_invocation_s_deadline_without_user_code() {
    let lab = Lab::claiming_first().await;
    let mut service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let deadline = lab.clock.now() + Duration::from_millis(12_345);
    let event = LambdaEvent::new(one_payment(), context(deadline));
    let response = service.call(event).await.unwrap();
    assert!(response.batch_item_failures.is_empty());
    assert_eq!(claimed_until(&lab), lab.clock.millis() + 12_345);
}

/// Two workers whose clocks differ: the second delivery arrives while the first handler runs.
struct Skewed {
    lab: Lab,
    runs: Arc<AtomicU32>,
    second: Vec<String>,
    both: Vec<String>,
}

async fn with_a_second_clock(lab: Lab, by_seconds: i64) -> Skewed {
    let runs = Arc::new(AtomicU32::new(0));
    let hold = Hold::default();
    let handler = |hold: Option<Hold>| {
        let (tables, runs) = (lab.tables.clone(), Arc::clone(&runs));
        move |message: Message<Payment>| {
            let (tables, hold) = (tables.clone(), hold.clone());
            runs.fetch_add(1, Ordering::Relaxed);
            async move {
                if let Some(hold) = hold {
                    hold.here().await;
                }
                Ok::<Transaction, HandlerError>(pay(&tables, &message.body))
            }
        }
    };
    let clock: ManualClock = lab.clock.skewed(by_seconds);
    let there = lab.builder().clock(clock.clone()).build().unwrap();
    let first = lab.idempotency().sqs(handler(Some(hold.clone())));
    let second = there.sqs(handler(None));
    let time = Duration::from_secs(20);
    let (here, there) = (context(lab.clock.now() + time), context(clock.now() + time));
    let first = first.process(one_payment(), &here);
    let meanwhile = async {
        hold.reached().await;
        second.process(one_payment(), &there).await.unwrap();
        let told = lab.take_outcomes();
        hold.let_go();
        told
    };
    let (_, second) = tokio::join!(first, meanwhile);
    let both = lab.take_outcomes();
    Skewed {
        lab,
        runs,
        second,
        both,
    }
}

// Reported in: awslabs/amazon-dynamodb-lock-client#1, #34; cirello-io/dynamolock#778
#[tokio::test]
async fn a_worker_with_a_fast_clock_takes_over_and_still_one_attempt_commits() {
    let skewed = with_a_second_clock(Lab::new().await, 30).await;
    // Its clock shows that the lease has ended: it runs, and the first one's commit is refused.
    assert_eq!(skewed.second, ["m-1 completed"]);
    assert_eq!(skewed.both, ["m-1 duplicate"]);
    assert_eq!(skewed.runs.load(Ordering::Relaxed), 2);
    assert_eq!(skewed.lab.balance("a").await, 10);
    assert_eq!(skewed.lab.count(&skewed.lab.tables.payments).await, 1);
}

#[tokio::test]
async fn a_worker_with_a_slow_clock_waits_and_one_attempt_commits() {
    let skewed = with_a_second_clock(Lab::claiming_first().await, -30).await;
    assert_eq!(skewed.second, ["m-1 in_progress"]);
    assert_eq!(skewed.both, ["m-1 completed"]);
    assert_eq!(skewed.runs.load(Ordering::Relaxed), 1);
    assert_eq!(skewed.lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_claim_carries_a_token_and_the_completed_record_keeps_it() {
    let lab = Lab::claiming_first().await;
    let idempotency = lab.idempotency();
    deliver(&lab, &idempotency).await;
    let sent = lab.wire.take_sent();
    let token = sent[0].body["Item"]["claim_token"]["S"].as_str().unwrap();
    let record = lab.record("m-1").await.unwrap();
    assert_eq!(record["claim_token"].as_s().unwrap(), token);
    assert_eq!(record["id"].as_s().unwrap(), &format!("{CONSUMER}#m-1"));
    let completion = &sent[1].body["TransactItems"][0]["Update"];
    let condition = completion["ConditionExpression"].as_str().unwrap();
    assert!(condition.contains("claim_token = :token"), "{condition}");
    assert_eq!(
        completion["ExpressionAttributeValues"][":token"]["S"],
        token
    );
}
