//! The programs of `docs/streams.md`.
