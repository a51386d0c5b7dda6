name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # release.yml
  schedule:
    - cron: "17 5 * * 1" # new advisories, and new versions of dependencies and of what the steps install

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # Each job runs one step of .ci/run in full, so together with `newest` they are `.ci/run full`.
  step:
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        step: [lint, site, release, test, modes, sizes, stored, numbers, emulator, interop, page, chaos, fuzz, templates, deploy, cdk, terraform, localstack, aws]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13" # LocalStack needs this version
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Install the pinned Rust
        run: rustup toolchain install
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cargo/registry
            target
          key: ${{ matrix.step }}-${{ runner.os }}-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml', 'tests/e2e/requirements/*', '**/package-lock.json') }}
      - name: Install micromamba, which installs actionlint, cargo-deny, ShellCheck and OpenTofu
        if: matrix.step == 'lint' || matrix.step == 'terraform'
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Allow the network namespace in which LocalStack, CDK and OpenTofu run
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.step }}

  # Another project's release can fail this step, and that must not block a pull request.
  newest:
    if: github.event_name == 'schedule' || github.ref_type == 'tag'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13"
      - name: Install the pinned Rust
        run: rustup toolchain install
      - run: .ci/run newest

  # The way of a user with Docker, which .ci/run does not take.
  docker:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    env:
      SAM_BUILD_MODE: debug # an optimized build takes three times as long
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13"
      - name: Install the pinned Rust
        run: rustup toolchain install
      - run: localstack/localstack.sh deploy
      - run: localstack/localstack.sh test first_delivery same_fact_twice death_after_commit order_chain
      - if: failure()
        run: localstack/localstack.sh logs
