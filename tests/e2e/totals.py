"""The samples for streams, deployed next to the payments."""

import json

from stack import PARAMETERS, Stack

STACK_NAME = "totals-e2e"
TEMPLATE = "examples/totals/template.yaml"


class Totals:
    """The deployed functions that keep totals, and their streams."""

    def __init__(self, stack: Stack):
        self.stack = stack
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
        """Returns the numbers of each total that exists, without the last temperature."""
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

    def deliver_again(self):
        """Replaces the mappings by new ones, which begin with the oldest record."""
        deleted = self.delete_mappings()
        # Lambda refuses a second mapping while it is still deleting the first.
        self.stack.wait_for_propagation()
        for function, stream in deleted:
            self.stack.functions.create_event_source_mapping(
                FunctionName=function,
                EventSourceArn=stream,
                StartingPosition="TRIM_HORIZON",
                BatchSize=100,
            )

    def delete_mappings(self) -> list[tuple[str, str]]:
        """Returns the function and the stream of each."""
        deleted = []
        for function in self.functions():
            for mapping in self.stack.functions.list_event_source_mappings(FunctionName=function)[
                "EventSourceMappings"
            ]:
                self.stack.functions.delete_event_source_mapping(UUID=mapping["UUID"])
                deleted.append((function, mapping["EventSourceArn"]))
        return deleted

    def duplicates(self) -> int:
        """Counts the records that were found done, by the log."""
        groups = [f"/aws/lambda/{function}" for function in self.functions()]
        lines = [line for group in groups for line in self.stack.log_lines_of(group)]
        return sum("message duplicate" in line for line in lines)

    def functions(self) -> list[str]:
        return [self.outputs["SensorTotalsFunctionName"], self.outputs["CustomerTotalsFunctionName"]]
