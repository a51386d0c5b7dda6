"""The sample for HTTP requests, deployed next to the payments."""

import http.client
import json
import secrets
import ssl
import time
from urllib.parse import urlsplit

import certifi
from stack import PARAMETERS, Stack

STACK_NAME = "shop-e2e"
TEMPLATE = "examples/shop/template.yaml"
SECONDS_FOR_A_NEW_KEY = 5 * 60


class Shop:
    """The deployed shop, for a client with an API key."""

    def __init__(self, stack: Stack):
        self.stack = stack
        parameters = {
            "Architecture": PARAMETERS["Architecture"],
            "WebhookSecret": secrets.token_hex(16),
        }
        stack.build(TEMPLATE, "shop", **parameters)
        self.outputs = stack.deploy_as(STACK_NAME, "shop", **parameters)
        key = stack.apigateway.get_api_key(apiKey=self.outputs["ApiKeyId"], includeValue=True)
        self.api_key = key["value"]
        self.patient_until = time.monotonic() + (SECONDS_FOR_A_NEW_KEY if stack.is_aws else 0)

    def order(self, key: str, order: dict) -> tuple[int, bool, str]:
        """Places an order. Returns the status, whether the reply was stored before, and its body."""
        while True:
            reply, body = self.post(key, order)
            # API Gateway refuses a new key for some minutes, and a new account is throttled early.
            is_of_gateway = reply.status in (403, 429, 500) and reply.getheader("content-type") != "application/problem+json"
            if not is_of_gateway or time.monotonic() >= self.patient_until:
                return reply.status, reply.getheader("idempotent-replayed") == "true", body
            time.sleep(2)

    def post(self, key: str, order: dict) -> tuple[http.client.HTTPResponse, str]:
        api = self.outputs["ApiId"]
        if self.stack.is_aws:
            host = f"{api}.execute-api.{self.stack.region}.amazonaws.com"
            # Python's own build for macOS has no certificates.
            tls = ssl.create_default_context(cafile=certifi.where())
            connection, path = http.client.HTTPSConnection(host, timeout=60, context=tls), "/prod/orders"
        else:
            # Emulators serve all APIs at one address.
            host = urlsplit(self.stack.endpoint).netloc
            connection, path = http.client.HTTPConnection(host, timeout=60), f"/_aws/execute-api/{api}/prod/orders"
        headers = {
            "content-type": "application/json",
            "idempotency-key": key,
            "x-api-key": self.api_key,
        }
        try:
            connection.request("POST", path, json.dumps(order), headers)
            reply = connection.getresponse()
            return reply, reply.read().decode()
        finally:
            connection.close()

    def orders(self) -> list[dict]:
        table = self.outputs["OrdersTableName"]
        return self.stack.dynamodb.scan(TableName=table, ConsistentRead=True)["Items"]
