# shellcheck shell=bash
# Shared by the scripts of this repository. A script sources it and answers `--help` before it changes
# its directory, builds or installs anything:
#
#   . "$(dirname "$0")/../localstack/lib.sh"
#   help_if_asked "$@"

# Absolute, because the scripts change their directory.
locks_program=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/tests/python/locks.py

fail() {
    echo "error: $*" >&2
    exit 1
}

# Refuses the arguments: exit code 2, before anything is done.
fail_usage() {
    echo "error: $* (see $0 --help)" >&2
    exit 2
}

# Prints the heading of the next check.
begin() { printf '\n== %s (%s s)\n' "$1" "$SECONDS"; }

# Reports a check that can't run on this machine. `.ci/run` repeats the line at its end. On GitHub, every check has to
# run, so there it fails instead, and shows the error in the log, if there is one.
#
#   skip REASON [LOG]
skip() {
    if [ -n "${GITHUB_ACTIONS:-}" ]; then
        [ $# -eq 1 ] || cat "$2" >&2
        fail "on GitHub, no check may be skipped, but $1"
    fi
    echo "skipped: $1" | tee -a "${SKIPPED_CHECKS:-/dev/null}"
}

# Runs a command that downloads something, with its output in the log. On GitHub, where a failure ends the job, it makes
# three attempts.
#
#   download LOG COMMAND…
download() {
    local log=$1 attempt
    shift
    for attempt in 1 2 3; do
        ! "$@" >"$log" 2>&1 || return 0
        [ -n "${GITHUB_ACTIONS:-}" ] && [ "$attempt" -lt 3 ] || return 1
        sleep 10
    done
}

is_help_asked() {
    local argument
    for argument; do
        case $argument in
        -h | --help) return 0 ;;
        esac
    done
    return 1
}

# Prints the comment at the top of the script.
print_help() {
    sed -n '2,/^[^#]/{/^[^#]/d;s/^# \{0,1\}//;p;}' "$0"
}

# Prints the help and ends, if an argument asks for it.
help_if_asked() {
    if is_help_asked "$@"; then
        print_help
        exit 0
    fi
}

# For a script that takes no arguments.
no_arguments() {
    [ $# -eq 0 ] || fail_usage "unexpected argument $1"
}

# Takes the lock of a file, after other runs that hold it. It is held until this shell, and whatever it
# starts with the descriptor 9 open, has ended; so a killed run leaves no lock behind.
#
#   hold_lock target/bench/lock "another run measures"
hold_lock() {
    mkdir -p "$(dirname "$1")"
    exec 9>>"$1"
    "${PYTHON:-python3}" "$locks_program" 9 "$2"
}

# Installs packages of conda-forge into a folder, once. Fails on a machine without micromamba, so that the caller can get
# the tool in another way. It runs in a shell of its own, which gives the lock back.
#
#   install_from_conda_forge FOLDER PACKAGE=VERSION…
install_from_conda_forge() (
    prefix=$1
    shift
    [ ! -f "$prefix/complete" ] || exit 0
    command -v micromamba >/dev/null || exit 1
    hold_lock "$prefix.lock" "another run installs $*"
    # Checks again: the other run may have installed them.
    [ ! -f "$prefix/complete" ] || exit 0
    echo "installing $* from conda-forge into target/tools, once" >&2
    # The rest of an interrupted installation.
    rm -rf "$prefix"
    micromamba create --yes --quiet --prefix "$prefix" --channel conda-forge "$@" >&2 && touch "$prefix/complete"
)

# Sets `namespace` to a command that runs its arguments without a network. Loopback is down until they run
# `ip link set lo up`. If this machine can't do that, the error ends with the advice in the argument.
find_namespace() {
    local program
    for program in unshare ip; do
        command -v "$program" >/dev/null ||
            fail "a network namespace needs $program, which is not on the PATH. Install it$1"
    done
    # With process ids of its own, everything in the namespace ends with its first process.
    namespace=(unshare --net --pid --kill-child --mount-proc)
    [ "$(id -u)" = 0 ] || namespace+=(--map-root-user)
    "${namespace[@]}" true ||
        fail "this user can't create a network namespace. On Ubuntu, allow it with" \
            "\`sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0\`$1"
}
