"""Parameters that can't work are refused before anything is created."""

from botocore.exceptions import ClientError

from bank import Skipped, expect

WRONG = {
    "a timeout that is not in the list": {"FunctionTimeout": "20"},
    "a batch of nothing": {"BatchSize": "0"},
    "a batch above Lambda's limit": {"BatchSize": "10001"},
    "a large batch without a window": {"BatchSize": "50", "BatchingWindow": "0"},
    "a window above Lambda's limit": {"BatchSize": "50", "BatchingWindow": "301"},
    "one invocation at once": {"MaximumConcurrency": "1"},
    "a processor that Lambda does not have": {"Architecture": "riscv64"},
}
RIGHT = {"BatchSize": "50", "BatchingWindow": "5"}


def run(bank):
    if bank.stack.is_localstack:
        raise Skipped("LocalStack does not enforce the limits and rules of parameters")
    template = bank.stack.template()
    accepted = [what for what, wrong in WRONG.items() if not refusal(bank, template, wrong)]
    expect(not accepted, f"accepted: {accepted}")
    refused = refusal(bank, template, RIGHT)
    expect(not refused, f"valid parameters are refused: {refused}")


def refusal(bank, template, parameters):
    """Returns why the parameters are refused, or nothing if they are not. Deploys nothing in either case."""
    cloudformation = bank.stack.cloudformation
    name = f"{bank.prefix}-{len(parameters)}"
    try:
        cloudformation.create_change_set(
            StackName=name,
            ChangeSetName="look",
            ChangeSetType="CREATE",
            TemplateBody=template,
            Capabilities=["CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"],
            Parameters=[
                {"ParameterKey": key, "ParameterValue": value} for key, value in parameters.items()
            ],
        )
    except ClientError as error:
        if error.response["Error"]["Code"] != "ValidationError":
            raise
        return error.response["Error"]["Message"]
    cloudformation.delete_stack(StackName=name)
    return None
