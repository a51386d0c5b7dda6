//! The programs of `docs/orders.md`.
