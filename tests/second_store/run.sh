#!/usr/bin/env bash
# Runs tests/it on a DynamoDB other than the embedded one. At the end: `N passed, N failed, …`.
#
#   tests/second_store/run.sh                     on ministack, an emulator from PyPI, started here
#   LAMBDA_IDEMPOTENCY_TEST_ENDPOINT=http://… tests/second_store/run.sh      on that endpoint
#
# Arguments are parts of the tests' names: `tests/second_store/run.sh races:: store::dynamodb::` runs those.
# Needs Rust and Python 3.10 or later; the emulator goes into target/tools.
#
# It has not been run on AWS. That needs credentials, and costs some thousand on-demand writes.
#
#   export AWS_REGION=eu-west-1 LAMBDA_IDEMPOTENCY_TEST_ENDPOINT=https://dynamodb.eu-west-1.amazonaws.com
#   tests/second_store/run.sh races:: store::dynamodb:: claim:: commit:: release:: takeover:: marker_apart::
#
# The role needs `ListTables` on `*`. On `table/lambda-idempotency-test-*` it needs `CreateTable`, `DescribeTable`,
# `DeleteTable`, `Scan`, `ConditionCheckItem` and `DynamoDbStore::REQUIRED_IAM_ACTIONS`. Tests delete their tables;
# `run.sh` lists what is left. Backoffs advance the manual clock, so many real conflicts can use up a test's time.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
for argument; do
    case $argument in
    -*) fail_usage "unknown option $argument" ;;
    esac
done
cd "$(dirname "$0")/../.."

command -v cargo >/dev/null || fail "cargo is not there: install Rust, https://rustup.rs"
tools=$(localstack/tools.sh emulator)
# Replaces this shell, so that a signal reaches it and the emulator ends.
exec "$tools/python" tests/second_store/run.py --ministack "$tools/ministack" "$@"
