"""Tests how three probes judge the answers of AWS, which no emulator gives."""

import re
import textwrap
import unittest
from unittest.mock import MagicMock, patch

from bank import Failed, Skipped
from built import ROOT
from dynamodb_probes import CONFLICTS, OWN_ITEMS, judge_conflicts
from lambda_probes import metrics, pipe_retry

CANCELED, PLAIN_CONFLICT = sorted(CONFLICTS)


def fake_bank():
    """Returns a bank that gives up each wait after three looks."""

    def wait_for(what, look, seconds):
        if not any(look()[0] for _ in range(3)):
            raise Failed(what)

    bank = MagicMock(prefix="probe", wait_for=wait_for)
    bank.stack.prefix = "run-"
    return bank


class Conflicts(unittest.TestCase):
    def test_both_kinds_of_conflict_pass_also_beside_throttling(self):
        answers = [PLAIN_CONFLICT, "written", CANCELED, "ThrottlingException", "written"]
        self.assertTrue(judge_conflicts(answers, 2, OWN_ITEMS)[0])

    def test_a_kind_that_did_not_occur_is_not_shown(self):
        for answers in (["written"], ["written", CANCELED], [PLAIN_CONFLICT, CANCELED.replace("None", "Throttling")]):
            with self.subTest(answers), self.assertRaisesRegex(Skipped, "no write got"):
                judge_conflicts(answers, answers.count("written"), 0)

    def test_a_wrong_count_or_another_answer_fails_even_if_a_kind_did_not_occur(self):
        for answers, counted, own in (
            (["written", CANCELED], 2, 0),
            (["written", CANCELED], 1, 1),
            (["written", "TransactionCanceledException: TransactionConflict, None"], 1, 0),
        ):
            with self.subTest(answers=answers, counted=counted, own=own):
                self.assertFalse(judge_conflicts(answers, counted, own)[0])


class Pipe(unittest.TestCase):
    def probe(self, deliver):
        """Runs the probe with the template's function. `deliver` is the pipe, and gets a call of that function."""
        bank, items = fake_bank(), {}

        def update_item(**request):
            count = int(items.get("Item", {"counted": {"N": "0"}})["counted"]["N"])
            items["Item"] = request["Key"] | {"counted": {"N": str(count + 1)}}
            return {"Attributes": items["Item"]}

        def put_item(**request):
            record = {"eventID": "e-1", "dynamodb": {"Keys": request["Item"]}}
            deliver(lambda: function["handler"]([record], None))

        code = re.search(r"ZipFile: \|\n((?: {10}.*\n|\n)+)", (ROOT / "tests/aws/probes.yaml").read_text()).group(1)
        function = {}
        exec(textwrap.dedent(code), function)  # noqa: S102 - the code is that of our own template
        function["boto3"] = MagicMock(client=lambda _: MagicMock(update_item=update_item))
        bank.stack.dynamodb = MagicMock(put_item=put_item, get_item=lambda **_: items)
        with patch.dict("os.environ", ITEMS_TABLE="items"):
            return pipe_retry(bank)

    def test_a_pipe_that_retries_the_listed_record_passes(self):
        def retry(invoke):
            self.assertEqual(invoke(), {"batchItemFailures": [{"itemIdentifier": "e-1"}]})
            self.assertEqual(invoke(), {"batchItemFailures": []})

        self.assertTrue(self.probe(retry)[0])

    def test_a_pipe_that_ignores_the_list_fails(self):
        self.assertFalse(self.probe(lambda invoke: invoke())[0])

    def test_a_pipe_that_delivers_nothing_is_not_shown(self):
        with self.assertRaises(Skipped):
            self.probe(lambda _: None)


class Metrics(unittest.TestCase):
    def test_only_a_sum_above_zero_for_both_passes(self):
        for completed, failed, holds in (([0, 1], [0, 1], True), ([], [1], False), ([1], [], False), ([1], [0], False)):
            sums = {"Completed": completed, "FailedOutcomes": failed}
            bank = fake_bank()
            bank.stack.client().get_metric_statistics = lambda sums=sums, **request: {
                "Datapoints": [{"Sum": one} for one in sums[request["MetricName"]]]
            }
            with self.subTest(sums):
                self.assertEqual(metrics(bank)[0], holds)
