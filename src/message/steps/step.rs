//! One step, from its creation to its result.

use std::panic::Location;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::book::after_the_end;
use super::{Keeping, StepKeeper, StepName, StepRefusal, UNREADABLE, locked, read, written};
use crate::message::handler_error::HandlerError;

/// A step that the handler has created. It is open from then on, because the handler may never await it (S4).
pub(crate) struct Step {
    keeper: Arc<StepKeeper>,
    name: StepName,
    has_begun: bool,
}

impl Step {
    #[track_caller]
    pub(crate) fn new(keeper: Arc<StepKeeper>, name: String) -> Self {
        let name = keeper.name(name, Some(Location::caller()));
        if let Some(mut book) = keeper.book() {
            book.create(&name);
        }
        Self {
            keeper,
            name,
            has_begun: false,
        }
    }

    /// Makes the call, unless its result is known, and keeps the result.
    pub(crate) async fn make<T, E, F, Fut>(
        mut self,
        key: String,
        call: F,
    ) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        E: Into<HandlerError>,
        F: FnOnce(String) -> Fut,
        Fut: Future<Output = Result<T, E>>,
    {
        let (keeper, name) = (&self.keeper, &self.name);
        keeper.has_made_step.store(true, Ordering::Relaxed);
        keeper.refuse_if_nested(name)?;
        keeper.lend(name);
        if let Some(mut book) = keeper.book() {
            book.note_awaited(name);
        }
        keeper.give_way().await;
        let not_begun = |why: &str| {
            keeper.refuse(StepRefusal {
                why: format!("{name} was not begun: {why}"),
                is_final: false,
            })
        };
        let steps = match &keeper.keeping {
            Keeping::NoRecord(book) => {
                locked(book).begin_without_record(name).map_err(not_begun)?;
                self.has_begun = true;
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
        keeper.wait_for_named_steps(name).await?;
        let known = steps.begin(name).map_err(not_begun)?;
        self.has_begun = true;
        let stored = match known {
            Some(stored) => stored,
            None => {
                self.admit_call()?;
                if let Some(recorded) = steps.record_name(name) {
                    if !recorded.await {
                        return Err(not_begun("its attempt has ended"));
                    }
                    // Another step may have failed in the meantime.
                    self.admit_call()?;
                }
                let result = match keeper.calling(call(key)).await {
                    (Ok(value), has_run) => {
                        // S4. The value may rest on the failure of that `run`, and later attempts would continue with it.
                        if has_run && let Some(refusal) = keeper.refusal() {
                            steps.book().forget(name);
                            return Err(keeper.refuse(refusal));
                        }
                        written(&value)
                    }
                    (Err(error), _) => {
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
            // The call is never made again. A corrected type may still read what was stored.
            keeper.refuse(StepRefusal {
                why: format!("{name} is done, but {problem}"),
                is_final: stored.starts_with(UNREADABLE),
            })
        })
    }

    /// Refuses a call after a refused or abandoned step, and a strict one after a failed step.
    fn admit_call(&self) -> Result<(), HandlerError> {
        let Self { keeper, name, .. } = self;
        let refusal = keeper.refusal_of(name);
        let stop = keeper.stop_of_step(name);
        let Some(mut book) = keeper.book() else {
            return Ok(());
        };
        if let Some(refusal) = refusal {
            book.forget(name);
            return Err(keeper.refuse(refusal));
        }
        if let Some(stop) = stop {
            book.forget(name);
            return Err(stop.into());
        }
        book.last_failed = None;
        Ok(())
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        if let Some(mut book) = self.keeper.book() {
            book.dropped(&self.name, self.has_begun);
        }
    }
}
