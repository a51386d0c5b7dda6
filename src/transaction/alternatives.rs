//! The chain of a transaction's alternatives: those of `or_else`, and then those of `if_stale`.

use super::{MAX_ALTERNATIVES, Transaction, TransactionError, Write};

impl<R> Transaction<R> {
    /// Adds an alternative, committed instead if a condition of these writes fails: for example a
    /// transaction that records a declined payment.
    ///
    /// Each further call adds an alternative at the end of the chain. It is committed if a condition
    /// of the alternative before it fails too. For a version guard, use [`if_stale`](Self::if_stale).
    ///
    /// ```
    /// # use lambda_idempotency::Transaction;
    /// # let [from_stock, from_reserve, declined] = [(); 3].map(|()| Transaction::new());
    /// let transaction = from_stock.or_else(from_reserve).or_else(declined);
    /// # assert!(transaction.alternative().unwrap().alternative().is_some());
    /// ```
    pub fn or_else(mut self, alternative: Transaction<R>) -> Self {
        self.check_place_of_if_stale(&alternative);
        self.append(alternative);
        self
    }

    /// Adds what is committed instead if a version guard fails, here or in an alternative: for example a refund of
    /// what a step has charged. The message then ends as after any alternative, and not as `stale`.
    ///
    /// Call it once and last, on the outermost transaction. It is refused after conditions of which none is a guard.
    /// `instead` may have conditions and alternatives of its own. If a guard fails in it, too, the
    /// message is `stale` and writes nothing.
    ///
    /// ```
    /// # use lambda_idempotency::Transaction;
    /// # let [paid, sold_out, refund] = [(); 3].map(|()| Transaction::new());
    /// let transaction = paid.or_else(sold_out).if_stale(refund);
    /// ```
    pub fn if_stale(mut self, mut instead: Transaction<R>) -> Self {
        self.check_place_of_if_stale(&instead);
        let mut next = Some(&mut instead);
        while let Some(one) = next {
            one.is_if_stale = true;
            next = one.alternative.as_deref_mut();
        }
        self.append(instead);
        self
    }

    fn has_if_stale(&self) -> bool {
        self.chain().any(|one| one.is_if_stale)
    }

    pub(super) fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |next| next.alternative())
    }

    fn check_place_of_if_stale(&mut self, added: &Self) {
        if self.has_if_stale() || added.has_if_stale() {
            self.error.get_or_insert_with(|| {
                TransactionError::new(
                    "`if_stale` was called twice, before `or_else`, or on an alternative; call it once and last, on the \
                     outermost transaction",
                )
            });
        }
    }

    /// Extends the chain. Of one that is too long, only enough is kept to refuse it, so that no call takes long.
    fn append(&mut self, added: Self) {
        let (mut end, mut added) = (&mut self.alternative, Some(Box::new(added)));
        for _ in 0..=MAX_ALTERNATIVES {
            if end.is_none() {
                *end = added.take();
            }
            match end {
                Some(next) => end = &mut next.alternative,
                None => return,
            }
        }
        *end = None;
    }

    pub(super) fn check_guard_of_if_stale(&self) -> Result<(), TransactionError> {
        if !self.has_if_stale() {
            return Ok(());
        }
        let before = self.chain().take_while(|one| !one.is_if_stale);
        let mut conditional = before
            .flat_map(Self::writes)
            .filter(|write| write.has_condition())
            .peekable();
        match conditional.peek().is_some() && !conditional.any(Write::is_version_guard) {
            true => Err(TransactionError::new(
                "`if_stale` follows conditions, and none is a version guard; mark it with `stale_if_condition_fails`, \
                 or leave `if_stale` out",
            )),
            false => Ok(()),
        }
    }
}
