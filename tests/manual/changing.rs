//! The programs of `docs/changing.md`.
