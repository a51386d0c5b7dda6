//! The ways to handle a payment: with the library, and by hand.

use anyhow::anyhow;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::config::retry::RetryConfig;
use lambda_idempotency::{HandlerError, Key, Message, Transaction, Update};
use lambda_idempotency_testing::{Sandbox, sqs};
use payments::{Payment, Provider};

use crate::by_hand::{self, Marker};
use crate::scenes::{INVOCATION, payment};
use crate::tables::{ACCOUNTS, CHARGES};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Design {
    MarkFirst,
    ChargeFirst,
    Transaction,
    PlainCall,
    CallWithKey,
    Step,
}

impl Design {
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::MarkFirst => "Mark done, then pay",
            Self::ChargeFirst => "Pay, then mark done",
            Self::Transaction => "Both in one transaction",
            Self::PlainCall => "Call without a key",
            Self::CallWithKey => "Call with a key",
            Self::Step => "Step: key and kept result",
        }
    }

    pub(super) fn is_library(self) -> bool {
        matches!(self, Self::Transaction | Self::Step)
    }

    /// Returns the number of its request at each place of its scene.
    pub(super) fn requests(self) -> &'static [Option<usize>] {
        match self {
            Self::MarkFirst | Self::ChargeFirst => &[Some(0), Some(1), Some(2)],
            Self::Transaction => &[Some(0), Some(1), Some(1)],
            Self::PlainCall | Self::CallWithKey => &[Some(0), None, Some(1), None, Some(2)],
            Self::Step => &[Some(0), Some(1), Some(2), Some(3), Some(4)],
        }
    }

    /// Hands the message to a new function, and returns whether that acknowledges it.
    pub(super) async fn invoke(self, lab: &Sandbox, receive: u32) -> anyhow::Result<bool> {
        if self.is_library() {
            return self.with_library(lab, receive).await;
        }
        let client = lab.client();
        let payment: Payment = serde_json::from_value(payment("p-1"))?;
        let effect = async {
            let key = match self {
                Self::CallWithKey => payment.id.clone(),
                // Without a key, each call is a new charge.
                Self::PlainCall => format!("call-{receive}"),
                _ => return by_hand::charge(&client, &payment).await,
            };
            let charged = provider(lab).charge(&payment, key).await;
            charged.map(drop).map_err(|error| anyhow!("{error}"))
        };
        let marker = match self {
            Self::MarkFirst => Marker::Before,
            _ => Marker::After,
        };
        Ok(by_hand::once(&client, &payment, marker, Box::pin(effect))
            .await
            .is_ok())
    }

    async fn with_library(self, lab: &Sandbox, receive: u32) -> anyhow::Result<bool> {
        let (builder, provider) = match self {
            Self::Step => (lab.idempotency().strict_steps(), Some(provider(lab))),
            _ => (lab.idempotency(), None),
        };
        let handler = move |message: Message<Payment>| handle(message, provider.clone());
        let service = builder.build()?.sqs(handler).key(Key::body("/payment_id")?);
        let batch = sqs::batch([sqs::json(&payment("p-1")).with_id("m-1").record(receive)]);
        let context = sqs::context(lab.now() + INVOCATION);
        Ok(service
            .process(batch, &context)
            .await?
            .batch_item_failures
            .is_empty())
    }
}

async fn handle(
    message: Message<Payment>,
    provider: Option<Provider>,
) -> Result<Transaction, HandlerError> {
    let payment = &message.body;
    if let Some(provider) = provider {
        message
            .step("charge", |key| provider.charge(payment, key))
            .await?;
        return Ok(Transaction::new());
    }
    let account = Update::of(ACCOUNTS).key("id", &payment.account);
    Ok(Transaction::new().write(
        account
            .add("balance :amount")
            .value(":amount", payment.amount),
    ))
}

/// Returns the client of another company, which repeats no call on its own.
fn provider(lab: &Sandbox) -> Provider {
    let config = lab.client().config().to_builder();
    let config = config.retry_config(RetryConfig::disabled()).build();
    Provider::new(Client::from_conf(config), CHARGES)
}
