# shellcheck shell=bash
# Installs the npm packages of a folder into target/tools, and Node.js if this machine has none. Sets `node` and
# `packages`. A script sources it in the root of the repository, after localstack/lib.sh:
#
#   . tests/node.sh tests/interop
suite=$1

has_node() {
    command -v node >/dev/null && command -v npm >/dev/null &&
        node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'
}
if has_node; then
    node=$(command -v node)
    npm=(npm)
else
    node_version=26.10.0
    node_root=$PWD/target/tools/node-$node_version
    install_from_conda_forge "$node_root" "nodejs=$node_version" ||
        fail "Node.js 26 or later is needed. Put node and npm on the PATH, or install micromamba, which then fetches them"
    node=$node_root/bin/node
    npm=("$node" "$node_root/lib/node_modules/npm/bin/npm-cli.js")
fi

# The folder is named after its contents: a change of the list creates a new one.
packages=$PWD/target/tools/${suite//\//-}-$(cksum <"$suite/package-lock.json" | cut -d ' ' -f 1)
install_packages() {
    hold_lock "$packages.lock" "another run installs the packages"
    # Checks again: the other run may have installed them.
    [ ! -f "$packages/complete" ] || return 0
    echo "installing the packages of npm into ${packages#"$PWD/"}, once" >&2
    # The rest of an interrupted installation.
    rm -rf "$packages"
    mkdir -p "$packages"
    cp "$suite/package.json" "$suite/package-lock.json" "$packages/"
    # Not with --prefix, which fails if the path has a symbolic link.
    (cd "$packages" && "${npm[@]}" ci --include dev --ignore-scripts --no-audit --no-fund --silent) >&2 ||
        fail "npm can't install $suite/package-lock.json; run it without --silent to see why"
    touch "$packages/complete"
}
# In a shell of its own, which gives the lock back.
[ -f "$packages/complete" ] || (install_packages)
