#!/usr/bin/env bash
# Tries the crate in your AWS account: deploys the samples, runs end-to-end cases and `doctor`, probes what the crate
# assumes about AWS, and writes a report. It asks before it creates anything, and removes what it has created.
#
#   tests/aws/run.sh [--yes] [NAME …]   runs all cases and probes, or those that you name
#   tests/aws/run.sh --clean [--yes]    removes what a killed run has left
#
# Credentials and Region come from where the AWS SDKs find them, such as AWS_PROFILE and AWS_REGION. With
# AWS_ENDPOINT_URL, it runs on that emulator instead. tests/aws/README.md has the permissions and the names.
#
# Needs Rust and Python 3.10 or later; the tools go into target/tools.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
for argument; do
    [[ $argument != -* || $argument == --yes || $argument == --clean ]] || fail_usage "unknown option $argument"
done
cd "$(dirname "$0")/../.."

command -v cargo >/dev/null || fail "cargo is not there: install Rust, https://rustup.rs"
tools=$(localstack/tools.sh deploy)
# Zig opens all of a program's objects at once, and macOS allows only 256 open files.
[[ $(ulimit -n) == unlimited ]] || (($(ulimit -n) >= 4096)) || ulimit -S -n 4096 2>/dev/null || true
# Replaces this shell, so that a signal reaches the program that has to clean up.
PATH=$tools:$PATH PYTHONPATH=tests/e2e:tests/python exec python tests/aws/trial.py "$@"
