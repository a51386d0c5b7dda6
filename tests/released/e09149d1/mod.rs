//! Commit e09149d1: stored format 2.

mod bodies;
mod handlers;
mod pages;
mod samples;
pub mod stories;
