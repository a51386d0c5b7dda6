"""While a table is missing nothing is lost and the log names the cause; fixed and redriven, all is done once."""

from bank import expect

MISSING = "a-table-that-is-not-there"


def run(bank):
    payments = [bank.payment() for _ in range(3)]
    # Otherwise the role is refused before the table lookup.
    may_write_it = bank.stack.allowing(MISSING, ["dynamodb:PutItem"], f"arn:*:dynamodb:*:*:table/{MISSING}")
    with may_write_it, bank.stack.with_variables(PAYMENTS_TABLE=MISSING):
        sent = bank.send(*payments)
        bank.wait_for_dead_letters(len(payments))
        bank.wait_until_empty()
    expect(not bank.payments(), "payments are booked without a table")
    expect(not bank.records(), "failed attempts have left records")
    errors = [
        line["fields"]["error"]
        for line in bank.stack.outcomes()
        if line["fields"]["outcome"] == "failed" and MISSING in line["fields"].get("error", "")
    ]
    expect(len(errors) >= len(sent), "the log does not name the missing table in each failure")

    bank.redrive()
    bank.wait_until_booked(*payments)
    bank.wait_until_empty()
    bank.expect_booked_once(*payments)
    bank.wait_for_dead_letters(0)
