//! Transactions with more than one version guard. One outdated item does not drop another.

use serde_json::{Value, json};

use super::Action::Check;
use super::End::{Alternative, Applied, Dropped, Stale};
use super::*;
use crate::support::{COMMIT, Fault};

fn at(version: u32) -> Value {
    json!({ "version": version })
}

/// Stores the version 8 in both items.
fn both(scene: &Scene<2>) -> Transaction {
    let put = |transaction, item: &Target| item.put_if_newer(transaction, &at(8));
    scene.items.iter().fold(scene.wanted(), put)
}

/// Checks the first item, and stores the version 8 in the second one.
fn checked(scene: &Scene<2>) -> Transaction {
    let check = scene.items[0].guard(Check, OLDER, &json!({ ":v": 8 }));
    scene.items[1].put_if_newer(scene.wanted().write(check), &at(8))
}

#[tokio::test]
async fn a_message_fails_if_only_one_of_its_items_is_outdated() {
    let mut trials = Trials::new().await;
    for (first, second, end) in [
        (at(7), at(7), Applied),
        (at(9), at(7), OTHER_GUARD_HOLDS),
        (Value::Null, at(8), OTHER_GUARD_HOLDS),
        (at(9), at(8), Stale),
        (at(9), json!({ "version": "7" }), OTHER_TYPE),
        (at(9), json!({ "version": 8, "note": "a" }), TIE),
    ] {
        trials.assert("both", [&first, &second], end, both).await;
    }
}

#[tokio::test]
async fn a_partly_outdated_message_is_advised_to_use_if_stale_which_drops_it() {
    let (mut trials, stored) = (Trials::new().await, [&at(9), &at(7)]);
    let error = (trials.assert("plain", stored, OTHER_GUARD_HOLDS, both)).await;
    assert!(error.contains("`.if_stale(Transaction::new())`"), "{error}");
    let advised = |scene: &Scene<2>| both(scene).if_stale(Transaction::new());
    trials.assert("advised", stored, Dropped, advised).await;
    let instead = |scene: &Scene<2>| both(scene).if_stale(scene.alternative());
    trials.assert("instead", stored, Alternative, instead).await;
}

#[tokio::test]
async fn a_guarded_check_speaks_for_the_whole_message_only_if_it_fails_with_proof() {
    let mut trials = Trials::new().await;
    for (of_check, of_put, end) in [
        (at(9), at(7), Stale),
        (at(9), json!({ "version": "7" }), Stale),
        (at(9), json!({ "version": 8, "note": "a" }), Stale),
        (at(7), at(9), Stale),
        (at(7), at(7), Applied),
        (json!({ "version": "7" }), at(7), OTHER_TYPE),
    ] {
        (trials.assert("checked", [&of_check, &of_put], end, checked)).await;
    }
}

#[tokio::test]
async fn a_transaction_is_tried_again_if_its_other_guard_was_not_evaluated() {
    let mut trials = Trials::new().await;
    for busy in ["TransactionConflict", "ThrottlingError"] {
        // The reasons are those of the record, the witness and the two items.
        let mut fault = Fault::canceled(&["None", "None", "ConditionalCheckFailed", busy]);
        if let Fault::Answer(_, body) = &mut fault {
            body["CancellationReasons"][2]["Item"] = json!({ "version": { "N": "9" } });
        }
        type Build = fn(&Scene<2>) -> Transaction;
        let rows: [(Build, u32, Reason, usize); 3] = [
            (both, 7, Reason::Condition, 2),
            (both, 9, Reason::Stale, 2),
            (checked, 7, Reason::Stale, 1),
        ];
        for (build, second, reason, commits) in rows {
            let scene = trials.scene([&at(9), &at(second)]).await;
            trials.lab.wire.next(COMMIT, fault.clone());
            let report = trials.run(&scene.witness.id, build(&scene)).await;
            assert_eq!(report.reason, Some(reason), "{busy}: {report:?}");
            let sent = trials.lab.wire.take_operations();
            assert_eq!(sent.iter().filter(|one| *one == COMMIT).count(), commits);
        }
    }
}
