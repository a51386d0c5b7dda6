"""The samples for streams, deployed next to the payments."""

import json

from bank import Bank, Skipped
from botocore.exceptions import ClientError
from stack import PARAMETERS, Stack

STACK_NAME = "totals-e2e"
TEMPLATE = "examples/totals/template.yaml"


class Totals:
    """The deployed functions that keep totals, and their streams."""

    def __init__(self, stack: Stack):
        self.stack = stack
        try:
            stack.kinesis.list_streams(Limit=1)
        except ClientError as error:
            if error.response["Error"]["Code"] == "SubscriptionRequiredException":
                raise Skipped("this account's plan has no Kinesis") from error
            if "service control policy" in error.response["Error"].get("Message", ""):
                raise Skipped("a service control policy of this account denies Kinesis") from error
            raise
        parameters = {"Architecture": PARAMETERS["Architecture"]}
        stack.build(TEMPLATE, "totals", **parameters)
        self.outputs = stack.deploy_as(STACK_NAME, "totals", **parameters)

    def send_readings(self, sensors: list[str]):
        records = [
            {"PartitionKey": sensor, "Data": json.dumps({"sensor": sensor, "celsius": 20.5}).encode()}
            for sensor in sensors
        ]
        self.stack.kinesis.put_records(StreamName=self.outputs["ReadingsName"], Records=records)

    def put_order(self, order: str, customer: str, amount: int):
        item = {"id": {"S": order}, "customer": {"S": customer}, "amount": {"N": str(amount)}}
        self.stack.dynamodb.put_item(TableName=self.outputs["OrdersTableName"], Item=item)

    def read(self, names) -> dict[str, dict[str, int]]:
        """Returns the numbers of each total that exists."""
        found = {}
        for name in names:
            key = {"id": {"S": name}}
            table = self.outputs["TotalsTableName"]
            item = self.stack.dynamodb.get_item(TableName=table, Key=key, ConsistentRead=True)
            attributes = item.get("Item", {})
            numbers = {key: int(attributes[key]["N"]) for key in ("readings", "amount") if key in attributes}
            if numbers:
                found[name] = numbers
        return found

    def deliver_again(self, bank: Bank):
        """Replaces the mappings by new ones, which begin with the oldest record."""
        deleted = self.delete_mappings()
        # Lambda refuses a second mapping while it is still deleting the first.
        bank.wait_for("the end of the old mappings", lambda: (not self.mappings(), "still listed"))
        for function, stream in deleted:
            self.stack.functions.create_event_source_mapping(
                FunctionName=function,
                EventSourceArn=stream,
                StartingPosition="TRIM_HORIZON",
                BatchSize=100,
            )

    def delete_mappings(self) -> list[tuple[str, str]]:
        """Returns the function and the stream of each."""
        mappings = self.mappings()
        for _, mapping in mappings:
            self.stack.functions.delete_event_source_mapping(UUID=mapping["UUID"])
        return [(function, mapping["EventSourceArn"]) for function, mapping in mappings]

    def mappings(self) -> list[tuple[str, dict]]:
        """Returns each mapping with the name of its function."""
        listing = self.stack.functions.list_event_source_mappings
        return [(name, one) for name in self.functions() for one in listing(FunctionName=name)["EventSourceMappings"]]

    def duplicates(self) -> int:
        """Counts the records that were found done, by the log."""
        groups = [f"/aws/lambda/{function}" for function in self.functions()]
        lines = [line for group in groups for line in self.stack.log_lines_of(group)]
        return sum("message duplicate" in line for line in lines)

    def functions(self) -> list[str]:
        return [self.outputs["SensorTotalsFunctionName"], self.outputs["CustomerTotalsFunctionName"]]
