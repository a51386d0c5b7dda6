//! Adds alternatives to a transaction, which are committed instead if a condition fails.
//!
//! The alternatives form a linked list: first those of `or_else`, then those of `if_stale`. This
//! module builds and checks the list. The engine decides which alternative to try.

use super::{MAX_ALTERNATIVES, Transaction, TransactionError, Write};

impl<R> Transaction<R> {
    /// Adds an alternative: a transaction that is committed instead of this one if a condition
    /// fails. For example, the alternative can record that an order was rejected.
    ///
    /// ```
    /// use lambda_idempotency::{Transaction, Update};
    ///
    /// let take_one = Update::of("stock")
    ///     .key("sku", "tea")
    ///     .set("quantity = quantity - :one")
    ///     .when("quantity >= :one")
    ///     .value(":one", 1);
    /// let reject = Transaction::new().put("rejected", serde_json::json!({ "order_id": "o-1" }));
    /// let transaction = Transaction::new().write(take_one).or_else(reject);
    /// # assert!(transaction.validate().is_ok());
    /// ```
    ///
    /// You can call this method several times. The crate tries the alternatives in order, and
    /// commits the first one whose conditions hold. It does so no matter which condition of this
    /// transaction has failed.
    ///
    /// An alternative can write or check the item whose condition has failed. It is then committed
    /// only while each condition that has failed on that item is still false. If another writer makes
    /// one true in between, the crate starts again with this transaction, without running the
    /// handler. After ten such restarts, the message fails with the reason `condition`.
    ///
    /// **This does not protect two puts without
    /// [`key_attributes`](crate::IdempotencyBuilder::key_attributes):** see
    /// `docs/effects.md#if-the-alternative-writes-the-same-item`.
    ///
    /// No `or_else` is committed if a version guard fails. Use [`if_stale`](Self::if_stale) for
    /// that case. Nor is one committed if an optimistic lock fails, such as that of a
    /// [`Snapshot`](crate::Snapshot), or if the crate detects that a condition is false only
    /// because an amount is stored as a string.
    ///
    /// # Edge cases
    ///
    /// A write in an alternative is sent with only its own condition if that is a version guard or an
    /// optimistic lock. The same applies if its own condition and the failed ones together exceed
    /// DynamoDB's limits of 4 KB and 300 operators.
    pub fn or_else(mut self, alternative: Transaction<R>) -> Self {
        self.check_if_stale_is_last(&alternative);
        self.append(alternative);
        self
    }

    /// Adds a transaction that is committed instead if a version guard fails, either in this
    /// transaction or in one of its alternatives. Use it for a write that an outdated message should
    /// make, too.
    ///
    /// ```
    /// use lambda_idempotency::Transaction;
    /// use serde_json::json;
    ///
    /// let order = json!({ "order_id": "o-1", "version": 2 });
    /// let history = Transaction::new().put("history", &order);
    /// let transaction = history
    ///     .clone()
    ///     .put_if_newer("orders", order, "version")
    ///     .if_stale(history);
    /// # assert!(transaction.validate().is_ok());
    /// ```
    ///
    /// If `instead` is committed, the message ends with the reason `alternative`, not `stale`.
    ///
    /// `instead` is also committed in two cases that would otherwise fail the message: if the item
    /// has the same version with different contents, and if one guard fails while another holds. With
    /// several guards, `Transaction::new()` therefore drops the writes that are not outdated, too. If
    /// a guard is false but the stored item proves nothing, or holds an earlier time in a finer unit, the
    /// message still fails: see `docs/outcomes.md#if-a-version-guard-proves-nothing`.
    ///
    /// Call this method only once, on the outermost transaction, and after any `or_else`.
    ///
    /// `instead` may have its own conditions and alternatives. If a version guard fails in
    /// `instead`, too, an outdated message ends as `stale` and nothing is written. Conditions that
    /// have failed before the guard do not restrict the writes of `instead`.
    pub fn if_stale(mut self, mut instead: Transaction<R>) -> Self {
        self.check_if_stale_is_last(&instead);
        let mut next = Some(&mut instead);
        while let Some(transaction) = next {
            transaction.is_if_stale = true;
            next = transaction.alternative.as_deref_mut();
        }
        self.append(instead);
        self
    }

    fn has_if_stale(&self) -> bool {
        self.chain().any(|transaction| transaction.is_if_stale)
    }

    /// Returns this transaction, followed by all its alternatives.
    pub(super) fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |next| next.alternative())
    }

    fn check_if_stale_is_last(&mut self, added: &Self) {
        if self.has_if_stale() || added.has_if_stale() {
            self.error.get_or_insert_with(|| {
                TransactionError::new(
                    "`if_stale` was called twice, before `or_else`, or on an alternative; call it once and last, on the \
                     outermost transaction",
                )
            });
        }
    }

    /// Appends `added` and its alternatives to this transaction's chain, which is the linked list
    /// of its alternatives.
    ///
    /// A chain that is too long is cut off one past `MAX_ALTERNATIVES`. Validation still rejects
    /// it, and a handler that calls `or_else` in a long loop does not take quadratic time.
    fn append(&mut self, added: Self) {
        let mut tail = &mut self.alternative;
        let mut added = Some(Box::new(added));
        for _ in 0..=MAX_ALTERNATIVES {
            if tail.is_none() {
                *tail = added.take();
            }
            match tail {
                Some(next) => tail = &mut next.alternative,
                None => return,
            }
        }
        *tail = None;
    }

    /// Rejects a transaction that has `if_stale` and conditions, but no version guard. Its author
    /// has probably forgotten to mark the guard, and `if_stale` could never be committed.
    pub(super) fn check_if_stale_has_guard(&self) -> Result<(), TransactionError> {
        if !self.has_if_stale() {
            return Ok(());
        }
        let before = self
            .chain()
            .take_while(|transaction| !transaction.is_if_stale);
        let mut conditional = before
            .flat_map(Self::writes)
            .filter(|write| write.has_condition())
            .peekable();
        if conditional.peek().is_some() && !conditional.any(Write::is_version_guard) {
            Err(TransactionError::new(
                "the transaction has `if_stale`, but none of its conditions is a version guard. Mark the version \
                 check with `stale_if_condition_fails`, or remove `if_stale`. \
                 More: docs/effects.md#ignore-outdated-messages",
            ))
        } else {
            Ok(())
        }
    }
}
