#!/usr/bin/env bash
# Lets libFuzzer look for inputs that reach new code:  tests/fuzz/libfuzzer/run.sh TARGET [SECONDS]
# TARGET is one of targets/, such as event; SECONDS defaults to 60.
# Needs a nightly toolchain and a C++ compiler. New inputs stay in target/libfuzzer-corpus/, and failing
# inputs in tests/fuzz/libfuzzer/artifacts/.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../../localstack/lib.sh"
help_if_asked "$@"
cd "$(dirname "$0")/../../.."

target=${1:-}
seconds=${2:-60}
if [[ ! $target =~ ^[a-z]+$ || ! -f tests/fuzz/libfuzzer/targets/$target.rs ]]; then
    fail_usage "name a target: $(basename --suffix=.rs --multiple tests/fuzz/libfuzzer/targets/*.rs | xargs)"
fi
case $seconds in
'' | *[!0-9]*) fail_usage "$seconds is not a number of seconds" ;;
esac
[ $# -le 2 ] || fail_usage "unexpected argument $3"

version=0.13.2
if ! grep -q "$version" < <(target/tools/bin/cargo-fuzz --version 2>/dev/null); then
    cargo install cargo-fuzz --version "$version" --locked --debug --root target/tools --quiet
fi
export PATH="$PWD/target/tools/bin:$PATH"

# The versions that the rest of the workspace is tested with; cargo adds those of libFuzzer.
cp Cargo.lock tests/fuzz/libfuzzer/Cargo.lock

grown=target/libfuzzer-corpus/$target
mkdir -p "$grown"
# Without a sanitizer: there is no `unsafe` here to check, and it runs twice as fast.
rustup run nightly cargo fuzz run --fuzz-dir tests/fuzz/libfuzzer --sanitizer none \
    --target-dir "${CARGO_TARGET_DIR:-target}" \
    "$target" "$grown" "tests/fuzz/corpus/$target" -- \
    -max_total_time="$seconds" -max_len=8192 -timeout=20 -print_final_stats=1
