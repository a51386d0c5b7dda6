//! The programs of `docs/options.md`.
