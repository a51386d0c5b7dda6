//! The programs of `docs/outcomes.md`.
