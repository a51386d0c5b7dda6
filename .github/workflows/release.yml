# Releases a version when its tag is pushed. "Releasing" in .github/CONTRIBUTING.md has the commands.
#
# The registry accepts trusted publishing only for a crate that exists. So before the first release, create the
# environment `release` in the repository's settings, and give it the secret CARGO_REGISTRY_TOKEN: a token with the
# scope `publish-new`. After that release, add this workflow and that environment as a trusted publisher of each of the
# four crates, and delete the secret. The links to the manual also need the setting that site.yml names.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  prepared:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Check that the commit was prepared for this version and this repository
        run: |
          version=${GITHUB_REF_NAME#v}
          url=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
          if ! grep -qFx "version = \"$version\"" Cargo.toml || ! grep -qiFx "repository = \"$url\"" Cargo.toml; then
            echo "::error::Cargo.toml does not match the tag. Run .ci/prepare_release.py $version $url, and tag the result"
            exit 1
          fi

  ci:
    needs: prepared
    uses: ./.github/workflows/ci.yml

  # A published crate can't be taken back, so the binaries are built first. Until then, the release is a draft.
  draft:
    needs: ci
    runs-on: ubuntu-latest
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: taiki-e/create-gh-release-action@v1
        with:
          changelog: CHANGELOG.md
          draft: true

  binary:
    name: ${{ matrix.target }}
    needs: draft
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: write
    strategy:
      fail-fast: false
      matrix:
        # With musl, a Linux binary also runs where glibc is older than on the runner.
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-latest }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
          - { target: x86_64-apple-darwin, runner: macos-latest }
          - { target: aarch64-apple-darwin, runner: macos-latest }
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the pinned Rust
        run: rustup toolchain install
      - name: Install the C compiler for musl
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update
          sudo apt-get install --yes musl-tools
          echo "CC_${TARGET//-/_}=musl-gcc" >>"$GITHUB_ENV"
        env:
          TARGET: ${{ matrix.target }}
      - uses: taiki-e/upload-rust-binary-action@v1
        env:
          CARGO_PROFILE_RELEASE_STRIP: symbols
        with:
          package: lambda-idempotency-cli
          bin: lambda-idempotency
          target: ${{ matrix.target }}
          build-tool: cargo
          locked: true
          include: LICENSE-APACHE,LICENSE-MIT
          checksum: sha256

  crates:
    needs: binary
    runs-on: ubuntu-latest
    timeout-minutes: 60
    environment: release
    permissions:
      contents: read
      id-token: write
    env:
      HAS_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN != '' }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the pinned Rust
        run: rustup toolchain install
      # This is a step of its own, so that no build script sees the token, and a short-lived token is still fresh.
      - name: Build each crate from its package
        run: .ci/metadata.py published | sed 's/^/--package=/' | xargs cargo publish --locked --dry-run
        shell: bash
      - id: trusted
        if: env.HAS_TOKEN == 'false'
        uses: rust-lang/crates-io-auth-action@v1
      # Cargo refuses to start if one of the crates has this version already. So if the step fails halfway, publish the
      # other crates from the tag with `cargo publish --package`, and then publish the draft on GitHub.
      - name: Publish the crates, each after those that it depends on
        run: .ci/metadata.py published | sed 's/^/--package=/' | xargs cargo publish --locked --no-verify
        shell: bash
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN || steps.trusted.outputs.token }}

  announce:
    needs: crates
    runs-on: ubuntu-latest
    timeout-minutes: 5
    permissions:
      contents: write
    steps:
      - run: gh release edit "$GITHUB_REF_NAME" --draft=false --repo "$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
