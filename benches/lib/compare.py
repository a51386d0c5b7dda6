"""The comparison: every system in turn on one store, several rounds, medians.

    python3 benches/lib/compare.py [--quick]
"""

import json
import sys

import common
import picture
import tables
from common import OUT, check_rows, events, joined, median, progress, rounded
from processes import Run, Store, System, run

BATCH = 10
LARGE_BATCH = 100
LATENCIES_MS = (0, 5)
FIGURES = ("messages_per_s", "requests_per_message", "write_units_per_message", "cpu_us_per_message", "peak_mb")
# A file of events takes each system about this long, so that all medians rest on the same time.
FULL = {"rounds": 5, "seconds": 0.7, "cold": 5, "large": 6_000_000}
QUICK = {"rounds": 1, "seconds": 0.3, "cold": 1, "large": 600_000}


def warm_batches(system: System) -> int:
    """Returns the batches before the timing. Node.js compiles as it runs; Python needs one connection."""
    return {"powertools-typescript": 30, "powertools-python": 2}.get(system.name, 10)


def same_work(store: Store, systems: list[System], batch: int) -> dict[System, float]:
    """Gives all systems the same events, and checks the rows that they leave. Returns the rough
    number of messages per second of each."""
    count = 10
    rates = {}
    for system in systems:
        result = run(store, system, events(batch, count), 5, (count - 5) * batch)
        check_rows(system, result.rows, count * batch)
        rates[system] = result.messages_per_s
    progress("all systems leave the right rows")
    return rates


def in_turn(
    store: Store, systems: list[System], latency: int, size: dict, batch: int = BATCH
) -> dict[System, list[Run]]:
    store.tell(f"latency {latency}")
    rates = same_work(store, systems, batch)
    results = {system: [] for system in systems}
    for number in range(size["rounds"]):
        # Back and forth, so that each system runs before its neighbor as often as after it.
        for system in systems if number % 2 == 0 else reversed(systems):
            # A system warms up with the same number of messages, whatever the size of a batch.
            warm = warm_batches(system) * BATCH // batch
            batches = max(5, min(2_000, round(rates[system] * size["seconds"] / batch)))
            result = run(store, system, events(batch, warm + batches), warm, batches * batch)
            check_rows(system, result.rows, (warm + batches) * batch)
            results[system].append(result)
            rates[system] = result.messages_per_s
            progress(
                f"{latency} ms, round {number + 1}: {system.label}: "
                f"{result.messages_per_s:.0f} messages/s"
            )
    return results


def batch_sizes(store: Store, size: dict) -> list[dict]:
    """Compares the default mode with TypeScript on batches that are smaller and larger than our default concurrency."""
    default = common.library("claim-first")
    command = (*default.command, "--concurrency", str(LARGE_BATCH))
    whole_batch = System(common.LIBRARY, f"claim-first, concurrency({LARGE_BATCH})", command)
    typescript = common.powertools_typescript()
    rows = []
    for batch, systems in ((1, [default, typescript]), (LARGE_BATCH, [default, whole_batch, typescript])):
        direct, delayed = (in_turn(store, systems, latency, size, batch) for latency in LATENCIES_MS)
        for system in systems:
            row = {"system": system.name, "mode": system.mode, "batch": batch}
            row |= common.medians(direct[system], "messages_per_s", "cpu_us_per_message")
            row["messages_per_s_with_latency"] = common.medians(delayed[system], "messages_per_s")["messages_per_s"]
            rows.append(row)
    return rows


def cold_starts(store: Store, systems: list[System], size: dict) -> dict[System, float]:
    """Measures the time from the start of a process to its first response, for one message."""
    store.tell("latency 0")
    one = events(1, 1)
    times = {system: [] for system in systems}
    for _ in range(size["cold"]):
        for system in systems:
            # Nothing is left after the first event, which is the warm one.
            times[system].append(run(store, system, joined(one), 1, 1).first_response_ms)
    progress("cold starts")
    return {system: median(values) for system, values in times.items()}


def duplicates(store: Store, systems: list[System]) -> list[dict]:
    """Counts the requests and write units per message when every event is delivered again."""
    mode = "claim-first"
    remembering = (*common.library(mode).command, "--remember", "1000")
    systems = [*systems, System(common.LIBRARY, f"{mode}, cache_completed", remembering)]
    store.tell("latency 0")
    once = events(BATCH, 20)
    rows = []
    for system in systems:
        result = run(store, system, joined(once, once), 20, 20 * BATCH)
        check_rows(system, result.rows, 20 * BATCH)
        rows.append(
            {
                "system": system.name,
                "mode": system.mode,
                "requests_per_duplicate": result.requests_per_message,
                "write_units_per_duplicate": result.write_units_per_message,
            }
        )
    progress("duplicates")
    return rows


def memory(store: Store, systems: list[System], size: dict) -> list[dict]:
    """Measures the peak memory above idle for one large event, of many small messages and of few large ones."""
    store.tell("latency 0")
    small_message = len(events(1, 1).read_bytes())
    few = 6
    shapes = {
        "many small": (size["large"] // small_message, 0),
        "few large": (few, size["large"] // few - small_message),
    }
    rows = []
    for shape, (batch, padding) in shapes.items():
        large = events(batch, 1, padding, first=1)
        for system in systems:
            if shape == "many small" and system.name.startswith("powertools"):
                # This takes minutes, for a figure that no row of the table shows.
                continue
            result = run(store, system, joined(events(1, 1), large), 1, batch)
            check_rows(system, result.rows, 1 + batch)
            event_mb = large.stat().st_size / 1e6
            rows.append(
                {
                    "system": system.name,
                    "mode": system.mode,
                    "shape": shape,
                    "messages": batch,
                    "event_mb": rounded(event_mb),
                    "idle_mb": rounded(result.idle_mb),
                    "peak_mb": rounded(result.peak_mb),
                    "above_idle_per_event_byte": rounded(
                        (result.peak_mb - result.idle_mb) / event_mb
                    ),
                }
            )
    progress("memory")
    return rows


def main() -> None:
    quick = "--quick" in sys.argv[1:]
    size = QUICK if quick else FULL
    about = common.machine(with_powertools=True) | {"is_quick": quick}
    systems = common.systems()
    results = []
    with Store(common.PROGRAMS / "bench-store") as store:
        cold = cold_starts(store, systems, size)
        for latency in LATENCIES_MS:
            for system, runs in in_turn(store, systems, latency, size).items():
                results.append(
                    {
                        "system": system.name,
                        "mode": system.mode,
                        "batch": BATCH,
                        "latency_ms": latency,
                    }
                    | common.medians(runs, *FIGURES)
                    | {"cold_start_ms": rounded(cold[system]) if latency == 0 else None}
                )
        more = about | {
            "rounds": size["rounds"],
            "batch_sizes": batch_sizes(store, size),
            "duplicates": duplicates(store, systems),
            "memory": memory(store, systems, size),
        }
    (OUT / "results.json").write_text(json.dumps(results, indent=1) + "\n")
    (OUT / "more.json").write_text(json.dumps(more, indent=1) + "\n")
    (OUT / "comparison.svg").write_text(picture.comparison(results, more))
    print(tables.comparison(results, more))
    print(f"\n{OUT}/results.json, more.json, comparison.svg")
    if quick:
        print("Quick: one short round. It shows that everything works, not how fast it is.")


if __name__ == "__main__":
    main()
