"""The account that a run uses, and the names by which a run's resources are recognized."""

import os
import re
import secrets
import time
from pathlib import Path

import boto3
from built import ROOT
from stack import Stack, Times

# Has a folder for each run that was started from this checkout.
RUNS = ROOT / "target" / "aws"
TAG = "lambda-idempotency-trial"
# CloudFormation shortens a stack's name within the names of its functions, so a run's name has to be short.
RUN_NAME = re.compile(r"li-trial-([0-9a-f]{8})[0-9a-f]{4}(?![0-9a-z])")

# SQS takes up to a minute to apply a setting or a purge. Its counts and CloudWatch's logs can lag as long.
ON_AWS = Times(function_timeout=10, visibility_timeout=30, quiet=60, propagation=60, patience=5)
ON_AN_EMULATOR = Times(function_timeout=10, visibility_timeout=11, patience=2)


class Unusable(Exception):
    """The reason why no run can start."""


def new_run_name() -> str:
    return f"li-trial-{int(time.time()):08x}{secrets.token_hex(2)}"


def run_of(resource: str) -> str | None:
    """Returns the name of the run that has created the resource with this name, if any."""
    found = RUN_NAME.match(resource.removeprefix("/aws/lambda/"))
    return found and found.group()


def start_of(run: str) -> int:
    """Returns when a run began, in seconds since 1970."""
    return int(RUN_NAME.match(run).group(1), 16)


class Account(Stack):
    """The stacks of one run, on AWS or on the emulator that AWS_ENDPOINT_URL names."""

    def __init__(self, run: str):
        region = os.environ.get("AWS_REGION") or boto3.Session().region_name
        if not region:
            raise Unusable("no Region is set. Set AWS_REGION, or give your AWS profile a Region")
        # boto3 and sam read the second variable, and the Rust SDK prefers the first.
        os.environ.update(AWS_REGION=region, AWS_DEFAULT_REGION=region)
        super().__init__(os.environ.get("AWS_ENDPOINT_URL") or None, RUNS / run)
        self.run = run
        self.prefix = f"{run}-"
        self.times = ON_AWS if self.is_aws else ON_AN_EMULATOR
        # `--resolve-s3` would create a bucket that all of sam's deployments share, and that therefore has to stay.
        self.deploy_options = ("--no-resolve-s3", "--s3-bucket", run, "--tags", f"{TAG}={run}")
        self.s3 = self.client("s3")
        for client in (self.dynamodb, self.sqs, self.functions) if self.is_aws else ():
            if not re.search(r"\.(amazonaws\.com|api\.aws)$", client.meta.endpoint_url):
                raise Unusable(
                    f"your settings lead to {client.meta.endpoint_url}, which is not AWS's usual endpoint. Remove "
                    "that setting, or name an emulator in AWS_ENDPOINT_URL"
                )
        self.id = self.client("sts").get_caller_identity()["Account"]

    @property
    def report(self) -> Path:
        return self.folder / "report.md"

    def create_bucket(self) -> None:
        """Creates the bucket for the functions' packages."""
        # S3 refuses its first Region as a location.
        place = {"CreateBucketConfiguration": {"LocationConstraint": self.region}}
        self.s3.create_bucket(Bucket=self.run, **({} if self.region == "us-east-1" else place))
        self.s3.get_waiter("bucket_exists").wait(Bucket=self.run)
        self.s3.put_bucket_tagging(Bucket=self.run, Tagging={"TagSet": [{"Key": TAG, "Value": self.run}]})

    def queue_arn(self, url: str) -> str:
        return self.sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
