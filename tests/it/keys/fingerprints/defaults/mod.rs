//! A known key with another body, under the defaults. Each story runs in each mode that has records.

#[cfg(all(feature = "kafka", feature = "kinesis"))]
mod aws_events;
mod fifo;

use std::time::Duration;

use lambda_idempotency::{
    Claim, Delivery, Envelope, ErrorKind, HandlerError, IdempotencyBuilder, Key, Message, Outcome,
    Reason, Retention, SqsService, Transaction, Update,
};
use lambda_idempotency_testing::{Sandbox, SqsMessage, TestError, sqs};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::End::{Completed, Duplicate, Mismatch};
use crate::support::Logs;

const DAY: Duration = Duration::from_hours(24);

#[derive(Deserialize)]
#[expect(dead_code, reason = "the fields only have to be read")]
pub struct Payment {
    id: String,
    amount: u64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum End {
    Completed,
    Duplicate,
    Mismatch,
}

/// A table, and the mode of the functions on it.
pub struct Shop {
    pub sandbox: Sandbox,
    claim: Claim,
    is_grouped: bool,
}

impl Shop {
    pub async fn new(claim: Claim, is_grouped: bool) -> Result<Self, TestError> {
        let sandbox = Sandbox::builder()
            .table("totals", ["id"])
            .table("parked", ["id"]);
        Ok(Self {
            sandbox: sandbox.start_embedded().await?,
            claim,
            is_grouped,
        })
    }

    async fn in_each_mode() -> Result<Vec<Self>, TestError> {
        let mut shops = Vec::new();
        for claim in [Claim::First, Claim::AtCommit] {
            for is_grouped in [false, true] {
                shops.push(Self::new(claim, is_grouped).await?);
            }
        }
        Ok(shops)
    }

    pub fn builder(&self) -> IdempotencyBuilder {
        self.sandbox.idempotency().claim(self.claim)
    }

    /// Returns a service that reads bodies as `B`, and counts the messages that take effect.
    fn service<B: DeserializeOwned + Send + 'static>(&self) -> SqsService<B> {
        self.keyed(self.builder().build().unwrap().sqs(count))
    }

    pub fn keyed<B>(&self, service: SqsService<B>) -> SqsService<B> {
        let service = service.key(Key::body("/id").unwrap());
        match self.is_grouped {
            true => service.group(Duration::from_millis(20)),
            false => service,
        }
    }

    /// Delivers these messages one after another.
    pub async fn ends<B: Send + 'static, const N: usize>(
        &self,
        service: &SqsService<B>,
        messages: [SqsMessage; N],
    ) -> Vec<End> {
        let mut ends = Vec::new();
        for message in messages {
            let delivered = self.sandbox.deliver(service, [&message]).await;
            let report = &delivered.reports()[0];
            ends.push(match (report.outcome, report.reason) {
                (Outcome::Completed, None) => Completed,
                (Outcome::Duplicate, None) => Duplicate,
                (Outcome::Failed, Some(Reason::PayloadMismatch)) => Mismatch,
                _ => panic!("{report:?}"),
            });
        }
        ends
    }

    pub async fn error<B: Send + 'static>(
        &self,
        service: &SqsService<B>,
        message: SqsMessage,
    ) -> String {
        let delivered = self.sandbox.deliver(service, [&message]).await;
        delivered.reports()[0].error.clone().unwrap()
    }

    async fn effects(&self) -> u64 {
        let totals: Vec<Value> = self.sandbox.items("totals").await.unwrap();
        totals[0]["effects"].as_u64().unwrap()
    }
}

pub async fn count<B>(_: Message<B>) -> Result<Transaction, HandlerError> {
    let total = Update::of("totals").key("id", "all");
    Ok(Transaction::new().write(total.increment("effects", 1)))
}

pub fn body(amount: u64, sent_at: u64) -> Value {
    json!({ "id": "p-1", "amount": amount, "sent_at": sent_at })
}

pub fn payment(amount: u64, sent_at: u64) -> SqsMessage {
    sqs::json(&body(amount, sent_at))
}

pub fn event(detail_type: &str, detail: Value) -> SqsMessage {
    sqs::json(&json!({ "id": "e", "detail-type": detail_type, "source": "shop", "detail": detail }))
}

#[tokio::test]
async fn a_correction_fails_and_a_resend_with_an_unread_timestamp_does_not() -> Result<(), TestError>
{
    for shop in Shop::in_each_mode().await? {
        let respelled = sqs::text(r#"{ "amount": 40, "id": "p\u002d1" }"#);
        let with_attribute = payment(40, 1).attribute("Trace", "t-2");
        let messages = [
            payment(40, 1),
            payment(40, 2),
            respelled,
            with_attribute,
            payment(50, 1),
        ];
        let ends = shop.ends(&shop.service::<Payment>(), messages).await;
        assert_eq!(ends, [Completed, Duplicate, Duplicate, Duplicate, Mismatch]);
        assert_eq!(shop.effects().await, 1);
    }
    Ok(())
}

#[tokio::test]
async fn a_correction_in_the_same_batch_fails_also_with_a_cache() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = shop
            .builder()
            .cache_completed(10)
            .build()?
            .sqs(count::<Payment>);
        let batch = [payment(40, 1), payment(50, 1), payment(40, 2)];
        let delivered = shop.sandbox.deliver(&shop.keyed(service), &batch).await;
        delivered.assert(&[Outcome::Completed, Outcome::Failed, Outcome::Duplicate]);
    }
    Ok(())
}

#[tokio::test]
async fn each_key_of_the_producer_is_compared() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = || shop.service::<Payment>();
        let services = [
            service().key_by(|_| "by".to_owned()),
            service().key(Key::attribute("Id")),
            service().key(Key::from_fn(|_| "fn".to_owned())),
            service().key(Key::parts([Key::body("/id")?, Key::attribute("Id")])),
        ];
        for service in services {
            let messages = [40, 50].map(|amount| payment(amount, 1).attribute("Id", "a"));
            assert_eq!(shop.ends(&service, messages).await, [Completed, Mismatch]);
        }
    }
    Ok(())
}

#[tokio::test]
async fn nothing_is_compared_for_an_id_of_aws_a_short_retention_or_a_pointer()
-> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let by_id = shop.service::<Payment>().key(Key::message_id());
        let messages = [40, 50].map(|amount| payment(amount, 1).with_id("m"));
        assert_eq!(shop.ends(&by_id, messages).await, [Completed, Duplicate]);

        let fortnight = Retention::days(14).as_secs();
        for (seconds, second) in [(fortnight - 1, Duplicate), (fortnight, Mismatch)] {
            let builder = shop.builder().consumer(seconds.to_string());
            let idempotency = builder.retention(Duration::from_secs(seconds)).build()?;
            let service = shop.keyed(idempotency.sqs(count::<Payment>));
            let ends = shop.ends(&service, [payment(40, 1), payment(50, 1)]).await;
            assert_eq!(ends, [Completed, second]);
        }

        let of_pointers = shop
            .builder()
            .build()?
            .sqs_with(|_: &Delivery| Ok(()), count);
        let pointers = ["first", "second"].map(|object| {
            let class = "software.amazon.payloadoffloading.PayloadS3Pointer";
            sqs::json(&json!([class, { "s3BucketName": "b", "s3Key": object }]))
                .attribute("Id", "a")
        });
        let ends = shop
            .ends(&of_pointers.key(Key::attribute("Id")), pointers)
            .await;
        assert_eq!(ends, [Completed, Duplicate]);
    }
    Ok(())
}

#[tokio::test]
async fn each_idempotency_warns_once_if_only_its_retention_turns_the_comparison_off()
-> Result<(), TestError> {
    type Choose = fn(SqsService<Payment>) -> SqsService<Payment>;
    let cases: [(_, Choose, _); 6] = [
        (7, |service| service, 1),
        (13, |service| service, 1),
        (14, |service| service, 0),
        (7, |service| service.without_fingerprint(), 0),
        (7, |service| service.fingerprint_at("/amount").unwrap(), 0),
        (7, |service| service.key(Key::message_id()), 0),
    ];
    for shop in Shop::in_each_mode().await? {
        for (at, (days, choose, warnings)) in cases.into_iter().enumerate() {
            let builder = shop.builder().retention(Retention::days(days));
            let idempotency = builder.consumer(at.to_string()).build()?;
            let logs = Logs::listen();
            for idempotency in [idempotency.clone(), idempotency] {
                let service = choose(shop.keyed(idempotency.sqs(count)));
                shop.ends(&service, [payment(40, 1), payment(40, 2)]).await;
            }
            let text = logs.text();
            let mut levels = logs.levels();
            levels.retain(|level| *level != tracing::Level::INFO);
            assert_eq!(levels, vec![tracing::Level::WARN; warnings], "{at}: {text}");
            for words in [
                "deleted as a duplicate",
                "`without_fingerprint()`",
                "recur on purpose",
            ] {
                assert_eq!(text.matches(words).count(), warnings, "{at}: {text}");
            }
        }
    }

    let shop = Shop::new(Claim::ByVersion, false).await?;
    let idempotency = shop.builder().retention(Retention::days(7)).build()?;
    let service = shop.keyed(idempotency.sqs(async |_: Message<Payment>| Ok(())));
    let logs = Logs::listen();
    shop.ends(&service, [payment(40, 1)]).await;
    assert!(!logs.text().contains("below 14 days"));
    Ok(())
}

#[tokio::test]
async fn an_exception_with_a_short_retention_refuses_the_batch() -> Result<(), TestError> {
    let short = Duration::from_secs(Retention::days(14).as_secs() - 1);
    for shop in Shop::in_each_mode().await? {
        let service = |builder: IdempotencyBuilder| {
            let service = shop.keyed(builder.build().unwrap().sqs(count::<Payment>));
            service.fingerprint_except("/sent_at").unwrap()
        };
        let refusing = service(shop.builder().retention(short));
        let context = crate::support::context(shop.sandbox.now() + Duration::from_secs(30));
        let batch = crate::support::batch([crate::support::Record::new("m", body(40, 1))]);
        let error = refusing.process(batch, &context).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Configuration);
        for advice in ["Increase the retention", "`without_fingerprint()`"] {
            assert!(error.to_string().contains(advice), "{error}");
        }
        assert!(shop.sandbox.items::<Value>("totals").await?.is_empty());

        let raised = service(shop.builder().retention(Retention::days(14)));
        let ends = shop.ends(&raised, [payment(40, 1), payment(50, 2)]).await;
        assert_eq!(ends, [Completed, Mismatch]);
        let blind = refusing.clone().without_fingerprint();
        assert_eq!(shop.ends(&blind, [payment(50, 2)]).await, [Duplicate]);

        // These compare nothing with any retention.
        let by_id = refusing.key(Key::message_id());
        assert_eq!(shop.ends(&by_id, [payment(40, 1)]).await, [Completed]);
        let by_version = shop.builder().retention(short).claim(Claim::ByVersion);
        let by_version = by_version.build()?.sqs(async |_: Message<Payment>| Ok(()));
        let by_version = shop.keyed(by_version).fingerprint_except("/sent_at")?;
        assert_eq!(shop.ends(&by_version, [payment(40, 1)]).await, [Completed]);
    }
    Ok(())
}

#[tokio::test]
async fn a_deployment_that_changes_the_type_fails_no_redelivery() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        shop.ends(&shop.service::<Payment>(), [payment(40, 1)])
            .await;
        let reads_more = shop.service::<Value>();
        let ends = shop.ends(&reads_more, [payment(40, 1), payment(50, 1)]);
        assert_eq!(ends.await, [Duplicate, Mismatch]);
    }
    Ok(())
}

#[tokio::test]
async fn a_refund_with_the_detail_of_its_capture_fails() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = shop.service::<Payment>().envelope(Envelope::Detect);
        let messages = [
            event("Captured", body(40, 1)),
            event("Captured", body(40, 2)).sns("n-1"),
            event("Refunded", body(40, 1)),
            // A copy without a `detail-type` is not compared.
            payment(50, 1),
        ];
        let ends = shop.ends(&service, messages).await;
        assert_eq!(ends, [Completed, Duplicate, Mismatch, Duplicate]);
    }
    Ok(())
}

#[tokio::test]
async fn a_copy_through_sns_is_compared_with_one_that_came_straight() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        shop.ends(&shop.service::<Payment>(), [payment(40, 1)])
            .await;
        let service = shop.service::<Payment>().envelope(Envelope::Detect);
        let ends = shop.ends(
            &service,
            [payment(40, 2).sns("n-1"), payment(50, 1).sns("n-2")],
        );
        assert_eq!(ends.await, [Duplicate, Mismatch]);
    }
    Ok(())
}

#[tokio::test]
async fn two_keys_that_powertools_rounds_to_one_are_told_apart() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let idempotency = shop.builder().retention(Retention::days(30)).build()?;
        let key = Key::powertools_typescript("pay", Key::body("/number")?)?;
        let service = idempotency.sqs(count::<Payment>).key(key);
        let messages = ["9007199254740992", "9007199254740992", "9007199254740993"]
            .map(|number| sqs::text(format!(r#"{{"id":"p","amount":40,"number":{number}}}"#)));
        assert_eq!(
            shop.ends(&service, messages).await,
            [Completed, Duplicate, Mismatch]
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_exception_that_the_error_names_lets_resends_pass_and_keeps_comparing()
-> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let reads_all = shop.service::<Value>();
        shop.ends(&reads_all, [payment(40, 1)]).await;
        let error = shop.error(&reads_all, payment(40, 2)).await;
        assert!(error.contains("`fingerprint_except`"), "{error}");

        let service = reads_all
            .fingerprint_except("/sent_at")?
            .fingerprint_except("/meta/trace")?;
        let of_older_record = shop.ends(&service, [payment(40, 1), payment(50, 1)]).await;
        assert_eq!(of_older_record, [Duplicate, Mismatch]);
        let messages = [
            json!({ "id": "p-2", "amount": 40, "meta": { "trace": 1 }, "sent_at": 1 }),
            json!({ "id": "p-2", "amount": 40, "meta": { "trace": 2 }, "sent_at": 2 }),
            json!({ "id": "p-2", "amount": 40, "meta": {} }),
            json!({ "id": "p-2", "amount": 50, "meta": {} }),
        ];
        let ends = shop
            .ends(&service, messages.map(|body| sqs::json(&body)))
            .await;
        assert_eq!(ends, [Completed, Duplicate, Duplicate, Mismatch]);
    }
    Ok(())
}

#[tokio::test]
async fn a_decoder_of_another_format_compares_the_text() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = shop
            .builder()
            .build()?
            .sqs_with(|_: &Delivery| Ok(()), count);
        let service = service.key_by(|()| "p-1".to_owned());
        let ends = shop.ends(&service, ["p-1,40", "p-1,40", "p-1,50"].map(sqs::text));
        assert_eq!(ends.await, [Completed, Duplicate, Mismatch]);
    }
    Ok(())
}

#[tokio::test]
async fn the_last_option_counts() -> Result<(), TestError> {
    let shop = Shop::new(Claim::First, false).await?;
    let service = |key: &'static str| shop.service::<Value>().key_by(move |_| key.to_owned());
    let (sent_at, amount) = ("/sent_at", "/amount");
    for (service, expected) in [
        (
            service("a").fingerprint_body().without_fingerprint(),
            [Duplicate, Duplicate],
        ),
        (
            service("b").fingerprint_except(sent_at)?.fingerprint_body(),
            [Mismatch, Mismatch],
        ),
        (
            service("c")
                .without_fingerprint()
                .fingerprint_except(sent_at)?,
            [Duplicate, Mismatch],
        ),
        (
            service("d")
                .fingerprint_at(sent_at)?
                .fingerprint_except(sent_at)?,
            [Duplicate, Mismatch],
        ),
        (
            service("e")
                .fingerprint_except(amount)?
                .fingerprint_at(amount)?,
            [Duplicate, Mismatch],
        ),
    ] {
        let ends = shop
            .ends(&service, [payment(40, 1), payment(40, 2), payment(50, 1)])
            .await;
        assert_eq!(ends[1..], expected);
    }
    for pointer in ["", "sent_at"] {
        let refused = service("f").fingerprint_except(pointer).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::Configuration);
    }
    Ok(())
}

#[tokio::test]
async fn a_record_without_the_default_fingerprint_is_not_compared() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = |key: &'static str| shop.service::<Payment>().key_by(move |_| key.to_owned());
        let earlier = [
            service("a").without_fingerprint(),
            service("b").fingerprint_body(),
        ];
        for (earlier, key) in earlier.iter().zip(["a", "b"]) {
            shop.ends(earlier, [payment(40, 1)]).await;
            assert_eq!(
                shop.ends(&service(key), [payment(50, 1)]).await,
                [Duplicate]
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_comparison_takes_no_further_request() -> Result<(), TestError> {
    for shop in Shop::in_each_mode().await? {
        let service = |key: &'static str| shop.service::<Payment>().key_by(move |_| key.to_owned());
        let mut requests = Vec::new();
        for service in [service("a"), service("b").without_fingerprint()] {
            let first = shop.sandbox.deliver(&service, [&payment(40, 1)]).await;
            let second = shop.sandbox.deliver(&service, [&payment(50, 1)]).await;
            requests.push([first.requests(), second.requests()]);
        }
        assert_eq!(requests[0], requests[1]);
    }
    Ok(())
}
