//! One step, from its creation to its result.

use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::book::after_the_end;
use super::{Keeping, StepKeeper, StepName, StepRefusal, locked, read, written};
use crate::message::handler_error::HandlerError;

/// A step that the handler has created. It is open from then on, because the handler may never await it (S4).
pub(crate) struct Step {
    keeper: Arc<StepKeeper>,
    name: StepName,
}

impl Step {
    #[track_caller]
    pub(crate) fn new(keeper: Arc<StepKeeper>, name: String) -> Self {
        let name = keeper.name(name, Some(Location::caller()));
        if let Some(mut book) = keeper.book() {
            book.create(&name);
        }
        Self { keeper, name }
    }

    /// Makes the call, unless its result is known, and keeps the result.
    pub(crate) async fn make<T, E, F, Fut>(self, key: String, call: F) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut,
        Fut: Future<Output = Result<T, E>>,
    {
        let Self { keeper, name } = &self;
        keeper.has_made_step.store(true, Ordering::Relaxed);
        let not_begun = |why: &str| {
            keeper.refuse(StepRefusal {
                why: format!("{name} was not begun: {why}"),
                is_final: false,
            })
        };
        let steps = match &keeper.keeping {
            Keeping::NoRecord(book) => {
                locked(book).begin_without_record(name).map_err(not_begun)?;
                self.admit_call()?;
                let result = call(key).await.map_err(Into::into);
                match &result {
                    Ok(_) => locked(book).deliver(name),
                    Err(error) => locked(book).fail(name, error),
                }
                return result;
            }
            Keeping::Off(why) => return Err(not_begun(why)),
            Keeping::Record(steps) => steps,
        };
        if !steps.record_client(name).await {
            return Err(not_begun(after_the_end(name)));
        }
        let stored = match steps.begin(name).map_err(not_begun)? {
            Some(stored) => stored,
            None => {
                self.admit_call()?;
                let result = match call(key).await {
                    Ok(value) => written(&value),
                    Err(error) => {
                        let error = error.into();
                        steps.book().fail(name, &error);
                        return Err(error);
                    }
                };
                // S2. The first result that was recorded counts: a later attempt has nothing else.
                steps.record(name, result).await?
            }
        };
        // S4. No await follows, so whoever polls this step gets the result.
        steps.book().deliver(name);
        read(&stored).map_err(|problem| {
            // The call is never made again.
            keeper.refuse(StepRefusal {
                why: format!("{name} is done, but {problem}"),
                is_final: true,
            })
        })
    }

    /// Refuses a call after a refused step, and warns of one after a failed step.
    fn admit_call(&self) -> Result<(), HandlerError> {
        let Self { keeper, name } = self;
        let Some(mut book) = keeper.book() else {
            return Ok(());
        };
        if let Some(why) = keeper.refusal() {
            // S4. The handler went on without a result, so this call may take the place of one that was made.
            book.forget(name);
            return Err(keeper.refuse(StepRefusal {
                why: format!("{name} was not begun after this error: {why}"),
                is_final: why.is_final,
            }));
        }
        let failed = book.last_failed.take();
        if let Some(failed) = failed.filter(|failed| failed.text != name.text) {
            tracing::warn!(
                "{name} begins after {failed} has failed, which a later attempt calls again. If only one of them may \
                 take effect, return the failure as the first step's result"
            );
        }
        Ok(())
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        if let Some(mut book) = self.keeper.book() {
            book.dropped(&self.name);
        }
    }
}
