//! The programs of `docs/retention.md`.
