//! Commit 4bd8b596: the programs that are new since 4702e11d. It writes stored format 3.

mod exact_copy;
mod seats;
