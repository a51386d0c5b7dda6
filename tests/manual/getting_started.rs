//! The programs of `docs/getting-started.md`.
