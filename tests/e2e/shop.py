"""The sample for HTTP requests, deployed next to the payments."""

import http.client
import json
from urllib.parse import urlsplit

from stack import PARAMETERS, Stack

STACK_NAME = "shop-e2e"
TEMPLATE = "examples/shop/template.yaml"


class Shop:
    """The deployed shop, for a client with an API key."""

    def __init__(self, stack: Stack):
        self.stack = stack
        parameters = {
            "Architecture": PARAMETERS["Architecture"],
            "WebhookSecret": "a-secret-for-tests",
        }
        stack.build(TEMPLATE, "shop", **parameters)
        self.outputs = stack.deploy_as(STACK_NAME, "shop", **parameters)
        key = stack.apigateway.get_api_key(apiKey=self.outputs["ApiKeyId"], includeValue=True)
        self.api_key = key["value"]
        # API Gateway refuses a new key for a while.
        stack.wait_for_propagation()

    def order(self, key: str, order: dict) -> tuple[int, bool, str]:
        """Places an order. Returns the status, whether the reply was stored before, and its body."""
        api = self.outputs["ApiId"]
        if self.stack.is_aws:
            host = f"{api}.execute-api.{self.stack.region}.amazonaws.com"
            connection, path = http.client.HTTPSConnection(host, timeout=60), "/prod/orders"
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
            is_replayed = reply.getheader("idempotent-replayed") == "true"
            return reply.status, is_replayed, reply.read().decode()
        finally:
            connection.close()

    def orders(self) -> list[dict]:
        table = self.outputs["OrdersTableName"]
        return self.stack.dynamodb.scan(TableName=table, ConsistentRead=True)["Items"]
