//! Which changes by another writer each write of a snapshot notices.

use lambda_idempotency::{Snapshot, Transaction, Write};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Subject, item};
use crate::support::{Item, number, text};

#[derive(Deserialize, Serialize)]
struct Account {
    balance: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    frozen: Option<u64>,
}

const CHANGED: Account = Account {
    balance: 105,
    frozen: None,
};

type Way = fn(&Snapshot<Account>) -> Write;

/// The four writes, and whether each also compares the attributes that the type lacks.
const WRITES: [(Way, bool); 4] = [
    (|snapshot| snapshot.save(&CHANGED), false),
    (Snapshot::check, false),
    (|snapshot| snapshot.replace(&CHANGED), true),
    (Snapshot::delete, true),
];

fn stored() -> Item {
    item(json!({ "balance": 100, "views": 7 }))
}

#[tokio::test]
async fn each_write_notices_a_change_of_what_it_compares() {
    let subject = Subject::missing().await;
    for (write, compares_all) in WRITES {
        for (name, holds) in [
            ("balance", false),
            ("frozen", false),
            ("views", !compares_all),
        ] {
            subject.store(stored()).await;
            let write = write(&subject.read().await.1);
            subject.set(name, number(1)).await;
            let kind = format!("{write:?} after a change of {name}");
            assert_eq!(subject.commit(write).await, holds, "{kind}");
            assert_eq!(subject.stored().await.unwrap()[name], number(1), "{kind}");
        }
    }
}

#[tokio::test]
async fn each_write_notices_that_the_item_was_deleted_or_created() {
    let subject = Subject::missing().await;
    for (write, _) in WRITES {
        let (_, of_none) = Snapshot::read(subject.get()).await.unwrap();
        subject.store(stored()).await;
        assert!(!subject.commit(write(&of_none)).await);
        assert_eq!(subject.stored().await, Some(stored()));

        let (_, of_some) = subject.read().await;
        subject.remove().await;
        assert!(!subject.commit(write(&of_some)).await);
        assert_eq!(subject.stored().await, None);
    }
}

#[tokio::test]
async fn each_write_holds_if_the_item_has_its_old_values_again() {
    let subject = Subject::missing().await;
    let results = [
        Some(item(json!({ "balance": 105, "views": 7 }))),
        Some(stored()),
        Some(item(json!({ "balance": 105 }))),
        None,
    ];
    for ((write, _), result) in WRITES.into_iter().zip(results) {
        subject.store(stored()).await;
        let write = write(&subject.read().await.1);
        subject.remove().await;
        subject.store(stored()).await;
        assert!(subject.commit(write).await);
        assert_eq!(subject.stored().await, result);
    }
}

#[tokio::test]
async fn a_missing_item_can_be_checked_and_deleted() {
    let subject = Subject::missing().await;
    let (_, snapshot) = Snapshot::<Account>::read(subject.get()).await.unwrap();
    assert!(subject.commit(snapshot.check()).await);
    assert!(subject.commit(snapshot.delete()).await);
    assert_eq!(subject.stored().await, None);
}

#[tokio::test]
async fn a_field_that_is_only_written_is_compared_too() {
    #[derive(Deserialize, Serialize)]
    #[serde(tag = "type")]
    struct Tagged {}

    let subject = Subject::with(item(json!({ "type": "Tagged" }))).await;
    let (_, snapshot) = subject.read::<Tagged>().await;
    subject.set("type", text("Other")).await;
    assert!(!subject.commit(snapshot.check()).await);
}

/// For a condition of the handler, the crate takes "7" next to 7 for a mistake in its types.
#[tokio::test]
async fn a_number_that_has_become_a_string_is_only_a_lost_race() {
    let subject = Subject::with(stored()).await;
    let (_, snapshot) = subject.read::<Account>().await;
    subject.set("balance", text("100")).await;
    assert!(!subject.commit(snapshot.save(&CHANGED)).await);
}

#[tokio::test]
async fn an_alternative_can_save_the_same_snapshot() {
    let subject = Subject::with(stored()).await;
    let (lab, (mut account, snapshot)) = (&subject.0, subject.read::<Account>().await);
    let no_stock = lambda_idempotency::Update::of(&lab.tables.payments).key("id", "stock");
    let no_stock = no_stock.increment("left", -1).when("attribute_exists(id)");
    let buy = Transaction::new().write(snapshot.save(&CHANGED));
    account.frozen = Some(1);
    let freeze = Transaction::new().write(snapshot.save(&account));
    let [buy, freeze] = [buy.write(no_stock), freeze].map(|one| one.returning(String::new()));
    let work = async || Ok(buy.or_else(freeze));
    lab.run(&lab.idempotency(), &(), work).await.unwrap();
    let frozen = item(json!({ "balance": 100, "views": 7, "frozen": 1 }));
    assert_eq!(subject.stored().await, Some(frozen));
}
