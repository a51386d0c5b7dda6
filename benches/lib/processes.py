"""The store and the drivers as processes, and the cost of one run of a driver."""

import json
import os
import subprocess
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

# A driver inherits a fixed environment: no proxy, profile or debug switch of the caller.
ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "HOME": "/nonexistent",
    "AWS_REGION": "eu-west-1",
    "AWS_DEFAULT_REGION": "eu-west-1",
    "AWS_ACCESS_KEY_ID": "bench",
    "AWS_SECRET_ACCESS_KEY": "bench",
    "AWS_EC2_METADATA_DISABLED": "true",
    # As in Lambda's runtimes of Node.js and Python.
    "NODE_ENV": "production",
    "NODE_NO_WARNINGS": "1",
    "POWERTOOLS_SERVICE_NAME": "bench",
    "NO_PROXY": "127.0.0.1",
    # At this level no system logs a line for a completed message: Powertools and the hand-written loop have none.
    "AWS_LAMBDA_LOG_LEVEL": "WARN",
}


def start_process(command: list, **options) -> subprocess.Popen:
    """Starts a process that reads commands and prints answers, a line each, until its input ends."""
    return subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1, **options
    )


def end_process(process: subprocess.Popen):
    process.stdin.close()
    process.wait(timeout=10)


class Store:
    """The embedded DynamoDB behind its proxy."""

    def __init__(self, program: Path, *arguments: str):
        self.command = [program, *arguments]
        self.latency = "latency 0"
        self.start()

    def start(self):
        self.process = start_process(self.command)
        endpoints = self.process.stdout.readline()
        if not endpoints:
            raise SystemExit("the store did not start")
        self.endpoints = json.loads(endpoints)

    def renew(self):
        """Starts a new process of the same store. A store keeps every client token for ten minutes and
        gets slower with each, which would penalize later systems."""
        self.stop()
        self.start()
        self.tell(self.latency)

    def stop(self):
        end_process(self.process)

    def tell(self, command: str):
        if command.startswith("latency"):
            self.latency = command
        self.process.stdin.write(command + "\n")
        answer = self.process.stdout.readline()
        if not answer:
            raise SystemExit(f"the store ended at {command!r}")
        return json.loads(answer)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


@dataclass(frozen=True)
class System:
    """One of the systems in one of its modes."""

    name: str
    mode: str | None
    command: tuple[str, ...]
    environment: tuple[tuple[str, str], ...] = ()

    @property
    def label(self) -> str:
        return f"{self.name} {self.mode}" if self.mode else self.name


@dataclass(frozen=True)
class Run:
    """The cost of one run of a driver, from `go` to its answer, with the requests to DynamoDB and to SQS by
    operation."""

    messages: int
    seconds: float
    cpu_seconds: float
    requests: dict[str, int]
    write_units: int
    sqs_requests: dict[str, int]
    first_response_ms: float
    idle_mb: float
    peak_mb: float
    rows: dict

    @property
    def messages_per_s(self) -> float:
        return self.messages / self.seconds

    @property
    def requests_per_message(self) -> float:
        return sum(self.requests.values()) / self.messages

    @property
    def write_units_per_message(self) -> float:
        return self.write_units / self.messages

    @property
    def cpu_us_per_message(self) -> float:
        return self.cpu_seconds / self.messages * 1e6


def run(
    store: Store,
    system: System,
    events: Path,
    warm: int,
    messages: int,
    extra: Sequence[object] = (),
    environment: dict[str, str] | None = None,
    core: int | None = None,
) -> Run:
    """Drives `system` through `events`: `warm` of them unmeasured, then the others, which hold
    `messages` messages. `environment` adds or replaces variables. With `core`, the driver runs on no other."""
    store.renew()
    store.tell("reset")
    pinned = [] if core is None else ["taskset", "--cpu-list", str(core)]
    started = time.monotonic()
    process = start_process(
        [*pinned, *system.command, "--events", str(events), "--warm", str(warm), *map(str, extra)],
        env=ENVIRONMENT | store.endpoints | dict(system.environment) | (environment or {}),
    )
    try:
        expect(process, "ready", system)
        first_response_ms = (time.monotonic() - started) * 1000
        idle_mb = memory_mb(process.pid, "VmRSS")
        store.tell("take")
        cpu = cpu_seconds(process.pid)
        process.stdin.write("go\n")
        answer = json.loads(expect(process, "{", system))
        cpu = cpu_seconds(process.pid) - cpu
        if answer["failed"]:
            raise SystemExit(f"{system.label}: {answer['failed']} messages failed")
        return Run(
            messages=messages,
            seconds=answer["seconds"],
            cpu_seconds=cpu,
            **store.tell("take"),
            first_response_ms=first_response_ms,
            idle_mb=idle_mb,
            peak_mb=memory_mb(process.pid, "VmHWM"),
            rows=store.tell("rows"),
        )
    finally:
        try:
            end_process(process)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()


def expect(process: subprocess.Popen, start: str, system: System) -> str:
    """Returns the next line with this start; the lines before it are the system's own log."""
    for line in process.stdout:
        if line.startswith(start) and not line.startswith(('{"timestamp"', '{"level"')):
            return line
    raise SystemExit(f"{system.label} ended before it said {start!r}")


def cpu_seconds(pid: int) -> float:
    """Returns the user and system time of all threads of a process, including ended ones: Linux's CPU
    clock of another process (clock_getcpuclockid)."""
    return time.clock_gettime((~pid << 3) | 2)


def memory_mb(pid: int, name: str) -> float:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith(name + ":"):
            return int(line.split()[1]) * 1024 / 1e6
    raise SystemExit(f"/proc has no {name}")
