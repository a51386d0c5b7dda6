//! Panics of user code: reading their text, and keeping them from spreading.
//!
//! A panic in a handler fails only its message, and a panic in the store fails the messages of that
//! request. A user's destructor or `Display` can panic too, so the crate drops and formats such
//! values through the functions here.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

use tracing::Span;

use crate::error::cut_for_log;

pub(crate) fn message(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("without a message")
}

/// Formats an error for a log or a dead letter, and cuts a long text. The text of a handler's error
/// comes from user code, which may panic.
pub(crate) fn text_contained(error: &impl Display) -> String {
    let format = || cut_for_log(&error.to_string()).into_owned();
    catch_unwind(AssertUnwindSafe(format)).unwrap_or_else(|panic| {
        drop_payload(panic);
        "formatting the error panicked".to_owned()
    })
}

/// Drops the value that user code has panicked with. If that value's destructor panics too, the
/// second panic is caught, and its value is leaked.
pub(crate) fn drop_payload(panic: Box<dyn Any + Send>) {
    if let Err(again) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
        std::mem::forget(again);
    }
}

/// Drops a value whose destructor may run user code. A panic in the destructor is logged in the
/// current span, under `name`, and changes no outcome.
pub(crate) fn drop_contained<T>(value: T, name: &str) {
    static NO_SPAN: Span = Span::none();
    drop_contained_in(&NO_SPAN, value, name);
}

/// Drops a value like [`drop_contained`], and logs a panic in this span.
pub(crate) fn drop_contained_in<T>(span: &Span, value: T, name: &str) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| drop(value))) {
        log_destructor(span, panic, name);
    }
}

#[cold]
fn log_destructor(span: &Span, panic: Box<dyn Any + Send>, name: &str) {
    span.in_scope(|| {
        tracing::error!(
            "a destructor of {name} panicked: {}; the message is not affected",
            cut_for_log(message(panic.as_ref()))
        );
    });
    drop_payload(panic);
}
