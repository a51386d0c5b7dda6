#!/usr/bin/env bash
# Tests the examples of infrastructure as code.
#
#   tests/iac/run.sh cdk         type-checks and synthesizes examples/cdk, and runs `check` on the template
#   tests/iac/run.sh terraform   applies examples/terraform to ministack with OpenTofu, sends a payment twice, runs
#                                `doctor`, and checks that an apply leaves a disabled mapping disabled
#
# CDK and OpenTofu try to reach the internet, so they run in a network namespace that has only loopback.
#
# Needs Linux with `unshare` and `ip`, Rust, and Python 3.10 or later. `cdk` also needs Node.js 26 or later, or micromamba.
# `terraform` needs x86_64, and micromamba, which installs OpenTofu and the AWS provider from conda-forge.
# All tools go into target/tools.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
[[ $* == cdk || $* == terraform ]] || fail_usage "name the example: cdk or terraform"
cd "$(dirname "$0")/../.."
find_namespace ""

test_cdk() {
    # shellcheck source=tests/node.sh
    . tests/node.sh examples/cdk
    local command zip=target/lambda/bookkeeper/bootstrap.zip
    command=$(PYTHONPATH=tests/python "${PYTHON:-python3}" -c 'import built; print(built.the_command())')
    # Imports are looked up above the importing file, so a copy runs next to the packages.
    project=$(mktemp -d "$packages/run.XXXXXX")
    trap 'rm -rf "$project"' EXIT
    mkdir -p "$project/cdk" "$project/${zip%/*}"
    cp examples/cdk/*.{json,ts} "$project/cdk"
    # CDK only copies the function's package, and `check` does not read it.
    touch "$project/$zip"
    cd "$project/cdk"
    PATH=$packages/node_modules/.bin:${node%/*}:$PATH CDK_HOME=$project AWS_EC2_METADATA_DISABLED=true \
        "${namespace[@]}" cdk synth --quiet --no-notices
    "$command" check cdk.out/Bookkeeper.template.json --table idempotency --fail-on warn
}

tofu_version=1.11.5
provider_version=6.46.0
tofu=$PWD/target/tools/opentofu-$tofu_version-aws-$provider_version

test_terraform() {
    install_from_conda_forge "$tofu" "opentofu=$tofu_version" "terraform-provider-aws=$provider_version" ||
        fail "OpenTofu can't be installed. It needs micromamba on the PATH, and access to conda-forge"
    local tools emulator
    tools=$(localstack/tools.sh deploy)
    emulator=$(localstack/tools.sh emulator)
    # The builds run in the namespace, too.
    cargo fetch --locked --quiet
    PATH=$tofu/bin:$tools:$PATH CARGO_NET_OFFLINE=true exec "${namespace[@]}" \
        python tests/e2e/terraform.py "$emulator/ministack" "$tofu"/plugins/*/hashicorp/aws/*/*
}

"test_$1"
