//! `replay-check` and `redrive`: the messages of a dead-letter queue, and their records.

mod address;
mod attributes;
mod conflicts;
mod counts;
mod decision;
mod doubt;
mod entries;
mod event;
mod evidence;
mod forecast;
mod hidden;
mod holds;
mod identity;
mod judge;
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
mod traces;

pub(crate) use self::redrive::redrive;
pub(crate) use self::replay_check::replay_check;
