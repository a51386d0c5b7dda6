//! The program of `README.md`.
