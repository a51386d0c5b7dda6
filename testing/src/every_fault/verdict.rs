//! Runs the user's invariant, check or action, and turns a failed assertion into text for the report.
//!
//! A panic hook keeps such a panic from being printed before the report. All other panics go to the
//! previous hook.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe};
use std::pin::pin;
use std::sync::{Arc, Once};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use crate::failure::Failure;
use crate::{Sandbox, TestError};

type Checked = BoxFuture<'static, Result<(), TestError>>;

/// A check after each delivery, or the action of another function or writer.
#[derive(Clone)]
pub(super) struct Check(pub(super) Arc<dyn Fn(Sandbox) -> Checked + Send + Sync>);

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Check")
    }
}

thread_local! {
    static IS_CHECKING: Cell<bool> = const { Cell::new(false) };
    /// The source location of the last panic in a check.
    static LOCATION: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs a check, and returns its error or its panic as text.
pub(super) async fn run_check(
    check: impl Future<Output = Result<(), TestError>>,
) -> Result<(), String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if IS_CHECKING.get() {
                LOCATION.set(
                    panic
                        .location()
                        .map(|location| format!("\n  at {location}")),
                )
            } else {
                earlier(panic)
            }
        }));
    });
    let mut check = pin!(AssertUnwindSafe(check).catch_unwind());
    let quietly = poll_fn(|context| {
        let before = IS_CHECKING.replace(true);
        let polled = check.as_mut().poll(context);
        IS_CHECKING.set(before);
        polled
    });
    match quietly.await {
        Ok(held) => held.map_err(|error| Failure::with_causes(&error)),
        Err(panic) => Err(panic_message(&*panic).to_owned() + &LOCATION.take().unwrap_or_default()),
    }
}

pub(super) fn panic_message(panic: &dyn Any) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("it panicked")
}
