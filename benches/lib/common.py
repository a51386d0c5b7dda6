"""Where everything is, the systems, and the events."""

import json
import os
import platform
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import tomllib
from pathlib import Path

from processes import Run, System

BENCHES = Path(__file__).resolve().parent.parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or BENCHES.parent / "target")
OUT = TARGET / "bench"
PROGRAMS = TARGET / "release"
LIBRARY = "lambda-idempotency"
MODES = ("claim-first", "at-commit", "grouped", "claim-first-grouped")
# This mode has a handler of its own, so the benchmarks that vary the handler leave it out.
BY_VERSION = "by-version"
# The settings of the project templates: `claim-first` with a key from the body, and this log.
TEMPLATES = "templates"
TEMPLATES_LOG = {"AWS_LAMBDA_LOG_FORMAT": "JSON", "AWS_LAMBDA_LOG_LEVEL": "INFO"}


def library(mode: str) -> System:
    return rust(LIBRARY, "library", mode)


def by_hand(mode: str) -> System:
    return rust("hand-written", "hand-written", mode)


def rust(name: str, system: str, mode: str) -> System:
    driver = str(PROGRAMS / "bench-driver")
    log = TEMPLATES_LOG if mode == TEMPLATES else {}
    return System(name, mode, (driver, "--system", system, "--mode", mode), tuple(log.items()))


def systems() -> list[System]:
    """Returns the systems of the comparison."""
    return [
        *map(library, MODES),
        library(BY_VERSION),
        library(TEMPLATES),
        by_hand("claim-first"),
        by_hand(BY_VERSION),
        by_hand(TEMPLATES),
        powertools_python(),
        powertools_typescript(),
    ]


def powertools_typescript() -> System:
    node = (shutil.which("node") or "node", str(OUT / "typescript" / "driver.mjs"))
    return System("powertools-typescript", None, node)


def powertools_python() -> System:
    python = OUT / "python" / "bin" / "python"
    return System("powertools-python", None, (str(python), str(BENCHES / "powertools-python" / "driver.py")))


def events(batch: int, count: int, padding: int = 0, first: int = 0, source: str = "sqs") -> Path:
    """Returns a file of `count` events with `batch` messages each."""
    path = OUT / "events" / f"{source}-{batch}x{count}-{padding}-{first}.jsonl"
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        arguments = {"source": source, "batch": batch, "events": count, "padding": padding, "first": first}
        command = [PROGRAMS / "bench-events"]
        for name, value in arguments.items():
            command += [f"--{name}", str(value)]
        with path.open("wb") as file:
            subprocess.run(command, stdout=file, check=True)
    return path


def joined(*paths: Path) -> Path:
    """Joins the events of several files in one."""
    path = OUT / "events" / ("+".join(path.stem for path in paths) + ".jsonl")
    # Other runs may be reading it.
    with tempfile.NamedTemporaryFile(dir=path.parent, delete=False) as file:
        file.write(b"".join(path.read_bytes() for path in paths))
    os.replace(file.name, path)
    return path


def check_rows(system: System, rows: dict, messages: int, writes: int = 1) -> None:
    """Checks that every message has paid 10 into each of its accounts, once, and has a record if the mode keeps any."""
    accounts = messages * writes
    records = {} if system.mode == BY_VERSION else {"COMPLETED": messages}
    wanted = {"records": records, "accounts": accounts, "balance": 10 * accounts}
    if rows != wanted:
        raise SystemExit(f"{system.label} left {rows} instead of {wanted}")


def median(values) -> float:
    return statistics.median(values)


def progress(text: str) -> None:
    print(f"[{time.strftime('%H:%M:%S')}] {text}", file=sys.stderr, flush=True)


def rounded(value: float | None, digits: int = 3) -> float | None:
    """Rounds to this many significant digits."""
    return None if value is None else float(f"{value:.{digits}g}")


def medians(runs: list[Run], *names: str) -> dict[str, float]:
    """Returns the rounded median of each of these figures."""
    return {
        name: rounded(median(getattr(run, name) for run in runs), 4 if name == "messages_per_s" else 3)
        for name in names
    }


def compared(ours: list[Run], theirs: list[Run]) -> dict[str, object]:
    """Returns the medians of both, and the median of their ratios within each round."""
    names = ("messages_per_s", "cpu_us_per_message")
    ratios = {
        name: rounded(median(getattr(our, name) / getattr(their, name) for our, their in zip(ours, theirs)))
        for name in names
    }
    return {"library": medians(ours, *names), "loop": medians(theirs, *names), "ratio": ratios}


def reserve_core() -> int:
    """Returns a core for the driver, and moves this process to another. The emulators inherit that other core."""
    driver_core, *others = sorted(os.sched_getaffinity(0))
    if not others:
        raise SystemExit("this needs two cores: one for the driver, one for the store")
    os.sched_setaffinity(0, others[-1:])
    return driver_core


def machine(with_powertools: bool = False) -> dict:
    """Describes the machine and the versions of the measurement."""

    def said(*command) -> str:
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()

    models = [
        line.split(":", 1)[1].strip()
        for line in Path("/proc/cpuinfo").read_text().splitlines()
        if line.startswith("model name")
    ]
    versions = {"rustc": said("rustc", "--version").split()[1]}
    versions |= crates("lambda-idempotency", "aws-sdk-dynamodb", "dynoxide-rs")
    if with_powertools:
        requirements = (BENCHES / "powertools-python" / "requirements.txt").read_text()
        pinned = dict(line.split("==") for line in requirements.split())
        npm = json.loads((BENCHES / "powertools-typescript" / "package.json").read_text())["dependencies"]
        versions |= {
            "python": platform.python_version(),
            "node": said("node", "--version").removeprefix("v"),
            "aws-lambda-powertools (PyPI)": pinned["aws-lambda-powertools"],
            "boto3": pinned["boto3"],
            "@aws-lambda-powertools/idempotency (npm)": npm["@aws-lambda-powertools/idempotency"],
            "@aws-sdk/client-dynamodb": npm["@aws-sdk/client-dynamodb"],
        }
    return {
        "processor": models[0] if models else platform.machine(),
        "cores": os.cpu_count(),
        "threads": "one thread",
        "system": f"{platform.system()} {platform.release()}",
        "date": time.strftime("%Y-%m-%d"),
        "commit": said("git", "-C", str(BENCHES), "rev-parse", "--short", "HEAD"),
        "versions": versions,
        "load_before": os.getloadavg()[0],
    }


def crates(*names: str) -> dict[str, str]:
    lock = tomllib.loads((BENCHES.parent / "Cargo.lock").read_text())
    return {
        package["name"]: package["version"] for package in lock["package"] if package["name"] in names
    }
