"""The worker next to a hand-written loop, on one queue of ministack. The driver has a core to itself.

benches/run.sh worker [--quick]

That script runs this file with the Python of the emulator's environment, which has boto3.
"""

import json
import sys
from importlib.metadata import version
from pathlib import Path

import boto3  # type: ignore[import-not-found]
import common
import tables
from common import OUT, PROGRAMS, check_rows, events, progress, rounded
from processes import Run, Store, System, run

sys.path.insert(0, str(Path(__file__).parents[2] / "tests" / "python"))
from emulator import ministack

BATCH = 10
WARM = 10
# Many short runs, because ministack reads its whole queue for each request, which would hide the driver's share.
FULL = {"rounds": 20, "batches": 50}
QUICK = {"rounds": 1, "batches": 10}
# The test account of ministack, which owns the queue.
KEY, REGION = "test", "us-east-1"
ACCOUNT = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": KEY, "AWS_REGION": REGION}
SYSTEMS = [
    System(name, None, (str(PROGRAMS / "bench-worker"), "--system", system))
    for name, system in ((common.LIBRARY, "library"), ("hand-written", "hand-written"))
]


class Queue:
    """A standard queue of the emulator. These requests do not pass the proxy, so they are not counted."""

    def __init__(self, endpoint: str) -> None:
        self.sqs = boto3.Session(KEY, KEY, region_name=REGION).client("sqs", endpoint_url=endpoint)
        self.url: str = self.sqs.create_queue(QueueName="bench")["QueueUrl"]

    def fill(self, path: Path) -> None:
        """Sends the bodies of these events."""
        for event in path.read_text().splitlines():
            records = enumerate(json.loads(event)["Records"])
            entries = [{"Id": str(number), "MessageBody": record["body"]} for number, record in records]
            self.sqs.send_message_batch(QueueUrl=self.url, Entries=entries)

    def left(self) -> int:
        """Returns the number of messages in the queue, including hidden ones."""
        names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
        attributes = self.sqs.get_queue_attributes(QueueUrl=self.url, AttributeNames=names)["Attributes"]
        return sum(int(attributes[name]) for name in names)


def measure(store: Store, queue: Queue, system: System, batches: int, core: int) -> Run:
    path = events(BATCH, WARM + batches)
    queue.fill(path)
    messages = batches * BATCH
    result = run(store, system, path, WARM, messages, ("--queue", queue.url, "--messages", messages), ACCOUNT, core)
    check_rows(system, result.rows, (WARM + batches) * BATCH)
    if left := queue.left():
        raise SystemExit(f"{system.label} left {left} messages in the queue")
    return result


def row(system: System, short: list[Run], long: Run) -> dict[str, object]:
    """Returns the requests of all runs of a system, and its memory in the short runs and in the long run."""
    runs = [*short, long]
    messages = sum(one.messages for one in runs)
    return {
        "system": system.name,
        "sqs_requests_per_message": rounded(sum(sum(one.sqs_requests.values()) for one in runs) / messages, 4),
        "requests_per_message": rounded(sum(sum(one.requests.values()) for one in runs) / messages, 4),
        "peak_mb": [common.medians(short, "peak_mb")["peak_mb"], rounded(long.peak_mb)],
    }


def main() -> None:
    quick = "--quick" in sys.argv[1:]
    size = QUICK if quick else FULL
    rounds, batches = size["rounds"], size["batches"]
    about = common.machine()
    about["versions"]["ministack"] = version("ministack")
    about |= {"is_quick": quick, "rounds": rounds}
    core = common.reserve_core()
    short: dict[System, list[Run]] = {system: [] for system in SYSTEMS}
    with ministack(Path(sys.executable).with_name("ministack"), OUT) as endpoint:
        queue = Queue(endpoint)
        with Store(PROGRAMS / "bench-store", "--sqs-port", endpoint.rpartition(":")[2]) as store:
            for number in range(rounds):
                for system in SYSTEMS if number % 2 == 0 else reversed(SYSTEMS):
                    short[system].append(measure(store, queue, system, batches, core))
                progress(f"round {number + 1} of {rounds}")
            rows = [row(system, short[system], measure(store, queue, system, 10 * batches, core)) for system in SYSTEMS]
    figures = about | common.compared(*short.values())
    figures |= {"messages": [batches * BATCH, 10 * batches * BATCH], "rows": rows}
    (OUT / "worker.json").write_text(json.dumps(figures, indent=1) + "\n")
    print(tables.worker(figures))


if __name__ == "__main__":
    main()
