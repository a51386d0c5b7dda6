"""Starts LocalStack and its DynamoDB, and then runs a command. `process.sh` starts this in a new namespace.

This is the first process of that namespace, so Linux ends all others when it exits.
"""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
from http.client import HTTPConnection
from pathlib import Path

import yaml

HERE = Path(__file__).resolve().parent
RUNS = HERE.parents[1] / "target" / "localstack"
PORT = 4566
SECONDS_TO_START = 180
# The version in package.json. LocalStack looks for it in a folder of that name, and downloads it if it is missing.
KINESIS_VERSION = "0.5.2"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("--dynamodb", "--node", "--kinesis", "--directory"):
        parser.add_argument(option, type=Path, required=True)
    parser.add_argument("command", nargs="+")
    arguments = parser.parse_args()
    if os.getpid() != 1:
        sys.exit("error: LocalStack has to run in a namespace of its own. Start it with localstack/process.sh")
    # Linux gives a first process only the signals that it handles. Ctrl-C is for the command alone.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    signal.signal(signal.SIGINT, lambda *_: None)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

    RUNS.mkdir(parents=True, exist_ok=True)
    log = RUNS / time.strftime("%Y-%m-%dT%H-%M-%S.log")
    with tempfile.TemporaryDirectory(dir=RUNS, ignore_cleanup_errors=True) as name, log.open("ab") as output:
        folder = Path(name)
        link_kinesis(folder, arguments.kinesis)
        # It ends when its input is closed.
        dynamodb = subprocess.Popen(
            [arguments.dynamodb, "--serve", folder / "dynamodb.sqlite"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        assert dynamodb.stdout is not None
        localstack = subprocess.Popen(
            [sys.executable, HERE / "runtime.py", dynamodb.stdout.readline().strip()],
            env=settings_of_compose() | settings_without_docker(folder, arguments.node),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        if not becomes_healthy(localstack):
            print(*log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
            sys.exit(f"error: LocalStack did not start. The end of its log is above, and all of it is in {log}")
        print(f"LocalStack is up. Its log is {os.path.relpath(log, arguments.directory)}", flush=True)
        try:
            return subprocess.call(arguments.command, cwd=arguments.directory, env=environment_of_command())
        except OSError as error:
            sys.exit(f"error: can't run {arguments.command[0]}: {error.strerror}")


def link_kinesis(folder: Path, packages: Path) -> None:
    link = folder / "var/lib/localstack/lib/kinesis-local" / KINESIS_VERSION
    link.parent.mkdir(parents=True)
    link.symlink_to(packages)


def settings_of_compose() -> dict[str, str]:
    """Returns the variables that LocalStack gets with Docker, except those that Compose takes from the shell."""
    variables = yaml.safe_load((HERE.parent / "compose.yaml").read_text())["services"]["localstack"]["environment"]
    return {name: value for name, value in variables.items() if not value.startswith("${")}


def settings_without_docker(folder: Path, node: Path) -> dict[str, str]:
    """Returns the variables that keep LocalStack's files in the folder, and LocalStack away from Docker."""
    no_socket = folder / "no-docker"
    variables = {
        "PATH": f"{node.parent}{os.pathsep}{os.environ['PATH']}",
        "NODE_OPTIONS": f'--require "{HERE / "loopback.cjs"}"',
        "HOME": str(folder),
        "TMP": str(folder),
        "FILESYSTEM_ROOT": str(folder),
        # In any container, such as that of a CI job, it would take itself for its image and write to /var/lib and /etc.
        "OVERRIDE_IN_DOCKER": "0",
        # A network namespace does not hide Docker's socket.
        "DOCKER_HOST": f"unix://{no_socket}",
        "DOCKER_SOCK": str(no_socket),
        "DOCKER_CMD": "false",
        "DOCKER_BRIDGE_IP": "127.0.0.1",
        "GATEWAY_LISTEN": f"127.0.0.1:{PORT}",
        # No DNS server, no usage reports, no downloads, and no search for credentials.
        "DNS_ADDRESS": "0",
        "DISABLE_EVENTS": "1",
        "SKIP_SSL_CERT_DOWNLOAD": "1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "CFN_VERBOSE_ERRORS": "1",
    }
    return variables | {name: os.environ[name] for name in os.environ.keys() & {"PYTHONPYCACHEPREFIX"}}


def environment_of_command() -> dict[str, str]:
    """Returns the caller's variables, with LocalStack in place of any account and proxy."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    return {name: value for name, value in kept.items() if not name.lower().endswith("_proxy")} | {
        "AWS_ENDPOINT_URL": f"http://127.0.0.1:{PORT}",
        "AWS_REGION": "us-east-1",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": "test",
        "AWS_SECRET_ACCESS_KEY": "test",
        "AWS_EC2_METADATA_DISABLED": "true",
        "SAM_CLI_TELEMETRY": "0",
        "CARGO_NET_OFFLINE": "true",
    }


def becomes_healthy(localstack: subprocess.Popen[bytes]) -> bool:
    """Waits until LocalStack answers. Returns false if it ends, or takes too long."""
    give_up = time.monotonic() + SECONDS_TO_START
    while localstack.poll() is None and time.monotonic() < give_up:
        connection = HTTPConnection("127.0.0.1", PORT, timeout=SECONDS_TO_START)
        try:
            connection.request("GET", "/_localstack/health")
            if connection.getresponse().status == 200:
                return True
        except OSError:
            pass
        finally:
            connection.close()
        time.sleep(0.3)
    return False


if __name__ == "__main__":
    sys.exit(main())
