"""The actions of a case: it sends payments, and looks at tables, queues and logs."""

import itertools
import json
import secrets
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from stack import Stack

# The name of the message id in the log.
MESSAGE_ID = "messaging.message.id"
SECONDS_BETWEEN_LOOKS = 0.2
SECONDS_BETWEEN_PROGRESS_LINES = 5


class Failed(Exception):
    """An expectation of a case that was not met."""


class Skipped(Exception):
    """The reason why a case can't run on this endpoint."""


def expect(holds: bool, otherwise: str):
    if not holds:
        raise Failed(otherwise)


class Bank:
    """The deployed function as one case sees it, with payments and accounts of this case alone."""

    def __init__(self, stack: Stack, case: str):
        self.stack = stack
        # Messages carry this run's name, in case the endpoint has seen another run.
        self.prefix = f"{case}-{secrets.token_hex(3)}"
        self.numbers = itertools.count(1)
        self.queue = stack.outputs["QueueUrl"]
        self.dead_letters = stack.outputs["DeadLetterQueueUrl"]

    def clear(self):
        """Removes the messages that a failed case has left."""
        for queue in (self.queue, self.dead_letters):
            if self.messages_in(queue):
                self.stack.sqs.purge_queue(QueueUrl=queue)
                # A purge may also delete messages that are sent while it runs.
                self.stack.wait_for_propagation()
                self.wait_until_empty(queue)

    # -- sending

    def account(self, name: str = "account") -> str:
        return f"{self.prefix}-{name}"

    def payment(self, amount: int = 100, account: str | None = None, **more) -> dict:
        """Returns the body of a new payment."""
        number = next(self.numbers)
        return {
            "payment_id": f"{self.prefix}-{number:04}",
            "account": account or self.account(),
            "amount": amount,
        } | more

    def send(self, *payments: dict, queue: str | None = None) -> list[str]:
        """Sends each as a message to the standard queue or another, and returns the message ids."""
        batches = [payments[at : at + 10] for at in range(0, len(payments), 10)]
        with ThreadPoolExecutor(8) as senders:
            sent = senders.map(lambda batch: self.send_batch(batch, queue or self.queue), batches)
            return [id for ids in sent for id in ids]

    def send_batch(self, payments, queue: str) -> list[str]:
        entries = [{"Id": str(at), "MessageBody": json.dumps(p)} for at, p in enumerate(payments)]
        sent = self.stack.sqs.send_message_batch(QueueUrl=queue, Entries=entries)
        expect(not sent.get("Failed"), f"the queue refused messages: {sent.get('Failed')}")
        ids = {entry["Id"]: entry["MessageId"] for entry in sent["Successful"]}
        return [ids[str(at)] for at in range(len(payments))]

    # -- looking

    def balance(self, account: str | None = None) -> int:
        key = {"id": {"S": account or self.account()}}
        table = self.stack.outputs["AccountsTableName"]
        item = self.stack.dynamodb.get_item(TableName=table, Key=key, ConsistentRead=True)
        return int(item.get("Item", {}).get("balance", {}).get("N", 0))

    def payments(self) -> dict[str, dict]:
        """Returns the booked payments of this case, by id."""
        return {item["id"]["S"]: item for item in self.items("PaymentsTableName")}

    def records(self) -> list[dict]:
        return self.items("IdempotencyTableName")

    def items(self, output: str) -> list[dict]:
        """Returns this case's items in a table."""
        pages = self.stack.dynamodb.get_paginator("scan").paginate(
            TableName=self.stack.outputs[output], ConsistentRead=True
        )
        return [i for page in pages for i in page["Items"] if self.prefix in i["id"]["S"]]

    def messages_in(self, queue: str) -> int:
        """Counts all messages: visible, in flight and delayed."""
        names = [
            "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
            "ApproximateNumberOfMessagesDelayed",
        ]
        found = self.stack.sqs.get_queue_attributes(QueueUrl=queue, AttributeNames=names)
        return sum(int(count) for count in found["Attributes"].values())

    def outcomes_of(self, message_id: str, output: str = "LogGroupName") -> list[str]:
        """Returns a message's outcomes in the log, delivery by delivery.

        A commit shows before its line does. Wait until the message has left its queue: its invocation has ended then.
        """
        return [
            line["fields"]["outcome"]
            for line in self.stack.outcomes(output)
            if any(span.get(MESSAGE_ID) == message_id for span in spans(line))
        ]

    # -- waiting

    def wait_for(self, what: str, look, seconds: float = 60):
        """Waits until `look` returns (True, …). Its second value describes the progress."""
        seconds *= self.stack.times.patience
        started = time.monotonic()
        next_line = started + SECONDS_BETWEEN_PROGRESS_LINES
        while True:
            is_met, progress = look()
            now = time.monotonic()
            if is_met:
                return
            if now - started > seconds:
                raise Failed(f"{what}: not within {seconds:g} s ({progress})")
            if now >= next_line:
                note(f"waiting for {what}: {progress}, {now - started:.0f} of {seconds:g} s")
                next_line += SECONDS_BETWEEN_PROGRESS_LINES
            time.sleep(SECONDS_BETWEEN_LOOKS)

    def wait_until_booked(self, *payments: dict, seconds: float = 60):
        wanted = {payment["payment_id"] for payment in payments}

        def look():
            there = len(wanted & self.payments().keys())
            return there == len(wanted), f"{there} of {len(wanted)} booked"

        self.wait_for("payments", look, seconds)

    def wait_until_empty(self, queue: str | None = None, seconds: float = 60):
        self.wait_until_left(0, queue, seconds)

    def wait_until_left(self, count: int, queue: str | None = None, seconds: float = 60) -> None:
        """Waits until the queue keeps having so many messages, because its numbers are approximate."""
        # When each of the latest looks has found that number.
        seen: list[float] = []

        def look() -> tuple[bool, str]:
            there = self.messages_in(queue or self.queue)
            seen[:] = [*seen, time.monotonic()] if there == count else []
            return len(seen) >= 2 and seen[-1] - seen[0] >= self.stack.times.quiet, f"{there} messages there"

        self.wait_for(f"a queue with {count or 'no'} messages", look, seconds)

    def wait_for_dead_letters(self, count: int, seconds: float = 60, queue: str | None = None):
        self.wait_until_left(count, queue or self.dead_letters, seconds)

    # -- the result

    def expect_booked_once(self, *payments: dict):
        """Checks that every payment is in the tables once, and that its account has its amount once, and no more."""
        facts = {payment["payment_id"]: payment for payment in payments}
        booked = self.payments()
        for id, payment in facts.items():
            expect(id in booked, f"payment {id} is not booked")
            amount = int(booked[id]["amount"]["N"])
            expect(amount == payment["amount"], f"payment {id} is booked with {amount}")
        balances = Counter()
        for payment in facts.values():
            balances[payment["account"]] += payment["amount"]
        for account, wanted in balances.items():
            balance = self.balance(account)
            expect(balance == wanted, f"account {account} has {balance} instead of {wanted}")
        open_records = [r["id"]["S"] for r in self.records() if r["status"]["S"] != "COMPLETED"]
        expect(not open_records, f"records that are not completed: {open_records}")

    def redrive(self) -> None:
        """Lets SQS move the messages of the dead-letter queue back to their queue."""
        attributes = self.stack.sqs.get_queue_attributes(QueueUrl=self.dead_letters, AttributeNames=["QueueArn"])
        self.stack.sqs.start_message_move_task(SourceArn=attributes["Attributes"]["QueueArn"])

    def take_dead_letters(self, count: int) -> list[dict]:
        """Receives the dead letters, for a person to look at. They stay until they are deleted."""
        taken = {}
        give_up = time.monotonic() + 20 * self.stack.times.patience
        while len(taken) < count and time.monotonic() < give_up:
            received = self.stack.sqs.receive_message(
                QueueUrl=self.dead_letters,
                MaxNumberOfMessages=10,
                WaitTimeSeconds=1,
                VisibilityTimeout=30,
                AttributeNames=["All"],
                MessageAttributeNames=["All"],
            )
            for message in received.get("Messages", []):
                taken[message["MessageId"]] = message
        expect(len(taken) == count, f"{len(taken)} dead letters instead of {count}")
        return list(taken.values())

    def delete_dead_letter(self, message: dict):
        self.stack.sqs.delete_message(
            QueueUrl=self.dead_letters, ReceiptHandle=message["ReceiptHandle"]
        )


def spans(line: dict) -> list[dict]:
    """Returns the spans of a JSON log line, outermost first."""
    found = list(line.get("spans", []))
    if "span" in line:
        found.append(line["span"])
    return found


def note(text: str):
    print(f"        {text}", file=sys.stderr, flush=True)
