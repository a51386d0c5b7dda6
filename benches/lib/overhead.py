"""Each mode next to its hand-written loop, on one thread and on several. Driver and store have a core each.

python3 benches/lib/overhead.py [--quick]
"""

import json
import sys
from collections import defaultdict
from typing import Any

import common
import tables
from common import BY_VERSION, MODES, OUT, TEMPLATES, by_hand, check_rows, compared, events, library, progress
from processes import Run, Store, System, run

BATCH = 10
WARM = 10
# Many short runs, because the speed of a machine drifts less within a short pair.
BATCHES = 50
ROUNDS = 20
# With latency, the runs mostly wait, and scatter less.
LATENCY_MS = 5
ROUNDS_WITH_LATENCY = 5
WORKERS = {"one": 0, "several": 2}


def measure(store: Store, system: System, workers: int, core: int) -> Run:
    path = events(BATCH, WARM + BATCHES)
    result = run(store, system, path, WARM, BATCHES * BATCH, ("--workers", workers), core=core)
    check_rows(system, result.rows, (WARM + BATCHES) * BATCH)
    return result


def in_pairs(store: Store, latency_ms: int, rounds: int, core: int) -> dict[tuple[str, str], dict[str, Any]]:
    """Returns the figures of each kind of runtime and each mode, next to those of its loop."""
    store.tell(f"latency {latency_ms}")
    cases = [(threads, mode) for threads in WORKERS for mode in (*MODES, BY_VERSION, TEMPLATES)]
    runs: dict[tuple[str, System], list[Run]] = defaultdict(list)
    for number in range(rounds):
        for threads, mode in cases:
            pair = [library(mode), by_hand(mode)]
            for system in pair if number % 2 == 0 else reversed(pair):
                runs[threads, system].append(measure(store, system, WORKERS[threads], core))
        progress(f"{latency_ms} ms, round {number + 1} of {rounds}")
    return {
        (threads, mode): compared(runs[threads, library(mode)], runs[threads, by_hand(mode)]) for threads, mode in cases
    }


def main() -> None:
    quick = "--quick" in sys.argv[1:]
    rounds, rounds_with_latency = (1, 1) if quick else (ROUNDS, ROUNDS_WITH_LATENCY)
    about = common.machine() | {"is_quick": quick, "rounds": rounds, "threads": None}
    driver_core = common.reserve_core()
    with Store(common.PROGRAMS / "bench-store") as store:
        at_once = in_pairs(store, 0, rounds, driver_core)
        delayed = in_pairs(store, LATENCY_MS, rounds_with_latency, driver_core)
    rows = [
        {"mode": mode, "threads": threads, "ratio_with_latency": delayed[threads, mode]["ratio"]["messages_per_s"]}
        | compared_at_once
        for (threads, mode), compared_at_once in at_once.items()
    ]
    figures = about | {"rounds_with_latency": rounds_with_latency, "rows": rows}
    (OUT / "overhead.json").write_text(json.dumps(figures, indent=1) + "\n")
    print(tables.overhead(figures))


if __name__ == "__main__":
    main()
