# shellcheck shell=bash
# Shared by .ci/newest, .ci/release and .ci/templates. Each function works on the repository in the current folder.

# Makes a repository with the tracked files as they are now. A clone would lack the changes that are not committed.
#
#   copy_repository FOLDER
copy_repository() {
    mkdir -p "$1"
    # With the files' old times, cargo would reuse the tests of an earlier copy, which read files in its deleted folder.
    git ls-files -z | tar --create --null --files-from - | tar --extract --touch --directory "$1"
    git -C "$1" init --quiet
    git -C "$1" add --all
    git -C "$1" -c user.name=test -c user.email=test@example.com commit --quiet --message "Copy the repository"
}

# Prepares the next minor version. Use it only in a copy. With another version than ours, the copy can share our target
# folder without replacing our builds.
#
#   prepare_next_release [URL]
prepare_next_release() {
    local major minor
    IFS=. read -r major minor _ < <(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
    # Right after a release, the changelog has no new entry, and the script would refuse.
    sed -i '/^## \[Unreleased\]/a\\n- This release is a rehearsal.' CHANGELOG.md
    .ci/prepare_release.py "$major.$((minor + 1)).0" "${1:-https://github.com/example/lambda-idempotency}"
}

# Packages each published crate, and unpacks it to FOLDER/NAME-VERSION, with a link FOLDER/NAME.
#
#   unpack_packages FOLDER
unpack_packages() {
    local names name archive
    mapfile -t names < <(.ci/metadata.py published)
    [ "${#names[@]}" -gt 0 ] || fail "cargo can't list the packages; see above"
    # Offline, or each package asks the registry again for what a build has fetched.
    cargo fetch --locked --quiet
    cargo package "${names[@]/#/--package=}" --locked --allow-dirty --no-verify --offline --quiet --target-dir "$1"
    for name in "${names[@]}"; do
        archive=$(echo "$1/package/$name"-[0-9]*.crate)
        tar --extract --gzip --file "$archive" --directory "$1"
        ln -s "$(basename "$archive" .crate)" "$1/$name"
    done
}
