//! Tables that don't exist, are not allowed, or belong to something else.

use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::store::AttributeNames;
use lambda_idempotency::{
    DynamoDbStore, ErrorKind, HandlerError, Key, Message, Reason, Snapshot, SqsBatch, Transaction,
};
use serde_json::json;

use crate::support::{
    Bank, COMMIT, Fault, Lab, Logs, Payment, Record, Reported, batch, one_payment, pay,
    unusable_kms_key,
};

fn payments(count: usize) -> SqsBatch {
    batch((1..=count).map(|n| Record::payment(&format!("m-{n}"), &format!("p-{n}"))))
}

/// Delivers one payment on this store, and asserts that it fails for this reason and leaves
/// nothing.
async fn not_claimed(lab: &Lab, store: DynamoDbStore, reason: Reason) -> Reported {
    let idempotency = lab.builder_on(store).build().unwrap();
    let service = idempotency.sqs(Bank(lab.tables.clone()));
    assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
    assert_eq!(lab.balance("a").await, 0);
    let report = lab.take_report();
    assert_eq!(report.reason, Some(reason), "{:?}", report.error);
    report
}

#[tokio::test]
async fn an_idempotency_table_that_does_not_exist_is_named_and_nothing_is_written() {
    let lab = Lab::new().await;
    let store = DynamoDbStore::new(lab.client.clone(), "idempotence");
    let told = not_claimed(&lab, store, Reason::Store).await.error.unwrap();
    assert!(told.contains("ResourceNotFoundException"), "{told}");
    assert!(told.contains("check the table's name"), "{told}");
    assert!(told.contains("idempotence\""), "{told}");
}

#[tokio::test]
async fn an_idempotency_table_with_another_key_is_named_and_nothing_is_written() {
    let lab = Lab::new().await;
    let names = AttributeNames::default().id("record");
    let store = lab.store().attribute_names(names);
    // As a code of the request, or of the record's own write in a transaction.
    let reason = match lab.runs_before_it_claims() {
        false => Reason::Store,
        true => Reason::Commit,
    };
    let told = not_claimed(&lab, store, reason).await.error.unwrap();
    assert!(told.contains("Validation"), "{told}");
    let table = format!("the table {:?}", lab.tables.records);
    assert!(told.contains(&table), "{told}");
}

#[tokio::test]
async fn a_role_that_may_not_claim_gets_the_missing_permission_named() {
    let lab = Lab::new().await;
    lab.wire
        .always(lab.takes_the_key(), Fault::code("AccessDeniedException"));
    let report = not_claimed(&lab, lab.store(), Reason::Store).await;
    let told = report.error.unwrap();
    assert!(told.contains("injected AccessDeniedException"), "{told}");
    assert!(told.contains("allow the function's role"), "{told}");
    assert!(told.contains("dynamodb:PutItem"), "{told}");
}

/// Returns the report about a message if the store gives this answer.
async fn told_of(code: &str, message: &str) -> String {
    let lab = Lab::new().await;
    let answer = json!({ "__type": code, "message": message });
    lab.wire
        .always(lab.takes_the_key(), Fault::Answer(400, answer));
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
    lab.take_report().error.unwrap()
}

#[tokio::test]
async fn a_forbidden_kms_key_is_distinguished_from_a_table() {
    let kms = "KMS key access denied error: com.amazonaws.services.kms.model.AWSKMSException: The \
         ciphertext refers to a customer master key that does not exist, does not exist in this \
         region, or you are not allowed to access.";
    let told = told_of("AccessDeniedException", kms).await;
    assert!(told.contains("kms:Decrypt"), "{told}");
    assert!(!told.contains("dynamodb:"), "{told}");
    let code = "InaccessibleEncryptionCredentialsException";
    let told = told_of(code, "the key is not usable").await;
    assert!(told.contains("is enabled"), "{told}");
}

#[tokio::test]
async fn an_unusable_kms_key_is_a_failure_of_the_store() {
    for fault in unusable_kms_key() {
        let lab = Lab::new().await;
        lab.store_fails(&fault);
        let report = not_claimed(&lab, lab.store(), Reason::Store).await;
        let told = report.error.unwrap();
        assert!(told.contains("is enabled"), "{told}");
    }
}

#[tokio::test]
async fn throttling_is_blamed_on_kms_only_if_dynamodb_names_it() {
    for code in ["ThrottlingException", "RequestLimitExceeded"] {
        let told = told_of(code, "KMS request rate exceeded").await;
        assert!(told.contains("ask for a higher quota"), "{told}");
        let told = told_of(code, "request rate exceeded").await;
        assert!(told.contains(code) && !told.contains("KMS"), "{told}");
    }
}

#[tokio::test]
async fn the_store_s_key_settings_are_advised_only_if_the_key_of_a_record_may_be_wrong() {
    let wrong_key = "The provided key element does not match the schema";
    let too_large = "Item size has exceeded the maximum allowed size";
    let (first, at_commit) = (Lab::claiming_first().await, Lab::claiming_at_commit().await);
    for (lab, operation, message, is_advised) in [
        (&first, "PutItem", wrong_key, true),
        (&first, "PutItem", too_large, false),
        // The claim has shown that the record's key is right.
        (&first, COMMIT, wrong_key, false),
        (&at_commit, COMMIT, wrong_key, true),
        (&at_commit, COMMIT, too_large, false),
    ] {
        let answer = json!({ "__type": "ValidationException", "message": message });
        lab.wire.next(operation, Fault::Answer(400, answer));
        let told = lab.pay(&lab.idempotency()).await.unwrap_err().to_string();
        assert!(told.contains("ValidationException"), "{told}");
        let advises = told.contains("`DynamoDbStore::composite_key`");
        assert_eq!(advises, is_advised, "{operation}: {told}");
        assert_eq!((lab.records().await, lab.balance("a").await), (0, 0));
    }
}

#[tokio::test]
async fn a_denied_action_is_shown_with_its_name_and_table() {
    let denied = "User: arn:aws:sts::1:assumed-role/r/f is not authorized to perform: \
         dynamodb:UpdateItem on resource: arn:aws:dynamodb:eu-west-1:1:table/accounts because no \
         identity-based policy allows the dynamodb:UpdateItem action";
    let told = told_of("AccessDeniedException", denied).await;
    let advice = "allow the function's role this action";
    assert!(told.contains(denied) && told.contains(advice), "{told}");
}

#[tokio::test]
async fn the_advice_on_a_denial_names_the_policy_of_a_vpc_endpoint() {
    let denied = "User: arn:aws:sts::1:assumed-role/r/f is not authorized to perform: \
         dynamodb:PutItem on resource: arn:aws:dynamodb:eu-west-1:1:table/records";
    let told = told_of("AccessDeniedException", denied).await;
    assert!(told.contains("a VPC endpoint's policy"), "{told}");
}

#[tokio::test]
async fn a_role_that_may_not_commit_leaves_no_record_and_no_writes() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.wire
        .next("TransactWriteItems", Fault::code("AccessDeniedException"));
    assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!(report.reason.unwrap().as_str(), "store");
    let told = report.error.unwrap();
    assert!(told.contains("allow the function's role"), "{told}");
    assert_eq!(lab.records().await, 0);
    assert_eq!(lab.count(&lab.tables.payments).await, 0);
    // Once access is allowed, the message runs when it is delivered again.
    assert!(lab.failures(&service, payments(1)).await.is_empty());
    assert_eq!(lab.balance("a").await, 10);
}

#[tokio::test]
async fn a_role_that_may_not_release_still_reports_the_first_error() {
    let lab = Lab::new().await;
    let service = lab
        .idempotency()
        .sqs(|_: Message<Payment>| async { Err::<(), HandlerError>("no funds".into()) });
    lab.wire
        .next("DeleteItem", Fault::code("AccessDeniedException"));
    assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
    let report = lab.take_report();
    assert_eq!(report.reason.unwrap().as_str(), "handler");
    assert!(report.error.unwrap().contains("no funds"));
    // The claim ends with its lease.
    lab.clock.advance(std::time::Duration::from_secs(31));
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    assert!(lab.failures(&service, payments(1)).await.is_empty());
}

/// Returns DynamoDB's answer to a role that lacks this action.
fn denial_of(action: &str) -> Fault {
    let message = format!("User: f is not authorized to perform: dynamodb:{action} on resource: t");
    let answer = json!({ "__type": "AccessDeniedException", "message": message });
    Fault::Answer(400, answer)
}

#[tokio::test]
async fn a_denied_request_of_the_handler_has_the_reason_handler_and_names_its_action() {
    for (operation, action) in [("GetItem", "GetItem"), ("TransactWriteItems", "UpdateItem")] {
        let lab = Lab::claiming_first().await;
        let (inner, tables) = (lab.idempotency(), lab.tables.clone());
        let get = lab.client.get_item().table_name(&tables.accounts);
        let get = get.key("id", AttributeValue::S("a".into()));
        let service = lab.idempotency().sqs(move |message: Message<Payment>| {
            let (inner, get) = (inner.clone(), get.clone());
            let (writes, deadline) = (pay(&tables, &message.body), message.deadline());
            async move {
                Snapshot::<Payment>::read(get).await?;
                inner.run("k", &(), deadline, async |_| Ok(writes)).await?;
                Ok::<_, HandlerError>(())
            }
        });
        lab.wire.next(operation, denial_of(action));
        assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
        let report = lab.take_reports().pop().unwrap();
        assert_eq!(report.reason, Some(Reason::Handler));
        let told = report.error.unwrap();
        assert!(told.contains(&format!("dynamodb:{action}")), "{told}");
    }
}

#[tokio::test]
async fn the_warning_about_a_denied_release_does_not_assume_that_the_key_was_claimed() {
    let (lab, logs) = (Lab::claiming_first().await, Logs::listen());
    for action in ["PutItem", "DeleteItem"] {
        lab.wire.always(action, denial_of(action));
    }
    not_claimed(&lab, lab.store(), Reason::Store).await;
    assert_eq!(lab.records().await, 0);
    let logged = logs.text();
    for part in ["If this attempt has claimed the key", "dynamodb:DeleteItem"] {
        assert!(logged.contains(part), "{logged}");
    }
}

#[tokio::test]
async fn a_store_that_refuses_everything_is_not_asked_for_each_message_of_a_batch() {
    let lab = Lab::new().await;
    let nowhere = DynamoDbStore::new(lab.client.clone(), "nowhere");
    let idempotency = lab.builder_on(nowhere).build().unwrap();
    let service = idempotency.sqs(Bank(lab.tables.clone())).concurrency(1);
    assert_eq!(lab.failures(&service, payments(9)).await.len(), 9);
    let told = lab.take_outcomes();
    assert_eq!(
        told[..3],
        ["m-1 failed store", "m-2 failed store", "m-3 failed store"]
    );
    assert_eq!(told[3], "m-4 unprocessed store");
    assert_eq!(told[8], "m-9 unprocessed store");
    assert_eq!(
        lab.wire.take_operations(),
        [lab.takes_the_key(), lab.settles()].repeat(3)
    );
}

#[tokio::test]
async fn a_missing_business_table_is_named_and_stops_no_other_message() {
    let lab = Lab::new().await;
    let tables = lab.tables.clone();
    let service = lab.idempotency().sqs(move |message: Message<Payment>| {
        let table = match message.body.id.as_str() {
            "p-5" => tables.payments.clone(),
            _ => "payment-s".to_owned(),
        };
        async move { Ok::<_, HandlerError>(Transaction::new().put(table, message.body)) }
    });
    let service = service.concurrency(1);
    let failures = lab.failures(&service, payments(5)).await;
    assert_eq!(failures, ["m-1", "m-2", "m-3", "m-4"]);
    for report in lab.take_reports().iter().take(4) {
        assert_eq!(report.reason.unwrap().as_str(), "store");
        let told = report.error.as_deref().unwrap();
        assert!(told.contains("ResourceNotFoundException"), "{told}");
        assert!(told.contains("payment-s"), "{told}");
    }
    assert_eq!(lab.count(&lab.tables.payments).await, 1);
    // The failed messages leave nothing.
    assert_eq!(lab.records().await, 1);
}

#[tokio::test]
async fn an_item_that_is_not_a_record_is_named_by_its_attribute_and_kept() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    let text = |text: &str| AttributeValue::S(text.into());
    let in_progress = || ("status", text("INPROGRESS"));
    let items = [
        vec![("status", text("EXPIRED"))],
        vec![("status", AttributeValue::Bool(true))],
        vec![("name", text("an item of another application"))],
        vec![in_progress(), ("in_progress_expiration", text("soon"))],
        vec![
            in_progress(),
            ("claim_token", AttributeValue::N("1".into())),
        ],
    ];
    let named = [
        "\"status\"",
        "\"status\"",
        "\"status\"",
        "\"in_progress_expiration\"",
        "\"claim_token\"",
    ];
    for (item, named) in items.iter().zip(named) {
        lab.put_record("m-1", item).await;
        let before = lab.record("m-1").await;
        assert_eq!(lab.failures(&service, payments(1)).await, ["m-1"]);
        let report = lab.take_report();
        assert_eq!(report.reason.unwrap().as_str(), "store");
        let told = report.error.unwrap();
        assert!(told.contains(named), "{named} in {told}");
        assert!(told.contains("not written by this crate"), "{told}");
        assert!(!told.contains("another application"), "{told}");
        assert_eq!(lab.record("m-1").await, before);
    }
    assert_eq!(lab.balance("a").await, 0);
}

#[tokio::test]
async fn a_stored_result_of_another_type_is_an_error_that_says_the_work_is_done() {
    let lab = Lab::new().await;
    let idempotency = lab.idempotency();
    let deadline = lambda_idempotency::Clock::now(&lab.clock) + std::time::Duration::from_secs(30);
    let text = json!("4111 1111 1111 1111");
    let stored = idempotency.run("k", &(), deadline, async |_| {
        Ok(Transaction::new().returning(text))
    });
    stored.await.unwrap();
    let error = idempotency
        .run("k", &(), deadline, async |_| {
            Ok(Transaction::new().returning(7_u64))
        })
        .await
        .unwrap_err();
    assert!(error.is_unreadable_result() && error.kind() != ErrorKind::Store);
    assert!(error.to_string().contains("the work is done"), "{error}");
    assert!(!format!("{error:?}").contains("4111"), "{error:?}");
}

// Reported in: ts#4634
#[tokio::test]
async fn a_failure_to_take_the_key_keeps_its_own_error() {
    let lab = Lab::new().await;
    let service = lab.idempotency().sqs(Bank(lab.tables.clone()));
    lab.wire
        .next(lab.takes_the_key(), Fault::code("AccessDeniedException"));
    lab.process(&service, one_payment()).await.unwrap();
    assert_eq!(
        lab.wire.take_operations(),
        [lab.takes_the_key(), lab.settles()]
    );
    let report = lab.take_report();
    assert_eq!(report.reason.unwrap().as_str(), "store");
    let told = report.error.unwrap();
    assert!(told.contains("injected AccessDeniedException"), "{told}");

    let by_body = lab
        .idempotency()
        .sqs(Bank(lab.tables.clone()))
        .key(Key::body("/nothing/here").unwrap());
    lab.process(&by_body, one_payment()).await.unwrap();
    assert!(lab.wire.take_operations().is_empty());
    let told = lab.take_report().error.unwrap();
    assert!(told.contains("/nothing/here"), "{told}");
}

#[tokio::test]
async fn a_table_with_a_sort_key_is_told_of_composite_key() {
    let lab = Lab::new().await;
    let table = lab.create_table("single", &["PK", "SK"]).await;
    let idempotency = lab
        .builder_on(DynamoDbStore::new(lab.client.clone(), table))
        .build()
        .unwrap();
    let error = lab.pay(&idempotency).await.unwrap_err().to_string();
    assert!(error.contains("`DynamoDbStore::composite_key`"), "{error}");
}
