//! Commit 4702e11d: the programs that are new since b5767ba7. It writes stored format 3.

mod order;
mod pages;
mod snapshots;
