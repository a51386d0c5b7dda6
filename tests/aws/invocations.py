"""Invokes the payments function directly, so that the batches are exactly those that a probe needs."""

import json
import time
import uuid

from bank import Bank, expect
from stack import as_json

TIMED_MESSAGES = 50


def invoke(bank: Bank, batches: list[list[dict]]) -> list[dict]:
    """Hands the function these batches of payments one after the other, and returns the JSON lines that it logs."""
    stack = bank.stack
    before = len(stack.log_lines())
    source = {"eventSource": "aws:sqs", "eventSourceARN": stack.queue_arn(bank.queue), "awsRegion": stack.region}
    for batch in batches:
        records = [{"messageId": str(uuid.uuid4()), "body": json.dumps(payment)} | source for payment in batch]
        answer = stack.functions.invoke(
            FunctionName=stack.outputs["FunctionName"], Payload=json.dumps({"Records": records})
        )
        response = answer["Payload"].read()
        expect(json.loads(response) == {"batchItemFailures": []}, f"the function has answered {response}")
    time.sleep(stack.times.quiet)
    lines: list[dict] = []

    def look() -> tuple[bool, str]:
        lines[:] = filter(None, map(as_json, stack.log_lines()[before:]))
        # The metrics are the last line of an invocation.
        logged = sum("_aws" in line for line in lines)
        return logged >= len(batches), f"{logged} of {len(batches)} invocations"

    bank.wait_for("the log", look)
    return lines


def latency(bank: Bank) -> list[tuple[str, list[float]]]:
    """Returns the milliseconds of claims, commits and cold starts."""
    lines = invoke(bank, [[bank.payment()] for _ in range(TIMED_MESSAGES)])
    totals = [line["fields"]["duration_ms"] for line in lines if "outcome" in line.get("fields", {})]
    metrics = [line for line in lines if "_aws" in line]
    commits = [line["CommitTime"][0] for line in metrics]
    # The crate reports no time for the claim, and the total only in whole milliseconds.
    handlers = [line["HandlerTime"][0] for line in metrics]
    claims = [total - handler - commit for total, handler, commit in zip(totals, handlers, commits, strict=True)]
    reports = [line for line in map(as_json, bank.stack.log_lines()) if line and line.get("type") == "platform.report"]
    starts = [report["record"]["metrics"].get("initDurationMs") for report in reports]
    return [
        ("claim (a message's time without handler and commit)", claims),
        ("commit", commits),
        ("cold start (Lambda's init duration, with `warm_up`)", [start for start in starts if start]),
    ]
