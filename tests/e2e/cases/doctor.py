"""The doctor passes a new stack, and finds each mistake that is planted alone."""

import json

import command
from bank import expect, note
from command import run_json
from stack import PARAMETERS

STACK_NAME = "payments-doctor"
QUEUE_ACTIONS = ["sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:GetQueueAttributes"]


def run(bank):
    stack = bank.stack
    parameters = PARAMETERS | {"FunctionTimeout": 30, "DeletionProtection": "true"}
    patient = Patient(stack, stack.deploy_as(STACK_NAME, "build", **parameters))
    patient.finish_deployment()
    found = patient.codes()
    expect(found == [], f"a new stack has {found}")
    mistakes = patient.mistakes()
    expect(len(mistakes) >= 20, f"only {len(mistakes)} mistakes are planted")
    if stack.is_localstack:
        note("LocalStack's policy simulator takes a missing permission for a Deny, so none is planted")
        mistakes = [mistake for mistake in mistakes if mistake[0] != "LI021"]
    for code, plant, undo in mistakes:
        plant()
        found = patient.codes()
        expect(found == [code], f"{code} was planted, and the doctor found {found}")
        undo()
    found = patient.codes()
    expect(found == [], f"without mistakes the stack has {found}")

    # A table that the command makes passes, too. The function's role has no access to it.
    table = f"{bank.prefix}-records"
    made = command.run(stack, "table", "create", table)
    expect(made[0] == 0, f"table create: {made}")
    if not stack.is_localstack:
        patient.environment(IDEMPOTENCY_TABLE=table)
        found = patient.codes()
        expect(found == ["LI021"], f"with a new table the stack has {found}")
    again = command.run(stack, "table", "create", table)
    expect(again[0] == 0 and "found and finished" in again[1], f"a second table create: {again}")

    code, _, errors = command.run(stack, "doctor", "--function", "no-such-function")
    expect(code == 2 and "there is no function no-such-function" in errors, errors)


class Patient:
    """A stack whose settings are changed and changed back."""

    def __init__(self, stack, outputs):
        self.stack = stack
        self.outputs = outputs
        self.queue = outputs["QueueUrl"]
        self.dead_letters = outputs["DeadLetterQueueUrl"]
        self.fifo_queue = outputs["FifoQueueUrl"]
        self.table = outputs["IdempotencyTableName"]
        self.function = outputs["FunctionName"]

    def finish_deployment(self):
        """Does by hand what an emulator ignored, or kept as the template's text."""
        self.finish_table(ttl_attribute="expiration")
        self.mapping(ScalingConfig={"MaximumConcurrency": 4})

    def codes(self) -> list[str]:
        reports = run_json(self.stack, "doctor", "--stack", STACK_NAME)
        expect(not reports[0]["unchecked"], f"unchecked: {reports[0]['unchecked']}")
        return sorted(problem["code"] for problem in reports[0]["problems"])

    # -- changes

    def mapping(self, fifo: bool = False, **settings):
        self.stack.update_mapping(self.outputs["FifoMappingId" if fifo else "MappingId"], **settings)

    def attribute(self, url: str, **attributes):
        self.stack.sqs.set_queue_attributes(QueueUrl=url, Attributes=attributes)

    def replace_table(self, ttl_attribute: str | None):
        """Creates the table again, because DynamoDB allows only one change of the TTL per hour."""
        dynamodb = self.stack.dynamodb
        self.table_setting(DeletionProtectionEnabled=False)
        dynamodb.delete_table(TableName=self.table)
        dynamodb.create_table(
            TableName=self.table,
            BillingMode="PAY_PER_REQUEST",
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        )
        self.finish_table(ttl_attribute)

    def finish_table(self, ttl_attribute: str | None):
        self.table_setting(DeletionProtectionEnabled=True)
        self.recovery(True)
        ttl = self.stack.dynamodb.describe_time_to_live(TableName=self.table)["TimeToLiveDescription"]
        current = ttl.get("AttributeName")
        if current == ttl_attribute:
            return
        # LocalStack keeps the TTL of a deleted table for the next one with its name.
        if current:
            self.stack.dynamodb.update_time_to_live(
                TableName=self.table,
                TimeToLiveSpecification={"Enabled": False, "AttributeName": current},
            )
        if ttl_attribute:
            self.stack.dynamodb.update_time_to_live(
                TableName=self.table,
                TimeToLiveSpecification={"Enabled": True, "AttributeName": ttl_attribute},
            )

    def recovery(self, is_on: bool):
        self.stack.dynamodb.update_continuous_backups(
            TableName=self.table,
            PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": is_on},
        )

    def configuration(self, **settings):
        self.stack.functions.update_function_configuration(FunctionName=self.function, **settings)

    def environment(self, **variables):
        found = self.stack.functions.get_function_configuration(FunctionName=self.function)
        self.configuration(Environment={"Variables": found["Environment"]["Variables"] | variables})

    def policy_of_the_queue(self, actions: list[str]):
        found = self.stack.functions.get_function_configuration(FunctionName=self.function)
        role = found["Role"].rsplit("/", 1)[-1]
        policy = self.stack.iam.get_role_policy(RoleName=role, PolicyName="queue")
        document = policy["PolicyDocument"]
        document["Statement"][0]["Action"] = actions
        self.stack.iam.put_role_policy(
            RoleName=role, PolicyName="queue", PolicyDocument=json.dumps(document)
        )

    def redrive(self, receives: int | None):
        target = self.outputs["DeadLetterQueueArn"]
        policy = {"deadLetterTargetArn": target, "maxReceiveCount": receives}
        self.attribute(self.queue, RedrivePolicy=json.dumps(policy) if receives else "")

    def table_setting(self, **settings):
        self.stack.dynamodb.update_table(TableName=self.table, **settings)

    def reserve(self, concurrency: int | None):
        if concurrency is None:
            self.stack.functions.delete_function_concurrency(FunctionName=self.function)
        else:
            self.stack.functions.put_function_concurrency(
                FunctionName=self.function, ReservedConcurrentExecutions=concurrency
            )

    def mistakes(self):
        """Returns a code, the mistake, and its end."""
        listed = ["ReportBatchItemFailures"]
        named = self.stack.environment(self.function)["QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES"]
        log = {"LogFormat": "JSON", "ApplicationLogLevel": "INFO"}
        capacity = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}
        two_weeks = str(14 * 24 * 60 * 60)
        return [
            (
                "LI001",
                lambda: self.mapping(FunctionResponseTypes=[]),
                lambda: self.mapping(FunctionResponseTypes=listed),
            ),
            (
                "LI001",
                lambda: self.mapping(fifo=True, FunctionResponseTypes=[]),
                lambda: self.mapping(fifo=True, FunctionResponseTypes=listed),
            ),
            (
                "LI043",
                lambda: self.environment(QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES=self.outputs["DeadLetterQueueArn"]),
                lambda: self.environment(QUEUES_WITH_REPORT_BATCH_ITEM_FAILURES=named),
            ),
            (
                "LI002",
                lambda: self.attribute(self.queue, VisibilityTimeout="179"),
                lambda: self.attribute(self.queue, VisibilityTimeout="480"),
            ),
            (
                "LI002",
                lambda: self.attribute(self.fifo_queue, VisibilityTimeout="179"),
                lambda: self.attribute(self.fifo_queue, VisibilityTimeout="180"),
            ),
            (
                "LI004",
                lambda: self.mapping(BatchSize=5000, MaximumBatchingWindowInSeconds=1),
                lambda: self.mapping(BatchSize=10, MaximumBatchingWindowInSeconds=0),
            ),
            ("LI005", lambda: self.mapping(Enabled=False), lambda: self.mapping(Enabled=True)),
            ("LI006", lambda: self.reserve(3), lambda: self.reserve(None)),
            ("LI008", lambda: self.redrive(None), lambda: self.redrive(5)),
            ("LI009", lambda: self.redrive(3), lambda: self.redrive(5)),
            (
                "LI010",
                lambda: self.mapping(fifo=True, BatchSize=10),
                lambda: self.mapping(fifo=True, BatchSize=1),
            ),
            (
                "LI011",
                lambda: self.attribute(self.dead_letters, MessageRetentionPeriod="86400"),
                lambda: self.attribute(self.dead_letters, MessageRetentionPeriod=two_weeks),
            ),
            (
                "LI013",
                lambda: self.environment(RETENTION_DAYS="27"),
                lambda: self.environment(RETENTION_DAYS="28"),
            ),
            (
                "LI015",
                lambda: self.replace_table(ttl_attribute=None),
                lambda: self.replace_table(ttl_attribute="expiration"),
            ),
            (
                "LI015",
                lambda: self.replace_table(ttl_attribute="expires_at"),
                lambda: self.replace_table(ttl_attribute="expiration"),
            ),
            ("LI016", lambda: self.recovery(False), lambda: self.recovery(True)),
            (
                "LI017",
                lambda: self.table_setting(DeletionProtectionEnabled=False),
                lambda: self.table_setting(DeletionProtectionEnabled=True),
            ),
            (
                "LI019",
                lambda: self.table_setting(
                    BillingMode="PROVISIONED", ProvisionedThroughput=capacity
                ),
                lambda: self.table_setting(BillingMode="PAY_PER_REQUEST"),
            ),
            (
                "LI020",
                lambda: self.configuration(Timeout=3),
                lambda: self.configuration(Timeout=30),
            ),
            (
                "LI021",
                lambda: self.policy_of_the_queue(QUEUE_ACTIONS[:2]),
                lambda: self.policy_of_the_queue(QUEUE_ACTIONS),
            ),
            (
                "LI023",
                lambda: self.configuration(LoggingConfig=log | {"ApplicationLogLevel": "ERROR"}),
                lambda: self.configuration(LoggingConfig=log),
            ),
        ]
