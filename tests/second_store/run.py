"""Runs the tests of tests/it on a second store: on ministack, or on the endpoint in LAMBDA_IDEMPOTENCY_TEST_ENDPOINT.

Started by run.sh, which provides the emulator.
"""

import argparse
import functools
import json
import os
import re
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

import boto3

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
# Shared with the other programs in tests/.
sys.path.insert(0, str(HERE.parent / "python"))

from emulator import ministack
from process_group import process_group
from program import exit_with

# The variable that the kit reads: testing/src/dynamodb/mod.rs.
VARIABLE = "LAMBDA_IDEMPOTENCY_TEST_ENDPOINT"
# The prefix of the tests' tables: tests/it/support/tables.rs.
PREFIX = "lambda-idempotency-test-"
# The names in testing/src/mode.rs.
MODES = ("claim-first", "at-commit", "grouped", "claim-first-grouped")
GAP = re.compile(r"(?P<test>\S+)(?: \((?P<modes>.*?)\))?: (?P<reason>.*)")
COUNTS = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed", re.MULTILINE)


def main() -> int:
    arguments = read_arguments()
    named = os.environ.get(VARIABLE)
    gaps = [] if named else read_gaps()
    with tempfile.TemporaryDirectory(prefix="second-store-") as directory:
        with nullcontext(named) if named else ministack(arguments.ministack, Path(directory)) as endpoint:
            return run(endpoint, gaps, arguments.tests)


def run(endpoint: str, gaps: list[dict], tests: list[str]) -> int:
    print(f"tests/it on {endpoint}", flush=True)
    if not reads_the_variable():
        print(f"the tests ignore {VARIABLE}, so they would run on the embedded store")
        return 1
    os.environ[VARIABLE] = endpoint
    passed, failed, shown, is_good = 0, 0, 0, True
    # Chosen tests run in the first mode. The tests in `protocol::modes` ignore the gaps.
    for mode in MODES[:1] if tests else MODES:
        print(f"mode {mode}", flush=True)
        os.environ["CLAIM"] = mode
        of_mode = {gap["test"]: gap["reason"] for gap in gaps if mode in gap["modes"]}
        skipped = [option for test in ("protocol::modes::", *of_mode) for option in ("--skip", test)]
        counts = run_tests([test_program(), "--include-ignored", *skipped, *tests])
        passed, failed, is_good = passed + counts[0], failed + counts[1], is_good and counts[2]
        if tests or not of_mode:
            continue
        print(f"{len(of_mode)} tests that the emulator can't pass:")
        for test, fails in run_gaps(list(of_mode)).items():
            print(f"  {test}\n    {of_mode[test]}", flush=True)
            shown += fails
            if not fails:
                print("    but it has passed, or was not found: remove it from gaps.txt")
                is_good = False

    left = tables_left(endpoint)
    if left:
        is_good = False
        print("tables that were not deleted:", *left)
    print(
        f"{passed} passed, {failed} failed, {shown} gaps of the emulator, {len(left)} tables left"
    )
    return 0 if is_good else 1


def reads_the_variable() -> bool:
    """Returns whether the tests take their store from the variable. If so, they fail on a value that is no URL."""
    environment = os.environ | {VARIABLE: "nowhere"}
    command = [test_program(), "protocol::release::"]
    told = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
    return told.returncode != 0 and f'{VARIABLE} is "nowhere"' in told.stdout + told.stderr


def run_tests(command: list[str]) -> tuple[int, int, bool]:
    """Returns how many passed and failed, and whether all is well. Shows the output."""
    passed, failed = 0, 0
    # The group has the processes that the tests start, too.
    with process_group(command, stdout=subprocess.PIPE, text=True) as running:
        for line in running.stdout:
            print(line, end="", flush=True)
            if counts := COUNTS.match(line):
                passed, failed = map(int, counts.groups())
        is_good = running.wait() == 0 and passed > 0
    return passed, failed, is_good


def run_gaps(gaps: list[str]) -> dict[str, bool]:
    """Returns whether each of these fails, as it has to on this emulator."""
    told = subprocess.run(
        [test_program(), "--include-ignored", "--exact", *gaps], capture_output=True, text=True
    ).stdout
    return {gap: f"test {gap} ... FAILED\n" in told for gap in gaps}


@functools.cache
def test_program() -> str:
    """Builds the tests, and returns their program. Without `--package`, the dependencies are those that `cargo test`
    has built."""
    command = ["cargo", "test", "--locked", "--no-run", "--test", "it", "--message-format", "json"]
    built = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    messages = map(json.loads, built.stdout.splitlines())
    manifest = str(ROOT / "Cargo.toml")
    return next(
        message["executable"]
        for message in messages
        if message.get("executable") and message["manifest_path"] == manifest
    )


def tables_left(endpoint: str) -> list[str]:
    credentials = {}
    if "//127.0.0.1:" in endpoint:
        credentials = {
            "aws_access_key_id": "test",
            "aws_secret_access_key": "test",
            "region_name": "eu-west-1",
        }
    client = boto3.client("dynamodb", endpoint_url=endpoint, **credentials)
    pages = client.get_paginator("list_tables").paginate()
    names = [name for page in pages for name in page["TableNames"] if name.startswith(PREFIX)]
    # DynamoDB names a table until it is gone.
    described = (client.describe_table(TableName=name)["Table"] for name in names)
    return [table["TableName"] for table in described if table["TableStatus"] != "DELETING"]


def read_gaps() -> list[dict]:
    lines = (HERE / "gaps.txt").read_text().splitlines()
    gaps = [GAP.fullmatch(line).groupdict() for line in lines if line and not line.startswith("#")]
    return [gap | {"modes": (gap["modes"] or ", ".join(MODES)).split(", ")} for gap in gaps]


def read_arguments():
    parser = argparse.ArgumentParser()
    parser.add_argument("--ministack", type=Path)
    parser.add_argument("tests", nargs="*")
    return parser.parse_args()


if __name__ == "__main__":
    exit_with(main)
