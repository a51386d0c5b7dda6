#!/usr/bin/env bash
# Measures this library next to its alternatives, on one store on this machine.
#
#   benches/run.sh            the comparison with Powertools: a few minutes on a quiet machine
#   benches/run.sh overhead   each mode next to its hand-written loop, on two quiet cores: about five minutes
#   benches/run.sh growth     the library alone, as batch, concurrency, writes, results and waiting grow
#   benches/run.sh streams    batches of 100 records of a Kinesis stream
#   benches/run.sh contention many messages that change one item, next to retry loops: about three minutes
#   benches/run.sh worker     the worker next to a hand-written loop, on a queue of ministack and two quiet cores
#   benches/run.sh publish    fills benches/README.md and benches/results/ from the runs so far; other figures stay
#
# With --quick a measurement only shows that everything works; don't quote its figures.
# Needs Rust, a C compiler, Python 3.11 or later, Node.js 26 or later. What it installs, at pinned
# versions, goes into target/bench and target/tools. It measures over 127.0.0.1 only.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../localstack/lib.sh"
help_if_asked "$@"
cd "$(dirname "$0")/.."

what=compare
options=()
for argument; do
    case $argument in
    overhead | growth | streams | contention | worker | publish) what=$argument ;;
    --quick) options+=("$argument") ;;
    *) fail_usage "unknown argument $argument" ;;
    esac
done
out=${CARGO_TARGET_DIR:-target}/bench
# Two runs would measure each other, and one would replace the tools that the other uses.
hold_lock "$out/lock" "another run measures in $out"

# Repeats its command only if the file has changed since.
once_for() {
    local file=$1 stamp=$2
    shift 2
    cmp --silent "$file" "$stamp" && return
    "$@"
    cp "$file" "$stamp"
}

python_packages() {
    python3 -m venv --clear "$out/python"
    "$out/python/bin/pip" install --quiet --disable-pip-version-check \
        --requirement benches/powertools-python/requirements.txt
}

node_packages() {
    mkdir -p "$out/typescript"
    cp benches/powertools-typescript/package*.json "$out/typescript/"
    npm --prefix "$out/typescript" ci --silent --no-audit --no-fund
}

bundle() {
    cp benches/powertools-typescript/driver.ts "$out/typescript/"
    npm --prefix "$out/typescript" run --silent build >/dev/null 2>&1
}

if [ "$what" != publish ]; then
    cargo build --release --locked --package bench-harness --bins
fi
if [ "$what" = compare ] || [ "$what" = streams ] || [ "$what" = contention ]; then
    once_for benches/powertools-python/requirements.txt "$out/python/installed" python_packages
fi
if [ "$what" = compare ]; then
    once_for benches/powertools-typescript/package-lock.json "$out/typescript/installed" node_packages
    bundle
fi
python=python3
if [ "$what" = worker ]; then
    python=$(localstack/tools.sh emulator)/python
fi
exec "$python" "benches/lib/$what.py" ${options[@]+"${options[@]}"}
