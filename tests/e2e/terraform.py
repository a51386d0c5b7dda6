"""Applies examples/terraform to ministack, sends a payment twice, asks the doctor, and pauses the mapping.

Started by tests/iac/run.sh, in a network namespace and with the tools on the PATH.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

# Shared with the other programs in tests/.
sys.path.insert(0, str(Path(__file__).parents[1] / "python"))

import command
from bank import Bank, expect
from cases.starter import new_project, pay_twice
from emulator import ministack, use_no_account
from locks import one_at_a_time, own_folder
from program import exit_with
from stack import ROOT, WORK, Stack


def outputs_of_the_runbook(module: Path, environment: dict[str, str]) -> dict[str, str]:
    """Reads each output that the runbook uses, with the runbook's own shell function."""
    runbook = (ROOT / "docs/operating.md").read_text()
    function = re.search(r"output\(\) \{ terraform .*", runbook)[0].replace("terraform", "tofu")
    return {
        name: subprocess.check_output(
            ["sh", "-c", f"{function}; output {name}"], cwd=module, env=environment, text=True
        )
        for name in set(re.findall(r"\$\(output (\w+)\)", runbook))
    }


def main() -> int:
    emulator, provider = map(Path, sys.argv[1:])
    if os.getpid() != 1:
        sys.exit("error: OpenTofu has to run in a namespace of its own. Start this with tests/iac/run.sh")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    use_no_account()
    for name in list(os.environ):
        # The build is found in the project's own target directory.
        if name.startswith("TF_") or name == "CARGO_TARGET_DIR":
            del os.environ[name]
    with own_folder(WORK) as folder, TemporaryDirectory() as temporary, ministack(emulator, folder) as endpoint:
        project = new_project(Path(temporary))
        module = project / "terraform"
        module.mkdir()
        shutil.copy(ROOT / "examples/terraform/main.tf", module)
        # With this setting, OpenTofu takes the installed provider and needs no `tofu init`.
        settings = project / "tofurc"
        settings.write_text(f'provider_installation {{\n  dev_overrides {{ "hashicorp/aws" = "{provider}" }}\n}}\n')
        environment = os.environ | {"AWS_ENDPOINT_URL": endpoint, "TF_CLI_CONFIG_FILE": str(settings)}

        def tofu(*arguments: str) -> str:
            print("tofu", *arguments, flush=True)
            ended = subprocess.run(
                ["tofu", *arguments], cwd=module, env=environment, stdout=subprocess.PIPE, text=True, check=False
            )
            if ended.returncode != 0:
                sys.exit(f"{ended.stdout}\nerror: tofu {arguments[0]} failed; see above")
            return ended.stdout

        tofu("fmt", "-check", "-diff")
        print("cargo lambda build (a first build takes minutes)", flush=True)
        with one_at_a_time(WORK / "build.lock", "another run builds"):
            # An optimized build takes three times as long, and debug information would exceed Lambda's size limit.
            build = ["cargo", "lambda", "build", "--quiet", "--x86-64", "--output-format", "zip"]
            subprocess.run(build, cwd=project, env=os.environ | {"CARGO_PROFILE_DEV_DEBUG": "false"}, check=True)
            tofu("validate")
            tofu("apply", "-auto-approve")

        stack = Stack(endpoint, folder)
        stack.outputs = outputs_of_the_runbook(module, environment)
        pay_twice(Bank(stack, "terraform"), stack.outputs["QueueUrl"])
        print("a payment that was sent twice took effect once", flush=True)

        options = ["--function", "bookkeeper", "--table", "idempotency", "--fail-on", "warn"]
        code, report, errors = command.run(stack, "doctor", *options)
        print(report + errors, end="")

        mapping = stack.outputs["MappingId"]
        stack.functions.update_event_source_mapping(UUID=mapping, Enabled=False)
        # The plan reads the function's package, which another run may be building.
        with one_at_a_time(WORK / "build.lock", "another run builds"):
            tofu("apply", "-auto-approve")
        state = stack.functions.get_event_source_mapping(UUID=mapping)["State"]
        expect(state == "Disabled", f"an apply should leave a disabled mapping as it is, but it is {state}")
        print("a disabled mapping stayed disabled", flush=True)
        return code


if __name__ == "__main__":
    exit_with(main)
