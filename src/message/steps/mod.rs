//! Steps: calls to other services whose results are saved in the idempotency record, so that a
//! later attempt continues with those results instead of calling again.
//!
//! This module is the handler's side. Each attempt has one [`StepContext`]. An [`OpenStep`] first looks
//! for a saved result. If there is none, the step passes the gate, `StepContext::admit`, and makes its
//! call. It sends the result through the channel of [`RecordedSteps`], and waits until
//! `engine::attempt` has written the result to the record. When the handler ends, the engine closes the
//! context, and reads from [`Ended`] whether it may commit.
//!
//! A step is *open* from its creation until its result or its call's error has reached the handler.
//! A step is *blocked* if the crate returns an error of its own for it ([`Blocked`]). In both cases
//! nothing is committed (S4). `window.rs` limits the time in which a call is repeated.
//!
//! Before its call, a step writes its name to the record, in an entry that `labels.rs` describes. A
//! later attempt has to *reach* that step, by running a step of the same name (`waiting.rs`,
//! `deadlock.rs`).
//!
//! A `run` is a call to `Idempotency::run`. Inside a handler it passes the same gate
//! (`nested_run.rs`), and `noted_runs.rs` makes a later attempt finish it. `parked_age.rs` keeps such a
//! `run` from being repeated when a parked stream record is reprocessed, and `unchosen_key.rs` when its
//! message is redriven. Tags such as S4 are rules in `docs/design.md`.

mod blocked;
mod context;
mod deadlock;
mod ended;
mod entries;
mod future;
mod handler_state;
mod labels;
mod lineage;
mod name;
mod nested_run;
mod noted_runs;
mod parked_age;
mod recorded;
mod run_failure;
mod run_id;
mod states;
mod step;
mod storage;
mod summary;
mod task;
mod unchosen_key;
mod waiting;
mod window;

pub(crate) use self::blocked::{Blocked, RunFault};
pub(crate) use self::context::StepContext;
pub(crate) use self::ended::Ended;
pub use self::entries::MAX_RESULT_BYTES;
pub(crate) use self::entries::result_names;
pub use self::future::Step;
pub use self::labels::StepTimes;
pub(crate) use self::lineage::Lineage;
pub(crate) use self::name::StepName;
pub use self::name::hashed_step_name;
pub(crate) use self::nested_run::{OpenRun, reject_key_of_outer_run};
pub(crate) use self::parked_age::ParkedAge;
pub(crate) use self::recorded::{AfterWrite, PendingStep, RecordedSteps, StepWrite};
use self::run_failure::RunFailure;
pub(crate) use self::run_id::{InstanceId, RunId};
pub(crate) use self::step::OpenStep;
pub(crate) use self::storage::StepStorage;
pub(crate) use self::summary::StepSummary;
pub(crate) use self::task::as_handler;
#[cfg(feature = "sqs")]
pub(crate) use self::unchosen_key::KeyAdvice;
