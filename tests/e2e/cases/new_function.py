"""A project from templates/function deploys, and takes a payment that is sent twice once."""

from bank import Bank, expect
from project import Project


def run(bank: Bank) -> None:
    project = Project(bank, "function", "payment.json")
    project.put("accounts", "1042", "balance", 10000)

    project.invoke_twice("PaymentsFunction")
    project.send_twice(project.body | {"payment_id": "queued", "amount": 2500})
    project.send_twice(project.body | {"payment_id": "too-much", "amount": 3501})

    statuses = project.column("payments", "status")
    expect(statuses == {"p-1001": "paid", "queued": "paid", "too-much": "declined"}, f"the payments are {statuses}")
    balances = project.column("accounts", "balance")
    expect(balances == {"1042": "3500"}, f"10000 less 4000 and 2500 is not {balances}")
