//! The process's limit of open files. Each sandbox holds a few sockets, and macOS allows only 256
//! at first.

use std::sync::LazyLock;

/// The limit that the kit asks for.
const WANTED: u64 = 8192;
/// The lowest limit at which several tests can each run several cases.
const ENOUGH: u64 = 1024;

static LIMIT: LazyLock<u64> =
    LazyLock::new(|| rlimit::increase_nofile_limit(WANTED).unwrap_or(WANTED));

/// Raises the limit as far as the system allows.
pub(crate) fn raise() {
    LazyLock::force(&LIMIT);
}

/// Returns a hint for a failure report if the limit is still too low after the kit has tried to
/// raise it.
pub(crate) fn shortage() -> Option<String> {
    (*LIMIT < ENOUGH).then(|| {
        format!(
            "This process may open only {} files. After an I/O error, increase `ulimit -n`, or \
             lower `--test-threads`.",
            *LIMIT
        )
    })
}
