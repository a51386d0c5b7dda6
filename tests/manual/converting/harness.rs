//! Compares a converted function with its old loop.
//!
//! Ten users join one team. Their messages differ only in the user, so every order of the messages
//! has to leave the same items and calls, apart from which user got what.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::operation::put_item::builders::PutItemFluentBuilder;
use aws_sdk_dynamodb::operation::update_item::builders::UpdateItemFluentBuilder;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use lambda_idempotency::{HandlerError, Key, Message, Outcome, SqsService, Transaction};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, TestError};
use serde_json::json;
use tokio::sync::Barrier;

use crate::contention::{Join, get_team, joins};
use crate::support::{Item, number, scan, text};

const LETTERS: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/letters";
pub const NEXT: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/next.fifo";
const USERS: u32 = 10;
/// Long enough for any number of reruns, whose pauses move the clock that all batches share.
pub const TIMEOUT: Duration = Duration::from_mins(15);
/// The start of an id that a function makes up.
pub const GENERATED: &str = "generated#";

/// What a function works with.
#[derive(Clone)]
pub struct Club {
    pub home: Sandbox,
    /// Stands for another Region or account.
    pub abroad: Sandbox,
    pub client: Client,
}

impl Club {
    pub async fn start(has_team: bool) -> Result<Self, TestError> {
        let start = || {
            let tables = Sandbox::builder()
                .table("teams", ["id"])
                .table("badges", ["id"]);
            tables
                .index("badges", "by_team", ["team"])
                .timeout(TIMEOUT)
                .start_embedded()
        };
        let (home, abroad) = (start().await?, start().await?);
        home.wire().show_conflicts();
        let client = home.client();
        if has_team {
            let team = json!({
                "id": { "S": "t-1" }, "title": { "S": "Reds" }, "version": { "N": "7" },
                "members": { "L": [{ "S": "ana" }] }, "visits": { "N": "1" },
                "lockers": { "N": "4" }, "vacancy": { "BOOL": true }, "colors": { "SS": ["red"] },
                "funds": { "N": "1234.123456789012345678" }, "logo": { "B": "/wA=" },
                "scores": { "M": { "ana": { "N": "3" } } },
            });
            let team: serde_dynamo::Item = serde_json::from_str(&team.to_string())?;
            let put = client.put_item().table_name("teams");
            put.set_item(Some(team.into())).send().await?;
        }
        Ok(Self {
            home,
            abroad,
            client,
        })
    }

    /// Returns a club that has only this sandbox, for a test under every fault.
    pub fn of(home: Sandbox) -> Self {
        Self {
            client: home.client(),
            abroad: home.clone(),
            home,
        }
    }

    /// Reads the team without a lock. A missing team has no attributes.
    pub async fn team(&self) -> Result<Item, TestError> {
        let get = get_team(&self.client).consistent_read(true);
        Ok(get.send().await?.item.unwrap_or_default())
    }

    /// Starts an update of the team, whose expression may use the value `:one`.
    pub fn update(&self, expression: &str) -> UpdateItemFluentBuilder {
        let update = self.client.update_item().table_name("teams");
        let update = update.key("id", text("t-1")).update_expression(expression);
        match expression.contains(":one") {
            true => update.expression_attribute_values(":one", number(1)),
            false => update,
        }
    }

    pub fn take_locker(&self) -> UpdateItemFluentBuilder {
        self.update("SET lockers = lockers - :one")
            .condition_expression("lockers >= :one")
    }

    pub fn badge(&self, id: &str) -> PutItemFluentBuilder {
        self.client
            .put_item()
            .table_name("badges")
            .item("id", text(id))
    }

    /// Calls another service. With an empty key, every call takes effect.
    pub async fn call(&self, key: String, content: &str) -> std::io::Result<String> {
        self.home
            .provider()
            .call("api", key, content.to_owned())
            .await
    }

    /// Sends the user to the next FIFO queue, with the key as the deduplication id.
    pub async fn forward(&self, key: String, join: &Join) -> Result<(), TestError> {
        let send = self.home.sqs().send_message().queue_url(NEXT);
        send.message_body(json!(join.user).to_string())
            .message_group_id(&join.team)
            .message_deduplication_id(key)
            .send()
            .await?;
        Ok(())
    }

    /// Returns the users that the next queue has got, in their order.
    pub fn forwarded(&self) -> Result<Vec<String>, TestError> {
        self.home.sent(NEXT)
    }

    /// Returns the converted function. Its first `racing` handlers all return before one of them
    /// commits.
    pub fn service(
        &self,
        handle: &Converted,
        racing: usize,
    ) -> Result<SqsService<Join>, TestError> {
        let (club, handle) = (self.clone(), handle.clone());
        let (runs, all_have_read) = (AtomicUsize::new(0), Arc::new(Barrier::new(racing)));
        let handler = move |message| {
            let is_first = runs.fetch_add(1, Ordering::Relaxed) < racing;
            let all_have_read = all_have_read.clone();
            handle(club.clone(), message).then(async move |transaction| {
                if is_first {
                    all_have_read.wait().await;
                }
                transaction
            })
        };
        let builder = self
            .home
            .idempotency()
            .strict_steps()
            .max_retry_time(TIMEOUT);
        let idempotency = builder
            .outbox(
                self.home
                    .outbox()
                    .queue("letters", LETTERS)
                    .queue("next", NEXT),
            )
            .build()?;
        Ok(idempotency
            .sqs(handler)
            .key(Key::body("/user")?)
            .concurrency(1))
    }

    /// Lets a second function make a call for each message of the outbox.
    async fn post_letters(&self) -> Result<(), TestError> {
        let club = self.clone();
        let post = move |letter: Message<String>| {
            let club = club.clone();
            async move {
                letter
                    .step("post", |key| club.call(key, &letter.body))
                    .await
                    .map(drop)
            }
        };
        let idempotency = self
            .home
            .idempotency()
            .consumer("post")
            .strict_steps()
            .build()?;
        let service = idempotency.sqs(post).key(Key::message_id());
        for letter in self.home.sent_to(LETTERS) {
            self.home
                .deliver(&service, [&letter])
                .await
                .assert_all(Outcome::Completed);
        }
        Ok(())
    }

    /// Returns a line for each call that has taken effect, and for each item with its types.
    async fn effects(&self) -> Result<Vec<String>, TestError> {
        self.post_letters().await?;
        let mut effects: Vec<String> = self.home.provider().answers("api");
        effects.extend(self.forwarded()?);
        let tables = [
            ("home", &self.home, "teams"),
            ("home", &self.home, "badges"),
            ("abroad", &self.abroad, "teams"),
        ];
        for (place, sandbox, table) in tables {
            for mut item in scan(sandbox, table).await? {
                item.retain(|_, value| !value.as_s().is_ok_and(|id| id.starts_with(GENERATED)));
                let mut item = serde_json::to_value(serde_dynamo::Item::from(item))?;
                item.sort_all_objects();
                effects.push(format!("{place} {table} {item}"));
            }
        }
        effects.sort();
        Ok(effects)
    }
}

type Old = dyn Fn(Club, Join) -> BoxFuture<'static, Result<(), TestError>>;
pub type Converted = Arc<
    dyn Fn(Club, Message<Join>) -> BoxFuture<'static, Result<Transaction, HandlerError>>
        + Send
        + Sync,
>;

pub fn boxed<C>(converted: impl Fn(Club, Message<Join>) -> C + Send + Sync + 'static) -> Converted
where
    C: Future<Output = Result<Transaction, HandlerError>> + Send + 'static,
{
    Arc::new(move |club, message| converted(club, message).boxed())
}

/// Asserts that `converted` has the effects of a loop around `old`, on an empty table and on a
/// stored team.
pub async fn assert_same<O, C>(
    old: impl Fn(Club, Join) -> O + 'static,
    converted: impl Fn(Club, Message<Join>) -> C + Send + Sync + 'static,
) where
    O: Future<Output = Result<(), TestError>> + Send + 'static,
    C: Future<Output = Result<Transaction, HandlerError>> + Send + 'static,
{
    let old = move |club, join| old(club, join).boxed();
    let converted = boxed(converted);
    for has_team in [false, true] {
        compare(&old, &converted, has_team).await.unwrap();
    }
}

async fn compare(old: &Old, converted: &Converted, has_team: bool) -> Result<(), TestError> {
    let messages = joins(USERS);
    let club = Club::start(has_team).await?;
    let before = club.effects().await?;
    for message in &messages {
        old(club.clone(), serde_json::from_str(message.body())?).await?;
    }
    let expected = club.effects().await?;
    assert!(
        expected != before || !has_team,
        "the old loop has no effect"
    );

    let club = Club::start(has_team).await?;
    let (sandbox, service) = (&club.home, club.service(converted, 1)?);
    sandbox.crash_before(Request::Commit);
    assert!(sandbox.deliver(&service, &messages).await.has_crashed());
    sandbox.advance(2 * TIMEOUT);
    sandbox
        .deliver(&service, &messages)
        .await
        .assert_all(Outcome::Completed);
    let copies = Vec::from_iter(messages.iter().map(SqsMessage::sent_again));
    sandbox
        .deliver(&service, &copies)
        .await
        .assert_all(Outcome::Duplicate);
    assert_eq!(club.effects().await?, expected, "with each message twice");

    // Three batches at once, and then one batch that is handled concurrently.
    for (batches, concurrency) in [(3, 1), (1, 10)] {
        let club = Club::start(has_team).await?;
        let service = club
            .service(converted, batches * concurrency)?
            .concurrency(concurrency);
        let chunks = messages.chunks(messages.len().div_ceil(batches));
        for batch in join_all(chunks.map(|batch| club.home.deliver(&service, batch))).await {
            batch.assert_all(Outcome::Completed);
        }
        assert_eq!(
            anonymous(club.effects().await?),
            anonymous(expected.clone()),
            "in a race of {batches} batches"
        );
    }
    Ok(())
}

fn anonymous(mut effects: Vec<String>) -> Vec<String> {
    for effect in &mut effects {
        for user in 0..USERS {
            *effect = effect.replace(&format!("u-{user}"), "a user");
        }
    }
    effects.sort();
    effects
}

/// Sends an update as an old function does, and returns whether its condition has held.
pub async fn holds(update: UpdateItemFluentBuilder) -> Result<bool, TestError> {
    match update
        .send()
        .await
        .map_err(|error| error.into_service_error())
    {
        Ok(_) => Ok(true),
        Err(error) if error.is_conditional_check_failed_exception() => Ok(false),
        Err(error) => Err(error.into()),
    }
}
