//! The store in memory answers like `DynamoDbStore` on a DynamoDB, and leaves the same items. The
//! simulation is only as good as this likeness.

use std::collections::BTreeMap;
use std::sync::Arc;

use aws_sdk_dynamodb::Client;
use lambda_idempotency::internal::{
    Cancellation, ClaimAnswer, ClaimRequest, ClaimedSteps, CommitAnswer, CommitRequest, Completion,
    CompletionCondition, FencingToken, Fingerprint, GroupAnswer, GroupRequest, Lease, Moment,
    Record, RecordView, ReleaseAnswer, ReleaseRequest, StepAnswer, StepRequest, Store, WriteResult,
};
use lambda_idempotency::{DynamoDbStore, Transaction, Write};
use memory_store::{Answer, Item, Memory, Request, target};
use uuid::Uuid;

use super::order::{Order, Tables, Work, text};
use super::profiles::Profile;
use super::quota;
use crate::clock::START;
use crate::rng::Rng;
use crate::server;
use crate::tables::OwnTables;

const STEPS: u64 = 100;

/// The two stores, and the requests that they received.
struct Pair {
    memory: Memory,
    client: Client,
    store: DynamoDbStore,
    tables: Tables,
    rng: Rng,
    /// The prefix of the names in this sequence.
    sequence: u64,
    commits: Vec<CommitRequest>,
    /// The positions of those that were applied.
    applied: Vec<usize>,
    groups: Vec<GroupRequest>,
    history: Vec<String>,
}

/// Compares this many sequences of requests, and counts the kinds of their answers.
async fn compare(sequences: u64) -> BTreeMap<&'static str, u32> {
    let own_tables = OwnTables::default();
    let mut pair = Pair::new(&own_tables).await;
    let mut answers = BTreeMap::new();
    for sequence in 0..sequences {
        pair = Pair {
            memory: Memory::default(),
            rng: Rng::new(sequence),
            sequence,
            commits: Vec::new(),
            applied: Vec::new(),
            groups: Vec::new(),
            history: Vec::new(),
            ..pair
        };
        pair.put(pair.tables.quotas(), quota::initial_item()).await;
        let tries = Item::from([("id".to_owned(), text("tries"))]);
        pair.put(pair.tables.accounts(), tries).await;
        for step in 0..STEPS {
            let kind = pair.step(step).await;
            *answers.entry(kind).or_insert(0) += 1;
        }
    }
    answers
}

/// Random requests seldom get as far as results that wait for another claim.
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn both_stores_continue_results_under_the_same_fingerprints() {
    let own_tables = OwnTables::default();
    let mut pair = Pair::new(&own_tables).await;
    let [read, other_bytes, other_type, other] = [("a", "b"), ("c", "b"), ("a", "d"), ("e", "f")]
        .map(|(bytes, read)| format!("1:read:{}{}", bytes.repeat(32), read.repeat(32)));
    let with_detail_type = format!("1:read:detail-type:{}", "0".repeat(64));
    let kinds = [
        (None, None),
        (Some(&*read), None),
        (Some(&*read), Some("steps:1:body:a")),
        (Some(&*other_bytes), Some("steps:1:body:a")),
        (Some(&*other_bytes), Some("steps:1:body:b")),
        (Some(&*other_type), Some("steps:1:body:a")),
        (Some(&*other), Some("steps:1:body:a")),
        (Some(&*with_detail_type), Some("steps:1:body:a")),
        (Some("steps:none"), None),
        (Some("1:call:a"), None),
        (Some("1:at:/x:a"), None),
        (Some("steps:1:body:a"), None),
        (Some("steps:1:body:b"), None),
        (Some("1:at:/x:a"), Some("steps:1:body:a")),
        (Some("1:at:/x:a"), Some("steps:1:body:b")),
        (Some("steps:deletion:a"), Some("steps:1:body:a")),
        (Some("1:at:/y:a"), Some("steps:1:body:a")),
        (Some("1:at:/y:a"), Some("steps:1:body:b")),
    ];
    for (first, second) in kinds
        .iter()
        .flat_map(|first| kinds.map(|second| (*first, second)))
    {
        for has_result in [false, true] {
            let id = format!("{first:?} {second:?} {has_result}");
            let claim = |(own, default): (Option<&str>, Option<&str>), seconds: u64| {
                let millis = seconds * 1_000;
                let (token, lease) = (
                    FencingToken::new(seconds.to_string()),
                    Lease::until_millis(millis),
                );
                let mut claim = ClaimRequest::new(&id, token, lease, 9, Moment { seconds, millis });
                claim.fingerprint = own.map(Fingerprint::new);
                claim.whole_payload_fingerprint = default.map(Fingerprint::new);
                claim.steps = ClaimedSteps::Continue;
                claim
            };
            let began = claim(first, 1);
            let result = StepRequest::new(&id, began.origin(), began.token.clone(), "charge", "1");
            pair.history.clear();
            pair.compare(Request::Claim(began)).await;
            if has_result {
                assert_eq!(pair.compare(Request::Step(result)).await, "step recorded");
            }
            pair.compare(Request::Claim(claim(second, 2))).await;
        }
    }
}

/// The record names its owners in its token, in its origin, or in both (I10).
#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn both_stores_continue_results_for_the_same_owners() {
    let own_tables = OwnTables::default();
    let mut pair = Pair::new(&own_tables).await;
    let owners = [
        "",
        ";client=a",
        ";client=b",
        ";consumer=a;client=a",
        ";consumer=b",
    ];
    let mut refused = 0;
    for number in 0..2 * owners.len().pow(3) {
        let (id, is_released) = (format!("owners {number}"), number % 2 == 0);
        pair.history.clear();
        for turn in 0..3 {
            let owner = owners[number / 2 / owners.len().pow(turn) % owners.len()];
            let token = FencingToken::new(format!("{turn}{owner}"));
            let (seconds, millis) = (u64::from(turn) + 1, u64::from(turn + 1) * 1_000);
            let (lease, now) = (Lease::until_millis(millis), Moment { seconds, millis });
            let mut claim = ClaimRequest::new(&id, token.clone(), lease, 9, now);
            claim.steps = ClaimedSteps::Continue;
            let result = StepRequest::new(&id, claim.origin(), token.clone(), "charge", "1");
            refused += u32::from(pair.compare(Request::Claim(claim)).await == "claim refused");
            if turn == 0 {
                assert_eq!(pair.compare(Request::Step(result)).await, "step recorded");
            }
            if is_released && turn < 2 {
                let mut release = ReleaseRequest::new(&id, token);
                release.keeps_record = true;
                pair.compare(Request::Release(release)).await;
            }
        }
    }
    assert!(refused > 0);
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn the_store_in_memory_answers_like_dynamodb() {
    compare(3).await;
}

#[tokio::test]
#[ignore = "long: `.ci/run full` runs it"]
async fn every_kind_of_answer_in_memory_is_that_of_dynamodb() {
    let answers = compare(30).await;
    // Each answer that the simulation relies on has occurred, or nothing was compared.
    for expected in [
        "claimed",
        "took over",
        "claim refused",
        "group claimed",
        "group not all claimed",
        "group read",
        "committed",
        "commit refused",
        "conditions failed",
        "token reused",
        "group committed",
        "group canceled",
        "group undecided",
        "released",
        "release refused",
        "continued",
        "step recorded",
        "step refused",
        "read",
        "read nothing",
    ] {
        let times = answers.get(expected).copied().unwrap_or(0);
        assert!(times >= 10, "{expected} came {times} times: {answers:?}");
    }
}

impl Pair {
    async fn new(own_tables: &OwnTables) -> Self {
        let client = server::of_this_test()
            .client(server::of_this_test().http())
            .await;
        let records = own_tables.create(&client, "records", &["id"]).await;
        let tables = Tables::new(OwnTables::unique("simulation-"));
        for table in tables.all() {
            own_tables.add(&client, &table, &["id"]).await;
        }
        Self {
            memory: Memory::default(),
            store: DynamoDbStore::new(client.clone(), &records),
            client,
            tables,
            rng: Rng::new(0),
            sequence: 0,
            commits: Vec::new(),
            applied: Vec::new(),
            groups: Vec::new(),
            history: Vec::new(),
        }
    }

    async fn step(&mut self, step: u64) -> &'static str {
        if self.rng.percent(5) {
            self.open_gate().await;
        }
        let request = self.request(step);
        self.compare(request).await
    }

    /// Sends a request to both stores, and returns the kind of their answer.
    async fn compare(&mut self, request: Request) -> &'static str {
        let real = self.ask(&request).await;
        let simulated = self.memory.apply(&request, std::time::Duration::ZERO);
        let (real, kind) = told(&real);
        let (simulated, _) = told(&simulated);
        self.history.push(format!("{request:?} -> {real}"));
        assert_eq!(simulated, real, "\n{}", self.history.join("\n"));
        if let Request::Commit(commit) = &request {
            if kind == "committed" && !commit.writes.is_empty() {
                self.applied.push(self.commits.len());
            }
            self.commits.push(commit.clone());
        }
        self.compare_what_is_stored(&request).await;
        kind
    }

    async fn ask(&self, request: &Request) -> Answer {
        match request {
            Request::Claim(claim) => Answer::Claim(self.store.claim(claim).await),
            Request::ClaimGroup(claims) => Answer::ClaimGroup(self.store.claim_group(claims).await),
            Request::Commit(commit) => Answer::Commit(self.store.commit(commit).await),
            Request::Group(group) => Answer::Group(self.store.commit_group(group).await),
            Request::Step(step) => Answer::Step(self.store.record_step(step).await),
            Request::Release(release) => Answer::Release(self.store.release(release).await),
            Request::Read(record_id) => Answer::Read(self.store.read(record_id).await),
            Request::ReadGroup(record_ids) => {
                let record_ids: Vec<&str> = record_ids.iter().map(String::as_str).collect();
                let views = self.store.read_group(&record_ids).await;
                Answer::ReadGroup(views.map(|views| views.into_iter().flatten().collect()))
            }
        }
    }

    async fn compare_what_is_stored(&mut self, request: &Request) {
        for record_id in request.record_ids() {
            let read = Request::Read(record_id.to_owned());
            let real = self.ask(&read).await;
            let simulated = self.memory.apply(&read, std::time::Duration::ZERO);
            let (simulated, real) = (told(&simulated), told(&real));
            assert_eq!(simulated, real, "\n{}", self.history.join("\n"));
        }
        for write in request.writes() {
            let (table, id) = target(write);
            let real = self.client.get_item().table_name(table);
            let real = real.key("id", text(id)).consistent_read(true);
            let real: Option<Item> = real.send().await.unwrap().item;
            let simulated = self.memory.item(table, id);
            let history = || self.history.join("\n");
            assert_eq!(simulated, real.as_ref(), "\n{}", history());
        }
    }

    async fn open_gate(&mut self) {
        let item: Item = [("id".to_owned(), text(&self.named("gate", 1)))].into();
        self.put(self.tables.gates(), item).await;
    }

    async fn put(&mut self, table: String, item: Item) {
        let put = self.client.put_item().table_name(&table);
        put.set_item(Some(item.clone())).send().await.unwrap();
        self.memory.put(&table, item);
    }

    fn named(&mut self, kind: &str, of: u64) -> String {
        format!("{kind}{}-{}", self.sequence, self.rng.below(of))
    }

    fn request(&mut self, step: u64) -> Request {
        let record_id = self.named("r", 2);
        let token = FencingToken::new(self.named("t", 2));
        match self.rng.below(20) {
            0..=3 => Request::Claim(self.claim(record_id, token)),
            18 => {
                // Mostly new records.
                let other = format!("new{}-{step}", self.sequence);
                let third = format!("{}-new", self.named("r", 40));
                let ids = match self.rng.percent(50) {
                    true => vec![other, third],
                    false => vec![other, record_id],
                };
                let claims = ids.into_iter().map(|id| self.claim(id, token.clone()));
                Request::ClaimGroup(claims.collect())
            }
            19 => Request::ReadGroup(vec![format!("missing-{step}"), record_id]),
            4 | 5 => {
                let mut release = ReleaseRequest::new(record_id, token);
                release.keeps_record = self.rng.percent(50);
                Request::Release(release)
            }
            6 => Request::Read(record_id),
            15..=17 => {
                let life = FencingToken::new(self.named("t", 2));
                let name = format!("step {}", self.rng.below(2));
                let mut request = StepRequest::new(record_id, life, token, name, step.to_string());
                request.needs_claim = step.is_multiple_of(2);
                Request::Step(request)
            }
            7 if !self.commits.is_empty() => {
                let at = self.rng.index(self.commits.len());
                Request::Commit(self.commits[at].clone())
            }
            8 if !self.applied.is_empty() => {
                let at = self.rng.index(self.applied.len());
                let mut other = self.commits[self.applied[at]].clone();
                other.writes = self.writes(step);
                if other.writes.is_empty() {
                    other.writes = self.order(Work::Count, step).writes().to_vec();
                }
                Request::Commit(other)
            }
            9 | 10 => {
                let completion = self.completion(record_id, token);
                let completion = self.rng.percent(75).then_some(completion);
                let writes = self.writes(step);
                Request::Commit(CommitRequest::new(completion, client_token(step), writes))
            }
            11 if !self.groups.is_empty() => {
                let at = self.rng.index(self.groups.len());
                Request::Group(self.groups[at].clone())
            }
            _ => {
                let commits = (0..self.rng.between(2, 3)).map(|member| {
                    // Mostly new records.
                    let record_id = format!("{}-{member}", self.named("g", 2));
                    let record_id = match self.rng.percent(90) {
                        true => record_id,
                        false => self.named("r", 2),
                    };
                    let token = FencingToken::new(self.named("t", 2));
                    let completion = self.completion(record_id, token);
                    let writes = self.writes(step);
                    Arc::new(CommitRequest::new(
                        Some(completion),
                        client_token(step),
                        writes,
                    ))
                });
                let commits = commits.collect();
                let group = GroupRequest::new(client_token(step), commits);
                self.groups.push(group.clone());
                Request::Group(group)
            }
        }
    }

    fn claim(&mut self, record_id: String, token: FencingToken) -> ClaimRequest {
        let now = self.moment();
        let lease = Lease::until_millis(now.millis + 500 * self.rng.below(20));
        let expiration = now.seconds + self.rng.below(20);
        let mut claim = ClaimRequest::new(record_id, token, lease, expiration, now);
        claim.fingerprint = self.fingerprint();
        claim.steps = self.rng.pick(&[
            ClaimedSteps::None,
            ClaimedSteps::Continue,
            ClaimedSteps::Continue,
            ClaimedSteps::BeginAnew,
        ]);
        claim
    }

    fn completion(&mut self, record_id: String, token: FencingToken) -> Completion {
        let now = self.moment();
        let condition = match self.rng.percent(70) {
            true => CompletionCondition::Held,
            false => CompletionCondition::Free { now },
        };
        let expiration = now.seconds + self.rng.below(20);
        let mut completion = Completion::new(record_id, token, expiration, condition);
        if self.rng.percent(50) {
            completion.data = Some(format!("\"{}\"", self.rng.below(9)));
        }
        completion.fingerprint = self.fingerprint();
        completion
    }

    /// Draws times that are close together, so that leases and records do end; and few, so that
    /// some end exactly now.
    fn moment(&mut self) -> Moment {
        let millis = START * 1_000 + 500 * self.rng.below(40);
        Moment {
            seconds: millis / 1_000,
            millis,
        }
    }

    fn fingerprint(&mut self) -> Option<Fingerprint> {
        let which = self.rng.below(3);
        (which > 0).then(|| Fingerprint::new(format!("f{which}")))
    }

    fn writes(&mut self, run: u64) -> Vec<Write> {
        let account = self.named("a", 2);
        let amount = self.rng.between(1, 9);
        let work = match self.rng.below(10) {
            0 => return Vec::new(),
            1 => Work::Count,
            2 => Work::Deposit { account, amount },
            3 => Work::Withdraw { account, amount },
            4 => Work::Seat {
                seat: self.named("s", 4),
            },
            5 => Work::Profile {
                profile: Profile::draw(self.named("p", 2), &mut self.rng),
                if_stale: false,
            },
            9 => Work::Quota,
            6 | 7 => {
                let cart = self.named("c", 1);
                let read = self.memory.item(&self.tables.carts(), &cart).cloned();
                match self.rng.percent(30) {
                    true => Work::CheckOut { cart, read },
                    false => Work::Buy { cart, amount, read },
                }
            }
            _ => Work::Gate {
                gate: self.named("gate", 2),
            },
        };
        let transaction = self.order(work, run);
        // One of the alternatives that it tries in turn.
        let mut chosen = &transaction;
        while let Some(alternative) = chosen.alternative()
            && self.rng.percent(50)
        {
            chosen = alternative;
        }
        chosen.writes().to_vec()
    }

    fn order(&mut self, work: Work, run: u64) -> Transaction<String> {
        let order = Order {
            key: self.named("k", 5),
            payload: "first".to_owned(),
            work,
        };
        order.transaction(&self.tables, run)
    }
}

/// Returns the full text of an answer, and its kind.
fn told(answer: &Answer) -> (String, &'static str) {
    let kind = match answer {
        Answer::Claim(ClaimAnswer::Claimed) => "claimed",
        Answer::Claim(ClaimAnswer::TookOver) => "took over",
        Answer::ClaimGroup(Ok(answers)) => {
            let all = answers
                .iter()
                .all(|answer| matches!(answer, ClaimAnswer::Claimed));
            let kind = match all {
                true => "group claimed",
                false => "group not all claimed",
            };
            return (format!("{answers:?}"), kind);
        }
        Answer::ReadGroup(Ok(views)) => {
            let views = views.iter().map(shown);
            return (views.collect::<Vec<_>>().join("; "), "group read");
        }
        Answer::Claim(ClaimAnswer::Continued(record)) => return (told_record(record), "continued"),
        Answer::Step(StepAnswer::Recorded(record)) => {
            return (told_record(record), "step recorded");
        }
        Answer::Step(StepAnswer::Refused(seen)) => return (shown(seen), "step refused"),
        Answer::Commit(CommitAnswer::Committed) => "committed",
        Answer::Release(ReleaseAnswer::Released) => "released",
        Answer::Claim(ClaimAnswer::Refused(seen)) => return (shown(seen), "claim refused"),
        Answer::Commit(CommitAnswer::RecordRefused(seen)) => {
            return (shown(seen), "commit refused");
        }
        Answer::Release(ReleaseAnswer::Refused(seen)) => return (shown(seen), "release refused"),
        Answer::Read(Ok(RecordView::Nothing)) => "read nothing",
        Answer::Read(Ok(seen)) => return (shown(seen), "read"),
        Answer::Commit(CommitAnswer::TokenReused(_)) => "token reused",
        Answer::Commit(CommitAnswer::Canceled(cancellation)) => {
            return (told_results(cancellation), "conditions failed");
        }
        Answer::Group(GroupAnswer::Committed) => "group committed",
        Answer::Group(GroupAnswer::Undecided(_)) => "group undecided",
        Answer::Group(GroupAnswer::Canceled(answers)) => {
            let answers = answers.iter().map(|answer| match answer {
                Some(CommitAnswer::RecordRefused(seen)) => shown(seen),
                Some(CommitAnswer::Canceled(cancellation)) => told_results(cancellation),
                other => format!("{other:?}"),
            });
            let answers: Vec<String> = answers.collect();
            return (answers.join("; "), "group canceled");
        }
        other => panic!("neither store should answer {other:?}"),
    };
    (kind.to_owned(), kind)
}

/// Returns the results with their items, which `Debug` leaves out.
fn told_results(cancellation: &Cancellation) -> String {
    let items = cancellation.writes.iter().map(|result| match result {
        WriteResult::False(Some(item)) => Some(BTreeMap::from_iter(item)),
        _ => None,
    });
    format!("{cancellation:?} {:?}", Vec::from_iter(items))
}

/// Returns a new client token.
fn client_token(step: u64) -> String {
    let token = format!("c{}-{step}", Uuid::new_v4().simple());
    token[..36.min(token.len())].to_owned()
}

fn shown(seen: &RecordView) -> String {
    match seen {
        RecordView::Record(record) => told_record(record),
        other => format!("{other:?}"),
    }
}

fn told_record(record: &Record) -> String {
    let Record {
        data,
        origin,
        steps,
        ..
    } = record;
    format!("{record:?} {data:?} {origin:?} {steps:?}")
}
