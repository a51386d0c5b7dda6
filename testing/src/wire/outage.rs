//! Outages: faults that begin with one request, and then also hit its retries.
//!
//! The SDK or the handler would retry a single fault away, so the handler's error path would never
//! run. A case therefore plans an outage at one request. When that request is sent, the `Plan`
//! becomes an `Outage`, which decides for each later request whether it fails.

use std::time::{Duration, Instant};

use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use serde_json::Value;

use super::keys::Keys;
use super::{Fault, Request, Sent, Wire};

/// An overload ends after this many retries of its first request, because a correct handler may
/// retry forever.
const MAX_RETRIES: usize = 50;

/// The part of a record's id that marks a call of `run`.
pub(crate) const RUN: &str = "#%run#";

/// An outage that has yet to begin.
pub(crate) struct Plan {
    /// The number of its first request.
    pub(crate) first: usize,
    /// The fault of that request.
    pub(crate) fault: Fault,
    pub(crate) reach: Reach,
    /// The timeout of the function.
    pub(crate) timeout: Duration,
}

impl Plan {
    /// Returns the outage that begins with the request `first`. `call` is the id that the SDK gives
    /// to this request and to its own retries of it.
    fn begin(&self, first: &Sent, call: &str) -> Outage {
        // Only the first request may be applied, so the later requests get a fault that applies
        // nothing.
        let fault = match (&self.fault, self.reach) {
            // The handler's last error then suggests that nothing was written, although the first
            // request was applied.
            (Fault::LostReply, Reach::Tables) => Fault::Throttled,
            (Fault::LostReply | Fault::Late, _) => Fault::Reset,
            (Fault::AnswerInstead(..), _) => Fault::ServerError,
            (Fault::UnprocessedEntry(_), Reach::Service) => Fault::OverCapacity,
            (Fault::UnprocessedEntry(_), _) => Fault::Unprocessed,
            (fault, _) => fault.clone(),
        };
        // The outage is measured in real time, because a handler's own retries sleep in real time,
        // with growing pauses.
        let time = (self.timeout / 10)
            .max(Duration::from_secs(3))
            .min(self.timeout / 2);
        match (self.reach, first.is_own()) {
            (Reach::Operation, false) => Outage::OfRecord(first.first_id().clone(), 1),
            (Reach::Tables, false) => Outage::OfRecord(first.first_id().clone(), MAX_RETRIES),
            (Reach::Operation, true) if fault != self.fault => {
                Outage::OfCall(call.to_owned(), fault)
            }
            (reach, _) => Outage::Overload {
                first: Box::new(first.clone()),
                fault,
                retries_left: MAX_RETRIES,
                repeats_exactly: false,
                reach,
                until: Instant::now() + time,
            },
        }
    }
}

/// The requests of the handler that an overload fails.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Reach {
    /// The requests with the same operation as the first request, on one of its tables or on its
    /// queue. If the first request was applied, only the SDK's retries fail, so that the handler's
    /// own retry can apply it twice.
    Operation,
    /// All reads of the first request's tables if it is a read, and otherwise all writes. DynamoDB
    /// has separate capacities for reads and writes.
    Tables,
    /// All of the handler's requests to the same AWS service. For DynamoDB, that includes the
    /// requests of its calls of `Idempotency::run`.
    Service,
}

impl Reach {
    fn covers(self, first: &Sent, sent: &Sent) -> bool {
        let [queue, other] = [first, sent].map(|request| request.body["QueueUrl"].as_str());
        let tables = first.all_tables();
        let shares_target = (queue.is_some() && queue == other)
            || sent.all_tables().iter().any(|table| tables.contains(table));
        let id = sent.first_id();
        let belongs_to_run = id["S"]
            .as_str()
            .is_some_and(|text| text.contains(RUN) || id == first.first_id());
        match self {
            _ if !sent.is_own() => self == Self::Service && queue.is_none() && belongs_to_run,
            Self::Operation => shares_target && sent.operation == first.operation,
            Self::Tables => shares_target && sent.is_read() == first.is_read(),
            Self::Service => queue.is_some() == other.is_some(),
        }
    }
}

#[derive(Default)]
pub(super) enum Outage {
    #[default]
    None,
    Planned(Plan),
    /// Fails the requests within `reach` of the first request, which include the handler's own
    /// retries.
    Overload {
        first: Box<Sent>,
        fault: Fault,
        retries_left: usize,
        /// Whether a retry had exactly the same body as the first request. If so, requests that are
        /// only similar come from other messages, and do not count as retries.
        repeats_exactly: bool,
        reach: Reach,
        until: Instant,
    },
    /// The time of an overload has ended while the handler was still retrying.
    Outlasted,
    /// Fails the SDK's own retries of one request, which share this invocation id.
    OfCall(String, Fault),
    /// Fails the library's requests for this record, so that it can neither commit nor find out
    /// whether a commit was applied. The number counts down with each claim, release or read, and
    /// the outage ends at 0.
    OfRecord(Value, usize),
}

impl Wire {
    /// Returns whether the handler's retries have outlasted the time of an overload.
    pub(crate) fn has_outlasted_an_overload(&self) -> bool {
        matches!(self.state().outage, Outage::Outlasted)
    }

    /// Plans an outage, or ends it.
    pub(crate) fn plan_outage(&self, plan: Option<Plan>) {
        self.state().outage = plan.map_or(Outage::None, Outage::Planned);
    }
}

impl Outage {
    pub(super) fn fault(
        &mut self,
        request: &HttpRequest,
        sent: &Sent,
        number: usize,
        keys: &Keys,
    ) -> Option<Fault> {
        let call = || request.headers().get("amz-sdk-invocation-id");
        let is_own = sent.is_own();
        match self {
            Self::Planned(plan) if plan.first == number => {
                *self = plan.begin(sent, call()?);
                None
            }
            Self::Overload {
                first,
                fault,
                retries_left,
                repeats_exactly,
                reach,
                until,
            } if *retries_left > 0 => {
                if !reach.covers(first, sent) {
                    return None;
                }
                // The SDK's own retries fail even after the outage's time is over, so that a slow
                // machine gets the same result.
                let is_new_call = request
                    .headers()
                    .get("amz-sdk-request")
                    .is_some_and(|text| text.contains("attempt=1;"));
                if !is_new_call || Instant::now() < *until {
                    let is_same = without_token(sent) == without_token(first);
                    *repeats_exactly |= is_new_call && is_same;
                    let counts = is_same || (!*repeats_exactly && is_retry(sent, first, keys));
                    *retries_left -= usize::from(is_new_call && counts);
                    return Some(if is_own {
                        fault.clone()
                    } else {
                        for_the_library()
                    });
                }
                if (is_own || sent.request == Request::Claim) && is_retry(sent, first, keys) {
                    *self = Self::Outlasted;
                }
                None
            }
            Self::OfCall(id, fault) if call() == Some(id.as_str()) => Some(fault.clone()),
            Self::OfRecord(id, attempts @ 1..) if !is_own && sent.first_id() == id => {
                *attempts -= usize::from(matches!(
                    sent.request,
                    Request::Claim | Request::Release | Request::Read
                ));
                Some(for_the_library())
            }
            _ => None,
        }
    }
}

/// Returns the fault for the library's own requests during an outage. Server errors would lead to
/// the same outcome, but only after dozens of retries.
fn for_the_library() -> Fault {
    Fault::code("AccessDeniedException")
}

/// Returns whether a request looks like a retry of the first request. The bodies need not be equal,
/// because a retry may carry a new timestamp.
fn is_retry(sent: &Sent, first: &Sent, keys: &Keys) -> bool {
    let first_items = keys.items(first);
    let text = |sent: &Sent| {
        sent.partiql()
            .next()
            .map(|(.., statement)| statement["Statement"].clone())
    };
    let queue = &sent.body["QueueUrl"];
    let is_same_read = sent.is_read()
        && sent.operation == first.operation
        && sent.tables() == first.tables()
        && !sent.body["ExpressionAttributeValues"].is_null();
    is_same_read
        || without_token(sent) == without_token(first)
        || (queue.is_string() && *queue == first.body["QueueUrl"])
        || text(sent).is_some_and(|own| Some(own) == text(first))
        || keys
            .items(sent)
            .iter()
            .any(|item| first_items.contains(item))
}

/// Returns the members of a request's body without its client token, which is new when a handler
/// retries.
fn without_token(sent: &Sent) -> Vec<(&String, &Value)> {
    let members = sent.body.as_object().into_iter().flatten();
    let mut members: Vec<_> = members
        .filter(|(name, _)| *name != "ClientRequestToken")
        .collect();
    members.sort_by_key(|(name, _)| *name);
    members
}
