#!/usr/bin/env bash
# Runs the sample on LocalStack.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/lib.sh"
cd "$(dirname "$0")/.."

usage() {
    cat <<'HELP'
Runs the sample on LocalStack, in Docker.

  localstack/localstack.sh deploy     starts LocalStack, builds the sample for this machine's architecture,
                                      deploys it, and prints how to send a payment and see the balance
  localstack/localstack.sh up         only starts LocalStack, and waits until it is healthy
  localstack/localstack.sh test       runs the end-to-end cases on it; `test --help` lists them
  localstack/localstack.sh endpoint   prints its URL, for AWS_ENDPOINT_URL
  localstack/localstack.sh logs       prints LocalStack's log
  localstack/localstack.sh down       stops it, and removes its containers and data

Variables:
  LOCALSTACK_PORT         the port on 127.0.0.1 (4566)
  LOCALSTACK_IMAGE        another release (localstack/localstack:4.14.0, the last without an account)
  LOCALSTACK_AUTH_TOKEN   needed by newer releases, from https://app.localstack.cloud
  DOCKER_SOCKET           where Docker listens (/var/run/docker.sock)
HELP
}

port=${LOCALSTACK_PORT:-4566}
endpoint="http://127.0.0.1:$port"

# Reports missing requirements before anything starts.
check_docker() {
    command -v docker >/dev/null ||
        fail "docker is not there. Without Docker, use localstack/process.sh on Linux, or localstack/e2e.sh --deploy-only."
    docker compose version >/dev/null 2>&1 ||
        fail "docker has no compose: install the package docker-compose-plugin (v2)"
    docker info >/dev/null 2>&1 ||
        fail "docker does not answer: start it, or let this user talk to it (\`docker info\` says why)"
}

compose() {
    docker compose --project-name lambda-idempotency --file localstack/compose.yaml "$@"
}

is_running() {
    [ -n "$(compose ps --quiet --status running localstack 2>/dev/null)" ]
}

is_port_taken() {
    (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null
}

check_image() {
    case ${LOCALSTACK_IMAGE:-} in
    '' | *:[0-4].* | *:[0-4]) ;;
    *)
        [ -n "${LOCALSTACK_AUTH_TOKEN:-}" ] ||
            fail "$LOCALSTACK_IMAGE needs LOCALSTACK_AUTH_TOKEN (https://app.localstack.cloud);" \
                "without LOCALSTACK_IMAGE a release without a token is used"
        ;;
    esac
}

up() {
    check_image
    check_docker
    if ! is_running && is_port_taken; then
        fail "port $port is taken by something else: name another one in LOCALSTACK_PORT"
    fi
    if ! compose up --detach --wait --wait-timeout 180; then
        compose logs --tail 30 localstack >&2 || true
        if grep -qi 'auth.token\|license' < <(compose logs localstack 2>/dev/null); then
            echo "hint: this release needs LOCALSTACK_AUTH_TOKEN" >&2
        fi
        compose down --volumes >/dev/null 2>&1 || true
        fail "LocalStack did not get healthy; the end of its log is above"
    fi
    echo "LocalStack is up: export AWS_ENDPOINT_URL=$endpoint"
}

need_it_running() {
    check_docker
    is_running || fail "LocalStack is not running: localstack/localstack.sh up"
}

if is_help_asked "$@"; then
    [ "$1" != test ] || exec localstack/e2e.sh --help
    usage
    exit 0
fi
# Only `test` passes arguments on.
[ $# -le 1 ] || [ "$1" = test ] || fail_usage "unexpected argument $2"

case ${1:-} in
up) up ;;
deploy)
    up
    AWS_ENDPOINT_URL=$endpoint localstack/e2e.sh --deploy-only
    printf '\nWhen you are done: localstack/localstack.sh down\n'
    ;;
test)
    need_it_running
    shift
    AWS_ENDPOINT_URL=$endpoint exec localstack/e2e.sh "$@"
    ;;
endpoint) echo "$endpoint" ;;
is-running) command -v docker >/dev/null && is_running ;;
logs)
    check_docker
    compose logs localstack
    ;;
down)
    check_docker
    compose down --volumes
    ;;
help) usage ;;
'')
    usage >&2
    exit 2
    ;;
*) fail_usage "unknown command $1" ;;
esac
