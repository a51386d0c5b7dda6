//! Shared parts of the targets.

mod block_on;
pub(crate) mod json;
mod response;
mod stored;
mod told;
pub(crate) mod wire;

use std::time::Duration;

pub(crate) use block_on::block_on;
pub(crate) use response::{is_foreign, response_ids};
pub(crate) use stored::{EFFECTS, stored_is_as_told};
pub(crate) use told::Tells;

/// The time of an invocation where it does not matter.
pub(crate) const TIME: Duration = Duration::from_secs(30);

pub(crate) const CONSUMER: &str = "fuzz";

/// Returns draws that depend on the input alone, so that every input replays exactly.
pub(crate) fn draws_of(data: &[u8]) -> fastrand::Rng {
    // FNV-1a: the same on every toolchain.
    let hash = data.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    fastrand::Rng::with_seed(hash)
}
