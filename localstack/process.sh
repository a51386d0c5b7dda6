#!/usr/bin/env bash
# Starts LocalStack as a process, without Docker, and runs a command next to it. LocalStack ends with the command.
#
#   localstack/process.sh bash            a shell in which `sam deploy` and the AWS SDKs reach LocalStack
#   localstack/process.sh ./my-test.sh    any other command, in the current directory
#
# Both run in a network namespace that has only loopback, because LocalStack tries to download things. So other
# terminals can't reach it, and the command can't reach the internet: fetch your crates first, with `cargo fetch`.
#
# Needs Linux with `unshare` and `ip`, Rust, Python 3.13, and Node.js 26 or later. If Python or Node.js is not on the
# PATH, micromamba installs it. The rest goes into target/tools.
# LocalStack's log is in target/localstack.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/lib.sh"
case ${1:-} in
-h | --help) help_if_asked "$1" ;;
'') fail_usage "name the command to run, such as bash" ;;
-*) fail_usage "unknown option $1" ;;
esac
here=$PWD
cd "$(dirname "$0")/.."

command -v cargo >/dev/null || fail "cargo is not there: install Rust, https://rustup.rs"
find_namespace ", or use localstack/localstack.sh, which needs only Docker"

python=$(localstack/tools.sh localstack)/python
# shellcheck source=tests/node.sh
. tests/node.sh localstack/process
# The program of the chaos tests can serve the embedded DynamoDB.
cargo build --locked --quiet --bin chaos

exec "${namespace[@]}" "$python" localstack/process/launch.py \
    --dynamodb "${CARGO_TARGET_DIR:-target}/debug/chaos" --node "$node" --kinesis "$packages" --directory "$here" -- "$@"
