//! Commit b5767ba7: the programs that are new since 30d1aa7a. It writes stored format 3.

mod options;
mod pages;
mod templates;
