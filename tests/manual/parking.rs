//! The programs of `docs/parking.md`.
