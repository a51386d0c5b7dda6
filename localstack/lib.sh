# shellcheck shell=bash
# Shared by the scripts of this repository. A script sources it and answers `--help` before it changes
# its directory, builds or installs anything:
#
#   . "$(dirname "$0")/../localstack/lib.sh"
#   help_if_asked "$@"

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
    "${PYTHON:-python3}" "$(dirname "${BASH_SOURCE[0]}")/../tests/python/locks.py" 9 "$2"
}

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
