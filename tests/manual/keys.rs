//! The programs of `docs/keys.md`.
