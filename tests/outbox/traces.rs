//! The trace contexts of incoming and outgoing messages. `examples/traces` tests OpenTelemetry.

use std::collections::HashMap;

use lambda_idempotency::{
    Envelope, Message, Outcome, OutgoingMessage, SqsService, TracePropagator, Transaction,
};
use lambda_idempotency_testing::{Sandbox, SqsMessage, sqs};
use tracing::Span;

use crate::support::*;

const MESSAGE: &str = "Root=1-5759e988-bd862e3fe1be46a994272793;Parent=53995c3f42cd8ad8;Sampled=0";
const INVOCATION: &str = "Root=1-645f7998-4b1e232810b0bb733dba2eab;Sampled=1";
const TRACEPARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0c1902b7-01";

/// Gives outgoing messages the context that the last incoming message had.
#[derive(Default)]
struct Echo(std::sync::Mutex<HashMap<String, String>>);

impl TracePropagator for Echo {
    fn link(&self, _: &Span, sender: &HashMap<String, String>) {
        self.0.lock().unwrap().clone_from(sender);
    }

    fn inject(&self, _: &Span) -> HashMap<String, String> {
        self.0.lock().unwrap().clone()
    }
}

/// Panics when it links, and returns values that SQS would refuse.
struct Broken;

impl TracePropagator for Broken {
    fn link(&self, _: &Span, _: &HashMap<String, String>) {
        unreachable!("a bug in the propagator")
    }

    fn inject(&self, _: &Span) -> HashMap<String, String> {
        let all = [
            ("traceparent", ""),
            ("tracestate", "\0"),
            ("x-amzn-trace-id", "Root=?"),
        ];
        all.map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }
}

fn traced(lab: &Sandbox, propagator: impl TracePropagator, handle: Handle) -> SqsService<u32> {
    service(builder(lab).trace_propagator(propagator), handle)
}

fn order_in(traceparent: &str) -> SqsMessage {
    sqs::json(&1).attribute("traceparent", traceparent)
}

/// Delivers an order, and returns the message that its handler has sent.
async fn sent_for(lab: &Sandbox, service: SqsService<u32>, order: SqsMessage) -> SqsMessage {
    lab.deliver(&service, [&order])
        .await
        .assert_all(Outcome::Completed);
    lab.sent_to(SHIPPING).pop().unwrap()
}

#[tokio::test]
async fn a_run_of_another_idempotency_passes_on_the_header_of_the_message() -> Tested {
    let lab = start().await;
    let with_outbox = builder(&lab).build()?;
    let service = lab.idempotency().build()?.sqs(move |order: Message<u32>| {
        let idempotency = with_outbox.clone();
        async move {
            let work = async |_| Ok(place(order.body));
            idempotency.run("1", &(), order.deadline(), work).await?;
            Ok(())
        }
    });
    let order = sqs::json(&1).system_attribute("AWSTraceHeader", MESSAGE);
    let sent = sent_for(&lab, service, order).await;
    assert_eq!(sent.record(1)["attributes"]["AWSTraceHeader"], MESSAGE);
    Ok(())
}

#[tokio::test]
async fn the_context_is_found_inside_an_sns_envelope() {
    let lab = start().await;
    let service = traced(&lab, Echo::default(), place)
        .envelope(Envelope::Sns)
        .key(lambda_idempotency::Key::message_id());
    let order = order_in(TRACEPARENT)
        .attribute("tracestate", "a=1")
        .sns("n-1");
    let sent = sent_for(&lab, service, order).await;
    let context = ["traceparent", "tracestate"].map(|name| sent.message_attribute(name));
    assert_eq!(context, [Some(TRACEPARENT), Some("a=1")]);
}

#[tokio::test]
async fn a_malformed_context_or_a_broken_propagator_fails_nothing() {
    let lab = start().await;
    for (service, order) in [
        (
            traced(&lab, Echo::default(), place),
            order_in("00-malformed"),
        ),
        (traced(&lab, Broken, place), order_in(TRACEPARENT)),
    ] {
        let sent = sent_for(&lab, service, order).await;
        assert_eq!(
            [sent.message_attribute("traceparent"), sent.trace_header()],
            [None; 2]
        );
    }
    assert_eq!(copies(&lab, SHIPPING), "1 1");
}

#[tokio::test]
async fn a_traceparent_is_read_by_the_rules_of_its_version() {
    let (trace, parent) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0c1902b7");
    let ids = format!("{trace}-{parent}");
    let known = |flags| Some(format!("00-{ids}-{flags}"));
    let lab = start().await;
    for (incoming, outgoing) in [
        (format!("00-{ids}-03"), known("03")),
        (format!("01-{ids}-01"), known("01")),
        (format!("cc-{ids}-09-More-fields"), known("01")),
        (format!("cc-{ids}-08-more"), known("00")),
        (format!("cc-{ids}-01more"), None),
        (format!("00-{ids}-01-more"), None),
        (format!("ff-{ids}-01"), None),
        (format!("00-{}-01", ids.to_uppercase()), None),
        (format!("00-{ids}-0A"), None),
        (format!("00-{:032}-{parent}-01", 0), None),
        (format!("00-{trace}-{:016}-01", 0), None),
    ] {
        let service = traced(&lab, Echo::default(), place);
        let order = order_in(&incoming).attribute("tracestate", "a=1");
        let sent = sent_for(&lab, service, order).await;
        let context = ["traceparent", "tracestate"].map(|name| sent.message_attribute(name));
        let state = outgoing.as_ref().map(|_| "a=1");
        assert_eq!(context, [outgoing.as_deref(), state], "{incoming}");
    }
}

#[tokio::test]
async fn a_tracestate_may_have_tabs_and_is_cut_by_whole_entries() {
    // Makes a list whose entries have these keys and lengths.
    let list = |entries: &[(char, usize)]| {
        let entry = |&(key, length): &(char, usize)| format!("{key}={}", "x".repeat(length - 2));
        entries.iter().map(entry).collect::<Vec<_>>().join(",")
    };
    let full = list(&[('a', 128), ('b', 128), ('c', 128), ('d', 125)]);
    let lab = start().await;
    for (incoming, outgoing) in [
        ("a=1,\tb=2".to_owned(), Some("a=1,\tb=2".to_owned())),
        (full.clone(), Some(full.clone())),
        (format!("{full},e=1,f=2"), Some(full.clone())),
        (
            list(&[('a', 250), ('b', 250), ('c', 20)]),
            Some(list(&[('a', 250), ('c', 20)])),
        ),
        (list(&[('a', 513)]), None),
        ("a=1,\nb=2".to_owned(), None),
    ] {
        let service = traced(&lab, Echo::default(), place);
        let order = order_in(TRACEPARENT).attribute("tracestate", &*incoming);
        let sent = sent_for(&lab, service, order).await;
        let context = ["traceparent", "tracestate"].map(|name| sent.message_attribute(name));
        let expected = [Some(TRACEPARENT), outgoing.as_deref()];
        assert_eq!(context, expected, "{incoming}");
    }
}

#[tokio::test]
async fn the_users_attributes_come_before_the_context() {
    let lab = start().await;
    let service = traced(&lab, Echo::default(), |order| {
        let nine = (0..9).fold(OutgoingMessage::json(order), |message, at| {
            message.number_attribute(format!("a{at}"), at)
        });
        Transaction::new().send("shipping", nine)
    });
    let sent = sent_for(&lab, service, order_in(TRACEPARENT)).await;
    assert_eq!(
        ["a8", "traceparent"].map(|name| sent.message_attribute(name)),
        [Some("8"), None]
    );
}

#[tokio::test]
async fn a_message_continues_its_senders_trace_with_the_invocations_lineage() -> Tested {
    let incoming = format!("{MESSAGE};Lineage=43e12f0f:4");
    for (header, trace) in [(&*incoming, MESSAGE), ("malformed", INVOCATION)] {
        let lab = start().await;
        let order = sqs::json(&1).system_attribute("AWSTraceHeader", header);
        let mut context = sqs::context(lab.now() + 30 * SECOND);
        context.xray_trace_id = Some(format!("{INVOCATION};Lineage=43e12f0f:5"));
        shop(&lab, place)
            .process(sqs::batch([order.record(1)]), &context)
            .await?;
        let expected = format!("{trace};Lineage=43e12f0f:5");
        assert_eq!(lab.sent_to(SHIPPING)[0].trace_header(), Some(&*expected));
    }
    Ok(())
}

#[tokio::test]
async fn the_lineage_of_a_chain_of_sixteen_functions_is_passed_on() -> Tested {
    for (functions, counter) in [(10, 0), (16, 15)] {
        let lab = start().await;
        let lineage = Vec::from_iter((0..functions).map(|id| format!("{id:08x}:{counter}")));
        let header = format!("{MESSAGE};Lineage={}", lineage.join("|"));
        let mut context = sqs::context(lab.now() + 30 * SECOND);
        context.xray_trace_id = Some(header.clone());
        shop(&lab, place)
            .process(sqs::batch([sqs::json(&1).record(1)]), &context)
            .await?;
        assert_eq!(lab.sent_to(SHIPPING)[0].trace_header(), Some(&*header));
    }
    Ok(())
}

#[tokio::test]
async fn only_the_well_formed_fields_of_an_x_ray_header_are_passed_on() {
    let root = "Root=1-5759e988-bd862e3fe1be46a994272793";
    let complete = format!("{MESSAGE};Lineage=43e12f0f:4");
    let lab = start().await;
    let passed_on = async |header: &str| {
        let order = sqs::json(&1).system_attribute("AWSTraceHeader", header);
        let sent = sent_for(&lab, shop(&lab, place), order).await;
        sent.trace_header().map(str::to_owned)
    };
    assert_eq!(passed_on(&complete).await.as_ref(), Some(&complete));
    for malformed in [
        "Root=",
        "Root=1-5759e988",
        "Root=1-5759e988-bd862e3fe1be46a9942727930",
        "Root=1-5759e988-bd862e3fe1be46a99427279z",
    ] {
        let header = format!("{malformed};Sampled=1");
        assert_eq!(passed_on(&header).await, None, "{header}");
    }
    for malformed in [
        "Parent=53995c3f",
        "Parent=53995c3f42cd8adz",
        "Sampled=?",
        "Lineage=",
        "Lineage=43e12f0f 4",
        "Lineage=43e12f0f:\u{1}",
        &format!("Lineage={}", "4".repeat(1_000)),
    ] {
        let header = format!("{root};{malformed}");
        assert_eq!(passed_on(&header).await.as_deref(), Some(root), "{header}");
    }
}

#[tokio::test]
async fn messages_that_nearly_fill_their_400_kilobytes_are_sent_without_the_trace() {
    let state = format!("a={}", "x".repeat(510));
    for (free_bytes, has_room) in [(10, false), (2_000, true)] {
        let lab = start().await;
        let service = traced(&lab, Echo::default(), |free_bytes| {
            let half = 200 * 1024 - 300;
            let text = |bytes: u32| OutgoingMessage::text("x".repeat(bytes as usize));
            Transaction::new()
                .send("mail", text(half))
                .send("shipping", text(half - free_bytes))
        });
        let order = sqs::json(&free_bytes)
            .attribute("traceparent", TRACEPARENT)
            .attribute("tracestate", &*state)
            .system_attribute("AWSTraceHeader", MESSAGE);
        let sent = sent_for(&lab, service, order).await;
        let context = [
            sent.message_attribute("traceparent"),
            sent.message_attribute("tracestate"),
            sent.trace_header(),
        ];
        let expected = [TRACEPARENT, &state, MESSAGE].map(|value| has_room.then_some(value));
        assert_eq!(context, expected, "{free_bytes}");
        assert_eq!(lab.sent_to(MAIL).len(), 1);
    }
}

/// As under `run_concurrent`, the header is only in the context, and not in the environment.
#[cfg(feature = "http")]
#[tokio::test]
async fn a_message_of_an_http_handler_has_the_header_of_its_invocation() -> Tested {
    use lambda_idempotency::http::{HttpRequest, Reply, Scope};

    let lab = start().await;
    let service = builder(&lab)
        .build()?
        .http(async |order: HttpRequest<u32>| {
            Ok(place(order.body).returning(Reply::new(http::StatusCode::CREATED, "")))
        })
        .scope(Scope::anonymous());
    let header = format!("{INVOCATION};Lineage=43e12f0f:5");
    let mut context = sqs::context(lab.now() + 30 * SECOND);
    context.xray_trace_id = Some(header.clone());
    let request = http::Request::post("/")
        .header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
        .header("x-amzn-trace-id", MESSAGE)
        .extension(context);
    assert_eq!(service.process(request.body("1")?).await.status(), 201);
    assert_eq!(lab.sent_to(SHIPPING)[0].trace_header(), Some(&*header));
    Ok(())
}

#[cfg(feature = "http")]
#[tokio::test]
async fn a_run_in_an_http_handler_passes_on_the_header_of_the_invocation() -> Tested {
    use lambda_idempotency::http::{HttpRequest, Scope};

    let lab = start().await;
    let with_outbox = builder(&lab).build()?;
    let handler = move |order: HttpRequest<u32>| {
        let idempotency = with_outbox.clone();
        async move {
            let work = async |_| Ok(place(order.body));
            idempotency.run("1", &(), order.deadline(), work).await?;
            Ok(())
        }
    };
    let service = lab.idempotency().build()?.http(handler);
    let service = service.scope(Scope::anonymous());
    let mut context = sqs::context(lab.now() + 30 * SECOND);
    context.xray_trace_id = Some(INVOCATION.to_owned());
    let request = http::Request::post("/")
        .header("idempotency-key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
        .extension(context);
    assert_eq!(service.process(request.body("1")?).await.status(), 204);
    assert_eq!(lab.sent_to(SHIPPING)[0].trace_header(), Some(INVOCATION));
    Ok(())
}
