#!/usr/bin/env python3
"""Checks that the tests catch each wrong version of the outbox.

All of them go into one copy of the sources, which is built once. The variable WRONG then turns one on.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
COPY = TARGET / "outbox-mutations"

HANDLING = "engine/attempt/handling.rs"
SENT_ROWS = "sending/outbox/sent_rows.rs"
TABLE = "sending/outbox/table.rs"

SUPPORT = """
fn wrong(name: &str) -> bool { std::env::var("WRONG").is_ok_and(|wrong| wrong == name) }
thread_local!(static OUTBOX: std::cell::RefCell<Option<Outbox>> = Default::default());
"""


class Mutation(NamedTuple):
    """Code that goes in front of a text in a file. `WRONG` in it is true if this mutation is on."""

    name: str
    test: str
    file: str
    before: str
    code: str


MUTATIONS = [
    Mutation(
        "send-first",
        "commits::a_refused_commit_sends_nothing",
        HANDLING,
        "let error = match outcome {",
        """let mut outcome = outcome;
        let mut row = None;
        if WRONG && let HandlerOutcome::Returned(prepared) = &mut outcome {
            self.finish_transaction(prepared, now).unwrap();
            row = prepared.row.as_ref().map(|row| serde_json::from_value(serde_json::json!(row)).unwrap());
        }
        if let Some((row, outbox)) = row.zip(crate::OUTBOX.with_borrow(Clone::clone)) {
            let sent: futures_util::future::BoxFuture<'_, ()> =
                Box::pin(outbox.flush(vec![row], self.time.deadlines, &*self.engine.clock));
            sent.await;
        }""",
    ),
    Mutation(
        "from-memory",
        "commits::after_already_committed_only_the_relay_sends",
        "engine/attempt/ending.rs",
        "end != End::Committed {",
        "!(WRONG && end == End::AlreadyCommitted) &&",
    ),
    Mutation(
        "unknown-is-sent",
        "sending::silent_queues_cost_two_seconds_and_a_silent_table_two_more",
        "sending/outbox/request.rs",
        "RequestOutcome::NoAnswer if attempt == 0 =>",
        "RequestOutcome::NoAnswer if WRONG => { failed.clear(); false }",
    ),
    Mutation(
        "ignore-partial",
        "sending::an_entry_that_fails_twice_stays_in_its_row",
        "sending/entries.rs",
        "for entry in sent {",
        "if WRONG { return Default::default(); }",
    ),
    Mutation(
        "take-then-send",
        "sending::an_entry_that_fails_twice_stays_in_its_row",
        "sending/outbox/mod.rs",
        "sender.take(row,",
        """let sent = table::SentMessages { row: row.id.as_str().into(), positions: vec![] };
        let all = table::Removal::Delete(vec![sent]);
        if WRONG { let _ = self.table(limits).remove(&all).await; }""",
    ),
    Mutation(
        "count-sent",
        "sending::a_queue_that_is_down_gets_one_request_and_holds_up_no_other",
        SENT_ROWS,
        "progress.accepted.push(position);",
        """let first = format!("{:02}", progress.accepted.len());
        let position = if WRONG { first } else { position };""",
    ),
    Mutation(
        "mark-creates",
        "relay::a_row_that_another_relay_has_deleted_is_not_created_again",
        TABLE,
        "let is_gone =",
        "let request = if WRONG { request.set_condition_expression(None) } else { request };",
    ),
    Mutation(
        "row-by-key",
        "commits::work_that_is_done_again_for_a_key_sends_a_new_message",
        HANDLING,
        ", now, keys)",
        """.replace(
            self.record.token.random_part(),
            if WRONG { &self.record.id } else { self.record.token.random_part() },
        ).as_str()""",
    ),
    Mutation(
        "row-by-attempt",
        "commits::an_alternative_sends_its_own_messages_under_its_own_ids",
        "transaction/row.rs",
        "let row = Row {",
        "if WRONG { write_set.position = 0; }",
    ),
    Mutation(
        "id-by-sender",
        "sending::copies_share_their_identity_and_a_fifo_queue_drops_them_for_five_minutes",
        "sending/outbox/pending.rs",
        "let identity =",
        "let id = if WRONG { uuid::Uuid::new_v4().to_string() } else { id };",
    ),
    Mutation(
        "id-by-content",
        "commits::work_that_is_done_again_for_a_key_sends_a_new_message",
        "sending/outbox/pending.rs",
        "let identity =",
        "let id = if WRONG { Delivery::identity_value(&self.position, body) } else { id };",
    ),
    Mutation(
        "go-on",
        "sending::nothing_overtakes_a_failed_message_of_its_group",
        "sending/outbox/lanes.rs",
        "failed.contains_key(&number)",
        "!WRONG &&",
    ),
    Mutation(
        "expire-row",
        "relay::a_waiting_row_is_a_warning_and_after_ten_minutes_an_error",
        "sending/outbox/waiting.rs",
        "let first = match row {",
        """let is_old = WRONG && delay(due, now) > 3 * OVERDUE;
        let row = row.map(|mut row| { row.messages.retain(|_, _| !is_old); row });""",
    ),
    Mutation(
        "no-sweep",
        "sending::a_crash_before_the_send_is_made_up_for_by_the_relay",
        "sending/outbox/relay.rs",
        "let clock = self.clock.as_ref();",
        "if WRONG { return Ok(0); }",
    ),
    Mutation(
        "row-stops",
        "sending::a_queue_that_is_down_gets_one_request_and_holds_up_no_other",
        "sending/outbox/sender.rs",
        "let now = limits.clock.now();",
        "if WRONG && (self.sends > 0 || self.reasons().is_some()) { return false; }",
    ),
    Mutation(
        "no-mark",
        "sending::a_queue_that_is_down_gets_one_request_and_holds_up_no_other",
        SENT_ROWS,
        "_ => self.to_shrink.push_back(",
        "_ if WRONG => {}",
    ),
    Mutation(
        "relay-early",
        "relay::a_row_belongs_to_its_function_for_a_minute",
        TABLE,
        "epoch_millis(began);",
        "u64::from(WRONG) * 60_000 +",
    ),
]


def insert(file: str, before: str, code: str) -> None:
    path = COPY / "src" / file
    source = path.read_text()
    if source.count(before) != 1:
        sys.exit(f"src/{file} needs {before!r} exactly once; update tests/outbox/mutations.py")
    path.write_text(source.replace(before, f"{code} {before}"))


def copy_and_mutate() -> None:
    shutil.rmtree(COPY, ignore_errors=True)
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if (ROOT / name).is_file():
            (COPY / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, COPY / name)
    insert("lib.rs", "mod transaction;", SUPPORT)
    insert("idempotency/builder.rs", "self.outbox = Some(outbox);", "crate::OUTBOX.set(Some(outbox.clone()));")
    for name, _, file, before, code in MUTATIONS:
        insert(file, before, code.replace("WRONG", f'crate::wrong("{name}")'))


def build(suites: list[str]) -> dict[str, str]:
    """Returns the test programs by their suites."""
    # The copy shares the dependencies. Another profile keeps its library from replacing the real one.
    apart = "--config=profile.dev.package.lambda-idempotency.codegen-units=255"
    command = ["cargo", "test", "--no-run", "--message-format=json-render-diagnostics", f"--target-dir={TARGET}", apart]
    output = subprocess.check_output(command + [f"--test={suite}" for suite in suites], cwd=COPY, text=True)
    built = map(json.loads, output.splitlines())
    return {one["target"]["name"]: one["executable"] for one in built if one.get("executable")}


def run(wrong: str, *command: str) -> str:
    environment = os.environ | {"WRONG": wrong}
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=600).stdout


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--simulation", action="store_true", help="also print the invariants that its seeds break")
    simulates = parser.parse_args().simulation
    copy_and_mutate()
    programs = build(["outbox", "simulation"] if simulates else ["outbox"])
    tests = {mutation.test for mutation in MUTATIONS}
    output = run("", programs["outbox"], "--exact", *tests)
    if f"ok. {len(tests)} passed" not in output:
        sys.exit(f"{output}\nall {len(tests)} tests have to exist, and to pass without a mutation")
    caught = 0
    for name, test, *_ in MUTATIONS:
        fails = "; 1 failed" in run(name, programs["outbox"], "--exact", test)
        caught += fails
        line = f"{name:16} {'fails' if fails else 'IS NOT CAUGHT BY'} {test}"
        if simulates:
            broken = set(re.findall(r"# (O\d)", run(name, programs["simulation"], "outbox::every")))
            line += f"; simulation: {', '.join(sorted(broken)) or 'none'}"
        print(line, flush=True)
    print(f"{caught} of {len(MUTATIONS)} wrong versions are caught")
    sys.exit(caught < len(MUTATIONS))


if __name__ == "__main__":
    main()
