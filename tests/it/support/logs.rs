//! Collects the library's spans and events, and not those of the SDK.
//!
//! One subscriber serves the whole process and forwards to the thread that listens. Subscribers of
//! single threads would lose lines: `tracing` may decide for good that no one listens to a line if
//! another test, which does not listen, reaches it first.

use std::cell::RefCell;
use std::fmt::{Debug, Write as _};
use std::sync::LazyLock;

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

thread_local! {
    static KEPT: RefCell<Option<Vec<Line>>> = const { RefCell::new(None) };
}

/// Installs the subscriber. Every test has to do so before the library logs anything.
pub fn install() {
    static INSTALLED: LazyLock<()> =
        LazyLock::new(|| tracing::subscriber::set_global_default(Listener).unwrap());
    LazyLock::force(&INSTALLED);
}

/// Everything that this thread logs while the value lives. (A test's runtime has one thread.)
pub struct Logs(());

#[derive(Debug)]
struct Line {
    /// The level of an event. Fields of a span have none.
    level: Option<Level>,
    target: Option<&'static str>,
    text: String,
}

impl Logs {
    pub fn listen() -> Self {
        install();
        KEPT.set(Some(Vec::new()));
        Self(())
    }

    /// Returns everything: spans, their fields and events, one per line.
    pub fn text(&self) -> String {
        self.lines(|line| Some(line.text.clone())).join("\n")
    }

    /// Returns the levels of the events, in order.
    pub fn levels(&self) -> Vec<Level> {
        self.lines(|line| line.level)
    }

    /// Returns the text of the events with this target, which a user's log filter can name.
    pub fn of_target(&self, target: &str) -> Vec<String> {
        self.lines(|line| (line.target == Some(target)).then(|| line.text.clone()))
    }

    fn lines<T>(&self, of: impl Fn(&Line) -> Option<T>) -> Vec<T> {
        let is_shown = |line: &&Line| line.level != Some(Level::DEBUG);
        KEPT.with_borrow(|kept| {
            let shown = kept.iter().flatten().filter(is_shown);
            shown.filter_map(of).collect()
        })
    }

    /// Returns the events of the level `DEBUG`, which the other methods leave out.
    pub fn debug_lines(&self) -> Vec<String> {
        let is_debug = |line: &&Line| line.level == Some(Level::DEBUG);
        KEPT.with_borrow(|kept| {
            let lines = kept.iter().flatten().filter(is_debug);
            lines.map(|line| line.text.trim_end().to_owned()).collect()
        })
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        KEPT.set(None);
    }
}

fn keep(event: Option<&Metadata<'static>>, record: impl FnOnce(&mut Fields)) {
    KEPT.with_borrow_mut(|kept| {
        if let Some(lines) = kept {
            let mut fields = Fields(String::new());
            record(&mut fields);
            lines.push(Line {
                level: event.map(|event| *event.level()),
                target: event.map(Metadata::target),
                text: fields.0,
            });
        }
    });
}

struct Fields(String);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        write!(self.0, "{}={value:?} ", field.name()).unwrap();
    }
}

struct Listener;

impl Subscriber for Listener {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("lambda_idempotency")
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        keep(None, |fields| span.record(fields));
        // No test needs to know which span a field belongs to.
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, values: &Record<'_>) {
        keep(None, |fields| values.record(fields));
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        keep(Some(event.metadata()), |fields| event.record(fields));
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
