"""The report of a run, as Markdown that its owner can publish."""

import os
import re
import statistics
import subprocess
import time
from collections import Counter
from dataclasses import dataclass, field

from account import Account, start_of
from built import ROOT
from stack import PARAMETERS


@dataclass
class Row:
    """A case or a probe."""

    name: str
    claim: str
    # Or "passed", "failed", or "not shown" if an emulator can't show it.
    result: str = "not run"
    saw: str = ""


@dataclass
class Report:
    account: Account
    cases: list[Row]
    probes: list[Row]
    # What was timed, and its milliseconds.
    latency: list[tuple[str, list[float]]] = field(default_factory=list)
    # What has ended the run early, and what it could not remove.
    problems: list[str] = field(default_factory=list)

    @property
    def counts(self) -> Counter:
        return Counter(row.result for row in self.cases + self.probes)

    @property
    def is_good(self) -> bool:
        return not (self.problems or self.counts["failed"] or self.counts["not run"])

    @property
    def summary(self) -> str:
        return ", ".join(f"{count} {result}" for result, count in sorted(self.counts.items()))

    def markdown(self) -> str:
        account, start = self.account, start_of(self.account.run)
        place = "on AWS" if account.is_aws else "on an emulator: a rehearsal, which proves nothing about AWS"
        build = "without optimization" if os.environ.get("SAM_BUILD_MODE") == "debug" else "optimized"
        lines = [
            f"# lambda-idempotency {place}",
            "",
            f"- Result: {self.summary}",
            f"- Commit: {commit()}",
            f"- Region: {account.region}",
            f"- Start: {time.strftime('%Y-%m-%d %H:%M', time.gmtime(start))} UTC",
            f"- Minutes: {(time.time() - start) / 60:.0f}",
            f"- Function: {PARAMETERS['Architecture']}, {build}, as in `template.yaml`",
            *(f"- **Problem:** {as_code(problem)}" for problem in self.problems),
            *table("Cases", ["case", "what it shows", "result", "remarks"], map(cells, self.cases)),
            *table("Probes", ["probe", "what we assume", "result", "what it saw"], map(cells, self.probes)),
            *table("Latency", ["what", "samples", "median, ms", "maximum, ms"], map(figures, self.latency)),
        ]
        # AWS's errors name the account and the caller in ARNs, and the URL of a queue has the account, too.
        return re.sub(r"arn:aws[^\s`'\"]*", "ARN", "\n".join(lines) + "\n").replace(account.id, "ACCOUNT")


def cells(row: Row) -> list[str]:
    return [row.name, row.claim, row.result, as_code(row.saw)]


def figures(timed: tuple[str, list[float]]) -> list[str]:
    what, times = timed
    shown = [f"{statistics.median(times):.1f}", f"{max(times):.1f}"] if times else ["not shown"] * 2
    return [what, str(len(times)), *shown]


def table(title: str, header: list[str], rows) -> list[str]:
    lines = ["| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in [header, *rows]]
    return ["", f"## {title}", "", lines[0], "|" + " --- |" * len(header), *lines[1:]] if lines[1:] else []


def as_code(text: str) -> str:
    """Returns the text as one line in which nothing counts as Markdown."""
    return "`" + " ".join(text.replace("`", "").split()) + "`" if text else ""


def commit() -> str:
    describe = ["git", "describe", "--always", "--abbrev=12", "--dirty=, with changes"]
    return subprocess.run(describe, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip() or "unknown"
