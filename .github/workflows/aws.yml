# Runs tests/aws/run.sh in an AWS account, when a maintainer starts it. tests/aws/README.md says how to set it up.
name: AWS

on:
  workflow_dispatch:
    inputs:
      region:
        description: The Region in which the run creates its resources
        required: true
        default: us-east-1

permissions:
  contents: read

concurrency:
  group: aws

jobs:
  trial:
    runs-on: ubuntu-latest
    environment: aws
    timeout-minutes: 180
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.13"
      - name: Install the pinned Rust
        run: rustup toolchain install
      - id: credentials
        uses: aws-actions/configure-aws-credentials@v6
        with:
          role-to-assume: ${{ secrets.AWS_ROLE_ARN }}
          aws-region: ${{ inputs.region }}
          role-duration-seconds: 10800 # as long as the job, so that the cleanup still has credentials
          mask-aws-account-id: true
      # The runner signals only the step's own process, so the run has to be that process.
      - run: exec tests/aws/run.sh --yes
        timeout-minutes: 150
      # A canceled job kills the run before it has cleaned up.
      - if: always() && steps.credentials.outcome == 'success'
        run: exec tests/aws/run.sh --clean --yes
      - name: Show the report
        if: always() && hashFiles('target/aws/*/report.md') != ''
        run: cat target/aws/*/report.md >>"$GITHUB_STEP_SUMMARY"
