"""Totals of a Kinesis stream and of a DynamoDB stream stay right when new mappings deliver every record again."""

import json
from collections import Counter

from bank import expect
from totals import Totals

READINGS = 60


def run(bank):
    totals = Totals(bank.stack)
    readings = [f"{bank.prefix}-sensor-{number % 3}" for number in range(READINGS)]
    customers = {f"{bank.prefix}-customer-{number}": 100 * (number + 1) for number in range(3)}
    totals.send_readings(readings)
    for customer, amount in customers.items():
        totals.put_order(f"{customer}-1", customer, amount)
        # An order that changes: it is taken out of the sum, and added again.
        totals.put_order(f"{customer}-2", customer, 7)
        totals.put_order(f"{customer}-2", customer, 0)
    expected = {name: {"readings": count} for name, count in Counter(readings).items()}
    expected |= {name: {"amount": amount} for name, amount in customers.items()}

    def look():
        found = totals.read(expected)
        return found == expected, json.dumps(found)

    bank.wait_for("the totals", look)
    # As after a mapping that was deleted and created again.
    totals.deliver_again(bank)
    records = READINGS + 3 * len(customers)

    def look_at_duplicates():
        duplicates = totals.duplicates()
        return duplicates >= records, f"{duplicates} of {records} duplicates"

    bank.wait_for("the second delivery", look_at_duplicates)
    found = totals.read(expected)
    expect(found == expected, f"expected {json.dumps(expected)}, found {json.dumps(found)}")
    # LocalStack polls idle streams so often that the later cases would be slowed down.
    totals.delete_mappings()
