//! The steps of the payments, as the network sees them: what a request does, and which calls to the
//! provider were in vain.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use lambda_idempotency_testing as kit;
use serde_json::Value;

use crate::payments::Payment;
use crate::store::{CHARGES, IDEMPOTENCY, OUTBOX};

/// The end of the URL of the warehouse's queue.
pub(crate) const SHIPPING: &str = "/shipping";

/// The requests of a message, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// Takes the message's key.
    Claim,
    /// Charges the customer.
    Call,
    /// Records the charge as the step's result.
    Recording,
    /// Applies the writes, and completes the record.
    Commit,
    /// Commits with a row of the outbox.
    Confirmation,
    /// Sends messages to the warehouse.
    Send,
    /// Deletes rows of the outbox.
    Removal,
}

/// A request to the store or to SQS.
pub(crate) struct Request {
    /// None for any other, such as the release of a key.
    pub(crate) part: Option<Part>,
    /// Serves several messages.
    pub(crate) is_shared: bool,
    pub(crate) body: Value,
}

impl Request {
    pub(crate) fn read(target: &str, body: &[u8]) -> Self {
        // `DynamoDB_20120810.PutItem`
        let operation = target.rsplit('.').next().unwrap_or_default();
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let actions = || body["TransactItems"].as_array().into_iter().flatten();
        let has_row = actions().any(|action| action["Put"]["TableName"] == OUTBOX);
        let queue = body["QueueUrl"].as_str().unwrap_or_default();
        // Only the name of a step, which is written before its call, needs the claim.
        let is_name = body["ExpressionAttributeValues"][":token"].is_object();
        let part = match kit::Request::classify(operation, &body, IDEMPOTENCY) {
            kit::Request::Claim => Some(Part::Claim),
            kit::Request::Step if is_name => None,
            kit::Request::Step => Some(Part::Recording),
            kit::Request::Commit if has_row => Some(Part::Confirmation),
            kit::Request::Commit => Some(Part::Commit),
            _ if body["TableName"] == CHARGES => Some(Part::Call),
            _ if queue.ends_with(SHIPPING) => Some(Part::Send),
            _ if body["RequestItems"][OUTBOX].is_array() => Some(Part::Removal),
            _ => None,
        };
        let completed = actions().filter(|action| action["Update"]["TableName"] == IDEMPOTENCY);
        Self {
            part,
            is_shared: completed.count() > 1 || inserts(&body).count() > 1,
            body,
        }
    }

    /// Returns the tokens of the claims in this request.
    fn tokens(&self) -> impl Iterator<Item = &str> {
        let alone = [
            &self.body["ExpressionAttributeValues"][":token"],
            &self.body["Item"]["claim_token"],
        ];
        let tokens = alone
            .into_iter()
            .chain(inserts(&self.body).map(inserted_token));
        tokens.filter_map(|token| token["S"].as_str())
    }
}

/// Returns the statements of a request that claims for several messages.
fn inserts(body: &Value) -> impl Iterator<Item = &Value> {
    body["Statements"].as_array().into_iter().flatten()
}

/// Returns the token in `INSERT INTO "table" VALUE {'id': ?, 'claim_token': ?, …}`.
fn inserted_token(insert: &Value) -> &Value {
    let names = insert["Statement"].as_str().unwrap_or_default();
    let mut names = names.split('\'').skip(1).step_by(2);
    let at = names.position(|name| name == "claim_token");
    at.map_or(&Value::Null, |at| &insert["Parameters"][at])
}

/// All steps of a run.
#[derive(Default)]
pub(crate) struct Steps(Mutex<State>);

#[derive(Default)]
struct State {
    /// The invocation that has claimed with this token.
    claims: HashMap<String, usize>,
    /// By the payment's id.
    charged: HashMap<String, Charged>,
}

#[derive(Default)]
struct Charged {
    calls: usize,
    /// The attempts that have recorded a result while they held the key.
    recorded: BTreeSet<String>,
}

impl Steps {
    /// Notes a request that is on its way to the store.
    pub(crate) fn sent(&self, invocation: usize, request: &Request) {
        let (mut state, body) = (self.state(), &request.body);
        let text = |value: &Value| value["S"].as_str().unwrap_or_default().to_owned();
        match request.part {
            Some(Part::Claim) => {
                for token in request.tokens() {
                    state.claims.insert(token.to_owned(), invocation);
                }
            }
            Some(Part::Call) => {
                let payment = text(&body["ExpressionAttributeValues"][":payment_id"]);
                state.charged.entry(payment).or_default().calls += 1;
            }
            _ => {}
        }
    }

    /// Notes that the store has applied a request. `answer` is its response.
    pub(crate) fn applied(&self, invocation: usize, request: &Request, answer: &[u8]) {
        if request.part != Some(Part::Recording) {
            return;
        }
        let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
        let Some(holder) = answer["Attributes"]["claim_token"]["S"].as_str() else {
            return;
        };
        let record = request.body["Key"]["id"]["S"].as_str().unwrap_or_default();
        let payment = record.rsplit('#').next().unwrap_or_default();
        let mut state = self.state();
        if state.claims.get(holder) == Some(&invocation) {
            let charged = state.charged.entry(payment.to_owned()).or_default();
            charged.recorded.insert(holder.to_owned());
        }
    }

    /// Counts the calls for a payment whose attempt ended before it had recorded the result.
    pub(crate) fn in_vain(&self, payment: Payment) -> usize {
        let state = self.state();
        let charged = state.charged.get(&payment.id());
        charged.map_or(0, |charged| {
            charged.calls.saturating_sub(charged.recorded.len())
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn request(body: &Value) -> Request {
        Request::read("DynamoDB_20120810.UpdateItem", body.to_string().as_bytes())
    }

    /// Claims, calls, and records if the answer names the token of a holder.
    fn attempt(steps: &Steps, invocation: usize, token: &str, holder: Option<&str>) {
        let claim = request(&json!({
            "TableName": IDEMPOTENCY, "UpdateExpression": "SET #steps = :empty",
            "ExpressionAttributeValues": { ":token": { "S": token } },
        }));
        let call = request(&json!({
            "TableName": CHARGES, "ExpressionAttributeValues": { ":payment_id": { "S": "p-7" } },
        }));
        let recording = request(&json!({
            "TableName": IDEMPOTENCY, "Key": { "id": { "S": "payments#p-7" } },
            "UpdateExpression": "SET #steps.#name = :result",
        }));
        let parts = [&claim, &call, &recording].map(|request| request.part);
        assert_eq!(parts, [Part::Claim, Part::Call, Part::Recording].map(Some));
        steps.sent(invocation, &claim);
        steps.sent(invocation, &call);
        if let Some(holder) = holder {
            let answer = json!({ "Attributes": { "claim_token": { "S": holder } } });
            steps.applied(invocation, &recording, answer.to_string().as_bytes());
        }
    }

    #[test]
    fn a_request_that_claims_for_several_messages_names_each_token() {
        let insert = |token| {
            json!({
                "Statement": "INSERT INTO \"idempotency\" VALUE {'id': ?, 'claim_token': ?, 'steps': ?}",
                "Parameters": [{ "S": "payments#p-7" }, { "S": token }, { "M": {} }],
            })
        };
        let body = json!({ "Statements": [insert("a"), insert("b")] }).to_string();
        let target = "DynamoDB_20120810.BatchExecuteStatement";
        let request = Request::read(target, body.as_bytes());
        assert_eq!(request.part, Some(Part::Claim));
        assert!(request.is_shared);
        assert_eq!(request.tokens().collect::<Vec<_>>(), ["a", "b"]);
    }

    #[test]
    fn a_call_is_in_vain_unless_its_own_attempt_records_it() {
        let steps = Steps::default();
        attempt(&steps, 1, "a", None);
        assert_eq!(steps.in_vain(Payment(7)), 1);
        attempt(&steps, 2, "b", Some("b"));
        assert_eq!(steps.in_vain(Payment(7)), 1);
        attempt(&steps, 3, "c", Some("b"));
        assert_eq!(steps.in_vain(Payment(7)), 2);
        assert_eq!(steps.in_vain(Payment(8)), 0);
    }
}
