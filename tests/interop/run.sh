#!/usr/bin/env bash
# Runs functions of this library and functions with the real Powertools for AWS Lambda (Python and TypeScript) on one
# table of records, in an embedded DynamoDB.
#
#   tests/interop/run.sh                  all tests
#   tests/interop/run.sh replay:: races:: those with one of these parts in their names
#
# Needs Rust, a C compiler, Python 3.10 or later, and the registries of Python and npm. Node.js of this machine is used
# if it is version 26 or newer, with npm; otherwise micromamba installs one. Everything goes into target/tools.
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
python=$(localstack/tools.sh interop)/python

# shellcheck source=tests/node.sh
. tests/node.sh tests/interop

# Without --package, so that the dependencies are those that `cargo test` has built.
export INTEROP_PYTHON=$python INTEROP_NODE=$node INTEROP_NODE_PACKAGES=$packages
exec cargo test --locked --test interop -- "$@"
