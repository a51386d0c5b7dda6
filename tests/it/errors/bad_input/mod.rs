//! Wrong input. Each case reports the mistake, loses nothing, and affects no other message (I6).

mod bodies;
mod building;
mod causes;
mod events;
mod misfits;
mod records;
mod results;
mod secrets;
mod tables;
mod transactions;
mod values;
