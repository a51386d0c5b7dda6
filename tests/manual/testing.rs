//! The programs of `docs/testing.md`.
