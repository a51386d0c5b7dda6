//! Two functions in a chain. A confirmed order has one charge and one parcel, whichever function crashes.
//!
//! ```text
//! queue -> orders -> outbox -> queue "shipping" -> warehouse
//!                           -> queue "events"   -> pipe -> bus
//! ```
//!
//! `orders` sends its messages itself. A third program, `relay`, sends what a crash has left in the outbox.
//! Each table has the partition key `id`, a string.

pub mod environment;
mod orders_main;
pub mod provider;
mod relay_main;
pub mod shop;
mod tests;
pub mod warehouse;
mod warehouse_main;
