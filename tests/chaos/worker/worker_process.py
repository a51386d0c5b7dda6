"""One process of `chaos-worker`: what it has printed, and the signal that is planned for it."""

import json
import os
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from signal import SIGKILL, SIGTERM, Signals

from process_group import process_group


@dataclass(frozen=True)
class Event:
    """The start of a handler, whose name is "started", or the outcome of a delivery."""

    name: str
    id: str
    receives: int


@dataclass(frozen=True)
class Fault:
    """A signal that a worker gets when it has printed this many events of this name."""

    signal: Signals
    event: str
    count: int


class Worker:
    def __init__(self, program: Path, environment: dict[str, str], fault: Fault | None, cleanup: ExitStack) -> None:
        self.fault = fault
        self.signal: Signals | None = None
        self.events: list[Event] = []
        self.events_before_signal = 0
        self.output = b""
        self.lines_read = 0
        self.resources = cleanup.enter_context(ExitStack())
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = self.resources.enter_context(process_group([program], env=environment, **options))

    def fileno(self) -> int:
        """Lets `select` wait for the worker's output."""
        assert self.process.stdout
        return self.process.stdout.fileno()

    def read(self) -> list[Event]:
        """Returns the new events, and sends the signal if it is due. At the end of the output, waits for the exit."""
        more = os.read(self.fileno(), 1 << 16)
        if not more:
            self.process.wait()
            self.resources.close()
        self.output += more
        lines = self.output.split(b"\n")[self.lines_read : -1]
        self.lines_read += len(lines)
        events = [Event(**json.loads(line)) for line in lines if line.startswith(b"{")]
        self.events += events
        if self.fault and sum(event.name == self.fault.event for event in self.events) >= self.fault.count:
            self.send(self.fault.signal)
        return events

    def send(self, signal: Signals) -> None:
        if self.signal is None and self.is_running():
            self.signal, self.events_before_signal = signal, len(self.events)
            # Unlike `send_signal`, this leaves the exit to `read`, which has to see all output first.
            os.kill(self.process.pid, signal)

    def is_running(self) -> bool:
        return self.process.returncode is None

    def is_polling(self) -> bool:
        """Returns whether the worker has started to poll. A SIGTERM before that may end it as it does any process."""
        return b"the worker polls" in self.output

    def has_ended_as_expected(self) -> bool:
        return (self.signal, self.process.returncode) in ((SIGTERM, 0), (SIGKILL, -SIGKILL))

    def last_events(self, *names: str) -> list[Event]:
        """Returns the worker's last event of each message, if that event has one of these names."""
        return [event for event in {event.id: event for event in self.events}.values() if event.name in names]
