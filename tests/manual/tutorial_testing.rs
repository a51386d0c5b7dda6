//! The programs of `docs/tutorial-testing.md`.
