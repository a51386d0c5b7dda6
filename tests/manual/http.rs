//! The programs of `docs/http.md`.
