//! The programs of `docs/handlers.md`.
