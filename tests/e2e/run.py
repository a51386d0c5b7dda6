"""Deploys the template to an endpoint and shows that each message takes effect once there.

Started by localstack/e2e.sh, which has the tools on the PATH.
"""

import argparse
import os
import signal
import sys
import time
from contextlib import nullcontext
from pathlib import Path

# Shared with the other programs in tests/.
sys.path.insert(0, str(Path(__file__).parents[1] / "python"))

import cases
import diagnostics
from bank import Bank, Failed, Skipped, note
from emulator import ministack
from locks import one_at_a_time, own_folder
from program import exit_with
from stack import PARAMETERS, STACK_NAME, WORK, Stack


def main() -> int:
    arguments = read_arguments()
    with own_folder(WORK) as folder:
        return run_in(folder, arguments)


def run_in(folder: Path, arguments) -> int:
    endpoint = os.environ.get("AWS_ENDPOINT_URL")
    if not endpoint:
        # No emulator checks them, but every client needs some.
        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
            os.environ[name] = "test"
        os.environ.pop("AWS_SESSION_TOKEN", None)
        os.environ.pop("AWS_PROFILE", None)
        with ministack(arguments.ministack, folder) as endpoint:
            stack = Stack(endpoint, folder)
            code = run(stack, arguments)
            if arguments.deploy_only and code == 0:
                stay_up()
            return code
    # Only one run at a time uses the endpoint's stack and queues.
    with one_at_a_time(WORK / "endpoint.lock", "another run uses an endpoint"):
        return run(Stack(endpoint, folder), arguments)


def run(stack: Stack, arguments) -> int:
    started = time.monotonic()
    print(f"endpoint   {stack.endpoint}")
    try:
        if not arguments.no_build:
            print("building   sam build (a first build takes minutes)", flush=True)
            stack.build("template.yaml", "build", **PARAMETERS)
        print("deploying  sam deploy", flush=True)
        stack.deploy()
        for done in stack.prepare():
            print(f"by hand    {done}")
    except RuntimeError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    print(f"ready      after {time.monotonic() - started:.0f} s", flush=True)
    if arguments.deploy_only:
        for name, value in sorted(stack.outputs.items()):
            print(f"           {name} = {value}")
        say_how_to_try_it(stack)
        return 0

    counts = {"passed": 0, "failed": 0, "skipped": 0}
    failures = []
    for case in cases.ALL:
        name = case.__name__.removeprefix("cases.")
        if arguments.case and name not in arguments.case:
            continue
        result, why = show(case, name, stack)
        counts[result] += 1
        if result == "failed":
            failures.append(f"{name}: {why}")
    # The diagnostics are long, and a log may keep only its end.
    for failure in failures:
        print(f"FAILED  {failure}")
    skipped = f", {counts['skipped']} skipped" if counts["skipped"] else ""
    print(f"{counts['passed']} passed, {counts['failed']} failed{skipped}")
    return 1 if counts["failed"] or not counts["passed"] else 0


def say_how_to_try_it(stack: Stack):
    """Prints commands to paste into a terminal."""
    settings = {
        "AWS_ENDPOINT_URL": stack.endpoint,
        "AWS_REGION": stack.region,
        # The AWS CLI reads this one only.
        "AWS_DEFAULT_REGION": stack.region,
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
        "IDEMPOTENCY_TABLE": stack.outputs["IdempotencyTableName"],
    }
    print("\nTo try it, paste these lines into a terminal:\n")
    for name, value in settings.items():
        print(f"export {name}={value}")
    print(f"stack={STACK_NAME}")
    payment = '{"payment_id": "p-1", "account": "1042", "amount": 4000}'
    # For SQS, version 1 of the AWS CLI ignores the variable and would call AWS.
    aws = f"aws --endpoint-url {stack.endpoint}"
    print("\nSend a payment with the AWS CLI, as often as you like:\n")
    print(f"{aws} sqs send-message --queue-url {stack.outputs['QueueUrl']} --message-body '{payment}'")
    print("\nA moment later, the balance is 4000, and it stays at that:\n")
    print(f"{aws} dynamodb scan --table-name {stack.outputs['AccountsTableName']}")
    print("\nIf you have installed the command, it can check the stack:\n")
    print('lambda-idempotency doctor --stack "$stack"', flush=True)


def stay_up():
    """Keeps the emulator until Ctrl-C."""
    print("\nThe emulator runs until you press Ctrl-C, so use another terminal.", flush=True)
    try:
        signal.pause()
    except KeyboardInterrupt:
        print()


def show(case, name: str, stack: Stack) -> tuple[str, str | None]:
    """Runs a case and prints its line. Returns its result, and the reason unless it has passed."""
    bank = Bank(stack, name.replace("_", "-"))
    title = case.__doc__.strip().splitlines()[0]
    started = time.monotonic()
    why = None
    try:
        bank.clear()
        with stack.time_for_load() if case in cases.UNDER_LOAD else nullcontext():
            case.run(bank)
        result = "passed"
    except Skipped as reason:
        result, why = "skipped", str(reason)
    except Failed as failure:
        result, why = "failed", str(failure)
    except Exception as error:  # noqa: BLE001 - the other cases are still of interest
        result, why = "failed", repr(error)
    took = time.monotonic() - started
    print(f"{result:7} {took:5.1f} s  {name}: {title}", flush=True)
    if why:
        note(why)
    if result == "failed":
        diagnostics.show(bank)
    return result, why


def read_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ministack", type=Path, help="the emulator to start without AWS_ENDPOINT_URL")
    parser.add_argument("--no-build", action="store_true", help="deploy the last build")
    parser.add_argument("--deploy-only", action="store_true", help="deploy, print the outputs, and keep an emulator that this run started")
    known = [case.__name__.removeprefix("cases.") for case in cases.ALL]
    parser.add_argument("case", nargs="*", help=f"run these only: {', '.join(known)}")
    arguments = parser.parse_args()
    unknown = set(arguments.case) - set(known)
    if unknown:
        parser.error(f"no such case: {', '.join(sorted(unknown))}")
    if not os.environ.get("AWS_ENDPOINT_URL") and not arguments.ministack:
        parser.error("set AWS_ENDPOINT_URL, or start this with localstack/e2e.sh")
    return arguments


if __name__ == "__main__":
    exit_with(main)
