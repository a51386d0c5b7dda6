"""LocalStack's own runtime, with stand-ins for the two parts that it would download.

- A function runs as a local process (`sandbox.py`), instead of in a container.
- The server behind LocalStack's DynamoDB provider is the embedded DynamoDB, instead of Amazon's DynamoDB Local.

Both replace internals of LocalStack 4.14.0, so check them before you change the version. `launch.py` starts this, with
the port of the embedded DynamoDB as the argument.
"""

import functools
import os
import sys
from typing import Any

from localstack.runtime.main import main
from localstack.services.dynamodb.server import DynamodbServer
from localstack.services.lambda_.invocation.plugins import DockerRuntimeExecutorPlugin
from localstack.services.s3 import provider as s3
from sandbox import ProcessExecutor
from twisted.internet import endpoints


def run_functions_as_processes() -> None:
    DockerRuntimeExecutorPlugin.load = lambda *_, **__: ProcessExecutor


def use_dynamodb_at(port: int) -> None:
    server = DynamodbServer(port, "127.0.0.1")
    DynamodbServer.get = staticmethod(lambda: server)
    DynamodbServer.start_dynamodb = DynamodbServer.stop_dynamodb = lambda _: True
    forward = server.proxy
    server.proxy = lambda *request: with_arns_of_dynamodb_local(forward(*request))


def with_arns_of_dynamodb_local(reply: dict[str, Any]) -> dict[str, Any]:
    """Gives a table's ARNs the made-up Region of DynamoDB Local, which LocalStack then replaces by the real one."""
    for table in (reply.get("Table", {}), reply.get("TableDescription", {})):
        for name in table.keys() & {"TableArn", "LatestStreamArn"}:
            table[name] = table[name].replace(":dynoxide:", ":ddblocal:")
    return reply


def listen_on_loopback() -> None:
    """Binds the gateway to 127.0.0.1. LocalStack takes only the port from `GATEWAY_LISTEN`."""
    endpoints.TCP4ServerEndpoint = functools.partial(endpoints.TCP4ServerEndpoint, interface="127.0.0.1")


def keep_buckets_apart() -> None:
    """Moves the files of S3 out of a folder in /tmp, which all instances would share."""
    s3.DEFAULT_S3_TMP_DIR = os.path.join(os.environ["FILESYSTEM_ROOT"], "s3")


if __name__ == "__main__":
    run_functions_as_processes()
    use_dynamodb_at(int(sys.argv[1]))
    listen_on_loopback()
    keep_buckets_apart()
    main()
