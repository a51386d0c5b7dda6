//! The guide: one topic a page. The same pages are in `docs/`.
//!
//! | page | about |
//! | --- | --- |
//! | [Getting started](getting_started) | dependencies, the function, tables, role, mapping |
//! | [Handlers](handlers) | functions, structs with state, closures, `run` |
//! | [Effects and conditions](effects) | calls to others, messages, alternatives |
//! | [Calling other services](steps) | steps: calls whose results are kept for the next delivery |
//! | [Reserve, charge, confirm](orders) | an order with stock and a payment provider: a whole program with its tests |
//! | [The outbox](outbox) | messages that leave only if the writes are committed |
//! | [Keys](keys) | what makes two messages the same; a body that changed |
//! | [Retention](retention) | how long records have to live |
//! | [Guarantees and limits](guarantees) | what you can count on, and what you cannot |
//! | [Cost and speed](cost) | requests, write units, throughput |
//! | [Fewer requests](groups) | the key at the commit, grouped commits, remembered keys |
//! | [Retries](retries) | when a message comes back; failures that no attempt can fix |
//! | [Events without a queue](events) | SNS, EventBridge, S3, pipes and invocations of your own |
//! | [Streams](streams) | Kinesis, DynamoDB streams and Kafka |
//! | [FIFO queues](fifo) | how they are recognized, batch size, groups |
//! | [HTTP requests](http) | an API or a webhook whose clients retry |
//! | [Running locally](running_locally) | your function on your machine |
//! | [Testing](testing) | two tests in five minutes, and your function under every fault |
//! | [Deploying](deploying) | a template with queues, tables, roles and alarms |
//! | [The doctor](doctor) | settings that lose, double or block messages, and how to fix them |
//! | [Operating](operating) | outcomes, logs, and what to do when an alarm fires |
//! | [One table with Powertools](powertools) | moving one function at a time |
//! | [Alternatives](alternatives) | other ways and how they compare |
//! | [Errors](errors) | in handlers, from `run`, when building, from the compiler |
//! | [Design](design) | the protocol, every answer to it, the invariants |
//! | [Reliability](reliability) | how we tested the guarantees, and known gaps |

/// Defines where the labels of the pages lead to here.
///
/// A page defines its labels at its end, as files, for whoever reads it as a file. In Markdown the first
/// definition of a label counts, so these come before the page.
macro_rules! labels {
    () => {
        "[alternatives]: crate::guide::alternatives
[command]: crate::guide::operating#the-command
[cost]: crate::guide::cost
[deploying]: crate::guide::deploying
[design]: crate::guide::design
[doctor]: crate::guide::doctor
[effects]: crate::guide::effects
[errors]: crate::guide::errors
[events]: crate::guide::events
[fifo]: crate::guide::fifo
[getting-started]: crate::guide::getting_started
[groups]: crate::guide::groups
[guarantees]: crate::guide::guarantees
[handlers]: crate::guide::handlers
[http]: crate::guide::http
[invariants]: crate::guide::design#invariants
[keys]: crate::guide::keys
[logs]: crate::guide::operating#logs
[marker]: crate::guide::alternatives#a-marker-next-to-the-effect
[operating]: crate::guide::operating
[orders]: crate::guide::orders
[outbox]: crate::guide::outbox
[outcomes]: crate::guide::operating#outcomes-and-reasons
[records]: crate::guide::operating#before-you-touch-the-table-of-records
[redrive]: crate::guide::operating#the-dead-letter-queue-fills
[reliability]: crate::guide::reliability
[repeated]: crate::guide::steps#when-a-call-is-repeated
[retention]: crate::guide::retention
[sqs-retries]: crate::guide::retries
[running-locally]: crate::guide::running_locally
[sharing]: crate::guide::powertools
[steps]: crate::guide::steps
[streams]: crate::guide::streams
[testing]: crate::guide::testing

"
    };
}

macro_rules! pages {
    ($($(#[$items:meta])* $page:ident = $file:literal;)*) => {$(
        #[doc = labels!()]
        #[doc = include_str!(concat!("../", $file))]
        $(#[$items])*
        pub mod $page {}
    )*};
}

pages! {
    /// Items: [`Idempotency`](crate::Idempotency), [`DynamoDbStore`](crate::DynamoDbStore).
    getting_started = "docs/getting-started.md";
    /// Items: [`Handler`](crate::Handler), [`Message`](crate::Message),
    /// [`Transaction`](crate::Transaction), [`Update`](crate::Update),
    /// [`Idempotency::run`](crate::Idempotency::run).
    handlers = "docs/handlers.md";
    /// Items: [`Transaction`](crate::Transaction), [`Update`](crate::Update),
    /// [`Message::downstream_key`](crate::Message::downstream_key).
    #[cfg(any(feature = "outbox", not(doctest)))]
    effects = "docs/effects.md";
    /// Items: [`Message::step`](crate::Message::step), [`Attempt::step`](crate::Attempt::step).
    steps = "docs/steps.md";
    /// Items: [`Idempotency::run`](crate::Idempotency::run), [`Message::step`](crate::Message::step).
    orders = "docs/orders.md";
    /// Items: [`Transaction::send`](crate::Transaction::send), [`Outbox`](crate::Outbox), [`Relay`](crate::Relay).
    #[cfg(feature = "outbox")]
    outbox = "docs/outbox.md";
    /// Items: [`Key`](crate::Key), [`MissingKey`](crate::MissingKey), [`Envelope`](crate::Envelope),
    /// [`SqsService`](crate::SqsService).
    keys = "docs/keys.md";
    /// Items: [`Retention`](crate::Retention).
    retention = "docs/retention.md";
    guarantees = "docs/guarantees.md";
    cost = "docs/cost.md";
    /// Items: [`Claim`](crate::Claim), [`SqsService::group`](crate::SqsService::group),
    /// [`IdempotencyBuilder`](crate::IdempotencyBuilder).
    groups = "docs/groups.md";
    /// Items: [`Idempotency::event`](crate::Idempotency::event), [`EventService`](crate::EventService),
    /// [`EventKey`](crate::EventKey), [`Event`](crate::Event).
    #[cfg(feature = "event")]
    events = "docs/events.md";
    /// Items: [`Delivery::is_fifo`](crate::Delivery::is_fifo).
    fifo = "docs/fifo.md";
    /// Items: [`Idempotency::http`](crate::Idempotency::http), [`Scope`](crate::http::Scope),
    /// [`Reply`](crate::http::Reply), [`HttpService`](crate::http::HttpService).
    #[cfg(feature = "http")]
    http = "docs/http.md";
    /// Items: [`SqsRetries`](crate::SqsRetries), [`HandlerError::retry_after`](crate::HandlerError::retry_after),
    /// [`HandlerError::permanent`](crate::HandlerError::permanent).
    #[cfg(feature = "sqs-visibility")]
    retries = "docs/retries.md";
    running_locally = "docs/running-locally.md";
    /// Items: [`stream`](crate::stream), [`StreamService`](crate::stream::StreamService),
    /// [`Change`](crate::stream::Change).
    #[cfg(all(feature = "dynamodb-streams", feature = "kafka", feature = "kinesis"))]
    streams = "docs/streams.md";
    /// Items: [`Message`](crate::Message), [`Transaction`](crate::Transaction),
    /// [`SqsService::process`](crate::SqsService::process).
    testing = "docs/testing.md";
    deploying = "docs/deploying.md";
    doctor = "docs/doctor.md";
    /// Items: [`SqsService::preview`](crate::SqsService::preview), [`Outcome`](crate::Outcome),
    /// [`Reason`](crate::Reason), [`Report`](crate::Report), [`Observer`](crate::Observer), `EmbeddedMetrics`.
    // The page is always there. Its examples need the feature.
    #[cfg(any(feature = "emf", not(doctest)))]
    operating = "docs/operating.md";
    /// Items: [`Key::powertools_python`](crate::Key::powertools_python),
    /// [`Key::jmespath`](crate::Key::jmespath), [`CallKey`](crate::CallKey),
    /// [`ResultFormat`](crate::store::ResultFormat).
    #[cfg(all(feature = "jmespath", feature = "powertools"))]
    powertools = "docs/powertools.md";
    alternatives = "docs/alternatives.md";
    /// Items: [`Error`](crate::Error), [`ErrorKind`](crate::ErrorKind),
    /// [`HandlerError`](crate::HandlerError), [`Done`](crate::Done).
    errors = "docs/errors.md";
    design = "DESIGN.md";
    reliability = "RELIABILITY.md";
}
