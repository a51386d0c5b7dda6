//! The clock of a test. The test moves it by hand, and by default it also jumps over the library's
//! pauses between retries.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::FutureExt as _;
use lambda_idempotency::{Clock, SystemClock};
use tokio::time::Instant;

/// The longest pause between two attempts at a request.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// The real time after which a message stops waiting for another attempt that makes no progress, as
/// when the test has stalled that attempt.
const PATIENCE: Duration = Duration::from_millis(200);

/// The time at which a clock starts by default: in September 2026.
const START: Duration = Duration::from_secs(1_790_000_000);

/// A clock that your test advances, so that the test never has to wait for a lease to end.
///
/// When the crate pauses before it retries a request, this clock jumps ahead instead of waiting.
/// Clones show the same time.
///
/// If an event or a stream record waits for the claim of another attempt, the clock jumps only once
/// no attempt is running. If the test blocks an attempt, the waiting message soon fails with
/// `in_progress`.
///
/// ```
/// use lambda_idempotency::Clock;
/// use lambda_idempotency_testing::ManualClock;
/// use std::time::Duration;
///
/// let clock = ManualClock::new();
/// let before = clock.now();
/// clock.advance(Duration::from_secs(60));
/// assert_eq!(clock.now(), before + Duration::from_secs(60));
/// ```
#[derive(Clone)]
pub struct ManualClock(Arc<Mutex<State>>);

struct State {
    now: SystemTime,
    /// The real time at which the clock started, or `None` if it started at the fixed `START`.
    real_start: Option<SystemTime>,
    /// The real time that passed between `real_start` and the creation of this copy of the clock.
    lag: Duration,
    /// Whether code outside the kit has read the time.
    was_read: bool,
    was_set: bool,
    pauses: Pauses,
    /// The sleeping tasks, each with the time at which it wakes up. Some of those sleeps may have
    /// been canceled.
    sleepers: Vec<(SystemTime, Waker)>,
    /// Each sleep holds a clone of this. A running attempt always sleeps until a deadline, so the
    /// number of clones shows whether any attempt is running.
    running: Arc<()>,
    /// The number of sleeps so far, which grows while any attempt makes progress.
    sleeps: u64,
}

/// How the clock treats a pause before the retry of a request.
#[derive(Clone, Copy, PartialEq)]
enum Pauses {
    /// The clock jumps ahead, and the pause ends at once.
    Move,
    /// The pause takes real time, and the clock does not move.
    Real,
    /// The pause lasts until the test has moved the clock past its end.
    Slept,
}

impl ManualClock {
    /// Creates a clock that is set to a time in 2026.
    pub fn new() -> Self {
        Self(Arc::new(Mutex::new(State {
            now: UNIX_EPOCH + START,
            real_start: None,
            lag: Duration::ZERO,
            was_read: false,
            was_set: false,
            pauses: Pauses::Move,
            sleepers: Vec::new(),
            running: Arc::default(),
            sleeps: 0,
        })))
    }

    /// Creates a clock that moves only when you move it. Pauses take real time and do not move the
    /// clock, which suits tests of race conditions in which many attempts share one clock.
    pub fn standing() -> Self {
        Self::new().with(Pauses::Real)
    }

    /// Creates a clock on which a pause lasts until you have moved the clock past its end, so that
    /// concurrent pauses overlap. Call [`advance_to_next`](Self::advance_to_next) whenever all
    /// tasks are waiting.
    pub fn driven() -> Self {
        Self::new().with(Pauses::Slept)
    }

    fn with(self, pauses: Pauses) -> Self {
        self.state().pauses = pauses;
        self
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Advances the clock to the time at which the next sleeping task wakes up. Returns `false` if
    /// no task is sleeping.
    pub fn advance_to_next(&self) -> bool {
        let next = self.state().sleepers.iter().map(|(until, _)| *until).min();
        if let Some(next) = next {
            self.move_to(next.max(self.time()));
        }
        next.is_some()
    }

    /// Advances the clock by this duration.
    pub fn advance(&self, duration: Duration) {
        self.change(|now| now + duration);
    }

    /// Sets the clock to this time.
    pub fn set(&self, now: SystemTime) {
        self.state().was_set = true;
        self.move_to(now);
    }

    pub(crate) fn move_to(&self, now: SystemTime) {
        self.change(|_| now);
    }

    fn change(&self, to: impl FnOnce(SystemTime) -> SystemTime) {
        let mut state = self.state();
        state.now = to(state.now);
        for (_, waker) in state.sleepers.drain(..) {
            waker.wake();
        }
    }

    /// Stops counting the sleeps of a crashed invocation as running, because they are never dropped.
    /// The sleeps of other invocations wake up, and count again.
    pub(crate) fn note_crash(&self) {
        self.state().running = Arc::default();
        self.change(|now| now);
    }

    /// Waits until no attempt is running. Returns `false` if one is held up.
    async fn others_have_ended(&self) -> bool {
        let (mut sleeps, mut since) = (self.state().sleeps, Instant::now());
        while since.elapsed() < PATIENCE {
            tokio::time::sleep(Duration::from_millis(1)).await;
            let state = self.state();
            if Arc::strong_count(&state.running) == 1 {
                return true;
            }
            if state.sleeps != sleeps {
                (sleeps, since) = (state.sleeps, Instant::now());
            }
        }
        false
    }

    /// Creates another clock that is offset from this one, and that is independent of it from then
    /// on.
    #[must_use]
    pub fn skewed(&self, by_seconds: i64) -> Self {
        let other = Self::new().with(self.state().pauses);
        let by = Duration::from_secs(by_seconds.unsigned_abs());
        other.set(if by_seconds < 0 {
            self.now() - by
        } else {
            self.now() + by
        });
        other
    }

    /// Creates an independent clock with the same time and settings.
    pub(crate) fn copy(&self) -> Self {
        let state = self.state();
        Self(Arc::new(Mutex::new(State {
            sleepers: Vec::new(),
            running: Arc::default(),
            ..*state
        })))
    }

    /// Creates a copy that shows the real time, plus the time by which this one has moved.
    pub(crate) fn at_real_time(&self) -> Self {
        // Deadlines and leases have whole milliseconds.
        let real = UNIX_EPOCH + Duration::from_millis(millis(SystemTime::now()));
        let copy = self.copy();
        copy.advance(real.duration_since(self.start()).unwrap_or_default());
        let start = *copy.state().real_start.get_or_insert(real);
        copy.state().lag = real.duration_since(start).unwrap_or_default();
        copy
    }

    pub(crate) fn lag(&self) -> Duration {
        self.state().lag
    }

    pub(crate) fn start(&self) -> SystemTime {
        self.state().real_start.unwrap_or(UNIX_EPOCH + START)
    }

    /// Returns the time without setting `was_read`. The kit itself uses this instead of `now`.
    pub(crate) fn time(&self) -> SystemTime {
        self.state().now
    }

    pub(crate) fn was_read(&self) -> bool {
        self.state().was_read
    }

    pub(crate) fn was_set(&self) -> bool {
        self.state().was_set
    }

    /// Returns the time in seconds since the Unix epoch, which is the unit of a record's
    /// expiration.
    pub fn seconds(&self) -> u64 {
        self.millis() / 1000
    }

    /// Returns the time in milliseconds since the Unix epoch, which is the unit in which a record
    /// stores the end of its lease.
    pub fn millis(&self) -> u64 {
        millis(self.now())
    }
}

impl Default for ManualClock {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for ManualClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ManualClock").field(&self.time()).finish()
    }
}

impl Clock for ManualClock {
    fn now(&self) -> SystemTime {
        self.state().was_read = true;
        self.time()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let until = self.time() + duration;
        let mut running = {
            let mut state = self.state();
            state.sleeps += 1;
            Arc::clone(&state.running)
        };
        if self.state().pauses == Pauses::Real && duration <= MAX_PAUSE {
            return Box::pin(tokio::time::sleep(duration).map(|()| drop(running)));
        }
        let clock = self.clone();
        Box::pin(poll_fn(move |context| {
            let mut state = clock.state();
            running.clone_from(&state.running);
            if state.now >= until {
                return Poll::Ready(());
            }
            state.sleepers.push((until, context.waker().clone()));
            Poll::Pending
        }))
    }

    /// By default, moves the clock by the whole `limit` and returns zero. The test does not wait,
    /// and retries still reach their deadline.
    fn jitter(&self, limit: Duration) -> Duration {
        let pauses = self.state().pauses;
        match pauses {
            Pauses::Real => SystemClock.jitter(limit),
            Pauses::Slept => limit,
            Pauses::Move => {
                self.advance(limit);
                Duration::ZERO
            }
        }
    }

    /// Takes real time, unless the test moves the clock whenever all tasks are waiting.
    fn __timeout(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let pauses = self.state().pauses;
        match pauses {
            Pauses::Slept => self.sleep(duration),
            Pauses::Move | Pauses::Real => SystemClock.sleep(duration),
        }
    }

    /// Lets all running attempts end first, so that the clock passes none of their deadlines. The
    /// first pauses stay short, because the claim may just have ended. After them, only time can
    /// end the claim, so the clock jumps to `end`, or the wait fails if the clock stands.
    fn __pause_for_claim(
        &self,
        limit: Duration,
        end: SystemTime,
    ) -> Pin<Box<dyn Future<Output = bool> + Send>> {
        let clock = self.clone();
        let pauses = self.state().pauses;
        let is_short = limit < MAX_PAUSE;
        let short_end = end.min(self.time() + limit);
        Box::pin(async move {
            if pauses == Pauses::Slept {
                let left = short_end.duration_since(clock.time());
                clock.sleep(left.unwrap_or_default()).await;
                return true;
            }
            let is_alone = clock.others_have_ended().await;
            if is_alone && pauses == Pauses::Move {
                clock.change(|now| now.max(if is_short { short_end } else { end }));
                return true;
            }
            is_alone && is_short
        })
    }
}

/// Returns the milliseconds since the epoch.
pub(crate) fn millis(time: SystemTime) -> u64 {
    let time = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
