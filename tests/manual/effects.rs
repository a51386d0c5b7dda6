//! The programs of `docs/effects.md`.
