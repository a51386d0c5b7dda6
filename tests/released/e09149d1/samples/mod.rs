//! The sample that is new in this version, with its tests. `super::` stands for the name of its crate.

mod orders;
