//! The builder's defaults, settings from environment variables, and the switch that turns protection off.

mod defaults;
mod environment;
mod switch;
