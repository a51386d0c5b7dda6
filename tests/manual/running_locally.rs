//! The programs of `docs/running-locally.md`.
