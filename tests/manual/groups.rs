//! The programs of `docs/groups.md`.
