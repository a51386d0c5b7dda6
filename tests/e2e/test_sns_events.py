"""Follows "SNS events with a queue" of cli/explain.md with SAM's translator. The step `deploy` of .ci/run runs this."""

import copy
import logging
import os
import unittest
from unittest.mock import Mock, patch

from built import ROOT
from samtranslator.translator.transform import transform
from samtranslator.yaml_helper import yaml_parse

# The translator warns of metrics that no one publishes.
logging.getLogger("samtranslator").setLevel(logging.ERROR)

FUNCTION = {"Runtime": "provided.al2023", "Handler": "bootstrap", "CodeUri": "s3://code/mailer.zip"}
OWN_QUEUE = {"QueueArn": {"Fn::GetAtt": ["Inbox", "Arn"]}, "QueueUrl": {"Ref": "Inbox"}}


def advised(queue="MailerPaidQueue"):
    """Returns the resources that the page shows, with this name for the queue."""
    section = (ROOT / "cli/explain.md").read_text().partition("## SNS events with a queue")[2]
    block = section.partition("```yaml")[2].partition("```")[0]
    for form in ("!GetAtt {}.", "!Ref {}]", "\n{}:"):
        block = block.replace(form.format("MailerPaidQueue"), form.format(queue))
    resources = yaml_parse(block)
    resources["Mailer"]["Properties"] |= FUNCTION
    return resources


def with_sns_event(**properties):
    event = {"Type": "SNS", "Properties": {"Topic": {"Ref": "Topic"}, **properties}}
    return {"Mailer": {"Type": "AWS::Serverless::Function", "Properties": FUNCTION | {"Events": {"Paid": event}}}}


def translate(resources, topic):
    template = {
        "Transform": "AWS::Serverless-2016-10-31",
        "Conditions": {"IsOn": {"Fn::Equals": ["a", "a"]}},
        "Resources": {"Topic": {"Type": "AWS::SNS::Topic", "Properties": topic}, **resources},
    }
    with patch.dict(os.environ, AWS_DEFAULT_REGION="us-east-1"):
        return transform(copy.deepcopy(template), {}, Mock(load=dict))["Resources"]


class Advice(unittest.TestCase):
    maxDiff = None

    def assert_only_failures_are_added(self, before, after, **topic):
        before, after = translate(before, topic), translate(after, topic)
        mapping = after["MailerPaidEventSourceMapping"]["Properties"]
        self.assertEqual(mapping.pop("FunctionResponseTypes"), ["ReportBatchItemFailures"])
        self.assertEqual(after, before)

    def test_the_queue_that_sam_has_made(self):
        self.assert_only_failures_are_added(with_sns_event(SqsSubscription=True), advised())

    def test_a_queue_of_the_template(self):
        after = advised("Inbox")
        before = with_sns_event(SqsSubscription=OWN_QUEUE) | {"Inbox": after["Inbox"]}
        self.assert_only_failures_are_added(before, after)

    def test_a_batch_size_and_an_id_of_the_policy(self):
        after = advised("Inbox")
        after["Mailer"]["Properties"]["Events"]["PaidEventSourceMapping"]["Properties"]["BatchSize"] = 5
        after["Access"] = after.pop("MailerPaidQueuePolicy")
        before = with_sns_event(SqsSubscription=OWN_QUEUE | {"BatchSize": 5, "QueuePolicyLogicalId": "Access"})
        self.assert_only_failures_are_added(before | {"Inbox": after["Inbox"]}, after)

    def test_the_settings_of_the_subscription(self):
        settings = {
            "FilterPolicy": {"kind": ["card"]},
            "FilterPolicyScope": "MessageBody",
            "RedrivePolicy": {"deadLetterTargetArn": "arn:aws:sqs:us-east-1:123456789012:dead"},
            "Region": "us-east-2",
        }
        after = advised()
        after["MailerPaid"]["Properties"] |= settings
        self.assert_only_failures_are_added(with_sns_event(SqsSubscription=True, **settings), after)

    def test_a_fifo_topic(self):
        after = advised()
        after["MailerPaidQueue"]["Properties"]["FifoQueue"] = True
        self.assert_only_failures_are_added(with_sns_event(SqsSubscription=True), after, FifoTopic=True)

    def test_the_attributes_of_the_function(self):
        before, after = with_sns_event(SqsSubscription=True), advised()
        for resource in (*before.values(), *after.values()):
            resource |= {"Condition": "IsOn", "DeletionPolicy": "Retain", "UpdateReplacePolicy": "Retain"}
        self.assert_only_failures_are_added(before, after)
