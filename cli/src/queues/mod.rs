//! `replay-check` and `redrive`: the messages of a dead-letter queue, and their records.
//!
//! Both commands work the same way. `queue` receives the dead letters and keeps them hidden.
//! `sources` tells which of them belong to the function. `judge` reads their records and predicts
//! what the function would do, and `decision` turns that into an action: move, done or hold.
//! Meanwhile `evidence` looks for signs that the options don't match the function. `replay_check`
//! prints the result, and `mover` acts on it for `redrive`.
//!
//! `letters` only prints or deletes messages, and `amounts` reads them for `reconcile`.

mod address;
mod amounts;
mod assessment;
mod attributes;
mod backup;
mod conflicts;
mod counts;
mod decision;
mod entries;
mod event;
mod evidence;
mod forecast;
mod hidden;
mod holds;
mod identity;
mod judge;
mod letters;
mod mover;
mod notes;
mod queue;
mod receive;
mod redrive;
mod replay_check;
mod requests;
mod risks;
mod seen_work;
mod sources;
mod suspicion;
mod traces;
mod unsettled;

pub(crate) use self::amounts::{Amounts, read_amounts};
pub(crate) use self::letters::letters;
pub(crate) use self::redrive::redrive;
pub(crate) use self::replay_check::replay_check;
