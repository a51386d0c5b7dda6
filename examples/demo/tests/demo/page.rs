//! The page: it shows what the library does today, and its words are true.

use std::sync::LazyLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use lambda_idempotency_testing::DynamoDb;
use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;

use crate::runs::{demo, output, stderr, stdout};

static PAGE: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../docs/index.html"
    ))
    .unwrap()
});

static SCENES: LazyLock<[Scene; 2]> = LazyLock::new(|| {
    let (_, rest) = PAGE.split_once(r#"type="application/json">"#).unwrap();
    serde_json::from_str(rest.split_once("</script>").unwrap().0).unwrap()
});

#[derive(Deserialize)]
struct Scene {
    lessons: Vec<String>,
    faults: Vec<Value>,
    columns: [Column; 3],
}

#[derive(Deserialize)]
struct Column {
    plan: Vec<Value>,
    runs: Vec<Run>,
}

#[derive(Debug, Deserialize)]
struct Run {
    why: String,
    verdict: String,
    balance: u64,
    calls: u64,
    events: Vec<Event>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Event {
    kind: String,
    who: u32,
    role: String,
    accepted: bool,
    answered: bool,
    record: String,
    balance: u64,
    calls: u64,
    result: String,
}

impl Event {
    fn state(&self) -> (&str, u64) {
        (&self.record, self.balance)
    }
}

impl Run {
    fn requests(&self) -> Vec<&Event> {
        self.events
            .iter()
            .filter(|event| event.kind == "request")
            .collect()
    }

    fn is_explained(&self) -> bool {
        let all = self.requests();
        let sent_by = |who| all.iter().filter(move |request| request.who == who);
        let pairs = || all.windows(2).map(|pair| (pair[0], pair[1]));
        let paying = pairs().filter(|(before, after)| after.balance > before.balance);
        let payers: Vec<u32> = paying.map(|(_, request)| request.who).collect();
        // The state at the check of the second delivery.
        let found = sent_by(2).next().map(|check| check.state());
        let skips = sent_by(2).count() == 1;
        let copy = pairs().find(|(lost, copy)| {
            !lost.answered && (lost.who, &lost.role) == (copy.who, &copy.role)
        });
        let last = all[all.len() - 1];
        match self.why.as_str() {
            "It is marked done but not paid, so the next delivery skips it." => {
                found == Some(("done", 0)) && skips && payers.is_empty()
            }
            "It is paid but not marked done, so the next delivery pays again." => {
                found == Some(("none", 40)) && payers == [1, 2]
            }
            "It is paid and marked done, so the next delivery skips it." => {
                found == Some(("done", 40)) && skips && payers == [1]
            }
            "One write pays and marks it done, so the next delivery skips it." => {
                let mut changes = pairs().map(|(before, after)| [before.state(), after.state()]);
                changes.any(|change| change == [("claimed", 0), ("done", 40)])
                    && skips
                    && payers == [1]
            }
            "Nothing is paid or marked done, so the next delivery does both." => {
                matches!(found, Some(("none" | "claimed", 0)))
                    && payers == [2]
                    && sent_by(2).any(|request| request.record == "done")
            }
            "Both deliveries check before either marks it done, so both pay." => {
                all[0].who == 1 && found == Some(("none", 0)) && payers == [2, 1]
            }
            "The next delivery skips it. The first one pays late." => {
                found == Some(("done", 0)) && skips && payers == [1]
            }
            "The SDK gets no reply and sends the payment again. Both count." => {
                copy.is_some_and(|(lost, _)| lost.role == "charge") && payers == [1, 1]
            }
            "The request is sent again, and the copy changes nothing." => {
                copy.is_some_and(|(lost, copy)| lost.state() == copy.state()) && payers == [1]
            }
            "The provider gets a second call, knows the key, and charges once." => {
                last.calls == 2 && payers.len() == 1
            }
            "The next delivery finds the kept result and makes no second call." => {
                found == Some(("kept", 40)) && last.calls == 1
            }
            "The next delivery takes over. The late write of the first is refused." => {
                payers == [2] && last.who == 1 && last.role != "check" && !last.accepted
            }
            "The second delivery finds the claim and leaves the work to the first." => {
                found == Some(("claimed", 0)) && skips && payers == [1]
            }
            "It sends no such request, so nothing breaks." => {
                all.iter()
                    .all(|request| request.answered && request.role != "keep")
                    && found.is_none()
                    && payers == [1]
            }
            other => panic!("add the facts that this sentence claims: {other}"),
        }
    }
}

fn runs() -> impl Iterator<Item = &'static Run> {
    SCENES
        .iter()
        .flat_map(|scene| &scene.columns)
        .flat_map(|column| &column.runs)
}

fn wrong(column: &Column) -> usize {
    column.runs.iter().filter(|run| run.balance != 40).count()
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_new_recording_gives_the_committed_page_and_spares_your_tables() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("page.html");
    let yours = DynamoDb::embedded().unwrap();
    let mut command = demo(["page"]);
    command
        .arg(&file)
        .env("AWS_ENDPOINT_URL_DYNAMODB", yours.endpoint())
        .env("LAMBDA_IDEMPOTENCY_TEST_ENDPOINT", yours.endpoint());

    let output = output(command);

    assert!(output.status.success(), "{}", stderr(&output));
    assert!(stdout(&output).contains(file.to_str().unwrap()));
    let page = std::fs::read_to_string(file).unwrap();
    let difference = page.lines().zip(PAGE.lines()).find(|(new, old)| new != old);
    assert!(
        page == *PAGE,
        "build it again with `cargo run -- page`: {difference:#?}"
    );
    let tables = yours.client(yours.http()).await.list_tables().send().await;
    assert!(tables.unwrap().table_names().is_empty());
}

#[test]
fn each_sentence_about_a_result_is_true() {
    for run in runs() {
        assert!(run.is_explained(), "{run:#?}");
        let last = run.requests().pop().unwrap();
        assert_eq!((run.balance, run.calls), (last.balance, last.calls));
        let verdicts = [(0, "not paid"), (40, "paid once"), (80, "paid twice")];
        assert!(verdicts.contains(&(run.balance, &run.verdict)), "{run:#?}");
    }
}

#[test]
fn the_takeaway_from_each_fault_is_true() {
    for scene in &*SCENES {
        for (at, fault) in scene.faults.iter().enumerate() {
            let runs = scene.columns.each_ref().map(|column| &column.runs[at]);
            let balances = runs.map(|run| run.balance);
            let calls = runs.map(|run| run.calls);
            let sent = |column: usize, who, role: &str, accepted| {
                let all = runs[column].requests().into_iter();
                all.filter(|request| {
                    request.who == who && request.role == role && request.accepted == accepted
                })
                .count()
            };
            let is_true = match scene.lessons[at].as_str() {
                "All three pay once here. The red bars mark the faults that end wrong." => {
                    balances == [40; 3]
                }
                "A check alone lets both deliveries in. The crate also claims the message, so only one gets in." =>
                {
                    let both_charge =
                        |column| [1, 2].map(|who| sent(column, who, "charge", true)) == [1, 1];
                    both_charge(0) && both_charge(1) && sent(2, 2, "check", false) == 1
                }
                "A key alone also ends at $40. A step sends a key and keeps the result, which saves the second call." => {
                    balances[1] == 40 && calls == [2, 2, 1] && sent(2, 1, "keep", true) == 1
                }
                "A key alone also ends at $40. A step saves no call if the fault comes before its result is kept." => {
                    balances[1] == 40 && calls == [2; 3] && sent(2, 1, "keep", true) == 0
                }
                "A key alone also ends at $40. An overtaken function can't name its step, so it makes no second call." => {
                    balances[1] == 40 && calls == [2, 2, 1] && sent(2, 1, "name", false) == 1
                }
                "A check can be out of date. The transaction checks again as it writes." => {
                    balances[1] == 80 && sent(2, 1, "both", false) == 1
                }
                "A repeated write counts twice. The repeated transaction counts once." => {
                    (0..2).any(|column| {
                        sent(column, 1, "charge", true) == 2 && balances[column] == 80
                    }) && sent(2, 1, "both", true) == 2
                }
                "Two writes go wrong in either order. A transaction applies both or neither." => {
                    balances == [0, 80, 40]
                }
                other => panic!("add the facts that this sentence claims: {other}"),
            };
            assert!(is_true && balances[2] == 40, "{fault}");
        }
    }
}

#[test]
fn the_words_at_each_arrow_are_true() {
    for run in runs() {
        let all = run.requests();
        for (at, request) in all.iter().enumerate() {
            let before = all[at.saturating_sub(1)];
            let goes_on = all[at + 1..].iter().any(|later| later.who == request.who);
            let is_true = match (request.result.as_str(), request.record.as_str()) {
                ("no", "none") | ("no: now mine", "claimed") | ("kept", "kept") => request.accepted,
                ("named", "claimed") => request.accepted && request.calls == before.calls,
                ("done", "done") => {
                    request.accepted && (request.role == "mark" || request.balance > before.balance)
                }
                ("repeat ignored", "done") => {
                    !before.answered
                        && before.role == request.role
                        && before.state() == request.state()
                }
                ("released", _) => request.accepted && !goes_on,
                ("yes: skip", "done") | ("in progress", "claimed") => !goes_on,
                ("mine: go on", "claimed") => before.who == request.who && goes_on,
                ("no, but paid", "kept") => request.balance == 40,
                ("refused", _) => !request.accepted && request.state() == before.state(),
                ("same key", _) => {
                    request.calls > before.calls && request.balance == before.balance
                }
                ("", _) => request.balance == before.balance + 40,
                _ => false,
            };
            assert!(is_true, "{request:?} in {run:#?}");
        }
    }
}

#[test]
fn each_fault_happens_at_the_arrow_that_shows_it() {
    for scene in &*SCENES {
        for Column { plan, runs } in &scene.columns {
            for (fault, run) in scene.faults.iter().zip(runs) {
                let is_here = |arrow: &Value| {
                    arrow["places"]
                        .as_array()
                        .unwrap()
                        .contains(&fault["place"])
                };
                let row = plan.iter().position(is_here).unwrap_or(plan.len());
                let sent = |rows| {
                    plan.iter()
                        .take(rows)
                        .filter(|arrow| !arrow["role"].is_null())
                        .count()
                };
                let (requests, kind) = match fault["kind"].as_str().unwrap() {
                    "twice" => (1, "stall"),
                    "crash-before" => (sent(row), "crash"),
                    "crash-after" => (sent(row + 1), "crash"),
                    "overtaken" => (sent(row), "stall"),
                    "ack-lost" => (sent(row), "ack-lost"),
                    _ => {
                        let lost = run.requests().iter().position(|request| !request.answered);
                        assert_eq!(
                            lost,
                            plan[row]["role"].as_str().map(|_| sent(row)),
                            "{fault}"
                        );
                        continue;
                    }
                };
                assert_eq!(run.events[1 + requests].kind, kind, "{fault}");
            }
        }
    }
}

#[test]
fn two_writes_go_wrong_in_either_order_and_a_transaction_never() {
    let Scene {
        faults, columns, ..
    } = &SCENES[0];
    assert_eq!(
        (columns.each_ref().map(wrong), faults.len()),
        ([5, 6, 0], 14)
    );
    for request in columns[2].runs.iter().flat_map(Run::requests) {
        assert_eq!(request.record == "done", request.balance == 40);
    }
}

#[test]
fn a_key_alone_charges_once_and_a_step_saves_the_second_call() {
    let [plain, key, step] = &SCENES[1].columns;
    assert!(wrong(plain) > 0);
    assert_eq!([key, step].map(wrong), [0, 0]);
    let mut saved = 0;
    for (key, step) in key.runs.iter().zip(&step.runs) {
        assert!(step.calls <= key.calls);
        if step
            .requests()
            .iter()
            .any(|request| request.who == 1 && request.record == "kept")
        {
            assert_eq!(step.calls, 1);
            saved += key.calls - 1;
        }
    }
    assert!(saved > 0);
}

#[test]
fn the_picture_is_that_of_the_manual_as_an_svg() {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("crash.svg");
    let output = output(demo(["--picture", file.to_str().unwrap()]));
    assert!(output.status.success(), "{}", stderr(&output));
    let svg = std::fs::read_to_string(file).unwrap();
    let png = BASE64_STANDARD.encode(include_bytes!("../../../../docs/images/page.png"));
    assert!(svg.starts_with("<svg ") && svg.contains(&png));
}
