//! The messages of a seed.

use super::faults::HOT;
use super::order::{Order, Work};
use super::profiles::Profile;
use super::setup::Setup;
use crate::queue::{Message, Queue};
use crate::rng::Rng;

/// Draws the messages, and returns the queue to which they will be sent.
pub fn queue(setup: &Setup, rng: &mut Rng) -> Queue<Order> {
    let mut messages: Vec<Message<Order>> = Vec::new();
    let mut arrives = 0;
    let longest_gap = (setup.faults_end / setup.messages).max(1);
    // Most arrive at once, so that they meet.
    let longest_gap = match setup.is_contended {
        true => 1,
        false => rng.pick(&[longest_gap, longest_gap / 20, 1]),
    };
    for number in 0..setup.messages {
        arrives += rng.below(longest_gap + 1);
        let chance = rng.below(100);
        let earlier = match messages.len() {
            0 => None,
            length => Some(rng.index(length)),
        };
        let (order, group) = match earlier.map(|at| (&messages[at].body, &messages[at].group)) {
            Some((order, group)) if chance < setup.repeated => (order.clone(), group.clone()),
            Some((order, group)) if chance < setup.repeated + setup.reused => {
                let mut order = order.clone();
                order.payload = "other".to_owned();
                (order, group.clone())
            }
            _ if setup.is_contended => (contending(number, rng), "g0".to_owned()),
            _ if setup.all_are_hot || (setup.hot.is_some() && rng.percent(40)) => (
                Order::deposit(number, HOT, rng.between(1, 50)),
                format!("g{}", rng.below(setup.groups)),
            ),
            _ if rng.percent(setup.keyless) => (
                Order::without_key(),
                format!("g{}", rng.below(setup.groups)),
            ),
            _ => (
                order(number, setup.items, rng),
                format!("g{}", rng.below(setup.groups)),
            ),
        };
        messages.push(Message::new(format!("m{number}"), order, group, arrives));
    }
    Queue::new(setup.is_fifo, messages)
}

/// Draws an order for the first account, the first cart, the first profile, or the quota.
fn contending(number: u64, rng: &mut Rng) -> Order {
    let amount = 2 * rng.between(1, 25);
    let mut order = Order::deposit(number, HOT, amount);
    match rng.below(10) {
        0..3 => order.work = on_cart("c0".to_owned(), amount, rng),
        3 => order.work = on_profile("p0".to_owned(), rng),
        4 | 5 => order.work = Work::Quota,
        _ => {}
    }
    order
}

fn on_profile(id: String, rng: &mut Rng) -> Work {
    Work::Profile {
        profile: Profile::draw(id, rng),
        if_stale: rng.percent(50),
    }
}

fn on_cart(cart: String, amount: u64, rng: &mut Rng) -> Work {
    let read = None;
    match rng.percent(25) {
        true => Work::CheckOut { cart, read },
        false => Work::Buy { cart, amount, read },
    }
}

fn order(number: u64, items: u64, rng: &mut Rng) -> Order {
    let account = format!("a{}", rng.below(items));
    let amount = rng.between(1, 50);
    let work = match rng.below(15) {
        0 | 1 => Work::Count,
        2 => Work::Nothing,
        3 | 4 => Work::Deposit { account, amount },
        5 | 6 => Work::Withdraw { account, amount },
        7 => Work::Seat {
            seat: format!("s{}", rng.below(items + 1)),
        },
        8 | 11 | 12 => on_profile(format!("p{}", rng.below(items)), rng),
        13 | 14 => Work::Quota,
        9 => on_cart(format!("c{}", rng.below(items)), amount, rng),
        _ => Work::Gate {
            gate: format!("gate{}", rng.below(2)),
        },
    };
    Order {
        key: format!("k{number}"),
        payload: "first".to_owned(),
        work,
    }
}
