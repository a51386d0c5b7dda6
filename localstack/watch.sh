#!/usr/bin/env bash
# Runs the sample function under `cargo lambda watch`, and feeds events to it with
# `cargo lambda invoke`: the function as it is deployed, without deploying it.
#
#   localstack/watch.sh events/01-first-delivery.json events/02-redelivery.json
#   AWS_ENDPOINT_URL=http://… localstack/watch.sh …      on that DynamoDB
#
# Take the events in events/: `cargo lambda invoke --data-example` downloads its file.
# Without AWS_ENDPOINT_URL it starts an emulator, and ends it again. Needs Rust and Python 3.10 or later.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/lib.sh"
help_if_asked "$@"
for argument; do
    case $argument in
    -*) fail_usage "unknown option $argument" ;;
    # Here, because event paths are relative to the caller's directory.
    *) [ -f "$argument" ] || fail_usage "no such file: $argument" ;;
    esac
done
[ $# -gt 0 ] || fail_usage "name the event files"
here=$PWD
cd "$(dirname "$0")/.."

events=()
for argument; do
    case $argument in
    /*) events+=("$argument") ;;
    *) events+=("$here/$argument") ;;
    esac
done
PATH="$(localstack/tools.sh deploy):$PATH"
export PATH
options=()
if [ -z "${AWS_ENDPOINT_URL:-}" ]; then
    options=(--ministack "$(localstack/tools.sh emulator)/ministack")
fi
exec python tests/e2e/watch.py ${options[@]+"${options[@]}"} "${events[@]}"
