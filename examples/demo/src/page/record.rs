//! One run: delivers a payment until it is done, and notes what happens.

use std::pin::Pin;
use std::time::Duration;

use anyhow::{Error, bail, ensure};
use lambda_idempotency_testing::wire::{self, Arrival, Exchange, Stop, Which};
use lambda_idempotency_testing::{Fault, Sandbox, TestError};
use serde_json::Value;

use super::designs::Design;
use super::event::{Event, Record, Request, Role, requests};
use super::words;
use crate::tables::{ACCOUNTS, CHARGES, IDEMPOTENCY};

/// The visibility timeout of the queue, in minutes.
const VISIBILITY: u64 = 3;
const MAX_RECEIVES: usize = 5;

/// The fault of the first delivery.
#[derive(PartialEq)]
pub(super) enum Trouble {
    None,
    /// A fault of the request with this number.
    At(usize, Fault),
    /// A second delivery comes right after the check.
    Twice,
    AckLost,
}

type Work = Pin<Box<dyn Future<Output = anyhow::Result<bool>>>>;

struct Recorder {
    lab: Sandbox,
    design: Design,
    receives: usize,
    events: Vec<Event>,
}

pub(super) async fn play(design: Design, trouble: Trouble) -> anyhow::Result<Vec<Event>> {
    let tables = Sandbox::builder()
        .table(ACCOUNTS, ["id"])
        .table(CHARGES, ["id"]);
    let lab = Box::pin(tables.start_embedded())
        .await
        .map_err(Error::from_boxed)?;
    lab.keep_history();
    match &trouble {
        Trouble::At(number, fault) => lab.fail(Which::Number(*number), fault.clone()),
        Trouble::Twice => lab.fail(Which::Number(1), Fault::Stall),
        Trouble::None | Trouble::AckLost => {}
    }
    let mut recorder = Recorder {
        lab,
        design,
        receives: 0,
        events: Vec::new(),
    };
    let mut is_done = recorder.first_delivery(&trouble).await?;
    ensure!(
        recorder.lab.wire().unused_faults() == 0,
        "no request has met the fault"
    );
    while !is_done {
        ensure!(
            recorder.receives < MAX_RECEIVES,
            "the message is never done"
        );
        is_done = recorder.redeliver(VISIBILITY).await?;
    }
    Ok(recorder.events)
}

impl Recorder {
    /// Returns whether the queue has deleted the message.
    async fn first_delivery(&mut self, trouble: &Trouble) -> anyhow::Result<bool> {
        let mut work = self.deliver(0);
        match self.run(&mut work).await? {
            Ok(true) if *trouble == Trouble::AckLost => self.events.push(Event::AckLost),
            Ok(done) => {
                self.events.push(Event::Respond { who: 1, done });
                return Ok(done);
            }
            Err(Stop::Stalled) => {
                self.events.push(Event::Stall);
                let is_in_time = *trouble == Trouble::Twice;
                let is_done = self
                    .redeliver(if is_in_time { 0 } else { VISIBILITY })
                    .await?;
                self.events.push(Event::Resume);
                self.lab.wire().resume();
                // After its timeout, no one listens to a function.
                if let Ok(done) = self.run(&mut work).await?
                    && is_in_time
                {
                    self.events.push(Event::Respond { who: 1, done });
                }
                // Only the latest receive is sure to delete a message.
                return Ok(is_done);
            }
            Err(_) => self.events.push(Event::Crash),
        }
        Ok(false)
    }

    async fn redeliver(&mut self, minutes: u64) -> anyhow::Result<bool> {
        let mut work = self.deliver(minutes);
        let Ok(done) = self.run(&mut work).await? else {
            bail!("the fault has met a later delivery");
        };
        self.events.push(Event::Respond {
            who: self.receives,
            done,
        });
        Ok(done)
    }

    fn deliver(&mut self, minutes: u64) -> Work {
        self.lab.advance(Duration::from_mins(minutes));
        self.receives += 1;
        let lab = self.lab.clone();
        let design = self.design;
        let who = self.receives;
        self.events.push(Event::Deliver { who, minutes });
        Box::pin(async move { design.invoke(&lab, who.try_into()?).await })
    }

    /// Runs a function until it stops, and notes the requests that have arrived.
    async fn run(&mut self, work: &mut Work) -> anyhow::Result<Result<bool, Stop>> {
        let wire = self.lab.wire();
        let end = wire.run(Pin::new(work)).await;
        wire.settled().await;
        let history = wire.history();
        let arrived = history
            .iter()
            .filter_map(|exchange| Some((exchange, exchange.arrival.as_ref()?)));
        for (exchange, arrival) in arrived.skip(requests(&self.events).count()) {
            let mut request = request(exchange, arrival).map_err(Error::from_boxed)?;
            request.result = words::result(&request, &self.events);
            self.events.push(Event::Request(request));
        }
        end.map_or_else(|stop| Ok(Err(stop)), |done| done.map(Ok))
    }
}

fn request(exchange: &Exchange, arrival: &Arrival) -> Result<Request, TestError> {
    let sum = |table: &str, attribute: &str| -> Result<u64, TestError> {
        let items = arrival.items::<Value>(table)?;
        Ok(items
            .iter()
            .filter_map(|item| item[attribute].as_u64())
            .sum())
    };
    let sent = &exchange.sent;
    Ok(Request {
        who: exchange.invocation.ok_or("a request has no sender")?,
        // A marker is a write of the handler, but has the part of a record.
        role: match wire::Request::classify(&sent.operation, &sent.body, IDEMPOTENCY) {
            wire::Request::Claim | wire::Request::Read => Role::Check,
            wire::Request::Other => Role::Charge,
            wire::Request::Step if sent.body["ExpressionAttributeNames"]["#name"] != "charge" => {
                Role::Name
            }
            wire::Request::Step => Role::Keep,
            wire::Request::Commit if sent.operation == "TransactWriteItems" => Role::Both,
            wire::Request::Commit => Role::Mark,
            wire::Request::Release => Role::Release,
            _ => return Err(format!("the page has no arrow for {sent}").into()),
        },
        accepted: arrival.answer.is_success(),
        answered: exchange.answer.is_some(),
        record: match arrival.items::<Value>(IDEMPOTENCY)?.first() {
            None => Record::None,
            Some(record) if record["status"] != "INPROGRESS" => Record::Done,
            Some(record) if record["steps"]["charge"].is_null() => Record::Claimed,
            Some(_) => Record::Kept,
        },
        balance: (sum(ACCOUNTS, "balance")? + sum(CHARGES, "amount")?) / 100,
        calls: sum(CHARGES, "calls")?,
        result: "",
    })
}
