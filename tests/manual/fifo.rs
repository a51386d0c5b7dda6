//! The programs of `docs/fifo.md`.
