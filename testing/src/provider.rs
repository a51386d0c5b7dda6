//! A ready-made fake of a service that takes idempotency keys.

use std::any::{Any, type_name};
use std::fmt::{self, Debug};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::Sandbox;
use crate::wire::{CallPoint, Event, Side, Wire};

/// A fake of a service that accepts idempotency keys, such as a payment provider.
///
/// Your test specifies the answer to each call. Like a real provider, the fake keeps the first
/// answer for each key, so a call that is repeated with the same key has no second effect. A real
/// provider is less forgiving in other ways, which `docs/testing.md#the-fake-provider` lists.
///
/// With [`under_every_fault`](Sandbox::under_every_fault), each call also fails before its effect,
/// and times out after its effect. The test kit also crashes the function before and after each
/// call.
///
/// ```
/// use lambda_idempotency::{HandlerError, Key, Message};
/// use lambda_idempotency_testing::{Sandbox, TestError, sqs};
/// use serde_json::{Value, json};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), TestError> {
/// let function = |sandbox: Sandbox| {
///     let provider = sandbox.provider();
///     let pay = move |message: Message<Value>| {
///         let provider = provider.clone();
///         async move {
///             let amount = message.body["amount"].as_u64().ok_or("no amount")?;
///             message.step("charge", |key| provider.call("charge", key, amount)).await?;
///             Ok::<_, HandlerError>(())
///         }
///     };
///     Ok(sandbox.idempotency().strict_steps().build()?.sqs(pay).key(Key::body("/id")?))
/// };
/// let charged_once = async |sandbox: Sandbox| {
///     assert_eq!(sandbox.provider().answers::<u64>("charge"), [4000]);
///     Ok(())
/// };
///
/// let sandbox = Sandbox::builder().start().await?;
/// let payment = sqs::json(&json!({ "id": "p-1", "amount": 4000 }));
/// sandbox.under_every_fault(function, [&payment], charged_once).await?;
/// # Ok(()) }
/// ```
///
/// In a real function, put your provider's client behind a trait, and implement that trait for this
/// type in your tests.
#[derive(Clone)]
pub struct Provider {
    effects: Arc<Effects>,
    wire: Wire,
}

/// The calls that have taken effect, in order.
#[derive(Default)]
struct Effects(Mutex<Vec<Effect>>);

struct Effect {
    name: String,
    key: String,
    answer: Box<dyn Any + Send>,
}

impl Sandbox {
    /// Returns the sandbox's fake of a service with idempotency keys, such as a payment provider.
    ///
    /// In a test under every fault, each case has its own provider. So take the provider from the
    /// sandbox that `function` or your invariant receives.
    pub fn provider(&self) -> Provider {
        Provider {
            effects: self.fake(),
            wire: self.wire().clone(),
        }
    }
}

impl Provider {
    /// Makes the call `name`, such as `"charge"`, with an idempotency key.
    ///
    /// The first call with a key takes effect and returns `answer`. A later call with the same name
    /// and key has no effect, and returns the first answer. With an empty key, every call takes
    /// effect.
    ///
    /// A rejection, such as a declined card, is an answer, too. Put the amount into the answer if
    /// you want to assert it.
    ///
    /// # Errors
    ///
    /// Only under every fault: the connection is refused before the effect, or the call times out
    /// after it. Each happens in one case to a single call, and in another case to all further
    /// calls with this name in that delivery.
    ///
    /// # Panics
    ///
    /// If an earlier call with this name and key had an answer of a different type.
    pub async fn call<A>(&self, name: &str, key: impl Into<String>, answer: A) -> io::Result<A>
    where
        A: Clone + Debug + Send + 'static,
    {
        let key = key.into();
        let note = |end: String| self.wire.note_event(|| Event::call(name, &key, end));
        let point = |side| CallPoint::fallible(side, name);

        if !self.wire.passes(point(Side::Before)) || self.wire.fails_call() {
            self.wire.note_event(|| Event::refused_call(name, &key));
            return Err(io::Error::new(
                io::ErrorKind::ConnectionRefused,
                "the provider refused the connection",
            ));
        }
        let (answer, is_repeat) = self.take_effect(name, &key, answer);
        note(if is_repeat {
            format!("{answer:?} (the first answer for this key, no new effect)")
        } else {
            format!("{answer:?}")
        });
        if !self.wire.passes(point(Side::After)) || self.wire.fails_call() {
            self.wire.note_event(|| Event::TimedOut);
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the provider timed out",
            ));
        }
        Ok(answer)
    }

    /// Returns the answer of each call with this name that has taken effect: one for each key, in
    /// the order of the calls.
    ///
    /// Faults can change the order of several messages. If the calls add up, as charges do, sort the
    /// answers before you compare them. If each call overwrites a state, assert the *last* answer
    /// instead, because sorting hides a retry that restores an old value: see
    /// `docs/contention.md#keep-a-copy-up-to-date`.
    ///
    /// # Panics
    ///
    /// If an answer is not of type `A`.
    #[track_caller]
    pub fn answers<A: Clone + 'static>(&self, name: &str) -> Vec<A> {
        let effects = self.effects();
        let mut answers = Vec::new();
        for effect in effects.iter().filter(|effect| effect.name == name) {
            answers.push(effect.answer());
        }
        answers
    }

    /// Applies the call unless its name and key are known. Returns the first answer for the key,
    /// and whether this call is a repeat.
    fn take_effect<A: Clone + Send + 'static>(
        &self,
        name: &str,
        key: &str,
        answer: A,
    ) -> (A, bool) {
        let mut effects = self.effects();
        let is_same = |effect: &&Effect| effect.name == name && effect.key == key;
        if let Some(first) = effects.iter().find(is_same)
            && !key.trim().is_empty()
        {
            return (first.answer(), true);
        }
        effects.push(Effect {
            name: name.to_owned(),
            key: key.to_owned(),
            answer: Box::new(answer.clone()),
        });
        (answer, false)
    }

    fn effects(&self) -> MutexGuard<'_, Vec<Effect>> {
        self.effects
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Effect {
    #[track_caller]
    fn answer<A: Clone + 'static>(&self) -> A {
        let Some(answer) = self.answer.downcast_ref::<A>() else {
            panic!(
                "the answer of the call {:?} is not of the type `{}`. Use the type that you have passed to \
                 `Provider::call`",
                self.name,
                type_name::<A>()
            );
        };
        answer.clone()
    }
}

impl Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Provider").finish_non_exhaustive()
    }
}
