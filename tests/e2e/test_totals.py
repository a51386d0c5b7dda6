"""Which refusals of Kinesis make the case `stream_totals` "not shown". The step `deploy` of .ci/run runs this."""

import unittest
from unittest.mock import Mock

from bank import Skipped
from botocore.exceptions import ClientError
from totals import Totals

DENIED = "User: arn:aws:iam::123456789012:user/test is not authorized to perform: kinesis:ListStreams"


def deploy_with_refusal(code, message):
    stack = Mock()
    stack.kinesis.list_streams.side_effect = ClientError({"Error": {"Code": code, "Message": message}}, "ListStreams")
    Totals(stack)


class Refusals(unittest.TestCase):
    def test_an_account_that_cannot_have_kinesis_does_not_show_the_case(self):
        for code, message in (
            ("SubscriptionRequiredException", "The AWS Access Key Id needs a subscription for the service"),
            ("AccessDeniedException", f"{DENIED} because no service control policy allows the action"),
            ("AccessDeniedException", f"{DENIED} with an explicit deny in a service control policy"),
        ):
            with self.subTest(message), self.assertRaises(Skipped):
                deploy_with_refusal(code, message)

    def test_any_other_denial_fails_the_case(self):
        for cause in (
            "",
            "because no identity-based policy allows the action",
            "with an explicit deny in a permissions boundary",
        ):
            with self.subTest(cause), self.assertRaises(ClientError):
                deploy_with_refusal("AccessDeniedException", f"{DENIED} {cause}")
