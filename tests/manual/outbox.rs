//! The programs of `docs/outbox.md`.
