"""A message whose handler asks for an hour is not seen meanwhile, while others come back again and again."""

from bank import expect


def run(bank):
    closed = bank.payment(simulate="retry-in-an-hour")
    often = bank.payment(simulate="error", simulate_receives=3)
    closed_id, often_id = bank.send(closed, often)
    bank.wait_until_booked(often)
    bank.wait_until_left(1)
    outcomes = bank.outcomes_of(often_id)
    expect(outcomes == ["failed"] * 3 + ["completed"], f"receives of the other: {outcomes}")
    outcomes = bank.outcomes_of(closed_id)
    expect(outcomes == ["failed"], f"receives within the hour: {outcomes}")
    expect(bank.messages_in(bank.queue) == 1, "the message is gone")
    bank.clear()
