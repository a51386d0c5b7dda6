"""Runs a function's `bootstrap` as a local process, where LocalStack would start a container.

The process talks to a small Runtime API. As on Lambda, it is killed at the function's timeout, and the next invocation
starts a new one.
"""

import json
import os
import subprocess
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from queue import Empty, Queue
from typing import Any, BinaryIO, Literal, NamedTuple

from localstack.services.lambda_.invocation.executor_endpoint import StatusErrorException
from localstack.services.lambda_.invocation.lambda_models import FunctionVersion, InvocationResult
from localstack.services.lambda_.invocation.runtime_executor import RuntimeExecutor


class Invocation(NamedTuple):
    payload: bytes
    headers: dict[str, str]


class Event(NamedTuple):
    """What the process has done: it waits for an invocation, has answered one, has reported an error, or has ended."""

    kind: Literal["ready", "response", "error", "exit"]
    body: bytes = b""


def ended_by(error_type: str, message: str) -> Event:
    return Event("exit", json.dumps({"errorType": error_type, "errorMessage": message}).encode())


class RuntimeApi(ThreadingHTTPServer):
    """The Runtime API of one process."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), RuntimeRequest)
        self.events: Queue[Event] = Queue()
        # `None` ends the request of a process that was stopped.
        self.invocations: Queue[Invocation | None] = Queue()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Prints nothing, because each process that is killed resets its connection."""


class RuntimeRequest(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: RuntimeApi

    def do_GET(self) -> None:
        """Answers `/runtime/invocation/next`."""
        self.server.events.put(Event("ready"))
        if invocation := self.server.invocations.get():
            self.reply(200, invocation.payload, invocation.headers)
        else:
            self.close_connection = True

    def do_POST(self) -> None:
        """Takes the response to an invocation, or the error of an invocation or of the start."""
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.events.put(Event("response" if self.path.endswith("/response") else "error", body))
        self.reply(202, b"", {})

    def reply(self, status: int, body: bytes, headers: dict[str, str]) -> None:
        self.send_response(status)
        for name, value in (headers | {"Content-Length": str(len(body))}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """Keeps the requests out of LocalStack's log."""


class Process:
    """A running `bootstrap` with its Runtime API."""

    def __init__(self, code: Path, variables: dict[str, str], output: BinaryIO) -> None:
        self.api = RuntimeApi()
        threading.Thread(target=self.api.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        own = {
            "AWS_LAMBDA_RUNTIME_API": f"127.0.0.1:{self.api.server_port}",
            "AWS_EC2_METADATA_DISABLED": "true",
            "LAMBDA_TASK_ROOT": str(code),
        }
        self.child = subprocess.Popen(
            [code / "bootstrap"], cwd=code, env=variables | own, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        threading.Thread(target=self.report_exit, daemon=True).start()

    def report_exit(self) -> None:
        self.api.events.put(ended_by("Runtime.ExitError", f"exit status {self.child.wait()}"))

    def invoke(self, invocation: Invocation, deadline: float) -> Event:
        """Hands the invocation to the process, and waits until it answers, ends, or runs out of time."""
        self.api.invocations.put(invocation)
        try:
            while (event := self.api.events.get(timeout=max(0, deadline - time.time()))).kind == "ready":
                pass
        except Empty:
            return ended_by("Sandbox.Timedout", "Task timed out")
        return event

    def stop(self) -> None:
        self.child.kill()
        self.api.invocations.put(None)
        self.api.shutdown()
        self.api.server_close()


# LocalStack's types are not installed where mypy runs.
class ProcessExecutor(RuntimeExecutor):  # type: ignore[misc]
    """One execution environment. LocalStack calls the methods that `RuntimeExecutor` declares."""

    def __init__(self, id: str, function_version: FunctionVersion) -> None:
        super().__init__(id, function_version)
        self.variables: dict[str, str] = {}
        self.process: Process | None = None
        # LocalStack stops an environment from other threads.
        self.lock = threading.Lock()
        self.output = tempfile.TemporaryFile("ab")  # noqa: SIM115 - it lives as long as the environment
        self.bytes_logged = 0

    def start(self, env_vars: dict[str, object]) -> None:
        self.variables = {name: str(value) for name, value in env_vars.items()}
        if isinstance(failure := self.running_process(), Event):
            raise StatusErrorException("Environment startup failed", payload=failure.body)

    def running_process(self) -> Process | Event:
        """Returns the process, and starts one if there is none. Returns its failure if it does not get ready."""
        if process := self.process:
            return process
        code = self.function_version.config.code.get_unzipped_code_location()
        process = self.process = Process(code, self.variables, self.output)
        if (event := process.api.events.get()).kind != "ready":
            self.stop()
            return event
        return process

    def stop(self) -> None:
        with self.lock:
            process, self.process = self.process, None
        if process:
            process.stop()

    def invoke(self, payload: dict[str, str]) -> InvocationResult:
        request_id = payload["invoke-id"]
        process = self.running_process()
        if isinstance(process, Event):
            return InvocationResult(request_id, process.body, is_error=True, logs=self.get_logs())
        started = time.time()
        deadline = started + self.function_version.config.timeout
        headers = {
            "Lambda-Runtime-Aws-Request-Id": request_id,
            "Lambda-Runtime-Deadline-Ms": str(int(deadline * 1000)),
            "Lambda-Runtime-Invoked-Function-Arn": payload["invoked-function-arn"],
            "Lambda-Runtime-Trace-Id": payload["trace-id"],
        }
        end = process.invoke(Invocation(payload["payload"].encode(), headers), deadline)
        if end.kind == "exit":
            self.stop()
        logs = (
            f"START RequestId: {request_id} Version: $LATEST\n{self.get_logs()}\nEND RequestId: {request_id}\n"
            f"REPORT RequestId: {request_id}\tDuration: {(time.time() - started) * 1000:.2f} ms\t\n"
        )
        return InvocationResult(request_id, end.body, is_error=end.kind != "response", logs=logs)

    def get_logs(self) -> str:
        """Returns what the process has written since the last call."""
        file = self.output.fileno()
        new = os.pread(file, os.fstat(file).st_size - self.bytes_logged, self.bytes_logged)
        self.bytes_logged += len(new)
        return new.decode(errors="replace")

    def get_address(self) -> str:
        return "127.0.0.1"

    def get_endpoint_from_executor(self) -> str:
        return "127.0.0.1"

    def get_runtime_endpoint(self) -> str:
        """Returns no address: only the program that LocalStack puts into a container would call it."""
        return ""

    @classmethod
    def prepare_version(cls, function_version: FunctionVersion) -> None:
        function_version.config.code.prepare_for_execution()

    @classmethod
    def cleanup_version(cls, function_version: FunctionVersion) -> None:
        """Has no image to remove."""
