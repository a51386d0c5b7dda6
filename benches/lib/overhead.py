"""Each mode next to its hand-written loop, on one thread and on several. Driver and store have a core each.

python3 benches/lib/overhead.py [--quick]
"""

import json
import sys
from collections import defaultdict

import common
import tables
from common import MODES, OUT, by_hand, check_rows, compared, events, library, progress
from processes import Run, Store, System, run

BATCH = 10
WARM = 10
# Many short runs, because the speed of a machine drifts less within a short pair.
BATCHES = 50
ROUNDS = 40
WORKERS = {"one": 0, "several": 2}


def measure(store: Store, system: System, workers: int, core: int) -> Run:
    path = events(BATCH, WARM + BATCHES)
    result = run(store, system, path, WARM, BATCHES * BATCH, ("--workers", workers), core=core)
    check_rows(system, result.rows, (WARM + BATCHES) * BATCH)
    return result


def main() -> None:
    quick = "--quick" in sys.argv[1:]
    rounds = 1 if quick else ROUNDS
    about = common.machine() | {"is_quick": quick, "rounds": rounds, "threads": None}
    driver_core = common.reserve_core()
    cases = [(threads, mode) for threads in WORKERS for mode in MODES]
    runs: dict[tuple[str, System], list[Run]] = defaultdict(list)
    with Store(common.PROGRAMS / "bench-store") as store:
        for number in range(rounds):
            for threads, mode in cases:
                pair = [library(mode), by_hand(mode)]
                for system in pair if number % 2 == 0 else reversed(pair):
                    runs[threads, system].append(measure(store, system, WORKERS[threads], driver_core))
            progress(f"round {number + 1} of {rounds}")
    rows = [
        {"mode": mode, "threads": threads} | compared(runs[threads, library(mode)], runs[threads, by_hand(mode)])
        for threads, mode in cases
    ]
    figures = about | {"rows": rows}
    (OUT / "overhead.json").write_text(json.dumps(figures, indent=1) + "\n")
    print(tables.overhead(figures))


if __name__ == "__main__":
    main()
