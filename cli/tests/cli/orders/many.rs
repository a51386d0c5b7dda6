//! The runbook's "Finish many orders at once", after an outage of the provider.

use std::fs;

use lambda_idempotency::Outcome;
use lambda_idempotency::internal::record_id::downstream_key;
use serde_json::{Value, json};

use super::desk::Desk;
use super::probes::block;
use super::{Scene, body};
use crate::bank::{Fate, Rules};

fn order(number: usize) -> String {
    format!("o-{number}")
}

/// Lets the orders fail between two paid ones, and returns the provider's export, too.
async fn outage(orders: usize, is_charged: fn(usize) -> bool) -> (Desk, Vec<Value>) {
    let fate = |number| {
        if is_charged(number) {
            Fate::LosesItsAnswer
        } else {
            Fate::NeverArrives
        }
    };
    let fates = Vec::from_iter([Fate::Answered].into_iter().chain((0..orders).map(fate)));
    let scene = Scene::start(Rules::CannotSearch, &fates).await;
    let tea = json!({ "id": "tea", "quantity": 2 * (orders + 2) });
    scene.sandbox.seed("stock", [tea]).await.unwrap();
    scene.go_to_days_ago(4);
    assert_eq!(
        scene.deliver(&body("o-before")).await.outcome,
        Outcome::Completed
    );
    scene.go_to_days_ago(3);
    for id in (0..orders).map(order) {
        scene.fail(&id).await;
    }
    scene.go_to_days_ago(1);
    assert_eq!(
        scene.deliver(&body("o-after")).await.outcome,
        Outcome::Completed
    );

    let ids = (0..orders)
        .map(order)
        .chain(["o-before", "o-after"].map(String::from));
    let export = ids.flat_map(|id| {
        let key = downstream_key(&format!("orders#{id}"), "charge");
        let charges = scene.bank.ids_with_reference(&key).into_iter();
        charges.map(move |id| json!({ "id": id, "reference": key[..32], "amount": 900, "status": "succeeded", "amount_refunded": 0 }))
    });
    let export = export.collect();
    (
        Desk::new(
            &scene,
            (0..orders).map(order).map(|id| (id.clone(), body(&id))),
        ),
        export,
    )
}

impl Desk {
    /// Writes what `dead_letters print` would, which takes the AWS CLI minutes for thousands of messages.
    fn write_letters(&self) {
        let queues = self.queues.lock().unwrap();
        let lines = Vec::from_iter(queues.dead.iter().map(Value::to_string));
        fs::write(self.path("letters.json"), lines.join("\n")).unwrap();
    }

    fn finish_orders(&self, export: &[Value]) -> crate::support::Told {
        // Windows saves a file with a byte order mark and CRLF.
        let text = format!("\u{feff}{:#}", json!(export)).replace('\n', "\r\n");
        fs::write(self.path("charges.json"), text).unwrap();
        self.run(&block("Pass the record ids of two paid orders"))
    }
}

async fn each_order_is_charged_once(orders: usize, print_letters: fn(&Desk)) {
    let (desk, export) = outage(orders, |number| number % 10 == 0).await;
    print_letters(&desk);
    let (charged, others) = (orders / 10, orders - orders / 10);
    let told = desk.finish_orders(&export);
    told.expect(0, &[]);
    assert_eq!(
        told.output,
        format!("{others} call again\n{charged} store\n")
    );

    let told = desk.dry_run("");
    told.expect(
        0,
        &[&format!("\n{others} steps were allowed again, the first ")],
    );
    assert!(!told.output.contains("WARNING"), "{told:?}");
    let all = orders + 2;
    assert_eq!(
        desk.finish(0).await,
        json!({ "charges": all, "stock": 0, "orders": vec!["confirmed"; all], "parcels": all })
    );
}

#[tokio::test]
async fn thirty_orders_are_charged_once() {
    let print = |desk: &Desk| desk.run("dead_letters print > letters.json").expect(0, &[]);
    each_order_is_charged_once(30, print).await;
}

#[tokio::test]
#[ignore = "long"]
async fn three_thousand_orders_take_the_same_commands() {
    each_order_is_charged_once(3_000, Desk::write_letters).await;
}

#[tokio::test]
async fn nothing_is_changed_unless_both_paid_orders_match_the_export() {
    let (desk, export) = outage(2, |number| number == 0).await;
    desk.write_letters();
    let before = desk.scene.sandbox.records().await.unwrap();
    let changed = |field: &str, value: Value| {
        let mut export = export.clone();
        export
            .iter_mut()
            .for_each(|charge| charge[field] = value.clone());
        export
    };
    let without = |at: usize| [&export[..at], &export[at + 1..]].concat();
    for export in [
        Vec::new(),
        changed("reference", Value::Null),
        changed("amount", json!(9)),
        without(1),
        without(2),
    ] {
        let told = desk.finish_orders(&export);
        assert!(
            told.code != 0 && told.errors.contains("nothing was changed"),
            "{told:?}"
        );
    }
    fs::write(desk.path("charges.json"), json!(export).to_string()).unwrap();
    for orders in [
        "orders#o-before orders#o-before",
        "orders#o-before orders#typo",
        "orders#o-before orders#o-0",
        "",
    ] {
        let told = desk.run(&format!("finish_orders {orders}"));
        assert!(
            told.code != 0 && told.errors.contains("nothing was changed"),
            "{told:?}"
        );
    }
    assert_eq!(desk.scene.sandbox.records().await.unwrap(), before);
}

#[tokio::test]
async fn an_order_that_is_not_a_clear_case_is_left_for_the_procedure_by_hand() {
    let (desk, mut export) = outage(8, |_| true).await;
    let saved = |number: usize| {
        let result = json!({ "Paid": { "charge_id": export[number]["id"], "amount": 900 } });
        format!("resolve orders#o-{number} --step charge --result {result} --yes")
    };
    for number in [5, 6, 7] {
        desk.scene.run(&saved(number)).expect(0, &[]);
    }
    export[0]["status"] = json!("pending");
    export[1]["amount_refunded"] = json!(1);
    export[2]["amount"] = json!(700);
    let mut second = export[3].clone();
    second["id"] = json!("ch_second");
    export.push(second);
    desk.queues.lock().unwrap().dead.remove(4);
    export[5]["amount_refunded"] = json!(900);
    export.remove(6);
    // The export does not reach the time of this charge.
    desk.scene.go_to_days_ago(0);
    let fates = vec![Fate::LosesItsAnswer; desk.scene.bank.requests() + 1];
    desk.scene.bank.begin_with(&fates);
    desk.scene
        .sandbox
        .seed("stock", [json!({ "id": "tea", "quantity": 2 })])
        .await
        .unwrap();
    desk.scene.fail("o-late").await;
    desk.write_letters();

    let before = desk.scene.sandbox.records().await.unwrap();
    let told = desk.finish_orders(&export);
    let mut lines = Vec::from_iter(told.output.lines());
    lines.sort_unstable();
    let by_hand =
        ["0", "1", "2", "3", "4", "5", "6", "late"].map(|id| format!("\"orders#o-{id}\""));
    assert_eq!(
        lines,
        [
            &by_hand.each_ref().map(String::as_str)[..],
            &["1 ready", "8 by hand"]
        ]
        .concat(),
        "{told:?}"
    );
    assert_eq!(desk.scene.sandbox.records().await.unwrap(), before);
}
