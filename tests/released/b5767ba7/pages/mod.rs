//! The pages with new programs, from `tests/manual/`. The checks of texts are left out, because those may change.

mod by_version;
mod contention;
mod converting;
mod handlers;
mod outbox;
mod steps;
mod worker;
