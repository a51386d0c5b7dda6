"""An interrupted redrive of 200 dead letters loses and doubles none, and moves only those that would run."""

import time
from collections import Counter

import command
from bank import expect

FUNCTION = ("--consumer", "payments", "--key", "body:/payment_id", "--envelope", "detect")
LEASE_MILLIS = 10 * 60 * 1000
# `redrive` deletes the messages of one request before it sends the next.
MESSAGES_A_REQUEST = 10


def run(bank):
    stack = bank.stack
    table = stack.outputs["IdempotencyTableName"]
    settings = ("--table", table, *FUNCTION)
    # Not every emulator knows the queue before a dead-letter queue.
    redrive = ("redrive", bank.dead_letters, "--to", bank.queue, *settings)
    empty = command.run(stack, *redrive)
    expect(empty[0] == 2 and "is empty" in empty[2], f"an empty queue gives {empty}")

    done = [bank.payment() for _ in range(70)]
    bank.send(*done)
    bank.wait_until_booked(*done)
    bank.wait_until_empty()
    held, new = ([bank.payment() for _ in range(count)] for count in (60, 70))
    hold(stack, table, held)
    # Under a used id: its key is done, and it is not.
    other = done[0] | {"amount": done[0]["amount"] + 1}
    bank.send(*done, *held, *new, other, queue=bank.dead_letters)

    lines = command.run_json(stack, "replay-check", bank.dead_letters, *settings)
    counts = Counter(line["forecast"] for line in lines)
    wanted = {"done": 70, "in progress": 60, "run": 70, "fail": 1}
    expect(counts == wanted, f"the check says {dict(counts)}")
    expect(bank.messages_in(bank.dead_letters) == 201, "the check has removed messages")

    dry = command.run_json(stack, *redrive, "--dry-run")
    expect((dry["moved"], dry["kept"]) == (70, 131), f"it would move {dry}")

    # Dies after it has moved some. The others are hidden until their time is over.
    hiding = ("--hide", "10")
    interrupted = command.start(stack, *redrive, *hiding)
    bank.wait_for("a redrive under way", lambda: (len(bank.payments()) > 70, "none moved"))
    interrupted.kill()
    interrupted.communicate()
    bank.wait_for("hidden messages", lambda: (is_all_visible(bank), "some are hidden"))
    bank.wait_until_empty()
    moved = command.run_json(stack, *redrive)
    reasons = {one["reason_code"] for one in moved["held"]}
    expect("rejected" not in reasons and moved["unread"] == 0, f"the redrive says {moved}")
    # Sent by the interrupted command, which had no time to delete them. They are done by now.
    in_both = moved["kept"] - 131
    expect(0 <= in_both <= MESSAGES_A_REQUEST, f"{in_both} messages were in both queues")
    bank.wait_until_booked(*new)

    keys = [payment["payment_id"] for payment in held]
    forget = ("forget", *keys, "--table", table, "--consumer", "payments", "--yes")
    refused = command.run(stack, *forget)
    expect(refused[0] == 1 and "a running attempt holds it" in refused[1], f"forget: {refused}")
    forgotten = command.run(stack, *forget, "--force")
    expect("60 deleted" in forgotten[1], f"forget --force: {forgotten}")
    moved = command.run_json(stack, *redrive)
    expect((moved["moved"], moved["kept"]) == (60, 71 + in_both), f"the last redrive says {moved}")
    bank.wait_until_booked(*held)
    bank.wait_until_empty()
    bank.expect_booked_once(*done, *new, *held)
    left = bank.messages_in(bank.dead_letters)
    expect(left == 71 + in_both, f"{left} messages are left instead of {71 + in_both}")


def hold(stack, table: str, payments: list[dict]):
    """Writes the record of a running attempt for each payment."""
    now = int(time.time())
    for payment in payments:
        item = {
            "id": {"S": f"payments#{payment['payment_id']}"},
            "status": {"S": "INPROGRESS"},
            "claim_token": {"S": "another attempt"},
            "in_progress_expiration": {"N": str(now * 1000 + LEASE_MILLIS)},
            "expiration": {"N": str(now + 24 * 60 * 60)},
        }
        stack.dynamodb.put_item(TableName=table, Item=item)


def is_all_visible(bank) -> bool:
    name = "ApproximateNumberOfMessagesNotVisible"
    found = bank.stack.sqs.get_queue_attributes(QueueUrl=bank.dead_letters, AttributeNames=[name])
    return found["Attributes"][name] == "0"
