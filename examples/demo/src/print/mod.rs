//! The output: for a person, or as JSON lines.

mod human;
mod json;
mod messages;
mod scenes;
mod text;

use std::io;

use crate::args::Args;
use crate::events::EventFile;
use crate::ledger::Ledger;
use crate::payment::Payers;
use crate::run::{Ended, Totals};
use crate::scenes::Scene;

pub(crate) use text::one_line;

/// Prints what happens as it happens.
pub(crate) trait Printer {
    fn scene(&mut self, scene: &Scene) -> io::Result<()>;
    fn start_events(&mut self, place: &str) -> io::Result<()>;
    fn event(&mut self, ended: &Ended) -> io::Result<()>;
    fn end(&mut self, ledger: &Ledger, totals: &Totals, payers: &Payers) -> io::Result<()>;
}

/// Chooses the printer that the arguments ask for.
pub(crate) fn printer(args: &Args, events: &[EventFile]) -> Box<dyn Printer> {
    if args.json {
        Box::new(json::Lines)
    } else {
        Box::new(human::Human::new(args, events))
    }
}
