#!/usr/bin/env bash
# Installs the tools that tests/e2e/requirements/ lists into environments under target/tools, once: a
# run that finds them there takes no time. Prints the path of the environment's `bin`.
#
#   localstack/tools.sh deploy      sam, cargo-lambda, cfn-lint, boto3
#   localstack/tools.sh emulator    ministack
#   localstack/tools.sh interop     Powertools for AWS Lambda (Python)
#   localstack/tools.sh lint        mypy, ruff, typos
#   localstack/tools.sh localstack  LocalStack, on Python 3.13
#   localstack/tools.sh shellcheck  ShellCheck, for a machine without micromamba
#
# Each Python and each list of requirements has its own environment, which no later run changes or
# deletes; two runs at the same time install one after the other. `rm -r target/tools` removes them all.
# Needs Python 3.10 or later: python3, or the one that PYTHON names.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/lib.sh"
help_if_asked "$@"
cd "$(dirname "$0")/.."

name=${1:-}
requirements="tests/e2e/requirements/$name.txt"
if [ $# -ne 1 ] || [ -z "$name" ] || [ ! -f "$requirements" ]; then
    fail_usage "name the tools to install: deploy, emulator, interop, lint, localstack or shellcheck"
fi

python=${PYTHON:-python3}
command -v "$python" >/dev/null ||
    fail "$python is not there: install Python 3.10 or later, or name it in PYTHON"
"$python" -c 'import sys; sys.exit(sys.version_info < (3, 10))' ||
    fail "$("$python" --version) is too old: 3.10 or later is needed; name another one in PYTHON"

# Prints the path of a Python 3.13, and installs one if the PATH has none.
python_for_localstack() {
    local prefix=$PWD/target/tools/python-3.13
    if python3.13 --version >/dev/null 2>&1; then
        command -v python3.13
        return
    fi
    install_from_conda_forge "$prefix" python=3.13 ||
        fail "LocalStack needs Python 3.13. Put python3.13 on the PATH, or micromamba, which then installs it"
    echo "$prefix/bin/python3.13"
}

install=(install --quiet --disable-pip-version-check --requirement "$requirements")
if [ "$name" = localstack ]; then
    # Its package asks for Python 3.10 or later, but can't be imported on 3.11.
    python=$(python_for_localstack)
    install+=(--no-deps)
fi

# The environment is named after its contents: a change of the list, or of Python, creates a new one.
contents=$("$python" --version && cat "$requirements")
hash=$(printf '%s' "$contents" | cksum | cut -d ' ' -f 1)
environment="$PWD/target/tools/$name-$hash"
installed="$environment/installed-requirements.txt"

is_installed() {
    [ -x "$environment/bin/python" ] && [ "$contents" = "$(cat "$installed" 2>/dev/null)" ]
}

if ! is_installed; then
    hold_lock "$environment.lock" "another run installs target/tools/$name-$hash"
fi
# Checks again: the other run may have installed it.
if ! is_installed; then
    echo "installing into target/tools/$name-$hash, once: the packages of $requirements" >&2
    # The rest of an interrupted installation. It was never complete, so no run uses it.
    rm -rf "$environment"
    "$python" -m venv "$environment" ||
        fail "can't make a virtual environment (on Debian and Ubuntu: apt-get install python3-venv)"
    "$environment/bin/pip" "${install[@]}" >&2 ||
        fail "pip can't install $requirements; see above"
    # Last, so that an interrupted installation does not count as complete.
    printf '%s' "$contents" >"$installed"
fi
echo "$environment/bin"
