//! An outage of the provider: the real handler makes the records, and the bank's charges make the export.
//!
//! Times are minutes since the outage began, which was 68 hours ago.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::time::{Duration, SystemTime};

use lambda_idempotency::Outcome;
use lambda_idempotency::internal::record_id::downstream_key;
use lambda_idempotency_testing::{Fault, Request, sqs};
use serde_json::{Value, json};

use crate::bank::{Fate, Rules};
use crate::orders::desk::Desk;
use crate::orders::probes::block;
use crate::orders::{Scene, body};
use crate::support::Told;

pub(super) const HOUR: i64 = 60;
pub(super) const STOCK: usize = 10_000;

/// A charge, as the provider exports it.
#[derive(Clone)]
pub(super) struct Row {
    pub(super) id: String,
    pub(super) reference: String,
    pub(super) note: String,
    pub(super) amount: &'static str,
    pub(super) refunded: &'static str,
    pub(super) status: &'static str,
    pub(super) time: i64,
    pub(super) order: String,
}

/// The result of an attempt's request for a charge.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Answer {
    Paid,
    Declined,
    /// A decline for which the provider lists no charge.
    InvalidCard,
    NeverSent,
    PaidButLost,
    Pending,
}

#[derive(Clone)]
pub(super) struct Outage {
    pub(super) scene: Scene,
    /// Each charge that the provider really has.
    pub(super) rows: Vec<Row>,
    /// The name and the body of each dead letter.
    pub(super) letters: Vec<(String, String)>,
    orders: usize,
    end: SystemTime,
}

impl Outage {
    pub(super) async fn start() -> Self {
        let scene = Scene::start(Rules::CannotSearch, &[]).await;
        let tea = json!({ "id": "tea", "quantity": STOCK });
        scene.sandbox.seed("stock", [tea]).await.unwrap();
        Self {
            scene,
            rows: Vec::new(),
            letters: Vec::new(),
            orders: 0,
            end: SystemTime::now(),
        }
    }

    /// Lets `stuck` orders fail between two paid ones. Every tenth of them is charged.
    pub(super) async fn between_two_orders(stuck: usize) -> Self {
        let mut outage = Self::start().await;
        outage.order(-HOUR, Answer::Paid).await;
        for number in 0..stuck {
            let answer = match number % 10 {
                0 => Answer::PaidButLost,
                _ => Answer::NeverSent,
            };
            outage.order(HOUR, answer).await;
        }
        outage.order(62 * HOUR, Answer::Paid).await;
        outage
    }

    pub(super) fn orders(&self) -> usize {
        self.orders
    }

    pub(super) fn go_to(&self, time: i64) {
        let ago = Duration::from_mins((68 * HOUR - time).try_into().unwrap());
        self.scene.sandbox.clock().set(self.end - ago);
    }

    /// Delivers a new order, and returns its id.
    pub(super) async fn order(&mut self, time: i64, answer: Answer) -> String {
        let id = format!("o-{}", self.orders);
        self.orders += 1;
        self.attempt(&id, time, answer).await;
        id
    }

    pub(super) async fn attempt(&mut self, id: &str, time: i64, answer: Answer) {
        let (card, outcome) = match answer {
            Answer::Paid => ("good", Outcome::Completed),
            Answer::Declined | Answer::InvalidCard => ("expired", Outcome::Completed),
            Answer::NeverSent | Answer::PaidButLost => ("good", Outcome::Failed),
            Answer::Pending => ("slow", Outcome::Failed),
        };
        let body = body(id).replace("good", card);
        self.prepare(time, answer);
        assert_eq!(self.scene.deliver(&body).await.outcome, outcome, "{id}");
        self.letters.retain(|(name, _)| name != id);
        if outcome == Outcome::Failed {
            self.letters.push((id.to_owned(), body));
        }
        self.list_charge(id, time, answer);
    }

    /// Parks a record of a stream after one attempt at its charge.
    pub(super) async fn park(&mut self, id: &str, time: i64, answer: Answer) {
        self.prepare(time, answer);
        self.scene.park(id, self.scene.bank.requests()).await;
        self.list_charge(id, time, answer);
    }

    /// Lets a new order be charged, and lose DynamoDB just before this request.
    pub(super) async fn interrupt(&mut self, time: i64, request: Request) {
        let id = format!("o-{}", self.orders);
        self.orders += 1;
        self.prepare(time, Answer::Paid);
        let sandbox = &self.scene.sandbox;
        if request == Request::Commit {
            // The reservation's commit succeeds.
            sandbox.fail(request, Fault::SlowToAnswer(Duration::ZERO));
        }
        sandbox.crash_before(request);
        let service = self.scene.service(self.scene.shop());
        let delivered = sandbox.deliver(&service, [&sqs::text(body(&id))]).await;
        assert!(delivered.has_crashed());
        self.letters.push((id.clone(), body(&id)));
        self.list_charge(&id, time, Answer::Paid);
    }

    fn prepare(&self, time: i64, answer: Answer) {
        let fate = match answer {
            Answer::NeverSent => Fate::NeverArrives,
            Answer::PaidButLost => Fate::LosesItsAnswer,
            _ => Fate::Answered,
        };
        let bank = &self.scene.bank;
        bank.begin_with(&vec![fate; bank.requests() + 1]);
        self.go_to(time);
    }

    fn list_charge(&mut self, order: &str, time: i64, answer: Answer) {
        let status = match answer {
            Answer::Paid | Answer::PaidButLost => "Paid",
            Answer::Declined => "Failed",
            Answer::Pending => "Pending",
            Answer::InvalidCard | Answer::NeverSent => return,
        };
        let reference = downstream_key(&format!("orders#{order}"), "charge");
        let mut ids = self.scene.bank.ids_with_reference(&reference);
        self.rows.push(Row {
            id: ids.pop().unwrap(),
            reference,
            note: String::new(),
            amount: "9.00",
            refunded: "0.00",
            status,
            time,
            order: order.to_owned(),
        });
    }

    pub(super) fn desk(&self) -> Desk {
        Desk::new(&self.scene, self.letters.clone())
    }

    /// Runs the runbook's command on these rows, with their own number of ids as the count.
    pub(super) fn reconcile(&self, rows: &[Row], options: &str) -> Told {
        let count = BTreeSet::from_iter(rows.iter().map(|row| &row.id)).len();
        self.reconcile_file(&csv(rows), count, options)
    }

    pub(super) fn reconcile_file(&self, file: &str, count: usize, options: &str) -> Told {
        let desk = self.desk();
        let letters = desk.visible();
        let told = reconcile_at(&desk, file, count, options);
        assert_eq!(desk.visible(), letters);
        told
    }

    /// Returns how many records get each action. The plan must allow no charged order to call again,
    /// and must store no charge but a sound one of that order.
    #[track_caller]
    pub(super) fn plan(&self, rows: &[Row]) -> String {
        let told = self.reconcile(rows, "--dry-run --json");
        let mut counts = BTreeMap::<String, usize>::new();
        for record in records(&told) {
            let id = record["record_id"].as_str().unwrap();
            let mut charges = self
                .rows
                .iter()
                .filter(|row| row.order == id["orders#".len()..]);
            let action = record["action"].as_str().unwrap();
            match action {
                "call again" => assert!(charges.all(|row| row.status == "Failed"), "{record}"),
                "store" => assert!(
                    charges.any(|row| row.is_sound() && record["result"] == row.result()),
                    "{record}"
                ),
                _ => {}
            }
            *counts.entry(action.to_owned()).or_default() += 1;
        }
        let needs_operator = counts.contains_key("by hand") || counts.contains_key("paid twice");
        assert_eq!(told.code, i32::from(needs_operator), "{told:?}");
        let counts = counts
            .iter()
            .map(|(action, count)| format!("{count} {action}"));
        Vec::from_iter(counts).join(", ")
    }

    /// Expects that the command changes nothing, although it need not ask.
    pub(super) async fn expect_no_change(
        &self,
        command: impl FnOnce(&str) -> Told,
        code: i32,
        reason: &str,
    ) {
        let before = self.scene.sandbox.records().await.unwrap();
        command("--yes").expect(code, &[reason]);
        assert_eq!(self.scene.sandbox.records().await.unwrap(), before);
    }

    pub(super) async fn expect_rejection(&self, rows: &[Row], reason: &str) {
        self.expect_no_change(|options| self.reconcile(rows, options), 1, reason)
            .await;
    }
}

impl Row {
    fn is_sound(&self) -> bool {
        (self.status, self.amount, self.refunded) == ("Paid", "9.00", "0.00")
    }

    pub(super) fn result(&self) -> String {
        json!({ "Paid": { "charge_id": self.id, "amount": 900 } }).to_string()
    }
}

pub(super) fn csv(rows: &[Row]) -> String {
    let mut file = "id,Reference,Amount,Amount Refunded,Status,Note\n".to_owned();
    for row in rows {
        let _ = writeln!(
            file,
            "{},{},\"{}\",{},{},{}",
            row.id, row.reference, row.amount, row.refunded, row.status, row.note
        );
    }
    file
}

/// Returns the runbook's command with this count and further options.
pub(super) fn command(count: usize, options: &str) -> String {
    let command = block("### Finish many orders at once").replace("4312", &count.to_string());
    format!("{command} {options}")
}

pub(super) fn reconcile_at(desk: &Desk, file: &str, count: usize, options: &str) -> Told {
    fs::write(desk.path("payments.csv"), file).unwrap();
    desk.run(&command(count, options))
}

/// Returns the records of a plan in JSON.
#[track_caller]
pub(super) fn records(told: &Told) -> Vec<Value> {
    let plan: Value = told.output.parse().unwrap_or_else(|_| panic!("{told:?}"));
    plan["records"].as_array().unwrap().clone()
}
