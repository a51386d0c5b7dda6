//! `docs/running-locally.md` shows a part of the program in `getting_started.rs`.
