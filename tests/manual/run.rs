//! The programs of `docs/run.md`.
