//! The programs of `docs/powertools.md`.
