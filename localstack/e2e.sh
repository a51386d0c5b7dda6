#!/usr/bin/env bash
# Builds the sample function, deploys template.yaml, sends real messages to the real queue, and checks
# that each takes effect once. Prints a line per case, and at the end `N passed, N failed`.
#
#   localstack/e2e.sh [OPTION …] [CASE …]         on ministack, an emulator that needs no Docker
#   AWS_ENDPOINT_URL=http://… localstack/e2e.sh   uses that endpoint
#
# Options:
#   --docker        on LocalStack in Docker, which it starts with compose.yaml and stops again
#   --localstack    on LocalStack as a process; `localstack/process.sh --help` says what that needs
#   --no-build      deploys the last build
#   --deploy-only   deploys, and prints how to send a payment; ministack then runs until Ctrl-C
#   -h, --help      prints this
#
# Needs Rust and Python 3.10 or later; the tools go into target/tools. Two runs at the same time are fine:
# each has a folder in target/e2e and its own emulator, and runs on one endpoint take turns.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/lib.sh"
if is_help_asked "$@"; then
    print_help
    cd "$(dirname "$0")/../tests/e2e/cases"
    printf '\nCases; all of them if none is named:\n'
    for file in [a-z]*.py; do
        printf '  %-22s%s\n' "${file%.py}" "$(sed -n '1{s/^"""//;s/"""$//;p;}' "$file")"
    done
    exit 0
fi
cd "$(dirname "$0")/.."

docker=false
process=false
options=()
for argument; do
    case $argument in
    --docker) docker=true ;;
    --localstack) process=true ;;
    --no-build | --deploy-only) options+=("$argument") ;;
    -*) fail_usage "unknown option $argument" ;;
    *)
        [[ $argument =~ ^[a-z]+(_[a-z]+)*$ && -f "tests/e2e/cases/$argument.py" ]] ||
            fail_usage "no such case: $argument"
        options+=("$argument")
        ;;
    esac
done
if $process; then
    ! $docker || fail_usage "choose one of --docker and --localstack"
    [[ " ${options[*]:-} " != *" --deploy-only "* ]] ||
        fail_usage "no other terminal could reach that LocalStack. Run \`localstack/process.sh bash\`, and in that" \
            "shell \`localstack/e2e.sh --deploy-only\`"
fi

command -v cargo >/dev/null || fail "cargo is not there: install Rust, https://rustup.rs"
PATH="$(localstack/tools.sh deploy):$PATH"
export PATH

if $process; then
    # The builds run next to LocalStack, where there is no network.
    cargo fetch --locked --quiet
    exec localstack/process.sh python tests/e2e/run.py ${options[@]+"${options[@]}"}
elif $docker; then
    # The run that starts it also stops it, so only one run at a time uses it.
    hold_lock target/e2e/docker.lock "another run uses LocalStack"
    if ! localstack/localstack.sh is-running; then
        localstack/localstack.sh up
        # Stops only what this script started.
        trap 'localstack/localstack.sh down' EXIT
    fi
    AWS_ENDPOINT_URL=$(localstack/localstack.sh endpoint)
    export AWS_ENDPOINT_URL
elif [ -z "${AWS_ENDPOINT_URL:-}" ]; then
    options+=(--ministack "$(localstack/tools.sh emulator)/ministack")
fi
if [ -n "${AWS_ENDPOINT_URL:-}" ]; then
    # No emulator checks them, but every client needs some.
    export AWS_ACCESS_KEY_ID="${AWS_ACCESS_KEY_ID:-test}"
    export AWS_SECRET_ACCESS_KEY="${AWS_SECRET_ACCESS_KEY:-test}"
fi

if $docker; then
    python tests/e2e/run.py ${options[@]+"${options[@]}"}
else
    # Replaces this shell, so that a signal reaches it and the emulator ends.
    exec python tests/e2e/run.py ${options[@]+"${options[@]}"}
fi
