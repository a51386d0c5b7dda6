//! The programs of `docs/logs.md`.
