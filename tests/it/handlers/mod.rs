//! The ways to write a handler or a `run` call, and small programs that are right.

mod nested_runs;
mod ordinary;
mod public_api;
mod tower_layers;
