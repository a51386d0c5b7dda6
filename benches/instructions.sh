#!/usr/bin/env bash
# Counts the instructions per message on stores that answer at once (valgrind's callgrind, release
# build): the cost of 2N messages minus the cost of N messages, divided by N. The machine's load matters
# only if it is so high that requests time out. Prints a table and the functions with the most, and
# writes target/bench/instructions.json. Takes no arguments. Needs Rust, Python 3.11 or later and valgrind.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../localstack/lib.sh"
help_if_asked "$@"
no_arguments "$@"
cd "$(dirname "$0")/.."
command -v valgrind >/dev/null || { echo "instructions.sh needs valgrind" >&2; exit 2; }
hold_lock "${CARGO_TARGET_DIR:-target}/bench/lock" "another run measures in ${CARGO_TARGET_DIR:-target}/bench"
cargo build --release --locked --package bench-harness --bin=bench-{instant,source,events}
exec python3 benches/lib/instructions.py
