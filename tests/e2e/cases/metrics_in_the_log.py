"""Each batch writes its metrics as a line that fits CloudWatch's embedded metric format; the lines count each payment once."""

import json

import jsonschema

from bank import expect
from stack import ROOT, as_json


def run(bank):
    before = len(lines(bank))
    payments = [bank.payment() for _ in range(5)]
    bank.send(*payments, payments[0])
    bank.wait_until_booked(*payments)
    bank.wait_until_empty()

    schema = json.loads((ROOT / "tests/it/logs/emf.schema.json").read_text())
    found = lines(bank)[before:]
    for line in found:
        jsonschema.validate(line, schema)
    counted = {name: sum(line[name] for line in found) for name in ("Completed", "Duplicate")}
    expect(counted == {"Completed": 5, "Duplicate": 1}, f"the metrics count {counted}")


def lines(bank):
    return [line for line in map(as_json, bank.stack.log_lines()) if line and "_aws" in line]
