//! The pages with new programs, from `tests/manual/`. The checks of texts are left out, because those may change.

mod contention;
mod streams;
