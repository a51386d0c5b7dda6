//! The program of "Reserve with a snapshot" in `docs/reserve.md`.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::AttributeValue;
use lambda_idempotency::{
    Handler, HandlerError, Idempotency, Key, Message, Outcome, Snapshot, SqsService, Transaction,
    Update,
};
use lambda_idempotency_testing::{Request, Sandbox, SqsMessage, TestError, sqs};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bank::{self, Bank, Rules};
use crate::support::DAY;

#[derive(Deserialize, Serialize)]
struct Booking {
    id: String,
    show: String,
}

#[derive(Deserialize, Serialize)]
struct Show {
    free_seats: Vec<u32>,
}

async fn take_seat(
    client: &Client,
    booking: &Booking,
) -> Result<Transaction<Option<u32>>, HandlerError> {
    let get = client.get_item().table_name("shows");
    let get = get.key("id", AttributeValue::S(booking.show.clone()));
    let (show, snapshot) = Snapshot::<Show>::read(get).await?;
    let mut show = show.ok_or("no such show")?;
    let seat = show.free_seats.pop();
    let open = Update::of("bookings")
        .key("id", &booking.id)
        .set("seat = :seat")
        .when("attribute_not_exists(id)")
        .value(":seat", seat);
    let take = Transaction::new().write(snapshot.save(&show)).write(open);
    Ok(take.returning(seat))
}

struct BoxOffice {
    client: Client,
    idempotency: Idempotency,
    bank: bank::Client,
}

impl Handler<Booking> for BoxOffice {
    type Output = Transaction;

    async fn handle(&self, message: Message<Booking>) -> Result<Transaction, HandlerError> {
        let booking = &message.body;
        let (id, deadline) = (booking.id.as_str(), message.deadline());
        let work = |_| take_seat(&self.client, booking);
        let done = self.idempotency.run(id, booking, deadline, work).await?;
        let Some(seat) = done.into_result().flatten() else {
            return Ok(Transaction::new().put("sold_out", booking));
        };

        let charge = |key| self.bank.charge(40, key);
        message.step("charge", charge).await?;
        Ok(Transaction::new().put("tickets", json!({ "id": id, "seat": seat })))
    }
}

fn service(sandbox: Sandbox) -> Result<SqsService<Booking>, TestError> {
    let idempotency = sandbox.idempotency().strict_steps().build()?;
    let box_office = BoxOffice {
        client: sandbox.client(),
        idempotency: idempotency.clone(),
        bank: Bank::of(&sandbox).client(Rules::All),
    };
    Ok(idempotency.sqs(box_office).key(Key::body("/id")?))
}

async fn show_with(seats: u32) -> Result<Sandbox, TestError> {
    let tables = Sandbox::builder()
        .table("shows", ["id"])
        .table("bookings", ["id"]);
    let tables = tables.table("tickets", ["id"]).table("sold_out", ["id"]);
    let sandbox = tables.real_time().start().await?;
    let show = json!({ "id": "s-1", "free_seats": Vec::from_iter(0..seats) });
    sandbox.seed("shows", [show]).await?;
    Ok(sandbox)
}

fn bookings(count: usize) -> Vec<SqsMessage> {
    let booking = |number| sqs::json(&json!({ "id": format!("b-{number}"), "show": "s-1" }));
    (0..count).map(booking).collect()
}

/// Asserts that each seat has one ticket and one charge, and that the other bookings are sold out.
async fn assert_sold(sandbox: &Sandbox, seats: usize, bookings: usize) -> Result<(), TestError> {
    let tickets = sandbox.items::<Value>("tickets").await?;
    let mut sold = Vec::from_iter(tickets.iter().filter_map(|ticket| ticket["seat"].as_u64()));
    sold.sort_unstable();
    assert_eq!(sold, Vec::from_iter(0..seats as u64));
    assert_eq!(Bank::of(sandbox).paid_ids().len(), seats);
    assert_eq!(
        sandbox.items::<Value>("sold_out").await?.len(),
        bookings - seats
    );
    assert!(
        sandbox.items::<Show>("shows").await?[0]
            .free_seats
            .is_empty()
    );
    Ok(())
}

#[tokio::test]
async fn ten_bookings_of_one_batch_complete_in_their_first_delivery() -> Result<(), TestError> {
    let sandbox = show_with(8).await?;
    let deliveries = sandbox
        .deliver(&service(sandbox.clone())?, &bookings(10))
        .await;
    deliveries.assert_all(Outcome::Completed);
    assert!(deliveries.reports().iter().any(|report| report.reruns > 0));
    assert_sold(&sandbox, 8, 10).await
}

#[tokio::test]
#[ignore = "long: `.ci/run` runs it"]
async fn each_seat_is_sold_and_charged_once_under_every_fault() -> Result<(), TestError> {
    for seats in [1, 2] {
        let sandbox = show_with(seats).await?;
        let sold = async |sandbox: Sandbox| assert_sold(&sandbox, seats as usize, 2).await;
        sandbox
            .under_every_fault(service, &bookings(2), sold)
            .await?;
    }
    Ok(())
}

/// Returns a show of two seats, and a booking whose function has crashed after it took one of them.
async fn unfinished_booking() -> Result<(Sandbox, Vec<SqsMessage>), TestError> {
    let (sandbox, booking) = (show_with(2).await?, bookings(1));
    sandbox.crash_after(Request::Commit);
    assert!(
        sandbox
            .deliver(&service(sandbox.clone())?, &booking)
            .await
            .has_crashed()
    );
    Ok((sandbox, booking))
}

#[tokio::test]
async fn a_booking_whose_records_have_expired_fails_and_takes_no_second_seat()
-> Result<(), TestError> {
    let (sandbox, booking) = unfinished_booking().await?;
    sandbox.advance(62 * DAY);
    sandbox
        .deliver(&service(sandbox.clone())?, &booking)
        .await
        .assert_all(Outcome::Failed);
    assert_eq!(sandbox.items::<Show>("shows").await?[0].free_seats, [0]);
    assert_eq!(Bank::of(&sandbox).requests(), 0);
    Ok(())
}

#[tokio::test]
async fn an_unfinished_booking_goes_on_after_a_second_run_was_added() -> Result<(), TestError> {
    let (sandbox, booking) = unfinished_booking().await?;
    sandbox.advance(DAY);
    let (idempotency, client) = (
        sandbox.idempotency().strict_steps().build()?,
        sandbox.client(),
    );
    let service = idempotency.clone().sqs(move |message: Message<Booking>| {
        let (idempotency, client) = (idempotency.clone(), client.clone());
        async move {
            let (booking, deadline) = (&message.body, message.deadline());
            idempotency
                .run(&booking.id, booking, deadline, |_| {
                    take_seat(&client, booking)
                })
                .await?;
            let invoice = async |_| Ok(Transaction::new().put("tickets", booking));
            idempotency
                .run(
                    format!("{}/invoice", booking.id),
                    booking,
                    deadline,
                    invoice,
                )
                .await?;
            Ok(())
        }
    });
    sandbox
        .deliver(&service.key(Key::body("/id")?), &booking)
        .await
        .assert_all(Outcome::Completed);
    assert_eq!(sandbox.items::<Show>("shows").await?[0].free_seats, [0]);
    assert_eq!(sandbox.items::<Value>("tickets").await?.len(), 1);
    Ok(())
}
