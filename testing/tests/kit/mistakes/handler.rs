//! A handler that charges a card and credits an account, and the mistakes that can be planted in it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue::{N, S};
use lambda_idempotency::{Attempt, HandlerError, Message, Source, Transaction, Update};
use lambda_idempotency_testing::{Calls, Sandbox, TestError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::Mistake::*;

/// The mistakes. A comment names a public report on GitHub; those without one are variants of the one before.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Mistake {
    Correct,
    // square/square-mcp-server#31
    RandomKey,
    NewKeyAfterTimeout,
    // soumen0818/C-Pay#33
    TimeInKey,
    RealSecondsInKey,
    // Adyen/adyen-commercetools#1305
    DeadlineInKey,
    InstanceInKey,
    MessageIdAsKey,
    SentTimeAsKey,
    // akash-network/console#3449
    StepIgnoresItsKey,
    NoKeyBehindSlowCall,
    NoKeyOnSecondReceive,
    NoKeyInRecovery,
    NoKeyWhenOvertaken,
    // Medical-Software-Foundation/canvas#243
    ParametersChangeUnderOneKey,
    AccountAsKey,
    RefundAndRetryUnderOneKey,
    // aws-samples/sample-voice-of-customer-datalake#264
    OwnIncrement,
    OwnIncrementInRecovery,
    // inboundemail/inbound#115
    RandomItemId,
    // juice-shop/juice-shop#2997
    ReadThenPut,
    ReadThenPutOneByOne,
    // Ixotic27/The-Leetcode-City#361
    CheckCallMark,
    // first-tree-ai/first-tree#1944
    MarkBeforeWork,
    MarkInCacheBeforeCall,
    SkipRedelivery,
    SkipRedeliveryByRule,
    InProgressIsDone,
    CallOnlyIfCompleted,
    // langfuse/langfuse#16032
    MarkInMemoryBeforeWork,
    // MervinPraison/PraisonAI#4208
    DeduplicateInMemory,
    // mohankishore/python_dynamodb_lock#366
    LockItemWithoutExpiry,
    LockGuard,
    // aws-amplify/amplify-cli#1865, in a comment's code
    WriteErrorIgnored,
    ReadErrorIsNoItem,
    ErrorOfRunIgnored,
    ErrorIsBadRequest,
    MappingIgnoresFailures,
    // aws-solutions-library-samples/accelerated-intelligent-document-processing-on-aws#989
    LastWriteWins,
}

#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Payment {
    pub(super) id: String,
    pub(super) amount: u64,
}

/// A provider that merges charges with one key, and rejects other parameters under it.
#[derive(Default)]
struct Provider {
    charges: Mutex<BTreeMap<String, (u64, String)>>,
    refunded: AtomicU64,
    is_awake: AtomicBool,
    is_locked: AtomicBool,
}

impl Provider {
    fn charge(&self, key: String, amount: u64, text: String) -> Result<(), HandlerError> {
        let mut charges = self.charges.lock().unwrap();
        let (_, first) = charges.entry(key).or_insert((amount, text.clone()));
        match *first == text {
            true => Ok(()),
            false => Err("other parameters under this key".into()),
        }
    }

    fn time_out_once(&self) -> Result<(), HandlerError> {
        match self.is_awake.swap(true, Relaxed) {
            true => Ok(()),
            false => Err("timeout".into()),
        }
    }
}

struct Guard(Arc<Provider>);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.is_locked.store(false, Relaxed);
    }
}

fn unique() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Relaxed).to_string()
}

/// One execution environment of the function.
#[derive(Clone)]
pub(super) struct Function {
    mistake: Mistake,
    lab: Sandbox,
    client: Client,
    instance: String,
    seen: Arc<Mutex<BTreeSet<String>>>,
}

impl Function {
    pub(super) fn new(lab: &Sandbox, mistake: Mistake) -> Self {
        Self {
            mistake,
            lab: lab.clone(),
            client: lab.client(),
            instance: unique(),
            seen: Arc::default(),
        }
    }

    pub(super) async fn handle(
        self,
        message: Message<Payment, impl Source>,
    ) -> Result<Transaction, HandlerError> {
        let (origin, payment) = (message.origin(), &message.body);
        let is_redelivery = origin.delivery_count > Some(1);
        match self.mistake {
            MessageIdAsKey => {
                let charge = async |_| self.charge(origin.id.unwrap().to_owned(), payment);
                message.step("charge", charge).await?;
            }
            SentTimeAsKey => self.charge(format!("{:?}", origin.sent_at), payment)?,
            NoKeyInRecovery if self.was_marked("mark").await? => self.mail(),
            NoKeyWhenOvertaken if payment.amount == 1 => {
                // The first receive decides, so that no crash in the given order leads here twice.
                let is_overtaken = self.lab.fake::<AtomicBool>();
                is_overtaken.fetch_or(
                    self.get("account").await? > Some(0) && !is_redelivery,
                    Relaxed,
                );
                if is_overtaken.load(Relaxed) {
                    self.mail();
                }
            }
            SkipRedelivery if is_redelivery => return Ok(Transaction::new()),
            NoKeyOnSecondReceive if is_redelivery => {
                self.put(&format!("notice {}", unique())).await?
            }
            _ => {}
        }
        Box::pin(self.pay(message.attempt(), payment)).await
    }

    pub(super) async fn pay(
        &self,
        attempt: &Attempt,
        payment: &Payment,
    ) -> Result<Transaction, HandlerError> {
        let mut writes = Transaction::new();
        let is_done = match self.mistake {
            MarkBeforeWork => self.was_marked("mark").await?,
            MarkInMemoryBeforeWork => !self.is_new(payment),
            ReadErrorIsNoItem => self.get("account").await.unwrap_or(None).is_none(),
            _ => false,
        };
        if is_done {
            return Ok(writes);
        }
        self.call_provider(attempt, payment).await?;
        let receipt = format!("receipt {}", payment.id);
        match self.mistake {
            RandomItemId => self.put(&format!("receipt {}", unique())).await?,
            WriteErrorIgnored => self.put(&receipt).await.unwrap_or_default(),
            ErrorIsBadRequest => self.put(&receipt).await?,
            RefundAndRetryUnderOneKey => self.put(&receipt).await.inspect_err(|_| {
                self.lab
                    .fake::<Provider>()
                    .refunded
                    .fetch_add(payment.amount, Relaxed);
            })?,
            _ => writes = writes.put("books", json!({ "id": receipt })),
        }
        let entry = |id: &str, amount: u64| json!({ "id": id, "amount": amount });
        match self.mistake {
            OwnIncrement => return self.add(payment).await.map(|()| writes),
            OwnIncrementInRecovery if self.was_marked("mark").await? => {
                return self.add(payment).await.map(|()| writes);
            }
            ReadThenPut | ReadThenPutOneByOne => {
                let balance = self.get("account").await?.unwrap();
                return Ok(writes.put("books", entry("account", balance + payment.amount)));
            }
            LastWriteWins => writes = writes.put("books", entry("latest", payment.amount)),
            _ => {}
        }
        let credit = Update::of("books")
            .key("id", "account")
            .add("amount :amount");
        Ok(writes.write(credit.value(":amount", payment.amount)))
    }

    async fn call_provider(
        &self,
        attempt: &Attempt,
        payment: &Payment,
    ) -> Result<(), HandlerError> {
        let provider = self.lab.fake::<Provider>();
        let (id, now) = (&payment.id, || self.lab.now());
        let charge = |key: String| self.charge(key, payment);
        let in_a_step = || attempt.step("charge", async |key| charge(key));
        match self.mistake {
            RandomKey => charge(unique()),
            NewKeyAfterTimeout => charge(id.clone())
                .and(provider.time_out_once())
                .or_else(|_| charge(unique())),
            TimeInKey => charge(format!("{id} {:?}", now())),
            RealSecondsInKey => {
                let key = UNIX_EPOCH.elapsed()?.as_secs().to_string();
                attempt.step("charge", async |_| charge(key)).await
            }
            DeadlineInKey => charge(format!("{id} {:?}", attempt.deadline())),
            InstanceInKey => charge(format!("{id} {}", self.instance)),
            StepIgnoresItsKey => attempt.step("charge", async |_| charge(unique())).await,
            NoKeyBehindSlowCall => provider.time_out_once().and_then(|()| charge(unique())),
            ParametersChangeUnderOneKey => {
                provider.charge(id.clone(), payment.amount, format!("paid at {:?}", now()))
            }
            AccountAsKey => charge("account".to_owned()),
            CheckCallMark if self.get("mark").await?.is_none() => {
                charge(unique())?;
                self.put("mark").await
            }
            DeduplicateInMemory if self.is_new(payment) => charge(unique()),
            CheckCallMark | DeduplicateInMemory | MessageIdAsKey | SentTimeAsKey
            | CallOnlyIfCompleted => Ok(()),
            LockItemWithoutExpiry if self.was_marked("lock").await? => Err("locked".into()),
            LockItemWithoutExpiry => {
                let charged = charge(id.clone());
                let unlock = self.client.delete_item().table_name("books");
                unlock.key("id", S("lock".into())).send().await?;
                charged
            }
            LockGuard if provider.is_locked.swap(true, Relaxed) => Err("locked".into()),
            LockGuard => {
                let _guard = Guard(provider);
                in_a_step().await
            }
            MarkInCacheBeforeCall => {
                let cache = self.lab.fake::<Calls>();
                if cache.count("mark") > 0 {
                    return Ok(());
                }
                cache.record("mark", id);
                charge(id.clone())
            }
            Correct => in_a_step().await,
            _ => charge(attempt.downstream_key("charge")),
        }
    }

    pub(super) fn charge(&self, key: String, payment: &Payment) -> Result<(), HandlerError> {
        self.lab
            .fake::<Provider>()
            .charge(key, payment.amount, String::new())
    }

    fn mail(&self) {
        self.lab.fake::<Calls>().record("mail", "");
    }

    fn is_new(&self, payment: &Payment) -> bool {
        self.seen.lock().unwrap().insert(payment.id.clone())
    }

    async fn was_marked(&self, id: &str) -> Result<bool, HandlerError> {
        let was_marked = self.get(id).await?.is_some();
        if !was_marked {
            self.put(id).await?;
        }
        Ok(was_marked)
    }

    async fn get(&self, id: &str) -> Result<Option<u64>, HandlerError> {
        let get = self
            .client
            .get_item()
            .table_name("books")
            .key("id", S(id.into()));
        let item = Box::pin(get.send()).await?.item;
        Ok(item.map(|item| item["amount"].as_n().unwrap().parse().unwrap()))
    }

    async fn put(&self, id: &str) -> Result<(), HandlerError> {
        let put = self
            .client
            .put_item()
            .table_name("books")
            .item("id", S(id.into()));
        Box::pin(put.item("amount", N("0".into())).send()).await?;
        Ok(())
    }

    async fn add(&self, payment: &Payment) -> Result<(), HandlerError> {
        let add = self
            .client
            .update_item()
            .table_name("books")
            .key("id", S("account".into()));
        let add = add
            .update_expression("ADD amount :amount")
            .expression_attribute_values(":amount", N(payment.amount.to_string()));
        Box::pin(add.send()).await?;
        Ok(())
    }
}

/// Checks the one invariant of all these tests: each payment is charged, credited and receipted once.
pub(super) async fn books_are_right(lab: Sandbox, payments: &[Payment]) -> Result<(), TestError> {
    let books = lab.items::<Value>("books").await?;
    let all = |kind: &'static str| {
        books
            .iter()
            .filter(move |item| item["id"].as_str().unwrap().starts_with(kind))
    };
    let sum: u64 = payments.iter().map(|payment| payment.amount).sum();
    let provider = lab.fake::<Provider>();
    let charged: u64 = provider
        .charges
        .lock()
        .unwrap()
        .values()
        .map(|(amount, _)| amount)
        .sum();
    assert_eq!(charged - provider.refunded.load(Relaxed), sum, "charged");
    assert_eq!(all("account").next().unwrap()["amount"], sum, "credited");
    assert_eq!(all("receipt").count(), payments.len(), "receipts");
    assert!(lab.fake::<Calls>().count("mail") <= 1, "mails");
    assert!(all("notice").count() <= payments.len(), "notices");
    assert!(
        all("latest").all(|item| item["amount"] == payments.last().unwrap().amount),
        "latest"
    );
    Ok(())
}
