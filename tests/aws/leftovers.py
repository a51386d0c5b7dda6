"""Finds and removes the resources of runs. Only their names count, so this also works for a run that was killed."""

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from account import Account, run_of
from botocore.exceptions import BotoCoreError, ClientError
from stack import BY_HAND

SECONDS_TO_REMOVE = 20 * 60


@dataclass(frozen=True)
class Leftover:
    kind: str
    name: str
    # Starts the removal, or does nothing if the resource is not ready for it.
    remove: Callable[[], object]
    # CloudFormation goes first, so that it finds its resources as it has left them, unless it has failed already.
    goes_first: bool = False

    @property
    def run(self) -> str | None:
        return run_of(self.name)

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


def find(account: Account) -> list[Leftover]:
    """Returns what all runs have in the account's Region."""
    return [one for one in candidates(account) if one.run]


def candidates(account: Account) -> Iterator[Leftover]:
    for stack in every(account.cloudformation, "describe_stacks", "Stacks"):
        if stack["StackStatus"] != "DELETE_COMPLETE":
            goes_first = stack["StackStatus"] != "DELETE_FAILED"
            yield Leftover("stack", stack["StackName"], partial(remove_stack, account, stack), goes_first)
    # The others outlive a stack: its template retains them, or a case or Lambda has created them.
    for mapping in every(account.functions, "list_event_source_mappings", "EventSourceMappings"):
        delete = partial(account.functions.delete_event_source_mapping, UUID=mapping["UUID"])
        yield Leftover("mapping of", mapping["FunctionArn"].partition(":function:")[2], delete)
    for table in every(account.dynamodb, "list_tables", "TableNames"):
        yield Leftover("table", table, partial(account.dynamodb.delete_table, TableName=table))
    for prefix in ("li-trial-", "/aws/lambda/li-trial-"):
        for group in every(account.logs, "describe_log_groups", "logGroups", logGroupNamePrefix=prefix):
            name = group["logGroupName"]
            yield Leftover("log group", name, partial(account.logs.delete_log_group, logGroupName=name))
    for bucket in every(account.s3, "list_buckets", "Buckets", Prefix="li-trial-", BucketRegion=account.region):
        yield Leftover("bucket", bucket["Name"], partial(remove_bucket, account, bucket["Name"]))


def remove(account: Account, runs: set[str]) -> list[str]:
    """Removes all that these runs have created. Returns a line for each resource that it had to give up on."""
    give_up = time.monotonic() + SECONDS_TO_REMOVE
    # Each resource whose removal has begun, and the last error for it.
    errors: dict[str, object] = {}
    while left := [one for one in find_patiently(account) if one.run in runs]:
        if time.monotonic() > give_up:
            return [f"{one}: {errors.get(str(one), 'its stack comes first')}" for one in left]
        for one in [one for one in left if one.goes_first] or left:
            if str(one) not in errors:
                errors[str(one)] = "it has not gone in time"
                say(f"removing   {one}")
            try:
                one.remove()
            except (BotoCoreError, ClientError) as error:
                # AWS refuses to delete a resource that is still changing, so the next round tries again.
                errors[str(one)] = error
        time.sleep(10 if account.is_aws else 1)
    return []


def find_patiently(account: Account) -> list[Leftover]:
    """A throttled request or a short loss of the network must not end the removal."""
    for seconds in (1, 10, 30):
        with suppress(BotoCoreError, ClientError):
            return find(account)
        time.sleep(seconds)
    return find(account)


def remove_stack(account: Account, stack: dict) -> None:
    name, status = stack["StackName"], stack["StackStatus"]
    # A stack is in review while it only has a change set, and stays so if sam has been stopped.
    if status.endswith("_IN_PROGRESS") and status != "REVIEW_IN_PROGRESS":
        return
    prepare = {"AWS::IAM::Role": remove_added_policies, "AWS::DynamoDB::Table": end_backups}
    listing = (account.cloudformation, "list_stack_resources", "StackResourceSummaries")
    for resource in [] if status == "REVIEW_IN_PROGRESS" else every(*listing, StackName=name):
        if resource["ResourceType"] in prepare and resource.get("PhysicalResourceId"):
            # After a failed creation or deletion, some of the listed resources do not exist.
            with suppress(ClientError):
                prepare[resource["ResourceType"]](account, resource["PhysicalResourceId"])
    account.cloudformation.delete_stack(StackName=name)


def remove_added_policies(account: Account, role: str) -> None:
    """IAM refuses to delete a role that has policies, and CloudFormation only removes its own."""
    for policy in every(account.iam, "list_role_policies", "PolicyNames", RoleName=role):
        if policy.startswith(BY_HAND):
            account.iam.delete_role_policy(RoleName=role, PolicyName=policy)


def end_backups(account: Account, table: str) -> None:
    """If a table with point-in-time recovery is deleted, DynamoDB keeps a backup of it for 35 days."""
    off = {"PointInTimeRecoveryEnabled": False}
    account.dynamodb.update_continuous_backups(TableName=table, PointInTimeRecoverySpecification=off)


def remove_bucket(account: Account, bucket: str) -> None:
    for package in every(account.s3, "list_objects_v2", "Contents", Bucket=bucket):
        account.s3.delete_object(Bucket=bucket, Key=package["Key"])
    account.s3.delete_bucket(Bucket=bucket)


def every(client, operation: str, member: str, **arguments) -> list:
    """Returns the entries of all pages."""
    return [one for page in client.get_paginator(operation).paginate(**arguments) for one in page.get(member, [])]


def say(line: str) -> None:
    """Prints the line if that is still possible. Ctrl-C also ends a `tee`, and the removal has to go on."""
    with suppress(OSError):
        print(line, flush=True)
