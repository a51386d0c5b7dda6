//! The programs of `docs/questions.md`.
