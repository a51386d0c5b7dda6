"""A function that dies after it has called the payment provider does not call it again; the redelivery uses the result."""

from contextlib import contextmanager

from bank import expect


def run(bank):
    with provider(bank) as table:
        payment = bank.payment(simulate="exit-before-commit", simulate_receives=1)
        (message_id,) = bank.send(payment)
        bank.wait_until_booked(payment)
        bank.wait_until_empty()
        charges = bank.stack.dynamodb.scan(TableName=table, ConsistentRead=True)["Items"]
    bank.expect_booked_once(payment)
    expect(len(charges) == 1, f"the customer should be charged once: {charges}")
    expect(charges[0]["payment_id"]["S"] == payment["payment_id"], f"wrong payment: {charges}")
    expect(charges[0]["calls"]["N"] == "1", f"the provider should be called once: {charges}")
    # The first receive ended with the process, so the log has only the second one's outcome.
    outcomes = bank.outcomes_of(message_id)
    expect(outcomes == ["completed"], f"the function has not died after the charge: {outcomes}")


@contextmanager
def provider(bank):
    """Gives the function a payment provider, and yields the table that is the provider's ledger."""
    stack, table = bank.stack, f"{bank.stack.prefix}{bank.prefix}-charges"
    created = stack.dynamodb.create_table(
        TableName=table,
        BillingMode="PAY_PER_REQUEST",
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    )
    arn = created["TableDescription"]["TableArn"]
    try:
        stack.dynamodb.get_waiter("table_exists").wait(TableName=table)
        with stack.allowing("provider", ["dynamodb:UpdateItem"], arn), stack.with_variables(CHARGES_TABLE=table):
            yield table
    finally:
        stack.dynamodb.delete_table(TableName=table)
