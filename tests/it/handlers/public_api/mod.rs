//! The ways to use the library.

mod around;
mod calls;
mod debug;
mod messages;
mod service;
