#!/usr/bin/env bash
# Runs the command `lambda-idempotency` as a user's script would, on an emulator, and compares its exit codes and JSON
# fields with those of each released version. The tables hold what that version has stored.
#
#   tests/released/run.sh                  compares
#   tests/released/run.sh --write FOLDER   writes notes.json and command.txt of a version that is released now
#
# Needs Rust and Python 3.10 or later; the emulator goes into target/tools.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
[[ $# -eq 0 || ($# -eq 2 && $1 == --write) ]] || fail_usage "unexpected argument $1"
cd "$(dirname "$0")/../.."

tools=$(localstack/tools.sh emulator)
exec "$tools/python" tests/released/command.py --ministack "$tools/ministack" "$@"
