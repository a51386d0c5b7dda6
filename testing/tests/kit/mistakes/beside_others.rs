//! Mistakes that show only beside another function or writer. `meanwhile` finds each, and its right
//! version passes in all modes.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use aws_sdk_dynamodb::operation::get_item::builders::GetItemFluentBuilder;
use aws_sdk_dynamodb::types::AttributeValue;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lambda_idempotency::http::{HttpRequest, Scope};
use lambda_idempotency::stream::KinesisRecord;
use lambda_idempotency::{
    Attempt, Event, Handler, HandlerError, Idempotency, Key, Message, Outcome, Snapshot, Source,
    Transaction, Update,
};
use lambda_idempotency_testing::{Cases, Gap, Sandbox, SqsMessage, Stream, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::boxed::RunBoxed as _;

const SHIPPING: &str = "https://sqs.eu-west-1.amazonaws.com/123456789012/shipping";

type Handled = Result<Transaction, HandlerError>;
type Tested = Result<(), TestError>;

/// The function under test, for one message.
struct Function {
    lab: Sandbox,
    idempotency: Idempotency,
    attempt: Attempt,
    is_right: bool,
}

/// A function, the other party, and what must hold wherever that party acts. Both change the item `it`.
#[derive(Clone, Copy)]
struct Story {
    item: fn() -> Value,
    handle: fn(Function) -> BoxFuture<'static, Handled>,
    action: fn(Sandbox) -> BoxFuture<'static, Tested>,
    invariant: fn(&Sandbox, Value),
}

#[derive(Clone, Copy)]
enum Via {
    Queue,
    Stream,
    Event,
    Http,
}

impl Story {
    fn handler<S: Source>(
        self,
        lab: &Sandbox,
        is_right: bool,
    ) -> Result<(Idempotency, impl Handler<Value, S> + use<S>), TestError> {
        let (idempotency, handle) = self.function(lab, is_right)?;
        let handler = move |message: Message<Value, S>| handle(message.attempt().clone());
        Ok((idempotency, handler))
    }

    fn function(
        self,
        lab: &Sandbox,
        is_right: bool,
    ) -> Result<
        (
            Idempotency,
            impl Fn(Attempt) -> BoxFuture<'static, Handled> + use<>,
        ),
        TestError,
    > {
        let outbox = lab.outbox().queue("shipping", SHIPPING);
        let builder = lab.idempotency().consumer("shop").strict_steps();
        let idempotency = builder.outbox(outbox).build()?;
        let (lab, for_runs) = (lab.clone(), idempotency.clone());
        let handle = move |attempt| {
            (self.handle)(Function {
                lab: lab.clone(),
                idempotency: for_runs.clone(),
                attempt,
                is_right,
            })
        };
        Ok((idempotency, handle))
    }

    async fn test(self, via: Via, is_right: bool) -> Result<Cases, TestError> {
        let lab = Sandbox::builder().table("items", ["id"]).start().await?;
        let mut item = (self.item)();
        item["id"] = "it".into();
        lab.seed("items", [item]).await?;
        // One message is enough, because the action is its rival.
        let test = lab.every_fault().accept(Gap::NoRace).meanwhile(self.action);
        let invariant = async |lab: Sandbox| {
            (self.invariant)(&lab, stored(&lab).await?);
            Ok(())
        };
        let body = json!({ "id": "m-1" });
        let id = |body: &Value| body["id"].to_string();
        match via {
            Via::Queue => {
                let wire = |lab| {
                    let (idempotency, handler) = self.handler(&lab, is_right)?;
                    Ok(idempotency.sqs(handler).key(Key::body("/id")?))
                };
                test.run_boxed(wire, [&sqs::json(&body)], invariant).await
            }
            Via::Stream => {
                let mut stream = Stream::kinesis("orders", lab.clock());
                stream.put("it", &body);
                let wire = |lab| {
                    let (idempotency, handler) = self.handler::<KinesisRecord>(&lab, is_right)?;
                    Ok(idempotency.kinesis(handler).key_by(id))
                };
                test.run_stream_boxed(wire, &stream, invariant).await
            }
            Via::Event => {
                let wire = |lab| {
                    let (idempotency, handler) = self.handler::<Event>(&lab, is_right)?;
                    Ok(idempotency.event(handler).key_by(id))
                };
                test.run_events_boxed(wire, [&body], invariant).await
            }
            Via::Http => {
                let request = http::Request::post("/").header("idempotency-key", "k-1");
                let wire = |lab| {
                    let (idempotency, handle) = self.function(&lab, is_right)?;
                    let handler =
                        move |request: HttpRequest<Value>| handle(request.attempt().clone());
                    Ok(idempotency.http(handler).scope(Scope::anonymous()))
                };
                let request = request.body(body.to_string())?;
                test.run_requests_boxed(wire, [request], invariant).await
            }
        }
    }

    /// Expects that a case with these words finds the mistake, and that the right version passes.
    async fn assert_found(self, via: Via, words: &str) -> Tested {
        let report = self.test(via, false).await.unwrap_err().to_string();
        let (case, problem) = report.split_once('\n').unwrap();
        let is_found = problem.starts_with("the invariant is broken") && case.contains(words);
        assert!(is_found, "{report}");
        let cases = self.test(via, true).await?;
        assert!(cases.tried > 20 && cases.left_out == 0, "{cases}");
        Ok(())
    }
}

const BEFORE_THE_COMMIT: &str = "(commit), and continues after your action";

/// Returns the item, or null.
async fn stored(lab: &Sandbox) -> Result<Value, TestError> {
    Ok(lab.items("items").await?.pop().unwrap_or_default())
}

fn get(lab: &Sandbox) -> GetItemFluentBuilder {
    let get = lab.client().get_item().table_name("items");
    get.key("id", AttributeValue::S("it".into()))
}

async fn read(lab: &Sandbox) -> Result<Value, HandlerError> {
    let item = get(lab).consistent_read(true).send().await?.item;
    Ok(lambda_idempotency::internal::from_item(
        item.ok_or("no item")?,
    )?)
}

fn update() -> Update {
    Update::of("items").key("id", "it")
}

fn set_phase(phase: &str) -> Update {
    update().set("phase = :phase").value(":phase", phase)
}

/// Sets the phase, but only from this one.
fn change_phase(from: &str, to: &str) -> Transaction {
    let change = set_phase(to).when("phase = :from").value(":from", from);
    Transaction::new().write(change).or_else(Transaction::new())
}

/// Lets a second function, with a consumer of its own, set the phase. It notes that in `acted`.
async fn other_function(lab: &Sandbox, phase: &'static str, message: &SqsMessage) -> Tested {
    let handler = move |_: Message<Value>| async move {
        let noted = set_phase(phase).set("acted = :yes").value(":yes", true);
        Ok(Transaction::new().write(noted))
    };
    let service = lab.idempotency().consumer("other").build()?.sqs(handler);
    let delivered = lab.deliver(&service, [message]).await;
    delivered.assert_all(Outcome::Completed);
    Ok(())
}

/// Marks the invoice as paid, if the provider has a charge to report.
async fn webhook(lab: Sandbox) -> Tested {
    if lab.provider().answers::<u64>("charge").is_empty() {
        return Ok(());
    }
    other_function(&lab, "paid", &sqs::json(&json!({}))).await
}

impl Function {
    async fn call(&self, name: &'static str, amount: u64) -> Result<u64, HandlerError> {
        let provider = self.lab.provider();
        let call = |key| provider.call(name, key, amount);
        self.attempt.step(name, call).await
    }

    async fn run(&self, work: impl Future<Output = Handled> + Send) -> Result<(), HandlerError> {
        let deadline = self.attempt.deadline();
        self.idempotency.run("m-1", &(), deadline, |_| work).await?;
        Ok(())
    }
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_retry_refunds_the_charge_that_a_webhook_has_booked() -> Tested {
    async fn handle(function: Function) -> Handled {
        function.call("charge", 40).await?;
        if read(&function.lab).await?["phase"] == "paid" && !function.is_right {
            function.call("refund", 40).await?;
        }
        Ok(change_phase("open", "paid"))
    }
    let story = Story {
        item: || json!({ "phase": "open" }),
        handle: |function| handle(function).boxed(),
        action: |lab| webhook(lab).boxed(),
        invariant: |lab, invoice| {
            assert_eq!(invoice["phase"], "paid");
            assert_eq!(lab.provider().answers::<u64>("charge"), [40]);
            assert_eq!(lab.provider().answers::<u64>("refund"), [0_u64; 0]);
        },
    };
    story
        .assert_found(Via::Queue, "(step), and continues")
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_put_writes_pending_over_the_webhook_s_paid() -> Tested {
    async fn handle(function: Function) -> Handled {
        function.call("charge", 40).await?;
        Ok(if function.is_right {
            change_phase("open", "pending")
        } else {
            Transaction::new().put("items", json!({ "id": "it", "phase": "pending" }))
        })
    }
    /// Whether the webhook has run. The put erases its note in the item.
    #[derive(Default)]
    struct Reported(AtomicBool);
    async fn report(lab: Sandbox) -> Tested {
        webhook(lab.clone()).await?;
        let is_paid = stored(&lab).await?["phase"] == "paid";
        lab.fake::<Reported>().0.store(is_paid, Relaxed);
        Ok(())
    }
    let story = Story {
        item: || json!({ "phase": "open" }),
        handle: |function| handle(function).boxed(),
        action: |lab| report(lab).boxed(),
        invariant: |lab, invoice| {
            let is_paid = lab.fake::<Reported>().0.load(Relaxed);
            assert_eq!(invoice["phase"], if is_paid { "paid" } else { "pending" });
        },
    };
    story
        .assert_found(Via::Queue, "(step), and continues")
        .await
}

/// Expects this phase if the other function has acted, and otherwise the function's own.
fn assert_phase(item: &Value, of_the_other: &str, own: &str) {
    let has_acted = item["acted"] == true;
    assert_eq!(item["phase"], if has_acted { of_the_other } else { own });
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_canceled_order_is_confirmed_without_a_condition() -> Tested {
    async fn handle(function: Function) -> Handled {
        Ok(if function.is_right {
            change_phase("open", "confirmed")
        } else {
            Transaction::new().write(set_phase("confirmed"))
        })
    }
    async fn cancel(lab: Sandbox) -> Tested {
        if stored(&lab).await?["phase"] != "open" {
            return Ok(());
        }
        other_function(&lab, "canceled", &sqs::json(&json!({}))).await
    }
    let story = Story {
        item: || json!({ "phase": "open" }),
        handle: |function| handle(function).boxed(),
        action: |lab| cancel(lab).boxed(),
        invariant: |_, order| assert_phase(&order, "canceled", "confirmed"),
    };
    story
        .assert_found(Via::Queue, "(claim), and continues")
        .await
}

#[derive(Deserialize, Serialize)]
struct Stock {
    quantity: u64,
}

async fn take_one(function: &Function) -> Handled {
    let (stock, snapshot) = Snapshot::<Stock>::read(get(&function.lab)).await?;
    let quantity = stock.ok_or("no stock")?.quantity - 1;
    Ok(if function.is_right {
        Transaction::new().write(snapshot.save(&Stock { quantity }))
    } else {
        Transaction::new().put("items", json!({ "id": "it", "quantity": quantity }))
    })
}

async fn restock(lab: Sandbox) -> Tested {
    let update = lab.client().update_item().table_name("items");
    let update = update.key("id", AttributeValue::S("it".into()));
    let update = update.update_expression("ADD quantity :ten");
    let ten = AttributeValue::N("10".into());
    update
        .expression_attribute_values(":ten", ten)
        .send()
        .await?;
    Ok(())
}

const RESTOCK: Story = Story {
    item: || json!({ "quantity": 5 }),
    handle: |function| async move { take_one(&function).await }.boxed(),
    action: |lab| restock(lab).boxed(),
    invariant: |_, stock| assert_eq!(stock["quantity"], 14),
};

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_read_and_a_put_lose_a_restock_behind_each_source() -> Tested {
    for via in [Via::Queue, Via::Stream, Via::Event, Via::Http] {
        RESTOCK.assert_found(via, BEFORE_THE_COMMIT).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_read_and_a_put_in_a_run_lose_a_restock() -> Tested {
    async fn handle(function: Function) -> Handled {
        function.run(take_one(&function)).await?;
        Ok(Transaction::new())
    }
    let story = Story {
        handle: |function| handle(function).boxed(),
        ..RESTOCK
    };
    story.assert_found(Via::Queue, BEFORE_THE_COMMIT).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_price_that_is_read_outside_a_step_differs_from_its_charge() -> Tested {
    async fn handle(function: Function) -> Handled {
        let read_price = async |_| {
            let price = read(&function.lab).await?["price"].as_u64();
            price.ok_or(HandlerError::from("no price"))
        };
        let price = if function.is_right {
            function.attempt.step("price", read_price).await?
        } else {
            read_price(String::new()).await?
        };
        function.call("charge", price).await?;
        let order = update().set("sold_for = :price").value(":price", price);
        Ok(Transaction::new().write(order))
    }
    async fn raise_the_price(lab: Sandbox) -> Tested {
        let mut item = stored(&lab).await?;
        item["price"] = 50.into();
        lab.seed("items", [item]).await
    }
    let story = Story {
        item: || json!({ "price": 40 }),
        handle: |function| handle(function).boxed(),
        action: |lab| raise_the_price(lab).boxed(),
        invariant: |lab, item| {
            let charges = lab.provider().answers::<u64>("charge");
            assert_eq!(json!(charges), json!([item["sold_for"]]));
        },
    };
    story
        .assert_found(Via::Queue, "the function crashes before")
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn a_flag_that_is_only_read_does_not_freeze_an_account() -> Tested {
    async fn handle(function: Function) -> Handled {
        if read(&function.lab).await?["is_frozen"] == true {
            return Ok(Transaction::new());
        }
        let withdraw = update().increment("balance", -40);
        Ok(if function.is_right {
            let withdraw = withdraw.when("is_frozen = :no").value(":no", false);
            Transaction::new()
                .write(withdraw)
                .or_else(Transaction::new())
        } else {
            Transaction::new().write(withdraw)
        })
    }
    async fn freeze(lab: Sandbox) -> Tested {
        let mut account = stored(&lab).await?;
        account["is_frozen"] = true.into();
        account["frozen_balance"] = account["balance"].clone();
        lab.seed("items", [account]).await
    }
    let story = Story {
        item: || json!({ "balance": 100, "is_frozen": false }),
        handle: |function| handle(function).boxed(),
        action: |lab| freeze(lab).boxed(),
        invariant: |_, account| assert_eq!(account["balance"], account["frozen_balance"]),
    };
    story.assert_found(Via::Queue, BEFORE_THE_COMMIT).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn an_update_creates_a_deleted_product_again() -> Tested {
    async fn handle(function: Function) -> Handled {
        let count = update().increment("sold", 1);
        Ok(if function.is_right {
            let count = count.when("attribute_exists(id)");
            Transaction::new().write(count).or_else(Transaction::new())
        } else {
            Transaction::new().write(count)
        })
    }
    async fn delete(lab: Sandbox) -> Tested {
        let delete = lab.client().delete_item().table_name("items");
        let id = AttributeValue::S("it".into());
        delete.key("id", id).send().await?;
        Ok(())
    }
    let story = Story {
        item: || json!({ "sold": 0 }),
        handle: |function| handle(function).boxed(),
        action: |lab| delete(lab).boxed(),
        invariant: |_, product| assert_eq!(product, Value::Null),
    };
    story
        .assert_found(Via::Queue, "(claim), and continues")
        .await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn paid_overwrites_the_answer_of_the_warehouse() -> Tested {
    async fn handle(function: Function) -> Handled {
        let accept = Transaction::new().write(set_phase("accepted"));
        let accept = accept.send("shipping", json!({ "order": "it" }));
        function.run(async { Ok(accept) }).await?;
        Ok(if function.is_right {
            change_phase("accepted", "paid")
        } else {
            Transaction::new().write(set_phase("paid"))
        })
    }
    async fn warehouse(lab: Sandbox) -> Tested {
        match lab.sent_to(SHIPPING).first() {
            Some(parcel) => other_function(&lab, "shipped", parcel).await,
            None => Ok(()),
        }
    }
    let story = Story {
        item: || json!({ "phase": "open" }),
        handle: |function| handle(function).boxed(),
        action: |lab| warehouse(lab).boxed(),
        invariant: |_, order| assert_phase(&order, "shipped", "paid"),
    };
    story.assert_found(Via::Queue, "(commit)").await
}
