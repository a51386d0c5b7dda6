//! The programs of `docs/how-it-works.md`.
