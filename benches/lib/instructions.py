"""Instructions per message, counted by callgrind. See benches/instructions.sh."""

import json
import os
import re
import subprocess
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import tables
from common import MODES, OUT, PROGRAMS, TEMPLATES_LOG, events, joined, machine, progress

OUR_OWN = [(f"the library alone, {mode}", "library", mode) for mode in MODES]
WITH_SDK = [
    ("the library and the SDK, claim-first", "library-sdk", "claim-first"),
    ("by hand and the SDK, claim-first", "hand-written", "claim-first"),
    ("the library and the SDK, at-commit", "library-sdk", "at-commit"),
    ("by hand and the SDK, at-commit", "hand-written", "at-commit"),
    ("the library and the SDK, grouped", "library-sdk", "grouped"),
    ("by hand and the SDK, grouped", "hand-written", "grouped"),
    ("the library and the SDK, by-version", "library-sdk", "by-version"),
    ("by hand and the SDK, by-version", "hand-written", "by-version"),
]
SIZES = {"100 bytes": 100, "10 KB": 10_000, "200 KB": 200_000}
PAYLOADS = [
    ("sqs", "100 bytes", "read"),
    *(("sqs", size, fields) for size in ("10 KB", "200 KB") for fields in ("skipped", "read")),
    *(
        (source, size, "read")
        for source in ("event", "http", "kinesis", "dynamodb", "kafka", "run")
        for size in ("100 bytes", "200 KB")
    ),
]
TOP = 25


def count(name: str, command: list, log: dict | None = None) -> tuple[int, Path]:
    """Returns all instructions of one run, and the file with the profile."""
    profile = OUT / "callgrind" / name
    profile.parent.mkdir(parents=True, exist_ok=True)
    run = subprocess.run(
        ["valgrind", "--tool=callgrind", f"--callgrind-out-file={profile}", *map(str, command)],
        env=os.environ | (log or {}),
        capture_output=True,
        text=True,
    )
    found = re.search(r"Collected : (\d+)", run.stderr)
    if run.returncode != 0 or not found:
        raise SystemExit(run.stderr)
    return int(found[1]), profile


def per_message(system: str, mode: str, once: Path, messages: int, log: dict | None = None) -> tuple[float, Path]:
    logs = "true" if log else "false"
    command = [PROGRAMS / "bench-instant", "--system", system, "--mode", mode, "--log", logs]
    (first, _), (second, profile) = (
        count(f"{system}-{mode}-{logs}-{path.stem}", [*command, "--events", path], log)
        for path in (once, joined(once, once))
    )
    return (second - first) / messages, profile


def measure_payload(row: tuple[str, str, str]) -> dict:
    source, size, fields = row
    label = f"{source}, {size}" + (", skipped" if fields == "skipped" else "")
    invocations = max(1, 2_000 // SIZES[size])
    messages = invocations * (10 if source == "sqs" else 1)
    figures = {"label": label}
    for system in ("library", "library-sdk"):
        command = [PROGRAMS / "bench-source", "--system", system, "--source", source]
        command += ["--bytes", SIZES[size], "--fields", fields]
        first, second = (
            count(f"{system}-{source}-{SIZES[size]}-{fields}-{times}", [*command, "--times", times])[0]
            for times in (invocations, 2 * invocations)
        )
        figures[system] = (second - first) / messages
    progress(f"{label}: {figures['library']:,.0f} instructions a message")
    return figures


def measure(row: tuple[str, str, str]) -> tuple[dict, Path]:
    label, system, mode = row
    small, profile = per_message(system, mode, events(10, 100), 1_000)
    small_message = len(events(1, 1).read_bytes())
    batch = 6_000_000 // small_message
    # A large event with the SDK takes minutes under valgrind, and the row of the library alone
    # shows its growth.
    large = None
    if system == "library":
        large, _ = per_message(system, mode, events(batch, 1), batch)
    progress(f"{label}: {small:,.0f} instructions a message")
    figures = {"label": label, "system": system, "mode": mode}
    return figures | {"batch_of_10": small, "event_of_6_mb": large}, profile


def top(profile: Path, messages: int) -> str:
    """Returns the functions with the highest own cost."""
    said = subprocess.run(
        ["callgrind_annotate", "--auto=no", "--show-percs=no", "--threshold=100", profile],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    costs = Counter()
    for line in said.splitlines():
        # cost, file:function [object]; a function is in several files, where others were inlined.
        found = re.match(r"\s*([\d,]+)\s+(?:\?\?\?|[^\s<:]*\.\w+):(\S.*?)(?: \[.*)?$", line)
        if found:
            costs[found[2].removesuffix("'2")] += int(found[1].replace(",", "")) / messages
    return "\n".join(f"{cost:>10,.0f}  {name[:150]}" for name, cost in costs.most_common(TOP))


def main() -> None:
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        measured = list(pool.map(measure, OUR_OWN + WITH_SDK))
        payloads = list(pool.map(measure_payload, PAYLOADS))
    rows = [row for row, _ in measured]
    with_log, _ = per_message("library", MODES[0], events(10, 100), 1_000, TEMPLATES_LOG)
    figures = machine() | {"rows": rows, "templates_log": with_log - rows[0]["batch_of_10"], "payloads": payloads}
    (OUT / "instructions.json").write_text(json.dumps(figures, indent=1) + "\n")
    print("Instructions a message:\n")
    print(tables.instructions(figures))
    for row, profile in measured:
        if row["system"] == "library":
            print(f"\nBy function, a message, {row['label']} (with the start of the process):\n")
            print(top(profile, 2_000))


if __name__ == "__main__":
    main()
