"""Many messages that change one item, on a store that cancels transactions which meet on an item.

python3 benches/lib/contention.py [--quick]
"""

import json
import subprocess
import sys
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass

import common
import tables
from common import OUT, by_hand, events, joined, library, median, progress, rounded
from processes import ENVIRONMENT, Store, System, end_process, expect, start_process

LATENCY_MS = 5
ROUNDS = 5
INVOCATIONS = (1, 5)
AMOUNT = 10
WARM_MESSAGES = 10

Figures = dict[str, float]


@dataclass(frozen=True)
class Case:
    label: str
    system: System
    arguments: str = ""
    loses_changes: bool = False


@dataclass(frozen=True)
class Work:
    """Cases that do the same work. Their times are compared with that of the first case."""

    title: str
    batch: int
    cases: tuple[Case, ...]


CLAIM_FIRST, GROUPED, POWERTOOLS = library("claim-first"), library("grouped"), common.powertools_python()
WORKS = (
    Work(
        "read, change, write back",
        10,
        (
            Case("`Snapshot`", CLAIM_FIRST, "--one-item snapshot"),
            Case("the same, `concurrency(1)`", CLAIM_FIRST, "--one-item snapshot --concurrency 1"),
            Case("an unmarked condition", CLAIM_FIRST, "--one-item unmarked-condition"),
            Case("`put_if_newer`, version + 1", CLAIM_FIRST, "--one-item put-if-newer", loses_changes=True),
            Case("hand-written, retry loop", by_hand("retried-put")),
            Case("powertools-python, retry loop", POWERTOOLS, "--one-item put"),
        ),
    ),
    Work(
        "add to a balance",
        10,
        (
            Case("`add`", CLAIM_FIRST, "--one-item add"),
            Case("hand-written, retry loop", by_hand("retried-add")),
            Case("powertools-python", POWERTOOLS, "--one-item add"),
        ),
    ),
    Work(
        "count, grouped",
        100,
        (
            Case("`increment`", GROUPED, "--one-item increment --concurrency 100"),
            Case("`add`", GROUPED, "--one-item add --concurrency 100"),
        ),
    ),
)


def start_driver(store: Store, case: Case, batch: int, number: int) -> subprocess.Popen[str]:
    """Starts a driver with one event to warm up and one to measure. No two drivers share a message."""
    first = number * (WARM_MESSAGES + batch)
    path = joined(events(WARM_MESSAGES, 1, first=first), events(batch, 1, first=first + WARM_MESSAGES))
    command = [*case.system.command, *case.arguments.split(), "--events", str(path), "--warm", "1"]
    return start_process(command, env=ENVIRONMENT | store.endpoints)


def measure(case: Case, batch: int, invocations: int) -> Figures:
    with Store(common.PROGRAMS / "bench-store") as store, ExitStack() as cleanup:
        store.tell("conflicts")
        drivers = []
        for number in range(invocations):
            drivers.append(driver := start_driver(store, case, batch, number))
            cleanup.callback(end_process, driver)
        for driver in drivers:
            expect(driver, "ready", case.system)
        for command in ("reset", "take", "contention", f"latency {LATENCY_MS}"):
            store.tell(command)
        for driver in drivers:
            print("go", file=driver.stdin, flush=True)
        answers = [json.loads(expect(driver, "{", case.system)) for driver in drivers]
        contention, taken, rows = map(store.tell, ("contention", "take", "rows"))
    messages = batch * invocations
    stored, come_back = rows["balance"] // AMOUNT, sum(answer["failed"] for answer in answers)
    if not case.loses_changes and not stored == rows["records"].get("COMPLETED", 0) == messages - come_back:
        raise SystemExit(f"{case.label} left {rows}, although {come_back} of {messages} messages failed")
    return {
        "stored": stored,
        "come_back": come_back,
        "handler_runs": sum(answer["handler_runs"] for answer in answers),
        "requests": sum(taken["requests"].values()) - contention["account_reads"],
        "canceled": contention["canceled"],
        "write_units_per_message": taken["write_units"] / messages,
        "seconds": max(answer["seconds"] for answer in answers),
    }


def summary(runs: list[Figures], reference: list[Figures]) -> dict[str, object]:
    """Returns the median and the range of each count, and of the ratio of the times within a round."""
    values = {name: [run[name] for run in runs] for name in runs[0] if name != "seconds"}
    values["time_ratio"] = [run["seconds"] / other["seconds"] for run, other in zip(runs, reference)]
    return {
        key: {name: rounded(choose(of_rounds), 4) for name, of_rounds in values.items()}
        for key, choose in (("median", median), ("lowest", min), ("highest", max))
    }


def main() -> None:
    quick = "--quick" in sys.argv[1:]
    rounds = 1 if quick else ROUNDS
    about = common.machine(with_powertools=True) | {"is_quick": quick, "latency_ms": LATENCY_MS, "rounds": rounds}
    runs: dict[tuple[Case, int], list[Figures]] = defaultdict(list)
    for number in range(rounds):
        for work in WORKS:
            for invocations in INVOCATIONS:
                for case in work.cases if number % 2 == 0 else reversed(work.cases):
                    runs[case, invocations].append(measure(case, work.batch, invocations))
        progress(f"round {number + 1} of {rounds}")
    rows = [
        {"work": work.title, "batch": work.batch, "invocations": invocations, "label": case.label}
        | summary(runs[case, invocations], runs[work.cases[0], invocations])
        for work in WORKS
        for invocations in INVOCATIONS
        for case in work.cases
    ]
    figures = about | {"rows": rows}
    (OUT / "contention.json").write_text(json.dumps(figures, indent=1) + "\n")
    print(tables.contention(figures))


if __name__ == "__main__":
    main()
