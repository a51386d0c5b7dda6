//! The programs of `docs/steps.md`.
