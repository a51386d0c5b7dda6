"""The metric filter of the template finds each failed outcome in the log, and no other."""

from bank import Skipped, expect
from stack import as_json


def run(bank):
    failing = bank.payment(simulate="error", simulate_receives=1)
    twice = bank.payment()
    bank.send(failing, twice, twice)
    bank.wait_until_booked(failing, twice)
    bank.wait_until_empty()

    lines = bank.stack.log_lines()
    is_json = any("fields" in (as_json(line) or {}) for line in lines)
    if not is_json and bank.stack.is_localstack:
        raise Skipped("LocalStack has no log in JSON for the template's log group")
    expect(is_json, "the log is text, in which the metric filter finds no field")
    filters = bank.stack.logs.describe_metric_filters(
        logGroupName=bank.stack.outputs["LogGroupName"]
    )["metricFilters"]
    if not filters and bank.stack.is_localstack:
        raise Skipped("LocalStack reports the template's metric filters as created, but does not create them")
    patterns = {f["metricTransformations"][0]["metricName"]: f["filterPattern"] for f in filters}
    # { $.fields.outcome = "failed" }, read as CloudWatch Logs does: a path and a text.
    path, _, text = patterns["FailedOutcomes"].strip("{ }").partition(" = ")
    found = [line for line in lines if at(line, path.strip()) == text.strip().strip('"')]
    wanted = [line for line in lines if "message failed" in line]
    expect(bool(wanted), "the log shows no message that failed")
    expect(found == wanted, f"the metric counts {len(found)} lines instead of {len(wanted)}")


def at(line, path):
    value = as_json(line)
    for name in path.removeprefix("$.").split("."):
        value = value.get(name) if isinstance(value, dict) else None
    return value
