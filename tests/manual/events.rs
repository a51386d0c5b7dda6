//! The programs of `docs/events.md`.
