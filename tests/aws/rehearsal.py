"""The tests of tests/aws/run.sh. Started by tests/aws/rehearse.sh, with the path of ministack or next to LocalStack."""

import json
import os
import pty
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from account import RUNS, TAG, Account, new_run_name
from bank import expect
from botocore.exceptions import ClientError
from built import ROOT
from emulator import ministack, use_no_account
from leftovers import every, remove
from locks import own_folder
from process_group import process_group
from program import exit_with
from stack import BY_HAND, WORK

SCRIPT = ROOT / "tests/aws/run.sh"
# What each emulator can't show. Everything else has to pass.
NOT_SHOWN = {
    "ministack": {"conditions", "conflicts", "grouped_claims", "metrics", "pipe_retry"},
    "LocalStack": {
        "conflicts",
        "doctor",
        "failure_metric",
        "grouped_claims",
        "metrics",
        "pipe_retry",
        "redrive_id",
        "sequence_numbers",
    },
}


def main() -> int:
    if 1 not in (os.getpid(), os.getppid()):
        sys.exit("error: the rehearsal has to run in a namespace of its own. Start it with tests/aws/rehearse.sh")
    if not sys.argv[1:]:
        return rehearse("LocalStack")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    use_no_account()
    with own_folder(WORK) as folder, ministack(Path(sys.argv[1]), folder) as endpoint:
        os.environ["AWS_ENDPOINT_URL"] = endpoint
        return rehearse("ministack")


def rehearse(emulator: str) -> int:
    expect(os.environ["AWS_ENDPOINT_URL"].startswith("http://127.0.0.1:"), "the endpoint is not an emulator's")
    account = Account(new_run_name())
    # Similar names that are not ours, and a run from another checkout that may still be going on.
    for bucket in ("li-trial-mine", f"{account.run}0", account.run):
        account.s3.create_bucket(Bucket=bucket)
    for test in (
        without_consent,
        with_a_failed_deployment,
        with_a_stack_that_stays,
        interrupted_while_deploying,
        canceled_on_github,
        killed_in_a_case,
    ):
        leaves_nothing(account, test)
    leaves_nothing(account, whole_run, NOT_SHOWN[emulator])
    return 0


def leaves_nothing(account: Account, test: Callable, *arguments) -> None:
    before, started = inventory(account), time.monotonic()
    test(account, *arguments)
    after = inventory(account)
    expect(after == before, f"{test.__name__} has left {after - before}, and removed {before - after}")
    print(f"passed  {time.monotonic() - started:5.0f} s  {test.__name__}", flush=True)


def without_consent(account: Account) -> None:
    code, output = finish()
    expect(code == 2 and "Pass --yes" in output, output)
    for answer in (b"no\n", b"\n", b"\x04"):
        keyboard, terminal = pty.openpty()
        os.write(keyboard, answer)
        code, output = finish(stdin=terminal)
        expect(code == 2 and "the answer was not yes" in output, output)
        expect(all(part in output for part in (account.id, account.region, "creates", "minutes", "US$")), output)
        expect("building" not in output, output)


def with_a_failed_deployment(account: Account) -> None:
    """The packages are uploaded and the first stack exists, and then the second is rolled back."""
    document = {"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Action": "sqs:*", "Resource": "*"}]}
    policy = {"PolicyName": "wrong", "Roles": ["no-such-role"], "PolicyDocument": document}
    template = {"Resources": {"Wrong": {"Type": "AWS::IAM::Policy", "Properties": policy}}}
    with started([SCRIPT, "--yes", "first_delivery"]) as (process, run):
        wait_for(process, lambda: account.s3.list_objects_v2(Bucket=run).get("Contents"))
        (RUNS / run / "probes/template.yaml").write_text(json.dumps(template))
        expect(process.wait() == 1, "a failed run has to say so")
    report = (RUNS / run / "report.md").read_text()
    expect(re.search(r"sam deploy failed: Wrong: .*no-such-role", report) is not None, report)
    expect(results(report) == {"first_delivery": "not run"} and "-----" not in report, report)


def with_a_stack_that_stays(account: Account) -> None:
    """No emulator fails to delete a stack, so that answer is injected. The run's other resources have to go."""
    run = new_run_name()
    account.s3.create_bucket(Bucket=run)

    def add_stack(parsed: dict, **_: object) -> None:
        parsed["Stacks"].append({"StackName": f"{run}-stuck", "StackStatus": "DELETE_FAILED"})

    hook = ("after-call.cloudformation.DescribeStacks", add_stack)
    account.cloudformation.meta.events.register(*hook)
    with patch("leftovers.SECONDS_TO_REMOVE", 5):
        left = remove(account, {run})
    account.cloudformation.meta.events.unregister(*hook)
    expect(len(left) == 1 and left[0].startswith(f"stack {run}-stuck"), f"the cleanup has left {left}")


def interrupted_while_deploying(account: Account) -> None:
    with started([SCRIPT, "--yes"]) as (process, run):
        wait_for(process, lambda: has_a_stack(account, run))
        # As at a terminal, Ctrl-C reaches sam, too. An impatient owner presses it again.
        while process.poll() is None:
            os.killpg(process.pid, signal.SIGINT)
            time.sleep(0.5)
    expect("interrupted" in (RUNS / run / "report.md").read_text(), "the report does not say why the run has ended")


def canceled_on_github(account: Account) -> None:
    """Runs the workflow's two steps. As the runner does, it signals only the step's own process, and not its group."""
    workflow = (ROOT / ".github/workflows/aws.yml").read_text()
    with TemporaryDirectory() as folder:
        steps = [Path(folder, name) for name in ("trial", "cleanup")]
        for step, line in zip(steps, re.findall(r"run: (.*tests/aws/run\.sh.*)", workflow), strict=True):
            step.write_text(line + "\n")
        with started(["bash", "-e", steps[0]]) as (process, run):
            wait_for(process, lambda: has_a_stack(account, run))
            process.send_signal(signal.SIGINT)
            # The runner waits for ten seconds, and on AWS the cleanup has only begun by then.
            give_up = time.monotonic() + 10
            while "cleaning" not in (RUNS / f"{run}.log").read_text() and time.monotonic() < give_up:
                time.sleep(0.01)
            process.terminate()
            process.kill()
            process.wait()
            # What the step has left running ends only with the job.
            cleanup = subprocess.run(["bash", "-e", steps[1]], cwd=ROOT, capture_output=True, text=True, check=False)
    expect(cleanup.returncode == 0 and f"removes    bucket {run}" in cleanup.stdout, cleanup.stdout + cleanup.stderr)
    expect("interrupted" in (RUNS / run / "report.md").read_text(), "the report does not say why the run has ended")


def has_a_stack(account: Account, run: str) -> bool:
    return any(run in name for kind, name in inventory(account) if kind == "stack")


def killed_in_a_case(account: Account) -> None:
    """The case has a table and a policy outside of the stack."""

    def has_added_a_policy() -> bool:
        roles = [name for kind, name in inventory(account) if kind == "role"]
        policies = [every(account.iam, "list_role_policies", "PolicyNames", RoleName=role) for role in roles]
        return any(f"{BY_HAND}provider" in names for names in policies)

    with started([SCRIPT, "--yes", "death_after_charge"]) as (process, run):
        wait_for(process, has_added_a_policy)
        os.killpg(process.pid, signal.SIGSTOP)
        stacks = every(account.cloudformation, "describe_stacks", "Stacks")
        tags = [one["Tags"] for one in stacks if one["StackName"].startswith(run)]
        expect(tags == [[{"Key": TAG, "Value": run}]] * 2, f"the stacks have the tags {tags}")
        code, output = finish("--clean", "--yes")
        expect(code == 0 and f"keeps      {run}" in output and "nothing to remove" in output, output)
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    left = inventory(account)
    code, output = finish("--clean")
    expect(code == 2 and f"table {run}-death-after-charge" in output and inventory(account) == left, output)
    # A run from another checkout that began in 1970.
    account.s3.create_bucket(Bucket="li-trial-00000001abcd")
    code, output = finish("--clean", "--yes")
    expect(code == 0, output)


def whole_run(account: Account, not_shown: set[str]) -> None:
    with started([SCRIPT, "--yes"]) as (process, run):
        code = process.wait()
    report = (RUNS / run / "report.md").read_text()
    print(report)
    others = {name: result for name, result in results(report).items() if result != "passed"}
    expect(code == 0 and others == dict.fromkeys(not_shown, "not shown"), f"{others}; see {RUNS / run}.log")
    expect("| commit | 50 |" in report and "a rehearsal" in report, "the report lacks a part")
    expect(account.id not in report and "arn:aws" not in report, "the report names the account")


def results(report: str) -> dict[str, str]:
    return dict(re.findall(r"^\| (\w+) \| .*? \| (passed|failed|not shown|not run) \| (?:`| \|)", report, re.MULTILINE))


def finish(*arguments: str, stdin: int = subprocess.DEVNULL) -> tuple[int, str]:
    """Runs the script to its end, and returns its exit code and all that it has printed."""
    ended = subprocess.run([SCRIPT, *arguments], stdin=stdin, capture_output=True, text=True, check=False)
    return ended.returncode, ended.stdout + ended.stderr


@contextmanager
def started(command: list) -> Iterator[tuple[subprocess.Popen, str]]:
    """Starts a run, and yields its process and the name of its run. Its output goes next to the run's folder."""
    RUNS.mkdir(parents=True, exist_ok=True)
    log = RUNS / f"{new_run_name()}.starting"
    with log.open("w") as output, process_group(command, cwd=ROOT, stdout=output, stderr=output) as process:
        wait_for(process, lambda: "building" in log.read_text())
        run = re.search(r"begin with (\S+)", log.read_text()).group(1)
        log.rename(RUNS / f"{run}.log")
        yield process, run


def wait_for(process: subprocess.Popen, look: Callable[[], object]) -> None:
    """Waits until `look` finds something. It may ask for resources that do not exist yet."""
    while True:
        with suppress(ClientError):
            if look():
                return
        expect(process.poll() is None, f"the run has ended too early; see its log in {RUNS}")
        time.sleep(0.1)


def inventory(account: Account) -> set[tuple[str, str]]:
    """Lists all resources, whatever their names, so that it also shows what the cleanup does not look for."""
    stacks = every(account.cloudformation, "describe_stacks", "Stacks")
    found = {("stack", one["StackName"]) for one in stacks if one["StackStatus"] != "DELETE_COMPLETE"}
    for kind, client, operation, member, name in (
        ("bucket", account.s3, "list_buckets", "Buckets", "Name"),
        ("function", account.functions, "list_functions", "Functions", "FunctionName"),
        ("mapping", account.functions, "list_event_source_mappings", "EventSourceMappings", "UUID"),
        ("role", account.iam, "list_roles", "Roles", "RoleName"),
        ("log group", account.logs, "describe_log_groups", "logGroups", "logGroupName"),
        ("API", account.apigateway, "get_rest_apis", "items", "id"),
        ("queue", account.sqs, "list_queues", "QueueUrls", None),
        ("table", account.dynamodb, "list_tables", "TableNames", None),
        ("stream", account.kinesis, "list_streams", "StreamNames", None),
    ):
        found |= {(kind, one[name] if name else one) for one in every(client, operation, member)}
    return found


if __name__ == "__main__":
    exit_with(main)
