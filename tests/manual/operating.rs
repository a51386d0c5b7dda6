//! The programs of `docs/operating.md`.
