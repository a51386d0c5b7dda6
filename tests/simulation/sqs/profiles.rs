//! The profiles, which messages replace behind a version guard. Two changes of a profile can have
//! the same version, with the same name or with another one.

use std::collections::BTreeSet;

use lambda_idempotency::internal::CommitRequest;
use memory_store::number;
use serde::{Deserialize, Serialize};

use super::oracle::record_id;
use super::order::{Order, Work};
use super::scene::World;
use crate::rng::Rng;

/// One change of a profile.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Profile {
    pub id: String,
    pub version: i64,
    pub name: i64,
}

impl Profile {
    pub fn draw(id: String, rng: &mut Rng) -> Self {
        let (version, name) = (rng.pick(&[1, 2, 3, 4, 5]), rng.pick(&[0, 1]));
        Self { id, version, name }
    }

    fn stored(&self, world: &World) -> Option<Self> {
        let item = world.memory.item(&world.tables.profiles(), &self.id)?;
        Some(Self {
            id: self.id.clone(),
            version: number(&item["version"]),
            name: number(&item["name"]),
        })
    }

    /// Returns whether the stored profile has this version or a newer one.
    fn is_reached(&self, world: &World) -> bool {
        (self.stored(world)).is_some_and(|stored| stored.version >= self.version)
    }

    /// Returns whether the stored profile has this version, but another name.
    fn ties(&self, world: &World) -> bool {
        (self.stored(world)).is_some_and(|stored| stored.version == self.version && stored != *self)
    }
}

/// The keys whose commits have met a tie without an `if_stale`. Their messages may fail permanently.
#[derive(Default)]
pub struct Ties(BTreeSet<String>);

impl Ties {
    pub fn has(&self, order: &Order) -> bool {
        self.0.contains(&order.key)
    }
}

/// Notes the key of a canceled commit if it has met a tie.
pub fn guard_may_have_failed(world: &mut World, commit: &CommitRequest) {
    let id = &commit.completion.as_ref().unwrap().record_id;
    let mut orders = world.queue.messages.iter().map(|message| &message.body);
    let order = orders.find(|order| record_id(&order.key) == *id).unwrap();
    if matches!(&order.work, Work::Profile { profile, if_stale: false } if profile.ties(world)) {
        let key = order.key.clone();
        world.ties.0.insert(key);
    }
}

/// Checks a change whose key is completed. `body` names the transaction that was applied, if any.
pub fn check(
    world: &World,
    profile: &Profile,
    if_stale: bool,
    body: Option<&str>,
) -> Result<(), &'static str> {
    match body {
        _ if !profile.is_reached(world) => Err("completed, and the stored version is older"),
        None if if_stale => Err("completed without its `if_stale`"),
        None | Some("saved") if profile.ties(world) => {
            Err("completed, and a tie has lost its name")
        }
        _ => Ok(()),
    }
}

/// Checks that each profile has ended at its highest version.
pub fn at_the_end(world: &mut World) {
    let orders = world.queue.messages.iter().map(|message| &message.body);
    let is_missed = |order: &&Order| matches!(&order.work, Work::Profile { profile, .. } if !profile.is_reached(world));
    if let Some(key) = orders
        .filter(is_missed)
        .map(|order| order.key.clone())
        .next()
    {
        world.violate(|| format!("the profile of {key} ends at an older version"));
    }
}
