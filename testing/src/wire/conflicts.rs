//! Imitates DynamoDB's transaction conflicts, which no emulator produces. While a transaction is
//! running, any other write or transaction on one of its items is rejected.
//!
//! <https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/transaction-apis.html#transaction-conflict-handling>

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value, json};

use super::fault::error;
use super::keys::{ItemKey, Keys};
use super::request::Sent;

/// The items of running transactions.
#[derive(Clone, Default)]
pub(super) struct Conflicts(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    are_shown: bool,
    held: HashSet<ItemKey>,
    rejected: u32,
}

/// Holds the items of a running transaction until it is dropped. For any other request, it holds no
/// items.
pub(super) struct UnderWay {
    conflicts: Conflicts,
    items: Vec<ItemKey>,
}

impl Conflicts {
    pub(super) fn show(&self) {
        self.state().are_shown = true;
    }

    /// Returns how many requests were rejected.
    pub(super) fn rejected(&self) -> u32 {
        self.state().rejected
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a request, or returns DynamoDB's error if a running transaction holds one of its
    /// items.
    pub(super) fn begin(&self, sent: &Sent, keys: &Keys) -> Result<UnderWay, Value> {
        let mut state = self.state();
        let mut under_way = UnderWay {
            conflicts: self.clone(),
            items: Vec::new(),
        };
        if !state.are_shown {
            return Ok(under_way);
        }
        match sent.operation.as_str() {
            "TransactWriteItems" => {
                let items: Vec<_> = sent
                    .actions()
                    .into_iter()
                    .map(|write| keys.item(write))
                    .collect();
                if items.iter().flatten().any(|item| state.held.contains(item)) {
                    state.rejected += 1;
                    let reason = |item: &Option<ItemKey>| match item {
                        Some(item) if state.held.contains(item) => {
                            json!({ "Code": "TransactionConflict" })
                        }
                        _ => json!({ "Code": "None" }),
                    };
                    let reasons: Vec<Value> = items.iter().map(reason).collect();
                    let mut rejection = error("TransactionCanceledException");
                    rejection["CancellationReasons"] = reasons.into();
                    return Err(rejection);
                }
                under_way.items = items.into_iter().flatten().collect();
                state.held.extend(under_way.items.iter().cloned());
            }
            "PutItem" | "UpdateItem" | "DeleteItem"
                if keys
                    .item(&sent.body)
                    .is_some_and(|item| state.held.contains(&item)) =>
            {
                state.rejected += 1;
                return Err(error("TransactionConflictException"));
            }
            _ => {}
        }
        Ok(under_way)
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        if !self.items.is_empty() {
            let mut state = self.conflicts.state();
            for item in &self.items {
                state.held.remove(item);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Request;

    #[test]
    fn a_transaction_and_a_write_meet_on_an_item_until_the_transaction_ends() {
        let conflicts = Conflicts::default();
        let sent = |operation: &str, body: &Value| Sent {
            operation: operation.to_owned(),
            body: body.clone(),
            request: Request::Other,
            fault: None,
            may_retry: false,
            is_by_version: false,
        };
        let begin = |sent: &Sent| conflicts.begin(sent, &Keys::default());
        let transaction = |body: &Value| begin(&sent("TransactWriteItems", body));
        let put = |table: &str| json!({ "TableName": table, "Item": { "id": { "S": "1" } } });
        let both = json!({ "TransactItems": [{ "Put": put("a") }, { "Put": put("b") }] });
        assert!(transaction(&both).is_ok());
        conflicts.show();
        let under_way = transaction(&both).ok().unwrap();
        let other = json!({ "TransactItems": [{ "Put": put("c") }, { "Put": put("b") }] });
        let rejection = transaction(&other).err().unwrap();
        let reasons = &rejection["CancellationReasons"];
        assert_eq!(reasons[0]["Code"], "None");
        assert_eq!(reasons[1]["Code"], "TransactionConflict");
        let rejection = begin(&sent("PutItem", &put("a"))).err().unwrap();
        let code = rejection["__type"].as_str().unwrap();
        assert!(code.ends_with("#TransactionConflictException"), "{code}");
        assert!(begin(&sent("PutItem", &put("c"))).is_ok());
        drop(under_way);
        assert!(begin(&sent("PutItem", &put("a"))).is_ok());
        assert!(transaction(&other).is_ok());
        assert_eq!(conflicts.rejected(), 2);
    }
}
