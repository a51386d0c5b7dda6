//! Record ids and fingerprints are stored, so they have to stay what they are.
//!
//! Each test sends the same seeded bodies through one source, and compares a digest of all records with that of the
//! commit before JSON was read faster. The generator is our own, because that of a library may change.

use std::fmt::Write as _;
use std::future::{Ready, ready};
use std::time::{Duration, SystemTime};

use lambda_idempotency::http::{HttpRequest, Reply, Scope};
use lambda_idempotency::stream::StreamEvent;
use lambda_idempotency::{
    Clock as _, HandlerError, Idempotency, Key, Message, Source, SqsService, Transaction,
};
use lambda_idempotency_testing::{ManualClock, Stream, sqs};
use memory_store::MemoryStore;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

const BODIES: usize = 300;
const SPACES: [&str; 4] = ["", "", " ", "\r\n\t"];
const NUMBERS: [&str; 8] = ["0", "-0.0", "7", "-12", "1.50", "15E-1", "2e+3", "100"];
const TEXTS: [&str; 12] = [
    "a",
    "b",
    "1",
    " ",
    "ü",
    "/",
    "\u{7f}",
    r"\u0061",
    r"\n",
    r"\/",
    r#"\""#,
    r"\ud83e\udd80",
];

/// A body with a field that is read, and others that are skipped.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only its decoding counts")]
struct Body {
    id: String,
    read: Value,
}

/// A linear congruential generator with the constants of Knuth's MMIX.
struct Draws(u64);

impl Draws {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = (self.0.wrapping_mul(6_364_136_223_846_793_005))
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }

    fn one_of(&mut self, texts: &[&'static str]) -> &'static str {
        texts[self.below(texts.len())]
    }

    fn several(&mut self, mut draw: impl FnMut(&mut Self) -> String) -> Vec<String> {
        (0..self.below(4)).map(|_| draw(self)).collect()
    }

    fn text(&mut self) -> String {
        self.several(|draws| draws.one_of(&TEXTS).to_owned())
            .concat()
    }

    fn value(&mut self, depth: usize) -> String {
        let member = |draws: &mut Self| format!("\"{}\":{}", draws.text(), draws.value(depth - 1));
        let value = match self.below(if depth == 0 { 3 } else { 6 }) {
            0 => self.one_of(&["null", "true", "false"]).to_owned(),
            1 => self.one_of(&NUMBERS).to_owned(),
            2 => format!("\"{}\"", self.text()),
            3 => format!(
                "[{}]",
                self.several(|draws| draws.value(depth - 1)).join(",")
            ),
            _ => format!("{{{}}}", self.several(member).join(",")),
        };
        [self.one_of(&SPACES), &value, self.one_of(&SPACES)].concat()
    }
}

fn bodies() -> impl Iterator<Item = String> {
    let mut draws = Draws(139);
    (0..BODIES).map(move |number| {
        let (id, read, skipped) = (draws.text(), draws.value(3), draws.value(3));
        format!(r#"{{"skipped":{skipped},"id":"{number}-{id}","read":{read}}}"#)
    })
}

fn done<B, S: Source>(_: Message<B, S>) -> Ready<Result<(), HandlerError>> {
    ready(Ok(()))
}

/// Returns a digest of the ids and fingerprints that these bodies leave. Each has to leave a record.
async fn digest(
    bodies: impl Iterator<Item = String>,
    mut deliver: impl AsyncFnMut(&Idempotency, String, SystemTime),
) -> String {
    let (store, clock) = (MemoryStore::default(), ManualClock::new());
    let deadline = clock.now() + Duration::from_secs(30);
    let builder = Idempotency::builder(store.clone()).consumer("frozen");
    let idempotency = builder.clock(clock).build().unwrap();
    for body in bodies {
        deliver(&idempotency, body, deadline).await;
    }
    let contents = store.contents();
    assert_eq!(contents.records().len(), BODIES);
    let mut lines = String::new();
    for (id, record) in contents.records() {
        let fingerprint = record.fingerprint.as_ref().unwrap();
        writeln!(lines, "{id} {}", fingerprint.as_str()).unwrap();
    }
    hex::encode(&Sha256::digest(lines)[..8])
}

async fn of_queue(
    bodies: impl Iterator<Item = String>,
    set: fn(SqsService<Body>) -> SqsService<Body>,
) -> String {
    digest(bodies, async |idempotency, body, deadline| {
        let service = set(idempotency.sqs(done).key(Key::body("/id").unwrap()));
        let batch = sqs::batch([sqs::text(body).record(1)]);
        service
            .process(batch, &sqs::context(deadline))
            .await
            .unwrap();
    })
    .await
}

async fn of_requests(bodies: impl Iterator<Item = String>) -> String {
    let mut keys = 0..;
    digest(bodies, async |idempotency, body, _| {
        let reply = || Reply::from(http::Response::new(""));
        let service = idempotency
            .http(move |_: HttpRequest<Body>| ready(Ok(Transaction::new().returning(reply()))));
        let key = format!("key-{}", keys.next().unwrap());
        let request = http::Request::post("/").header("idempotency-key", key);
        let request = request.body(body).unwrap();
        service.scope(Scope::anonymous()).process(request).await;
    })
    .await
}

#[tokio::test]
async fn messages_of_a_queue() {
    let digests = [
        of_queue(bodies(), |service| service).await,
        of_queue(bodies(), SqsService::fingerprint_body).await,
        of_queue(bodies(), |service| service.fingerprint_at("/read").unwrap()).await,
        of_queue(bodies(), |service| {
            service.fingerprint_except("/read/0").unwrap()
        })
        .await,
    ];
    assert_eq!(
        digests,
        [
            "e9e4e17e4f62d18a",
            "000c2c32294eb546",
            "87aae5be2aaa8028",
            "df240dd24499d09a"
        ]
    );
}

#[tokio::test]
async fn events() {
    let digest = digest(bodies(), async |idempotency, body, deadline| {
        let service = idempotency
            .event(done)
            .key_by(|body: &Body| body.id.clone());
        let event = serde_json::from_str(&body).unwrap();
        service
            .process(event, &sqs::context(deadline))
            .await
            .unwrap();
    });
    assert_eq!(digest.await, "e9e4e17e4f62d18a");
}

#[tokio::test]
async fn records_of_a_stream() {
    let mut stream = Stream::kinesis("frozen", &ManualClock::new());
    let digest = digest(bodies(), async |idempotency, body, deadline| {
        let service = idempotency
            .kinesis(done)
            .key_by(|body: &Body| body.id.clone());
        stream.put(
            "key",
            &serde_json::value::RawValue::from_string(body).unwrap(),
        );
        let batch = stream.next_batch().unwrap();
        let event: StreamEvent = serde_json::from_str(&batch.event().to_string()).unwrap();
        let service = service.park_permanent("parked");
        service
            .process(event, &sqs::context(deadline))
            .await
            .unwrap();
        stream.finish(&batch, Some(&Value::Null));
    });
    assert_eq!(digest.await, "e9e4e17e4f62d18a");
}

#[tokio::test]
async fn http_requests() {
    assert_eq!(of_requests(bodies()).await, "4a1654fde6c7ee20");
}

#[tokio::test]
async fn runs() {
    let digest = digest(bodies(), async |idempotency, body, deadline| {
        let id = serde_json::from_str::<Body>(&body).unwrap().id;
        let payload = serde_json::value::RawValue::from_string(body).unwrap();
        let run = idempotency.run(id, &payload, deadline, |_| ready(Ok(())));
        run.await.unwrap();
    });
    assert_eq!(digest.await, "7833f144503d336d");
}

#[tokio::test]
async fn whole_bodies_with_the_private_name_of_serde_json() {
    let named = || {
        let first = r#"{"$serde_json::private::RawValue":"1","#;
        bodies().map(move |body| body.replacen('{', first, 1))
    };
    let digests = [
        of_queue(named(), SqsService::fingerprint_body).await,
        of_requests(named()).await,
    ];
    assert_eq!(digests, ["fd2c4c3493c38ea5", "16ba522d0dfb3c51"]);
}
