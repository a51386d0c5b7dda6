#!/usr/bin/env bash
# Lints and type-checks the repository's JavaScript, then tests docs/index.html and the manual's site in headless Chromium.
# After a change in examples/demo/src/page/, build that file first: cargo run -- page
#
#   tests/page/run.sh             all checks
#   tests/page/run.sh --picture   only photographs the page: docs/images/page.png for the manual, and its first
#                                 state on a phone and a desktop, light and dark, into target/page/
#
# CHROMIUM names the browser; the default is chromium, chromium-browser or google-chrome on PATH. Without one, the
# browser tests are skipped, except on GitHub. Needs Python 3.10 or later and the registry of npm. Node.js of this machine
# is used if it is version 26 or newer, with npm; otherwise micromamba installs one. Everything goes into target/tools.
set -euo pipefail
# shellcheck source=localstack/lib.sh
. "$(dirname "$0")/../../localstack/lib.sh"
help_if_asked "$@"
for argument; do
    [ "$argument" = --picture ] || fail_usage "unexpected argument $argument"
done

if [ -n "${CHROMIUM:-}" ]; then
    browser=$(command -v "$CHROMIUM") || fail "CHROMIUM is $CHROMIUM, which is not a program"
    [[ $browser == /* ]] || browser=$PWD/$browser
else
    browser=$(command -v chromium || command -v chromium-browser || command -v google-chrome || true)
fi
no_browser="no browser was found: install Chromium, or set CHROMIUM"
cd "$(dirname "$0")/../.."
export CHROMIUM=$browser REPOSITORY=$PWD

# shellcheck source=tests/node.sh
. tests/node.sh tests/page
# Imports are looked up above the importing file, so copies run next to the packages.
copies=$(mktemp -d "$packages/run.XXXXXX")
trap 'rm -rf "$copies"' EXIT
cp tests/page/*.js tests/page/tsconfig.json examples/demo/src/page/*.js .ci/site/*.js localstack/process/*.cjs "$copies"
cd "$copies"

if [ $# -gt 0 ]; then
    [ -n "$browser" ] || fail "$no_browser"
    "$node" picture.js
    exit
fi
"$node" ../node_modules/eslint/bin/eslint.js --max-warnings 0
"$node" ../node_modules/typescript/bin/tsc
if [ -n "$browser" ]; then
    "$REPOSITORY/.ci/site/build"
    "$node" --test-reporter spec page.test.js
    "$node" --test-reporter spec site.test.js
else
    skip "the browser tests can't run, because $no_browser"
fi
