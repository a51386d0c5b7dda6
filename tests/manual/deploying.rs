//! The programs of `docs/deploying.md`.
