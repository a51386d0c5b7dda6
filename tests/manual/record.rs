//! The programs of `docs/record.md`.
