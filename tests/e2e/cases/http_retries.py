"""Two hundred retries of one HTTP request at once place one order, and all that are answered get the same reply."""

import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from bank import expect
from shop import Shop

RETRIES = 200
# A new AWS account may run only ten functions at once, and Lambda throttles the others.
CLIENTS = 8


def run(bank):
    shop = Shop(bank.stack)
    order = {"order_id": f"{bank.prefix}-order", "amount": 4000}
    with ThreadPoolExecutor(CLIENTS) as clients:
        replies = list(clients.map(lambda _: shop.order(bank.prefix, order), range(RETRIES)))
    statuses = Counter((status, is_replayed) for status, is_replayed, _ in replies)
    note = f"unexpected replies: {dict(statuses)}, such as {replies[0]}"
    expect(statuses[(201, False)] == 1, note)
    expect(statuses[(201, True)] + statuses[(409, False)] == RETRIES - 1, note)
    status, is_replayed, body = shop.order(bank.prefix, order)
    expect((status, is_replayed) == (201, True), f"a late retry got {status} {body}")
    expect({reply for status, _, reply in replies if status == 201} == {body}, "the replies differ")
    expect(json.loads(body)["order_id"] == order["order_id"], f"wrong reply: {body}")
    stored = shop.orders()
    expect(len(stored) == 1, f"there should be one order: {stored}")
    status, _, body = shop.order(bank.prefix, order | {"amount": 5000})
    expect(status == 422, f"another order under the key got {status} {body}")
