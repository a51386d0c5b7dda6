//! `resolve` on a parked record, next to each state of the `run` that reprocesses it.

use lambda_idempotency::stream::{KinesisRecord, StreamEvent};
use lambda_idempotency::{Attempt, Done, Error, HandlerError, Message, Transaction};
use lambda_idempotency_testing::{Fault, Request, Stream, TestError};
use serde_json::{Value, json};

use super::{DECLINED, PAID, Scene, call_again, resolve, sell, sold};
use crate::bank::{Fate, Rules};
use crate::provider::Status;
use crate::support::{HOUR, LOST, error};

const RUN: &str = "orders#%run#o-1#redrive";

impl Scene {
    /// Sends a sale to a handler that gives up once the bank has had more than these requests.
    pub(super) async fn park(&self, key: &str, earlier_requests: usize) {
        let scene = self.clone();
        let handler = move |sale: Message<String, KinesisRecord>| {
            let scene = scene.clone();
            async move {
                if scene.bank.requests() == earlier_requests {
                    let _ = sell(&scene.shop().provider, sale.attempt(), "o-1").await?;
                }
                Err::<(), _>(HandlerError::permanent("unknown currency"))
            }
        };
        let service = self.shop().idempotency.kinesis(handler);
        let service = service.key_by(String::clone).park_permanent("parked");
        let mut stream = Stream::kinesis("sales", self.sandbox.clock());
        stream.put("north", &key);
        let function = async |event: Value, context| {
            let event: StreamEvent = serde_json::from_str(&event.to_string())?;
            Ok::<_, TestError>(json!(service.process(event, &context).await?))
        };
        stream.drain(&self.sandbox, function).await;
    }
}

/// A sale that was charged as `ch_42` three days ago, and then parked.
#[derive(Clone)]
struct Parked {
    scene: Scene,
    key: String,
}

impl Parked {
    async fn start(key: &str, rules: Rules, fates: &[Fate]) -> Self {
        let (scene, key) = (Scene::start(rules, fates).await, key.to_owned());
        let parked = Self { scene, key };
        parked.send().await;
        let items = parked.scene.sandbox.items::<Value>("parked").await;
        assert_eq!(items.unwrap().len(), 1);
        parked
    }

    /// The step has no result, and the provider has no search.
    async fn in_doubt() -> Self {
        Self::start("o-1", Rules::CannotSearch, &[Fate::LosesItsAnswer]).await
    }

    /// The step has saved a charge, which is refunded.
    async fn refunded() -> Self {
        let parked = Self::start("o-1", Rules::All, &[]).await;
        parked.scene.bank.set_status("ch_42", Status::Refunded);
        parked
    }

    async fn send(&self) {
        self.scene.park(&self.key, 0).await;
    }

    async fn sell(&self, attempt: Attempt) -> Result<Transaction, HandlerError> {
        sell(&self.scene.shop().provider, &attempt, "o-1").await
    }

    /// Reprocesses the sale. Until the scene goes to today, its lease has ended for the command.
    async fn reprocess_with<F>(
        &self,
        work: impl FnOnce(Attempt) -> F + Send,
    ) -> Result<Done<()>, Error>
    where
        F: Future<Output = Result<Transaction, HandlerError>> + Send,
    {
        let (key, deadline) = (
            format!("{}#redrive", self.key),
            self.scene.sandbox.now() + HOUR,
        );
        self.scene
            .shop()
            .idempotency
            .run(key, &self.key, deadline, work)
            .await
    }

    async fn reprocess(&self) -> Result<Done<()>, Error> {
        self.reprocess_with(|attempt| self.sell(attempt)).await
    }

    async fn give_up_before_the_step(&self) {
        self.reprocess_with(async |_| Err("not fixed yet".into()))
            .await
            .unwrap_err();
    }

    /// Reprocesses the sale today, and returns the counts. A resend must not change them.
    async fn finish(&self) -> Value {
        self.scene.go_to_days_ago(0);
        self.reprocess().await.unwrap();
        let counts = self.scene.counts().await;
        self.send().await;
        assert!(matches!(self.reprocess().await, Ok(Done::Duplicate(_))));
        assert_eq!(self.scene.counts().await, counts, "after a resend");
        counts
    }
}

fn decline() -> String {
    resolve(DECLINED) + " --replace"
}

#[tokio::test]
async fn an_overdue_parked_charge_is_finished_only_if_it_is_resolved() {
    let parked = Parked::in_doubt().await;
    parked.scene.go_to_days_ago(0);
    parked.reprocess().await.unwrap_err();
    assert_eq!(parked.scene.counts().await, sold(1, &[]));

    let parked = Parked::in_doubt().await;
    let scene = &parked.scene;
    assert_eq!(scene.step_1(), ["orders#o-1: parked"]);
    let key = scene.shown_step("orders#o-1")["downstream_key"].take();
    assert_eq!(
        scene.bank.ids_with_reference(key.as_str().unwrap()),
        ["ch_42"]
    );

    let mut record = scene.stored("orders#o-1");
    scene
        .run(&resolve(PAID))
        .expect(0, &["stored for the reprocessing"]);
    record["steps"]["M"]["charge"] = json!({ "S": PAID });
    assert_eq!(
        [scene.stored("orders#o-1"), scene.stored(RUN)],
        [record, Value::Null]
    );

    assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
    assert_eq!(scene.step_1(), [""; 0]);
}

#[tokio::test]
async fn a_refunded_sale_is_declined_only_if_it_is_resolved() {
    assert_eq!(
        Parked::refunded().await.finish().await,
        sold(0, &["confirmed"])
    );

    let parked = Parked::refunded().await;
    parked
        .scene
        .expect_no_change(&resolve(DECLINED), 1, &[PAID, "pass --replace"])
        .await;
    parked.scene.run(&decline()).expect(0, &["stored"]);
    assert_eq!(parked.finish().await, sold(0, &["declined"]));
}

/// The id of the second key's `run` is hashed, and for the third, that of the parked record, too.
#[tokio::test]
async fn a_reprocessed_record_is_rejected_whatever_the_length_of_its_key() {
    for length in [3, 1_010, 2_000] {
        let key = "k".repeat(length);
        let parked = Parked::start(&key, Rules::CannotSearch, &[Fate::LosesItsAnswer]).await;
        parked
            .scene
            .run(&resolve(PAID).replace("o-1", &key))
            .expect(0, &["stored"]);
        assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
        let rejection = ["already reprocessed", "#if-it-is-too-late"];
        parked
            .scene
            .expect_no_change(&decline().replace("o-1", &key), 1, &rejection)
            .await;
    }
}

/// Only with its suffix does `%off` begin like a namespace, so only the id of its `run` is hashed.
#[tokio::test]
async fn the_result_of_a_reprocessing_is_replaced_whatever_markers_its_key_has() {
    for key in ["%off", "a#%run#b", "sha256:1d"] {
        let parked = Parked::start(key, Rules::All, &[Fate::LosesItsAnswer]).await;
        let fail_after_the_step =
            async |attempt| parked.sell(attempt).await.and(Err("not fixed yet".into()));
        parked
            .reprocess_with(fail_after_the_step)
            .await
            .unwrap_err();
        parked.scene.bank.set_status("ch_42", Status::Refunded);
        let line = decline().replace("o-1", key);
        parked.scene.run(&line).expect(0, &[PAID, "stored"]);
        assert_eq!(parked.finish().await, sold(0, &["declined"]), "{key}");
    }
}

#[tokio::test]
async fn a_hashed_id_is_rejected_because_it_does_not_lead_to_the_reprocessing() {
    let parked = Parked::start(&"k".repeat(2_000), Rules::All, &[]).await;
    let item = parked
        .scene
        .sandbox
        .items::<Value>("parked")
        .await
        .unwrap()
        .remove(0);
    let by_id = decline().replace("o-1 --consumer orders", item["id"].as_str().unwrap());
    parked
        .scene
        .expect_no_change(&by_id, 1, &["Pass its key with --consumer"])
        .await;

    let key = item["redrive_key"]
        .as_str()
        .unwrap()
        .trim_end_matches("#redrive");
    parked
        .scene
        .run(&decline().replace("o-1", key))
        .expect(0, &["stored"]);
}

#[tokio::test]
async fn a_running_reprocessing_is_rejected_until_it_has_given_up() {
    let parked = Parked::refunded().await;
    parked.scene.go_to_days_ago(0);
    let running = async |_| {
        parked
            .scene
            .expect_no_change(&decline(), 1, &["is being reprocessed", RUN])
            .await;
        Err("not fixed yet".into())
    };
    let error = parked.reprocess_with(running).await.unwrap_err();
    assert!(error.to_string().contains("not fixed yet"), "{error}");
    parked.scene.run(&decline()).expect(0, &["stored"]);
    assert_eq!(parked.finish().await, sold(0, &["declined"]));
}

#[tokio::test]
async fn a_reprocessing_that_has_stalled_before_the_step_neither_calls_nor_commits() {
    for (parked, line, counts) in [
        (
            Parked::in_doubt().await,
            resolve(PAID),
            sold(1, &["confirmed"]),
        ),
        (Parked::refunded().await, decline(), sold(0, &["declined"])),
    ] {
        let stalled = |attempt| {
            parked.scene.run(&line);
            parked.sell(attempt)
        };
        parked.reprocess_with(stalled).await.unwrap_err();
        assert_eq!(parked.scene.bank.requests(), 1);
        assert_eq!(parked.finish().await, counts);
    }
}

#[tokio::test]
async fn a_reprocessing_that_has_stalled_in_its_call_cannot_save_another_result() {
    let parked = Parked::in_doubt().await;
    let scene = &parked.scene;
    let stalled = async |attempt: Attempt| {
        let charge = async |key| {
            let paid = scene.shop().provider.try_charge(900, key).await;
            scene.bank.set_status("ch_42", Status::Refunded);
            scene.run(&resolve(DECLINED));
            paid
        };
        attempt.step("charge", charge).await?;
        Ok(Transaction::new())
    };
    parked.reprocess_with(stalled).await.unwrap_err();
    assert_eq!(parked.finish().await, sold(0, &["declined"]));
}

#[tokio::test]
async fn a_reprocessing_that_has_given_up_for_a_wrong_payload_is_not_tied_to_it() {
    let parked = Parked::in_doubt().await;
    let (scene, work) = (&parked.scene, |attempt| parked.sell(attempt));
    let (shop, deadline) = (scene.shop(), scene.sandbox.now() + HOUR);
    let wrong = shop.idempotency.run("o-1#redrive", "wrong", deadline, work);
    assert!(wrong.await.unwrap_err().is_payload_mismatch());
    assert_eq!(
        scene.step_1(),
        [&format!("{RUN}: given up"), "orders#o-1: parked"]
    );
    scene.run(&resolve(PAID)).expect(0, &["stored"]);
    assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
}

#[tokio::test]
async fn a_reprocessing_that_has_given_up_in_the_step_gets_the_result() {
    let parked = Parked::start("o-1", Rules::CannotSearch, &[Fate::LosesItsAnswer; 2]).await;
    parked.reprocess().await.unwrap_err();
    parked.scene.run(&resolve(PAID)).expect(0, &["stored"]);
    assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
}

#[tokio::test]
async fn a_result_that_only_the_reprocessing_has_saved_needs_replace() {
    let parked = Parked::in_doubt().await;
    let scene = &parked.scene;
    scene
        .sandbox
        .fail(Request::Commit, Fault::code("AccessDeniedException"));
    parked.reprocess().await.unwrap_err();
    scene.bank.set_status("ch_42", Status::Refunded);
    scene
        .expect_no_change(&resolve(DECLINED), 1, &[PAID, "pass --replace"])
        .await;
    scene.run(&decline()).expect(0, &[PAID, "stored"]);
    assert_eq!(parked.finish().await, sold(0, &["declined"]));
}

#[tokio::test]
async fn a_step_that_only_the_reprocessing_has_begun_is_resolved_in_its_record() {
    let parked = Parked::start(
        "o-1",
        Rules::CannotSearch,
        &[Fate::Answered, Fate::LosesItsAnswer],
    )
    .await;
    let (scene, bank) = (&parked.scene, parked.scene.shop().provider);
    let with_a_fee = async |attempt: Attempt| {
        let sale = parked.sell(attempt.clone()).await?;
        attempt.step("fee", |key| bank.charge(30, key)).await?;
        Ok(sale)
    };
    parked.reprocess_with(with_a_fee).await.unwrap_err();
    let line = resolve(r#""ch_43""#).replace("charge", "fee");
    scene
        .expect_no_change(&line, 1, &["without --consumer", RUN])
        .await;
    scene
        .run(&line.replace("o-1 --consumer orders", RUN))
        .expect(0, &["stored"]);
    scene.go_to_days_ago(0);
    parked.reprocess_with(with_a_fee).await.unwrap();
    assert_eq!(scene.bank.paid_amounts(), [900, 30]);
}

#[tokio::test]
async fn nothing_is_stored_if_a_reprocessing_begins_during_the_prompt() {
    for has_given_up_before in [false, true] {
        let parked = Parked::start("o-1", Rules::All, &[]).await;
        if has_given_up_before {
            parked.give_up_before_the_step().await;
        }
        let (other, runtime) = (parked.clone(), tokio::runtime::Handle::current());
        let reprocess = move |_: &Scene| {
            runtime.block_on(other.reprocess()).unwrap();
            None
        };
        let scene = parked.scene.clone();
        let told = tokio::task::spawn_blocking(move || scene.run_disturbed(&decline(), reprocess));
        told.await
            .unwrap()
            .expect(1, &["has changed since it was read"]);
        assert_eq!(parked.scene.shown_step("orders#o-1")["result"], PAID);
        assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
    }
}

#[tokio::test]
async fn a_call_is_allowed_only_while_the_reprocessing_waits_for_it() {
    let parked = Parked::start("o-1", Rules::CannotSearch, &[Fate::NeverArrives]).await;
    let (scene, line) = (&parked.scene, call_again("o-1"));
    scene.go_to_days_ago(0);
    let running = async |_| {
        scene
            .expect_no_change(&line, 1, &["is being reprocessed"])
            .await;
        Err("not fixed yet".into())
    };
    let error = parked.reprocess_with(running).await.unwrap_err();
    assert!(error.to_string().contains("not fixed yet"), "{error}");

    scene.run(&line).expect(0, &["may call again"]);
    scene
        .sandbox
        .fail(Request::Commit, Fault::code("AccessDeniedException"));
    parked.reprocess().await.unwrap_err();
    scene
        .expect_no_change(&line, 1, &["no step without a result"])
        .await;
    assert_eq!(parked.finish().await, sold(1, &["confirmed"]));
    scene
        .expect_no_change(&line, 1, &["already reprocessed"])
        .await;
}

#[tokio::test]
async fn no_call_is_allowed_if_a_reprocessing_calls_during_the_prompt() {
    let parked = Parked::start(
        "o-1",
        Rules::CannotSearch,
        &[Fate::NeverArrives, Fate::LosesItsAnswer],
    )
    .await;
    let (other, runtime) = (parked.clone(), tokio::runtime::Handle::current());
    let reprocess = move |_: &Scene| {
        runtime.block_on(other.reprocess()).unwrap_err();
        None
    };
    let scene = parked.scene.clone();
    let told =
        tokio::task::spawn_blocking(move || scene.run_disturbed(&call_again("o-1"), reprocess));
    told.await
        .unwrap()
        .expect(1, &["has changed since it was read"]);
    parked.scene.go_to_days_ago(0);
    parked.reprocess().await.unwrap_err();
    assert_eq!(parked.scene.counts().await, sold(1, &[]));
}

#[tokio::test]
async fn a_step_that_only_the_reprocessing_has_begun_calls_again_only_by_its_id() {
    let parked = Parked::start("o-1", Rules::CannotSearch, &[Fate::NeverArrives]).await;
    let (scene, bank) = (&parked.scene, parked.scene.shop().provider);
    let both_have_begun = tokio::sync::Barrier::new(2);
    let time_out = async |_| {
        both_have_begun.wait().await;
        Err::<(), _>(HandlerError::from("timeout"))
    };
    let both_time_out = async |attempt: Attempt| {
        let call = async |name| attempt.step(name, time_out).await;
        let (charge, fee) = tokio::join!(biased; call("charge"), call("fee"));
        charge.and(fee)?;
        Ok(Transaction::new())
    };
    parked.reprocess_with(both_time_out).await.unwrap_err();
    scene.go_to_days_ago(0);
    let line = call_again("o-1") + " --dry-run";
    scene.expect_no_change(&line, 1, &[r#"{"fee"}"#, RUN]).await;

    let both = format!("resolve orders#o-1 {RUN} --call-again --yes");
    let allowed = ["o-1: may call again", "#redrive: may call again"];
    scene.run(&both).expect(0, &allowed);
    let with_fee = async |attempt: Attempt| {
        let sale = parked.sell(attempt.clone()).await?;
        attempt.step("fee", |key| bank.charge(30, key)).await?;
        Ok(sale)
    };
    parked.reprocess_with(with_fee).await.unwrap();
    assert_eq!(scene.bank.paid_amounts(), [900, 30]);
}

#[tokio::test]
async fn a_lost_reply_and_a_denial_are_told_apart() {
    let denied = error("AccessDeniedException", "no dynamodb:ConditionCheckItem");
    for (answer, times, code, text) in [
        (LOST, 1, 0, "stored"),
        (LOST, usize::MAX, 2, "may have been changed"),
        (
            denied,
            1,
            2,
            "ConditionCheckItem; your own credentials lack this permission\n",
        ),
    ] {
        let (parked, mut answers) = (Parked::in_doubt().await, std::iter::repeat_n(answer, times));
        parked
            .scene
            .run_disturbed(&resolve(PAID), move |_| answers.next())
            .expect(code, &[text]);
    }
}

#[tokio::test]
async fn the_runbook_prints_skipped_records_and_forget_erases_them() {
    let scene = Scene::start(Rules::All, &[]).await;
    let idempotency = scene.shop().idempotency;
    let service = idempotency.kinesis(async |_: Message<Value, KinesisRecord>| Ok(()));
    let service = service.key_by(|_| "o-1".to_owned());
    let mut stream = Stream::kinesis("sales", scene.sandbox.clock());
    for amount in [100, 117, 118] {
        stream.put("north", &json!({ "amount": amount }));
    }
    let function = async |event: Value, context| {
        let event: StreamEvent = serde_json::from_str(&event.to_string())?;
        Ok::<_, TestError>(json!(service.process(event, &context).await?))
    };
    stream.drain(&scene.sandbox, function).await;

    let listed = scene.run_block("## A stream record was skipped", "");
    listed.expect(
        0,
        &[
            "0 of 3 records are unfinished",
            "2 stream records were skipped",
        ],
    );
    let as_json = scene.run_block("## A stream record was skipped", "--json");
    assert_eq!(as_json.output, "[]\n");

    let ids = Vec::from_iter(listed.output.lines().skip(1).map(str::trim));
    let shown = scene.run(&format!("show {}", ids.join(" ")));
    shown.expect(0, &[":117}", ":118}"]);
    assert!(!shown.output.contains(":100}"), "{}", shown.output);
    for id in ids {
        scene.run(&format!("forget {id} --yes")).expect(0, &[]);
    }
    assert_eq!(scene.sandbox.records().await.unwrap().len(), 1);
}
