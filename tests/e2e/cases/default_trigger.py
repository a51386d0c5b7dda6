"""With a default trigger nothing runs and nothing is lost; set up as the error says and redriven, all is done once."""

from bank import expect

NAMED = "QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES"


def run(bank):
    stack = bank.stack
    mapping, right = stack.outputs["MappingId"], stack.environment()
    poison = bank.payment(simulate="error")
    mates = [bank.payment() for _ in range(3)]
    stack.set_environment({name: value for name, value in right.items() if name != NAMED})
    try:
        stack.update_mapping(mapping, FunctionResponseTypes=[])
        bank.send(poison, *mates)
        bank.wait_for_dead_letters(1 + len(mates))
        bank.wait_until_empty()
        expect(not bank.payments() and not bank.records(), "a message of a refused batch has run")
        advice = f"Only then add {right[NAMED]} to that variable"
        bank.wait_for("the error", lambda: (any(advice in line for line in stack.log_lines()), "not in the log yet"))
    finally:
        stack.update_mapping(mapping, FunctionResponseTypes=["ReportBatchItemFailures"])
        stack.set_environment(right)

    bank.redrive()
    bank.wait_until_booked(*mates)
    bank.wait_until_empty()
    bank.wait_for_dead_letters(1)
    bank.expect_booked_once(*mates)
    (letter,) = bank.take_dead_letters(1)
    expect(poison["payment_id"] in letter["Body"], f"the dead letter is not the poison message: {letter['Body']}")
    bank.delete_dead_letter(letter)
