//! Keys that a JMESPath expression selects, with the functions that Powertools for AWS Lambda adds.
//!
//! The expression is parsed and checked once. Its syntax tree is then rewritten, so that a missing
//! part of a key, and `<` or `>` on strings, are errors (`functions.rs`), and only the needed parts of a
//! body are decoded (`narrow.rs`). For each message, it is evaluated on the SQS record that
//! `value.rs` builds.

mod functions;
mod narrow;
#[cfg(test)]
mod tests;
mod value;

use std::sync::{Arc, LazyLock};

use ::jmespath::ast::Ast;
use ::jmespath::{
    Context, ErrorReason, JmespathError, Rcvar, Runtime, RuntimeError, interpret, parse,
};

use super::extract::unusable;
use super::{Key, KeyKind};
use crate::error::{Error, ErrorKind};
use crate::json::{self, Scalar};
use crate::message::Delivery;
use crate::protocol::record_id::{FIX, join, missing_key, present};

/// The hint in the error for an expression that finds nothing. The expression may name a field of
/// the Lambda event that the crate does not provide, such as `awsRegion`.
const VISIBLE: &str = "the expression can use `messageId`, `attributes`, `messageAttributes`, \
                       `eventSourceARN` and `body`; the body is plain text without `powertools_json`";

const ATTRIBUTES: &str = "messageAttributes";

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut runtime = Runtime::new();
    runtime.register_builtin_functions();
    functions::register(&mut runtime);
    runtime
});

impl Key {
    /// Takes the key from the SQS message with a [JMESPath][spec] expression, as the
    /// `event_key_jmespath` of Powertools for AWS Lambda does.
    ///
    /// ```
    /// use lambda_idempotency::Key;
    ///
    /// let one_field = Key::jmespath("powertools_json(body).order_id")?;
    /// let two_fields = Key::jmespath("powertools_json(body).[tenant, order.id]")?;
    /// let attribute = Key::jmespath("messageAttributes.order.stringValue")?;
    /// # Ok::<(), lambda_idempotency::Error>(())
    /// ```
    ///
    /// The expression can use `messageId`, `body`, `attributes`, `messageAttributes` and
    /// `eventSourceARN`. `body` is a string, so parse it with `powertools_json(body)`. If you have
    /// set an [envelope](crate::Envelope), `body` is the message inside it. `messageId` is the
    /// [original message id](Delivery::identity).
    ///
    /// The expression must select a string, a number or a boolean, as for [`Key::body`]. It may
    /// also end with a list of such values, as `two_fields` does, which works like [`Key::parts`].
    /// The message has no key if the value, or one value of the list, is missing or `null`. If a
    /// part of your key is optional, write `not_null(x, 'null')`.
    ///
    /// The functions `powertools_base64` and `powertools_base64_gzip` decode a string into a
    /// string. Like `powertools_json`, they return `null` for `null`. `docs/limits.md` says how
    /// much they decompress.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the expression has a syntax
    /// error or calls an unknown function. The same error is returned if it selects something that
    /// changes with each delivery, such as the whole SQS record.
    ///
    /// # Mistakes that the crate does not detect
    ///
    /// - **Using a value that changes when the message is redelivered or redriven.** The message
    ///   then gets a new key and is processed again. Such values are `receiptHandle` and the
    ///   attributes `ApproximateReceiveCount`, `ApproximateFirstReceiveTimestamp`,
    ///   `MessageDeduplicationId`, `SenderId`, `SentTimestamp` and `SequenceNumber`. Only the first
    ///   two are sometimes detected. Send the value in the body instead. A key that selects all of
    ///   `messageAttributes` changes, too, because the `redrive` command adds an attribute.
    /// - **Putting a list such as `[tenant, id]` anywhere but at the end of the expression.** The
    ///   crate does not detect a blank value inside `join`, a missing value before `|` or `[]`, a
    ///   value that `[*]` leaves out, or an empty list as one of the values. All messages that lack
    ///   their id would then share a key.
    /// - **Putting `||` after a list,** as in `[a, b] || c`. The list is never false, so `c` is
    ///   never used. Put the `||` inside the list, as in `[a, b || c]`.
    /// - **Listing the fields of an object with `.*`, `keys` or `values` in a Powertools key.**
    ///   This crate sorts the fields and Powertools does not, so a message can miss its record or
    ///   find the record of another message. Select the fields by name, in the order in which the
    ///   producer sends them.
    ///
    /// # Edge cases
    ///
    /// - A selected number keeps all its digits, but comparisons and functions see it as a 64-bit
    ///   float. So `max` and `sort` can't distinguish ids of 2^53 and above. They fail on a number
    ///   that does not fit into 64 bits, or skip it.
    /// - With `serde_json/arbitrary_precision`, write a fraction in the expression as
    ///   `to_number('1.5')`. With that feature, `to_string` keeps a number as it was written.
    ///
    /// [spec]: https://jmespath.org/specification.html
    #[doc(alias = "event_key_jmespath")]
    pub fn jmespath(expression: &str) -> Result<Self, Error> {
        let expression = Expression::parse(expression).map_err(|fault| {
            Error::new(
                ErrorKind::Configuration,
                format!("the JMESPath expression {expression:?} can't be a key: {fault}"),
            )
        })?;
        Ok(Self(KeyKind::Jmespath(Arc::new(expression))))
    }
}

/// The JMESPath expression of a `Key::jmespath`, parsed and checked once and then evaluated for
/// each message.
pub(super) struct Expression {
    text: String,
    ast: Ast,
    /// Whether the expression may select message attributes without naming them. It would then also
    /// select the attributes that a redrive adds.
    has_all_attributes: bool,
}

/// Returns whether the expression ends in a list such as `[a, b]`. The elements of that list are
/// joined into one key, as with `Key::parts`.
fn selects_parts(ast: &Ast) -> bool {
    match ast {
        Ast::Subexpr { rhs, .. } => selects_parts(rhs),
        Ast::Or { lhs, rhs, .. } => selects_parts(lhs) && selects_parts(rhs),
        other => matches!(other, Ast::MultiList { .. }),
    }
}

impl Expression {
    /// Parses, checks and rewrites the expression. The error is the reason that `Key::jmespath`
    /// puts after "can't be a key:".
    fn parse(text: &str) -> Result<Self, String> {
        let ast = parse(text).map_err(|error| {
            let column = error.column + 1;
            format!("{} at column {column}", reason(&error))
        })?;
        let mut expression = Self {
            text: text.to_owned(),
            ast,
            has_all_attributes: false,
        };
        expression.check()?;
        functions::reject_ordered_strings(&mut expression.ast);
        functions::require_parts(&mut expression.ast);
        let paths = narrow::narrow(&mut expression.ast);
        expression.has_all_attributes = text.contains(ATTRIBUTES)
            && paths
                .iter()
                .any(|path| path.is_empty() || *path == [value::text(Some(ATTRIBUTES))]);
        if expression.has_all_attributes {
            tracing::warn!(
                "the JMESPath expression {text:?} may use all message attributes. The CLI's \
                 `redrive` adds an attribute, so a redriven message would get a new key and be \
                 processed again. Use the redrive of SQS, or select the attributes by name once no \
                 earlier message can arrive again. \
                 More: docs/changing.md#change-the-key-or-the-consumer"
            );
        }
        Ok(expression)
    }

    /// Evaluates the expression on two made-up deliveries of one message. That reveals a function
    /// call with the wrong number of arguments, and a key that would change with each delivery.
    fn check(&self) -> Result<(), String> {
        if let Some(name) = functions::unknown(&self.ast, &RUNTIME) {
            return Err(format!("there is no function {name:?}"));
        }
        let delivery = |count: &str| {
            let mut delivery = Delivery::with_body("{}");
            let fields = delivery.fields_mut();
            fields.message_id = Some("id".to_owned());
            fields.source_arn = Some("arn".to_owned());
            fields.receipt_handle = Some(count.to_owned());
            fields.system_attributes = [("ApproximateReceiveCount".into(), count.into())].into();
            delivery
        };
        match (self.search(&delivery("1")), self.search(&delivery("2"))) {
            (Ok(first), Ok(second)) if value::to_json(&first) != value::to_json(&second) => Err(
                "it selects something that is new on each delivery, such as the receipt handle or the \
                 receive count. Select a field of the body, an attribute or `messageId` instead"
                    .to_owned(),
            ),
            (Err(error), _) if is_wrong_call(&error) => Err(reason(&error)),
            _ => Ok(()),
        }
    }

    fn search(&self, delivery: &Delivery) -> Result<Rcvar, JmespathError> {
        let mut context = Context::new(&self.text, &RUNTIME);
        interpret(&value::record(delivery), &self.ast, &mut context)
    }

    /// Returns the selected value as JSON text. If the value or one of its parts is missing,
    /// returns the error for a missing key.
    pub(super) fn json(&self, delivery: &Delivery) -> Result<String, Error> {
        let missing = || missing_key(&format!("{} is missing or null ({VISIBLE})", self.place()));
        let found = self.search(delivery).map_err(|error| {
            if reason(&error) == functions::REQUIRED {
                return missing();
            }
            Error::new(
                ErrorKind::InvalidKey,
                format!(
                    "no idempotency key: the JMESPath expression {:?} can't be evaluated on the message \
                     ({}); {FIX}",
                    self.text,
                    reason(&error)
                ),
            )
        })?;
        if found.is_null() {
            return Err(missing());
        }
        Ok(value::to_json(&found))
    }

    /// Evaluates the expression on a delivery, and returns the text of the key. The values of a
    /// list such as `[tenant, id]` are joined into one text.
    pub(super) fn text(&self, delivery: &Delivery) -> Result<String, Error> {
        let json = self.json(delivery)?;
        let unreadable = |error: serde_json::Error| unusable(format!("{} ({error})", self.place()));
        let text = |value: json::Raw<'_>| match json::scalar(value).map_err(unreadable)? {
            Scalar::Text(text) => present(Some(text), &self.place()),
            Scalar::Null => present(None, &self.place()),
            Scalar::Container => Err(unusable(format!(
                "{} is an object or a list. Select its fields one by one, as in `[a, b]` or `[a, b || c]`",
                self.place()
            ))),
        };
        if selects_parts(&self.ast) {
            let parts: Vec<json::Raw<'_>> = serde_json::from_str(&json).map_err(unreadable)?;
            let texts: Vec<String> = parts.into_iter().map(text).collect::<Result<_, _>>()?;
            return Ok(join(&texts));
        }
        text(serde_json::from_str(&json).map_err(unreadable)?)
    }

    #[cfg(feature = "sqs-visibility")]
    pub(super) fn may_use_attribute(&self, name: &str) -> bool {
        self.has_all_attributes || (self.text.contains(ATTRIBUTES) && self.text.contains(name))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    fn place(&self) -> String {
        format!(
            "the value that the JMESPath expression {:?} selects",
            self.text
        )
    }
}

/// Returns whether the error comes from the expression itself, so that every message would cause
/// it.
fn is_wrong_call(error: &JmespathError) -> bool {
    matches!(
        error.reason,
        ErrorReason::Runtime(
            RuntimeError::TooManyArguments { .. }
                | RuntimeError::NotEnoughArguments { .. }
                | RuntimeError::InvalidSlice
        )
    )
}

/// Describes a JMESPath error in one line. The text may name types, but never a value from the
/// message.
fn reason(error: &JmespathError) -> String {
    match &error.reason {
        ErrorReason::Parse(reason) => reason.clone(),
        ErrorReason::Runtime(reason) => reason.to_string(),
    }
}
