"""A project that `cargo lambda new` has made from a folder of templates/, deployed as its own stack."""

import json
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from bank import Bank, Skipped
from stack import PARAMETERS, ROOT, WORK


class Project:
    """A deployed project. Each run has a new stack, because the sample event always has the same key."""

    def __init__(self, bank: Bank, template: str, event: str):
        if PARAMETERS["Architecture"] != "x86_64":
            raise Skipped("the templates build for x86_64, and this machine has another architecture")
        self.bank = bank
        self.stack = bank.stack
        self.name = bank.account("stack")
        self.event = ROOT / "templates" / template / "events" / event
        self.body: dict = json.loads(json.loads(self.event.read_text())["Records"][0]["body"])
        with TemporaryDirectory() as folder:
            self.stack.build(new_project(Path(folder), template) / "template.yaml", template + "-project")
        self.queue = self.stack.deploy_as(self.name, template + "-project")["QueueUrl"]
        resources = self.stack.cloudformation.describe_stack_resources(StackName=self.name)["StackResources"]
        self.names: dict[str, str] = {one["LogicalResourceId"]: one["PhysicalResourceId"] for one in resources}

    def put(self, table: str, key: str, attribute: str, number: int) -> None:
        item = {"id": {"S": key}, attribute: {"N": str(number)}}
        self.stack.dynamodb.put_item(TableName=f"{self.name}-{table}", Item=item)

    def column(self, table: str, attribute: str) -> dict[str, str]:
        """Returns one attribute of each item, as text, by the item's key."""
        items = self.stack.dynamodb.scan(TableName=f"{self.name}-{table}", ConsistentRead=True)["Items"]
        return {item["id"]["S"]: next(iter(item[attribute].values())) for item in items}

    def send_twice(self, body: dict) -> None:
        for _ in range(2):
            self.bank.send(body, queue=self.queue)
            self.bank.wait_until_empty(self.queue)

    def invoke_twice(self, function: str) -> None:
        """Invokes a function with the sample event, as the project's README says."""
        arguments = ["--stack-name", self.name, "--region", self.stack.region, "--event-file", self.event]
        for _ in range(2):
            self.stack.sam("remote", "invoke", function, *arguments, endpoint=self.stack.endpoint)


def new_project(folder: Path, template: str) -> Path:
    """Makes the project with its default answers, next to a link to this repository."""
    project = folder / f"my-{template}"
    link_repository(folder)
    command = ["cargo", "lambda", "new", "--template", str(ROOT / "templates" / template), "-y", project.name]
    subprocess.run(command, cwd=folder, check=True, stdout=subprocess.DEVNULL)
    # With these versions it builds without a network, and with this folder both projects share one build of the SDK.
    shutil.copy(ROOT / "Cargo.lock", project)
    (WORK / "projects").mkdir(exist_ok=True)
    (project / "target").symlink_to(WORK / "projects")
    return project


def link_repository(folder: Path) -> None:
    """Makes the projects in this folder use this repository's crates."""
    (folder / "lambda-idempotency").symlink_to(ROOT)
    # On the commit of a release, the projects name a version that is only published after CI has passed.
    (folder / ".cargo").mkdir()
    (folder / ".cargo/config.toml").write_text(
        "[patch.crates-io]\n"
        'lambda-idempotency.path = "lambda-idempotency"\n'
        'lambda-idempotency-testing.path = "lambda-idempotency/testing"\n'
    )
