"""Programs of this workspace, built on demand. A first build takes minutes."""

import functools
import json
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


@functools.cache
def the_command() -> str:
    """Builds the command `lambda-idempotency`, and returns its path."""
    # The demo turns on the features that `cargo test` has built the SDK with, so the SDK is not built again.
    packages = ["--package", "demo", "--package", "lambda-idempotency-cli"]
    build = ["cargo", "test", *packages, "--test", "cli", "--no-run", "--locked", "--message-format", "json"]
    built = subprocess.run(build, cwd=ROOT, capture_output=True, text=True, check=False)
    if built.returncode != 0:
        raise RuntimeError(f"the command does not build: {built.stderr[-2000:]}")
    artifacts = (line for line in map(json.loads, built.stdout.splitlines()) if line.get("executable"))
    return str(next(one["executable"] for one in artifacts if one["target"]["name"] == "lambda-idempotency"))
