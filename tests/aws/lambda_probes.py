"""Probes of Lambda, SQS, IAM, Pipes and CloudWatch, in the form of those of DynamoDB."""

import json
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta, timezone

import command
from bank import MESSAGE_ID, Bank, Failed, Skipped, spans
from botocore.exceptions import ClientError
from cases.doctor import Patient
from cases.missing_permission import attached
from dynamodb_probes import Finding, count_of, key
from invocations import invoke
from stack import STACK_NAME

# docs/permissions.md, "Combined requests".
GROUP_ACTIONS = ["dynamodb:PartiQLInsert", "dynamodb:BatchGetItem"]


def doctor(bank: Bank) -> Finding:
    """`doctor` can check everything, and finds only what this run has set on purpose: short visibility timeouts (LI002) and no deletion protection (LI017). With IAM's policy simulator, it notices when the role loses its policy (LI021)."""
    stack, iam = bank.stack, bank.stack.iam
    if not stack.is_aws:
        # The emulators ignore this setting of the template.
        Patient(stack, stack.outputs).recovery(True)

    def ask() -> list[str]:
        (report,) = command.run_json(stack, "doctor", "--stack", stack.prefix + STACK_NAME)
        unchecked = [f"not checked: {one}" for one in report["unchecked"]]
        return sorted({problem["code"] for problem in report["problems"]}) + unchecked

    as_deployed = ask()
    if any("your organization's policy denies" in line for line in as_deployed):
        raise Skipped(f"IAM's simulator can't decide your organization's policies: {as_deployed}")
    role, policy = attached(bank)
    iam.detach_role_policy(RoleName=role, PolicyArn=policy)
    try:
        stack.wait_for_propagation()
        without_policy = ask()
    finally:
        iam.attach_role_policy(RoleName=role, PolicyArn=policy)
    stack.wait_for_propagation()
    holds = as_deployed == ["LI002", "LI017"] and without_policy == [*as_deployed, "LI021"]
    return holds, f"as deployed: {as_deployed}; without the policy: {without_policy}"


def grouped_claims(bank: Bank) -> Finding:
    """The documented permissions suffice to claim several keys by PartiQL, and to find the duplicates among them. Without these permissions, the crate warns and claims each key alone."""
    stack = bank.stack
    table = stack.dynamodb.describe_table(TableName=stack.outputs["IdempotencyTableName"])["Table"]["TableArn"]
    payments = [bank.payment(account=bank.account(str(number))) for number in range(10)]

    def deliver(batch: list[dict]) -> tuple[list[str], list[str]]:
        """Returns the outcomes and the warnings of a new process, which knows nothing of an earlier refusal."""
        with stack.with_variables(GROUP_LINGER_MS="20"):
            lines = invoke(bank, [batch])
        outcomes = sorted(line["fields"]["outcome"] for line in lines if "outcome" in line.get("fields", {}))
        return outcomes, [line["fields"]["message"] for line in lines if line.get("level") in ("WARN", "ERROR")]

    outcomes, warnings = deliver(payments[:5])
    is_refused = outcomes == ["completed"] * 5 and len(warnings) == 1 and "one by one" in warnings[0]
    saw = f"without the permissions: {outcomes}, warnings {warnings}"
    with stack.allowing("groups", GROUP_ACTIONS, table):
        outcomes, warnings = deliver(payments)
    bank.expect_booked_once(*payments)
    is_allowed = outcomes == ["completed"] * 5 + ["duplicate"] * 5 and not warnings
    return is_refused and is_allowed, f"{saw}; with them: {outcomes}, warnings {warnings}"


def partial_response(bank: Bank) -> Finding:
    """If the third of five FIFO messages in a batch fails, Lambda deletes the first two, and delivers the other three again in their order."""
    stack, queue = bank.stack, bank.stack.outputs["FifoQueueUrl"]
    Patient(stack, stack.outputs).mapping(fifo=True, BatchSize=10)
    stack.wait_for_propagation()
    # Lambda may take the first message alone. While that one waits after its failure, its group fills the next batch.
    failures = [
        {"simulate": "error", "simulate_receives": 1},
        {},
        {"simulate": "error", "simulate_receives": 2},
        {},
        {},
    ]
    payments = [bank.payment(**failure) for failure in failures]
    ids = [
        stack.sqs.send_message(
            QueueUrl=queue,
            MessageBody=json.dumps(payment),
            MessageGroupId=bank.prefix,
            MessageDeduplicationId=payment["payment_id"],
        )["MessageId"]
        for payment in payments
    ]
    bank.wait_until_booked(*payments)
    bank.wait_until_empty(queue)
    bank.expect_booked_once(*payments)

    invocations: dict[str, list[str]] = {}
    for line in stack.outcomes("FifoLogGroupName"):
        fields = {name: value for span in spans(line) for name, value in span.items()}
        if fields.get(MESSAGE_ID) in ids:
            outcome = f"{ids.index(fields[MESSAGE_ID]) + 1} {line['fields']['outcome']}"
            invocations.setdefault(fields.get("requestId"), []).append(outcome)
    batches = list(invocations.values())
    # A message that Lambda has not deleted would show again, as a duplicate.
    done = [outcome for batch in batches for outcome in batch if not outcome.endswith("failed")]
    is_partial = any(batch[-2:] == ["2 completed", "3 failed"] for batch in batches)
    holds = is_partial and done == [f"{number} completed" for number in range(1, 6)]
    return holds, f"messages and outcomes, by invocation: {batches}"


def redrive_id(bank: Bank) -> Finding:
    """A message keeps its id on the way to the dead-letter queue. A redrive by SQS gives it a new id, and keeps its body and attributes."""
    stack, sqs = bank.stack, bank.stack.sqs
    queue, dead_letters = stack.outputs["ProbedQueueUrl"], stack.outputs["ProbedDeadLettersUrl"]
    attributes = {"probe": {"DataType": "String", "StringValue": bank.prefix}}
    sent = sqs.send_message(QueueUrl=queue, MessageBody=bank.prefix, MessageAttributes=attributes)["MessageId"]

    def receive(source: str) -> dict:
        """Polls both queues, because SQS moves a message only when it would deliver it once too often."""
        found = {}

        def look() -> tuple[bool, str]:
            for url in (queue, dead_letters) if source == dead_letters else (queue,):
                answer = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=2, MessageAttributeNames=["All"])
                found[url] = answer.get("Messages")
            return bool(found[source]), "no message yet"

        bank.wait_for("the message", look)
        return found[source][0]

    dead = receive(dead_letters)
    # The redrive only finds a message that is visible, and that the queue's count includes.
    sqs.change_message_visibility(QueueUrl=dead_letters, ReceiptHandle=dead["ReceiptHandle"], VisibilityTimeout=0)
    bank.wait_until_left(1, dead_letters)
    try:
        sqs.start_message_move_task(SourceArn=stack.queue_arn(dead_letters))
    except ClientError as error:
        return False, str(error)
    back = receive(queue)
    kept = back.get("MessageAttributes", {}).get("probe", {}).get("StringValue") == back["Body"] == bank.prefix
    saw = f"ids: sent {sent}, dead {dead['MessageId']}, back {back['MessageId']}; body and attributes kept: {kept}"
    return sent == dead["MessageId"] != back["MessageId"] and kept, saw


def pipe_retry(bank: Bank) -> Finding:
    """A pipe from a DynamoDB stream delivers a record again if its function succeeds and lists that record by its `eventID`, without `OnPartialBatchItemFailure`."""
    bank.stack.dynamodb.put_item(TableName=bank.stack.outputs["PipedTable"], Item=key(bank, "piped"))
    for deliveries in (1, 2):
        wait_at_most(bank, f"delivery {deliveries}", lambda wanted=deliveries: count_of(bank, "piped") >= wanted)
    counted = count_of(bank, "piped")
    if counted == 0:
        raise Skipped("the pipe has not delivered the record at all")
    return counted >= 2, f"deliveries of the listed record: {counted}"


def metrics(bank: Bank) -> Finding:
    """CloudWatch has data for `Completed`, which the function writes in the embedded metric format under `LogFormat: JSON`, and for `FailedOutcomes`, which a metric filter counts."""
    stack, cloudwatch = bank.stack, bank.stack.client("cloudwatch")
    margin = timedelta(minutes=5)
    start = datetime.now(timezone.utc) - margin
    payment = bank.payment(simulate="error", simulate_receives=1)
    bank.send(payment)
    bank.wait_until_booked(payment)

    def total(name: str, **dimensions: str) -> float:
        found = cloudwatch.get_metric_statistics(
            Namespace=stack.prefix + STACK_NAME,
            MetricName=name,
            Dimensions=[{"Name": dimension, "Value": value} for dimension, value in dimensions.items()],
            StartTime=start,
            EndTime=datetime.now(timezone.utc) + margin,
            Period=60,
            Statistics=["Sum"],
        )
        return sum(point["Sum"] for point in found["Datapoints"])

    def totals() -> dict[str, float]:
        completed = total("Completed", service="payments", consumer="payments")
        return {"Completed": completed, "FailedOutcomes": total("FailedOutcomes")}

    # A sum of zero shows nothing, because the metric filter reports 0 for the lines that do not match.
    wait_at_most(bank, "both metrics", lambda: all(totals().values()))
    found = totals()
    return all(found.values()), f"sums: {found}"


def wait_at_most(bank: Bank, what: str, has_come: Callable[[], bool]) -> None:
    """Waits for something that may never come. An emulator shows it at once, or not at all."""
    with suppress(Failed):
        bank.wait_for(what, lambda: (has_come(), "not yet"), seconds=60 if bank.stack.is_aws else 5)


ALL = [doctor, grouped_claims, partial_response, redrive_id, pipe_retry, metrics]
