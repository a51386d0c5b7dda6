//! The programs of `docs/upgrading.md`.
