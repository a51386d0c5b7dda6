"""The deployed template: its deployment, and its parts."""

import functools
import json
import os
import platform
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from built import ROOT
from locks import one_at_a_time

# Shared by all runs: locks, and a folder for each.
WORK = ROOT / "target" / "e2e"

STACK_NAME = "payments-e2e"
# The name of each policy that is added to a role outside of its template begins with this.
BY_HAND = "by-hand-"
FUNCTION_TIMEOUT = 2
# The template's is 312 s, so that five receives would take half an hour. More than the function's
# timeout: a claim has ended by the time its message comes back.
VISIBILITY_TIMEOUT = 3
# Under load, an emulator on a busy machine needs more than 2 s for a batch, and every receive would be used up.
FUNCTION_TIMEOUT_UNDER_LOAD = 15

PARAMETERS = {
    "Architecture": "arm64" if platform.machine() in ("aarch64", "arm64") else "x86_64",
    "FunctionTimeout": FUNCTION_TIMEOUT,
    "MaximumConcurrency": 4,
    "WithFifoQueue": "true",
    "RetryControl": "true",
    "DeletionProtection": "false",
    "SimulateFailures": "true",
}


@dataclass(frozen=True)
class Times:
    """The seconds that the cases allow for. The defaults suit an emulator, where each change shows at once."""

    function_timeout: int = FUNCTION_TIMEOUT
    visibility_timeout: int = VISIBILITY_TIMEOUT
    # How long a queue's count has to stay the same before it is believed, and the log is taken as complete.
    quiet: int = 0
    # How long it takes until a new permission, a queue's setting or a purge has taken effect.
    propagation: int = 0
    # The factor for each time that a case waits at most.
    patience: int = 1


class SamFailed(RuntimeError):
    """A command of sam that has failed, with the lines that say why."""

    def __init__(self, command: str, lines: list[str], log: Path):
        super().__init__("\n".join([f"sam {command} failed:", *lines, f"all of it: {log.relative_to(ROOT)}"]))
        self.log = log


class Stack:
    """Clients for one endpoint, and the deployed stack's outputs as attributes' values.

    Without an endpoint, the SDKs choose theirs, which are those of AWS.
    """

    times = Times()
    # The start of each stack's name.
    prefix = ""

    def __init__(self, endpoint: str | None, folder: Path):
        self.endpoint = endpoint
        # This run's own folder: its builds, deployments and logs.
        self.folder = folder
        self.region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or "us-east-1"
        self.outputs: dict[str, str] = {}
        self.cloudformation = self.client("cloudformation")
        self.apigateway = self.client("apigateway")
        self.dynamodb = self.client("dynamodb")
        self.iam = self.client("iam")
        self.kinesis = self.client("kinesis")
        self.functions = self.client("lambda")
        self.logs = self.client("logs")
        self.sqs = self.client("sqs")

    def client(self, service: str):
        # One more connection than there are senders.
        options = Config(max_pool_connections=16, retries={"mode": "standard"})
        return boto3.client(service, endpoint_url=self.endpoint, region_name=self.region, config=options)

    @property
    def is_aws(self) -> bool:
        return self.endpoint is None

    @functools.cached_property
    def is_localstack(self) -> bool:
        return "x-localstack" in self.sqs.list_queues(MaxResults=1)["ResponseMetadata"]["HTTPHeaders"]

    @property
    def is_ministack(self) -> bool:
        return not self.is_aws and not self.is_localstack

    @functools.cached_property
    def deploy_options(self) -> tuple[str, ...]:
        if not self.is_ministack:
            return ("--resolve-s3",)
        # The bucket that sam creates denies requests without TLS, and ministack enforces that policy.
        bucket = "sam-packages"
        self.client("s3").create_bucket(Bucket=bucket)
        return ("--no-resolve-s3", "--s3-bucket", bucket)

    def wait_for_propagation(self) -> None:
        time.sleep(self.times.propagation)

    def build(self, template: str | Path, name: str, **parameters):
        """Builds the functions of a template into a folder of this name."""
        # sam copies the function out of the target directory, which builds share.
        with one_at_a_time(WORK / "build.lock", "another run builds"):
            self.sam(
                "build",
                "--template", ROOT / template,
                "--build-dir", self.folder / name,
                *overrides(parameters),
            )  # fmt: skip

    def deploy(self):
        parameters = PARAMETERS | {"FunctionTimeout": self.times.function_timeout}
        self.outputs = self.deploy_as(STACK_NAME, "build", **parameters)

    def deploy_as(self, stack_name: str, name: str, **parameters) -> dict[str, str]:
        """Deploys the template that was built into the folder of this name, and returns its outputs."""
        template = self.folder / name / "template.yaml"
        if not template.exists():
            raise RuntimeError(
                f"nothing is built yet in {self.folder.relative_to(ROOT)}: run without --no-build"
            )
        stack_name = self.prefix + stack_name
        try:
            self.sam(
                "deploy",
                "--template-file", template,
                "--stack-name", stack_name,
                "--region", self.region,
                *self.deploy_options,
                "--capabilities", "CAPABILITY_IAM",
                "--no-confirm-changeset",
                "--no-fail-on-empty-changeset",
                "--no-progressbar",
                *overrides(parameters),
                endpoint=self.endpoint,
                subject=stack_name,
            )  # fmt: skip
        except SamFailed as failure:
            # sam's tables break ARNs into pieces, which a report could not hide, and their end shows only the rollback.
            errors = [line for line in failure.log.read_text().splitlines() if line.startswith("Error: ")]
            raise SamFailed("deploy", [*self.failures_of(stack_name), *errors], failure.log) from None
        return self.outputs_of(stack_name)

    def failures_of(self, stack_name: str) -> list[str]:
        """Returns CloudFormation's reason for each resource that has failed, oldest first."""
        try:
            pages = self.cloudformation.get_paginator("describe_stack_events").paginate(StackName=stack_name)
            events = [event for page in pages for event in page["StackEvents"]]
        except (BotoCoreError, ClientError):
            # The deployment has failed before there was a stack.
            return []
        failed = [event for event in reversed(events) if event["ResourceStatus"].endswith("_FAILED")]
        return [f"{one['LogicalResourceId']}: {why}" for one in failed if (why := one.get("ResourceStatusReason"))]

    def sam(self, *arguments, endpoint: str | None = None, subject: str | None = None):
        """Runs sam. Its output matters only if it fails, and goes to a log that is named after the subject."""
        environment = os.environ | {"SAM_CLI_TELEMETRY": "0"}
        # The build is found in the workspace's own target directory.
        environment.pop("CARGO_TARGET_DIR", None)
        # With debug information, an unoptimized function is larger than Lambda allows.
        environment["CARGO_PROFILE_DEV_DEBUG"] = "false"
        if endpoint:
            environment["AWS_ENDPOINT_URL"] = endpoint
        log = self.folder / ("-".join(filter(None, ["sam", arguments[0], subject])) + ".log")
        with log.open("w") as output:
            ended = subprocess.run(
                ["sam", *map(str, arguments)],
                cwd=ROOT,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        if ended.returncode != 0:
            raise SamFailed(arguments[0], log.read_text().splitlines()[-30:], log)

    def outputs_of(self, stack_name: str) -> dict[str, str]:
        """Returns the outputs of an existing stack."""
        stacks = self.cloudformation.describe_stacks(StackName=stack_name)["Stacks"]
        return {o["OutputKey"]: o["OutputValue"] for o in stacks[0]["Outputs"]}

    def template(self) -> str:
        """Returns the template as it was deployed: packaged, and not yet transformed."""
        found = self.cloudformation.get_template(StackName=STACK_NAME, TemplateStage="Original")
        body = found["TemplateBody"]
        return body if isinstance(body, str) else json.dumps(body)

    def prepare(self) -> list[str]:
        """Shortens the times, and does by hand what the endpoint ignored. Returns a line for each."""
        for queue in ("QueueUrl", "FifoQueueUrl"):
            self.sqs.set_queue_attributes(
                QueueUrl=self.outputs[queue],
                Attributes={"VisibilityTimeout": str(self.times.visibility_timeout)},
            )
        self.wait_for_propagation()
        done = [f"visibility timeout of the queues: {self.times.visibility_timeout} s"]
        if self.is_aws:
            return done

        table = self.outputs["IdempotencyTableName"]
        ttl = self.dynamodb.describe_time_to_live(TableName=table)["TimeToLiveDescription"]
        if ttl.get("TimeToLiveStatus") not in ("ENABLED", "ENABLING"):
            self.dynamodb.update_time_to_live(
                TableName=table,
                TimeToLiveSpecification={"Enabled": True, "AttributeName": "expiration"},
            )
            done.append("time to live of the records: the endpoint ignored the template's")

        protection = self.dynamodb.describe_table(TableName=table)["Table"].get("DeletionProtectionEnabled")
        if isinstance(protection, str):
            self.dynamodb.update_table(
                TableName=table, DeletionProtectionEnabled=protection == "true"
            )
            done.append("deletion protection of the records: it was kept as a text")

        if self.is_localstack:
            return done

        # ministack keeps the parameter as the template's text, and stops polling; this can't be seen
        # from here. Elsewhere this sets the same value again.
        self.functions.update_event_source_mapping(
            UUID=self.outputs["MappingId"],
            ScalingConfig={"MaximumConcurrency": PARAMETERS["MaximumConcurrency"]},
        )
        done.append("MaximumConcurrency: as a number, where the parameter was kept as a text")

        for output in ("FunctionName", "FifoFunctionName"):
            self.allow_batches(self.role(output))
        done.append("permissions of requests with several entries: where they have names of their own")

        # Lambda sets these variables from the function's LoggingConfig, and ministack does not.
        log_settings = {"AWS_LAMBDA_LOG_FORMAT": "JSON", "AWS_LAMBDA_LOG_LEVEL": "INFO"}
        for output in ("FunctionName", "FifoFunctionName"):
            function = self.outputs[output]
            self.set_environment(self.environment(function) | log_settings, function)
        done.append("log format of the functions: the endpoint ignored the template's")
        return done

    def allow_batches(self, role: str) -> None:
        # AWS allows them with sqs:ChangeMessageVisibility and sqs:SendMessage. ministack knows only their own names.
        batches = ["sqs:ChangeMessageVisibilityBatch", "sqs:SendMessageBatch"]
        self.allow(role, "batches", batches, "*")

    def allow(self, role: str, name: str, actions: list[str], resource: str) -> None:
        """Adds a policy to the role."""
        statement = {"Effect": "Allow", "Action": actions, "Resource": resource}
        document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        self.iam.put_role_policy(RoleName=role, PolicyName=BY_HAND + name, PolicyDocument=document)
        self.wait_for_propagation()

    @contextmanager
    def allowing(self, name: str, actions: list[str], resource: str) -> Iterator[None]:
        """Runs the block with a function that may also do these actions."""
        role = self.role()
        self.allow(role, name, actions, resource)
        try:
            yield
        finally:
            self.iam.delete_role_policy(RoleName=role, PolicyName=BY_HAND + name)

    @contextmanager
    def with_variables(self, **variables: str) -> Iterator[None]:
        """Runs the block with a function that has these environment variables, too."""
        before = self.environment()
        self.set_environment(before | variables)
        try:
            yield
        finally:
            self.set_environment(before)

    @contextmanager
    def time_for_load(self) -> Iterator[None]:
        """Runs the block with a function that has time for a slow endpoint."""
        self.set_timeout(FUNCTION_TIMEOUT_UNDER_LOAD)
        try:
            yield
        finally:
            self.set_timeout(self.times.function_timeout)

    def set_timeout(self, seconds: int) -> None:
        """Sets the function's timeout, and a visibility timeout that fits it."""
        hidden = seconds + self.times.visibility_timeout - self.times.function_timeout
        self.sqs.set_queue_attributes(
            QueueUrl=self.outputs["QueueUrl"], Attributes={"VisibilityTimeout": str(hidden)}
        )
        self.functions.update_function_configuration(
            FunctionName=self.outputs["FunctionName"], Timeout=seconds
        )
        self.function_is_updated()

    def update_mapping(self, uuid: str, **settings) -> None:
        """Changes the settings of an event source mapping."""
        wanted = "Enabled" if settings.get("Enabled", True) else "Disabled"
        # LocalStack replaces the poller at each update, and the old one may mark the mapping as disabled afterward.
        for _ in range(5):
            self.functions.update_event_source_mapping(UUID=uuid, **settings)
            if not self.is_localstack:
                return
            time.sleep(1)
            if self.functions.get_event_source_mapping(UUID=uuid)["State"] == wanted:
                return
        raise RuntimeError(f"the mapping is not {wanted} after an update")

    def function_is_updated(self, function: str | None = None):
        """Waits until a change of the function's configuration or code has arrived."""
        self.functions.get_waiter("function_updated_v2").wait(
            FunctionName=function or self.outputs["FunctionName"],
            WaiterConfig={"Delay": 1, "MaxAttempts": 60},
        )

    def role(self, output: str = "FunctionName") -> str:
        """Returns the name of the function's role."""
        configuration = self.functions.get_function_configuration(
            FunctionName=self.outputs[output]
        )
        return configuration["Role"].rsplit("/", 1)[-1]

    def environment(self, function: str | None = None) -> dict[str, str]:
        configuration = self.functions.get_function_configuration(
            FunctionName=function or self.outputs["FunctionName"]
        )
        return configuration["Environment"]["Variables"]

    def set_environment(self, variables: dict[str, str], function: str | None = None):
        self.functions.update_function_configuration(
            FunctionName=function or self.outputs["FunctionName"], Environment={"Variables": variables}
        )
        self.function_is_updated(function)

    def log_events(self, output: str = "LogGroupName") -> list[dict]:
        """Returns everything that the function has logged, oldest first."""
        if not self.is_localstack:
            return self.log_events_of(self.outputs[output])
        # LocalStack ignores the template's log group. It creates Lambda's default one with the function's first line.
        function = self.outputs[output.replace("LogGroup", "Function")]
        try:
            return self.log_events_of(f"/aws/lambda/{function}")
        except self.logs.exceptions.ResourceNotFoundException:
            return []

    def log_events_of(self, group: str) -> list[dict]:
        events = []
        pages = self.logs.get_paginator("filter_log_events")
        for page in pages.paginate(logGroupName=group):
            events += page["events"]
        # Stable: the lines of one moment stay in their order.
        return sorted(events, key=lambda event: event["timestamp"])

    def log_lines(self, output: str = "LogGroupName") -> list[str]:
        return lines_of(self.log_events(output))

    def log_lines_of(self, group: str) -> list[str]:
        return lines_of(self.log_events_of(group))

    def outcomes(self, output: str = "LogGroupName") -> list[dict]:
        """Returns the log lines with an outcome."""
        lines = [as_json(line) or from_text(line) for line in self.log_lines(output)]
        return [line for line in lines if line and "outcome" in line.get("fields", {})]

    def invocations(self) -> dict[str, tuple[float, float]]:
        """Returns the start and end of each invocation, in milliseconds, by request id."""
        times = {}
        for event in self.log_events():
            # As text from ministack, as JSON from Lambda if that is the log format.
            text = re.match(r"REPORT RequestId: (\S+)\s+Duration: ([\d.]+) ms", event["message"])
            json_line = as_json(event["message"])
            if text:
                request, took = text.group(1), float(text.group(2))
            elif json_line and json_line.get("type") == "platform.report":
                record = json_line["record"]
                request, took = record["requestId"], float(record["metrics"]["durationMs"])
            else:
                continue
            times[request] = (event["timestamp"] - took, event["timestamp"])
        return times


def lines_of(events: list[dict]) -> list[str]:
    return [event["message"].rstrip("\n") for event in events]


def as_json(line: str) -> dict | None:
    try:
        value = json.loads(line)
    except ValueError:
        return None
    return value if isinstance(value, dict) else None


def from_text(line: str) -> dict | None:
    """Parses the needed parts of a line from an endpoint that ignores the log format."""
    found = dict(re.findall(r'\b(outcome|messaging\.message\.id|requestId)="([^"]*)"', line))
    if "outcome" not in found:
        return None
    return {"fields": {"outcome": found.pop("outcome"), "error": line}, "spans": [found]}


def overrides(parameters: dict) -> list[str]:
    pairs = [f"{name}={value}" for name, value in parameters.items()]
    return ["--parameter-overrides", *pairs] if pairs else []
