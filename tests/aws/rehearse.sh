#!/usr/bin/env bash
# Tests tests/aws/run.sh on an emulator, in a network namespace that has only loopback: that it asks, that its cases
# and probes work, and that it leaves nothing behind, also if it fails, is interrupted, canceled or killed.
#
#   tests/aws/rehearse.sh ministack
#   tests/aws/rehearse.sh localstack
#
# Needs what `localstack/process.sh --help` lists.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
[[ $* == ministack || $* == localstack ]] || fail_usage "name the emulator: ministack or localstack"
cd "$(dirname "$0")/../.."

python=$(localstack/tools.sh deploy)/python
# The builds run in the namespace, too. An optimized one takes three times as long.
cargo fetch --locked --quiet
export CARGO_NET_OFFLINE=true SAM_BUILD_MODE=debug PYTHONPATH=tests/e2e:tests/python
if [ "$1" = localstack ]; then
    exec localstack/process.sh "$python" tests/aws/rehearsal.py
fi
emulator=$(localstack/tools.sh emulator)
find_namespace ""
exec "${namespace[@]}" "$python" tests/aws/rehearsal.py "$emulator/ministack"
