//! The programs of `docs/errors.md`.
