//! The programs of `docs/tutorial-balance.md`.
