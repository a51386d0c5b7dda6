"""The emulator that needs no Docker: ministack, in a process of this run alone."""

import os
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from server import server, unused_port

SECONDS_TO_START = 60


@contextmanager
def ministack(binary: Path, folder: Path) -> Iterator[str]:
    """Runs the block with the endpoint of a new emulator. Its log goes into the folder."""
    port = unused_port()
    endpoint = f"http://127.0.0.1:{port}"

    def ask():
        urllib.request.urlopen(f"{endpoint}/_ministack/health", timeout=2).close()

    log = folder / "ministack.log"
    variables = environment(endpoint, port)
    with server("ministack", [binary], log, ask, SECONDS_TO_START, env=variables):
        yield endpoint


def environment(endpoint: str, port: int) -> dict[str, str]:
    variables = os.environ | {
        # Otherwise it binds to all interfaces.
        "BIND_HOST": "127.0.0.1",
        "GATEWAY_PORT": str(port),
        # The address that it gives to the functions.
        "AWS_ENDPOINT_URL": endpoint,
        # Roles are enforced: the function can do no more than the template allows it.
        "AUTH": "true",
    }
    # This machine's proxy is not for a function that calls 127.0.0.1.
    for name in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
        variables.pop(name, None)
        variables.pop(name.lower(), None)
    return variables


def use_no_account() -> None:
    """Replaces the caller's AWS account with test credentials, and removes the caller's proxy."""
    for name in list(os.environ):
        if name.startswith("AWS_") or name.lower().endswith("_proxy"):
            del os.environ[name]
    os.environ.update(
        AWS_ACCESS_KEY_ID="test", AWS_SECRET_ACCESS_KEY="test", AWS_REGION="us-east-1", AWS_EC2_METADATA_DISABLED="true"
    )
