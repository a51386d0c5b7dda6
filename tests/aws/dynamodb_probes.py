"""Probes of DynamoDB. The docstring of each is what the crate assumes. Each returns whether that held, and what it saw."""

import re
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from bank import Bank, Skipped
from botocore.exceptions import ClientError
from built import ROOT

Finding = tuple[bool, str]
IF_NEW = {"ConditionExpression": "attribute_not_exists(id)"}
# Each transaction of `conflicts` also writes so many items of its own. It then takes longer, and meets more others.
OWN_ITEMS = 9
CONFLICTS = {f"TransactionCanceledException: {'None, ' * OWN_ITEMS}TransactionConflict", "TransactionConflictException"}


def conflicts(bank: Bank) -> Finding:
    """A transaction that meets another is canceled with `TransactionConflict` for the shared item and `None` for its other items, and writes nothing. A plain write gets `TransactionConflictException`."""
    client = bank.stack.dynamodb

    def write(number: int) -> str:
        if is_plain(number):
            return answer_to(client.update_item, **increment(bank, "shared"))
        own = [{"Put": put(bank, f"own-{number}-{position}")} for position in range(OWN_ITEMS)]
        return answer_to(client.transact_write_items, TransactItems=[*own, {"Update": increment(bank, "shared")}])

    with ThreadPoolExecutor(16) as writers:
        answers = list(writers.map(write, range(800)))
    return judge_conflicts(answers, count_of(bank, "shared"), len(bank.items("ItemsTable")) - 1)


def is_plain(number: int) -> bool:
    return number % 4 == 0


def judge_conflicts(answers: list[str], counted: int, own: int) -> Finding:
    """Takes the answer to each write, the count in the shared item, and the number of other items."""
    written = [number for number, answer in enumerate(answers) if answer == "written"]
    transactions = sum(not is_plain(number) for number in written)
    # So many writes of one item may also be throttled.
    kinds = {answer for answer in answers if not re.search("Throttling|ThroughputExceeded", answer)}
    holds = kinds <= {"written", *CONFLICTS} and counted == len(written) and own == OWN_ITEMS * transactions
    saw = f"{dict(Counter(answers))}; the shared item counts {counted}, and {own} other items exist"
    if holds and (missing := CONFLICTS - kinds):
        raise Skipped(f"no write got {sorted(missing)}: {saw}")
    return holds, saw


def old_item(bank: Bank) -> Finding:
    """With `ALL_OLD`, a failed condition returns the stored item, both from a plain write and in a transaction's cancellation."""
    client, stored = bank.stack.dynamodb, put(bank, "record", status={"S": "COMPLETED"})
    client.put_item(**stored)
    again = put(bank, "record") | IF_NEW | {"ReturnValuesOnConditionCheckFailure": "ALL_OLD"}
    plain = error_of(client.put_item, **again).get("Item")
    canceled = error_of(client.transact_write_items, TransactItems=[{"Put": put(bank, "other")}, {"Put": again}])
    shown = [reason.get("Item") for reason in canceled.get("CancellationReasons", [])]
    return plain == stored["Item"] and shown == [None, stored["Item"]], f"plain: {plain}; transaction: {shown}"


def equality(bank: Bank) -> Finding:
    """In a transaction, `=` compares values of every type, including an empty list, an empty map and empty binary data, as a `Snapshot` needs. The order of a set does not count, even inside a list or a map, but the order of a list does."""

    def sets(step: int) -> dict:
        return {"SS": {"SS": ["a", "b"][::step]}, "NS": {"NS": ["1", "2"][::step]}, "BS": {"BS": [b"a", b"b"][::step]}}

    def nested(members: dict) -> dict:
        return members | {"L": {"L": [{"S": "a"}, {"M": members}]}, "M": {"M": {"in": {"L": list(members.values())}}}}

    scalars = {"S": {"S": ""}, "N": {"N": "1" * 38}, "B": {"B": b"a"}, "BOOL": {"BOOL": False}, "NULL": {"NULL": True}}
    empty = {"empty L": {"L": []}, "empty M": {"M": {}}, "empty B": {"B": b""}}
    stored = scalars | empty | nested(sets(1))
    bank.stack.dynamodb.put_item(**put(bank, "compared", **stored))

    def is_equal(name: str, value: dict) -> bool:
        check = {"TableName": bank.stack.outputs["ItemsTable"], "Key": key(bank, "compared")}
        check |= {"ConditionExpression": "#a = :v", "ExpressionAttributeNames": {"#a": name}}
        writes = [{"ConditionCheck": check | {"ExpressionAttributeValues": {":v": value}}}, {"Put": put(bank, "other")}]
        return answer_to(bank.stack.dynamodb.transact_write_items, TransactItems=writes) == "written"

    same = scalars | empty | nested(sets(-1))
    other = nested({"SS": {"SS": ["a"]}, "NS": {"NS": ["1", "3"]}, "BS": {"BS": [b"a"]}})
    other |= {"S": {"S": " "}, "N": {"N": "1" * 37 + "2"}, "B": {"B": b"b"}, "BOOL": {"BOOL": True}, "NULL": {"S": ""}}
    other |= {"empty L": {"M": {}}, "empty M": {"L": []}, "empty B": {"S": ""}}
    different = [*other.items(), ("L", {"L": stored["L"]["L"][::-1]})]
    missed = [name for name, value in same.items() if not is_equal(name, value)]
    confused = [name for name, value in different if is_equal(name, value)]
    return not missed and not confused, f"equal values that failed: {missed}; other values that passed: {confused}"


def conditions(bank: Bank) -> Finding:
    """A condition has the value that the crate computes when it decides whether a write in an alternative was overtaken. A comparison with a missing attribute or a different type is false, except with `<>`. Numbers are compared by value, also in a set or a list, and `size` counts the UTF-16 units of a string."""
    stored = {"n": {"N": "1"}, "digit": {"S": "1"}, "emoji": {"S": "\U0001f600"}, "ns": {"NS": ["1", "2"]}}
    stored |= {"l": {"L": [{"N": "1"}, {"M": {"a": {"N": "1"}}}]}, "b": {"B": b"abc"}}
    bank.stack.dynamodb.put_item(**put(bank, "evaluated", **stored))
    one = {"N": "1.0"}
    expected = [
        ("n = :v", one, True),
        ("gone <> :v", one, True),
        ("digit <> :v", one, True),
        ("digit >= :v", one, False),
        ("NOT (gone < :v)", one, True),
        ("size(gone) <> :v", one, True),
        ("size(n) < :v", one, False),
        ("gone = lost OR n <> :v", one, False),
        ("size(emoji) = :v", {"N": "2"}, True),
        ("contains(ns, :v)", one, True),
        ("contains(l, :v)", {"M": {"a": one}}, True),
        ("contains(b, :v)", {"B": b"bc"}, True),
        ("begins_with(n, :v)", {"S": "1"}, False),
        ("(l[1].a IN (:v) OR gone = :v) AND NOT (l[9] = :v)", one, True),
    ]

    def value_of(condition: str, value: dict) -> bool | str:
        check = {"TableName": bank.stack.outputs["ItemsTable"], "Key": key(bank, "evaluated")}
        check |= {"ConditionExpression": condition, "ExpressionAttributeValues": {":v": value}}
        writes = [{"ConditionCheck": check}, {"Put": put(bank, "other")}]
        answer = answer_to(bank.stack.dynamodb.transact_write_items, TransactItems=writes)
        return {"written": True, "TransactionCanceledException: ConditionalCheckFailed, None": False}.get(
            answer, answer
        )

    found = {condition: value_of(condition, value) for condition, value, _ in expected}
    different = {condition: found[condition] for condition, _, holds in expected if found[condition] != holds}
    return not different, f"conditions with a different value: {different}"


def client_token(bank: Bank) -> Finding:
    """A transaction that is sent again with its client token succeeds without writing again, although its condition no longer holds. Other writes under that token are refused."""
    writes = [{"Put": put(bank, "record") | IF_NEW}, {"Update": increment(bank, "balance")}]
    answers = [
        answer_to(bank.stack.dynamodb.transact_write_items, TransactItems=sent, ClientRequestToken=bank.prefix)
        for sent in (writes, writes, writes[1:])
    ]
    counted = count_of(bank, "balance")
    holds = answers == ["written", "written", "IdempotentParameterMismatchException"] and counted == 1
    return holds, f"first, again, other writes: {answers}; the item counts {counted}"


def write_units(bank: Bank) -> Finding:
    """Claim and commit take the write units that `docs/cost.md` gives, here for a handler that writes N = 3 small items."""
    client, total = bank.stack.dynamodb, {"ReturnConsumedCapacity": "TOTAL"}

    def commit(record: dict, name: str) -> dict:
        items = [{"Put": put(bank, f"{name}-{number}")} for number in range(3)]
        return client.transact_write_items(TransactItems=[record, *items], **total)

    def complete(name: str) -> dict:
        return commit({"Update": increment(bank, name) | {"ConditionExpression": "attribute_exists(id)"}}, name)

    statement = f"""INSERT INTO "{bank.stack.outputs["ItemsTable"]}" VALUE {{'id': ?}}"""
    insert = {"Statement": statement, "Parameters": [key(bank, "grouped")["id"]]}
    answers = {
        "`Claim::First`, the default": [client.put_item(**put(bank, "first"), **IF_NEW, **total), complete("first")],
        "`Claim::First` with `.group()`": [
            client.batch_execute_statement(Statements=[insert], **total),
            complete("grouped"),
        ],
        "`Claim::AtCommit`": [commit({"Put": put(bank, "at-commit") | IF_NEW}, "at-commit")],
    }
    page = (ROOT / "docs/cost.md").read_text()
    found = {}
    for row, requests in answers.items():
        fixed, each = re.search(rf"^\| {re.escape(row)}.*?\| (\d) \+ (\d)N ", page, re.MULTILINE).groups()
        found[row] = (sum(map(units_of, requests)), int(fixed) + 3 * int(each))
    saw = "; ".join(f"{row}: {used:g} (documented: {documented})" for row, (used, documented) in found.items())
    return all(used == documented for used, documented in found.values()), saw


def sequence_numbers(bank: Bank) -> Finding:
    """The sequence numbers of one item's changes, padded to 40 digits, sort in the order of the changes, also after the item was deleted and created again. A run is too short to see a shard roll over."""
    stack, table = bank.stack, bank.stack.outputs["StreamedTable"]
    changes = []
    for number in range(20):
        stack.dynamodb.put_item(TableName=table, Item=key(bank, "item") | {"number": {"N": str(number)}})
        changes.append(("put", number))
        if number % 5 == 2:
            stack.dynamodb.delete_item(TableName=table, Key=key(bank, "item"))
            changes.append(("delete", number))

    records: dict[str, dict] = {}

    def look() -> tuple[bool, str]:
        records.update((record["SequenceNumber"], record) for record in read_stream(bank, table))
        return len(records) >= len(changes), f"{len(records)} of {len(changes)} records"

    bank.wait_for("the stream's records", look)
    in_order = [records[number] for number in sorted(records, key=lambda number: number.zfill(40))]
    found = [
        ("put" if "NewImage" in one else "delete", int(one.get("NewImage", one.get("OldImage"))["number"]["N"]))
        for one in in_order
    ]
    holds = found == changes and all(re.fullmatch(r"\d{1,40}", number) for number in records)
    order = "in the order of the changes" if found == changes else f"in the order {found}"
    return holds, f"{len(found)} records {order}; their numbers have {sorted({len(n) for n in records})} digits"


def read_stream(bank: Bank, table: str) -> list[dict]:
    """Reads each shard of the table's stream from its start."""
    streams = bank.stack.client("dynamodbstreams")
    arn = bank.stack.dynamodb.describe_table(TableName=table)["Table"]["LatestStreamArn"]
    records = []
    for shard in streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]:
        start = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        position = start["ShardIterator"]
        # An empty page does not mean that no records follow, and an open shard has no last page.
        for _ in range(10):
            if position:
                page = streams.get_records(ShardIterator=position)
                records += [record["dynamodb"] for record in page["Records"]]
                position = page.get("NextShardIterator")
                time.sleep(0.25)
    return records


def key(bank: Bank, name: str) -> dict:
    return {"id": {"S": f"{bank.prefix}-{name}"}}


def put(bank: Bank, name: str, **attributes: dict) -> dict:
    return {"TableName": bank.stack.outputs["ItemsTable"], "Item": key(bank, name) | attributes}


def increment(bank: Bank, name: str) -> dict:
    update = {"UpdateExpression": "ADD counted :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
    return {"TableName": bank.stack.outputs["ItemsTable"], "Key": key(bank, name)} | update


def count_of(bank: Bank, name: str) -> int:
    table = bank.stack.outputs["ItemsTable"]
    item = bank.stack.dynamodb.get_item(TableName=table, Key=key(bank, name), ConsistentRead=True).get("Item")
    return int(item["counted"]["N"]) if item else 0


def error_of(request, **arguments) -> dict:
    """Sends the request, and returns DynamoDB's error, which is empty after a success."""
    try:
        request(**arguments)
    except ClientError as error:
        return error.response
    return {}


def answer_to(request, **arguments) -> str:
    """Sends the request, and returns "written", or the error's code with the reason for each write."""
    error = error_of(request, **arguments)
    if not error:
        return "written"
    reasons = ", ".join(reason.get("Code", "no code") for reason in error.get("CancellationReasons", []))
    return error["Error"]["Code"] + (f": {reasons}" if reasons else "")


def units_of(answer: dict) -> float:
    """A plain write reports one table's units, and the other requests a list."""
    consumed = answer.get("ConsumedCapacity", [])
    return sum(table.get("CapacityUnits", 0) for table in (consumed if isinstance(consumed, list) else [consumed]))


ALL = [conflicts, old_item, equality, conditions, client_token, write_units, sequence_numbers]
