"""The command `lambda-idempotency`, built once per run and started against the endpoint."""

import json
import os
import subprocess

from bank import Failed
from built import the_command
from stack import Stack


def start(stack: Stack, *arguments: str) -> subprocess.Popen:
    environment = os.environ | {"AWS_REGION": stack.region}
    if stack.endpoint:
        environment["AWS_ENDPOINT_URL"] = stack.endpoint
    return subprocess.Popen(
        [the_command(), *arguments],
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )


def run(stack: Stack, *arguments: str) -> tuple[int, str, str]:
    """Returns the exit code, the output, and the errors."""
    process = start(stack, *arguments)
    output, errors = process.communicate(timeout=120 * stack.times.patience)
    return process.returncode, output, errors


def run_json(stack: Stack, *arguments: str):
    """Returns the output as a value. An exit code of 2 has none."""
    code, output, errors = run(stack, *arguments, "--json")
    if code == 2:
        raise Failed(f"{arguments[0]}: {errors}")
    return json.loads(output)
