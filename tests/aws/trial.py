"""Asks for consent, runs the cases and probes, cleans up, and writes the report. Started by tests/aws/run.sh."""

import argparse
import signal
import sys
import time
from dataclasses import replace

import cases
import dynamodb_probes
import lambda_probes
import leftovers
from account import RUNS, TAG, Account, Unusable, new_run_name, start_of
from bank import Bank, Skipped, note
from botocore.exceptions import BotoCoreError, ClientError
from built import ROOT, the_command
from invocations import latency
from leftovers import say
from locks import is_taken_at_once, one_at_a_time
from program import exit_with
from run import show
from run_report import Report, Row
from stack import PARAMETERS, WORK

# tests/aws/README.md says why the others are left out.
LEFT_OUT = ["default_trigger", "deploy_under_load", "doctor", "missing_permission", "missing_table", "missing_variable"]
LEFT_OUT += ["new_function", "new_orders", "redrive", "starter", "wrong_parameters"]
CASES = {name: case for case in cases.ALL if (name := case.__name__.removeprefix("cases.")) not in LEFT_OUT}
PROBES = {probe.__name__: probe for probe in dynamodb_probes.ALL + lambda_probes.ALL}
# A run from another checkout may still be going on until it is this old.
HOURS_OF_A_RUN = 6
ENDINGS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

PLAN = f"""\
creates    a bucket and up to six stacks, whose names begin with {{run}} and which have the tag {TAG}.
           They hold Lambda functions, IAM roles, queues, tables, log groups, alarms, a dashboard, a Kinesis stream,
           an event bus, two pipes, a schedule, and a public API that accepts orders only with its key
removes    all of that at the end, also after a failure or Ctrl-C
estimate   for all cases and probes on AWS: 120 minutes, and less than US$ 1
needs      a machine that does not sleep, and credentials that last as long. A profile renews its credentials, but
           exported ones usually end after an hour. If you use `aws login`, log in with `--region {{region}}`:
           its credentials seem to be renewed only in the Region of the login, and the cleanup needs them, too"""


def main() -> int:
    arguments = read_arguments()
    try:
        account = Account(new_run_name())
        print(f"account    {account.id}{'' if account.is_aws else f' of the emulator at {account.endpoint}'}")
        print(f"Region     {account.region}")
        # Also before a run, because a run must not start if it could not look for what it has to remove.
        found = leftovers.find(account)
        if arguments.clean:
            return clean(account, found, arguments.yes)
        print(PLAN.format(run=account.run, region=account.region))
        ask("Create these resources?", arguments.yes)
    except (Unusable, BotoCoreError, ClientError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    return try_it(account, arguments.name)


def ask(question: str, is_agreed: bool) -> None:
    if is_agreed:
        return
    if not sys.stdin.isatty():
        raise Unusable("nothing was changed, because there is no terminal to ask at. Pass --yes to agree beforehand")
    print(f"{question} Type yes: ", end="", flush=True)
    if sys.stdin.readline().strip() != "yes":
        raise Unusable("nothing was changed, because the answer was not yes")


def try_it(account: Account, names: list[str]) -> int:
    def rows(known: dict) -> list[Row]:
        return [Row(name, one.__doc__.strip()) for name, one in known.items() if name in names or not names]

    report = Report(account, rows(CASES), rows(PROBES))
    for folder in (account.folder, WORK):
        folder.mkdir(parents=True, exist_ok=True)
    for ending in ENDINGS:
        signal.signal(ending, interrupt)
    with one_at_a_time(account.folder / "lock", "another run has this name"):
        try:
            try:
                deploy(account)
                run_all(account, report)
            finally:
                ignore_signals()
        except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - whatever it was, the resources have to go
            report.problems.append(str(error) or repr(error))
            say(f"error: {report.problems[-1]}")
        # For the case that the run is killed while it cleans up.
        unfinished = [*report.problems, "the run has ended during its cleanup, so run `tests/aws/run.sh --clean`"]
        account.report.write_text(replace(report, problems=unfinished).markdown())
        say("cleaning   up, which takes minutes on AWS and ignores Ctrl-C")
        report.problems += remove(account, {account.run})
    account.report.write_text(report.markdown())
    say(f"{report.summary}\nreport     {account.report.relative_to(ROOT)}")
    return 0 if report.is_good else 1


def interrupt(*_) -> None:
    ignore_signals()
    raise KeyboardInterrupt("the run was interrupted")


def ignore_signals() -> None:
    for ending in ENDINGS:
        signal.signal(ending, signal.SIG_IGN)


def deploy(account: Account) -> None:
    print("building   the function and the command (a first build takes minutes)", flush=True)
    account.build("template.yaml", "build", **PARAMETERS)
    account.build("tests/aws/probes.yaml", "probes")
    the_command()
    print("deploying  sam deploy", flush=True)
    account.create_bucket()
    account.deploy()
    account.prepare()
    account.outputs |= account.deploy_as("probes", "probes")
    print("ready", flush=True)


def run_all(account: Account, report: Report) -> None:
    for row in report.cases:
        result, why = show(CASES[row.name], row.name, account)
        row.result, row.saw = "not shown" if result == "skipped" else result, why or ""
        if (row.name, row.result) == ("first_delivery", "failed"):
            raise RuntimeError("the function does not work at all, so each other case would only wait in vain")
    for row in report.probes:
        bank = Bank(account, row.name)
        try:
            bank.clear()
            holds, row.saw = PROBES[row.name](bank)
            # If an emulator behaves differently, that says nothing about the assumption.
            row.result = "passed" if holds else "failed" if account.is_aws else "not shown"
        except Skipped as reason:
            row.result, row.saw = "not shown", str(reason)
        except Exception as error:  # noqa: BLE001 - the other probes are still of interest
            row.result, row.saw = "failed", repr(error)
        print(f"{row.result:17}  {row.name}: {row.claim}", flush=True)
        note(row.saw)
    report.latency = latency(Bank(account, "latency"))


def remove(account: Account, runs: set[str]) -> list[str]:
    """Removes the resources of these runs. Prints and returns what went wrong."""
    try:
        problems = [f"not removed: {line}" for line in leftovers.remove(account, runs)]
    except (BotoCoreError, ClientError) as error:
        problems = [f"the cleanup has failed: {error}"]
    for problem in problems:
        say(f"error: {problem}")
    say("Fix the cause, and run `tests/aws/run.sh --clean`." if problems else "removed    all resources")
    return problems


def clean(account: Account, found: list[leftovers.Leftover], is_agreed: bool) -> int:
    runs = {one.run for one in found}
    ended = set(filter(has_ended, runs))
    for run in sorted(runs - ended):
        print(f"keeps      {run}, which may still be running")
    if not ended:
        print("nothing to remove")
        return 0
    for one in found:
        if one.run in ended:
            print(f"removes    {one}")
    ask("Remove these resources?", is_agreed)
    return 1 if remove(account, ended) else 0


def has_ended(run: str) -> bool:
    lock = RUNS / run / "lock"
    if not lock.exists():
        return time.time() - start_of(run) > HOURS_OF_A_RUN * 60 * 60
    with lock.open("a") as file:
        return is_taken_at_once(file.fileno())


def read_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/aws/run.sh")
    parser.add_argument("--yes", action="store_true")
    parser.add_argument("--clean", action="store_true")
    parser.add_argument("name", nargs="*")
    arguments = parser.parse_intermixed_args()
    if arguments.clean and arguments.name:
        parser.error("--clean takes no names")
    if unknown := set(arguments.name) - CASES.keys() - PROBES.keys():
        parser.error(f"no such case or probe: {', '.join(sorted(unknown))}. Choose from {', '.join(CASES | PROBES)}")
    return arguments


if __name__ == "__main__":
    exit_with(main)
