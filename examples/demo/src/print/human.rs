//! Everything for a person: the scenes, the events, the ledger.

use std::io::{self, Write as _, stdout};

use super::text::{count, dollars, one_line, tally, title};
use super::{Printer, messages, scenes};
use crate::args::Args;
use crate::events::EventFile;
use crate::ledger::Ledger;
use crate::payment::Payers;
use crate::run::{Ended, Totals};
use crate::scenes::Scene;

const NEXT: &str = "\
Next:  cargo run -- page                            a page on which you break a payment yourself
       cargo run -- events/04-partial-failure.json  message by message; --verbose for all events
       cargo run -- my-event.json                   an event of your own; --json for JSON lines
       cargo run -- --key message-id                a redrive has a new id: it is paid twice
       cargo run -- --keep demo.db                  run it twice: all are duplicates then";

/// Prints to standard output.
pub(super) struct Human {
    /// The titles of the scenes so far. Both designs of the crash share one.
    titles: Vec<&'static str>,
    /// The width of the longest name of an event.
    width: usize,
    shows_messages: bool,
}

impl Human {
    pub(super) fn new(args: &Args, events: &[EventFile]) -> Self {
        let names = events.iter().map(|event| title(&event.name));
        Self {
            titles: Vec::new(),
            width: names.map(|name| name.chars().count()).max().unwrap_or(0),
            shows_messages: args.shows_messages(),
        }
    }

    fn row(&self, event: &str, comes_back: &str, outcomes: &str) -> io::Result<()> {
        let width = self.width;
        writeln!(stdout(), "{event:width$}  {comes_back:10}  {outcomes}")
    }
}

impl Printer for Human {
    fn scene(&mut self, scene: &Scene) -> io::Result<()> {
        if !self.titles.contains(&scene.title) {
            self.titles.push(scene.title);
            scenes::title(self.titles.len(), scene.title)?;
        }
        scenes::steps(scene)
    }

    fn start_events(&mut self, place: &str) -> io::Result<()> {
        if !self.titles.is_empty() {
            writeln!(stdout())?;
        }
        writeln!(stdout(), "SQS events for examples/payments, on {place}\n")?;
        if self.shows_messages {
            return messages::row(["MESSAGE", "PAYMENT", "CENTS", "OUTCOME", "WHY"]);
        }
        self.row("EVENT", "RETRIED", "OUTCOMES")
    }

    fn event(&mut self, ended: &Ended) -> io::Result<()> {
        if self.shows_messages {
            return messages::event(ended);
        }
        let reports = ended.messages.iter().map(|message| &message.report);
        let outcomes = tally(reports.map(|report| (report.outcome, report.reason)));
        let (comes_back, outcomes) = match ended.answer.as_ref().map(|answer| answer.unfinished) {
            Ok(0) => ("-".to_owned(), outcomes),
            Ok(some) => (format!("{some} of {}", ended.messages.len()), outcomes),
            Err(error) if ended.is_refused() => (String::new(), one_line(error)),
            Err(_) => ("all".to_owned(), outcomes + ", the invocation fails"),
        };
        self.row(&title(&ended.event), &comes_back, &outcomes)
    }

    fn end(&mut self, ledger: &Ledger, totals: &Totals, payers: &Payers) -> io::Result<()> {
        // Without a message, nothing was booked and nothing was asked.
        if totals.messages == 0 {
            return Ok(());
        }
        let mut out = stdout();
        writeln!(out, "\nLEDGER    {}", sums(ledger))?;
        if self.shows_messages {
            for (id, balance) in &ledger.accounts {
                writeln!(out, "  account {}: {}", one_line(id), dollars(*balance))?;
            }
        }
        let twice: Vec<_> = payers.paid_twice().iter().map(|id| one_line(id)).collect();
        if !twice.is_empty() {
            writeln!(out, "  Paid more than once: {}", twice.join(", "))?;
        }
        let messages = count(totals.messages, "message");
        write!(out, "REQUESTS  {} for {messages}", totals.requests())?;
        for (at, (operation, requests)) in totals.operations.iter().enumerate() {
            let separator = if at == 0 { ':' } else { ',' };
            write!(out, "{separator} {requests} {operation}")?;
        }
        writeln!(out)?;
        if !self.titles.is_empty() {
            writeln!(out, "\n{NEXT}")?;
        }
        Ok(())
    }
}

/// Compares the payments with the balances.
fn sums(ledger: &Ledger) -> String {
    let payments = count(ledger.payments, "payment");
    let accounts = count(ledger.accounts.len(), "account");
    let [paid, balances] = [ledger.paid, ledger.accounts.values().sum()].map(dollars);
    let verdict = match ledger.excess() {
        0 if ledger.payments == 0 => "no payment was booked".to_owned(),
        0 => "each payment took effect once".to_owned(),
        excess => format!("off by {}", dollars(excess)),
    };
    format!("{payments}, {paid}; {accounts}, {balances}: {verdict}")
}
