//! Faults of single requests, which no emulator produces.

use std::time::Duration;

use serde_json::{Value, json};

/// Something that goes wrong with one request. Inject it with
/// [`Sandbox::fail`](crate::Sandbox::fail).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Fault {
    /// The connection breaks before the request is sent.
    Reset,
    /// The connection is refused.
    Refused,
    /// The request is applied, and the connection breaks before the response arrives.
    LostReply,
    /// The connection breaks, and the request is held back until
    /// [`Wire::deliver_late`](super::Wire::deliver_late) sends it.
    Late,
    /// DynamoDB throttles the request.
    Throttled,
    /// DynamoDB rejects the write because another transaction is using one of its items.
    Conflict,
    /// DynamoDB responds with an internal error, and has applied nothing.
    ServerError,
    /// The request is not sent; this response is returned instead.
    Answer(u16, Value),
    /// The request is applied; this response is returned instead of the real one.
    AnswerInstead(u16, Value),
    /// The request is applied, this much time passes, and then its response arrives.
    LateAnswer(Duration),
    /// The request is not sent, no response arrives, and this much time passes. Choose a time that
    /// is longer than the invocation, because the sandbox's client only gives up on a request after
    /// a real minute.
    Silence(Duration),
    /// The request is applied, no response arrives, and this much time passes.
    AppliedThenSilence(Duration),
    /// The request is sent once this much time has passed. Another task must advance the clock.
    SlowToArrive(Duration),
    /// The request is applied, and its response arrives once this much time has passed. Another
    /// task must advance the clock.
    SlowToAnswer(Duration),
    /// The process ends before it sends the request.
    CrashBefore,
    /// The process ends after the request is applied, before it gets the response.
    CrashAfter,
    /// The process pauses before it sends the request, until you call
    /// [`Wire::resume`](super::Wire::resume).
    Stall,
    /// A `BatchWriteItem` or `BatchGetItem` succeeds, and returns all of its entries as
    /// unprocessed. A `SendMessageBatch` or `BatchExecuteStatement` returns them as failed. Any
    /// other request is throttled.
    Unprocessed,
    /// Like [`Unprocessed`](Self::Unprocessed), but the first entry is processed. Over `https:`, no
    /// entry is processed, because the test kit cannot change a signed request.
    PartlyProcessed,
    /// Like [`PartlyProcessed`](Self::PartlyProcessed), but all entries are processed except the
    /// entry at this index. If the request has several tables, their entries are counted in the
    /// order of the tables' names.
    UnprocessedEntry(usize),
    /// The request is slow. The process's other requests overtake it, and the process ends before
    /// it arrives.
    CrashWhileOvertaken,
    /// A `BatchGetItem` returns its items in reverse order. DynamoDB does not guarantee any order.
    Reordered,
    /// The request is not sent, and this much time passes. Then it fails permanently, unless a
    /// deadline has ended the wait.
    Hang(Duration),
    /// The request is applied, and this much time passes. Then its response arrives, unless a
    /// deadline has ended the wait.
    AppliedThenHang(Duration),
    /// The request, or each statement of its batch, exceeds the provisioned capacity. SQS returns
    /// `RequestThrottled`.
    OverCapacity,
    /// A transaction is canceled with this code for the action at this index, or for its last
    /// action if it has fewer. Any other request is throttled.
    CanceledAt(usize, &'static str),
}

impl Fault {
    /// Returns a DynamoDB error with this code. Its status is 500 for `InternalServerError`, and
    /// otherwise 400. For others, use [`Answer`](Self::Answer).
    pub fn code(code: &str) -> Self {
        let status = if code == "InternalServerError" {
            500
        } else {
            400
        };
        Self::Answer(status, error(code))
    }

    /// Returns a canceled transaction with these reasons.
    pub fn canceled(codes: &[&str]) -> Self {
        let reasons: Vec<Value> = codes.iter().map(|code| json!({ "Code": code })).collect();
        let mut body = error("TransactionCanceledException");
        body["CancellationReasons"] = reasons.into();
        Self::Answer(400, body)
    }

    /// Returns a canceled transaction with this item in the first reason.
    pub fn record_refused(item: Value) -> Self {
        let mut body = error("TransactionCanceledException");
        body["CancellationReasons"] =
            json!([{ "Code": "ConditionalCheckFailed", "Item": item }, { "Code": "None" }]);
        Self::Answer(400, body)
    }
}

pub(crate) fn error(code: &str) -> Value {
    json!({
        "__type": format!("com.amazonaws.dynamodb.v20120810#{code}"),
        "message": format!("injected {code}"),
    })
}
