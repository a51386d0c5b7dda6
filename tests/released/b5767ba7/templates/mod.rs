//! The project whose worker has changed. `mod.rs` is its `main.rs`, and `super::` stands for `crate::`. Its tests are
//! those of 30d1aa7a.

mod orders;
