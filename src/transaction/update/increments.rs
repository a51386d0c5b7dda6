//! The increments of an `Update`, and the sum of several updates that consist of nothing else.

use aws_sdk_dynamodb::types::AttributeValue;
use serde::Serialize;

use super::Update;
use crate::transaction::amounts::Amounts;
use crate::transaction::convert::to_value;
use crate::transaction::write::Write;

impl Update {
    /// Adds `amount` to a counter. The amount may be negative, and a counter that does not exist
    /// yet starts at zero.
    ///
    /// ```
    /// let update = lambda_idempotency::Update::of("products")
    ///     .key("sku", "tea")
    ///     .increment("sold", 3)
    ///     .increment("orders", 1);
    /// # assert!(lambda_idempotency::Transaction::new().write(update).validate().is_ok());
    /// ```
    ///
    /// `attribute` is the name of a top-level attribute. It may contain any character, so
    /// `stats.views` is one name and not a path. Two increments of one attribute add up. Wrap a
    /// decimal type or a 128-bit integer in [`Number`](crate::Number).
    ///
    /// With [`group`](crate::SqsService::group) and on streams, several messages share one
    /// transaction. If their updates of an item have only increments and no condition, the crate
    /// writes the item once, with the exact sum. The table's stream then shows one change for all
    /// these messages. If you need a change for each message, use [`add`](Self::add). The manual
    /// has more in `docs/contention.md`.
    pub fn increment(mut self, attribute: impl AsRef<str>, amount: impl Serialize) -> Self {
        // The errors leave out the attribute's name, because it often comes from the message.
        let fault = match to_value(amount) {
            _ if attribute.as_ref().is_empty() => "names no attribute",
            Ok(AttributeValue::N(amount)) => match self.increments.add(attribute.as_ref(), &amount)
            {
                Some(()) => return self,
                None => "has an amount that DynamoDB can't hold, such as NaN or one of 39 digits",
            },
            Ok(_) => "has an amount that is not a number; wrap a decimal type in `Number`",
            Err(error) => &format!("has an amount that can't be serialized: {error}"),
        };
        self.fail(|| format!("its `increment` {fault}"));
        self
    }

    /// Turns the increments into `ADD` clauses. Returns them, too, if they can be summed with those
    /// of other updates.
    pub(super) fn with_increments_as_clauses(mut self) -> (Self, Option<Amounts>) {
        let increments = std::mem::take(&mut self.increments);
        let can_be_summed =
            self.conditions.is_empty() && self.clauses.iter().all(|(_, texts)| texts.is_empty());
        for (number, (attribute, amount)) in increments.iter().enumerate() {
            let name = format!("#increment{number}");
            let value = format!(":increment{number}");
            self = self
                .add(format!("{name} {value}"))
                .name(name, attribute)
                .with_value(value, Ok(AttributeValue::N(amount.clone())));
        }
        (self, can_be_summed.then_some(increments))
    }
}

impl Write {
    /// Returns whether the write has only increments, and no condition.
    pub(crate) fn can_be_summed(&self) -> bool {
        self.increments.is_some()
    }

    /// Returns one write with the effect of all these writes, which increment the same item.
    /// Returns `None` if a sum does not fit into a number.
    pub(crate) fn sum<'w>(writes: impl Iterator<Item = &'w Self>) -> Option<Self> {
        let mut writes = writes.peekable();
        let first = writes.peek()?;
        let mut sum = Update::of(first.table());
        sum.key = first.key()?.clone();
        for write in writes {
            for (attribute, amount) in write.increments.as_ref()?.iter() {
                sum.increments.add(attribute, amount)?;
            }
        }
        Some(sum.into())
    }
}
